//! Reads a block from the archive. An item holds the block's file in the same chunks that a snapshot would send, so
//! that the item can share objects with a backup. The item is a sequence of key-value rows. Offsets *in the item's
//! values* refer to the concatenation of the rows' values, which is the sequence of the chunks.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_archive::{Archive, ArchiveError, Directory, Frame, ItemRef};
use quorate_series::varint::put_u64;

use crate::error::{Result, StoreError};
use crate::page::{CHECKSUM_BYTES, Chunking, HEADER_BYTES};

/// The number of bytes in a chunk before its size and offset: the header, the kind of chunk and the hash of the file.
const FIXED_PREFIX_BYTES: u64 = HEADER_BYTES as u64 + 1 + 16;

/// Whether a read can do without the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// The read fails without the archive.
    Required,
    /// The read can do without the archive, and then reports that its result may lack records.
    Wanted,
}

/// One read's access to the archive.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) archive: Arc<dyn Archive>,
    /// Called before blocks of the archive are opened. The read may open them only if it returns true.
    pub(crate) admit: Arc<dyn Fn(Need) -> bool + Send + Sync>,
    pub(crate) stop: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Access {
    pub(crate) fn new(archive: Arc<dyn Archive>) -> Access {
        Access {
            archive,
            admit: Arc::new(|_| true),
            stop: Arc::new(|| false),
        }
    }

    /// Opens several items in one batch.
    pub(crate) fn open(&self, files: &[(ItemRef, Chunking)]) -> Result<Vec<ArchivedFile>> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        if !(self.admit)(Need::Required) {
            return Err(ArchiveError::Unavailable("the read has no permit for the archive".into()).into());
        }
        let items = Vec::from_iter(files.iter().map(|(item, _)| *item));
        let directories = self.archive.directories(&items)?;
        let open = |(&(item, chunking), directory)| ArchivedFile {
            archive: self.archive.clone(),
            item,
            directory,
            chunks: chunks_of(chunking),
            last: Mutex::new(None),
        };
        Ok(files.iter().zip(directories).map(open).collect())
    }

    /// Requests frames in one batch, and returns whether they all fit into the cache.
    pub(crate) fn prefetch(&self, mut frames: Vec<(ItemRef, usize)>) -> Result<bool> {
        if frames.is_empty() {
            return Ok(true);
        }
        StoreError::unless(&*self.stop)?;
        frames.sort_unstable();
        frames.dedup();
        Ok(self.archive.prefetch(&frames)?)
    }
}

/// Returns two things for each chunk: the range of the file that it holds, and the offset of those bytes in the item's
/// values.
fn chunks_of(chunking: Chunking) -> Vec<(Range<u64>, u64)> {
    let mut chunks = Vec::new();
    let mut offset = 0;
    let mut end = 0;
    let mut numbers = Vec::new();
    while offset < chunking.bytes {
        numbers.clear();
        put_u64(&mut numbers, chunking.bytes);
        put_u64(&mut numbers, offset);
        let start = end + FIXED_PREFIX_BYTES + numbers.len() as u64;
        let next = chunking.end_of(offset);
        chunks.push((offset..next, start));
        (offset, end) = (next, start + (next - offset) + CHECKSUM_BYTES as u64);
    }
    chunks
}

/// The file of a block in the archive.
pub(crate) struct ArchivedFile {
    archive: Arc<dyn Archive>,
    item: ItemRef,
    directory: Arc<Directory>,
    chunks: Vec<(Range<u64>, u64)>,
    /// The last frame that was read, with its number. Pages are small, so the next page is often in the same frame.
    last: Mutex<Option<(usize, Frame)>>,
}

impl ArchivedFile {
    /// Returns the error for a damaged item. It doesn't count as damage to the replica, since another replica would
    /// read the same bytes.
    pub(crate) fn damaged(&self, problem: &str) -> StoreError {
        let group = self.item.group;
        let name = u128::from_be_bytes(self.item.name);
        ArchiveError::Lost(format!(
            "the archived block {name:032x} of group {group} is damaged: {problem}"
        ))
        .into()
    }

    /// Returns the ranges of the item's values that hold a range of the file. Bytes beyond the last chunk are left out.
    fn values_of(&self, bytes: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let first = self.chunks.partition_point(|(chunk, _)| chunk.end <= bytes.start);
        self.chunks[first..].iter().map_while(move |(chunk, start)| {
            let from = bytes.start.max(chunk.start);
            let to = bytes.end.min(chunk.end);
            (from < to).then(|| start + (from - chunk.start)..start + (to - chunk.start))
        })
    }

    fn frames_with(&self, values: &Range<u64>) -> Range<usize> {
        let last = self.directory.frame_of_offset(values.end - 1);
        self.directory.frame_of_offset(values.start)..(last + 1).min(self.directory.frames())
    }

    /// The frames that hold a range of the file.
    pub(crate) fn frames_of(&self, bytes: Range<u64>) -> impl Iterator<Item = (ItemRef, usize)> {
        let frames = self.values_of(bytes).flat_map(|values| self.frames_with(&values));
        frames.map(|frame| (self.item, frame))
    }

    fn frame(&self, number: usize) -> Result<Frame> {
        if let Some((_, frame)) = self.last.lock().as_ref().filter(|(last, _)| *last == number) {
            return Ok(frame.clone());
        }
        let frame = self.archive.frame(&self.item, number)?;
        *self.last.lock() = Some((number, frame.clone()));
        Ok(frame)
    }

    pub(crate) fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        for values in self.values_of(offset..offset + length as u64) {
            for number in self.frames_with(&values) {
                let frame = self.frame(number)?;
                let mut start = self.directory.value_offset(number);
                for (_, value) in frame.rows() {
                    let within = |at: u64| at.saturating_sub(start).min(value.len() as u64) as usize;
                    bytes.extend_from_slice(&value[within(values.start)..within(values.end)]);
                    start += value.len() as u64;
                }
            }
        }
        if bytes.len() == length {
            Ok(bytes)
        } else {
            Err(self.damaged("it is too short"))
        }
    }
}
