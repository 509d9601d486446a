//! What the leader's work stands on: the group's log, other nodes, and the way to receivers. Tests have others, in
//! virtual time.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_alerting::rules::RuleResult;
use quorate_api::ApiError;
use quorate_cluster::meta::RULES_GROUP;
use quorate_cluster::{CurrentView, Peers, Purpose, level, propose_error};
use quorate_notifier::{Attempt, Notifier, Outcome};
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use quorate_proto::{ErrorCode, code_of};
use quorate_raft_log::{GroupConfig, GroupStatus, Role};
use quorate_replica::Group;

use crate::rows::Formats;

/// The log of the rules group, at one replica.
pub(crate) trait Log: Send + Sync {
    /// Commits a change and answers with what the state machine said.
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>>;

    /// Waits until this replica has applied all that was committed before the call. At the leader this also proves that
    /// it leads.
    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>>;

    /// The term in which this replica leads, as far as it knows. What a leader began counts only in its term: others
    /// may have led in between.
    fn lead_term(&self) -> Option<u64>;

    /// The node that leads, as far as this replica knows.
    fn leader(&self) -> Option<u64>;

    /// Waits until [`Log::lead_term`] isn't `known` any more. `false`: the group is closed.
    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool>;

    /// The formats that the cluster allows.
    fn formats(&self) -> Formats;

    /// The largest change that [`Log::propose`] takes.
    fn max_entry_bytes(&self) -> usize;
}

/// Longest wait for a change to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A Raft group.
pub(crate) struct RaftLog {
    pub(crate) group: Group,
    pub(crate) view: Arc<CurrentView>,
}

impl Log for RaftLog {
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>> {
        async move {
            let proposed = self.group.propose_within(change, COMMIT_TIMEOUT).await;
            Ok(proposed.map_err(|error| propose_error(&error))?.reply)
        }
        .boxed()
    }

    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            let index = self.group.read_index(timeout).await;
            let index = index.map_err(|error| ApiError::new(ErrorCode::NoQuorum, error.to_string()))?;
            let applied = self.group.wait_applied(index, timeout).await;
            applied.map_err(|error| ApiError::new(ErrorCode::NoQuorum, error.to_string()))
        }
        .boxed()
    }

    fn lead_term(&self) -> Option<u64> {
        lead_term(&self.group.status())
    }

    fn leader(&self) -> Option<u64> {
        let leader = self.group.status().leader?;
        self.view.get()?.node_of(RULES_GROUP, leader)
    }

    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool> {
        let mut status = self.group.watch();
        async move { status.wait_for(|status| lead_term(status) != known).await.is_ok() }.boxed()
    }

    fn formats(&self) -> Formats {
        let is_new = self
            .view
            .get()
            .is_some_and(|view| view.level >= level::STAGED_CHANGES);
        if is_new { Formats::Level6 } else { Formats::Level3 }
    }

    fn max_entry_bytes(&self) -> usize {
        GroupConfig::default().max_command_bytes
    }
}

fn lead_term(status: &GroupStatus) -> Option<u64> {
    (status.role == Role::Leader).then_some(status.term)
}

/// The other nodes.
pub(crate) trait Neighbours: Send + Sync {
    /// This node.
    fn own(&self) -> u64;

    /// Those that hold replicas, without this one.
    fn holders(&self) -> Vec<u64>;

    /// Whether a node's machine says that its process is gone. One that is silent may still run.
    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool>;

    /// Has a node answer a call.
    fn call(
        &self,
        node: u64,
        call: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>>;
}

/// Nodes over gRPC.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) view: Arc<CurrentView>,
}

impl Neighbours for Network {
    fn own(&self) -> u64 {
        self.peers.own()
    }

    fn holders(&self) -> Vec<u64> {
        let view = self.view.get();
        let group = view.as_ref().and_then(|view| view.groups.get(&RULES_GROUP));
        let replicas = group.into_iter().flat_map(|group| &group.replicas);
        let nodes = replicas.map(|replica| replica.node);
        nodes.filter(|node| *node != self.peers.own()).collect()
    }

    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool> {
        async move {
            let Some(node) = self.peers.info(node) else {
                return false;
            };
            let connected = tokio::net::TcpStream::connect(node.grpc).await;
            connected.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused)
        }
        .boxed()
    }

    fn call(
        &self,
        node: u64,
        call: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>> {
        async move {
            let failed = |status: tonic::Status| {
                ApiError::new(code_of(&status), format!("node {node}: {}", status.message()))
            };
            let answer = self.peers.call(
                node,
                Purpose::Read,
                WatchCallRequest { call },
                timeout,
                |mut peer, request| async move { peer.watch_call(request).await },
            );
            answer.await.map_err(failed)
        }
        .boxed()
    }
}

/// A sample with its time in Unix milliseconds.
pub(crate) type Sample = (i64, RuleResult);

/// Samples that were refused for good.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) text: String,
    pub(crate) samples: u64,
    /// Whether all of them met another value at their time, as when a tick is evaluated again.
    pub(crate) are_duplicates: bool,
}

/// Stores what rules make.
pub(crate) trait Recorder: Send + Sync {
    /// Writes samples, and says what was refused for good. What was written at its time already stays as it is.
    fn write<'a>(
        &'a self,
        tenant: &'a Arc<str>,
        samples: Vec<&'a Sample>,
    ) -> BoxFuture<'a, Result<Option<Refusal>, ApiError>>;
}

/// Delivers notifications to receivers.
pub(crate) trait Post: Send + Sync {
    /// Makes one attempt.
    fn attempt<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, Outcome>;
}

impl Post for Notifier {
    fn attempt<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, Outcome> {
        Notifier::attempt(self, attempt).boxed()
    }
}
