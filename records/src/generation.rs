//! A generation: the spans of consecutive entries in one immutable file. Only its summary stays in memory.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use quorate_span::Text;

use crate::block::{CHECKSUM_BYTES, HEADER_BYTES, content, list, text, unpack, whole};
use crate::error::Result;
use crate::extent::{Extent, Services};
use crate::files::{OpenFile, Pinned};
use crate::index::Index;
use crate::part::Part;
use crate::table::Table;
use crate::values::small;

pub(crate) const GENERATION: &[u8; 4] = b"QRGN";
/// The spans of a generation have arrived within this time.
pub(crate) const MAX_ARRIVAL_MS: u64 = 24 * 60 * 60 * 1_000;
const MINUTE_MS: i64 = 60_000;

/// A slab, as the directory of its generation describes it.
#[derive(Clone)]
pub(crate) struct Slab {
    pub(crate) tenant: Text,
    pub(crate) extent: Extent,
    pub(crate) offset: u64,
    /// Of the block with the list of columns.
    pub(crate) list_bytes: usize,
    pub(crate) bytes: usize,
    /// About what it takes without compression.
    pub(crate) plain_bytes: usize,
    /// Of all its bytes, for when it is copied.
    pub(crate) checksum: u32,
}

/// What a generation holds of one tenant.
pub(crate) struct Holding {
    pub(crate) extent: Extent,
    /// Of its slabs.
    pub(crate) bytes: u64,
    pub(crate) services: Services,
}

/// Consecutive entries that arrived within one minute.
#[derive(Clone, Copy)]
pub(crate) struct Interval {
    pub(crate) last_index: u64,
    pub(crate) last_ms: i64,
    pub(crate) spans: u64,
}

impl Interval {
    pub(crate) fn of(part: &Part) -> Interval {
        Interval {
            last_index: part.arrival.index,
            last_ms: part.arrival.time_ms,
            spans: part.extent.spans,
        }
    }
}

/// Joins neighbours of the same minute, up to `max_spans`. The parts of one entry are always joined.
pub(crate) fn join_intervals(intervals: impl Iterator<Item = Interval>, max_spans: usize) -> Vec<Interval> {
    let mut joined: Vec<Interval> = Vec::new();
    for next in intervals {
        let spans = joined
            .last()
            .map_or(0, |last| last.spans)
            .saturating_add(next.spans);
        let fits = |last: &Interval| {
            last.last_ms / MINUTE_MS == next.last_ms / MINUTE_MS && spans <= max_spans as u64
        };
        match joined.last_mut() {
            Some(last) if last.last_index == next.last_index || fits(last) => {
                *last = Interval { spans, ..next }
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
            put_u64(&mut out, interval.spans);
        }
        self.index.put(&mut out);
        put_u64(&mut out, self.directory_offset);
        put_u64(&mut out, self.directory_bytes as u64);
        out
    }

    fn read(reader: &mut Reader<'_>) -> Option<Summary> {
        Some(Summary {
            tenants: list(reader, |reader| {
                let (tenant, extent, bytes) = (text(reader)?.into(), Extent::read(reader)?, reader.varint()?);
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
                    spans: reader.varint()?,
                })
            })?,
            index: Index::read(reader)?,
            directory_offset: reader.varint()?,
            directory_bytes: reader.varint_usize()?,
        })
    }
}

pub(crate) fn encode_directory(slabs: &[Slab], tenants: &BTreeMap<Text, Holding>) -> Vec<u8> {
    let (mut out, tenants): (_, Vec<&Text>) = (Vec::new(), tenants.keys().collect());
    put_u64(&mut out, slabs.len() as u64);
    for slab in slabs {
        put_u64(
            &mut out,
            tenants.partition_point(|tenant| **tenant < slab.tenant) as u64,
        );
        slab.extent.put(&mut out);
        put_u64(&mut out, slab.offset);
        for number in [
            slab.list_bytes,
            slab.bytes,
            slab.plain_bytes,
            slab.checksum as usize,
        ] {
            put_u64(&mut out, number as u64);
        }
    }
    out
}

pub(crate) struct Generation {
    pub(crate) file: Arc<Pinned>,
    pub(crate) summary: Summary,
    /// Of all tenants.
    pub(crate) extent: Extent,
}

impl Generation {
    /// Reads the summary of a file.
    pub(crate) fn load(file: Arc<Pinned>) -> Result<Arc<Generation>> {
        let open = file.open()?;
        content(
            GENERATION,
            &open.read(0, HEADER_BYTES + CHECKSUM_BYTES)?,
            file.path.display(),
        )?;
        let end = file.id.bytes.saturating_sub(4);
        let length = Reader::new(&open.read(end, 4)?)
            .array()
            .map_or(0, u32::from_le_bytes);
        let block = open.read(end.saturating_sub(length.into()), length as usize)?;
        let summary = unpack(block).and_then(|bytes| whole(&bytes, Summary::read));
        let generation = summary.and_then(|summary| {
            let extent = summary
                .tenants
                .values()
                .map(|holding| holding.extent)
                .reduce(Extent::join)?;
            Some(Arc::new(Generation {
                file,
                summary,
                extent,
            }))
        });
        generation.ok_or_else(|| open.damaged("its summary is malformed, or its checksum is wrong"))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.file.id.bytes
    }

    pub(crate) fn open(self: &Arc<Self>) -> Result<OpenGeneration> {
        Ok(OpenGeneration {
            generation: self.clone(),
            file: Arc::new(self.file.open()?),
            slabs: OnceLock::new(),
        })
    }
}

/// A generation with a file descriptor.
pub(crate) struct OpenGeneration {
    pub(crate) generation: Arc<Generation>,
    pub(crate) file: Arc<OpenFile>,
    slabs: OnceLock<Vec<Slab>>,
}

impl OpenGeneration {
    /// As many as the index knows. Of two copies of a span, the one that came first is in the earlier slab or row.
    pub(crate) fn slabs(&self) -> Result<&[Slab]> {
        if let Some(slabs) = self.slabs.get() {
            return Ok(slabs);
        }
        let summary = &self.generation.summary;
        let tenants: Vec<&Text> = summary.tenants.keys().collect();
        let slab = |reader: &mut Reader<'_>| {
            Some(Slab {
                tenant: Text::clone(tenants.get(reader.varint_usize()?)?),
                extent: Extent::read(reader)?,
                offset: reader.varint()?,
                list_bytes: reader.varint_usize()?,
                bytes: reader.varint_usize()?,
                plain_bytes: reader.varint_usize()?,
                checksum: small(reader)?,
            })
        };
        let block = self
            .file
            .read(summary.directory_offset, summary.directory_bytes)?;
        let slabs: Option<Vec<Slab>> =
            unpack(block).and_then(|bytes| whole(&bytes, |reader| list(reader, slab)));
        match slabs.filter(|slabs| slabs.len() == summary.index.slabs as usize) {
            Some(slabs) => Ok(self.slabs.get_or_init(|| slabs)),
            None => Err(self
                .file
                .damaged("its directory is malformed, or its checksum is wrong")),
        }
    }

    pub(crate) fn table(&self, slab: &Slab) -> Result<Table> {
        Table::in_file(self.file.clone(), slab.offset, slab.list_bytes)
    }
}
