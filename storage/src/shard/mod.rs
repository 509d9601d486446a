//! One shard: its data in memory, its data in RocksDB, and the rules for changing either.

pub(crate) mod apply;
pub(crate) mod changes;
pub(crate) mod compact;
pub(crate) mod delete;
mod end;
pub(crate) mod flush;
mod index_flush;
pub(crate) mod open;
pub(crate) mod retire;
mod set_back;
mod watermarks;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hashbrown::HashSet;
use parking_lot::{Condvar, Mutex, RwLock};
use quorate_archive::Archive;
use quorate_series::Labels;
use quorate_shard_format::counts::ExemplarAndMetadataCounts;
use quorate_shard_format::metadata::MetadataTable;
use roaring::RoaringBitmap;

use crate::damage::DamageNote;
use crate::disk::archived::Archived;
use crate::disk::flushed::{Flushed, RowRange};
use crate::disk::index::DiskIndex;
use crate::disk::lookups::LookupCache;
pub use crate::disk::meta_row::LogPosition;
use crate::disk::recover::delete_range;
use crate::disk::rows::{CF_SERIES, Db, ReplicaKey};
use crate::disk::sst::Destination;
use crate::disk::tombstones::Tombstones;
use crate::entry::Columns;
use crate::error::StorageError;
use crate::exemplars::Exemplars;
use crate::head::chunk::Chunk;
use crate::head::series::SeriesTable;
use crate::index::activity::Activity;
use crate::limits::Limits;
use crate::limits::clock::Clock;
use crate::limits::quota::{HeldQuota, Quotas};
use crate::limits::retention::{Retentions, TenantRetentions};
use crate::shard::apply::PredecessorCache;
use crate::shard::changes::Changes;
use crate::shard::compact::{Backups, Expiries};
use crate::shard::retire::StaleLabels;

/// The state that a restart finds without replaying the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DurableState {
    /// The last entry that the durable state includes. The log is replayed from the next entry.
    pub position: Option<LogPosition>,
    /// The membership at that entry, as the log gave it.
    pub membership: Option<Bytes>,
}

/// Metrics of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardStats {
    /// Registered series that have not ended.
    pub series: u64,
    /// The number of series that count toward the limits: the active series, or all series before format level 6.
    pub active_series: u64,
    /// Ended series that wait in memory for a flush.
    pub ended_series: u64,
    /// Ended series in index blocks.
    pub indexed_series: u64,
    /// The number of index blocks.
    pub index_blocks: u64,
    /// Series that were retired since the shard was opened.
    pub retired_series: u64,
    /// Samples that are not durable in RocksDB yet.
    pub head_samples: u64,
    /// About how much memory those samples take.
    pub head_bytes: u64,
    /// The first index that the log has to keep for this shard; `None` when everything is flushed.
    pub oldest_unflushed_index: Option<u64>,
    /// The number of live blocks.
    pub generations: u64,
    /// Days in the archive.
    pub archived_days: u64,
    /// The number of columns in live blocks.
    pub flushed_chunks: u64,
    /// Samples in live blocks.
    pub flushed_samples: u64,
    /// The number of samples in live blocks that are native histograms.
    pub flushed_histograms: u64,
    /// Bytes of columns in live blocks, before RocksDB's compression.
    pub flushed_bytes: u64,
    /// Metric families whose metadata is known.
    pub metadata: u64,
    /// Exemplars that are kept.
    pub exemplars: u64,
    /// The outcomes of the exemplars and metadata that were sent.
    pub exemplars_and_metadata: ExemplarAndMetadataCounts,
    /// Deletions that still hide flushed samples.
    pub tombstones: u64,
    /// The log's time, in Unix milliseconds. It is the highest `now_ms` of the entries that were applied since the time
    /// was last set back.
    pub now_ms: i64,
    /// The time before which samples are gone, in Unix milliseconds.
    pub watermark_ms: i64,
}

/// Head samples that a flush is writing. Readers use them until the flush is visible.
#[derive(Debug)]
pub(crate) struct Frozen {
    /// The chunks of floats, by ascending series id. The chunks of a series are disjoint and in time order.
    pub(crate) series: Vec<(u64, Vec<Chunk>)>,
    /// Like `series`, for native histograms. Series without histograms have no entry.
    pub(crate) histograms: Vec<(u64, Vec<Chunk>)>,
    pub(crate) samples: u64,
    pub(crate) bytes: u64,
}

impl Frozen {
    pub(crate) fn chunks_of(&self, id: u64) -> &[Chunk] {
        chunks_of(&self.series, id)
    }

    pub(crate) fn histograms_of(&self, id: u64) -> &[Chunk] {
        chunks_of(&self.histograms, id)
    }
}

fn chunks_of(series: &[(u64, Vec<Chunk>)], id: u64) -> &[Chunk] {
    match series.binary_search_by_key(&id, |(id, _)| *id) {
        Ok(at) => &series[at].1,
        Err(_) => &[],
    }
}

/// All state that entries change and that queries read. It is protected by one lock.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) applied: Option<LogPosition>,
    pub(crate) membership: Option<Bytes>,
    pub(crate) clock: Clock,
    pub(crate) table: SeriesTable,
    pub(crate) activity: Activity,
    pub(crate) changes: Changes,
    pub(crate) exemplars: Exemplars,
    pub(crate) metadata: MetadataTable,
    pub(crate) counts: ExemplarAndMetadataCounts,
    pub(crate) frozen: Option<Arc<Frozen>>,
    pub(crate) flushed: Arc<Flushed>,
    /// The samples in the open, sealed and late parts of heads. Frozen samples are counted in `frozen` instead.
    pub(crate) head_samples: u64,
    pub(crate) head_bytes: u64,
    pub(crate) next_block: u64,
    pub(crate) next_epoch: u64,
    /// A buffer that is reused for each part that is applied.
    pub(crate) columns: Columns,
    pub(crate) lookups: LookupCache,
    pub(crate) predecessors: PredecessorCache,
    /// The ended series that have been completely deleted or have expired, but may still be in an index block.
    pub(crate) deleted: Arc<RoaringBitmap>,
    pub(crate) tombstones: Arc<Tombstones>,
    pub(crate) archived: Arc<Archived>,
    /// The series whose newest sample may have been deleted, so that their `newest_bits` can't be trusted. The set may
    /// also contain series whose newest sample still exists.
    pub(crate) vacant: RoaringBitmap,
    pub(crate) quotas: Quotas,
    pub(crate) retentions: Retentions,
    /// The earliest [`Clock::expiry_ms`] at which some tenant's own watermark passes the end of a span of activity.
    /// Until then, those watermarks need not be applied again.
    pub(crate) tenant_watermarks_due_ms: i64,
    /// Series retired since the last flush: their label rows are still there.
    pub(crate) retired: RoaringBitmap,
    pub(crate) retired_series: u64,
    /// The series that ever got a native histogram. Histograms are only looked up for these series.
    pub(crate) with_histograms: RoaringBitmap,
}

impl State {
    /// Returns the time before which a tenant's samples are hidden from reads.
    pub(crate) fn watermark_ms(&self, tenant: &str) -> i64 {
        self.retentions.visible_ms(tenant, &self.clock)
    }

    /// Returns the time before which a tenant's samples are refused.
    pub(crate) fn accepted_ms(&self, tenant: &str) -> i64 {
        self.retentions.accepted_ms(tenant, &self.clock)
    }

    /// How many series count for the shard's limit.
    pub(crate) fn counted(&self) -> u64 {
        if self.clock.limits().active_series {
            return self.activity.active().len();
        }
        self.table.len()
    }

    /// How many series count for a tenant's limit.
    pub(crate) fn counted_series(&self, tenant: &str) -> u64 {
        let Some(index) = self.table.index_of(tenant) else {
            return 0;
        };
        if self.clock.limits().active_series {
            return index.all().intersection_len(self.activity.active());
        }
        index.all().len()
    }

    /// Returns an upper bound on the timestamps of a tenant's ended series.
    pub(crate) fn ended_ms(&self, tenant: &str) -> i64 {
        let index_blocks = self
            .flushed
            .meta
            .iter()
            .flat_map(|meta| meta.ended.index_blocks.of(tenant));
        index_blocks
            .map(|index_block| index_block.max_ms)
            .chain(self.table.ended_ms())
            .max()
            .unwrap_or(i64::MIN)
    }

    /// Returns the index after the last applied entry. While an entry is being applied, this value stands in for that
    /// entry's index: it is above the indexes of all earlier entries, and at most the real index.
    pub(crate) fn next_index(&self) -> u64 {
        self.applied.map_or(1, |applied| applied.index + 1)
    }

    pub(crate) fn durable_position(&self) -> Option<LogPosition> {
        self.flushed.meta.as_ref().map(|meta| meta.position)
    }
}

/// Says which operation is changing the durable data. Only one may do so at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gate {
    Idle,
    /// Between `begin_flush` and its commit.
    Flushing,
    /// The shard is switching to a snapshot that it has received.
    Installing,
}

/// A replica of a shard on this node. All methods take `&self`: one thread applies, many read.
#[derive(Debug)]
pub struct Shard {
    pub(crate) key: ReplicaKey,
    pub(crate) db: Arc<Db>,
    pub(crate) scratch_dir: PathBuf,
    pub(crate) archive: Arc<dyn Archive>,
    pub(crate) state: RwLock<State>,
    pub(crate) gate: Mutex<Gate>,
    pub(crate) gate_changed: Condvar,
    /// Ranges of rows that the durable state no longer lists. They are deleted when their last reader is done.
    pub(crate) retired: Mutex<Vec<Arc<RowRange>>>,
    pub(crate) stale_labels: Mutex<StaleLabels>,
    pub(crate) expiries: Mutex<Expiries>,
    pub(crate) backups: Mutex<Backups>,
    /// Set while somebody changes the staged rows of a snapshot.
    pub(crate) is_staging: AtomicBool,
    /// See [`Shard::received_bytes`].
    pub(crate) received_bytes: AtomicU64,
    pub(crate) damage: Arc<DamageNote>,
    poison: OnceLock<String>,
}

impl Shard {
    pub(crate) fn new(
        key: ReplicaKey,
        db: Arc<Db>,
        scratch_dir: PathBuf,
        archive: Arc<dyn Archive>,
        state: State,
    ) -> Self {
        Self {
            key,
            db,
            scratch_dir,
            archive,
            state: RwLock::new(state),
            gate: Mutex::new(Gate::Idle),
            gate_changed: Condvar::new(),
            retired: Mutex::new(Vec::new()),
            stale_labels: Mutex::default(),
            expiries: Mutex::default(),
            backups: Mutex::default(),
            is_staging: AtomicBool::new(false),
            received_bytes: AtomicU64::new(0),
            damage: Arc::default(),
            poison: OnceLock::new(),
        }
    }

    /// Returns the destination for the shard's new rows.
    pub(crate) fn destination(&self) -> Destination<'_> {
        Destination {
            db: &self.db,
            key: self.key,
            scratch_dir: &self.scratch_dir,
        }
    }

    /// The index blocks of a durable state.
    pub(crate) fn disk_index<'a>(&'a self, flushed: &'a Flushed) -> DiskIndex<'a> {
        DiskIndex::new(&self.db, self.key, flushed.meta.as_ref())
    }

    /// The shard's number.
    pub fn shard(&self) -> u32 {
        self.key.shard
    }

    /// The replica's id.
    pub fn replica(&self) -> u64 {
        self.key.replica
    }

    /// The last entry applied.
    pub fn applied(&self) -> Option<LogPosition> {
        self.state.read().applied
    }

    /// Returns the log position and the membership that the meta row holds.
    pub fn durable(&self) -> DurableState {
        let flushed = self.state.read().flushed.clone();
        DurableState {
            position: flushed.meta.as_ref().map(|meta| meta.position),
            membership: flushed.meta.as_ref().and_then(|meta| meta.membership.clone()),
        }
    }

    /// The membership applied last.
    pub fn membership(&self) -> Option<Bytes> {
        self.state.read().membership.clone()
    }

    /// Returns the limits that an entry has set, or `None` while [`Limits::default`] applies.
    pub fn limits(&self) -> Option<Limits> {
        self.state.read().clock.limits
    }

    /// Whether the shard's log has set exactly these retentions for individual tenants.
    pub fn has_retentions(&self, retentions: &TenantRetentions) -> bool {
        self.state
            .read()
            .retentions
            .wanted()
            .eq(retentions.iter().map(|(tenant, ms)| (tenant.as_str(), *ms)))
    }

    /// Returns how many of a tenant's series count toward its limit, and the tenant's quota in the current epoch, if
    /// any.
    pub fn tenant_series(&self, tenant: &str) -> (u64, Option<u64>) {
        let state = self.state.read();
        let epoch = state.clock.limits().quota_epoch;
        (state.counted_series(tenant), state.quotas.get(tenant, epoch))
    }

    /// Calls `visit` with each tenant that has, or had, series in memory, and with the number of its series that count
    /// for its limit.
    pub fn for_each_tenant(&self, mut visit: impl FnMut(&str, u64)) {
        let state = self.state.read();
        for tenant in state.table.tenants() {
            visit(tenant, state.counted_series(tenant));
        }
    }

    /// Returns the quota that the shard holds for a tenant in an epoch.
    pub fn held_quota(&self, tenant: &str, epoch: u64) -> Option<HeldQuota> {
        self.state.read().quotas.held(tenant, epoch)
    }

    /// The log's time, Unix milliseconds.
    pub fn now_ms(&self) -> i64 {
        self.state.read().clock.now_ms
    }

    /// Returns the removal time in Unix milliseconds, or `None` if no entry has set one and the log's time is used
    /// instead.
    pub fn removal_ms(&self) -> Option<i64> {
        self.state.read().clock.removal_ms
    }

    /// Whether an entry with this time would set the log's time back. Until such an entry is applied, the shard keeps
    /// its too high time, and hides the samples that have expired by that time.
    pub fn is_set_back_by(&self, now_ms: i64) -> bool {
        self.state.read().clock.is_set_back_by(now_ms)
    }

    /// Tenant and labels of a series.
    pub fn labels_of(&self, id: u64) -> Option<(String, Labels)> {
        let state = self.state.read();
        let tenant = state.table.tenant_of(id)?;
        let labels = state.table.labels(id)?;
        Some((state.table.tenant_name(tenant).to_owned(), labels))
    }

    /// The id of a series by its canonical label bytes.
    pub fn find_series(&self, tenant: &str, labels: &[u8]) -> Option<u64> {
        self.state.read().table.find(tenant, labels)
    }

    /// Returns the shard's statistics, for `/metrics` and to decide when to flush.
    pub fn stats(&self) -> ShardStats {
        let state = self.state.read();
        let blocks = state.flushed.blocks();
        let (frozen_samples, frozen_bytes) = state.frozen.as_ref().map_or((0, 0), |f| (f.samples, f.bytes));
        let durable_index = state.durable_position().map_or(0, |position| position.index);
        let index_blocks = state.flushed.meta.as_ref().map(|meta| &meta.ended.index_blocks);
        let behind = state.applied.is_some_and(|applied| applied.index > durable_index);
        ShardStats {
            series: state.table.open_series(),
            active_series: state.counted(),
            ended_series: state.table.ended().len(),
            indexed_series: index_blocks.map_or(0, |index_blocks| index_blocks.series()),
            index_blocks: state.flushed.index.len() as u64,
            retired_series: state.retired_series,
            head_samples: state.head_samples + frozen_samples,
            head_bytes: state.head_bytes + frozen_bytes,
            oldest_unflushed_index: behind.then_some(durable_index + 1),
            generations: blocks.len() as u64,
            archived_days: state.archived.days.len() as u64,
            flushed_chunks: blocks.iter().map(|g| g.columns).sum(),
            flushed_samples: blocks.iter().map(|g| g.samples).sum(),
            flushed_histograms: blocks.iter().map(|g| g.histograms).sum(),
            flushed_bytes: blocks.iter().map(|g| g.bytes).sum(),
            metadata: state.metadata.count(),
            exemplars: state.exemplars.count(),
            exemplars_and_metadata: state.counts,
            tombstones: state.tombstones.len() as u64,
            now_ms: state.clock.now_ms,
            watermark_ms: state.clock.visible_ms(),
        }
    }

    /// Whether anybody besides the caller has the shard open or reads rows of it. The caller must hold exactly one
    /// reference.
    pub fn is_used(self: &Arc<Self>) -> bool {
        if Arc::strong_count(self) > 1 {
            return true;
        }
        // Also check the rows, because a selection or a snapshot pins them without holding a reference to the shard.
        let state = self.state.read();
        let retired = self.retired.lock();
        let mut ranges = state.flushed.ranges().chain(retired.iter());
        Arc::strong_count(&state.flushed) > 1 || ranges.any(|range| Arc::strong_count(range) > 1)
    }

    /// Makes all later calls that change the shard or query its samples fail. If the shard is already poisoned, the
    /// first reason is kept.
    pub(crate) fn poison(&self, reason: &str) {
        if self.poison.set(reason.to_owned()).is_ok() {
            tracing::error!(
                shard = self.key.shard,
                replica = self.key.replica,
                reason,
                "shard refuses work"
            );
        }
    }

    pub(crate) fn check_poison(&self) -> Result<(), StorageError> {
        match self.poison.get() {
            Some(reason) => Err(StorageError::Poisoned {
                shard: self.key.shard,
                reason: reason.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Poisons the shard when `result` is an error.
    pub(crate) fn or_poison<T>(&self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        result.inspect_err(|error| self.poison(&error.to_string()))
    }

    pub(crate) fn open_gate(&self) {
        *self.gate.lock() = Gate::Idle;
        self.gate_changed.notify_all();
    }

    /// Schedules the rows that `old` has and `new` lacks for deletion, and at once deletes those without readers.
    pub(crate) fn retire(&self, old: Arc<Flushed>, new: &Flushed) -> Result<(), StorageError> {
        {
            let mut retired = self.retired.lock();
            let kept: HashSet<&Arc<RowRange>> = new.ranges().collect();
            retired.extend(old.ranges().filter(|range| !kept.contains(range)).cloned());
        }
        drop(old);
        self.sweep()
    }

    /// Deletes the ranges in `self.retired` that have no readers left, and then the label rows of retired series if
    /// that is safe.
    pub(crate) fn sweep(&self) -> Result<(), StorageError> {
        let mut retired = self.retired.lock();
        let mut kept = Vec::new();
        for range in retired.drain(..) {
            if Arc::strong_count(&range) == 1 {
                delete_range(&self.db, self.key.shard, &range)?;
            } else {
                kept.push(range);
            }
        }
        // Keep the label rows of retired series while an older meta row has readers, because those readers still need
        // the labels.
        let read_by_older = kept.iter().any(|range| range.cf == CF_SERIES);
        *retired = kept;
        if read_by_older {
            Ok(())
        } else {
            self.delete_stale_labels()
        }
    }
}
