//! Makes the frames of a snapshot from the [sections](super::sections) that a backup has kept.

use bytes::Bytes;
use quorate_fault::mutant;
use quorate_series::varint::{put_bytes, put_u64};

use super::split::{Child, ChildRows, Split};
use super::{FAMILY_CHUNKS, KIND_END, KIND_META, KIND_ROWS, KIND_SKIPPED, VERSION_RESUMABLE, frame};
use crate::disk::meta_row::ShardMeta;
use crate::disk::staged::{Staged, fingerprint};
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::shard::LogPosition;

/// The snapshot with which a new replica begins. Install its [first frame](Self::first_frame), the frames of all
/// sections in their order, and its [last frame](Self::last_frame).
pub struct Seed {
    shard: u32,
    meta: ShardMeta,
    staged: Staged,
    rows: u64,
    /// The differences between the rows of a child and those of its parent. Empty unless the shard is split.
    child: ChildRows,
}

/// Which rows of a section a seed needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Needed {
    /// All rows.
    All,
    /// The rows after the first `rows`, which an earlier attempt has staged.
    After {
        /// How many rows are staged.
        rows: u64,
        /// The frame that replaces the staged rows.
        frame: Bytes,
    },
    /// No rows, because a [split](Seed::finish_split) has replaced them. The variant holds the frames of the
    /// replacement.
    Replaced(Bytes),
    /// No rows, because the section is [left out](Seed::keep_only).
    Nothing,
}

impl Seed {
    /// Creates a seed of `shard` at `position`. `staged` describes the replica's [staged
    /// rows](crate::Shard::staged_rows), which must come from an earlier attempt with this same seed.
    pub fn new(
        shard: u32,
        meta_row: &[u8],
        position: LogPosition,
        staged: &[u8],
    ) -> Result<Seed, StorageError> {
        let damaged = |detail| StorageError::corrupt(shard, "the meta row in the backup", detail);
        let mut meta = ShardMeta::decode(meta_row).map_err(damaged)?;
        meta.position = position;
        if mutant!("tombstones_left_out") {
            meta.tombstones = Tombstones::default();
        }
        Ok(Seed {
            shard,
            meta,
            staged: Staged::decode(staged).unwrap_or_default(),
            rows: 0,
            child: ChildRows::default(),
        })
    }

    /// Holds the retention watermark until `until_ms`, so that expired samples are only hidden and not removed. Without
    /// this hold, the first entry after the restore of an old backup would drop them for good.
    pub fn hold_retention(&mut self, until_ms: i64) {
        let ShardMeta {
            clock, retentions, ..
        } = &mut self.meta;
        retentions.hold(until_ms, clock);
        clock.held_until_ms = clock.held_until_ms.max(until_ms);
    }

    /// Leaves out the blocks without samples in this inclusive window.
    pub fn keep_only(&mut self, start_ms: i64, end_ms: i64) {
        let blocks = &mut self.meta.blocks;
        blocks.retain(|block| block.min_ms <= end_ms && block.max_ms >= start_ms);
    }

    /// Begins to turn this seed into that of a child, which takes a part of the shard's series.
    pub fn begin_split<'a>(&self, child: &'a dyn Child) -> Split<'a> {
        Split::new(self.shard, self.meta.clone(), child)
    }

    /// Completes the split, which must have read all the sections that it needs. Call this before the first frame.
    pub fn finish_split(&mut self, split: Split<'_>) -> Result<(), StorageError> {
        self.child = split.finish(&mut self.meta)?;
        Ok(())
    }

    /// The frame with the meta row.
    pub fn first_frame(&self) -> Bytes {
        let mut payload = vec![VERSION_RESUMABLE];
        put_bytes(&mut payload, &self.meta.encode());
        (0..self.meta.blocks.len() as u64).for_each(|offset| put_u64(&mut payload, offset));
        frame(KIND_META, &payload)
    }

    /// Begins the section with this prefix.
    pub fn begin_section(&mut self, prefix: &[u8]) -> Needed {
        if let Some(rows) = self.child.take_replacement(prefix) {
            let mut frames = Vec::new();
            for (key, value) in rows {
                frames.extend(self.rows_frame(prefix, [(&key[..], &value[..])].into_iter()));
            }
            return Needed::Replaced(frames.into());
        }
        let number = prefix
            .strip_prefix(&[FAMILY_CHUNKS])
            .and_then(|key| key.try_into().ok());
        let Some(number) = number.map(u64::from_be_bytes) else {
            return Needed::All;
        };
        let blocks = &self.meta.blocks;
        let Ok(offset) = blocks.binary_search_by_key(&number, |block| block.number) else {
            return Needed::Nothing;
        };
        let staged = self.staged.blocks.get(&(offset as u64));
        let Some(staged) = staged.filter(|staged| staged.fingerprint == fingerprint(&blocks[offset])) else {
            return Needed::All;
        };
        let mut payload = Vec::new();
        put_u64(&mut payload, number);
        staged.digest.encode(&mut payload);
        self.rows += staged.digest.rows;
        Needed::After {
            rows: staged.digest.rows,
            frame: frame(KIND_SKIPPED, &payload),
        }
    }

    /// The frame with the next rows of a section.
    pub fn rows_frame<'a>(
        &mut self,
        prefix: &[u8],
        rows: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Bytes {
        let rows = rows.filter(|(key, _)| self.child.keeps(prefix, key));
        let (family, prefix) = prefix.split_at(prefix.len().min(1));
        let mut payload = family.to_vec();
        for (key, value) in rows {
            put_u64(&mut payload, (prefix.len() + key.len()) as u64);
            payload.extend_from_slice(prefix);
            payload.extend_from_slice(key);
            put_bytes(&mut payload, value);
            self.rows += 1;
        }
        frame(KIND_ROWS, &payload)
    }

    /// The frame that ends the snapshot.
    pub fn last_frame(&self) -> Bytes {
        let mut payload = Vec::new();
        put_u64(&mut payload, self.rows);
        frame(KIND_END, &payload)
    }
}
