//! The status of the archive, as clients see it.

use quorate_api::ApiError;
use quorate_config::local_retention;
use quorate_proto::v1::{ArchiveReads, ArchiveStatus, ArchivedSignal, LostItem};
use xxhash_rust::xxh3::Xxh3;

use crate::archive::{ArchiveState, Lost, SignalUsage};
use crate::documents::Document as _;
use crate::node::Node;

const MAX_LISTED_ITEMS: usize = 100;
/// Archiving counts as behind if data is overdue for this many backup intervals. Data normally waits for up to one
/// interval, and the backup that archives it takes time too.
const INTERVALS_UNTIL_BEHIND: u64 = 2;
/// The minimum time before archiving counts as behind, because a backup may take longer than a short interval.
const MIN_BEHIND_MS: u64 = 600_000;

/// Whether a local retention is set, or this node [knows](has_items) of archived data.
pub(crate) fn is_used(node: &Node) -> Result<bool, ApiError> {
    let view = node.services.view.known()?;
    let mut limits = local_retention::ALL.iter().map(|local| local.limit);
    Ok(limits.any(|limit| view.tenants.limit(limit, None, &view.limits) > 0) || has_items(node)?)
}

/// Whether this node knows of archived data from its own replicas or from the last backup. It asks no other node.
pub(crate) fn has_items(node: &Node) -> Result<bool, ApiError> {
    let replicas = node.services.replicas.with_successors();
    let mut states = replicas.iter().filter_map(|replica| replica.archivable());
    let noted = ArchiveState::read(&node.context.documents.local())?;
    Ok(noted.is_some_and(|state| state.has_items())
        || states.any(|state| state.archived_until_ms().is_some()))
}

/// The status of a cluster that uses the archive.
pub(crate) fn status(node: &Node, usage: Vec<SignalUsage>, lost: &[Lost]) -> ArchiveStatus {
    let config = &node.context.config;
    let interval_ms = node.interval_ms().unsigned_abs();
    let behind_ms = MIN_BEHIND_MS.max(interval_ms.saturating_mul(INTERVALS_UNTIL_BEHIND));
    let signal = |one: SignalUsage| ArchivedSignal {
        signal: one.signal.to_owned(),
        local_retention_ms: one.local_retention_ms,
        local_bytes: one.usage.local_bytes,
        archived_bytes: one.usage.archived_bytes,
        items: one.usage.items,
        overdue_ms: one.usage.overdue_ms,
        is_behind: one.usage.overdue_ms > behind_ms,
        pending_deletions: one.usage.pending_deletions,
        missing_groups: one.missing_groups,
    };
    let item = |one: &Lost| LostItem {
        group: one.group,
        name: one.name.clone(),
        bytes: one.item.bytes,
        problem: one.problem.clone(),
    };
    let store = config.archive_urls().into_iter().next();
    ArchiveStatus {
        is_used: true,
        store: store.map(ToString::to_string).unwrap_or_default(),
        interval_ms,
        signals: usage.into_iter().map(signal).collect(),
        lost: lost.iter().take(MAX_LISTED_ITEMS).map(item).collect(),
        lost_items: lost.len() as u64,
        lost_bytes: lost.iter().map(|one| one.item.bytes).sum(),
        lost_hash: hash_of(lost),
        reads: Vec::new(),
    }
}

/// Returns a hash of the lost items that doesn't depend on their order.
pub(crate) fn hash_of(lost: &[Lost]) -> u64 {
    let hash = |one: &Lost| {
        let mut hasher = Xxh3::new();
        hasher.update(&one.group.to_le_bytes());
        hasher.update(&one.item.name);
        hasher.digest()
    };
    lost.iter().map(hash).fold(0, u64::wrapping_add)
}

/// Returns the statistics on this node's reads from the archive.
pub(crate) fn reads(node: &Node) -> ArchiveReads {
    let reads = node.services.archive.reads();
    ArchiveReads {
        node: node.context.peers.own(),
        requests: reads.requests,
        failed_requests: reads.failed_requests,
        read_bytes: reads.read_bytes,
        cache_hits: reads.cache_hits,
        cache_misses: reads.cache_misses,
        cache_bytes: reads.cache_bytes,
        lost_reads: reads.lost_reads,
        cache_capacity_bytes: reads.cache_capacity_bytes,
    }
}
