//! A replica's state of the archive. Only Raft entries change this state, so it is the same on all replicas.

use std::ops::Range;
use std::sync::Arc;

use quorate_archive::ItemRef;
use quorate_attribute::Window;
use quorate_series::show_time_ms;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::block::{Block, Holding, Interval, Location, Summary};
use crate::extent::{Extent, Services};
use crate::files::FileId;
use crate::index::Index;
use crate::page::{list, option, put_option, put_range, range};

/// A block in the archive.
#[derive(Clone)]
pub(crate) struct Item {
    pub(crate) reference: ItemRef,
    /// The block. To save memory, its summary lists no services and only a few intervals.
    pub(crate) block: Arc<Block>,
    /// The range of log entries that the item covers. If the block has records of earlier entries, they are hidden.
    pub(crate) entries: Range<u64>,
    /// The item no longer contains any record that was deleted by an entry before this log index.
    pub(crate) purged_before: u64,
}

/// The entry with which the latest backup began. It is kept as long as the drafts of that backup can still be listed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Opening {
    pub(crate) index: u64,
    pub(crate) time_ms: i64,
    /// Whether the backup has listed items. If it has more to list, those entries follow almost immediately.
    pub(crate) has_listed: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Archived {
    pub(crate) opening: Option<Opening>,
    /// The replica's own records of entries before this index are hidden. These records are in the archive, unless the
    /// disk limit has deleted them.
    pub(crate) first_local: u64,
    /// The items, in the order of their entries.
    pub(crate) items: Vec<Item>,
}

impl Archived {
    pub(crate) fn is_used(&self) -> bool {
        self.opening.is_some() || self.first_local > 0
    }

    pub(crate) fn references(&self) -> impl Iterator<Item = &ItemRef> {
        self.items.iter().map(|item| &item.reference)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        put_option(out, self.opening, |out, opening| {
            put_u64(out, opening.index);
            put_i64(out, opening.time_ms);
            out.push(opening.has_listed.into());
        });
        put_u64(out, self.first_local);
        put_u64(out, self.items.len() as u64);
        for item in &self.items {
            item.reference.encode(out);
            put_range(out, &item.entries);
            put_u64(out, item.purged_before);
            put_outline(out, item.block.id(), &item.block.summary);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Archived> {
        Some(Archived {
            opening: option(reader, |reader| {
                let index = reader.varint()?;
                let time_ms = reader.varint_i64()?;
                let has_listed = reader.u8().filter(|flag| *flag <= 1)? == 1;
                Some(Opening {
                    index,
                    time_ms,
                    has_listed,
                })
            })?,
            first_local: reader.varint()?,
            items: list(reader, |reader| {
                let reference = ItemRef::decode(reader)?;
                let entries = range(reader)?;
                let purged_before = reader.varint()?;
                let (file, summary) = outline(reader)?;
                Some(Item {
                    reference,
                    block: Block::new(Location::Archived(reference, file), summary)?,
                    entries,
                    purged_before,
                })
            })?,
        })
    }
}

/// Returns a name, for use in messages, for the records that arrived between these times.
pub(crate) fn name_of_arrivals(first_ms: i64, last_ms: i64) -> String {
    format!(
        "the arrivals from {} to {}",
        show_time_ms(first_ms),
        show_time_ms(last_ms)
    )
}

/// Appends the outline of an archived block, which is the part that stays in memory.
pub(crate) fn put_outline(out: &mut Vec<u8>, file: FileId, summary: &Summary) {
    file.put(out);
    put_u64(out, summary.tenants.len() as u64);
    for (tenant, holding) in &summary.tenants {
        put_bytes(out, tenant.as_bytes());
        holding.extent.put(out);
        for number in [holding.bytes, holding.gap.start_ns, holding.gap.end_ns] {
            put_u64(out, number);
        }
    }
    summary.put_after_tenants(out);
    put_u64(out, summary.longest_id as u64);
}

/// The maximum size of a block's file that is accepted when decoding. No real block is this large. The bound keeps a
/// malformed size from causing a huge allocation.
const MAX_FILE_BYTES: u64 = 1 << 40;

pub(crate) fn outline(reader: &mut Reader<'_>) -> Option<(FileId, Summary)> {
    let file = FileId::read(reader).filter(|file| file.bytes <= MAX_FILE_BYTES)?;
    let summary = Summary {
        tenants: list(reader, |reader| {
            let tenant = reader.text()?.into();
            let extent = Extent::read(reader)?;
            let bytes = reader.varint()?;
            let start_ns = reader.varint()?;
            let end_ns = reader.varint()?;
            let holding = Holding {
                extent,
                bytes,
                services: Services(None),
                gap: Window { start_ns, end_ns },
            };
            Some((tenant, holding))
        })?,
        intervals: list(reader, Interval::read)?,
        index: Index::read(reader)?,
        directory_offset: reader.varint()?,
        directory_bytes: reader.varint_usize()?,
        longest_id: reader.varint_usize()?,
    };
    (!summary.tenants.is_empty()).then_some((file, summary))
}
