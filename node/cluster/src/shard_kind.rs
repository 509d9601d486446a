//! Shards as a kind of group. A shard's leader also proposes the cluster's limits and the current time to the shard's
//! log.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::limits::LOCAL_RETENTION;
use quorate_archive::Archivable;
use quorate_raft_log::{LogKey, run_blocking};
use quorate_replica::{RaftLog, ShardMachine, ShardReplica, Shards, Unflushed, flush_replica};
use quorate_storage::{
    Limits, Shard, StorageError, Store, encode_limits_entry, encode_retentions_entry, encode_time_entry,
    encode_write_entry,
};
use tokio_util::sync::CancellationToken;

use crate::db::BlockCache;
use crate::groups::integrity::{Checksum, Scrub, evict, storage_error};
use crate::groups::kind::{GroupKind, InUse, KindSpec, Loaded, ReplicaState, Usage};
use crate::health::Gate;
use crate::meta::SHARD_GROUPS;
use crate::view::{CurrentView, View};

/// The pause between deleting the files of one block and those of the next. It leaves the file system to other work.
const FILES_PAUSE: Duration = Duration::from_millis(100);
/// How far the time of a shard's log may fall behind while nobody writes to it.
const MAX_IDLE_MS: i64 = 10 * 60_000;
/// The approximate disk space for the labels of one series.
const SERIES_BYTES: u64 = 100;

static SPEC: KindSpec = KindSpec {
    has_spares: true,
    // Shards schedule their own flushes, because a shard makes one change at a time, so its flushes have to alternate
    // with its compactions.
    schedules_flushes: true,
    is_in_status: true,
    local_retention: Some(&LOCAL_RETENTION),
    ..KindSpec::new("shard", SHARD_GROUPS)
};

/// The groups that store series. The cluster's first meta command bootstraps them.
#[derive(Clone)]
pub struct ShardKind {
    /// The storage of all shards.
    pub store: Arc<Store>,
    /// The store's block cache. It is cleared before a scrub, because it would hide damage on the disk.
    pub block_cache: BlockCache,
    /// The log. A flush is committed together with the log's next batch.
    pub log: RaftLog,
    /// Where queries and compactions find the open replicas.
    pub shards: Arc<Shards>,
    /// The source of the limits.
    pub view: Arc<CurrentView>,
    /// The source of the time for entries.
    pub gate: Arc<Gate>,
}

impl GroupKind for ShardKind {
    fn spec(&self) -> &KindSpec {
        &SPEC
    }

    fn open(&self, LogKey { group, replica }: LogKey) -> io::Result<Loaded> {
        let shard = self.store.open_shard(group, replica).map_err(failed)?;
        let unflushed = Arc::new(Unflushed::default());
        let machine = Arc::new(ShardMachine::new(shard.clone(), unflushed.clone()));
        let kind = self.clone();
        Ok(Loaded::new(machine, move |joined| {
            let replica = ShardReplica::new(group, replica, shard, joined.clone(), unflushed);
            kind.shards.insert(replica.clone());
            OpenShard { kind, replica }
        }))
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let stored = self.store.stored_replicas().map_err(io::Error::other)?;
        let key = |(group, replica)| LogKey { group, replica };
        Ok(stored.into_iter().map(key).collect())
    }

    fn erase(&self, replica: LogKey, stop: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        let mut pause = move || {
            std::thread::sleep(FILES_PAUSE);
            if stop.is_cancelled() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let store = self.store.clone();
        let dropping = move || store.drop_shard(replica.group, replica.replica, &mut pause);
        async move { run_blocking(dropping).await?.map_err(io::Error::other) }.boxed()
    }
}

fn failed(error: StorageError) -> io::Error {
    storage_error(error.is_damage(), error)
}

struct OpenShard {
    kind: ShardKind,
    replica: Arc<ShardReplica>,
}

impl ReplicaState for OpenShard {
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>> {
        let flushing = flush_replica(&self.replica, &self.kind.log);
        async move { flushing.await.map_err(io::Error::other) }.boxed()
    }

    fn flush_bytes(&self) -> u64 {
        self.replica.flush_bytes()
    }

    fn close(&self) -> InUse {
        self.kind.shards.remove(self.replica.id(), self.replica.replica());
        let shard = self.replica.storage().clone();
        InUse::new(move || shard.is_used())
    }

    fn reconcile(&self) -> BoxFuture<'_, bool> {
        self.propose_limits_and_time().boxed()
    }

    /// A shard is initialized once its log has limits. Before that, it would accept samples that it must refuse.
    fn is_initialized(&self) -> bool {
        self.replica.storage().limits().is_some()
    }

    fn is_ahead_of_clock(&self) -> bool {
        let now_ms = self.kind.gate.read_clock().wall_ms;
        self.replica.storage().is_set_back_by(now_ms)
    }

    fn usage(&self) -> Usage {
        let stats = self.replica.storage().stats();
        let series = stats.series + stats.ended_series + stats.indexed_series;
        Usage {
            // A sample in the head counts as one byte, which is about its size on disk, so that a flush doesn't change
            // the total.
            bytes: stats.flushed_bytes + stats.head_samples + series * SERIES_BYTES,
            received_bytes: self.replica.storage().received_bytes(),
            active_series: stats.active_series,
        }
    }

    fn archivable(&self) -> Option<Arc<dyn Archivable>> {
        Some(self.replica.storage().archivable())
    }

    fn damage(&self) -> Option<String> {
        self.replica.storage().damage().map(|damage| damage.to_string())
    }

    fn begin_scrub(&self) -> io::Result<Scrub> {
        let shard = self.replica.storage();
        evict(&shard.files().map_err(failed)?);
        self.kind.block_cache.clear();
        let mut scrub = shard.begin_scrub();
        Ok(Scrub::new(shard, move |shard| {
            shard.scrub_step(&mut scrub).map_err(failed)
        }))
    }

    fn checksum(&self, _: &(dyn Fn() -> bool + Sync)) -> io::Result<Option<Checksum>> {
        let sum = self.replica.storage().checksum().map_err(failed)?;
        Ok(Some(Checksum {
            applied_index: sum.position.map_or(0, |position| position.index),
            hash: sum.checksum,
            series: sum.series,
            items: sum.samples,
        }))
    }
}

impl OpenShard {
    /// Proposes the cluster's limits if the shard's limits differ. Otherwise proposes the current time if the shard's
    /// time is behind. Limits and time must be in the log, because applying an entry may depend only on the log.
    ///
    /// Returns `false` if the shard already had the limits, and `true` if it lacked them or they couldn't be compared.
    async fn propose_limits_and_time(&self) -> bool {
        let replica = &self.replica;
        let gate = &self.kind.gate;
        let shard = self.replica.id();
        // The view is read again, because the reconciler's view may be older than limits that a command has put into
        // the log in the meantime.
        let Some(view) = self.kind.view.get() else {
            return true;
        };
        let Ok(missing) = missing_limits(replica.storage(), &view, || gate.stamp()) else {
            return true;
        };
        let lacks_limits = !missing.is_empty();
        if !lacks_limits
            && let Ok(now_ms) = gate.stamp()
            && let Some(entry) = missing_time(replica.storage(), &view, now_ms)
            && let Err(e) = replica.group().propose(entry).await
        {
            tracing::debug!(shard, error = %e, "the time of the shard's log stays behind for now");
        }
        for entry in missing {
            if let Err(e) = replica.group().propose(entry).await {
                tracing::warn!(shard, error = %e, "the limits are not in the shard's log yet");
            }
        }
        lacks_limits
    }
}

/// Returns the entry that a shard needs to follow the clock and the removal time, if any.
fn missing_time(shard: &Shard, view: &View, now_ms: i64) -> Option<Bytes> {
    if let Some(removal_ms) = shard.removal_ms()
        && (view.removal_clock(now_ms).removal_ms().saturating_sub(removal_ms) >= MAX_IDLE_MS
            || shard.is_set_back_by(now_ms))
    {
        return Some(time_entry(view, now_ms));
    }
    is_behind(shard, now_ms).then(|| encode_write_entry(now_ms, &[]))
}

/// Returns an entry with the time and the removal time. Until the cluster has a removal time, the shard's removal time
/// doesn't advance.
fn time_entry(view: &View, now_ms: i64) -> Bytes {
    let stored = view.stored_clock.as_ref();
    encode_time_entry(
        now_ms,
        stored.map_or(i64::MIN, |stored| stored.at(now_ms).removal_ms()),
    )
}

/// Whether a shard's time is so far behind that it needs an entry just to advance the time. The shard's samples expire,
/// and its series become inactive, by that time.
fn is_behind(shard: &Shard, now_ms: i64) -> bool {
    if now_ms.saturating_sub(shard.now_ms()) < MAX_IDLE_MS {
        return false;
    }
    let stats = shard.stats();
    stats.series > 0 || stats.generations > 0 || stats.archived_days > 0 || stats.head_samples > 0
}

/// Returns the entries that give a shard the cluster's limits and retentions, or no entries if the shard already has
/// them. `stamp` returns the time for an entry, and is called only if an entry is needed.
pub fn missing_limits<E>(
    shard: &Shard,
    view: &View,
    stamp: impl Fn() -> Result<i64, E>,
) -> Result<Vec<Bytes>, E> {
    let mut entries = Vec::new();
    let wanted = storage_limits(view);
    let is_newer = |limits: Limits| {
        view.tenants.is_before(limits.quota_epoch) || (limits.active_series && !wanted.active_series)
    };
    // Don't overwrite limits that are newer than this node's view. An earlier leader has put them into the log.
    if shard.limits().is_some_and(is_newer) {
        return Ok(entries);
    }
    if shard.limits() != Some(wanted) {
        // Below `level::ACTIVE_SERIES`, the first limits entry is backdated. Applying that entry advances the shard's
        // time before it sets the limits, so the retention watermark moves while the default retention is still in
        // force. At those levels the watermark never goes back. So without backdating, the shard would refuse samples
        // older than the default retention forever, even if the cluster's retention is longer.
        //
        // At later levels the entry isn't backdated, because the removal time would begin at that earlier date, and the
        // shard would accept samples that are too old.
        let back_ms = if shard.limits().is_none() && !wanted.active_series {
            wanted.retention_ms.saturating_sub(Limits::default().retention_ms)
        } else {
            0
        };
        entries.push(encode_limits_entry(
            stamp()?.saturating_sub_unsigned(back_ms).max(0),
            &wanted,
        ));
    }
    if !shard.has_retentions(&view.retentions) {
        entries.push(encode_retentions_entry(stamp()?, &view.retentions));
    }
    if view.level >= crate::level::REMOVAL_TIME && (!entries.is_empty() || shard.removal_ms().is_none()) {
        // The time entry goes first, so that a retention changes at the current removal time. But only a shard that
        // counts active series accepts a time entry, so in other shards the time entry comes after the limits entry.
        let is_ready = shard.limits().is_some_and(|limits| limits.active_series);
        entries.insert(usize::from(!is_ready), time_entry(view, stamp()?));
    }
    Ok(entries)
}

/// Returns the limits that shards need to know.
fn storage_limits(view: &View) -> Limits {
    let limits = &view.limits;
    Limits {
        ooo_window_ms: limits.ooo_window_ms,
        retention_ms: limits.retention_ms,
        max_ahead_ms: limits.max_ahead_ms,
        max_series_per_shard: limits.max_series_per_shard,
        max_exemplars_per_shard: limits.max_exemplars_per_shard,
        max_metadata_per_shard: limits.max_metadata_per_shard,
        quota_epoch: view.quota_epoch(),
        active_series: view.level >= crate::level::ACTIVE_SERIES,
    }
}

#[cfg(test)]
mod tests {
    use quorate_storage::{LogPosition, StoreOptions};
    use tempfile::TempDir;

    use super::*;
    use crate::level;
    use crate::removal::{RemovalClock, replacement};

    const START_MS: i64 = 1_700_000_000_000;
    const YEAR_MS: i64 = 365 * 86_400_000;

    fn view(level: u32, removal_ms: i64) -> View {
        let mut cluster = crate::meta::test_cluster();
        cluster.level = level;
        let change = replacement(&cluster.documents, &RemovalClock::new(removal_ms));
        Arc::make_mut(&mut cluster.documents).change(change);
        View::new(&cluster).unwrap()
    }

    fn new_shard() -> (TempDir, Arc<Shard>) {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db =
            crate::db::Db::open_cf_descriptors(&options, dir.path().join("db"), Store::column_families());
        let store = Store::open(
            Arc::new(db.unwrap()),
            &dir.path().join("scratch"),
            StoreOptions::default(),
        );
        let shard = store.unwrap().open_shard(1, 1).unwrap();
        (dir, shard)
    }

    #[test]
    fn a_new_shard_starts_its_removal_time_now_if_the_cluster_has_none_yet() {
        let mut cluster = crate::meta::test_cluster();
        cluster.level = level::REMOVAL_TIME;
        cluster.limits.retention_ms = YEAR_MS.unsigned_abs();
        let view = View::new(&cluster).unwrap();
        let (_dir, shard) = new_shard();
        let entries = missing_limits(&shard, &view, || Ok::<_, ()>(START_MS)).unwrap();
        for (index, entry) in (1..).zip(entries) {
            shard.apply(LogPosition { term: 1, index }, &entry).unwrap();
        }
        assert_eq!(shard.removal_ms(), Some(START_MS));
    }

    /// CLK-2
    #[test]
    fn a_shard_follows_the_removal_time_once_the_format_level_allows_it() {
        let (_dir, shard) = new_shard();
        let mut index = 0;
        let mut reconcile = |view: View, now_ms: i64| {
            let limits = missing_limits(&shard, &view, || Ok::<_, ()>(now_ms)).unwrap();
            let time = missing_time(&shard, &view, now_ms).filter(|_| limits.is_empty());
            for entry in limits.into_iter().chain(time) {
                index += 1;
                shard.apply(LogPosition { term: 1, index }, &entry).unwrap();
            }
            shard.removal_ms().map(|removal_ms| removal_ms - START_MS)
        };
        assert_eq!(reconcile(view(level::REMOVAL_TIME - 1, START_MS), START_MS), None);
        let at = |after_ms| view(level::REMOVAL_TIME, START_MS + after_ms);
        assert_eq!(reconcile(at(0), START_MS + YEAR_MS), Some(0));
        assert_eq!(reconcile(at(MAX_IDLE_MS - 1), START_MS + YEAR_MS), Some(0));
        assert_eq!(reconcile(at(MAX_IDLE_MS), START_MS + YEAR_MS), Some(MAX_IDLE_MS));
        // An idle shard also gets an entry when the wall clock is corrected. Otherwise it would keep hiding its samples
        // as expired.
        assert_eq!(
            reconcile(at(MAX_IDLE_MS), START_MS + MAX_IDLE_MS),
            Some(MAX_IDLE_MS)
        );
        assert_eq!(shard.now_ms(), START_MS + MAX_IDLE_MS);
    }
}
