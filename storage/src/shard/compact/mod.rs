//! Compacts blocks in the background.
//!
//! A compaction reads live blocks and ingests a new block, to which nothing refers yet. Writes, reads and flushes
//! continue meanwhile. [`Shard::begin_swap`] then proposes a meta row with the new block in place of its inputs. Like
//! the meta row of a flush, it takes effect with the log's next synced batch. A crash before that leaves the inputs,
//! and reopening deletes the new rows. A crash after it leaves the new block, and reopening deletes the inputs. Readers
//! that began earlier keep the inputs.
//!
//! The compacted block gets its number at the moment when the tombstones are read. The samples that these tombstones
//! hide are left out, and the block's number is above their bounds. A later deletion has a higher bound, and so hides
//! samples in the new block too.
//!
//! The block takes effect only once those tombstones are durable. Otherwise a restart would replay the entries before
//! the deletion against a block that already lacks the deleted samples, and the outcomes of these entries would differ.

mod archive;
mod backups;
mod digest;
mod ended;
mod hidden;
mod merge;
mod plan;
mod space;

use std::ops::ControlFlow;
use std::sync::Arc;

use quorate_fault::{crash_point, mutant};
use quorate_sorting::Order as _;
use roaring::RoaringBitmap;

use crate::disk::block::Block;
use crate::disk::flushed::{Flushed, chunk_range};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::delete_range;
use crate::disk::row_group::{BlockWriter, WrittenBlock};
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::shard::flush::PendingFlush;
use crate::shard::{Gate, Shard};
use merge::Inputs;
use plan::Plan;

pub use backups::UpcomingBackup;
pub(crate) use hidden::Expiries;
pub use hidden::{Rewrites, Urgency};
pub(crate) use plan::Backups;
pub use plan::Compaction;

/// A compacted block that has been ingested, and takes effect through [`Shard::begin_swap`]. Dropping this value before
/// the swap deletes the block's rows.
#[derive(Debug)]
pub struct CompactedBlock {
    shard: Arc<Shard>,
    number: u64,
    /// The new block, or `None` if nothing was left of the inputs.
    block: Option<Block>,
    inputs: Vec<Block>,
    epoch: u64,
    /// The highest bound among the tombstones whose samples were left out.
    bound: u64,
    listed: bool,
}

impl CompactedBlock {
    /// Whether the block lacks samples whose deletion is not durable yet. If so, the shard has to be flushed before the
    /// swap.
    pub fn needs_flush(&self) -> bool {
        let state = self.shard.state.read();
        state
            .flushed
            .meta
            .as_ref()
            .is_some_and(|meta| self.is_ahead_of(meta))
    }

    /// Whether the block reflects tombstones that `meta` lacks. A flush contains the tombstones with bounds up to its
    /// own number.
    fn is_ahead_of(&self, meta: &ShardMeta) -> bool {
        self.bound > meta.state_block && !mutant!("merged_before_deletion_durable")
    }

    /// Returns how many blocks this one replaces. If none, the swap only drops tombstones that hide nothing.
    pub fn inputs(&self) -> usize {
        self.inputs.len()
    }

    /// Returns the number of samples in the block.
    pub fn samples(&self) -> u64 {
        self.block.map_or(0, |block| block.samples)
    }
}

impl Drop for CompactedBlock {
    fn drop(&mut self) {
        if !self.listed {
            // Delete the unlisted rows now, or they would stay until the shard is next opened.
            let range = chunk_range(self.shard.key, self.number);
            let _ = delete_range(&self.shard.db, self.shard.key.shard, &range);
        }
    }
}

/// The state that a compaction captures under the lock when it begins.
#[derive(Clone)]
struct Begun {
    number: u64,
    now_ms: i64,
    flushed: Arc<Flushed>,
    /// The durable meta row, but with all current tombstones.
    meta: ShardMeta,
    /// The retired series that are still in `flushed`. Their tenants are no longer known.
    retired: RoaringBitmap,
    /// For each tenant with a shorter retention than the others, its series and its watermark.
    shorter: Vec<(RoaringBitmap, i64)>,
}

impl Begun {
    /// Returns a copy that also knows the ended series that may have samples in `blocks`.
    fn with_ended(&self, shard: &Shard, blocks: &[Block]) -> Result<Self, StorageError> {
        let mut all = self.clone();
        all.flushed = Arc::new(shard.with_ended(&self.flushed, blocks, &mut all.shorter)?);
        Ok(all)
    }

    fn inputs<'a>(&'a self, shard: &'a Shard, blocks: &'a [Block]) -> Inputs<'a> {
        Inputs {
            shard,
            flushed: &self.flushed,
            meta: &self.meta,
            shorter: &self.shorter,
            archived: None,
            blocks,
        }
    }
}

impl Shard {
    /// Whether [`Self::compact`] would find blocks to compact.
    pub fn compaction_due(&self) -> bool {
        let backups = *self.backups.lock();
        let state = self.state.read();
        plan::plan(
            state.flushed.blocks(),
            state.clock.now_ms,
            Compaction::Due,
            backups,
        )
        .is_some()
    }

    /// Compacts the blocks of one bucket, and returns when that is done. Nothing visible changes yet.
    ///
    /// `pace` is called with the number of bytes that were read since its last call. It may wait to throttle the
    /// compaction, or return `Break` to stop it. Returns `None` if the compaction was stopped, or if there is nothing
    /// to compact.
    pub fn compact(
        self: &Arc<Self>,
        compaction: Compaction,
        pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<CompactedBlock>, StorageError> {
        let compacted = self.plan_and_compact(compaction, pace);
        compacted.inspect_err(|error| self.damage.note(error))
    }

    fn plan_and_compact(
        self: &Arc<Self>,
        compaction: Compaction,
        pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<CompactedBlock>, StorageError> {
        self.check_poison()?;
        let Some(begun) = self.begin_compaction() else {
            return Ok(None);
        };
        let backups = *self.backups.lock();
        if let Some(plan) = plan::plan(&begun.meta.blocks, begun.now_ms, compaction, backups) {
            return self.write_compacted(&begun.with_ended(self, &plan.inputs)?, plan, pace);
        }
        let days = match compaction {
            Compaction::Due => Vec::new(),
            Compaction::All => self.rewrites(Urgency::Now).days,
            Compaction::Hidden(day) => vec![day],
        };
        let mut rewritten = days.into_iter().map(|day| self.rewrite(&begun, day, pace));
        rewritten.find_map(Result::transpose).transpose()
    }

    /// Returns the `CompactedBlock` that will replace `inputs`. It has no rows yet.
    fn replacement(self: &Arc<Self>, begun: &Begun, inputs: Vec<Block>) -> CompactedBlock {
        CompactedBlock {
            shard: self.clone(),
            number: begun.number,
            block: None,
            bound: begun.meta.tombstones.highest_bound(&inputs),
            inputs,
            epoch: begun.meta.epoch,
            listed: false,
        }
    }

    fn write_compacted(
        self: &Arc<Self>,
        begun: &Begun,
        plan: Plan,
        pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Option<CompactedBlock>, StorageError> {
        let number = begun.number;
        let mut compacted = self.replacement(begun, plan.inputs);
        let inputs = begun.inputs(self, &compacted.inputs);
        let writer = BlockWriter::new(self.destination(), number, plan.level);
        let Some(mut written) = merge::merge(&inputs, writer, pace)? else {
            return Ok(None);
        };
        crash_point!("merge_before_ingest");
        written.as_mut().map_or(Ok(()), WrittenBlock::ingest)?;
        crash_point!("merge_after_ingest");
        if mutant!("merge_drops_inputs_early") {
            for input in &compacted.inputs {
                delete_range(&self.db, self.key.shard, &chunk_range(self.key, input.number))?;
            }
        }
        compacted.block = written.map(|written| written.block);
        if let Some(block) = &compacted.block {
            self.note_expiry(begun, block);
        }
        Ok(Some(compacted))
    }

    fn begin_compaction(&self) -> Option<Begun> {
        let mut state = self.state.write();
        let mut meta = state.flushed.meta.clone()?;
        // Take all current tombstones, not only the durable ones. No existing tombstone will apply to the new block,
        // because the block's number is above their bounds. So if the compaction ignored one, the samples that it hides
        // would become visible again.
        meta.tombstones = Tombstones::clone(&state.tombstones);
        let number = state.next_block;
        state.next_block += 1;
        // Uses the durable watermarks, because samples that a restart would need must not be dropped.
        let watermarks = meta.retentions.watermarks(&meta.clock);
        let of_tenant = |(tenant, watermark_ms): (&str, i64)| {
            let index = state.table.index_of(tenant)?;
            Some((index.all().clone(), watermark_ms))
        };
        let shorter = watermarks.filter_map(of_tenant).collect();
        Some(Begun {
            number,
            now_ms: state.clock.now_ms,
            retired: state.retired.clone(),
            flushed: state.flushed.clone(),
            shorter,
            meta,
        })
    }

    /// Proposes a meta row with a compacted block in place of its inputs, to be committed like a flush. Returns `None`
    /// and discards the compacted block if any input is gone, for example because of a snapshot or the retention. It
    /// does the same if a flush or the switch to a snapshot is under way, or if a flush is
    /// [needed](CompactedBlock::needs_flush).
    pub fn begin_swap(
        self: &Arc<Self>,
        mut compacted: CompactedBlock,
    ) -> Result<Option<PendingFlush>, StorageError> {
        self.check_poison()?;
        {
            let mut gate = self.gate.lock();
            if *gate != Gate::Idle {
                return Ok(None);
            }
            *gate = Gate::Flushing;
        }
        let pending = self.swapped(&compacted);
        if pending.is_none() {
            self.open_gate();
        } else {
            compacted.listed = true;
        }
        Ok(pending)
    }

    fn swapped(self: &Arc<Self>, compacted: &CompactedBlock) -> Option<PendingFlush> {
        let state = self.state.read();
        let mut meta = state.flushed.meta.clone()?;
        let live = |input: &Block| meta.blocks.contains(input);
        if meta.epoch != compacted.epoch || compacted.is_ahead_of(&meta) || !compacted.inputs.iter().all(live)
        {
            return None;
        }
        meta.blocks.retain(|g| !compacted.inputs.contains(g));
        meta.blocks.extend(compacted.block);
        meta.blocks.order_by_key(|g| g.number);
        meta.next_block = state.next_block;
        meta.tombstones.note_unaffected_of(&state.tombstones);
        let metrics = state.flushed.metrics.clone();
        drop(state);
        meta.tombstones.prune(&meta.blocks);
        Some(PendingFlush::of_swap(self, meta, metrics))
    }
}
