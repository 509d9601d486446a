//! Computes the disk space of a record group. When the space is used up, decides which tenant's records are deleted or
//! refused (FUL-3).

use std::collections::HashMap;

use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_cluster::meta::GroupInfo;
use quorate_records::{DiskUsage, Store};

use crate::fills::Fill;
use crate::growth::borrowed_bytes;
use crate::node::Node;
use crate::spec::SignalSpec;

/// By default, the records of all signals together may take the size of the disk divided by this number.
const DISK_PER_RECORD_BYTE: u64 = 4;

/// Returns the disk space that one group may use. This is the disk limit divided by the highest number of groups on any
/// node, plus the space that the group may borrow (see `borrowed_bytes`). A signal without a limit of its own shares
/// the default limit with all other signals.
pub(crate) fn max_group_bytes(node: &Node) -> u64 {
    let config = &node.services.config;
    let of_disk = || {
        let disk = rustix::fs::statvfs(&config.data_dir);
        // An error is ignored here, because the disk monitor reports it.
        disk.map_or(u64::MAX, |disk| {
            disk.f_blocks.saturating_mul(disk.f_frsize) / DISK_PER_RECORD_BYTE
        })
    };
    let given = Some(node.config().max_disk_bytes).filter(|bytes| *bytes > 0);
    let mut sharing = node.record_groups();
    sharing.retain(|group| given.is_none() || node.spec.groups.contains(group));
    let view = node.services.view.get();
    let groups = sharing
        .iter()
        .filter_map(|group| view.as_ref()?.groups.get(group));
    let share_bytes = share_of(given.unwrap_or_else(of_disk), groups);
    share_bytes.saturating_add(borrowed_bytes(node, share_bytes))
}

/// Returns the disk space per group. It is chosen so that the node with the most voters of `groups` stays within
/// `limit_bytes`.
fn share_of<'a>(limit_bytes: u64, groups: impl Iterator<Item = &'a GroupInfo>) -> u64 {
    let mut voters_by_node: HashMap<u64, u64> = HashMap::new();
    for voter in groups.flat_map(|group| &group.replicas) {
        *voters_by_node.entry(voter.node).or_default() += 1;
    }
    limit_bytes / voters_by_node.into_values().max().unwrap_or(1)
}

/// Brings a group that this node leads back within its disk space.
pub(crate) async fn enforce(node: &Node, replica: &Replica, store: &Store) -> Result<(), ApiError> {
    let max_bytes = max_group_bytes(node);
    let DiskUsage {
        bytes_by_tenant,
        next_cut_arrival_ms,
        relief,
    } = store.disk_usage(max_bytes);
    let fill = Fill {
        max_bytes,
        refused: relief.refused,
        bytes_by_tenant,
        next_cut_arrival_ms,
    };
    node.fills.set(replica.id(), fill);
    if relief.commands.is_empty() {
        return Ok(());
    }
    for command in &relief.commands {
        node.propose(replica, command).await?;
    }
    if node.metrics.disk_limit_cuts.inc() == 0 {
        let SignalSpec {
            record,
            disk_key,
            retention,
            ..
        } = node.spec;
        tracing::warn!(
            "{} have reached {disk_key}, so the oldest ones of the largest tenants are deleted before {} ends; \
             quorate_{record}_disk_limit_deletions_total counts this from now on",
            node.records(),
            retention.name
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_cluster::meta::ReplicaInfo;

    use super::*;

    fn group_on(nodes: [u64; 3]) -> GroupInfo {
        let replicas = nodes.map(|node| ReplicaInfo { replica: node, node });
        GroupInfo::bootstrapped(replicas.into(), nodes[0])
    }

    /// FUL-3
    #[test]
    fn the_node_with_the_most_groups_decides_the_share_of_all() {
        let even = [group_on([1, 2, 3]), group_on([4, 5, 6])];
        assert_eq!(share_of(900, even.iter()), 900);

        let uneven = [group_on([1, 2, 3]), group_on([1, 4, 5]), group_on([1, 2, 6])];
        assert_eq!(share_of(900, uneven.iter()), 300);
        assert_eq!(share_of(899, uneven.iter()), 299);
    }

    #[test]
    fn a_learner_does_not_lower_the_share() {
        let mut groups = [group_on([1, 2, 3]), group_on([4, 5, 6])];
        groups[1].learners.push(ReplicaInfo { replica: 7, node: 1 });
        assert_eq!(share_of(900, groups.iter()), 900);
    }

    #[test]
    fn the_share_is_the_whole_limit_while_no_group_is_known() {
        assert_eq!(share_of(900, std::iter::empty()), 900);
    }
}
