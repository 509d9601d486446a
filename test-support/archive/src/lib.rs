//! An archive in memory, for the tests of state machines.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use quorate_archive::{
    Archivable, Archive, ArchiveError, Directory, Frame, ItemRef, ItemWriter, LAST_PIECE, Prepared, Row,
    push_row,
};

type Item = Arc<(Arc<Directory>, Vec<Frame>)>;

/// Holds items, and counts the reads of them.
#[derive(Debug)]
pub struct MemoryArchive {
    frame_bytes: usize,
    items: Mutex<HashMap<ItemRef, Item>>,
    cached: Mutex<HashSet<(ItemRef, usize)>>,
    /// While this is set, every read fails.
    pub is_away: AtomicBool,
    /// The number of reads of a directory or a frame, including reads from the cache and reads that fail.
    pub reads: AtomicU64,
    /// The number of frames that were read without a prefetch. With a real store, each of them would cost a sequential
    /// round trip.
    pub unannounced_frames: AtomicU64,
    /// The bytes of the frames that weren't cached.
    pub fetched_bytes: AtomicU64,
}

#[derive(Default)]
struct Frames {
    frame_bytes: usize,
    frames: Vec<Vec<u8>>,
}

impl ItemWriter for Frames {
    fn push(&mut self, row: Row<'_>) -> ControlFlow<()> {
        // As in the real store, the last piece of a snapshot chunk begins a new frame as soon as the current frame has
        // 4 KiB. So small chunks get frames of their own.
        let frame_bytes = if row.0 == LAST_PIECE {
            self.frame_bytes.min(4 << 10)
        } else {
            self.frame_bytes
        };
        if self.frames.last().is_none_or(|last| last.len() >= frame_bytes) {
            self.frames.push(Vec::new());
        }
        push_row(self.frames.last_mut().unwrap(), row);
        ControlFlow::Continue(())
    }

    fn is_stopped(&self) -> bool {
        false
    }
}

impl MemoryArchive {
    /// Creates an archive that begins a new frame whenever the current one has reached `frame_bytes`.
    pub fn new(frame_bytes: usize) -> Arc<MemoryArchive> {
        Arc::new(MemoryArchive {
            frame_bytes,
            items: Mutex::default(),
            cached: Mutex::default(),
            is_away: AtomicBool::new(false),
            reads: AtomicU64::new(0),
            unannounced_frames: AtomicU64::new(0),
            fetched_bytes: AtomicU64::new(0),
        })
    }

    /// Lets a replica prepare all items that are due, and stores them.
    pub fn prepare_all(&self, replica: &dyn Archivable, before_ms: Option<i64>) -> Vec<Prepared> {
        let mut all: Vec<Prepared> = Vec::new();
        loop {
            let mut writer = Frames {
                frame_bytes: self.frame_bytes,
                ..Frames::default()
            };
            let after = all.last().map(|last| last.draft.cursor);
            let Some(draft) = replica.prepare(before_ms, after, &mut writer).unwrap() else {
                return all;
            };
            all.push(Prepared {
                draft,
                item: self.store(writer.frames),
            });
        }
    }

    fn store(&self, frames: Vec<Vec<u8>>) -> Option<ItemRef> {
        let bytes = frames.concat();
        let item = ItemRef {
            group: 1,
            name: xxhash_rust::xxh3::xxh3_128(&bytes).to_le_bytes(),
            directory_bytes: 1,
            bytes: bytes.len() as u64,
        };
        let frames: Vec<Frame> = frames.into_iter().map(|rows| Frame(rows.into())).collect();
        let mut directory = Directory::default();
        for frame in &frames {
            let value_bytes = frame.rows().map(|(_, value)| value.len() as u64).sum();
            directory.push(frame.rows().next()?.0, value_bytes);
        }
        self.items
            .lock()
            .insert(item, Arc::new((Arc::new(directory), frames)));
        (!bytes.is_empty()).then_some(item)
    }

    /// Removes an item, as if the object store had lost it.
    pub fn lose(&self, item: &ItemRef) {
        self.items.lock().remove(item);
    }

    /// Forgets which frames were read.
    pub fn clear_cache(&self) {
        self.cached.lock().clear();
    }

    fn item(&self, item: &ItemRef) -> Result<Item, ArchiveError> {
        self.reads.fetch_add(1, Relaxed);
        if self.is_away.load(Relaxed) {
            return Err(ArchiveError::Unavailable("the store is away".into()));
        }
        let found = self.items.lock().get(item).cloned();
        found.ok_or_else(|| ArchiveError::Lost("the item is missing".into()))
    }

    /// Returns the frame, and whether it was missing from the cache.
    fn fetch(&self, item: &ItemRef, number: usize) -> Result<(Frame, bool), ArchiveError> {
        let frame = self.item(item)?.1[number].clone();
        let is_new = self.cached.lock().insert((*item, number));
        self.fetched_bytes
            .fetch_add(u64::from(is_new) * frame.0.len() as u64, Relaxed);
        Ok((frame, is_new))
    }
}

impl Archive for MemoryArchive {
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError> {
        items.iter().map(|item| Ok(self.item(item)?.0.clone())).collect()
    }

    fn frame(&self, item: &ItemRef, frame: usize) -> Result<Frame, ArchiveError> {
        let (frame, is_new) = self.fetch(item, frame)?;
        self.unannounced_frames.fetch_add(is_new.into(), Relaxed);
        Ok(frame)
    }

    fn prefetch(&self, frames: &[(ItemRef, usize)]) -> Result<bool, ArchiveError> {
        for (item, frame) in frames {
            self.fetch(item, *frame)?;
        }
        Ok(true)
    }
}
