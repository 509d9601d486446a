//! Rewriting generations without what deletions and the retentions of tenants hide.
//!
//! Tombstones and cuts say which generations may hold such samples. The timestamps of each are read up to the first
//! hidden one, and only then is it rewritten. What was read in vain is remembered in memory, so a restart costs
//! reading at most.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_fault::mutant;
use xxhash_rust::xxh3::xxh3_64;

use super::merge::{Inputs, TIMES_BYTES_MAX};
use super::plan::{Plan, bucket_of, end_ms};
use super::{Begun, CompactedGeneration};
use crate::disk::generation::Generation;
use crate::disk::meta_row::ShardMeta;
use crate::disk::rows::SlabKind;
use crate::disk::slab::SlabScan;
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::shard::Shard;

/// How soon expired samples of tenants have to leave the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// When the tenant's cut has passed their whole day. A cut moves all the time, and so a day is rewritten once for it.
    Background,
    /// All that have expired.
    Now,
}

/// What waits to be rewritten.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rewrites {
    /// The days, counted from the Unix epoch and ascending, that may hold deleted or expired samples.
    pub days: Vec<i64>,
    /// The bytes of those of their generations that may.
    pub bytes: u64,
}

/// Whose expired samples a generation is known to be without.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    /// See [`Cuts::passed`].
    tenants: u64,
    /// It has to be read again after a flush with a higher number, which will know more series to be retired.
    until_flush: u64,
}

/// By the number of the generation.
#[derive(Debug, Default)]
pub(crate) struct Expiries(HashMap<u64, Expiry>);

/// The durable cuts of tenants that are later than the common one, latest first. Each comes with a hash of the names of
/// its tenant and of all before it.
struct Cuts(Vec<(i64, u64)>);

impl Cuts {
    fn of(meta: &ShardMeta) -> Self {
        let later = meta.retentions.cuts(&meta.clock);
        let later = later.filter(|(_, cut_ms)| *cut_ms > meta.clock.cut_ms);
        let hashed = later.map(|(tenant, cut_ms)| (cut_ms, xxh3_64(tenant.as_bytes())));
        let mut cuts: Vec<(i64, u64)> = hashed.collect();
        cuts.sort_unstable_by(|a, b| b.cmp(a));
        let mut all = 0;
        for (_, hash) in &mut cuts {
            all ^= *hash;
            *hash = all;
        }
        Self(cuts)
    }

    /// How many cuts have passed the whole day of a generation.
    fn count_passed(&self, generation: &Generation) -> usize {
        let end_ms = end_ms(bucket_of(generation));
        self.0.partition_point(|(cut_ms, _)| *cut_ms >= end_ms)
    }

    /// A hash of the tenants of these cuts, if there are any.
    fn passed(&self, generation: &Generation) -> Option<u64> {
        let last = self.count_passed(generation).checked_sub(1)?;
        Some(self.0[last].1)
    }

    /// Whether a cut lies in the day of a generation, behind its first sample.
    fn is_inside(&self, generation: &Generation) -> bool {
        let next = self.0.get(self.count_passed(generation));
        next.is_some_and(|(cut_ms, _)| *cut_ms > generation.min_ms)
    }
}

impl Shard {
    /// What waits to be rewritten by [`Compaction::Hidden`](super::Compaction::Hidden). Of retentions, it knows what the last
    /// flush knew.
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

    /// The time before which a tenant's samples have expired, once the removal time is at least `removal_ms`. `None`
    /// unless the shard may still keep such samples.
    pub fn expired_before(&self, tenant: &str, retention_ms: u64, removal_ms: i64) -> Option<i64> {
        let state = self.state.read();
        let cut_at = |now_ms: i64| now_ms.saturating_sub_unsigned(retention_ms);
        let cut_ms = cut_at(removal_ms.max(state.clock.expiry_ms()));
        // The retention was shortened a moment ago, and samples before the cut may be in memory too.
        let in_grace = cut_at(state.clock.now_ms) > state.retentions.cut_ms(tenant, &state.clock);
        let is_flushed = state.flushed.generations().iter().any(|g| g.min_ms < cut_ms);
        (in_grace || is_flushed).then_some(cut_ms)
    }

    /// The generations that may hold hidden samples.
    fn candidates(&self, meta: &ShardMeta, tombstones: &Tombstones, urgency: Urgency) -> Vec<Generation> {
        let (cuts, affected) = (Cuts::of(meta), tombstones.affect(&meta.generations));
        let expiries = self.expiries.lock();
        let has_expired = |g: &Generation| {
            let known = expiries.0.get(&g.number);
            let known = known.filter(|known| meta.state_generation <= known.until_flush);
            let is_news = |tenants| known.is_none_or(|known| known.tenants != tenants);
            cuts.passed(g).is_some_and(is_news) || (urgency == Urgency::Now && cuts.is_inside(g))
        };
        let all = meta.generations.iter().zip(affected);
        let waiting = all.filter(|(g, affected)| *affected || has_expired(g));
        waiting.map(|(g, _)| *g).collect()
    }

    /// Notes that a generation holds nothing that had expired when the compaction began.
    pub(super) fn note_expiry(&self, begun: &Begun, generation: &Generation) {
        let meta = &begun.meta;
        let mut expiries = self.expiries.lock();
        let is_listed = |number: &u64| {
            meta.generations
                .binary_search_by_key(number, |g| g.number)
                .is_ok()
        };
        expiries.0.retain(|number, _| is_listed(number));
        if let Some(tenants) = Cuts::of(meta).passed(generation) {
            let until_flush = if begun.retires {
                meta.state_generation
            } else {
                u64::MAX
            };
            expiries
                .0
                .insert(generation.number, Expiry { tenants, until_flush });
        }
    }

    /// Merges those generations of a day that hold hidden samples.
    pub(super) fn rewrite(
        self: &Arc<Self>,
        begun: &Begun,
        day: i64,
        pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<CompactedGeneration>, StorageError> {
        let meta = &begun.meta;
        let mut candidates = self.candidates(meta, &meta.tombstones, Urgency::Now);
        candidates.retain(|g| bucket_of(g) == day);
        let begun = &begun.with_ended(self, &candidates)?;
        let mut inputs = Vec::new();
        for generation in &candidates {
            let reading = begun.inputs(self, std::slice::from_ref(generation));
            match find_hidden(&reading, generation, pace)? {
                Found::Hidden => inputs.push(*generation),
                Found::Nothing => {
                    self.note_expiry(begun, generation);
                    let tombstones = &mut self.state.write().tombstones;
                    Arc::make_mut(tombstones).note_unaffected(generation.number, begun.number);
                }
                Found::BrokenOff => return Ok(None),
            }
        }
        if let Some(level) = inputs.iter().map(|g| g.level).max() {
            return self.write_compacted(begun, Plan { inputs, level }, pace);
        }
        // Tombstones go by a meta row, so that a restart does not find them again.
        let mut left = Tombstones::clone(&self.state.read().tombstones);
        let before = left.len();
        left.prune(&meta.generations);
        Ok((left.len() < before).then(|| self.replacement(begun, inputs)))
    }
}

/// What reading a generation showed.
enum Found {
    Hidden,
    Nothing,
    BrokenOff,
}

/// Looks for a sample that a compaction would leave out.
fn find_hidden(
    inputs: &Inputs<'_>,
    generation: &Generation,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<Found, StorageError> {
    if mutant!("tombstone_dropped_unread") {
        return Ok(Found::Nothing);
    }
    let shard = inputs.shard;
    for kind in SlabKind::ALL {
        let mut scan = SlabScan::new(&shard.db, shard.key, (generation.number, kind), TIMES_BYTES_MAX)?;
        while let Some(series) = scan.peek().map(|column| column.series) {
            if inputs.flushed.series_key(series).is_none() {
                return Ok(Found::Hidden);
            }
            let (mask, cut_ms) = (inputs.mask(series), inputs.cut_ms(series));
            while scan.peek().is_some_and(|column| column.series == series) {
                let (times, bytes) = scan.take_times()?;
                let is_deleted = !mask.is_empty() && times.iter().any(|t| mask.hides(generation.number, *t));
                if is_deleted || times.first().is_some_and(|first_ms| *first_ms < cut_ms) {
                    return Ok(Found::Hidden);
                }
                if pace(bytes).is_break() {
                    return Ok(Found::BrokenOff);
                }
            }
        }
    }
    Ok(Found::Nothing)
}
