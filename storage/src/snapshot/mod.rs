//! Sending the durable state of a shard.
//!
//! A snapshot is a sequence of frames: `length u32 | kind u8 | payload | crc32c(kind, payload)`, with little-endian
//! numbers. The stream of frames may be cut into chunks anywhere. The payloads are:
//!
//! * Kind 1, the first frame: `version`, then the meta row.
//! * Kind 2: `family u8`, then rows. Each row is a length-prefixed key (without the replica's prefix) and value. Rows
//!   ascend within a column family.
//! * Kind 3, the last frame: the number of rows.
//!
//! Version 2 can be [resumed](ShardSnapshot::resume). Its first frame also assigns the receiver's numbers to the
//! blocks. A frame of kind 4 is sent in place of the first rows of a block if the receiver has already staged these
//! rows.

pub(crate) mod install;
mod numbering;
pub(crate) mod sections;
pub(crate) mod seed;
pub(crate) mod split;
pub(crate) mod staging;

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use quorate_fault::{crash_point, mutant};
use quorate_series::varint::{put_bytes, put_u64};
use quorate_sorting::Order as _;

use crate::disk::flushed::{Flushed, RowRange};
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::{approximate_bytes, range_iterator, within};
use crate::disk::rows::{BLOCK_PREFIX_BYTES, CF_SERIES, Db, ReplicaKey, block_of};
use crate::disk::staged::{Digest, Staged, fingerprint};
use crate::error::StorageError;
use crate::frame::unseal;
use crate::shard::{LogPosition, Shard};

pub(crate) const VERSION: u8 = 1;
pub(crate) const VERSION_RESUMABLE: u8 = 2;
pub(crate) const KIND_META: u8 = 1;
pub(crate) const KIND_ROWS: u8 = 2;
pub(crate) const KIND_END: u8 = 3;
pub(crate) const KIND_SKIPPED: u8 = 4;
pub(crate) const FAMILY_SERIES: u8 = 1;
pub(crate) const FAMILY_CHUNKS: u8 = 2;
/// A frame of rows is closed when it has this many bytes.
const FRAME_BYTES: usize = 512 * 1024;
/// The maximum number of bytes of rows that one call of `next_chunk` compares with the rows that the receiver has
/// staged.
const COMPARED_BYTES: u64 = 8 << 20;
/// The length of the prefix of shard and replica in every key.
pub(crate) const PREFIX_BYTES: usize = 12;

/// The durable state of a shard at one position, pinned until dropped.
pub struct ShardSnapshot {
    /// The last entry contained.
    pub position: LogPosition,
    /// The membership at that entry.
    pub membership: Option<Bytes>,
    db: Arc<Db>,
    key: ReplicaKey,
    meta: ShardMeta,
    /// Keeps the rows from being deleted.
    _pin: Arc<Flushed>,
    ranges: Vec<RowRange>,
    at: NextFrame,
    rows: u64,
    /// The number that each block gets on the receiver, as an offset from the receiver's first reserved number. `None`
    /// for version 1.
    offsets: Option<Vec<u64>>,
    /// The digests of the blocks that the receiver has staged. Each is keyed by the number of the local block that may
    /// begin with the same rows.
    staged: HashMap<u64, Digest>,
    skipped_bytes: u64,
}

/// What comes next.
enum NextFrame {
    Meta,
    /// The rows of a range, from the key `from` on.
    Rows {
        range: usize,
        from: Vec<u8>,
    },
    /// Like `Rows`, while the rows are only read in order to compare them with staged ones.
    Comparing {
        range: usize,
        from: Vec<u8>,
        read: Digest,
    },
    End,
    Done,
}

impl Shard {
    /// Takes a snapshot of the durable state. Fails if nothing is durable yet, so flush first in that case.
    pub fn snapshot(&self) -> Result<ShardSnapshot, StorageError> {
        self.check_poison()?;
        let pin = self.state.read().flushed.clone();
        let Some(meta) = pin.meta.clone() else {
            return Err(StorageError::misuse(
                self.key.shard,
                "nothing is durable yet; flush before a snapshot",
            ));
        };
        let copy = |range: &RowRange| RowRange {
            cf: range.cf,
            from: range.from.clone(),
            to: range.to.clone(),
        };
        let forgotten = usize::from(mutant!("snapshot_drops_range"));
        // End the range of labels at `next_id`, to exclude the series that are registered after the snapshot.
        let labels_end = self.key.labels(meta.epoch, meta.next_id);
        let labels = pin.labels.iter().map(|range| RowRange {
            to: labels_end.clone(),
            ..copy(range)
        });
        let activity = pin.activity.iter().map(|range| copy(range));
        let ranges: Vec<RowRange> = activity
            .chain(pin.index.iter().map(|range| copy(range)))
            .chain(labels)
            .chain(pin.state.iter().map(|range| copy(range)))
            .chain(pin.exemplar_rows.iter().map(|range| copy(range)))
            .chain(pin.chunks.iter().skip(forgotten).map(|range| copy(range)))
            .collect();
        Ok(ShardSnapshot {
            position: meta.position,
            membership: meta.membership.clone(),
            db: self.db.clone(),
            key: self.key,
            meta,
            _pin: pin,
            ranges,
            at: NextFrame::Meta,
            rows: 0,
            offsets: None,
            staged: HashMap::new(),
            skipped_bytes: 0,
        })
    }
}

impl ShardSnapshot {
    /// Returns the approximate disk space of the snapshot's rows.
    pub fn disk_bytes(&self) -> Result<u64, StorageError> {
        let ranges = self.ranges.iter();
        ranges
            .map(|range| approximate_bytes(&self.db, self.key.shard, range))
            .sum()
    }

    /// Makes the transfer resumable: the receiver stages the rows that arrive, and rows that it has already staged are
    /// skipped. `description` comes from the receiver's [`Shard::staged_rows`].
    ///
    /// Returns `false` and changes nothing if a chunk was already read, or if the shard is below format level 6. Below
    /// that level, the receiver must not write a staging row, because older releases don't know such rows.
    pub fn resume(&mut self, description: &[u8]) -> bool {
        if !self.meta.clock.limits().active_series || !matches!(self.at, NextFrame::Meta) {
            return false;
        }
        let staged = Staged::decode(description).unwrap_or_default();
        let fingerprints: Vec<u64> = self.meta.blocks.iter().map(fingerprint).collect();
        let offsets = numbering::offsets(&fingerprints, &staged);
        let alike = self
            .meta
            .blocks
            .iter()
            .zip(&offsets)
            .filter_map(|(block, offset)| {
                let staged = staged.blocks.get(offset)?;
                (staged.fingerprint == fingerprint(block)).then_some((block.number, staged.digest))
            });
        self.staged = alike.collect();
        self.offsets = Some(offsets);
        // Send the rows of the `series` column family last. They change with each flush and aren't staged, so any that
        // were sent before an interruption would be wasted.
        self.ranges.order_by_key(|range| range.cf == CF_SERIES);
        true
    }

    /// The bytes of rows that were left out so far, because the receiver has them.
    pub fn skipped_bytes(&self) -> u64 {
        self.skipped_bytes
    }

    /// The next chunk, `None` after the last. Chunks have about half a megabyte, and are empty while rows are skipped.
    /// A row whose checksum doesn't match gives [`StorageError::Corrupt`].
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, StorageError> {
        loop {
            match std::mem::replace(&mut self.at, NextFrame::Done) {
                NextFrame::Meta => {
                    self.at = self.begin(0);
                    return Ok(Some(self.meta_frame()));
                }
                NextFrame::Comparing { range, from, read } => {
                    return self.compare(range, &from, read).map(Some);
                }
                NextFrame::Rows { range, from } => {
                    crash_point!("snapshot_half_read");
                    if let Some(frame) = self.rows_frame(range, &from)? {
                        return Ok(Some(frame));
                    }
                }
                NextFrame::End => {
                    let mut payload = Vec::new();
                    put_u64(&mut payload, self.rows);
                    return Ok(Some(frame(KIND_END, &payload)));
                }
                NextFrame::Done => return Ok(None),
            }
        }
    }

    fn meta_frame(&self) -> Bytes {
        let Some(offsets) = &self.offsets else {
            return frame(KIND_META, &[vec![VERSION], self.meta.encode()].concat());
        };
        let mut payload = vec![VERSION_RESUMABLE];
        put_bytes(&mut payload, &self.meta.encode());
        for offset in offsets {
            put_u64(&mut payload, *offset);
        }
        frame(KIND_META, &payload)
    }

    fn begin(&self, range: usize) -> NextFrame {
        let Some(from) = self.ranges.get(range).map(|rows| rows.from.clone()) else {
            return NextFrame::End;
        };
        match self.staged_of(range) {
            Some(_) => NextFrame::Comparing {
                range,
                from,
                read: Digest::default(),
            },
            None => NextFrame::Rows { range, from },
        }
    }

    /// If the receiver has staged rows that may be the first rows of the block in this range, returns the block's
    /// number and the receiver's digest of those rows.
    fn staged_of(&self, range: usize) -> Option<(u64, Digest)> {
        let rows = self.ranges.get(range).filter(|rows| rows.cf != CF_SERIES)?;
        let block = block_of(&rows.from)?;
        Some((block, *self.staged.get(&block)?))
    }

    /// Returns the state that continues at the key `next` in `range`, or with the next range if `next` is `None`.
    fn after(&self, range: usize, next: Option<Vec<u8>>) -> NextFrame {
        next.map_or_else(|| self.begin(range + 1), |from| NextFrame::Rows { range, from })
    }

    /// Reads more rows of a block to compare them with the staged ones, and advances `self.at`. Once all staged rows
    /// are compared and equal, it returns the frame that skips them. Otherwise it returns an empty chunk.
    fn compare(&mut self, range: usize, from: &[u8], mut read: Digest) -> Result<Bytes, StorageError> {
        let (block, staged) = self.staged_of(range).unwrap_or_default();
        let enough_bytes = read.bytes + COMPARED_BYTES;
        let next = self.read_rows(range, from, |key, value| {
            if read.rows >= staged.rows || read.bytes >= enough_bytes {
                return ControlFlow::Break(());
            }
            read.add(key.get(BLOCK_PREFIX_BYTES..).unwrap_or_default(), value);
            ControlFlow::Continue(())
        })?;
        if let Some(from) = next.clone().filter(|_| read.rows < staged.rows) {
            self.at = NextFrame::Comparing { range, from, read };
            return Ok(Bytes::new());
        }
        if read != staged && !mutant!("wrong_generation_skipped") {
            self.at = self.after(range, Some(self.ranges[range].from.clone()));
            return Ok(Bytes::new());
        }
        self.at = self.after(range, next);
        self.rows += staged.rows;
        self.skipped_bytes += staged.bytes;
        let mut payload = Vec::new();
        put_u64(&mut payload, block);
        staged.encode(&mut payload);
        Ok(frame(KIND_SKIPPED, &payload))
    }

    /// Returns a frame with the rows of one range from the key `from` on, or `None` if there are no more. Advances
    /// `self.at`.
    fn rows_frame(&mut self, range: usize, from: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let family = if self.ranges[range].cf == CF_SERIES {
            FAMILY_SERIES
        } else {
            FAMILY_CHUNKS
        };
        let mut payload = vec![family];
        let mut rows = 0;
        let next = self.read_rows(range, from, |key, value| {
            if payload.len() >= FRAME_BYTES {
                return ControlFlow::Break(());
            }
            put_bytes(&mut payload, key.get(PREFIX_BYTES..).unwrap_or_default());
            put_bytes(&mut payload, value);
            rows += 1;
            ControlFlow::Continue(())
        })?;
        self.rows += rows;
        self.at = self.after(range, next);
        Ok((rows > 0).then(|| frame(KIND_ROWS, &payload)))
    }

    /// Passes the rows of a range to `take`, starting at the key `from`. Returns the key of the first row for which
    /// `take` breaks, or `None` at the end of the range. The rows' checksums are checked here on the sender, because a
    /// receiver that finds damage can do nothing about it.
    fn read_rows(
        &self,
        range: usize,
        from: &[u8],
        mut take: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let shard = self.key.shard;
        let range = &self.ranges[range];
        let mut rows = range_iterator(&self.db, shard, range)?;
        rows.seek(from);
        while let Some((key, value)) = rows.item() {
            if let Err(damage) = unseal(value) {
                let what = match block_of(key).filter(|_| range.cf != CF_SERIES) {
                    Some(block) => format!("a row of block {block}"),
                    None => "a row of the series".to_owned(),
                };
                return Err(StorageError::corrupt(shard, what, damage.into()));
            }
            if take(key, value).is_break() {
                return Ok(Some(key.to_vec()));
            }
            rows.next();
        }
        let failed = StorageError::rocks(shard, "reading a snapshot's rows");
        within(&self.db, range, rows.status().map_err(failed))?;
        Ok(None)
    }
}

fn frame(kind: u8, payload: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(payload.len() + 9);
    out.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    out.push(kind);
    out.extend_from_slice(payload);
    let crc = crc32c::crc32c(&out[4..]);
    out.extend_from_slice(&crc.to_le_bytes());
    out.into()
}
