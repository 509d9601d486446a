//! This node's replica of the meta group, and commands for that group.

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_raft_log::ReplicaId;
use quorate_replica::{Group, purge_after_flush};

use super::commands::propose;
use crate::groups::kind::ReplicaState;
use crate::meta::{Command, MetaMachine, Reply};
use crate::peers::Peers;

/// This node's replica of the meta group.
#[derive(Clone)]
pub struct MetaReplica {
    /// Its id.
    pub replica: ReplicaId,
    /// Its Raft group.
    pub group: Group,
    /// Its state.
    pub machine: MetaMachine,
}

impl MetaReplica {
    /// Has the meta group carry out a command: here if this replica leads, else through `peers`. Commands are
    /// idempotent, so the caller may repeat them after any error.
    pub fn command<'a>(
        &'a self,
        peers: &'a Peers,
        command: &'a Command,
    ) -> BoxFuture<'a, Result<Reply, ApiError>> {
        Box::pin(async move {
            let reply = propose(peers, Some(&self.group), command).await;
            reply.map_err(|error| ApiError::new(error.code, format!("meta group: {}", error.message)))
        })
    }
}

/// Makes the meta state durable now, for a step that must not be taken before a restart would know that state.
pub async fn flush_meta(meta: &MetaReplica) {
    purge_after_flush(&meta.group, ReplicaState::flush(&meta.machine).await).await;
}
