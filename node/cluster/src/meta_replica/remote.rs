//! Commands for the meta group from a node that need not lead it, nor even hold a replica.

use std::time::Duration;

use quorate_proto::internal::MetaRequest;
use quorate_proto::{ErrorCode, status};
use tonic::Status;

use crate::meta::{Command, Reply, decode_reply, encode_command};
use crate::peers::{Peers, Purpose};

/// Proposes `command` at the peer that leads the meta group, or at one that knows the leader. It may be repeated as
/// with [`MetaReplica::command`](super::MetaReplica::command).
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
