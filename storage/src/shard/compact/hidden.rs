//! Rewrites blocks to remove the samples that deletions and per-tenant retentions hide.
//!
//! Tombstones and watermarks say which blocks may hold such samples. The timestamps of each such block are read until a
//! hidden sample is found, and the block is rewritten only in that case. Blocks without hidden samples are remembered
//! in memory only, so a restart costs at most another read.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_fault::mutant;
use xxhash_rust::xxh3::xxh3_64;

use super::merge::{Inputs, TIMES_BYTES_MAX};
use super::plan::{Plan, bucket_of, end_ms};
use super::{Begun, CompactedBlock};
use crate::disk::block::Block;
use crate::disk::meta_row::ShardMeta;
use crate::disk::row_group::{RowGroupScan, Source};
use crate::disk::rows::RowGroupKind;
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::shard::Shard;

/// How soon the expired samples of tenants have to be removed from the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// Remove them when the tenant's watermark has passed their whole day. The watermark moves all the time, so waiting
    /// ensures that each day is rewritten only once.
    Background,
    /// Remove all samples that have expired at once.
    Now,
}

/// The days that are waiting to be rewritten.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rewrites {
    /// The days, counted from the Unix epoch and ascending, that may hold deleted or expired samples.
    pub days: Vec<i64>,
    /// The size of the blocks of those days that may hold such samples.
    pub bytes: u64,
}

/// Records the tenants for which a block is known to have no expired samples.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    /// The hash of these tenants, from [`Watermarks::passed`].
    tenants: u64,
    /// The number of the last flush for which this record is valid, usually `u64::MAX`. It is lower if there were
    /// retired series when the block was read. Their samples count as hidden only after the next flush, so the block
    /// has to be read again then.
    until_flush: u64,
}

/// The `Expiry` of each block, by its number.
#[derive(Debug, Default)]
pub(crate) struct Expiries(HashMap<u64, Expiry>);

/// The durable watermarks of the tenants whose watermark is later than the common one, latest first. Each watermark is
/// paired with a cumulative hash, which covers its tenant's name and the names of all tenants before it in the list.
pub(super) struct Watermarks(Vec<(i64, u64)>);

impl Watermarks {
    pub(super) fn of(meta: &ShardMeta) -> Self {
        let later = meta.retentions.watermarks(&meta.clock);
        let later = later.filter(|(_, watermark_ms)| *watermark_ms > meta.clock.watermark_ms);
        let hashed = later.map(|(tenant, watermark_ms)| (watermark_ms, xxh3_64(tenant.as_bytes())));
        let mut watermarks: Vec<(i64, u64)> = hashed.collect();
        watermarks.sort_unstable_by(|a, b| b.cmp(a));
        let mut all = 0;
        for (_, hash) in &mut watermarks {
            all ^= *hash;
            *hash = all;
        }
        Self(watermarks)
    }

    /// How many watermarks have passed the whole day of a block.
    fn count_passed(&self, block: &Block) -> usize {
        let end_ms = end_ms(bucket_of(block));
        self.0
            .partition_point(|(watermark_ms, _)| *watermark_ms >= end_ms)
    }

    /// Returns a hash of the tenants whose watermarks have passed the whole day of a block, if there are any.
    pub(super) fn passed(&self, block: &Block) -> Option<u64> {
        let last = self.count_passed(block).checked_sub(1)?;
        Some(self.0[last].1)
    }

    /// Whether a tenant's watermark lies within the day of a block, and after the block's first sample.
    fn is_inside(&self, block: &Block) -> bool {
        let next = self.0.get(self.count_passed(block));
        next.is_some_and(|(watermark_ms, _)| *watermark_ms > block.min_ms)
    }
}

impl Shard {
    /// Returns what waits to be rewritten by [`Compaction::Hidden`](super::Compaction::Hidden). It uses the retentions
    /// as of the last flush.
    pub fn rewrites(&self, urgency: Urgency) -> Rewrites {
        let (flushed, tombstones) = {
            let state = self.state.read();
            (state.flushed.clone(), state.tombstones.clone())
        };
        let Some(meta) = &flushed.meta else {
            return Rewrites::default();
        };
        let waiting = self.candidates(meta, &tombstones, urgency);
        let days: BTreeSet<i64> = waiting.iter().map(bucket_of).collect();
        Rewrites {
            days: days.into_iter().collect(),
            bytes: waiting.iter().map(|g| g.bytes).sum(),
        }
    }

    /// About how much memory the tombstones take.
    pub fn tombstone_bytes(&self) -> u64 {
        self.state.read().tombstones.bytes()
    }

    /// The retention that the shard's log has in force for a tenant.
    pub fn retention_ms(&self, tenant: &str) -> u64 {
        let state = self.state.read();
        let own = state.retentions.wanted().find(|(name, _)| *name == tenant);
        let common_ms = state.clock.limits().retention_ms;
        own.map_or(common_ms, |(_, own_ms)| own_ms.min(common_ms))
    }

    /// Returns the time before which a tenant's samples have expired, assuming that the removal time is at least
    /// `removal_ms`. Returns `None` if the shard certainly has no such samples left.
    pub fn expired_before(&self, tenant: &str, retention_ms: u64, removal_ms: i64) -> Option<i64> {
        let state = self.state.read();
        let watermark_at = |now_ms: i64| now_ms.saturating_sub_unsigned(retention_ms);
        let watermark_ms = watermark_at(removal_ms.max(state.clock.expiry_ms()));
        // During the grace period of a shortened retention, samples before the watermark may still be in memory too.
        let in_grace = watermark_at(state.clock.now_ms) > state.retentions.watermark_ms(tenant, &state.clock);
        let is_flushed = state.flushed.blocks().iter().any(|g| g.min_ms < watermark_ms);
        let is_archived = state
            .archived
            .within((i64::MIN, watermark_ms.saturating_sub(1)))
            .next()
            .is_some();
        (in_grace || is_flushed || is_archived).then_some(watermark_ms)
    }

    /// The blocks that may hold hidden samples.
    fn candidates(&self, meta: &ShardMeta, tombstones: &Tombstones, urgency: Urgency) -> Vec<Block> {
        let watermarks = Watermarks::of(meta);
        let affected = tombstones.affect(&meta.blocks);
        let expiries = self.expiries.lock();
        let has_expired = |g: &Block| {
            let known = expiries.0.get(&g.number);
            let known = known.filter(|known| meta.state_block <= known.until_flush);
            let is_news = |tenants| known.is_none_or(|known| known.tenants != tenants);
            watermarks.passed(g).is_some_and(is_news) || (urgency == Urgency::Now && watermarks.is_inside(g))
        };
        let all = meta.blocks.iter().zip(affected);
        let waiting = all.filter(|(g, affected)| *affected || has_expired(g));
        waiting.map(|(g, _)| *g).collect()
    }

    /// Notes that a block has no samples of the tenants for which its whole day had expired when the compaction began.
    pub(super) fn note_expiry(&self, begun: &Begun, block: &Block) {
        let meta = &begun.meta;
        let mut expiries = self.expiries.lock();
        let is_listed = |number: &u64| meta.blocks.binary_search_by_key(number, |g| g.number).is_ok();
        expiries.0.retain(|number, _| is_listed(number));
        if let Some(tenants) = Watermarks::of(meta).passed(block) {
            let until_flush = if begun.retired.is_empty() {
                u64::MAX
            } else {
                meta.state_block
            };
            expiries.0.insert(block.number, Expiry { tenants, until_flush });
        }
    }

    /// Merges those blocks of a day that hold hidden samples.
    pub(super) fn rewrite(
        self: &Arc<Self>,
        begun: &Begun,
        day: i64,
        pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<CompactedBlock>, StorageError> {
        let meta = &begun.meta;
        let mut candidates = self.candidates(meta, &meta.tombstones, Urgency::Now);
        candidates.retain(|g| bucket_of(g) == day);
        let begun = &begun.with_ended(self, &candidates)?;
        let mut inputs = Vec::new();
        for block in &candidates {
            let reading = begun.inputs(self, std::slice::from_ref(block));
            match find_hidden(&reading, block, pace)? {
                ScanOutcome::Hidden => inputs.push(*block),
                ScanOutcome::Nothing => {
                    self.note_expiry(begun, block);
                    let tombstones = &mut self.state.write().tombstones;
                    Arc::make_mut(tombstones).note_unaffected(block.number, begun.number);
                }
                ScanOutcome::BrokenOff => return Ok(None),
            }
        }
        if let Some(level) = inputs.iter().map(|g| g.level).max() {
            return self.write_compacted(begun, Plan { inputs, level }, pace);
        }
        // No block needs a rewrite. If tombstones can be dropped, still write a new meta row, so that a restart doesn't
        // load them again.
        let mut left = Tombstones::clone(&self.state.read().tombstones);
        let before = left.len();
        left.prune(&meta.blocks);
        Ok((left.len() < before).then(|| self.replacement(begun, inputs)))
    }
}

/// What reading a block showed.
enum ScanOutcome {
    Hidden,
    Nothing,
    BrokenOff,
}

/// Searches a block for a sample that a compaction would leave out: a deleted one, an expired one, or one of a retired
/// series.
fn find_hidden(
    inputs: &Inputs<'_>,
    block: &Block,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<ScanOutcome, StorageError> {
    if mutant!("tombstone_dropped_unread") {
        return Ok(ScanOutcome::Nothing);
    }
    let shard = inputs.shard;
    for kind in RowGroupKind::ALL {
        let mut scan = RowGroupScan::new(
            Source::Local(&shard.db),
            shard.key,
            (block.number, kind),
            TIMES_BYTES_MAX,
        )?;
        while let Some(series) = scan.peek().map(|column| column.series) {
            if inputs.flushed.series_key(series).is_none() {
                return Ok(ScanOutcome::Hidden);
            }
            let mask = inputs.mask(series);
            let watermark_ms = inputs.watermark_ms(series);
            while scan.peek().is_some_and(|column| column.series == series) {
                let (times, bytes) = scan.take_times()?;
                let is_deleted = !mask.is_empty() && times.iter().any(|t| mask.hides(block.number, *t));
                if is_deleted || times.first().is_some_and(|first_ms| *first_ms < watermark_ms) {
                    return Ok(ScanOutcome::Hidden);
                }
                if pace(bytes).is_break() {
                    return Ok(ScanOutcome::BrokenOff);
                }
            }
        }
    }
    Ok(ScanOutcome::Nothing)
}
