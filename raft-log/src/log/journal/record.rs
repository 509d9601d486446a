//! A record of the journal: one batch of the log writer, as steps.

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::log::device::{DeviceOp, StoredVote};
use crate::log::record::{EntryKind, Record};
use crate::log::rocks::damaged;
use crate::position::{LogKey, LogPosition};

const VERSION: u8 = 1;
/// Entries of at least this size are compressed. Smaller entries mostly hold samples, which hardly compress. Larger
/// ones mostly hold labels, which compress to a fifth of their size.
const PACK_FROM_BYTES: usize = 4 << 10;

/// A change of one log. Variants are stored by position, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    /// An entry, whose bytes follow the step.
    Entry {
        index: u64,
        bytes: u32,
    },
    Vote(StoredVote),
    Committed(Option<LogPosition>),
    Truncate(u64),
    Purge(LogPosition),
    Erase,
}

#[derive(Serialize, Deserialize)]
struct EntryHead {
    position: LogPosition,
    kind: EntryKind,
    is_packed: bool,
}

/// Encodes records, and reuses its buffers.
pub(super) struct Encoder {
    record: Vec<u8>,
    head: Vec<u8>,
    packed: Vec<u8>,
    snappy: snap::raw::Encoder,
}

impl Encoder {
    pub(super) fn new() -> Encoder {
        Encoder {
            record: Vec::new(),
            head: Vec::new(),
            packed: Vec::new(),
            snappy: snap::raw::Encoder::new(),
        }
    }

    /// Encodes all operations except riders as one record. Returns `None` if there are only riders.
    pub(super) fn encode(&mut self, ops: &[DeviceOp]) -> io::Result<Option<&[u8]>> {
        self.record.clear();
        self.record.push(VERSION);
        for op in ops {
            let (log, step) = match op {
                DeviceOp::Append(log, entries) => {
                    entries.iter().try_for_each(|entry| self.entry(*log, entry))?;
                    continue;
                }
                DeviceOp::Vote(log, vote) => (log, Step::Vote(*vote)),
                DeviceOp::Committed(log, at) => (log, Step::Committed(*at)),
                DeviceOp::Truncate(log, from) => (log, Step::Truncate(*from)),
                DeviceOp::Purge(log, _, upto) => (log, Step::Purge(*upto)),
                DeviceOp::Erase(log) => (log, Step::Erase),
                DeviceOp::Rider(_) => continue,
            };
            put(&mut self.record, &(log, step))?;
        }
        Ok((self.record.len() > 1).then_some(&self.record))
    }

    /// Appends an entry to the record. An entry has a checksum of its own, because it is read without the rest of its
    /// record.
    fn entry(&mut self, log: LogKey, entry: &Record) -> io::Result<()> {
        let mut payload = &entry.payload[..];
        if payload.len() >= PACK_FROM_BYTES {
            let room = snap::raw::max_compress_len(payload.len());
            self.packed.resize(room.max(self.packed.len()), 0);
            let length = self.snappy.compress(payload, &mut self.packed)?;
            if length < payload.len() {
                payload = &self.packed[..length];
            }
        }
        let head = EntryHead {
            position: entry.position,
            kind: entry.kind,
            is_packed: payload.len() < entry.payload.len(),
        };
        self.head.clear();
        put(&mut self.head, &head)?;
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&self.head), payload).to_le_bytes();
        let step = Step::Entry {
            index: entry.position.index,
            bytes: u32::try_from(checksum.len() + self.head.len() + payload.len())
                .map_err(io::Error::other)?,
        };
        put(&mut self.record, &(log, step))?;
        for piece in [&checksum, &self.head[..], payload] {
            self.record.extend_from_slice(piece);
        }
        Ok(())
    }
}

fn put(out: &mut Vec<u8>, value: &impl Serialize) -> io::Result<()> {
    postcard::to_extend(value, out).map_err(io::Error::other)
}

/// Visits each step of a record, together with the offset just after the step. If the step has an entry, the entry
/// begins at that offset.
pub(super) fn for_each_step(
    record: &[u8],
    mut each: impl FnMut(LogKey, Step, usize) -> io::Result<()>,
) -> io::Result<()> {
    let Some((&VERSION, mut rest)) = record.split_first() else {
        return Err(io::Error::other(
            "the journal has a record of a newer format; start the node with the version that ran here before",
        ));
    };
    let malformed = || damaged("a record of the journal is malformed".into());
    while !rest.is_empty() {
        let ((log, step), behind) = postcard::take_from_bytes(rest).map_err(|_| malformed())?;
        rest = match step {
            Step::Entry { bytes, .. } => behind.get(bytes as usize..).ok_or_else(malformed)?,
            _ => behind,
        };
        each(log, step, record.len() - behind.len())?;
    }
    Ok(())
}

/// Decodes an entry. Returns `None` if it is damaged.
pub(super) fn decode_entry(bytes: &Bytes) -> Option<Record> {
    let (checksum, rest) = bytes.split_first_chunk()?;
    if crc32c::crc32c(rest) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let (head, payload) = postcard::take_from_bytes::<EntryHead>(rest).ok()?;
    Some(Record {
        position: head.position,
        kind: head.kind,
        payload: if head.is_packed {
            snap::raw::Decoder::new().decompress_vec(payload).ok()?.into()
        } else {
            bytes.slice_ref(payload)
        },
    })
}
