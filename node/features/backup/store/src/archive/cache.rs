//! The disk cache of frames. Frames are appended to a few files, and the oldest file is dropped when there are too many
//! files.
//!
//! The files are anonymous. So a process leaves nothing behind when it ends, and the cache has no format that must stay
//! readable.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::keys::Name;

/// The number of files in a full cache.
const SEGMENTS: u64 = 16;

/// The name of an item, and the number of a frame.
pub(super) type Key = (Name, usize);

/// Where the cache is, and how large it may become.
pub struct CacheSpace {
    /// The directory of the cache's files.
    pub dir: PathBuf,
    /// The largest size of the cache.
    pub bytes: u64,
    /// Returns how many more bytes can be written to the disk before the node refuses writes, or `None` if that is
    /// unknown.
    pub headroom_bytes: Box<dyn Fn() -> Option<u64> + Send + Sync>,
}

struct Segment {
    file: Arc<File>,
    bytes: u64,
    keys: Vec<Key>,
}

#[derive(Clone)]
struct Entry {
    file: Arc<File>,
    offset: u64,
    bytes: usize,
    checksum: u32,
    was_read: bool,
}

#[derive(Default)]
struct State {
    segments: VecDeque<Segment>,
    entries: HashMap<Key, Entry>,
}

impl State {
    fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = self.segments.pop_front() else {
            return;
        };
        for key in &oldest.keys {
            if self
                .entries
                .get(key)
                .is_some_and(|entry| Arc::ptr_eq(&entry.file, &oldest.file))
            {
                self.entries.remove(key);
            }
        }
    }
}

pub(super) struct DiskCache {
    space: CacheSpace,
    state: Mutex<State>,
}

impl DiskCache {
    pub(super) fn new(space: CacheSpace) -> DiskCache {
        DiskCache {
            space,
            state: Mutex::default(),
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.state.lock().bytes()
    }

    /// Returns how many bytes the cache may hold now. This is less than the configured size if the disk is nearly full.
    pub(super) fn capacity(&self) -> u64 {
        self.capacity_with(self.bytes())
    }

    /// Returns the capacity if the cache currently holds `bytes`. The cache takes at most half of the sum of its own
    /// size and the disk's headroom, so it shrinks before the disk is full.
    fn capacity_with(&self, bytes: u64) -> u64 {
        let headroom_bytes = (self.space.headroom_bytes)().unwrap_or(u64::MAX);
        self.space.bytes.min(headroom_bytes.saturating_add(bytes) / 2)
    }

    /// Drops the oldest files until the cache is within its capacity, which decreases as the disk fills up.
    pub(super) fn shrink(&self) {
        let mut state = self.state.lock();
        let capacity = self.capacity_with(state.bytes());
        while state.bytes() > capacity {
            state.drop_oldest();
        }
    }

    pub(super) fn has(&self, key: &Key) -> bool {
        self.state.lock().entries.contains_key(key)
    }

    /// Returns the cached bytes, and whether they were read before. An entry that can't be read back intact from the
    /// disk is dropped.
    pub(super) fn get(&self, key: &Key) -> Option<(Bytes, bool)> {
        let entry = {
            let mut state = self.state.lock();
            let entry = state.entries.get_mut(key)?;
            Entry {
                was_read: std::mem::replace(&mut entry.was_read, true),
                ..entry.clone()
            }
        };
        let mut bytes = vec![0; entry.bytes];
        if entry.file.read_exact_at(&mut bytes, entry.offset).is_ok()
            && crc32c::crc32c(&bytes) == entry.checksum
        {
            return Some((bytes.into(), entry.was_read));
        }
        self.state.lock().entries.remove(key);
        None
    }

    /// Caches bytes if there is room, and returns whether it cached them. A disk error isn't reported, because it only
    /// causes more requests to the store.
    pub(super) fn put(&self, key: Key, bytes: &[u8], was_read: bool) -> bool {
        let Some((file, offset)) = self.reserve(key, bytes.len() as u64) else {
            return false;
        };
        if file.write_all_at(bytes, offset).is_err() {
            return false;
        }
        let checksum = crc32c::crc32c(bytes);
        let mut state = self.state.lock();
        let is_kept = state
            .segments
            .iter()
            .any(|segment| Arc::ptr_eq(&segment.file, &file));
        if is_kept {
            state.entries.insert(
                key,
                Entry {
                    file,
                    offset,
                    bytes: bytes.len(),
                    checksum,
                    was_read,
                },
            );
        }
        is_kept
    }

    fn reserve(&self, key: Key, bytes: u64) -> Option<(Arc<File>, u64)> {
        let mut state = self.state.lock();
        let capacity = self.capacity_with(state.bytes());
        let room = capacity.checked_sub(bytes)?;
        while state.bytes() > room || state.segments.len() as u64 > 2 * SEGMENTS {
            state.drop_oldest();
        }
        if state
            .segments
            .back()
            .is_none_or(|last| last.bytes >= capacity / SEGMENTS)
        {
            let file = Arc::new(tempfile::tempfile_in(&self.space.dir).ok()?);
            state.segments.push_back(Segment {
                file,
                bytes: 0,
                keys: Vec::new(),
            });
        }
        let last = state.segments.back_mut()?;
        last.keys.push(key);
        last.bytes += bytes;
        Some((last.file.clone(), last.bytes - bytes))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;

    fn cache(dir: &tempfile::TempDir, headroom: &Arc<AtomicU64>) -> DiskCache {
        let headroom = headroom.clone();
        DiskCache::new(CacheSpace {
            dir: dir.path().into(),
            bytes: 16_000,
            headroom_bytes: Box::new(move || Some(headroom.load(Relaxed))),
        })
    }

    #[test]
    fn it_keeps_the_newest_frames_within_its_size_and_gives_way_to_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let headroom = Arc::new(AtomicU64::new(1 << 30));
        let cache = cache(&dir, &headroom);
        for frame in 0..200 {
            assert!(cache.put(([0; 16], frame), &[frame as u8; 500], false));
            assert!(cache.bytes() <= 16_000);
        }
        assert_eq!((0..200).filter(|frame| cache.has(&([0; 16], *frame))).count(), 32);
        let newest = Bytes::from(vec![199; 500]);
        assert_eq!(cache.get(&([0; 16], 199)), Some((newest.clone(), false)));
        assert_eq!(cache.get(&([0; 16], 199)), Some((newest, true)));
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);

        headroom.store(0, Relaxed);
        (0..6).for_each(|_| cache.shrink());
        assert_eq!((cache.bytes(), cache.put(([0; 16], 0), &[1], false)), (0, false));
    }

    #[test]
    fn a_damaged_frame_is_a_miss() {
        let dir = tempfile::tempdir().unwrap();
        let cache = cache(&dir, &Arc::new(AtomicU64::new(1 << 30)));
        let key = ([0; 16], 0);
        cache.put(key, b"rows", false);
        cache.state.lock().segments[0].file.write_all_at(b"x", 1).unwrap();
        assert_eq!((cache.get(&key), cache.has(&key)), (None, false));
    }
}
