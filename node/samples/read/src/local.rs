//! Reads of a replica on this node.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::{ApiError, ShardRead};
use quorate_archive::ArchiveError;
use quorate_cluster::Peers;
use quorate_proto::ErrorCode;
use quorate_query::source::{SampleColumns, SeriesCursor, SourceError};
use quorate_replica::ShardReplica;
use quorate_series::{Labels, Matcher, Needs};
use quorate_storage::{SelectLimits, SelectedSeries, Shard, StorageError};

use super::freshness::Freshness;
use super::session::Level;

/// What to read of a shard.
#[derive(Debug, Clone, Copy)]
pub(super) struct Selection<'a> {
    /// The tenant.
    pub tenant: &'a str,
    /// A series must pass all of these matchers.
    pub matchers: &'a [Matcher],
    /// The start of the time range in milliseconds, inclusive.
    pub start_ms: i64,
    /// The end of the time range in milliseconds, inclusive.
    pub end_ms: i64,
    /// Which labels and samples the query needs.
    pub needs: Needs<'a>,
    /// The limits on what storage may select.
    pub limits: &'a SelectLimits,
}

/// Checks that the local replica satisfies the read level. A linearizable read waits up to `remaining` until the
/// replica has applied `min_applied`. A bounded read fails at once if the replica may be too stale.
pub(super) async fn fresh_enough(
    replica: &ShardReplica,
    freshness: &Freshness,
    peers: &Peers,
    level: Level,
    min_applied: u64,
    remaining: Duration,
) -> Result<(), ApiError> {
    match level {
        Level::Linearizable => {
            let waited = freshness
                .lagging
                .wait(replica.group(), min_applied, peers, remaining);
            let named = |error: ApiError| match error.code {
                ErrorCode::NoQuorum => error.without_majority("samples"),
                code => ApiError::new(code, format!("shard {}: {}", replica.id(), error.message)),
            };
            waited.await.map_err(named)
        }
        Level::Bounded(bound) => match age(replica, freshness) {
            Some(age) if age <= bound => Ok(()),
            age => {
                let known = age
                    .map(|age| format!(", and may be {age:.1?} old"))
                    .unwrap_or_default();
                let message = format!(
                    "shard {}: the replica can't promise to be within {bound:?}{known}; allow more, or read local",
                    replica.id()
                );
                Err(ApiError::new(ErrorCode::TooStale, message))
            }
        },
        Level::Local => Ok(()),
    }
}

/// Returns an upper bound of the replica's staleness, if one is known.
pub(super) fn age(replica: &ShardReplica, freshness: &Freshness) -> Option<Duration> {
    freshness.age(replica.id(), replica.storage().applied().map_or(0, |p| p.index))
}

/// Selects series of a replica that is fresh enough. Blocks on the disk.
pub(super) fn select(
    replica: &Arc<ShardReplica>,
    freshness: &Freshness,
    level: Level,
    node: u64,
    selection: Selection<'_>,
) -> Result<(Vec<SelectedSeries>, ShardRead), ApiError> {
    let Selection {
        tenant,
        matchers,
        start_ms,
        end_ms,
        needs,
        limits,
    } = selection;
    reported(replica, freshness, level, node, |shard| {
        shard.select_needed(tenant, matchers, (start_ms, end_ms), needs, limits)
    })
}

/// Calls `read` on a replica that is fresh enough. Returns the result, and a report of the replica's applied indexes
/// and staleness.
pub(super) fn reported<T>(
    replica: &ShardReplica,
    freshness: &Freshness,
    level: Level,
    node: u64,
    read: impl FnOnce(&Shard) -> Result<T, StorageError>,
) -> Result<(T, ShardRead), ApiError> {
    let shard = replica.storage();
    let applied = || shard.applied().map_or(0, |p| p.index);
    let staleness_ms = match level {
        Level::Linearizable => Some(0),
        Level::Bounded(_) | Level::Local => {
            age(replica, freshness).map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
        }
    };
    let applied_before = applied();
    let found = read(shard)
        .inspect_err(|e| shard.note_damage(e))
        .map_err(|e| storage_error(&e))?;
    replica.count_read();
    let read = ShardRead {
        shard: replica.id(),
        node,
        applied_before,
        applied_after: applied(),
        staleness_ms,
    };
    Ok((found, read))
}

/// Converts a storage error to the error that a client sees.
pub(super) fn storage_error(error: &StorageError) -> ApiError {
    match error {
        StorageError::TooMuch { .. } => {
            let message = format!("{error}, which follows from read.max_memory_bytes_per_query");
            ApiError::new(ErrorCode::QueryLimit, message)
        }
        StorageError::Archive { cause, .. } => {
            let code = match cause {
                ArchiveError::Unavailable(_) => ErrorCode::ArchiveUnavailable,
                ArchiveError::Lost(_) => ErrorCode::ArchiveLost,
            };
            ApiError::new(code, error.to_string())
        }
        _ => ApiError::new(ErrorCode::Internal, error.to_string()),
    }
}

/// A series of a local replica.
pub struct LocalCursor(SelectedSeries);

impl LocalCursor {
    /// Wraps a selected series.
    pub fn new(series: SelectedSeries) -> LocalCursor {
        LocalCursor(series)
    }
}

impl SeriesCursor for LocalCursor {
    fn labels(&self) -> &Labels {
        &self.0.labels
    }

    fn stands_for(&self) -> u32 {
        self.0.stands_for()
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        self.0
            .samples(out)
            .map_err(|e| SourceError::new(storage_error(&e)))
    }
}
