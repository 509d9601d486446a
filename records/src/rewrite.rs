//! Copies the visible records of some blocks into a new one, for compaction and for the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_attribute::Text;

use crate::block::{Block, OpenBlock, RowGroup, join_intervals};
use crate::builder::{CopySource, TableBuilder};
use crate::error::{Result, StoreError};
use crate::index::{Inherited, lookup_of};
use crate::masks::{Mask, Masks};
use crate::select::Selection;
use crate::store::Store;
use crate::table::Table;
use crate::writer::{BlockWriter, sorted_rows};

/// The maximum number of index pairs that a rewrite recomputes. This many pairs take 32 MiB.
///
/// Until the limit is reached, the keys of a row group that loses records are recomputed. Later row groups inherit
/// their old keys, including those of the erased records. That is acceptable, because a key is only a hash of 24 bits,
/// and so reveals almost nothing about an erased record.
const MAX_NEW_PAIRS: usize = 4 << 20;

/// A block that is being rewritten.
pub(crate) struct Input {
    open: OpenBlock,
    /// The numbers of the block's row groups that have hidden records.
    masked: BTreeSet<usize>,
    purged_before: u64,
    /// The block's records of entries before this index are left out.
    first_index: u64,
}

impl Input {
    pub(crate) fn has_hidden_records(&self) -> bool {
        !self.masked.is_empty()
    }
}

/// A row group of an input.
struct Member<'a> {
    input: usize,
    number: usize,
    row_group: &'a RowGroup,
}

pub(crate) struct Rewriter<'a> {
    pub(crate) store: &'a Store,
    /// The durable masks.
    pub(crate) masks: &'a Masks,
    pub(crate) stop: &'a dyn Fn() -> bool,
}

impl Rewriter<'_> {
    /// Opens a local block, and finds its hidden records. Records of entries before `first_index` count as hidden.
    pub(crate) fn open(&self, block: &Arc<Block>, purged_before: u64, first_index: u64) -> Result<Input> {
        let signal = self.store.signal();
        let masks = self.masks;
        let mut input = Input {
            open: block.open(signal, &self.store.access())?,
            masked: BTreeSet::new(),
            purged_before,
            first_index,
        };
        let row_groups = input.open.row_groups()?;
        let index = block.summary.index;
        let is_expired = |number: &usize| {
            let RowGroup { tenant, extent, .. } = &row_groups[*number];
            extent.index.min < masks.first_visible(tenant).max(first_index)
        };
        let mut masked: BTreeSet<usize> = (0..row_groups.len()).filter(is_expired).collect();
        let mut suspects = BTreeSet::new();
        for deletion in masks
            .deletions
            .iter()
            .filter(|deletion| deletion.may_hide_in(block, purged_before))
        {
            suspects.extend(index.row_groups_for(&input.open.file, &lookup_of(signal, &deletion.filter))?);
        }
        for number in suspects.into_iter().map(|number| number as usize) {
            StoreError::unless(self.stop)?;
            let row_group = &row_groups[number];
            if !masked.contains(&number)
                && !self.mask(&input, row_group).is_empty()
                && self.visible(&input, row_group)?.1.contains(&false)
            {
                masked.insert(number);
            }
        }
        input.masked = masked;
        Ok(input)
    }

    fn mask(&self, input: &Input, RowGroup { tenant, extent, .. }: &RowGroup) -> Mask<'_> {
        self.masks
            .of(tenant, extent, input.purged_before, input.first_index)
    }

    fn visible(&self, input: &Input, row_group: &RowGroup) -> Result<(Table, Selection)> {
        let table = input.open.table(row_group)?;
        let mask = self.mask(input, row_group);
        let mut selection = vec![true; table.rows];
        if mask.deletions.is_empty() || !quorate_fault::mutant!("span_deletion_lost_in_compaction") {
            mask.keep_visible(&table, &mut selection)?;
        }
        Ok((table, selection))
    }

    /// Writes one block with the visible records of consecutive blocks. Returns `None` if they have no visible records.
    /// The file is removed when the block is dropped, unless a manifest names it.
    pub(crate) fn write(&self, inputs: &[Input]) -> Result<Option<Arc<Block>>> {
        let options = &self.store.options;
        let mut tenants: BTreeMap<&Text, Vec<Member<'_>>> = BTreeMap::new();
        for (
            input,
            Input {
                open, first_index, ..
            },
        ) in inputs.iter().enumerate()
        {
            for (number, row_group) in open.row_groups()?.iter().enumerate() {
                if !self
                    .masks
                    .hides_all(&row_group.tenant, &row_group.extent, *first_index)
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
        let mut writer = BlockWriter::create(&self.store.directory, self.store.writes_strings())?;
        for mut members in tenants.values().map(Vec::as_slice) {
            while !members.is_empty() {
                StoreError::unless(self.stop)?;
                let mut records = 0;
                let mut bytes = 0;
                let fitting = members.iter().take_while(|Member { row_group, .. }| {
                    records += row_group.extent.records;
                    bytes += row_group.plain_bytes;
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
        writer.finish(intervals, inherited, self.stop)
    }

    /// Merges the row groups in `group` into one, or into none if no record is left. Returns the number of the new row
    /// group if it has to inherit the index keys of the old ones.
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
        let tables = group
            .iter()
            .map(|member| self.visible(&inputs[member.input], member.row_group));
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
