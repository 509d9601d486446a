//! Carries heartbeats, votes and other small messages of all groups to a peer over one gRPC stream. These messages are
//! most of the work of an idle cluster, and would cost several times as much if each were a separate call.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, stream};
use quorate_proto::internal::raft_client::RaftClient;
use quorate_proto::internal::{ControlReplies, ControlReply, ControlRequest, ControlRequests};
use quorate_raft_log::{NetworkError, Target};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::exchange::Exchanges;
use super::links::{failed, opened_soon};
use super::peers::{Peers, Purpose};

/// The maximum number of messages that may wait for a peer's connection. Further messages fail with `Unreachable`.
const QUEUE: usize = 1_024;
/// The maximum number of control messages in one gRPC message.
const MAX_BUNDLED_MESSAGES: usize = 256;

/// The links to all peers.
pub(super) struct ControlLinks(Exchanges<ControlRequest, ControlReply>);

impl ControlLinks {
    pub(super) fn new(peers: Arc<Peers>) -> ControlLinks {
        ControlLinks(Exchanges::new(peers, Purpose::Control))
    }

    /// Sends a message to a replica on `node` and waits for its response.
    pub(super) async fn send(
        &self,
        node: u64,
        target: Target,
        kind: u32,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        let open = |peers: &Peers, channel: Channel, requests: ReceiverStream<ControlRequest>| {
            let request = peers.request(bundles(requests.into_inner()), None);
            async move { opened_soon(RaftClient::new(channel).control(request)).await }
        };
        let numbered = |reply: ControlReply| (reply.sequence, reply);
        let replies = move |message: ControlReplies| message.replies.into_iter().map(numbered);
        let exchange = self.0.with(node, QUEUE, open, replies).map_err(failed)?;
        let request = |sequence| ControlRequest {
            group: target.group,
            target_replica: target.replica,
            kind,
            payload,
            sequence,
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX),
        };
        let asked = tokio::time::timeout(timeout, exchange.try_request(request)).await;
        let reply = asked.map_err(|_| NetworkError::Timeout(timeout))??;
        if reply.refused.is_empty() {
            Ok(reply.payload)
        } else {
            Err(NetworkError::Refused(reply.refused))
        }
    }
}

/// Puts the requests that are waiting into one message, up to `MAX_BUNDLED_MESSAGES` of them.
fn bundles(queue: mpsc::Receiver<ControlRequest>) -> impl Stream<Item = ControlRequests> + Send {
    stream::unfold(queue, |mut queue| async move {
        let mut requests = vec![queue.recv().await?];
        // Lets the other groups queue the heartbeats that are due at the same time.
        tokio::task::yield_now().await;
        let more = std::iter::from_fn(|| queue.try_recv().ok());
        requests.extend(more.take(MAX_BUNDLED_MESSAGES - 1));
        Some((ControlRequests { requests }, queue))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use futures_util::stream::BoxStream;
    use quorate_proto::internal::raft_server::{Raft, RaftServer};
    use quorate_proto::internal::{AppendFrames, SnapshotFrame, SnapshotReply};
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::{Request, Response, Status, Streaming};

    use super::*;
    use crate::meta::test_cluster;

    /// A mock server that echoes the payloads of each message in reverse order. It closes the stream at an empty
    /// payload.
    struct Echo;

    #[tonic::async_trait]
    impl Raft for Echo {
        type AppendStream = BoxStream<'static, Result<AppendFrames, Status>>;
        type ControlStream = BoxStream<'static, Result<ControlReplies, Status>>;

        async fn append(
            &self,
            _: Request<Streaming<AppendFrames>>,
        ) -> Result<Response<Self::AppendStream>, Status> {
            Err(Status::unimplemented("no log"))
        }

        async fn control(
            &self,
            request: Request<Streaming<ControlRequests>>,
        ) -> Result<Response<Self::ControlStream>, Status> {
            let reply = |request: ControlRequest| ControlReply {
                sequence: request.sequence,
                payload: request.payload,
                refused: String::new(),
            };
            let response = move |message: Result<ControlRequests, Status>| {
                let requests = message.ok()?.requests;
                let hangs_up = requests.iter().any(|request| request.payload.is_empty());
                let replies = requests.into_iter().rev().map(reply).collect();
                (!hangs_up).then_some(Ok(ControlReplies { replies }))
            };
            let replies = tokio_stream::StreamExt::map_while(request.into_inner(), response);
            Ok(Response::new(replies.boxed()))
        }

        async fn snapshot(
            &self,
            _: Request<Streaming<SnapshotFrame>>,
        ) -> Result<Response<SnapshotReply>, Status> {
            Err(Status::unimplemented("no log"))
        }
    }

    #[tokio::test]
    async fn a_link_that_broke_is_opened_again() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut node = test_cluster().nodes[&2].clone();
        node.grpc = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder().add_service(RaftServer::new(Echo));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let links = ControlLinks::new(Peers::new(1, [node]));
        let target = Target { group: 1, replica: 2 };
        let send = |payload: &'static str| {
            let timeout = Duration::from_secs(60);
            links.send(2, target, 1, Bytes::from_static(payload.as_bytes()), timeout)
        };
        let (one, two) = tokio::join!(send("one"), send("two"));
        assert_eq!((one, two), (Ok("one".into()), Ok("two".into())));
        let broken = send("").await.unwrap_err().to_string();
        assert!(broken.contains("node 2 closed the link"), "{broken}");
        assert_eq!(send("three").await, Ok("three".into()));
    }
}
