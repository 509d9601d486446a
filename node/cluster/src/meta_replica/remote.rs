//! Commands for the meta group from a node that need not lead it, nor even hold a replica.

use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::internal::MetaRequest;
use quorate_proto::{ErrorCode, code_of, status};
use quorate_raft_log::Role;
use tonic::Status;

use crate::meta::{
    Command, DocumentChange, DocumentOutcome, Reply, UNFINISHED, decode_reply, encode_command,
};
use crate::peers::{Peers, Purpose};
use crate::{MetaReplica, View, level, propose_error};

/// Longest wait for one command, at each node that is asked.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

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

    /// Puts or removes a document, if the level of `view` allows it. It may be repeated like any command.
    pub async fn set_document(
        &self,
        peers: &Peers,
        view: &View,
        change: DocumentChange,
    ) -> Result<DocumentOutcome, ApiError> {
        if view.level < level::DOCUMENTS {
            return Err(ApiError::new(ErrorCode::Starting, UNFINISHED));
        }
        match self.command(peers, &Command::SetDocument(change)).await? {
            Reply::Document(outcome) => Ok(outcome),
            other => Err(ApiError::new(
                ErrorCode::Internal,
                format!("the meta group answered {other:?} to a document"),
            )),
        }
    }
}

/// Proposes `command` at the peer that leads the meta group, or at one that knows the leader. It may be repeated as
/// with [`MetaReplica::command`].
pub(crate) async fn propose_remote(
    peers: &Peers,
    command: &Command,
    timeout: Duration,
) -> Result<Reply, Status> {
    let bytes = encode_command(command).map_err(|e| status(ErrorCode::Internal, e))?;
    let mut failure = status(ErrorCode::NoLeader, "no peer answered for the meta group");
    let mut targets = peers.others();
    let mut next = 0;
    // Each peer once, plus those that answers named as leader.
    while let Some(&node) = targets.get(next) {
        next += 1;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let request = MetaRequest {
            command: bytes.clone(),
            timeout_ms,
        };
        let answer = peers.call(
            node,
            Purpose::Read,
            request,
            timeout,
            |mut peer, request| async move { peer.meta(request).await },
        );
        match answer.await {
            Ok(reply) if reply.code.is_empty() => {
                return decode_reply(&reply.reply).map_err(|e| status(ErrorCode::Internal, e));
            }
            Ok(refused) => {
                let code = ErrorCode::from_name(&refused.code).unwrap_or(ErrorCode::Internal);
                failure = status(code, refused.message);
                if let Some(leader) = refused.leader_node
                    && !targets.get(next..).unwrap_or_default().contains(&leader)
                    && targets.len() < 8
                    && leader != peers.own()
                {
                    targets.push(leader);
                }
            }
            Err(e) => failure = e,
        }
    }
    Err(failure)
}
