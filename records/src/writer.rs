//! Writes a block.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_attribute::Text;

use crate::block::{BLOCK, Block, Holding, Interval, NO_GAP, OpenBlock, RowGroup, Summary, encode_directory};
use crate::builder::TableBuilder;
use crate::dictionary::plane_starts;
use crate::error::Result;
use crate::extent::{Extent, Services};
use crate::files::{Directory, NewFile};
use crate::index::{Inherited, Pair, keys_of, write_index};
use crate::page::{Packer, ZSTD_LEVEL, seal};
use crate::select::{Selection, selected};
use crate::signal::{Order, Signal};
use crate::table::Table;
use crate::text::GroupTexts;

/// If a row group's templates take at most this many bytes, they are compressed at a slower zstd level, because the
/// cost per row is still small.
const FEW_TEMPLATE_BYTES: usize = 256 << 10;
const FEW_TEMPLATES_LEVEL: i32 = 6;

/// Returns the index of the table and the row of each selected record, sorted by run in the given `order`, and within a
/// run by start. The sort is stable.
pub(crate) fn sorted_rows(order: Order, tables: &[(Table, Selection)]) -> Result<Vec<(usize, usize)>> {
    let mut rows: Vec<(u128, u64, u32, u32)> = Vec::new();
    for (number, (table, selection)) in tables.iter().enumerate() {
        let starts = table.starts()?;
        for run in table.runs()? {
            let selected = selected(&selection[run.rows.clone()]).map(|row| run.rows.start + row);
            rows.extend(selected.map(|row| (run.key, starts[row], number as u32, row as u32)));
        }
    }
    rows.sort_unstable();
    let mut runs: Vec<_> = rows.chunk_by(|one, next| one.0 == next.0).collect();
    if order == Order::Start {
        runs.sort_by_cached_key(|run| run[0].1);
    }
    Ok(runs
        .into_iter()
        .flatten()
        .map(|(.., table, row)| (*table as usize, *row as usize))
        .collect())
}

/// Compresses a piece of a column, with settings that suit a row group that has texts.
fn pack_beside_texts(
    packer: &mut Packer,
    signal: &Signal,
    texts: &GroupTexts,
    (column, which): (usize, usize),
    piece: &[u8],
) -> Vec<u8> {
    if column == signal.variable_column() {
        packer.pack_with(piece, &texts.variable_pieces[which].starts, ZSTD_LEVEL)
    } else if which == 0 && signal.is_dictionary(column) {
        packer.pack_with(piece, &plane_starts(piece), ZSTD_LEVEL)
    } else if column == signal.template_column() && piece.len() <= FEW_TEMPLATE_BYTES {
        packer.pack_with(piece, &[], FEW_TEMPLATES_LEVEL)
    } else {
        packer.pack(piece)
    }
}

pub(crate) struct BlockWriter {
    directory: Arc<Directory>,
    out: NewFile,
    packer: Packer,
    writes_strings: bool,
    row_groups: Vec<RowGroup>,
    tenants: BTreeMap<Text, Holding>,
    /// The index keys of the row groups that don't inherit their keys from another block.
    pub(crate) pairs: Vec<Pair>,
}

impl BlockWriter {
    pub(crate) fn create(directory: &Arc<Directory>, writes_strings: bool) -> Result<BlockWriter> {
        let mut out = directory.create()?;
        out.write(&seal(directory.signal.header(BLOCK)))?;
        Ok(BlockWriter {
            directory: directory.clone(),
            out,
            packer: Packer::new(),
            writes_strings,
            row_groups: Vec::new(),
            tenants: BTreeMap::new(),
            pairs: Vec::new(),
        })
    }

    /// Adds a row group of at least one row, and returns its number. If `index` is false, the row group's index keys
    /// are not computed, and it has to inherit them from the blocks that are being rewritten.
    pub(crate) fn add(&mut self, tenant: &Text, builder: TableBuilder, index: bool) -> Result<u32> {
        let signal = self.directory.signal;
        let built_bytes = builder.bytes;
        let (encoded, texts) = builder.finish_row_group(self.writes_strings);
        let plain_bytes = built_bytes + texts.as_ref().map_or(0, |texts| texts.added_bytes);
        let table = Table::in_memory(signal, &encoded.inline().into(), None)?;
        if index {
            let number = self.row_groups.len() as u32;
            let mut keys = keys_of(&table, texts.as_ref().map(GroupTexts::texts))?;
            keys.sort_unstable();
            keys.dedup();
            self.pairs.extend(keys.into_iter().map(|key| (key, number)));
        }
        let (mut bytes, pages) = encoded.pages(&mut self.packer, |packer, piece_index, piece| match &texts {
            Some(texts) => pack_beside_texts(packer, signal, texts, piece_index, piece),
            None => packer.pack(piece),
        });
        let list_bytes = bytes.len();
        bytes.extend(pages);
        let row_group = RowGroup {
            tenant: tenant.clone(),
            extent: Extent::of(&table)?,
            offset: self.out.bytes,
            list_bytes,
            bytes: bytes.len(),
            plain_bytes,
            checksum: crc32c::crc32c(&bytes),
        };
        self.append(row_group, &bytes, &table)
    }

    /// Copies a row group of another block unchanged, and returns its number. The row group has to inherit its index
    /// keys.
    pub(crate) fn copy(&mut self, from: &OpenBlock, row_group: &RowGroup) -> Result<u32> {
        let bytes = from.file.read(row_group.offset, row_group.bytes)?;
        if crc32c::crc32c(&bytes) != row_group.checksum {
            return Err(from.file.damaged("the checksum of a row group is wrong"));
        }
        let offset = self.out.bytes;
        self.append(
            RowGroup {
                offset,
                ..row_group.clone()
            },
            &bytes,
            &from.table(row_group)?,
        )
    }

    fn append(&mut self, row_group: RowGroup, bytes: &[u8], table: &Table) -> Result<u32> {
        self.out.write(bytes)?;
        let mut holding = Holding {
            extent: row_group.extent,
            bytes: bytes.len() as u64,
            services: Services::of(table)?,
            gap: NO_GAP,
        };
        if let Some(before) = self.tenants.get(&row_group.tenant) {
            holding.extent = holding.extent.join(before.extent);
            holding.bytes += before.bytes;
            holding.services = holding.services.join(&before.services);
        }
        self.tenants.insert(row_group.tenant.clone(), holding);
        self.row_groups.push(row_group);
        Ok(self.row_groups.len() as u32 - 1)
    }

    /// Finishes and syncs the file, and returns the block, or `None` if it has no records.
    pub(crate) fn finish(
        mut self,
        mut intervals: Vec<Interval>,
        inherited: Vec<Inherited>,
        stop: &dyn Fn() -> bool,
    ) -> Result<Option<Arc<Block>>> {
        let Some(first_index) = self
            .row_groups
            .iter()
            .map(|row_group| row_group.extent.index.min)
            .min()
        else {
            return Ok(None);
        };
        intervals.retain(|interval| interval.last_index >= first_index);
        let index = write_index(
            &mut self.out,
            self.row_groups.len() as u32,
            self.pairs,
            inherited,
            stop,
        )?;
        let directory = self
            .packer
            .pack(&encode_directory(&self.row_groups, &self.tenants));
        let summary = Summary {
            tenants: self.tenants,
            intervals,
            index,
            directory_offset: self.out.bytes,
            directory_bytes: directory.len(),
            longest_id: usize::MAX,
        };
        let summary = self.packer.pack(&summary.encode());
        self.out.write(&directory)?;
        self.out.write(&summary)?;
        self.out.write(&(summary.len() as u32).to_le_bytes())?;
        Block::load(self.directory.finish(self.out)?).map(Some)
    }
}
