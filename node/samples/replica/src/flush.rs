//! The steps of a flush and of a merge. First, rows are written that nothing refers to yet. Then the shard's meta row
//! is synced, which makes the new rows take effect. Finally, the log entries whose data is now in those rows are
//! purged.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_fault::crash_point;
use quorate_raft_log::{AsyncRuntime, Group, GroupStatus, RaftLog, RiderRow, run_blocking};
use quorate_storage::{CompactedBlock, PendingFlush, Shard, StorageError};

use super::{NoSpaceToFlush, Resources, ShardReplica};

/// The number of log entries that are kept after a flush, so that a replica that is only a little behind catches up
/// from the log and needs no snapshot.
pub const KEEP_ENTRIES: u64 = 512;
/// How long to wait for a purge. A purge is held up while entries are sent to another replica.
const PURGE_WAIT: Duration = Duration::from_secs(1);

/// Flushes a shard. `written` is called once the new rows are written, before anything refers to them. Returns the
/// index up to which the shard is durable, or `None` if there was nothing to flush or the process is stopping.
pub async fn flush<R: AsyncRuntime>(
    shard: &Arc<Shard>,
    log: &RaftLog<R>,
    written: impl FnOnce(&PendingFlush),
) -> Result<Option<u64>, StorageError> {
    let begun = blocking(shard, Shard::begin_flush).await;
    let Some(pending) = done(begun)? else {
        return Ok(None);
    };
    written(&pending);
    make_durable(shard, pending, log).await
}

/// Replaces the inputs of a merge with the merged block. Returns `false` if the replacement didn't take effect, because
/// the replica was dropped meanwhile or the process is stopping.
pub async fn swap<R: AsyncRuntime>(
    shard: &Arc<Shard>,
    merged: CompactedBlock,
    log: &RaftLog<R>,
) -> Result<bool, StorageError> {
    let begun = blocking(shard, move |shard| shard.begin_swap(merged)).await;
    // A replica that was dropped refuses the swap. That is no error, because there is nothing left to do for such a
    // replica.
    let Ok(Ok(Some(pending))) = begun else {
        return Ok(false);
    };
    crash_point!("merge_before_meta");
    Ok(make_durable(shard, pending, log).await?.is_some())
}

/// Writes the meta row of a flush or a merge with the log's next batch, and then makes the result visible to readers.
/// Returns the index up to which the shard is durable, or `None` if the process is stopping.
async fn make_durable<R: AsyncRuntime>(
    shard: &Arc<Shard>,
    pending: PendingFlush,
    log: &RaftLog<R>,
) -> Result<Option<u64>, StorageError> {
    let rows = pending.rows.iter().cloned().map(|row| RiderRow {
        cf: row.cf,
        key: row.key,
        value: row.value,
    });
    if log.write_rider(rows.collect()).await.is_err() {
        // The log writer is gone: the process is stopping. What was written stays invisible.
        return Ok(None);
    }
    crash_point!("flush_after_meta");
    let index = pending.position.index;
    done(blocking(shard, move |shard| shard.commit_flush(pending)).await)?;
    Ok(Some(index))
}

/// Flushes a replica and purges its log, if the disk has space for that.
pub(crate) async fn flush_and_purge(
    replica: &ShardReplica,
    log: &RaftLog,
    resources: &dyn Resources,
) -> Result<(), NoSpaceToFlush> {
    let _claim = resources.claim_disk(replica.flush_bytes())?;
    purge_after_flush(replica.group(), flush_replica(replica, log).await).await;
    Ok(())
}

/// Runs [`flush`] for a replica on this node, and subtracts what was flushed from its count of unflushed bytes.
pub async fn flush_replica(replica: &ShardReplica, log: &RaftLog) -> Result<Option<u64>, StorageError> {
    // Entries that are applied from now on may be included in this flush, but stay counted as unflushed. That only
    // makes the next flush come a little early.
    let flushing = replica.unflushed_bytes();
    let index = flush(replica.storage(), log, |_| {}).await?;
    if index.is_some() {
        replica.flushed(flushing);
        crash_point!("purge_before");
    }
    Ok(index)
}

/// Purges the log of a group of any kind after a flush, except for the last [`KEEP_ENTRIES`] flushed entries. If the
/// flush failed, this ends the process, because without flushes the log would grow without bound.
pub async fn purge_after_flush(group: &Group, flushed: Result<Option<u64>, impl Display>) {
    let index = flushed.unwrap_or_else(|error| {
        // Abort without a panic. A backtrace would not help, because the cause is the disk, and the message names it.
        tracing::error!(group = group.group(), %error, "a flush failed; stopping so that nothing is lost");
        std::process::abort()
    });
    if let Some(index) = index {
        purge(group, index.saturating_sub(KEEP_ENTRIES)).await;
    }
}

/// Purges all flushed entries except for the last one. Even the `KEEP_ENTRIES` entries that are normally kept are
/// purged, because they may hold deleted samples.
pub(crate) async fn purge_flushed(replica: &ShardReplica) {
    let flushed = replica.storage().durable().position.map_or(0, |at| at.index);
    purge_through(replica.group(), flushed.saturating_sub(1)).await;
}

/// Purges the flushed log entries up to and including `index`, and waits briefly for the purge to finish. A leader
/// keeps the entries that a follower lacks.
pub async fn purge_through(group: &Group, index: u64) {
    let matched = group
        .status()
        .matched
        .into_values()
        .map(Option::unwrap_or_default);
    if let Some(upto) = purge(group, matched.fold(index, u64::min)).await {
        let is_done = |status: &GroupStatus| status.purged.is_some_and(|purged| purged.index >= upto);
        // A timeout is ignored. If the purge takes longer, the timer that reclaims log space frees the space later.
        let _ = group.wait_for("the purge", PURGE_WAIT, is_done).await;
    }
}

/// Starts a purge, and returns the index up to which the group is going to purge.
async fn purge(group: &Group, upto: u64) -> Option<u64> {
    group.purge(upto).await.unwrap_or_else(|e| {
        tracing::warn!(group = group.group(), error = %e, "the log was not purged; the next flush tries again");
        None
    })
}

/// Runs a blocking operation on a shard, on a thread that may block.
async fn blocking<T: Send + 'static>(
    shard: &Arc<Shard>,
    work: impl FnOnce(&Arc<Shard>) -> T + Send + 'static,
) -> std::io::Result<T> {
    let shard = shard.clone();
    run_blocking(move || work(&shard)).await
}

fn done<T>(result: std::io::Result<Result<T, StorageError>>) -> Result<T, StorageError> {
    match result {
        Ok(result) => result,
        // The task has either panicked or been cancelled. A panic aborts the process through the panic hook, so this
        // can only be a cancellation at shutdown. The operation has no result to return, so abort.
        Err(_) => std::process::abort(),
    }
}
