//! Adds groups to a signal when an administrator has raised their number. The meta group bootstraps the new groups.
//! Once all of them have a quorum, any node stores the switch: the minute from which they take records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_api::ApiError;
use quorate_cluster::View;
use quorate_cluster::groups::Replica;
use quorate_cluster::meta::{DocumentKind, DocumentOutcome};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_series::show_time_ms;

use crate::message::{Call, Request};
use crate::node::Node;
use crate::placement::Placement;
use crate::write::Writer;

/// How often the node renews its lease on the placement (see the module `lease`). The lease is renewed early, so that
/// requests don't wait for a renewal, and so that the lease outlasts an election in the meta group.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// The timeout of a lease renewal, and of each step of a switch.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_secs(1);

/// Renews the lease, puts added groups into use and logs the switches. Never returns, and runs no timer until the
/// cluster stores records of the signal.
pub(crate) async fn run(writer: Arc<Writer>) {
    let node = &*writer.node;
    let count = writer.node.placement().await.count();
    tokio::join!(renew_lease(node), add_groups(&writer), log_switches(node, count));
}

async fn log_switches(node: &Node, mut count: u32) {
    loop {
        let placement = node.placement_beyond(count).await;
        count = placement.count();
        let from_ms = placement.switches_ns().last().unwrap_or(0) / 1_000_000;
        let from = show_time_ms(from_ms.cast_signed());
        tracing::info!(
            "{} with times from {from} on go to {count} groups",
            node.records()
        );
    }
}

async fn renew_lease(node: &Node) {
    loop {
        // Only log the error. Once the lease has expired, requests report it.
        if let Err(error) = node.renew_lease(Instant::now() + TIMEOUT).await {
            tracing::debug!(%error, "the placement of {} is not confirmed", node.records());
        }
        tokio::time::sleep(RENEWAL_INTERVAL).await;
    }
}

/// Returns the placement and the groups that are to be added to it. Returns `None` if there is no readable placement,
/// if no groups are to be added, or if some of them are not in the view yet.
fn due(node: &Node, view: &View) -> Option<(Placement, Vec<GroupId>)> {
    let placement = Placement::read(node.spec, &view.documents).ok()??;
    let wanted = Placement::wanted_groups(node.spec, view);
    let added = wanted.get(placement.count() as usize..)?;
    let are_placed = added.iter().all(|group| view.groups.contains_key(group));
    (are_placed && !added.is_empty()).then(|| (placement, added.to_vec()))
}

async fn add_groups(writer: &Writer) {
    let node = &*writer.node;
    loop {
        let view = node.services.view.until(|view| due(node, view).is_some()).await;
        if let Err(error) = switch(writer, &view).await {
            tracing::warn!(%error, "the added {}s are not in use yet; this node tries again", node.spec.group_name);
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn switch(writer: &Writer, view: &View) -> Result<(), ApiError> {
    let node = &*writer.node;
    let document = view.documents.get(DocumentKind::Records, "", node.records());
    let Some(((placement, added), document)) = due(node, view).zip(document) else {
        return Ok(());
    };
    // Check that each added group has a quorum. Reads ask all groups of the placement, so a group without a quorum
    // would make them fail.
    let request = Call::<()>::new(Request::HasQuorum);
    let deadline = Instant::now() + TIMEOUT;
    let ask = |group: &GroupId| writer.at_leader(*group, &request, deadline, has_quorum);
    try_join_all(added.iter().map(ask)).await?;

    let count = placement.count() + added.len() as u32;
    let grown = placement.grown(count, node.services.gate.stamp()?);
    let stored = node
        .services
        .documents
        .compare_and_set(grown.change(document.revision), None);
    let late = |_| {
        ApiError::new(
            ErrorCode::Timeout,
            "the meta group has not stored the switch in time",
        )
    };
    match tokio::time::timeout(TIMEOUT, stored).await.map_err(late)?? {
        // A conflict means that another node stored the switch first.
        DocumentOutcome::Stored(_) | DocumentOutcome::Conflict(_) => Ok(()),
        DocumentOutcome::Full(why) => Err(ApiError::new(ErrorCode::TooLarge, why)),
    }
}

/// Returns when a majority of the group has confirmed its leader.
pub(crate) async fn has_quorum(replica: Arc<Replica>) -> Result<(), ApiError> {
    replica.catch_up(TIMEOUT).await
}

/// Returns the disk space that a group may take beyond its share. Adding groups lowers all shares at once, but the new
/// groups fill slowly. Meanwhile the older groups borrow the unused space, so that they need not delete records.
pub(crate) fn borrowed_bytes(node: &Node, share_bytes: u64) -> u64 {
    let Some(view) = node.services.view.get() else {
        return 0;
    };
    let Ok(Some(placement)) = Placement::read(node.spec, &view.documents) else {
        return 0;
    };
    let groups = || view.groups.range(node.spec.groups.clone());
    if groups().count() <= placement.first_count() as usize {
        return 0;
    }
    let own = node.services.peers.own();
    let stores = node.stores();
    let bytes_of = |group: GroupId| {
        let found = stores.iter().find(|(replica, _)| replica.id() == group);
        found.map_or(0, |(_, store)| store.stats().disk_bytes)
    };
    let held = groups().filter(|(_, info)| info.on(own).is_some());
    unused_per_borrower(
        share_bytes,
        &Vec::from_iter(held.map(|(group, _)| bytes_of(*group))),
    )
}

/// Returns the unused part of the groups' shares, divided among the groups that exceed their share.
fn unused_per_borrower(share_bytes: u64, group_bytes: &[u64]) -> u64 {
    let unused = group_bytes.iter().map(|bytes| share_bytes.saturating_sub(*bytes));
    let borrowers = group_bytes.iter().filter(|bytes| **bytes > share_bytes).count();
    let each = unused.fold(0, u64::saturating_add).checked_div(borrowers as u64);
    each.filter(|_| !mutant!("added_groups_evict_records"))
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_groups_give_way_only_as_fast_as_added_ones_fill() {
        let limit_bytes = 600;
        let share_bytes = 100;
        let mut old_bytes = limit_bytes / 2;
        for added_bytes in (0..=share_bytes).step_by(10) {
            let groups = [[old_bytes; 2].as_slice(), &[added_bytes; 4]].concat();
            old_bytes = share_bytes + unused_per_borrower(share_bytes, &groups);
            assert_eq!(2 * old_bytes + 4 * added_bytes, limit_bytes);
        }
        assert_eq!(old_bytes, share_bytes);
        assert_eq!(unused_per_borrower(share_bytes, &[share_bytes, 0]), 0);
    }

    #[test]
    fn only_groups_above_their_share_divide_the_unused_space() {
        assert_eq!(unused_per_borrower(100, &[101, 100, 40]), 60);
        assert_eq!(unused_per_borrower(100, &[101, 101, 40]), 30);
        assert_eq!(unused_per_borrower(100, &[101, 100, 100]), 0);
    }

    #[test]
    fn the_unused_space_saturates_instead_of_overflowing() {
        let share_bytes = u64::MAX - 1;
        assert_eq!(unused_per_borrower(share_bytes, &[u64::MAX, 0, 0]), u64::MAX);
    }
}
