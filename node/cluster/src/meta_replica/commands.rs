//! Commands for the meta group from a node that need not lead it, nor even hold a replica.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_proto::internal::MetaRequest;
use quorate_proto::{ErrorCode, status};
use tonic::Status;

use crate::meta::{Command, Reply, decode_reply, encode_command};
use crate::peers::{Peers, Purpose};

/// How many answers that name a leader are followed. They may lead in a circle during an election.
const MAX_HINTS: u32 = 4;

/// The peers in the order in which they are asked: the last leader, then voters, and those that answer before the others.
fn candidates(peers: &Peers) -> VecDeque<u64> {
    let (voters, leader) = (peers.meta_voters(), peers.meta_leader());
    let mut nodes = peers.others();
    nodes.sort_by_cached_key(|&node| {
        (
            !peers.reachable(node),
            Some(node) != leader,
            !voters.contains(&node),
        )
    });
    nodes.into()
}

/// Proposes `command` at the peer that leads the meta group, or at one that knows the leader. It may be repeated as
/// with [`MetaReplica::command`](super::MetaReplica::command).
pub(crate) async fn propose_remote(
    peers: &Peers,
    command: &Command,
    timeout: Duration,
) -> Result<Reply, Status> {
    let bytes = encode_command(command).map_err(|e| status(ErrorCode::Internal, e))?;
    let mut failure = status(ErrorCode::NoLeader, "no peer answered for the meta group");
    let (mut targets, mut hints) = (candidates(peers), 0);
    // Each peer once, plus those that answers named as leader.
    while let Some(node) = targets.pop_front() {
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
                peers.note_meta_leader(node);
                return decode_reply(&reply.reply).map_err(|e| status(ErrorCode::Internal, e));
            }
            Ok(refused) => {
                let code = ErrorCode::from_name(&refused.code).unwrap_or(ErrorCode::Internal);
                failure = status(code, refused.message);
                if let Some(leader) = refused.leader_node
                    && hints < MAX_HINTS
                    && leader != peers.own()
                {
                    hints += 1;
                    targets.retain(|node| *node != leader);
                    targets.push_front(leader);
                }
            }
            Err(e) => failure = e,
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::NodeInfo;

    #[test]
    fn the_last_leader_is_asked_first_while_it_answers() {
        let node = |id| NodeInfo {
            id,
            grpc: format!("h{id}:1"),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let peers = Peers::new(1, (1..=4).map(node));
        peers.note_meta_leader(4);
        peers.answered(3);
        assert_eq!(candidates(&peers), [3, 4, 2]);
        peers.answered(4);
        assert_eq!(candidates(&peers), [4, 3, 2]);
    }
}
