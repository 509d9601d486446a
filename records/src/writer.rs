//! Writes a generation.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_span::Text;

use crate::block::{Packer, header, seal};
use crate::builder::TableBuilder;
use crate::error::Result;
use crate::extent::{Extent, Services};
use crate::files::{Directory, NewFile};
use crate::generation::{
    GENERATION, Generation, Holding, Interval, OpenGeneration, Slab, Summary, encode_directory,
};
use crate::index::{Inherited, Pair, keys_of, write_index};
use crate::select::{Selection, selected};
use crate::table::Table;

/// The table and row of each selected span, by the start of its trace, its trace and its own start. Spans that are equal
/// in these keep their order.
pub(crate) fn sorted_rows(tables: &[(Table, Selection)]) -> Result<Vec<(usize, usize)>> {
    let mut rows: Vec<(u128, u64, u32, u32)> = Vec::new();
    for (number, (table, selection)) in tables.iter().enumerate() {
        let starts = table.starts()?;
        for run in table.runs()? {
            let selected = selected(&selection[run.rows.clone()]).map(|row| run.rows.start + row);
            rows.extend(selected.map(|row| (run.trace_id, starts[row], number as u32, row as u32)));
        }
    }
    rows.sort_unstable();
    let mut traces: Vec<_> = rows.chunk_by(|one, next| one.0 == next.0).collect();
    traces.sort_by_cached_key(|trace| trace[0].1);
    Ok(traces
        .into_iter()
        .flatten()
        .map(|(.., table, row)| (*table as usize, *row as usize))
        .collect())
}

pub(crate) struct GenerationWriter {
    directory: Arc<Directory>,
    out: NewFile,
    packer: Packer,
    slabs: Vec<Slab>,
    tenants: BTreeMap<Text, Holding>,
    /// The keys of the slabs that inherit none.
    pub(crate) pairs: Vec<Pair>,
}

impl GenerationWriter {
    pub(crate) fn create(directory: &Arc<Directory>) -> Result<GenerationWriter> {
        let mut out = directory.create()?;
        out.write(&seal(header(GENERATION)))?;
        Ok(GenerationWriter {
            directory: directory.clone(),
            out,
            packer: Packer::new(),
            slabs: Vec::new(),
            tenants: BTreeMap::new(),
            pairs: Vec::new(),
        })
    }

    /// Adds a slab of at least one row, and returns its number. Without `index`, it has to inherit its keys.
    pub(crate) fn add(&mut self, tenant: &Text, builder: TableBuilder, index: bool) -> Result<u32> {
        let (plain_bytes, encoded) = (builder.bytes, builder.finish());
        let table = Table::in_memory(&encoded.inline().into(), None)?;
        if index {
            let number = self.slabs.len() as u32;
            self.pairs
                .extend(keys_of(&table)?.into_iter().map(|key| (key, number)));
        }
        let (mut bytes, blocks) = encoded.blocks(&mut self.packer);
        let list_bytes = bytes.len();
        bytes.extend(blocks);
        let slab = Slab {
            tenant: tenant.clone(),
            extent: Extent::of(&table)?,
            offset: self.out.bytes,
            list_bytes,
            bytes: bytes.len(),
            plain_bytes,
            checksum: crc32c::crc32c(&bytes),
        };
        self.append(slab, &bytes, &table)
    }

    /// Adds a slab of another generation as it is, and returns its number. It has to inherit its keys.
    pub(crate) fn copy(&mut self, from: &OpenGeneration, slab: &Slab) -> Result<u32> {
        let bytes = from.file.read(slab.offset, slab.bytes)?;
        if crc32c::crc32c(&bytes) != slab.checksum {
            return Err(from.file.damaged("the checksum of a slab is wrong"));
        }
        let offset = self.out.bytes;
        self.append(
            Slab {
                offset,
                ..slab.clone()
            },
            &bytes,
            &from.table(slab)?,
        )
    }

    fn append(&mut self, slab: Slab, bytes: &[u8], table: &Table) -> Result<u32> {
        self.out.write(bytes)?;
        let mut holding = Holding {
            extent: slab.extent,
            bytes: bytes.len() as u64,
            services: Services::of(table)?,
        };
        if let Some(before) = self.tenants.get(&slab.tenant) {
            holding.extent = holding.extent.join(before.extent);
            holding.bytes += before.bytes;
            holding.services = holding.services.join(&before.services);
        }
        self.tenants.insert(slab.tenant.clone(), holding);
        self.slabs.push(slab);
        Ok(self.slabs.len() as u32 - 1)
    }

    /// Syncs the file. `None` if it has no span.
    pub(crate) fn finish(
        mut self,
        mut intervals: Vec<Interval>,
        inherited: Vec<Inherited>,
        stop: &dyn Fn() -> bool,
    ) -> Result<Option<Arc<Generation>>> {
        let Some(first_index) = self.slabs.iter().map(|slab| slab.extent.index.min).min() else {
            return Ok(None);
        };
        intervals.retain(|interval| interval.last_index >= first_index);
        let index = write_index(
            &mut self.out,
            self.slabs.len() as u32,
            self.pairs,
            inherited,
            stop,
        )?;
        let directory = self.packer.pack(&encode_directory(&self.slabs, &self.tenants));
        let summary = Summary {
            tenants: self.tenants,
            intervals,
            index,
            directory_offset: self.out.bytes,
            directory_bytes: directory.len(),
        };
        let summary = self.packer.pack(&summary.encode());
        self.out.write(&directory)?;
        self.out.write(&summary)?;
        self.out.write(&(summary.len() as u32).to_le_bytes())?;
        Generation::load(self.directory.finish(self.out)?).map(Some)
    }
}
