//! A block: the records of consecutive entries in one immutable file. Only its summary stays in memory.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use quorate_span::Text;

use crate::error::Result;
use crate::extent::{Extent, Services};
use crate::files::{OpenFile, Pinned};
use crate::index::Index;
use crate::page::{CHECKSUM_BYTES, HEADER_BYTES, list, unpack, whole};
use crate::part::Part;
use crate::table::Table;
use crate::values::small;

pub(crate) const BLOCK: &[u8; 4] = b"QRGN";
/// The records of a block have arrived within this time.
pub(crate) const MAX_ARRIVAL_MS: u64 = 24 * 60 * 60 * 1_000;
const MINUTE_MS: i64 = 60_000;

/// A row group, as the directory of its block describes it.
#[derive(Clone)]
pub struct RowGroup {
    pub(crate) tenant: Text,
    pub(crate) extent: Extent,
    pub(crate) offset: u64,
    /// Of the page with the list of columns.
    pub(crate) list_bytes: usize,
    pub(crate) bytes: usize,
    /// About what it takes without compression.
    pub(crate) plain_bytes: usize,
    /// Of all its bytes, for when it is copied.
    pub(crate) checksum: u32,
}

/// What a block holds of one tenant.
pub(crate) struct Holding {
    pub(crate) extent: Extent,
    /// Of its row groups.
    pub(crate) bytes: u64,
    pub(crate) services: Services,
}

/// Consecutive entries that arrived within one minute.
#[derive(Clone, Copy)]
pub(crate) struct Interval {
    pub(crate) last_index: u64,
    pub(crate) last_ms: i64,
    pub(crate) records: u64,
}

impl Interval {
    pub(crate) fn of(part: &Part) -> Interval {
        Interval {
            last_index: part.arrival.index,
            last_ms: part.arrival.time_ms,
            records: part.extent.records,
        }
    }
}

/// Joins neighbours of the same minute, up to `max_records`. The parts of one entry are always joined.
pub(crate) fn join_intervals(intervals: impl Iterator<Item = Interval>, max_records: usize) -> Vec<Interval> {
    let mut joined: Vec<Interval> = Vec::new();
    for next in intervals {
        let records = joined
            .last()
            .map_or(0, |last| last.records)
            .saturating_add(next.records);
        let fits = |last: &Interval| {
            last.last_ms / MINUTE_MS == next.last_ms / MINUTE_MS && records <= max_records as u64
        };
        match joined.last_mut() {
            Some(last) if last.last_index == next.last_index || fits(last) => {
                *last = Interval { records, ..next }
            }
            _ => joined.push(next),
        }
    }
    joined
}

pub(crate) struct Summary {
    pub(crate) tenants: BTreeMap<Text, Holding>,
    pub(crate) intervals: Vec<Interval>,
    pub(crate) index: Index,
    pub(crate) directory_offset: u64,
    pub(crate) directory_bytes: usize,
}

impl Summary {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_u64(&mut out, self.tenants.len() as u64);
        for (tenant, holding) in &self.tenants {
            put_bytes(&mut out, tenant.as_bytes());
            holding.extent.put(&mut out);
            put_u64(&mut out, holding.bytes);
            holding.services.put(&mut out);
        }
        put_u64(&mut out, self.intervals.len() as u64);
        for interval in &self.intervals {
            put_u64(&mut out, interval.last_index);
            put_i64(&mut out, interval.last_ms);
            put_u64(&mut out, interval.records);
        }
        self.index.put(&mut out);
        put_u64(&mut out, self.directory_offset);
        put_u64(&mut out, self.directory_bytes as u64);
        out
    }

    fn read(reader: &mut Reader<'_>) -> Option<Summary> {
        Some(Summary {
            tenants: list(reader, |reader| {
                let (tenant, extent, bytes) =
                    (reader.text()?.into(), Extent::read(reader)?, reader.varint()?);
                let services = Services::read(reader)?;
                Some((
                    tenant,
                    Holding {
                        extent,
                        bytes,
                        services,
                    },
                ))
            })?,
            intervals: list(reader, |reader| {
                Some(Interval {
                    last_index: reader.varint()?,
                    last_ms: reader.varint_i64()?,
                    records: reader.varint()?,
                })
            })?,
            index: Index::read(reader)?,
            directory_offset: reader.varint()?,
            directory_bytes: reader.varint_usize()?,
        })
    }
}

pub(crate) fn encode_directory(row_groups: &[RowGroup], tenants: &BTreeMap<Text, Holding>) -> Vec<u8> {
    let (mut out, tenants): (_, Vec<&Text>) = (Vec::new(), tenants.keys().collect());
    put_u64(&mut out, row_groups.len() as u64);
    for row_group in row_groups {
        put_u64(
            &mut out,
            tenants.partition_point(|tenant| **tenant < row_group.tenant) as u64,
        );
        row_group.extent.put(&mut out);
        put_u64(&mut out, row_group.offset);
        for number in [
            row_group.list_bytes,
            row_group.bytes,
            row_group.plain_bytes,
            row_group.checksum as usize,
        ] {
            put_u64(&mut out, number as u64);
        }
    }
    out
}

pub(crate) struct Block {
    pub(crate) file: Arc<Pinned>,
    pub(crate) summary: Summary,
    /// Of all tenants.
    pub(crate) extent: Extent,
}

impl Block {
    /// Reads the summary of a file.
    pub(crate) fn load(file: Arc<Pinned>) -> Result<Arc<Block>> {
        let open = file.open()?;
        file.signal().content(
            BLOCK,
            &open.read(0, HEADER_BYTES + CHECKSUM_BYTES)?,
            file.path.display(),
        )?;
        let end = file.id.bytes.saturating_sub(4);
        let length = Reader::new(&open.read(end, 4)?)
            .array()
            .map_or(0, u32::from_le_bytes);
        let page = open.read(end.saturating_sub(length.into()), length as usize)?;
        let summary = unpack(page).and_then(|bytes| whole(&bytes, Summary::read));
        let block = summary.and_then(|summary| {
            let extent = summary
                .tenants
                .values()
                .map(|holding| holding.extent)
                .reduce(Extent::join)?;
            Some(Arc::new(Block {
                file,
                summary,
                extent,
            }))
        });
        block.ok_or_else(|| open.damaged("its summary is malformed, or its checksum is wrong"))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.file.id.bytes
    }

    pub(crate) fn open(self: &Arc<Self>) -> Result<OpenBlock> {
        Ok(OpenBlock {
            block: self.clone(),
            file: Arc::new(self.file.open()?),
            row_groups: OnceLock::new(),
        })
    }
}

/// A block with a file descriptor.
pub(crate) struct OpenBlock {
    pub(crate) block: Arc<Block>,
    pub(crate) file: Arc<OpenFile>,
    row_groups: OnceLock<Vec<RowGroup>>,
}

impl OpenBlock {
    /// As many as the index knows. Of two copies of a record, the one that came first is in the earlier row group or row.
    pub(crate) fn row_groups(&self) -> Result<&[RowGroup]> {
        if let Some(row_groups) = self.row_groups.get() {
            return Ok(row_groups);
        }
        let summary = &self.block.summary;
        let tenants: Vec<&Text> = summary.tenants.keys().collect();
        let row_group = |reader: &mut Reader<'_>| {
            Some(RowGroup {
                tenant: Text::clone(tenants.get(reader.varint_usize()?)?),
                extent: Extent::read(reader)?,
                offset: reader.varint()?,
                list_bytes: reader.varint_usize()?,
                bytes: reader.varint_usize()?,
                plain_bytes: reader.varint_usize()?,
                checksum: small(reader)?,
            })
        };
        let page = self
            .file
            .read(summary.directory_offset, summary.directory_bytes)?;
        let row_groups: Option<Vec<RowGroup>> =
            unpack(page).and_then(|bytes| whole(&bytes, |reader| list(reader, row_group)));
        match row_groups.filter(|row_groups| row_groups.len() == summary.index.row_groups as usize) {
            Some(row_groups) => Ok(self.row_groups.get_or_init(|| row_groups)),
            None => Err(self
                .file
                .damaged("its directory is malformed, or its checksum is wrong")),
        }
    }

    pub(crate) fn table(&self, row_group: &RowGroup) -> Result<Table> {
        Table::in_file(
            self.block.file.signal(),
            self.file.clone(),
            row_group.offset,
            row_group.list_bytes,
        )
    }
}
