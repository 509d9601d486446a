//! Merges adjacent blocks, which the code calls *joining*, and erases records that are expired, deleted or archived.
//!
//! Compaction considers only the watermarks and deletions that are durable. Otherwise the state after a restart, or in
//! a snapshot, would not correspond to any position of the log.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

use crate::block::{Block, MAX_ARRIVAL_MS};
use crate::error::{Result, StoreError};
use crate::manifest::{Listed, Manifest};
use crate::masks::Masks;
use crate::rewrite::{Input, Rewriter};
use crate::store::Store;

/// At most this many blocks are joined at once.
const MAX_JOINED: usize = 16;
/// Blocks are joined only if the result is at least this many times as large as the largest of them. So a record is
/// copied only a logarithmic number of times.
const MIN_GROWTH: u64 = 3;

/// One step of compaction.
struct Step<'a> {
    store: &'a Store,
    manifest: Arc<Manifest>,
    installs: u64,
    stop: &'a dyn Fn() -> bool,
}

impl Store {
    /// Does one step of compaction, and returns whether it changed anything. A step that `stop` interrupts has no
    /// effect.
    ///
    /// Blocks that have wholly expired are dropped first, and deleted records are erased next. Other expired records
    /// are erased when they make up half of a block, or when all records of a tenant in the block have expired. If
    /// there is nothing to erase, blocks are joined. Records are erased only after the entry that hides them is
    /// flushed.
    pub fn compact(&self, stop: &dyn Fn() -> bool) -> Result<bool, StoreError> {
        let _compacting = self.compacting.lock();
        let (manifest, installs) = {
            let state = self.state.lock();
            (state.manifest.clone(), state.installs)
        };
        let store = self;
        match (Step {
            store,
            manifest,
            installs,
            stop,
        })
        .run()
        {
            Err(StoreError::Stopped) => Ok(false),
            done => done,
        }
    }
}

/// Whether erasing the expired or archived records of a block is worth copying its other records.
fn is_mostly_expired(listed: &Listed, masks: &Masks) -> bool {
    // A block with archived records is always rewritten, so that its local copies of them are removed at once. Only one
    // block can have both archived and newer records.
    if listed.block.extent.index.min < masks.first_local() {
        return true;
    }
    let mut expired_bytes = 0.0;
    let mut bytes = 0.0;
    for (tenant, holding) in &listed.block.summary.tenants {
        if masks.hides_all(tenant, &holding.extent, 0) {
            return true;
        }
        let index = holding.extent.index;
        let share = masks.first_visible(tenant).saturating_sub(index.min) as f64
            / ((index.max - index.min) as f64 + 1.0);
        expired_bytes += share * holding.bytes as f64;
        bytes += holding.bytes as f64;
    }
    expired_bytes > 0.0 && 2.0 * expired_bytes >= bytes
}

/// Returns two counts of blocks from the start of `blocks`:
///
/// - how many can be joined into one block, given `max_bytes`, `MAX_JOINED` and `MAX_ARRIVAL_MS`;
/// - how many are worth joining, which may be 0.
pub(crate) fn joinable<'a>(
    store: &Store,
    blocks: impl Iterator<Item = &'a Block>,
    max_bytes: u64,
) -> (usize, usize) {
    let min_joined = store.options.min_compacted_blocks.clamp(2, MAX_JOINED);
    let mut first_ms = None;
    let mut bytes = 0;
    let mut largest = 0;
    let mut fitting = 0;
    let mut best = 0;
    for (count, block) in (1..=MAX_JOINED).zip(blocks) {
        let first_ms = *first_ms.get_or_insert(block.extent.arrival_ms.min);
        bytes += block.bytes();
        largest = block.bytes().max(largest);
        if bytes > max_bytes || block.extent.arrival_ms.max.abs_diff(first_ms) > MAX_ARRIVAL_MS {
            break;
        }
        fitting = count;
        if count >= min_joined && bytes >= MIN_GROWTH * largest {
            best = count;
        }
    }
    (fitting, best)
}

impl Step<'_> {
    fn run(&self) -> Result<bool> {
        let blocks = &self.manifest.blocks;
        let masks = &*self.manifest.masks;
        if blocks.iter().any(|listed| listed.is_expired(masks)) {
            let drop_expired =
                |manifest: &mut Manifest| manifest.blocks.retain(|listed| !listed.is_expired(masks));
            return self.store.commit(self.installs, drop_expired);
        }
        if self.purge()? {
            return Ok(true);
        }
        let expired = blocks.iter().position(|listed| is_mostly_expired(listed, masks));
        match expired
            .map(|number| number..number + 1)
            .or_else(|| self.worth_joining())
        {
            Some(numbers) => {
                let inputs = blocks[numbers.clone()].iter().map(|listed| self.open(listed));
                self.rewrite(numbers, &inputs.collect::<Result<Vec<_>>>()?)
            }
            None => Ok(false),
        }
    }

    /// Erases deleted records. Checks the blocks that a deletion may affect, oldest first, and rewrites the first one
    /// with hidden records. The blocks that were checked before it have none, and are marked as purged so that they
    /// aren't checked again. Returns whether the manifest has changed.
    fn purge(&self) -> Result<bool> {
        let mut clean = HashSet::new();
        let mut first = None;
        for (number, listed) in self.manifest.blocks.iter().enumerate() {
            if self
                .manifest
                .masks
                .deletions
                .iter()
                .any(|deletion| listed.awaits(deletion))
            {
                let input = self.open(listed)?;
                if input.has_hidden_records() {
                    first = Some((number, input));
                    break;
                }
                clean.insert(listed.block.id());
            }
        }
        let note = |manifest: &mut Manifest| {
            for listed in &mut manifest.blocks {
                if clean.contains(&listed.block.id()) {
                    listed.purged_before = self.manifest.progress.next_index();
                }
            }
        };
        let has_noted = !clean.is_empty() && self.store.commit(self.installs, note)?;
        match first {
            Some((number, input)) => self.rewrite(number..number + 1, &[input]),
            None => Ok(has_noted),
        }
    }

    /// Returns the range of blocks to join. It begins with the oldest block that is worth joining, and is as long as
    /// possible.
    fn worth_joining(&self) -> Option<Range<usize>> {
        let blocks = &self.manifest.blocks;
        let max_bytes = self.store.max_block_bytes();
        (0..blocks.len()).find_map(|from| {
            let (_, count) = joinable(
                self.store,
                blocks[from..].iter().map(|listed| &*listed.block),
                max_bytes,
            );
            (count > 0).then_some(from..from + count)
        })
    }

    fn rewriter(&self) -> Rewriter<'_> {
        Rewriter {
            store: self.store,
            masks: &self.manifest.masks,
            stop: self.stop,
        }
    }

    fn open(&self, listed: &Listed) -> Result<Input> {
        let first_local = self.manifest.masks.first_local();
        self.rewriter()
            .open(&listed.block, listed.purged_before, first_local)
    }

    /// Replaces the given blocks by a single block that has only their visible records.
    fn rewrite(&self, numbers: Range<usize>, inputs: &[Input]) -> Result<bool> {
        let block = self.rewriter().write(inputs)?;
        let purged_before = self.manifest.progress.next_index();
        // The range `numbers` is still valid: only flushes can have changed the list meanwhile, and they only append to
        // it.
        self.store.commit(self.installs, |manifest| {
            let listed = block.map(|block| Listed { block, purged_before });
            manifest.blocks.splice(numbers, listed);
        })
    }
}
