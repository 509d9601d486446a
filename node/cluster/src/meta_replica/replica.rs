//! This node's replica of the meta group, and commands for that group.

use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_raft_log::ReplicaId;
use quorate_replica::{Group, purge_after_flush};

use super::commands::propose;
use crate::View;
use crate::groups::kind::ReplicaState;
use crate::groups::replica::catch_up;
use crate::meta::{Command, MetaMachine, Reply};
use crate::peers::Peers;

/// This node's replica of the meta group.
#[derive(Clone)]
pub struct MetaReplica {
    /// The id of the replica.
    pub replica: ReplicaId,
    /// The replica's handle on the Raft group.
    pub group: Group,
    /// The replica's state machine.
    pub machine: MetaMachine,
}

impl MetaReplica {
    /// Proposes a command to the meta group: locally if this replica leads, and otherwise through `peers`. Commands are
    /// idempotent, so the caller may repeat them after any error.
    pub fn command<'a>(
        &'a self,
        peers: &'a Peers,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Reply, ApiError>> {
        Box::pin(async move {
            let reply = propose(peers, Some(&self.group), command).await;
            reply.map_err(in_meta_group)
        })
    }

    /// Waits until this replica has applied every entry that was committed before the call, and returns the index of the
    /// last one. Getting that index and applying may each take `timeout`.
    pub fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<u64, ApiError>> {
        Box::pin(async move { catch_up(&self.group, timeout).await.map_err(in_meta_group) })
    }

    /// Whether `view` has the limits that this replica has applied. A node's view follows its replica after a moment.
    pub fn has_limits_in(&self, view: &View) -> bool {
        self.machine.is(|state| {
            let cluster = state.cluster.as_ref();
            cluster.is_some_and(|cluster| view.has_limits_of(cluster))
        })
    }
}

/// Adds the meta group's name to the message of an error.
fn in_meta_group(error: ApiError) -> ApiError {
    ApiError::new(error.code, format!("meta group: {}", error.message))
}

/// Makes the meta state durable now. Call this before any step that is safe only if the node would still have this
/// state after a restart.
pub async fn flush_meta(meta: &MetaReplica) {
    purge_after_flush(&meta.group, ReplicaState::flush(&meta.machine).await).await;
}
