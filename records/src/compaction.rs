//! Joins neighbouring generations, and erases the spans that cuts and deletions hide.
//!
//! Only durable cuts and deletions count. Otherwise a restart or a snapshot would show a state that no position of the log has.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use std::sync::Arc;

use quorate_span::Text;

use crate::builder::{CopySource, TableBuilder};
use crate::error::{Result, StoreError};
use crate::generation::{MAX_ARRIVAL_MS, OpenGeneration, Slab, join_intervals};
use crate::index::Inherited;
use crate::manifest::{Listed, Manifest};
use crate::masks::Masks;
use crate::select::Selection;
use crate::store::Store;
use crate::table::Table;
use crate::writer::{GenerationWriter, sorted_rows};

/// At most so many generations are joined at once.
const MAX_JOINED: usize = 16;
/// Generations are joined only if the result is so many times the largest of them. That bounds how often a span is
/// copied by a logarithm.
const MIN_GROWTH: u64 = 3;
/// A slab that loses spans gets new keys while these take less than 32 MiB. Later ones keep the keys of the erased spans,
/// which are hashes of 24 bits.
const MAX_NEW_PAIRS: usize = 4 << 20;

/// One step of compaction.
struct Step<'a> {
    store: &'a Store,
    manifest: Arc<Manifest>,
    installs: u64,
    stop: &'a dyn Fn() -> bool,
}

/// A generation that is being rewritten.
struct Input {
    open: OpenGeneration,
    /// The numbers of its slabs that have hidden spans.
    masked: BTreeSet<usize>,
    purged_before: u64,
}

/// A slab of an input.
struct Member<'a> {
    input: usize,
    number: usize,
    slab: &'a Slab,
}

impl Store {
    /// Does one step of compaction, and returns whether it did something. If `stop` ends it, it did nothing.
    ///
    /// Deleted spans are erased first. Cut spans are erased when they are half of a generation, or all that it has of a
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

/// Whether erasing the cut spans of a generation is worth copying the others.
fn is_mostly_cut(listed: &Listed, masks: &Masks) -> bool {
    let (mut cut_bytes, mut bytes) = (0.0, 0.0);
    for (tenant, holding) in &listed.generation.summary.tenants {
        if masks.cuts_all(tenant, &holding.extent) {
            return true;
        }
        let index = holding.extent.index;
        let share = masks.first_visible(tenant).saturating_sub(index.min) as f64
            / ((index.max - index.min) as f64 + 1.0);
        cut_bytes += share * holding.bytes as f64;
        bytes += holding.bytes as f64;
    }
    cut_bytes > 0.0 && 2.0 * cut_bytes >= bytes
}

impl Step<'_> {
    fn run(&self) -> Result<bool> {
        let (generations, masks) = (&self.manifest.generations, &*self.manifest.masks);
        if generations.iter().any(|listed| listed.is_cut(masks)) {
            let drop_cut =
                |manifest: &mut Manifest| manifest.generations.retain(|listed| !listed.is_cut(masks));
            return self.store.commit(self.installs, drop_cut);
        }
        if self.purge()? {
            return Ok(true);
        }
        let cut = generations.iter().position(|listed| is_mostly_cut(listed, masks));
        match cut
            .map(|number| number..number + 1)
            .or_else(|| self.worth_joining())
        {
            Some(numbers) => {
                let inputs = generations[numbers.clone()]
                    .iter()
                    .map(|listed| self.open(listed));
                self.rewrite(numbers, &inputs.collect::<Result<Vec<_>>>()?)
            }
            None => Ok(false),
        }
    }

    /// Notes which generations have no deleted span, and rewrites the first that has one.
    fn purge(&self) -> Result<bool> {
        let (mut clean, mut first) = (HashSet::new(), None);
        for (number, listed) in self.manifest.generations.iter().enumerate() {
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
                clean.insert(listed.generation.file.id);
            }
        }
        let note = |manifest: &mut Manifest| {
            for listed in &mut manifest.generations {
                if clean.contains(&listed.generation.file.id) {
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

    /// The oldest and then longest row of generations that may be joined.
    fn worth_joining(&self) -> Option<Range<usize>> {
        let (generations, max_bytes) = (&self.manifest.generations, self.store.max_generation_bytes());
        let min_joined = self.store.options.min_compacted_generations.clamp(2, MAX_JOINED);
        (0..generations.len()).find_map(|from| {
            let first_ms = generations[from].generation.extent.arrival_ms.min;
            let (mut bytes, mut largest, mut best) = (0, 0, None);
            for (count, Listed { generation, .. }) in (1..=MAX_JOINED).zip(&generations[from..]) {
                (bytes, largest) = (bytes + generation.bytes(), generation.bytes().max(largest));
                if bytes > max_bytes || generation.extent.arrival_ms.max.abs_diff(first_ms) > MAX_ARRIVAL_MS {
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
        let (open, masks) = (listed.generation.open()?, &self.manifest.masks);
        let (slabs, index) = (open.slabs()?, listed.generation.summary.index);
        let is_cut =
            |number: &usize| slabs[*number].extent.index.min < masks.first_visible(&slabs[*number].tenant);
        let mut masked: BTreeSet<usize> = (0..slabs.len()).filter(is_cut).collect();
        let mut suspects = BTreeSet::new();
        for deletion in masks.deletions.iter().filter(|deletion| listed.awaits(deletion)) {
            let numbers = index.slabs_for(&open.file, &deletion.filter)?;
            suspects.extend(numbers.unwrap_or_else(|| (0..index.slabs).collect()));
        }
        for number in suspects.into_iter().map(|number| number as usize) {
            StoreError::unless(self.stop)?;
            let slab = &slabs[number];
            if !masked.contains(&number)
                && !masks
                    .of(&slab.tenant, &slab.extent, listed.purged_before)
                    .is_empty()
                && self
                    .visible(&open, slab, listed.purged_before)?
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

    fn visible(&self, open: &OpenGeneration, slab: &Slab, purged_before: u64) -> Result<(Table, Selection)> {
        let table = open.table(slab)?;
        let mut selection = vec![true; table.rows];
        let mask = self.manifest.masks.of(&slab.tenant, &slab.extent, purged_before);
        mask.keep_visible(&table, &mut selection)?;
        Ok((table, selection))
    }

    /// Replaces generations by one that has their visible spans.
    fn rewrite(&self, numbers: Range<usize>, inputs: &[Input]) -> Result<bool> {
        let options = &self.store.options;
        let mut tenants: BTreeMap<&Text, Vec<Member<'_>>> = BTreeMap::new();
        for (input, Input { open, .. }) in inputs.iter().enumerate() {
            for (number, slab) in open.slabs()?.iter().enumerate() {
                if !self.manifest.masks.cuts_all(&slab.tenant, &slab.extent) {
                    tenants
                        .entry(&slab.tenant)
                        .or_default()
                        .push(Member { input, number, slab });
                }
            }
        }
        let inherit =
            |input: &Input| Inherited::new(input.open.file.clone(), input.open.generation.summary.index);
        let mut inherited: Vec<Inherited> = inputs.iter().map(inherit).collect();
        let mut writer = GenerationWriter::create(&self.store.directory)?;
        for mut members in tenants.values().map(Vec::as_slice) {
            while !members.is_empty() {
                StoreError::unless(self.stop)?;
                let (mut spans, mut bytes) = (0, 0);
                let fitting = members.iter().take_while(|Member { slab, .. }| {
                    (spans, bytes) = (spans + slab.extent.spans, bytes + slab.plain_bytes);
                    spans <= options.slab_spans as u64 && bytes <= options.slab_bytes
                });
                let (group, later) = members.split_at(fitting.count().max(1));
                let heir = self.write_slab(&mut writer, inputs, group)?;
                group
                    .iter()
                    .for_each(|member| inherited[member.input].new_slabs[member.number] = heir);
                members = later;
            }
        }
        let intervals = inputs
            .iter()
            .flat_map(|input| &input.open.generation.summary.intervals);
        let intervals = join_intervals(intervals.copied(), options.slab_spans);
        let generation = writer.finish(intervals, inherited, self.stop)?;
        let purged_before = self.manifest.progress.next_index();
        // Meanwhile only flushes have changed the list, and they append to it.
        self.store.commit(self.installs, |manifest| {
            let listed = generation.map(|generation| Listed {
                generation,
                purged_before,
            });
            manifest.generations.splice(numbers, listed);
        })
    }

    /// Makes at most one slab of a group, and returns it if it has to inherit the keys of the group.
    fn write_slab(
        &self,
        writer: &mut GenerationWriter,
        inputs: &[Input],
        group: &[Member<'_>],
    ) -> Result<Option<u32>> {
        let is_masked = group
            .iter()
            .any(|member| inputs[member.input].masked.contains(&member.number));
        if let ([member], false) = (group, is_masked) {
            return writer.copy(&inputs[member.input].open, member.slab).map(Some);
        }
        let tables = group.iter().map(|member| {
            let input = &inputs[member.input];
            self.visible(&input.open, member.slab, input.purged_before)
        });
        let tables: Vec<(Table, Selection)> = tables.collect::<Result<_>>()?;
        let mut sources: Vec<CopySource<'_>> = tables
            .iter()
            .map(|(table, _)| CopySource::of(table))
            .collect::<Result<_>>()?;
        let mut builder = TableBuilder::default();
        sorted_rows(&tables)?
            .into_iter()
            .for_each(|(table, row)| builder.push_row(&mut sources[table], row));
        if builder.rows() == 0 {
            return Ok(None);
        }
        let has_new_keys = is_masked && writer.pairs.len() < MAX_NEW_PAIRS;
        let number = writer.add(&group[0].slab.tenant, builder, has_new_keys)?;
        Ok((!has_new_keys).then_some(number))
    }
}
