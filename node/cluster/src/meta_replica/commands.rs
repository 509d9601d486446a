//! Proposes commands to the meta group. Any node can do so, even one that holds no replica of that group.

use std::time::Duration;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_proto::internal::MetaRequest;
use quorate_proto::{ErrorCode, code_of};
use quorate_raft_log::Role;
use quorate_replica::Group;
use quorate_sorting::Order as _;
use tokio::time::Instant;

use crate::errors::propose_error;
use crate::leader_call::{CallError, Directory, call_leader};
use crate::meta::{Command, Reply, decode_reply, encode_command};
use crate::peers::{Peers, Purpose};

/// The timeout of the request to each node that is asked.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);
/// No further node is asked after this time. It is longer than `COMMAND_TIMEOUT`, to allow for one frozen node.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Finds the meta group's leader through the peer table. It can't use the placement, because the placement is stored in
/// the meta group itself.
struct MetaDirectory<'a> {
    peers: &'a Peers,
    /// This node's replica, if it has one yet.
    group: Option<&'a Group>,
}

impl Directory for MetaDirectory<'_> {
    /// Returns only this node if it leads with a quorum. Otherwise returns the other nodes, the reachable ones first.
    /// Among equally reachable nodes, the last known leader comes first, then the voters, then the rest.
    fn candidates(&self, _: u32) -> Result<Vec<u64>, ApiError> {
        let peers = self.peers;
        if self
            .group
            .is_some_and(|group| group.status().role == Role::Leader && group.quorum_lost().is_none())
        {
            return Ok(vec![peers.own()]);
        }
        let voters = peers.meta_voters();
        let leader = peers.meta_leader();
        let mut nodes = peers.others();
        nodes.order_by_cached_key(|&node| {
            (
                !peers.reachable(node),
                Some(node) != leader,
                !voters.contains(&node),
            )
        });
        Ok(nodes)
    }

    fn hopeless(&self, _: u32) -> Option<ApiError> {
        let lost = self.group?.quorum_lost()?;
        self.peers.no_quorum(&self.peers.meta_voters(), lost)
    }

    /// Another node is tried after any error, because a peer may refuse this node for a reason of its own, such as its
    /// version.
    fn passes_on(&self, _: ErrorCode) -> bool {
        true
    }
}

/// Proposes `command` to the leader of the meta group. `group` is this node's replica, if it has one. Commands are
/// idempotent, so the caller may repeat them after any error.
pub(crate) async fn propose(
    peers: &Peers,
    group: Option<&Group>,
    command: &Command,
) -> Result<Reply, ApiError> {
    let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
    let bytes = &encode_command(command).map_err(internal)?;
    let ask = |node| async move {
        let Some(group) = group.filter(|_| node == peers.own()) else {
            return propose_at(peers, node, bytes.clone()).await;
        };
        let proposed = group.propose_within(bytes.clone(), COMMAND_TIMEOUT).await;
        Ok(proposed.map_err(|error| propose_error(&error))?.reply)
    };
    let reply = call_leader(
        &MetaDirectory { peers, group },
        Instant::now() + SEARCH_TIMEOUT,
        ask,
    )
    .await;
    decode_reply(&reply?).map_err(internal)
}

async fn propose_at(peers: &Peers, node: u64, command: Bytes) -> Result<Bytes, CallError> {
    let request = MetaRequest {
        command,
        timeout_ms: u32::try_from(COMMAND_TIMEOUT.as_millis()).unwrap_or(u32::MAX),
    };
    let response = peers.call(
        node,
        Purpose::Read,
        request,
        COMMAND_TIMEOUT,
        |mut peer, request| async move { peer.meta(request).await },
    );
    let response = response
        .await
        .map_err(|status| ApiError::new(code_of(&status), status.message()))?;
    if !response.code.is_empty() {
        let leader = response.leader_node.filter(|leader| *leader != peers.own());
        return Err(CallError::from_peer(&response.code, response.message, leader));
    }
    peers.note_meta_leader(node);
    Ok(response.reply)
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
        let candidates = |peers| MetaDirectory { peers, group: None }.candidates(0).unwrap();
        peers.note_meta_leader(4);
        peers.answered(3);
        assert_eq!(candidates(&peers), [3, 4, 2]);
        peers.answered(4);
        assert_eq!(candidates(&peers), [4, 3, 2]);
    }
}
