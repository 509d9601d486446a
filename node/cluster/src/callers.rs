//! Checks that a caller who claims to be a node really is that node.
//!
//! Only nodes may use the internal services, above all the Raft log. With certificates, the connection identifies the
//! caller. Without certificates, each process has a *pass*: a random number that it shows only to its peers. To verify
//! an unknown pass, this node calls the claimed node at its known address, and asks whether the pass belongs to it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quorate_fault::mutant;
use quorate_proto::internal::VouchRequest;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::{ErrorCode, status};
use tonic::{Code, Status};

use super::{Peers, Purpose};

/// The timeout for a node to confirm that a pass belongs to it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of attempts to ask a node. One isn't enough, because the first connection may still lead to the
/// node's previous process.
const ATTEMPTS: u32 = 2;
/// How long a caller stays accepted as a node of the first release, which has no pass, before it is checked again.
const FIRST_RELEASE_FOR: Duration = Duration::from_secs(10);

/// The passes of other nodes that have been verified.
pub struct Callers {
    peers: Arc<Peers>,
    known: RwLock<HashMap<u64, Known>>,
    /// A lock for each node, so that a thousand concurrent calls cause only one check of its pass.
    checks: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<()>>>>,
}

struct Known {
    /// The verified pass, or `None` for a node of the first release.
    pass: Option<u128>,
    since: Instant,
}

impl Known {
    fn is(&self, pass: Option<u128>) -> bool {
        self.pass == pass && (pass.is_some() || self.since.elapsed() < FIRST_RELEASE_FOR)
    }
}

impl Callers {
    /// Checks callers against the nodes in `peers`.
    pub fn new(peers: Arc<Peers>) -> Callers {
        Callers {
            peers,
            known: RwLock::default(),
            checks: Mutex::default(),
        }
    }

    /// Refuses a call unless `pass` proves that it comes from `node`, which must be a known node.
    pub async fn check(&self, node: Option<u64>, pass: Option<u128>) -> Result<(), Status> {
        if mutant!("any_caller") {
            return Ok(());
        }
        let Some(node) = node.filter(|node| self.peers.info(*node).is_some()) else {
            return Err(stranger("the caller is no node that this one knows".into()));
        };
        if self.is_known(node, pass) {
            return Ok(());
        }
        let check = self.checks.lock().entry(node).or_default().clone();
        let _one_at_a_time = check.lock().await;
        if self.is_known(node, pass) {
            return Ok(());
        }
        self.verify(node, pass).await?;
        let since = Instant::now();
        self.known.write().insert(node, Known { pass, since });
        Ok(())
    }

    fn is_known(&self, node: u64, pass: Option<u128>) -> bool {
        self.known.read().get(&node).is_some_and(|known| known.is(pass))
    }

    async fn verify(&self, node: u64, pass: Option<u128>) -> Result<(), Status> {
        let mut failure = String::new();
        for _ in 0..ATTEMPTS {
            let channel = self.peers.dial(node, Purpose::Read)?;
            let request = VouchRequest {
                pass: pass
                    .map(|pass| pass.to_be_bytes().to_vec())
                    .unwrap_or_default()
                    .into(),
            };
            let request = self.peers.request(request, Some(RESPONSE_TIMEOUT));
            match PeerClient::new(channel).vouch(request).await {
                Ok(response) if response.get_ref().own => return Ok(()),
                Ok(_) => return Err(stranger(format!("node {node} says that it doesn't call"))),
                Err(e) if e.code() == Code::Unimplemented && pass.is_none() => return Ok(()),
                Err(e) => failure = e.message().to_owned(),
            }
        }
        let what = format!("node {node} doesn't say whether it is the caller: {failure}");
        Err(stranger(what))
    }
}

fn stranger(what: String) -> Status {
    status(
        ErrorCode::UnknownCaller,
        format!("only nodes of this cluster may call this: {what}"),
    )
}
