//! Joins neighbouring blocks, and erases the records that watermarks and deletions hide.
//!
//! Only durable watermarks and deletions count. Otherwise a restart or a snapshot would show a state that no position of the log has.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use std::sync::Arc;

use quorate_span::Text;

use crate::block::{MAX_ARRIVAL_MS, OpenBlock, RowGroup, join_intervals};
use crate::builder::{CopySource, TableBuilder};
use crate::error::{Result, StoreError};
use crate::index::{Inherited, lookup_of};
use crate::manifest::{Listed, Manifest};
use crate::masks::Masks;
use crate::select::Selection;
use crate::store::Store;
use crate::table::Table;
use crate::writer::{BlockWriter, sorted_rows};

/// At most this many blocks are joined at once.
const MAX_JOINED: usize = 16;
/// Blocks are joined only if the result is this many times the largest of them. That bounds how often a record is
/// copied by a logarithm.
const MIN_GROWTH: u64 = 3;
/// A row group that loses records gets new keys while these take less than 32 MiB. Later ones keep the keys of the erased records,
/// which are hashes of 24 bits.
const MAX_NEW_PAIRS: usize = 4 << 20;

/// One step of compaction.
struct Step<'a> {
    store: &'a Store,
    manifest: Arc<Manifest>,
    installs: u64,
    stop: &'a dyn Fn() -> bool,
}

/// A block that is being rewritten.
struct Input {
    open: OpenBlock,
    /// The numbers of its row groups that have hidden records.
    masked: BTreeSet<usize>,
    purged_before: u64,
}

/// A row group of an input.
struct Member<'a> {
    input: usize,
    number: usize,
    row_group: &'a RowGroup,
}

impl Store {
    /// Does one step of compaction, and returns whether it did something. If `stop` ends it, it did nothing.
    ///
    /// Deleted records are erased first. Expired records are erased when they are half of a block, or all that it has of a
    /// tenant. Both wait until their entry is flushed.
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

/// Whether erasing the expired records of a block is worth copying the others.
fn is_mostly_expired(listed: &Listed, masks: &Masks) -> bool {
    let (mut expired_bytes, mut bytes) = (0.0, 0.0);
    for (tenant, holding) in &listed.block.summary.tenants {
        if masks.expires_all(tenant, &holding.extent) {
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

impl Step<'_> {
    fn run(&self) -> Result<bool> {
        let (blocks, masks) = (&self.manifest.blocks, &*self.manifest.masks);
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

    /// Notes which blocks have no deleted record, and rewrites the first that has one.
    fn purge(&self) -> Result<bool> {
        let (mut clean, mut first) = (HashSet::new(), None);
        for (number, listed) in self.manifest.blocks.iter().enumerate() {
            if self
                .manifest
                .masks
                .deletions
                .iter()
                .any(|deletion| listed.awaits(deletion))
            {
                let input = self.open(listed)?;
                if !input.masked.is_empty() {
                    first = Some((number, input));
                    break;
                }
                clean.insert(listed.block.file.id);
            }
        }
        let note = |manifest: &mut Manifest| {
            for listed in &mut manifest.blocks {
                if clean.contains(&listed.block.file.id) {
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

    /// The oldest and then longest row of blocks that may be joined.
    fn worth_joining(&self) -> Option<Range<usize>> {
        let (blocks, max_bytes) = (&self.manifest.blocks, self.store.max_block_bytes());
        let min_joined = self.store.options.min_compacted_blocks.clamp(2, MAX_JOINED);
        (0..blocks.len()).find_map(|from| {
            let first_ms = blocks[from].block.extent.arrival_ms.min;
            let (mut bytes, mut largest, mut best) = (0, 0, None);
            for (count, Listed { block, .. }) in (1..=MAX_JOINED).zip(&blocks[from..]) {
                (bytes, largest) = (bytes + block.bytes(), block.bytes().max(largest));
                if bytes > max_bytes || block.extent.arrival_ms.max.abs_diff(first_ms) > MAX_ARRIVAL_MS {
                    break;
                }
                if count >= min_joined && bytes >= MIN_GROWTH * largest {
                    best = Some(from..from + count);
                }
            }
            best
        })
    }

    fn open(&self, listed: &Listed) -> Result<Input> {
        let (open, masks) = (listed.block.open()?, &self.manifest.masks);
        let (row_groups, index) = (open.row_groups()?, listed.block.summary.index);
        let is_expired = |number: &usize| {
            row_groups[*number].extent.index.min < masks.first_visible(&row_groups[*number].tenant)
        };
        let mut masked: BTreeSet<usize> = (0..row_groups.len()).filter(is_expired).collect();
        let mut suspects = BTreeSet::new();
        for deletion in masks.deletions.iter().filter(|deletion| listed.awaits(deletion)) {
            suspects
                .extend(index.row_groups_for(&open.file, &lookup_of(self.store.signal(), &deletion.filter))?);
        }
        for number in suspects.into_iter().map(|number| number as usize) {
            StoreError::unless(self.stop)?;
            let row_group = &row_groups[number];
            if !masked.contains(&number)
                && !masks
                    .of(&row_group.tenant, &row_group.extent, listed.purged_before)
                    .is_empty()
                && self
                    .visible(&open, row_group, listed.purged_before)?
                    .1
                    .contains(&false)
            {
                masked.insert(number);
            }
        }
        Ok(Input {
            open,
            masked,
            purged_before: listed.purged_before,
        })
    }

    fn visible(
        &self,
        open: &OpenBlock,
        row_group: &RowGroup,
        purged_before: u64,
    ) -> Result<(Table, Selection)> {
        let table = open.table(row_group)?;
        let mut selection = vec![true; table.rows];
        let mask = self
            .manifest
            .masks
            .of(&row_group.tenant, &row_group.extent, purged_before);
        if mask.deletions.is_empty() || !quorate_fault::mutant!("span_deletion_lost_in_compaction") {
            mask.keep_visible(&table, &mut selection)?;
        }
        Ok((table, selection))
    }

    /// Replaces blocks by one that has their visible records.
    fn rewrite(&self, numbers: Range<usize>, inputs: &[Input]) -> Result<bool> {
        let options = &self.store.options;
        let mut tenants: BTreeMap<&Text, Vec<Member<'_>>> = BTreeMap::new();
        for (input, Input { open, .. }) in inputs.iter().enumerate() {
            for (number, row_group) in open.row_groups()?.iter().enumerate() {
                if !self
                    .manifest
                    .masks
                    .expires_all(&row_group.tenant, &row_group.extent)
                {
                    tenants.entry(&row_group.tenant).or_default().push(Member {
                        input,
                        number,
                        row_group,
                    });
                }
            }
        }
        let inherit = |input: &Input| Inherited::new(input.open.file.clone(), input.open.block.summary.index);
        let mut inherited: Vec<Inherited> = inputs.iter().map(inherit).collect();
        let mut writer = BlockWriter::create(&self.store.directory)?;
        for mut members in tenants.values().map(Vec::as_slice) {
            while !members.is_empty() {
                StoreError::unless(self.stop)?;
                let (mut records, mut bytes) = (0, 0);
                let fitting = members.iter().take_while(|Member { row_group, .. }| {
                    (records, bytes) = (records + row_group.extent.records, bytes + row_group.plain_bytes);
                    records <= options.row_group_records as u64 && bytes <= options.row_group_bytes
                });
                let (group, later) = members.split_at(fitting.count().max(1));
                let heir = self.write_row_group(&mut writer, inputs, group)?;
                group
                    .iter()
                    .for_each(|member| inherited[member.input].new_row_groups[member.number] = heir);
                members = later;
            }
        }
        let intervals = inputs
            .iter()
            .flat_map(|input| &input.open.block.summary.intervals);
        let intervals = join_intervals(intervals.copied(), options.row_group_records);
        let block = writer.finish(intervals, inherited, self.stop)?;
        let purged_before = self.manifest.progress.next_index();
        // Meanwhile only flushes have changed the list, and they append to it.
        self.store.commit(self.installs, |manifest| {
            let listed = block.map(|block| Listed { block, purged_before });
            manifest.blocks.splice(numbers, listed);
        })
    }

    /// Makes at most one row group of a group, and returns it if it has to inherit the keys of the group.
    fn write_row_group(
        &self,
        writer: &mut BlockWriter,
        inputs: &[Input],
        group: &[Member<'_>],
    ) -> Result<Option<u32>> {
        let is_masked = group
            .iter()
            .any(|member| inputs[member.input].masked.contains(&member.number));
        if let ([member], false) = (group, is_masked) {
            return writer
                .copy(&inputs[member.input].open, member.row_group)
                .map(Some);
        }
        let tables = group.iter().map(|member| {
            let input = &inputs[member.input];
            self.visible(&input.open, member.row_group, input.purged_before)
        });
        let tables: Vec<(Table, Selection)> = tables.collect::<Result<_>>()?;
        let mut sources: Vec<CopySource<'_>> = tables
            .iter()
            .map(|(table, _)| CopySource::of(table))
            .collect::<Result<_>>()?;
        let mut builder = TableBuilder::new(self.store.signal());
        sorted_rows(self.store.signal().order, &tables)?
            .into_iter()
            .for_each(|(table, row)| builder.push_row(&mut sources[table], row));
        if builder.rows() == 0 {
            return Ok(None);
        }
        let has_new_keys = is_masked && writer.pairs.len() < MAX_NEW_PAIRS;
        let number = writer.add(&group[0].row_group.tenant, builder, has_new_keys)?;
        Ok((!has_new_keys).then_some(number))
    }
}
