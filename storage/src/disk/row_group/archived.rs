//! The rows of an archived day. They have the keys of a local block, without the prefix of shard, replica and block
//! number.

use std::ops::Range;
use std::sync::Arc;

use quorate_archive::{Archive, ArchiveError, Directory, Frame, ItemRef, take_row};
use quorate_series::show_time_ms;

use crate::disk::archived::{block_of, day_of};
use crate::disk::block::Block;
use crate::disk::rows::{BLOCK_PREFIX_BYTES, KIND_TIMES};
use crate::entry::ArchivedDay;
use crate::error::StorageError;

/// The number of frames that a scan requests together.
const SCAN_FRAMES: usize = 128;
/// The maximum number of frames that are prefetched for a day's rows of timestamps. They are fetched speculatively,
/// because the frames that a series needs are known only after its row groups are read.
const MAX_TIMES_FRAMES: usize = 32;

/// An archived day whose directory of frames has been read.
#[derive(Clone, Debug)]
pub(crate) struct ArchivedRows {
    archive: Arc<dyn Archive>,
    shard: u32,
    pub(crate) item: ItemRef,
    pub(crate) block: Block,
    directory: Arc<Directory>,
}

/// Returns the name of a day in messages.
pub(crate) fn name_of_day(time_ms: i64) -> String {
    let time = show_time_ms(time_ms);
    time.split('T').next().unwrap_or_default().to_owned()
}

/// Returns the error for unreadable days, from `first_ms` to `last_ms`.
pub(crate) fn unreadable(shard: u32, (first_ms, last_ms): (i64, i64), cause: ArchiveError) -> StorageError {
    let first = name_of_day(first_ms);
    let last = name_of_day(last_ms);
    let days = if first == last {
        first
    } else {
        format!("{first} to {last}")
    };
    StorageError::Archive { shard, days, cause }
}

impl ArchivedRows {
    /// Reads the directories of `days`, which must be ascending, in one batch.
    pub(crate) fn open(
        archive: &Arc<dyn Archive>,
        shard: u32,
        days: &[ArchivedDay],
    ) -> Result<Vec<Self>, StorageError> {
        let (Some(first), Some(last)) = (days.first(), days.last()) else {
            return Ok(Vec::new());
        };
        let directories = archive.directories(&Vec::from_iter(days.iter().map(|day| day.item)));
        let directories =
            directories.map_err(|error| unreadable(shard, (first.min_ms, last.max_ms), error))?;
        let rows = |(day, directory): (&ArchivedDay, _)| Self {
            archive: archive.clone(),
            shard,
            item: day.item,
            block: block_of(day),
            directory,
        };
        Ok(days.iter().zip(directories).map(rows).collect())
    }

    /// Returns a key that distinguishes this day from local blocks and other days in a reader's cache.
    pub(super) fn cache_key(&self) -> u64 {
        day_of(self.block.min_ms) as u64 | 1 << 63
    }

    fn failed(&self, error: ArchiveError) -> StorageError {
        unreadable(self.shard, (self.block.min_ms, self.block.max_ms), error)
    }

    /// Turns damage into an error of the archive, so that malformed archived rows don't count as damage to this
    /// replica.
    pub(crate) fn blame(&self, error: StorageError) -> StorageError {
        if error.is_damage() {
            self.failed(ArchiveError::Lost(error.to_string()))
        } else {
            error
        }
    }

    /// Returns the frames that have to be read to search for the rows with keys from `first` to `last`.
    pub(crate) fn frames_between(&self, first: &[u8], last: &[u8]) -> Range<usize> {
        let frame = |key: &[u8]| self.directory.frame_of_key(&key[BLOCK_PREFIX_BYTES..]);
        frame(first)..(frame(last) + 1).min(self.directory.frames())
    }

    /// Returns the frames with rows of timestamps, but only the first `MAX_TIMES_FRAMES` of them.
    pub(crate) fn times_frames(&self) -> Range<usize> {
        let first = self.directory.frame_of_key(&[KIND_TIMES, 0, 0, 0, 0, 0, 0, 0, 0]);
        first..self.directory.frames().min(first + MAX_TIMES_FRAMES)
    }

    fn prefetch(&self, frames: Range<usize>) -> Result<(), StorageError> {
        let frames = frames.start..frames.end.min(self.directory.frames());
        let frames = Vec::from_iter(frames.map(|frame| (self.item, frame)));
        self.archive
            .prefetch(&frames)
            .map(drop)
            .map_err(|error| self.failed(error))
    }

    /// The row with this key.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let mut cursor = ArchivedCursor::seek(self, key, false)?;
        if cursor.key() != Some(key) {
            return Ok(None);
        }
        cursor.value().map(|value| Some(value.to_vec()))
    }
}

/// A cursor over the rows of a day. It reads a frame only when a value is needed, since the directory has each frame's
/// first key.
pub(super) struct ArchivedCursor<'a> {
    rows: &'a ArchivedRows,
    is_scan: bool,
    number: usize,
    frame: Option<Frame>,
    /// Where the row begins in the frame.
    offset: usize,
    /// The row's key, in the form that it would have in a local block.
    key: Vec<u8>,
}

impl<'a> ArchivedCursor<'a> {
    /// Returns a cursor at the last row whose key is at most `target`, or at the first row if there is none. `target`
    /// has the form of a key in a local block.
    pub(super) fn seek(rows: &'a ArchivedRows, target: &[u8], is_scan: bool) -> Result<Self, StorageError> {
        let (prefix, target) = target.split_at(BLOCK_PREFIX_BYTES);
        let mut cursor = Self {
            rows,
            is_scan,
            number: rows.directory.frame_of_key(target),
            frame: None,
            offset: 0,
            key: prefix.to_vec(),
        };
        if is_scan {
            rows.prefetch(rows.times_frames())?;
            rows.prefetch(cursor.number..cursor.number.next_multiple_of(SCAN_FRAMES))?;
        }
        if cursor.is_valid() && rows.directory.first_key(cursor.number) < target {
            let frame = cursor.load()?.clone();
            let mut rest = &frame.0[..];
            while let Some((_, after)) = take_row(rest).filter(|((key, _), _)| *key <= target) {
                cursor.offset = frame.0.len() - rest.len();
                rest = after;
            }
        }
        cursor.set_key();
        Ok(cursor)
    }

    fn is_valid(&self) -> bool {
        self.number < self.rows.directory.frames()
    }

    fn load(&mut self) -> Result<&Frame, StorageError> {
        let rows = self.rows;
        let number = self.number;
        match &mut self.frame {
            Some(frame) => Ok(frame),
            none => {
                if self.is_scan && number.is_multiple_of(SCAN_FRAMES) {
                    rows.prefetch(number..number + SCAN_FRAMES)?;
                }
                let frame = rows.archive.frame(&rows.item, number);
                Ok(none.insert(frame.map_err(|error| rows.failed(error))?))
            }
        }
    }

    fn set_key(&mut self) {
        let row = self
            .frame
            .as_ref()
            .and_then(|frame| take_row(&frame.0[self.offset..]));
        let key = row.map_or(self.rows.directory.first_key(self.number), |((key, _), _)| key);
        self.key.truncate(BLOCK_PREFIX_BYTES);
        self.key.extend_from_slice(key);
    }

    pub(super) fn key(&self) -> Option<&[u8]> {
        self.is_valid().then_some(&self.key)
    }

    pub(super) fn value(&mut self) -> Result<&[u8], StorageError> {
        let rows = self.rows;
        let offset = self.offset;
        let row = take_row(&self.load()?.0[offset..]);
        let malformed = || rows.failed(ArchiveError::Lost("a frame is malformed".into()));
        row.map(|((_, value), _)| value).ok_or_else(malformed)
    }

    pub(super) fn next(&mut self) -> Result<(), StorageError> {
        let offset = self.offset;
        let frame = self.load()?;
        let left = take_row(&frame.0[offset..]).map_or(0, |(_, rest)| rest.len());
        self.offset = frame.0.len() - left;
        if left == 0 {
            self.number += 1;
            self.frame = None;
            self.offset = 0;
        }
        self.set_key();
        Ok(())
    }
}
