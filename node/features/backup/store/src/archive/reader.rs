//! Reads the frames of archived items with range requests, through the disk cache.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Once};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use quorate_archive::{Archive, ArchiveError, Directory, Frame, ItemRef};
use quorate_config::{StoreConfig, StoreUrl};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::cache::{CacheSpace, DiskCache, Key};
use super::directory::{FrameLocation, OpenDirectory, StoredDirectory};
use super::recent::Recent;
use crate::error::StoreError;
use crate::keys::{Name, Salt};
use crate::manifest::directory_object;
use crate::object::{FIRST_FRAME_AT, open_frame};
use crate::store::BackupStore;

/// The timeout of a request including its retries. A query waits for it, and may then try another replica.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of concurrent requests of one call, such as a query's prefetch. `MAX_REQUESTS` is the limit for
/// the whole node.
const REQUESTS_PER_READER: usize = 32;
const MAX_REQUESTS: usize = 64;
/// The maximum size of a range request that fetches several adjacent frames.
const RANGE_BYTES: usize = 1 << 20;
/// The maximum size of a prefetch. It is limited because a query can't be cancelled during a prefetch.
const MAX_PREFETCH_BYTES: u64 = 256 << 20;
/// One prefetch may fill at most `1 / CACHE_PER_PREFETCH_BYTE` of the cache.
const CACHE_PER_PREFETCH_BYTE: u64 = 8;
/// The memory limit for the cache of decoded directories.
const DIRECTORIES_BYTES: usize = 16 << 20;
/// The memory limit for the frames that were last read from the disk cache. Neighbouring series share a frame, which
/// would otherwise be copied and checksummed again for each series.
const FRAMES_BYTES: usize = 16 << 20;
/// The frame number under which the disk cache stores an item's directory.
const DIRECTORY: usize = usize::MAX;
const SHRINK_INTERVAL: Duration = Duration::from_secs(5);

/// A store that may have the archive. It is opened at the first read, and again after a failure.
pub struct ArchiveStore {
    /// Where to open the store. `None` if it was passed in already open.
    location: Option<(StoreConfig, StoreUrl)>,
    url: String,
    open: tokio::sync::Mutex<Option<BackupStore>>,
}

impl ArchiveStore {
    /// The store at `url`, with the other settings of `config`.
    pub fn at(config: &StoreConfig, url: &StoreUrl) -> ArchiveStore {
        ArchiveStore {
            location: Some((config.clone(), url.clone())),
            url: url.to_string(),
            open: None.into(),
        }
    }

    /// A store that is open already.
    pub fn of(store: &BackupStore) -> ArchiveStore {
        ArchiveStore {
            location: None,
            url: store.url().into(),
            open: Some(store.clone()).into(),
        }
    }

    async fn get(&self) -> Result<BackupStore, StoreError> {
        let mut open = self.open.lock().await;
        if let (None, Some((config, url))) = (&*open, &self.location) {
            *open = match BackupStore::open_for_queries(config, url).await {
                // Report a lost key instead of damage. Only the store's headers are damaged, and an error about damage
                // would advise the user to discard data that is intact.
                Err(error) if error.is_damage() => return Err(StoreError::KeyLost(self.url.clone())),
                opened => Some(opened?),
            };
        }
        open.clone().ok_or(StoreError::Interrupted)
    }

    /// Sends a request. If it reports damage, reopens the store and sends the request again, because a store that was
    /// unmounted or replaced after it was opened seems to have lost everything.
    async fn request<T, F>(&self, request: impl Fn(BackupStore) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        match (request(self.get().await?).await, &self.location) {
            (Err(error), Some(_)) if error.is_damage() => {
                *self.open.lock().await = None;
                request(self.get().await?).await
            }
            (response, _) => response,
        }
    }

    /// Closes the store, so that the next read opens it again. Its credentials or its key may have been replaced.
    fn close(&self) {
        if let Some(mut open) = self.open.try_lock().ok().filter(|_| self.location.is_some()) {
            *open = None;
        }
    }
}

/// Statistics of a node's reads of the archive since the node started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ArchiveReads {
    /// The requests to the store, without their retries.
    pub requests: u64,
    /// The requests that failed or got no response.
    pub failed_requests: u64,
    /// The reads that found an object missing or damaged.
    pub lost_reads: u64,
    /// The bytes that the store has sent.
    pub read_bytes: u64,
    /// The reads of cached frames that had been read before. The first read of a prefetched frame doesn't count.
    pub cache_hits: u64,
    /// The frames that were read from the store.
    pub cache_misses: u64,
    /// The size of the cache now.
    pub cache_bytes: u64,
    /// The maximum size that the cache may have now.
    pub cache_capacity_bytes: u64,
}

#[derive(Default)]
struct Counters {
    requests: AtomicU64,
    failed_requests: AtomicU64,
    lost_reads: AtomicU64,
    read_bytes: AtomicU64,
    cache_hits: AtomicU64,
    cache_misses: AtomicU64,
}

/// Neighbouring frames of one object.
#[derive(Clone)]
struct FrameRun {
    item: ItemRef,
    directory: Arc<OpenDirectory>,
    frames: std::ops::Range<usize>,
}

impl FrameRun {
    fn locations(&self) -> &[FrameLocation] {
        self.directory.frames.get(self.frames.clone()).unwrap_or_default()
    }

    /// Adds `frame` to the run if it directly follows the run and fits into the same request. Returns whether it was
    /// added.
    fn extend(&mut self, item: &ItemRef, frame: usize) -> bool {
        let fits = |(first, next): (&FrameLocation, &FrameLocation)| {
            first.object == next.object && next.sealed.end - first.sealed.start <= RANGE_BYTES
        };
        let is_next = self.item == *item && self.frames.end == frame;
        let is_taken = is_next
            && self
                .locations()
                .first()
                .zip(self.directory.frames.get(frame))
                .is_some_and(fits);
        self.frames.end += usize::from(is_taken);
        is_taken
    }
}

struct Shared {
    stores: Vec<ArchiveStore>,
    cache: DiskCache,
    directories: Mutex<Recent<Name, Arc<OpenDirectory>>>,
    frames: Mutex<Recent<Key, Bytes>>,
    permits: Arc<Semaphore>,
    counters: Counters,
}

/// The [`Archive`] of a node. It does nothing before the first read.
pub struct ArchiveReader {
    shared: Arc<Shared>,
    runtime: fn() -> Result<&'static Handle, StoreError>,
    shrinks: Once,
}

impl std::fmt::Debug for ArchiveReader {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_list()
            .entries(self.shared.stores.iter().map(|store| &store.url))
            .finish()
    }
}

impl ArchiveReader {
    /// A reader that tries `stores` in their order. Its requests run on `runtime`, on which nothing else may block.
    pub fn new(
        stores: Vec<ArchiveStore>,
        space: CacheSpace,
        runtime: fn() -> Result<&'static Handle, StoreError>,
    ) -> ArchiveReader {
        let shared = Shared {
            stores,
            cache: DiskCache::new(space),
            directories: Mutex::new(Recent::new(DIRECTORIES_BYTES)),
            frames: Mutex::new(Recent::new(FRAMES_BYTES)),
            permits: Arc::new(Semaphore::new(MAX_REQUESTS)),
            counters: Counters::default(),
        };
        ArchiveReader {
            shared: Arc::new(shared),
            runtime,
            shrinks: Once::new(),
        }
    }

    /// Returns the counters of the reads so far.
    pub fn reads(&self) -> ArchiveReads {
        let Shared { counters, cache, .. } = &*self.shared;
        ArchiveReads {
            requests: counters.requests.load(Relaxed),
            failed_requests: counters.failed_requests.load(Relaxed),
            lost_reads: counters.lost_reads.load(Relaxed),
            read_bytes: counters.read_bytes.load(Relaxed),
            cache_hits: counters.cache_hits.load(Relaxed),
            cache_misses: counters.cache_misses.load(Relaxed),
            cache_bytes: cache.bytes(),
            cache_capacity_bytes: cache.capacity(),
        }
    }

    /// Runs requests, a few at a time, and blocks until all have succeeded or one has failed.
    fn run<T, F>(&self, requests: Vec<F>) -> Result<Vec<T>, ArchiveError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, StoreError>> + Send + 'static,
    {
        if requests.is_empty() {
            return Ok(Vec::new());
        }
        let runtime = (self.runtime)().map_err(explain)?;
        self.shrinks
            .call_once(|| drop(runtime.spawn(shrink(Arc::downgrade(&self.shared)))));
        // The result is awaited through a channel, because the caller may be a thread of another runtime.
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        let permits = self.shared.permits.clone();
        runtime.spawn(async move {
            let _ = sender.send(in_turns(permits, requests).await);
        });
        receiver
            .recv()
            .unwrap_or(Err(StoreError::Interrupted))
            .map_err(explain)
    }

    fn open_directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<OpenDirectory>>, ArchiveError> {
        let cached = Vec::from_iter(items.iter().map(|item| self.shared.cached_directory(item)));
        let missing = items.iter().zip(&cached).filter(|(_, cached)| cached.is_none());
        let requests = missing.map(|(item, _)| self.shared.clone().fetch_directory(*item));
        let mut fetched = self.run(requests.collect())?.into_iter();
        Ok(cached
            .into_iter()
            .filter_map(|cached| cached.or_else(|| fetched.next()))
            .collect())
    }
}

/// Runs the requests of one call. A call waits for only one permit at a time, so concurrent calls take turns, however
/// many requests each has.
async fn in_turns<T, F>(permits: Arc<Semaphore>, requests: Vec<F>) -> Result<Vec<T>, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let admit = |request: F| {
        let permit = permits.clone().acquire_owned();
        permit.map(|permit| request.inspect(|_| drop(permit)))
    };
    stream::iter(requests)
        .then(admit)
        .buffered(REQUESTS_PER_READER)
        .try_collect()
        .await
}

fn explain(error: StoreError) -> ArchiveError {
    if error.is_damage() {
        ArchiveError::Lost(error.to_string())
    } else {
        ArchiveError::Unavailable(error.to_string())
    }
}

async fn shrink(shared: std::sync::Weak<Shared>) {
    while shared.upgrade().map(|shared| shared.cache.shrink()).is_some() {
        tokio::time::sleep(SHRINK_INTERVAL).await;
    }
}

impl Archive for ArchiveReader {
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError> {
        Ok(self
            .open_directories(items)?
            .iter()
            .map(|open| open.starts.clone())
            .collect())
    }

    fn frame(&self, item: &ItemRef, frame: usize) -> Result<Frame, ArchiveError> {
        if let Some((rows, was_read)) = self.shared.cached_frame((item.name, frame)) {
            self.shared
                .counters
                .cache_hits
                .fetch_add(was_read.into(), Relaxed);
            return Ok(Frame(rows));
        }
        let run = |directory| FrameRun {
            item: *item,
            directory,
            frames: frame..frame + 1,
        };
        let runs = self.open_directories(&[*item])?.into_iter().map(run);
        let fetched = self.run(
            runs.map(|run| self.shared.clone().fetch_frames(run, true))
                .collect(),
        )?;
        let rows = fetched.into_iter().flatten().next();
        rows.map(Frame)
            .ok_or_else(|| ArchiveError::Lost(format!("an item has no frame {frame}")))
    }

    fn prefetch(&self, frames: &[(ItemRef, usize)]) -> Result<bool, ArchiveError> {
        let cache = &self.shared.cache;
        let missing = Vec::from_iter(
            frames
                .iter()
                .filter(|(item, frame)| !cache.has(&(item.name, *frame))),
        );
        let mut items = Vec::from_iter(missing.iter().map(|(item, _)| *item));
        items.sort_unstable();
        items.dedup();
        let directories: HashMap<&ItemRef, _> = items.iter().zip(self.open_directories(&items)?).collect();
        let mut room = Some(MAX_PREFETCH_BYTES.min(cache.capacity() / CACHE_PER_PREFETCH_BYTE));
        let mut runs: Vec<FrameRun> = Vec::new();
        for (item, frame) in missing {
            let Some(directory) = directories.get(item) else {
                continue;
            };
            let bytes = directory
                .frames
                .get(*frame)
                .map_or(0, |location| location.rows.len());
            room = room.and_then(|room| room.checked_sub(bytes as u64));
            if room.is_some() && !runs.last_mut().is_some_and(|last| last.extend(item, *frame)) {
                runs.push(FrameRun {
                    item: *item,
                    directory: directory.clone(),
                    frames: *frame..*frame + 1,
                });
            }
        }
        self.run(
            runs.into_iter()
                .map(|run| self.shared.clone().fetch_frames(run, false))
                .collect(),
        )?;
        Ok(room.is_some())
    }
}

impl Shared {
    /// Tries the request on each store in turn, until one succeeds. An object counts as lost only if every store
    /// reports it as lost.
    async fn request<T, F>(&self, path: &str, request: impl Fn(BackupStore) -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let mut errors = Vec::new();
        for store in &self.stores {
            self.counters.requests.fetch_add(1, Relaxed);
            let response = tokio::time::timeout(READ_TIMEOUT, store.request(&request));
            let silent = |_| StoreError::Request {
                action: "read",
                location: format!("{}/{path}", store.url),
                detail: format!("there is no response within {} s", READ_TIMEOUT.as_secs()),
            };
            match response.await.map_err(silent).flatten() {
                Ok(response) => return Ok(response),
                Err(error) => {
                    if !error.is_damage() {
                        store.close();
                    }
                    errors.push(error);
                }
            }
        }
        let unset = "this node has no store.url. Give a member of the cluster the section store of the other nodes. To only \
                     read the archive, as from a copy of a data directory, set store.read_only_url and store.key_file";
        let error = errors.into_iter().min_by_key(StoreError::is_damage);
        let error = error.unwrap_or_else(|| StoreError::Config(unset.into()));
        let counter = if error.is_damage() {
            &self.counters.lost_reads
        } else {
            &self.counters.failed_requests
        };
        counter.fetch_add(1, Relaxed);
        Err(error)
    }

    /// Returns the rows of a frame if it is cached, and whether they were read before.
    fn cached_frame(&self, key: Key) -> Option<(Bytes, bool)> {
        let in_memory = self.frames.lock().get(&key);
        in_memory.map(|rows| (rows, true)).or_else(|| {
            let (rows, was_read) = self.cache.get(&key)?;
            self.frames.lock().insert(key, rows.clone(), rows.len());
            Some((rows, was_read))
        })
    }

    fn keep_directory(&self, item: &ItemRef, stored: &StoredDirectory) -> Arc<OpenDirectory> {
        let directory = Arc::new(OpenDirectory::of(stored));
        let bytes = directory.memory_bytes();
        self.directories
            .lock()
            .insert(item.name, directory.clone(), bytes);
        directory
    }

    fn cached_directory(&self, item: &ItemRef) -> Option<Arc<OpenDirectory>> {
        let decoded = self.directories.lock().get(&item.name);
        decoded.or_else(|| {
            let (bytes, _) = self.cache.get(&(item.name, DIRECTORY))?;
            Some(self.keep_directory(item, &postcard::from_bytes(&bytes).ok()?))
        })
    }

    async fn fetch_directory(self: Arc<Self>, item: ItemRef) -> Result<Arc<OpenDirectory>, StoreError> {
        let path = &directory_object(&item).path();
        let read = |store: BackupStore| async move { store.read_value::<StoredDirectory>(path).await };
        let stored = self.request(path, read).await?;
        self.counters.read_bytes.fetch_add(item.directory_bytes, Relaxed);
        if let Ok(bytes) = postcard::to_vec(&stored) {
            self.cache.put((item.name, DIRECTORY), &bytes, true);
        }
        Ok(self.keep_directory(&item, &stored))
    }

    /// Fetches frames into the cache. Returns their rows if `is_read`, which is false for a prefetch.
    async fn fetch_frames(self: Arc<Self>, run: FrameRun, is_read: bool) -> Result<Vec<Bytes>, StoreError> {
        let Some(first) = run.locations().first() else {
            return Ok(Vec::new());
        };
        let path = &run.directory.objects[first.object].0.path();
        let run = &run;
        let shared = &*self;
        let mut rows = self
            .request(path, |store| shared.read_frames(store, path, run))
            .await?;
        self.counters.cache_misses.fetch_add(rows.len() as u64, Relaxed);
        for (frame, rows) in run.frames.clone().zip(&rows) {
            self.cache.put((run.item.name, frame), rows, is_read);
        }
        rows.retain(|_| is_read);
        Ok(rows)
    }

    async fn read_frames(
        &self,
        store: BackupStore,
        path: &str,
        run: &FrameRun,
    ) -> Result<Vec<Bytes>, StoreError> {
        let locations = run.locations();
        let first = &locations[0];
        let last = &locations[locations.len() - 1];
        let range = first.sealed.start..last.sealed.end;
        let sealed = store.backend.get_range(path, range.clone()).await?;
        self.counters.read_bytes.fetch_add(sealed.len() as u64, Relaxed);
        let open = |salt: &Salt| {
            let cipher = store.keys.cipher(salt).ok()?;
            let open = |location: &FrameLocation| {
                let sealed =
                    sealed.get(location.sealed.start - range.start..location.sealed.end - range.start)?;
                let mut rows = vec![0; location.rows.len()];
                open_frame(&cipher, (path, location.number), sealed, &mut rows).ok()?;
                Some(Bytes::from(rows))
            };
            locations.iter().map(open).collect::<Option<Vec<Bytes>>>()
        };
        if let Some(frames) = open(&run.directory.objects[first.object].1) {
            return Ok(frames);
        }
        // Try again with the salt at the end of the object's header. A repair, or a backup to another store, writes the
        // same rows with a different salt than the directory has.
        let header = store.backend.get_range(path, 0..FIRST_FRAME_AT).await?;
        if let Some(frames) = header.last_chunk().and_then(open) {
            return Ok(frames);
        }
        // The object may also have been written by another version of Quorate, which compressed the rows differently.
        // Read the whole object to distinguish that from damage.
        let whole = store.read(path).await?;
        let whole_bytes = run.directory.objects[first.object].0.bytes;
        self.counters.read_bytes.fetch_add(whole_bytes, Relaxed);
        let cut = |location: &FrameLocation| {
            whole
                .as_bytes()
                .get(location.rows.clone())
                .map(Bytes::copy_from_slice)
        };
        let frames: Option<Vec<Bytes>> = locations.iter().map(cut).collect();
        frames.ok_or_else(|| StoreError::Damaged {
            location: store.backend.location(path),
            why: "it lacks rows of its item",
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Notify;
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_small_read_does_not_wait_for_all_requests_of_large_ones() {
        let permits = Arc::new(Semaphore::new(MAX_REQUESTS));
        let responded = Arc::new(Notify::new());
        let read = |count| {
            // The store takes a second of the paused clock for each request.
            let request = |_| {
                let responded = responded.clone();
                async move {
                    sleep(Duration::from_secs(1)).await;
                    responded.notify_one();
                    Ok(())
                }
            };
            tokio::spawn(in_turns(permits.clone(), Vec::from_iter((0..count).map(request))))
        };
        let _large = Vec::from_iter((0..40).map(|_| read(1_000)));
        timeout(Duration::from_secs(10), responded.notified())
            .await
            .unwrap();
        let began = Instant::now();
        read(1).await.unwrap().unwrap();
        assert!(began.elapsed() <= Duration::from_secs(2), "{:?}", began.elapsed());
    }
}
