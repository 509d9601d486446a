//! Erases deleted records from a node's Raft logs. The other copies are erased elsewhere: those in blocks by
//! compaction, and those in the archive by backups.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_raft_log::{GroupId, Lane, ReplicaId, run_in_lane};
use quorate_records::Store;
use quorate_replica::{LogSpace, RaftLog, purge_through};
use quorate_runtime::next_tick;

use crate::message::{Call, Request};
use crate::node::Node;
use crate::placement::Placement;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The length of the pause after an erasure, as a multiple of the erasure's duration. Erasures are costly, because each
/// moves the live entries of the journal to the database.
const PAUSE_PER_ERASURE: u32 = 20;
/// The timeout for asking a node about its pending erasures. After it, the node is reported as not responding.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The Raft logs of a node, in which deleted records stay until they are erased.
pub struct NodeLogs {
    /// The entries of the logs.
    pub log: RaftLog,
    /// The files that hold the entries.
    pub space: Arc<dyn LogSpace>,
}

/// Erases the log entries of deleted records once their deletion is flushed. Never returns.
pub(crate) async fn run(node: &Node, NodeLogs { log, space }: NodeLogs) {
    // For each replica, the index of the last deletion for which the journal's segment has been closed.
    let mut closed_after: HashMap<ReplicaId, u64> = HashMap::new();
    loop {
        next_tick(CHECK_INTERVAL).await;
        let stores = node.stores();
        let mut purged = Vec::new();
        closed_after.retain(|id, _| stores.iter().any(|(replica, _)| replica.replica() == *id));
        for (replica, store) in stores {
            let Some(index) = store.last_flushed_deletion() else {
                continue;
            };
            if closed_after.insert(replica.replica(), index) != Some(index) {
                space.close_segment();
            }
            if is_purged(&replica, index).await {
                purged.push((store, index));
            }
        }
        if purged.is_empty() {
            continue;
        }
        let began = Instant::now();
        let space = space.clone();
        let erased = async {
            // Sync the log with an empty write, so that the purges are on disk before the erasure. A purge causes no
            // sync of its own, so it may still be waiting in the queue of the journal.
            log.write_rider(Vec::new()).await?;
            run_in_lane(Lane::Low, move || erase(&*space, &purged)).await?
        };
        if let Err(error) = erased.await {
            tracing::warn!(%error, "deleted {} are still in this node's log; it tries again", node.records());
        }
        tokio::time::sleep(began.elapsed() * PAUSE_PER_ERASURE).await;
    }
}

/// Removes the remains of purged entries from the journal and the database. Does nothing until the journal has begun
/// its next segment.
fn erase(space: &dyn LogSpace, purged: &[(Arc<Store>, u64)]) -> io::Result<()> {
    if space.remove_closed_segments()? {
        space.release()?;
        for (store, index) in purged {
            store.release_deletions(*index).map_err(io::Error::other)?;
        }
    }
    Ok(())
}

/// Purges the log up to and including the deletion at index `last`. The deletion itself is purged because its filter
/// may contain a secret too. Returns whether the entries are gone.
async fn is_purged(replica: &Replica, last: u64) -> bool {
    let group = replica.group();
    purge_through(group, last).await;
    group.status().purged.is_some_and(|purged| purged.index >= last)
}

/// Returns how many of a tenant's deletions this node's replica of `group` has not erased yet, locally or from the
/// archive. The replica first applies all committed entries.
pub(crate) async fn pending_here(node: &Node, group: GroupId, tenant: &str) -> Result<u64, ApiError> {
    let mut stores: Vec<(Arc<Replica>, Arc<Store>)> = node.stores();
    stores.retain(|(replica, _)| replica.id() == group);
    let mut pending = 0;
    for (replica, store) in stores {
        replica.catch_up(RESPONSE_TIMEOUT).await?;
        pending = pending.max(store.unerased_deletions(tenant) as u64);
    }
    Ok(pending)
}

/// Returns the nodes that have not erased all deletions of a tenant, each with the number of pending deletions, or with
/// `None` if the node doesn't respond.
pub(crate) async fn pending(
    node: &Node,
    placement: Placement,
    tenant: &str,
) -> Result<BTreeMap<u64, Option<u64>>, ApiError> {
    let view = node.services.view.known()?;
    let groups = placement
        .groups()
        .filter_map(|group| Some((group, view.groups.get(&group)?)));
    let replicas =
        groups.flat_map(|(group, info)| info.members().map(move |(replica, _)| (group, replica.node)));
    let ask = |(group, holder): (GroupId, u64)| async move {
        if holder == node.services.peers.own() {
            return (holder, pending_here(node, group, tenant).await.ok());
        }
        let request = Call::<u64>::new(Request::PendingErasures(tenant.to_owned()));
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let response = node
            .client(group)
            .call_node(holder, &request, deadline.into())
            .await;
        (holder, response.ok())
    };
    let responses = join_all(Vec::from_iter(replicas).into_iter().map(ask)).await;
    Ok(pending_by_node(responses))
}

/// Combines the responses of replicas, each with the id of its node, into the result of [`pending`].
fn pending_by_node(responses: Vec<(u64, Option<u64>)>) -> BTreeMap<u64, Option<u64>> {
    let mut nodes = BTreeMap::new();
    for (holder, count) in responses {
        // Every group has every deletion, so take the maximum and not the sum.
        let most = nodes.entry(holder).or_insert(count);
        *most = most.zip(count).map(|(most, count): (u64, u64)| most.max(count));
    }
    nodes.retain(|_, count| *count != Some(0));
    nodes
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn a_node_has_as_many_pending_deletions_as_its_slowest_replica() {
        let responses = vec![
            (1, Some(2)),
            (2, Some(0)),
            (1, Some(3)),
            (2, Some(0)),
            (1, Some(0)),
        ];
        assert_eq!(pending_by_node(responses), BTreeMap::from([(1, Some(3))]));
    }

    #[test]
    fn a_node_never_counts_as_erased_while_one_of_its_replicas_is_silent() {
        let responses = vec![(1, None), (1, Some(0)), (2, Some(0)), (2, None)];
        assert_eq!(pending_by_node(responses), BTreeMap::from([(1, None), (2, None)]));
    }

    struct Space {
        removal: Result<bool, io::ErrorKind>,
        is_released: AtomicBool,
    }

    impl LogSpace for Space {
        fn close_segment(&self) {}

        fn remove_closed_segments(&self) -> io::Result<bool> {
            Ok(self.removal?)
        }

        fn release(&self) -> io::Result<()> {
            self.is_released.store(true, Ordering::Relaxed);
            Ok(())
        }
    }

    #[test]
    fn an_erasure_continues_only_once_the_closed_segments_are_removed() {
        for removal in [Ok(true), Ok(false), Err(io::ErrorKind::StorageFull)] {
            let space = Space {
                removal,
                is_released: AtomicBool::new(false),
            };
            let error = erase(&space, &[]).err().map(|error| error.kind());
            assert_eq!(error, removal.err());
            assert_eq!(space.is_released.into_inner(), removal == Ok(true), "{removal:?}");
        }
    }
}
