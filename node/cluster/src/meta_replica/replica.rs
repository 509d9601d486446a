//! This node's replica of the meta group, and commands for that group.

use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::{ErrorCode, code_of};
use quorate_raft_log::{ReplicaId, Role};
use quorate_replica::{Group, purge_after_flush};

use super::remote::propose_remote;
use crate::errors::propose_error;
use crate::groups::kind::ReplicaState;
use crate::meta::{Command, MetaMachine, Reply, decode_reply, encode_command};
use crate::peers::Peers;

/// Longest wait for one command, at each node that is asked.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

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
            if self.group.status().role != Role::Leader {
                let proposed = propose_remote(peers, command, COMMAND_TIMEOUT).await;
                return proposed
                    .map_err(|e| ApiError::new(code_of(&e), format!("meta group: {}", e.message())));
            }
            let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
            let bytes = encode_command(command).map_err(internal)?;
            let proposed = self.group.propose_within(bytes, COMMAND_TIMEOUT).await;
            decode_reply(&proposed.map_err(|e| propose_error(&e))?.reply).map_err(internal)
        })
    }
}

/// Makes the meta state durable now, for a step that must not be taken before a restart would know that state.
pub async fn flush_meta(meta: &MetaReplica) {
    purge_after_flush(&meta.group, ReplicaState::flush(&meta.machine).await).await;
}
