//! Decides whether a member that has come back without its data may get new replicas.
//!
//! New replicas replace the old ones permanently, and only a leader can fill them. A node may look empty only because
//! it has started before its volume was mounted. So it must not get new replicas while a group still needs one of its
//! old replicas (IDS-10).

use std::time::Duration;

use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;

use crate::catch_up::list_groups;
use crate::groups::read_index::ReadIndexes;
use crate::meta::{Cluster, MetaState};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;

/// The timeout for checking the quorums. It is below the timeout of a command for the meta group.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Returns the groups that must have a quorum without `node` before it gets new replicas. There are none if the request
/// with this `nonce` was already granted.
pub fn groups_at_stake(cluster: &Cluster, node: u64, nonce: u64) -> Vec<GroupId> {
    if cluster.joins.get(&node) == Some(&nonce) || mutant!("empty_node_admitted_at_once") {
        return Vec::new();
    }
    let groups = cluster.groups.iter();
    let held = groups.filter(|(_, info)| info.serving().any(|r| r.node == node));
    held.map(|(group, _)| *group).collect()
}

/// Fails while `node` must not get new replicas: it still responds with its data, or one of its groups has no quorum
/// without it. The same request may succeed later.
pub async fn check_replacement(
    meta: &MetaReplica,
    peers: &Peers,
    indexes: &ReadIndexes,
    (node, nonce): (u64, u64),
) -> Result<(), ApiError> {
    let at_stake = |_, state: &MetaState| Some(groups_at_stake(state.cluster.as_ref()?, node, nonce));
    let mut groups = meta.machine.read(at_stake).unwrap_or_default();
    if let Some(running) = peers.info(node).filter(|_| peers.is_found(node)) {
        let what = format!(
            "node {node} still answers at {} with its data; stop it before another takes its place",
            running.grpc
        );
        return Err(ApiError::new(ErrorCode::Starting, what));
    }
    // The node's old replicas aren't running, so a read index proves that a group has a quorum without them.
    let (working, _) = indexes
        .try_once_without(Some(node), &groups, QUORUM_TIMEOUT)
        .await;
    groups.retain(|group| !working.contains_key(group));
    if groups.is_empty() {
        return Ok(());
    }
    let what = format!(
        "these groups have no quorum without the data that node {node} had: {}. {}",
        list_groups(&groups),
        advice(node)
    );
    Err(ApiError::new(ErrorCode::NoQuorum, what))
}

/// Returns the advice to the operator for a node that the cluster can't admit.
pub(crate) fn advice(node: u64) -> String {
    format!(
        "If the node's volume isn't mounted, or it has last run with another one, restart it with that volume. If other \
         nodes are down, start them. If the disk is gone, `quorate cluster recover --lost {node} --dry-run` at a member shows how to go on without it"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{GroupInfo, META_GROUP, ReplicaInfo, test_cluster};

    #[test]
    fn the_groups_in_which_a_node_votes_are_at_stake_until_it_has_joined() {
        let mut cluster = test_cluster();
        let on = |node| GroupInfo::bootstrapped(vec![ReplicaInfo { replica: 9, node }], node);
        cluster.groups.retain(|group, _| *group == META_GROUP);
        cluster.groups.extend([(1, on(1)), (2, on(2))]);
        assert_eq!(groups_at_stake(&cluster, 2, 7), [META_GROUP, 2]);
        cluster.joins.insert(2, 7);
        assert!(groups_at_stake(&cluster, 2, 7).is_empty());
        assert_eq!(groups_at_stake(&cluster, 2, 8), [META_GROUP, 2]);
    }
}
