//! A block: the records of consecutive entries in one immutable file. Only its summary stays in memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use quorate_archive::ItemRef;
use quorate_attribute::{Text, Window};
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::archived_file::Access;
use crate::error::Result;
use crate::extent::{Extent, Services};
use crate::files::{FileId, OpenFile, Pinned};
use crate::index::Index;
use crate::page::{CHECKSUM_BYTES, Chunking, HEADER_BYTES, list, unpack, whole};
use crate::part::Part;
use crate::signal::Signal;
use crate::table::Table;
use crate::values::small;

pub(crate) const BLOCK: &[u8; 4] = b"QRGN";
/// The maximum time between the arrivals of any two records of a block.
pub(crate) const MAX_ARRIVAL_MS: u64 = 24 * 60 * 60 * 1_000;
const MINUTE_MS: i64 = 60_000;
/// The range of block sizes for which the index is split into small chunks, so that a lookup in the archive fetches
/// less. Larger blocks don't need small chunks: a lookup reads two frames, and two frames of the usual size are less
/// than a hundredth of such a block.
const SMALL_BLOCK_BYTES: Range<u64> = 64 << 10..16 << 20;
const MALFORMED_SUMMARY: &str = "its summary is malformed, or its checksum is wrong";
/// An empty window, for a `Holding` without a known gap.
pub(crate) const NO_GAP: Window = Window {
    start_ns: 1,
    end_ns: 0,
};

/// A row group, as the directory of its block describes it.
#[derive(Clone)]
pub struct RowGroup {
    pub(crate) tenant: Text,
    pub(crate) extent: Extent,
    pub(crate) offset: u64,
    /// The size of the page with the list of columns.
    pub(crate) list_bytes: usize,
    pub(crate) bytes: usize,
    /// The approximate size without compression.
    pub(crate) plain_bytes: usize,
    /// The checksum of all bytes of the row group. It is verified when the row group is copied.
    pub(crate) checksum: u32,
}

/// Describes the records of one tenant in a block.
pub(crate) struct Holding {
    pub(crate) extent: Extent,
    /// The size of the tenant's row groups.
    pub(crate) bytes: u64,
    pub(crate) services: Services,
    /// A time range that no record overlaps. Only archived blocks record a gap. Without it, one record from a clock
    /// that is ahead would send all reads of recent times to the archive.
    pub(crate) gap: Window,
}

impl Holding {
    fn misses(&self, window: Window) -> bool {
        self.gap.contains(window.start_ns) && self.gap.contains(window.end_ns)
    }

    /// Whether a record may start in the window. Only `false` is certain.
    pub(crate) fn may_start_in(&self, window: Window) -> bool {
        self.extent.start_ns.overlaps(window) && !self.misses(window)
    }

    /// Whether a record may overlap the window. Only `false` is certain.
    pub(crate) fn may_touch(&self, window: Window) -> bool {
        self.extent.distance_ns(window) == 0 && !self.misses(window)
    }
}

/// Consecutive log entries that arrived within the same minute.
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

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Interval> {
        Some(Interval {
            last_index: reader.varint()?,
            last_ms: reader.varint_i64()?,
            records: reader.varint()?,
        })
    }
}

/// Merges adjacent intervals of the same minute, as long as the result has at most `max_records` records. The intervals
/// of parts of the same entry are always merged.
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
    /// An upper bound on the length of the ids in the block's texts. It lets a search skip the index lookups for longer
    /// ids. The bound is computed only for archived blocks, and has the maximum value for all others.
    pub(crate) longest_id: usize,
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
        self.put_after_tenants(&mut out);
        out
    }

    pub(crate) fn put_after_tenants(&self, out: &mut Vec<u8>) {
        put_u64(out, self.intervals.len() as u64);
        for interval in &self.intervals {
            put_u64(out, interval.last_index);
            put_i64(out, interval.last_ms);
            put_u64(out, interval.records);
        }
        self.index.put(out);
        put_u64(out, self.directory_offset);
        put_u64(out, self.directory_bytes as u64);
    }

    /// Where the directory of row groups is in the file.
    pub(crate) fn directory(&self) -> Range<u64> {
        self.directory_offset..self.directory_offset.saturating_add(self.directory_bytes as u64)
    }

    /// Reads the summary from the end of a block's file.
    pub(crate) fn load(file: &OpenFile) -> Result<Summary> {
        let end = file.id.bytes.saturating_sub(4);
        let length = Reader::new(&file.read(end, 4)?)
            .array()
            .map_or(0, u32::from_le_bytes);
        let page = file.read(end.saturating_sub(length.into()), length as usize)?;
        let summary = unpack(page).and_then(|bytes| whole(&bytes, Summary::read));
        summary.ok_or_else(|| file.damaged(MALFORMED_SUMMARY))
    }

    fn read(reader: &mut Reader<'_>) -> Option<Summary> {
        Some(Summary {
            tenants: list(reader, |reader| {
                let tenant = reader.text()?.into();
                let extent = Extent::read(reader)?;
                let bytes = reader.varint()?;
                let services = Services::read(reader)?;
                Some((
                    tenant,
                    Holding {
                        extent,
                        bytes,
                        services,
                        gap: NO_GAP,
                    },
                ))
            })?,
            intervals: list(reader, Interval::read)?,
            index: Index::read(reader)?,
            directory_offset: reader.varint()?,
            directory_bytes: reader.varint_usize()?,
            longest_id: usize::MAX,
        })
    }
}

pub(crate) fn encode_directory(row_groups: &[RowGroup], tenants: &BTreeMap<Text, Holding>) -> Vec<u8> {
    let mut out = Vec::new();
    let tenants: Vec<&Text> = tenants.keys().collect();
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

/// Where the file of a block is.
pub(crate) enum Location {
    Local(Arc<Pinned>),
    Archived(ItemRef, FileId),
}

pub(crate) struct Block {
    pub(crate) location: Location,
    pub(crate) summary: Summary,
    /// The extent of the records of all tenants.
    pub(crate) extent: Extent,
}

impl Block {
    /// Creates a block, or returns `None` if the summary has no tenant.
    pub(crate) fn new(location: Location, summary: Summary) -> Option<Arc<Block>> {
        let extents = summary.tenants.values().map(|holding| holding.extent);
        let extent = extents.reduce(Extent::join)?;
        Some(Arc::new(Block {
            location,
            summary,
            extent,
        }))
    }

    /// Creates a block from a local file, by checking the file's header and reading its summary.
    pub(crate) fn load(file: Arc<Pinned>) -> Result<Arc<Block>> {
        let open = file.open()?;
        file.signal().content(
            BLOCK,
            &open.read(0, HEADER_BYTES + CHECKSUM_BYTES)?,
            file.path.display(),
        )?;
        Block::new(Location::Local(file), Summary::load(&open)?)
            .ok_or_else(|| open.damaged(MALFORMED_SUMMARY))
    }

    pub(crate) fn id(&self) -> FileId {
        match &self.location {
            Location::Local(file) => file.id,
            Location::Archived(_, id) => *id,
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.id().bytes
    }

    /// Returns how snapshots and the archive split the block's file into chunks.
    pub(crate) fn chunking(&self) -> Chunking {
        let row_groups = self.summary.tenants.values().map(|holding| holding.bytes);
        let index_offset = row_groups.fold((HEADER_BYTES + CHECKSUM_BYTES) as u64, u64::saturating_add);
        let bytes = self.bytes();
        let small_from = if SMALL_BLOCK_BYTES.contains(&bytes) {
            index_offset
        } else {
            u64::MAX
        };
        Chunking { bytes, small_from }
    }

    pub(crate) fn local_file(&self) -> Option<&Arc<Pinned>> {
        match &self.location {
            Location::Local(file) => Some(file),
            Location::Archived(..) => None,
        }
    }

    pub(crate) fn open_file(&self, access: &Access) -> Result<OpenFile> {
        match &self.location {
            Location::Local(file) => file.open(),
            Location::Archived(item, id) => {
                let file = access.open(&[(*item, self.chunking())])?.pop();
                Ok(OpenFile::archived(
                    file.expect("the archive has a directory for each item"),
                    *id,
                ))
            }
        }
    }

    pub(crate) fn open(self: &Arc<Self>, signal: &'static Signal, access: &Access) -> Result<OpenBlock> {
        Ok(self.with_file(signal, self.open_file(access)?))
    }

    pub(crate) fn with_file(self: &Arc<Self>, signal: &'static Signal, file: OpenFile) -> OpenBlock {
        OpenBlock {
            signal,
            block: self.clone(),
            file: Arc::new(file),
            row_groups: OnceLock::new(),
        }
    }
}

/// A block whose file can be read.
pub(crate) struct OpenBlock {
    signal: &'static Signal,
    pub(crate) block: Arc<Block>,
    pub(crate) file: Arc<OpenFile>,
    row_groups: OnceLock<Vec<RowGroup>>,
}

impl OpenBlock {
    /// Returns the row groups, which are read from the directory on first use. Fails unless their number equals the
    /// number of row groups in the index. If a record has two copies, the copy that arrived first is in the earlier row
    /// group or row.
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
            self.signal,
            self.file.clone(),
            row_group.offset,
            row_group.list_bytes,
        )
    }
}
