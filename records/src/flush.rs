//! Flushes the head, which holds the records that are only in memory, to blocks on disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_attribute::Text;
use quorate_fault::mutant;

use crate::block::{Block, Interval, MAX_ARRIVAL_MS, join_intervals};
use crate::builder::{CopySource, TableBuilder};
use crate::error::{Result, StoreError};
use crate::fingerprints::{Segment, encode_segment};
use crate::manifest::Listed;
use crate::masks::Masks;
use crate::part::Part;
use crate::store::Store;
use crate::writer::{BlockWriter, sorted_rows};

/// A flush decodes and sorts the records for about this many row groups at once, if they fit into the memory that
/// [`Store::set_sort_bytes`] allows.
const SORTED_ROW_GROUPS: u64 = 64;

impl Store {
    /// Makes all applied entries durable, and returns the index of the last of them. Returns `None` if there was
    /// nothing to do, or if a snapshot was installed meanwhile.
    pub fn flush(&self) -> Result<Option<u64>, StoreError> {
        let _flushing = self.flushing.lock();
        let state = self.state.lock();
        let progress = state.progress.clone();
        let head = state.head.clone();
        let masks = state.masks.clone();
        let Some(position) = progress
            .position
            .filter(|_| progress.position != state.manifest.progress.position)
        else {
            return Ok(None);
        };
        // This clone keeps the manifest's files pinned until the flush ends, so that none of them is unlinked while the
        // state is locked.
        let before = state.manifest.clone();
        let validity = state.fingerprints.validity.clone();
        let mut segments = before.segments.clone();
        let unsaved = state.fingerprints.unsaved(&mut segments);
        let installs = state.installs;
        drop(state);

        let mut parts: Vec<&Part> = head.parts().map(|part| &**part).collect();
        if mutant!("span_flush_drops_last_entry") {
            parts.retain(|part| part.arrival.index != position.index);
        }
        let mut blocks = Vec::new();
        for parts in split_into_blocks(&parts, self.max_block_bytes()) {
            self.write_within_limit(parts, &masks, &mut blocks)?;
        }
        if !unsaved.is_empty() {
            let mut file = self.directory.create()?;
            file.write(&encode_segment(self.signal(), &unsaved))?;
            segments.push(Segment {
                file: self.directory.finish(file)?,
                numbers: validity.numbers.end - unsaved.len() as u64..validity.numbers.end,
            });
        }
        let is_committed = self.commit(installs, |manifest| {
            let purged_before = progress.next_index();
            let listed = blocks.into_iter().map(|block| Listed { block, purged_before });
            manifest.blocks.extend(listed);
            manifest.progress = progress;
            manifest.masks = masks;
            manifest.validity = validity;
            manifest.segments = segments;
        })?;
        Ok(is_committed.then_some(position.index))
    }

    /// Writes parts as one block. If the block exceeds the size limit and has several entries, writes each half of the
    /// entries separately. That is rare: only a large index makes a block larger than its unpacked parts.
    fn write_within_limit(&self, parts: &[&Part], masks: &Masks, out: &mut Vec<Arc<Block>>) -> Result<()> {
        let block = self.write_block(parts, masks)?;
        let entries: Vec<usize> = entries(parts).map(<[_]>::len).collect();
        if entries.len() > 1
            && block
                .as_ref()
                .is_some_and(|new| new.bytes() > self.max_block_bytes())
        {
            let (first, second) = parts.split_at(entries[..entries.len() / 2].iter().sum());
            self.write_within_limit(first, masks, out)?;
            return self.write_within_limit(second, masks, out);
        }
        out.extend(block);
        Ok(())
    }

    fn write_block(&self, parts: &[&Part], masks: &Masks) -> Result<Option<Arc<Block>>> {
        let mut tenants: BTreeMap<&Text, Vec<&Part>> = BTreeMap::new();
        for part in parts {
            tenants.entry(&part.tenant).or_default().push(part);
        }
        let mut writer = BlockWriter::create(&self.directory, self.writes_strings())?;
        let max_records = SORTED_ROW_GROUPS.saturating_mul(self.options.row_group_records as u64);
        for (tenant, parts) in tenants {
            let mut from = 0;
            let mut records = 0;
            let mut bytes = 0;
            for (index, part) in parts.iter().enumerate() {
                records += part.extent.records;
                bytes += part.decoded_bytes;
                if records >= max_records || bytes >= self.sort_bytes() || index + 1 == parts.len() {
                    self.write_row_groups(&mut writer, tenant, &parts[from..=index], masks)?;
                    from = index + 1;
                    records = 0;
                    bytes = 0;
                }
            }
        }
        let intervals = join_intervals(
            parts.iter().map(|part| Interval::of(part)),
            self.options.row_group_records,
        );
        writer.finish(intervals, Vec::new(), &|| false)
    }

    fn write_row_groups(
        &self,
        writer: &mut BlockWriter,
        tenant: &Text,
        parts: &[&Part],
        masks: &Masks,
    ) -> Result<()> {
        let mut tables = Vec::with_capacity(parts.len());
        for part in parts {
            let table = part.table()?;
            let mut selection = vec![true; table.rows];
            masks
                .of(tenant, &part.extent, 0, masks.first_local())
                .keep_visible(&table, &mut selection)?;
            tables.push((table, selection));
        }
        let mut sources: Vec<CopySource<'_>> = tables
            .iter()
            .map(|(table, _)| CopySource::of(table))
            .collect::<Result<_>>()?;
        let mut builder = TableBuilder::new(self.signal());
        for (table, row) in sorted_rows(self.signal().order, &tables)? {
            builder.push_row(&mut sources[table], row);
            if builder.rows() >= self.options.row_group_records
                || builder.bytes >= self.options.row_group_bytes
            {
                writer.add(
                    tenant,
                    std::mem::replace(&mut builder, TableBuilder::new(self.signal())),
                    true,
                )?;
                sources.iter_mut().for_each(CopySource::forget);
            }
        }
        if builder.rows() > 0 {
            writer.add(tenant, builder, true)?;
        }
        Ok(())
    }
}

fn entries<'a, 'b>(parts: &'a [&'b Part]) -> impl Iterator<Item = &'a [&'b Part]> {
    parts.chunk_by(|one, next| one.arrival.index == next.arrival.index)
}

/// Splits parts at the boundaries of entries, so that each piece has at most `max_bytes` and spans at most one day of
/// arrivals. An entry that is larger than `max_bytes` becomes a piece of its own.
fn split_into_blocks<'a, 'b>(parts: &'a [&'b Part], max_bytes: u64) -> Vec<&'a [&'b Part]> {
    let mut pieces = Vec::new();
    let mut from = 0;
    let mut to = 0;
    let mut bytes = 0;
    for entry in entries(parts) {
        let entry_bytes: u64 = entry.iter().map(|part| part.plain_bytes).sum();
        let is_late = entry[0].arrival.time_ms.abs_diff(parts[from].arrival.time_ms) > MAX_ARRIVAL_MS;
        if to > from && (is_late || bytes + entry_bytes > max_bytes) {
            pieces.push(&parts[from..to]);
            from = to;
            bytes = 0;
        }
        to += entry.len();
        bytes += entry_bytes;
    }
    pieces.extend((to > from).then(|| &parts[from..to]));
    pieces
}
