//! Finds the groups in which this node has missed a deletion or an expiry because its disk is full (FUL-1).
//!
//! A full node refuses entries, so it can't see that an entry would free space. If the node is only a little behind,
//! its leader keeps the entries in the log and doesn't offer a snapshot either. So the node asks how large the leader's
//! replica is, and accepts entries again if that replica is much smaller than its own.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_fault::mutant;
use quorate_raft_log::{GroupId, ReplicaId};
use quorate_runtime::next_tick;

use super::host::GroupHost;
use crate::peers::Peers;

/// How often a full node asks the leaders for their sizes, and how long it waits for a response.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Replicas with the same data differ in size, because they compact at different times. That difference is less than
/// `1 / BYTES_PER_DIFFERING_BYTE` of their size.
const BYTES_PER_DIFFERING_BYTE: u64 = 4;
/// The smallest difference in size that justifies using a part of the disk reserve to accept the missed entries.
const MIN_REMOVED_BYTES: u64 = 1 << 20;

/// A replica on this node whose group is led by another node.
struct Follower {
    group: GroupId,
    bytes: u64,
    leader: ReplicaId,
    leader_node: u64,
}

/// While this node's disk is below its reserve, tells the [room](crate::room) to accept the entries of groups whose
/// leader holds much less data than this node. Never returns.
pub async fn fetch_missed_removals(host: GroupHost, peers: Arc<Peers>) {
    loop {
        next_tick(CHECK_INTERVAL).await;
        let mut shrunk = BTreeSet::new();
        if host.room.disk().is_below_reserve() && !mutant!("missed_removal_never_fetched") {
            shrunk = shrunk_groups(&host, &peers).await;
        }
        host.room.set_shrunk_groups(shrunk);
    }
}

async fn shrunk_groups(host: &GroupHost, peers: &Peers) -> BTreeSet<GroupId> {
    let followers = followers(host);
    let nodes: BTreeSet<u64> = followers.iter().map(|follower| follower.leader_node).collect();
    let responses = join_all(nodes.into_iter().map(|node| peers.usage(node, CHECK_INTERVAL))).await;
    let reports = responses.into_iter().flatten();
    let usages: HashMap<ReplicaId, _> = reports.flat_map(|report| report.replicas).collect();
    let mut shrunk = BTreeSet::new();
    for follower in followers {
        let leader = usages.get(&follower.leader);
        if leader.is_some_and(|leader| is_much_smaller(leader.bytes, follower.bytes)) {
            shrunk.insert(follower.group);
        }
    }
    shrunk
}

fn followers(host: &GroupHost) -> Vec<Follower> {
    let Some(view) = host.view.get() else {
        return Vec::new();
    };
    let followers = host.replicas.all().into_iter().filter_map(|replica| {
        let leader = replica.leader().filter(|_| !replica.leads())?;
        Some(Follower {
            group: replica.id(),
            bytes: replica.usage().bytes,
            leader,
            leader_node: view.node_of(replica.id(), leader)?,
        })
    });
    followers.collect()
}

fn is_much_smaller(leader_bytes: u64, own_bytes: u64) -> bool {
    let removed_bytes = own_bytes.saturating_sub(leader_bytes);
    removed_bytes >= MIN_REMOVED_BYTES.max(own_bytes / BYTES_PER_DIFFERING_BYTE)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_leader_has_removed_data_if_it_holds_a_quarter_and_a_mebibyte_less() {
        assert!(is_much_smaller(75 * MIB, 100 * MIB));
        assert!(!is_much_smaller(75 * MIB + 1, 100 * MIB));
        assert!(!is_much_smaller(200 * MIB, 100 * MIB));
        assert!(is_much_smaller(0, MIB));
        assert!(!is_much_smaller(0, MIB - 1));
    }
}
