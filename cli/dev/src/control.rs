//! The protocol between the subcommands of `quorate dev` and the running supervisor: one line of JSON in each
//! direction.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::unix::OwnedWriteHalf;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;

use crate::cluster_file::{NodeEntry, socket};

const MAX_LINE_BYTES: u64 = 64 << 10;

/// How long a caller may take to send its request line.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a caller waits for the reply. It is long because restarting a running node includes its graceful shutdown.
const REPLY_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Restart(u64),
    /// Starts a node that joins with this token.
    Add(String),
    /// Stops a node that the cluster has removed, and renames its directory to `node-ID.removed`.
    Remove(u64),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Started(NodeEntry),
    Removed,
    Failed(String),
}

/// A request, and the connection on which to reply.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) request: Request,
    writer: OwnedWriteHalf,
}

impl Call {
    pub(crate) async fn respond(mut self, reply: &Reply) -> anyhow::Result<()> {
        let line = serde_json::to_string(reply)? + "\n";
        Ok(self.writer.write_all(line.as_bytes()).await?)
    }
}

/// Listens on the directory's socket and passes requests to the returned channel. The caller must hold the directory's
/// lock.
pub(crate) fn listen(dir: &Path) -> anyhow::Result<mpsc::Receiver<Call>> {
    let path = socket(dir);
    // A killed supervisor may have left the socket behind. We hold the lock, so it is not in use.
    let _gone = std::fs::remove_file(&path);
    let listener =
        UnixListener::bind(&path).with_context(|| format!("can't listen at {}", path.display()))?;
    let (calls, received) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let read = tokio::time::timeout(REQUEST_TIMEOUT, receive(stream)).await;
            // A connection without a valid request is ignored. Commands make such connections to check whether the
            // supervisor is running.
            if let Ok(Ok(call)) = read
                && calls.send(call).await.is_err()
            {
                return;
            }
        }
    });
    Ok(received)
}

async fn receive(stream: UnixStream) -> anyhow::Result<Call> {
    let (read, writer) = stream.into_split();
    let mut line = String::new();
    BufReader::new(read.take(MAX_LINE_BYTES))
        .read_line(&mut line)
        .await?;
    Ok(Call {
        request: serde_json::from_str(&line)?,
        writer,
    })
}

/// Sends a request to the supervisor of the cluster in `dir`. Returns the node that it has started, if any.
pub(crate) async fn send(dir: &Path, request: &Request) -> anyhow::Result<Option<NodeEntry>> {
    let stream = UnixStream::connect(socket(dir)).await;
    let stream = stream.with_context(|| format!("no `quorate dev` runs in {}", dir.display()))?;
    let (read, mut write) = stream.into_split();
    write
        .write_all((serde_json::to_string(request)? + "\n").as_bytes())
        .await?;
    let mut line = String::new();
    let mut reader = BufReader::new(read.take(MAX_LINE_BYTES));
    let read = tokio::time::timeout(REPLY_TIMEOUT, reader.read_line(&mut line)).await;
    read.context("`quorate dev` doesn't respond")??;
    match serde_json::from_str(&line).context("`quorate dev` ended before it responded")? {
        Reply::Started(node) => Ok(Some(node)),
        Reply::Removed => Ok(None),
        Reply::Failed(why) => bail!(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_reaches_the_supervisor_and_its_reply_the_caller() {
        let temp = tempfile::tempdir().unwrap();
        assert!(
            send(temp.path(), &Request::Restart(1)).await.is_err(),
            "nobody listens yet"
        );
        let mut calls = listen(temp.path()).unwrap();
        drop(std::os::unix::net::UnixStream::connect(socket(temp.path())).unwrap());
        let node = NodeEntry {
            id: 2,
            pid: 9,
            http: "h:1".into(),
            grpc: "g:1".into(),
            dir: "/d".into(),
        };
        let supervisor = async {
            for reply in [Reply::Started(node.clone()), Reply::Failed("no such node".into())] {
                let call = calls.recv().await.unwrap();
                assert_eq!(call.request, Request::Restart(2));
                call.respond(&reply).await.unwrap();
            }
        };
        let caller = async {
            let first = send(temp.path(), &Request::Restart(2)).await.unwrap();
            let second = send(temp.path(), &Request::Restart(2)).await.unwrap_err();
            (first, second.to_string())
        };
        let ((), (first, second)) = tokio::join!(supervisor, caller);
        assert_eq!((first, second.as_str()), (Some(node.clone()), "no such node"));
    }
}
