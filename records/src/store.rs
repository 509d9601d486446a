//! The state machine: its state in memory, how entries change that state, and how a new manifest takes effect.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_archive::{Archive, ItemRef, NoArchive};
use quorate_fault::mutant;
use xxhash_rust::xxh3::xxh3_128;

use crate::archived_file::Access;
use crate::columns::Arrival;
use crate::entry::{self, Checkpoint, Position, decode_entry};
use crate::error::{Result, StoreError};
use crate::files::{self, Directory};
use crate::fingerprints::Fingerprints;
use crate::head::Head;
use crate::manifest::{Decoded, Manifest, Progress};
use crate::masks::{Deletion, Masks};
use crate::part::{Part, sections};
use crate::reader::Reader;
use crate::scan::{Scanner, View};
use crate::signal::Signal;

/// The limit on pending deletions, which is needed because every read evaluates them all. When
/// [`Store::pending_deletions`] has reached this number, the leader refuses new deletions of tenants that already have
/// several pending.
///
/// The state machine can't enforce the limit, since replicas compact at different times.
pub const MAX_PENDING_DELETIONS: usize = 100;

/// The maximum memory in which a flush decodes and sorts a batch of parts. The last part of a batch may exceed it.
pub const MAX_SORT_BYTES: u64 = 16 << 20;

/// The size limits of a store, and its archive.
#[derive(Debug, Clone)]
pub struct Options {
    /// The maximum number of records in a row group.
    pub row_group_records: usize,
    /// A row group ends when it has this many bytes without compression.
    pub row_group_bytes: usize,
    /// A block has at most this many bytes, unless the records of one entry take more.
    pub max_block_bytes: u64,
    /// Compaction joins at least this many blocks.
    pub min_compacted_blocks: usize,
    /// The maximum number of parts whose fingerprints are remembered in order to detect duplicates. It must be the same
    /// on all replicas.
    pub max_fingerprints: usize,
    /// Whether a deletion is remembered, even across restarts, until [`Store::release_deletions`] reports that the Raft
    /// log no longer contains any of the deleted records.
    pub keeps_deletions: bool,
    /// In the archive, blocks below this size are joined with small neighbours, because a lookup makes separate
    /// requests for each block.
    pub min_archived_bytes: u64,
    /// The archive from which archived blocks are read.
    pub archive: Arc<dyn Archive>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            row_group_records: 4_096,
            row_group_bytes: 2 << 20,
            max_block_bytes: 256 << 20,
            min_compacted_blocks: 4,
            max_fingerprints: 1_000_000,
            keeps_deletions: false,
            min_archived_bytes: 8 << 20,
            archive: Arc::new(NoArchive),
        }
    }
}

/// The result of applying a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartOutcome {
    /// The part's records were stored.
    Stored,
    /// The part is a duplicate of one that was stored before.
    Repeated,
    /// The part can't be decoded, and nothing of it was stored.
    Malformed,
}

/// How much a store holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stats {
    /// The memory of the records that are not flushed.
    pub head_bytes: u64,
    /// The memory that the unflushed records would take if they were unpacked.
    pub plain_head_bytes: u64,
    /// The size of the files that the manifest names.
    pub disk_bytes: u64,
    /// The number of records in the head and on disk, including those that are hidden but not erased yet.
    pub records: u64,
    /// The number of blocks.
    pub blocks: u64,
}

/// A summary of the visible records. Replicas at the same position have the same checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checksum {
    /// The last entry that was applied.
    pub position: Option<Position>,
    /// The sum of the hashes of the local records, and of the references to archived ones.
    pub sum: u128,
    /// The number of local records.
    pub records: u64,
}

pub(crate) struct State {
    pub(crate) progress: Progress,
    pub(crate) head: Head,
    pub(crate) masks: Arc<Masks>,
    pub(crate) fingerprints: Fingerprints,
    pub(crate) manifest: Arc<Manifest>,
    /// The deletions at or after this log index stay in the masks, even if they no longer hide any record.
    pub(crate) kept_from: u64,
    /// The number of installed snapshots. A flush or compaction that began before the last install is discarded.
    pub(crate) installs: u64,
}

impl State {
    pub(crate) fn load(manifest: Manifest) -> Result<State> {
        Ok(State {
            progress: manifest.progress.clone(),
            head: Head::default(),
            masks: manifest.masks.clone(),
            fingerprints: Fingerprints::load(&manifest.validity, &manifest.segments)?,
            kept_from: 0,
            manifest: Arc::new(manifest),
            installs: 0,
        })
    }

    fn store(&mut self, part: Option<Part>, max_fingerprints: usize) -> PartOutcome {
        let Some(part) = part else {
            return PartOutcome::Malformed;
        };
        if self.fingerprints.contains(&part.tenant, part.fingerprint) && !mutant!("span_part_stored_twice") {
            return PartOutcome::Repeated;
        }
        if part.extent.records > 0 {
            self.fingerprints.push((part.fingerprint, part.arrival.time_ms));
            self.fingerprints.expire(part.arrival.time_ms, max_fingerprints);
            self.head.push(Arc::new(part));
        }
        PartOutcome::Stored
    }
}

/// The records of one replica.
///
/// Only one thread at a time may apply entries or install snapshots. All other methods may be called concurrently with
/// that thread.
pub struct Store {
    pub(crate) directory: Arc<Directory>,
    pub(crate) options: Options,
    max_block_bytes: AtomicU64,
    sort_bytes: AtomicU64,
    writes_strings: AtomicBool,
    /// The state in memory. This lock is never held during I/O.
    pub(crate) state: Mutex<State>,
    /// Held while the manifest is replaced.
    pub(crate) committing: Mutex<()>,
    pub(crate) flushing: Mutex<()>,
    pub(crate) compacting: Mutex<()>,
    /// The number of the latest install. Held while staged files change.
    pub(crate) staging: Mutex<u64>,
}

impl Store {
    /// Opens the store in a directory, which is created if it is missing. Fails if the directory holds the files of
    /// another signal.
    pub fn open(signal: &'static Signal, dir: &Path, options: Options) -> Result<Arc<Store>, StoreError> {
        let directory = Directory::open(signal, dir)?;
        let manifest = match files::read_manifest(dir)? {
            Some(bytes) => {
                let decoded = Decoded::new(signal, &bytes, directory.manifest_path().display())?;
                directory.keep_only(decoded.files().map(|id| id.hash).collect())?;
                decoded.load(|id| directory.pin(id))?
            }
            None => {
                // Write an empty manifest at once, so that a directory with files but no manifest always indicates
                // damage.
                let empty = Manifest::default();
                directory.write_manifest(&empty.encode(signal), empty.hashes())?;
                empty
            }
        };
        Ok(Arc::new(Store {
            directory,
            max_block_bytes: AtomicU64::new(options.max_block_bytes),
            sort_bytes: AtomicU64::new(MAX_SORT_BYTES),
            writes_strings: AtomicBool::new(false),
            options,
            state: Mutex::new(State::load(manifest)?),
            committing: Mutex::default(),
            flushing: Mutex::default(),
            compacting: Mutex::default(),
            staging: Mutex::default(),
        }))
    }

    /// Durably removes the directory of a store that nothing writes to any more. The directory may be missing, or
    /// partly removed.
    pub fn erase(dir: &Path) -> Result<(), StoreError> {
        files::erase(dir)
    }

    /// Changes [`Options::max_block_bytes`] for the blocks that are written from now on.
    pub fn set_max_block_bytes(&self, bytes: u64) {
        self.max_block_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Sets the memory in which a flush decodes and sorts parts. The value is capped at [`MAX_SORT_BYTES`]. With less
    /// memory, runs are split more often.
    pub fn set_sort_bytes(&self, bytes: u64) {
        self.sort_bytes
            .store(bytes.min(MAX_SORT_BYTES), Ordering::Relaxed);
    }

    pub(crate) fn sort_bytes(&self) -> u64 {
        self.sort_bytes.load(Ordering::Relaxed)
    }

    /// Sets whether the row groups that are written from now on may store the varying strings of their texts in
    /// dictionaries. Version 0.7.0 can't read such row groups. The setting is off when a store is opened. It may differ
    /// between replicas, because it affects neither entries nor checksums.
    pub fn set_writes_strings(&self, writes_strings: bool) {
        self.writes_strings.store(writes_strings, Ordering::Relaxed);
    }

    pub(crate) fn writes_strings(&self) -> bool {
        self.writes_strings.load(Ordering::Relaxed)
    }

    /// Returns the signal whose records the store holds.
    pub fn signal(&self) -> &'static Signal {
        self.directory.signal
    }

    pub(crate) fn max_block_bytes(&self) -> u64 {
        self.max_block_bytes.load(Ordering::Relaxed)
    }

    /// Applies an entry, and returns the outcome of each part of a write. Other commands have no outcomes. An entry
    /// that can't be decoded changes only the position, and has the single outcome [`PartOutcome::Malformed`].
    pub fn apply(&self, position: Position, entry: &[u8]) -> Result<Vec<PartOutcome>, StoreError> {
        let Some((stamp_ms, command)) = decode_entry(self.signal(), entry) else {
            self.apply_blank(position);
            return Ok(vec![PartOutcome::Malformed]);
        };
        let index = position.index;
        let time_ms = match command {
            entry::Decoded::SetBack if !quorate_fault::mutant!("span_time_stays_ahead") => stamp_ms,
            // An entry of a backup doesn't advance the time of the log, because backups, unlike writes, don't guard
            // against a clock that is ahead.
            entry::Decoded::Archive(_) => self.now_ms(),
            _ => stamp_ms.max(self.now_ms()),
        };
        let parts: Vec<Option<Part>> = match &command {
            entry::Decoded::Write(parts) => parts
                .iter()
                .map(|part| Part::decode(self.signal(), part, Arrival { index, time_ms }))
                .collect(),
            _ => Vec::new(),
        };
        let mut state = self.state.lock();
        let max_fingerprints = self.options.max_fingerprints;
        state.progress.position = Some(position);
        state.progress.now_ms = time_ms;
        state.fingerprints.expire(time_ms, max_fingerprints);
        match command {
            entry::Decoded::Write(_) => {}
            entry::Decoded::Watermark(tenant, through_index) => {
                let masks = Arc::make_mut(&mut state.masks);
                masks.expire(tenant, through_index.saturating_add(1).min(index));
                masks.unlist_expired();
            }
            entry::Decoded::Archive(command) => {
                Arc::make_mut(&mut state.masks).apply_to_archive(index, stamp_ms, command);
            }
            entry::Decoded::Delete(tenant, filter, window) => {
                if self.signal().hides_copies {
                    state.fingerprints.clear(tenant);
                }
                let tenant = tenant.to_owned();
                let deletion = Deletion {
                    index,
                    tenant,
                    filter,
                    window,
                };
                Arc::make_mut(&mut state.masks).deletions.push(Arc::new(deletion));
            }
            entry::Decoded::Checkpoint(checkpoint) if checkpoint.is_after(state.progress.checkpoint) => {
                state.progress.checkpoint = checkpoint
            }
            entry::Decoded::Checkpoint(_) | entry::Decoded::SetBack => {}
        }
        if state.masks.has_outdated_opening(index, time_ms) {
            Arc::make_mut(&mut Arc::make_mut(&mut state.masks).archived).opening = None;
        }
        Ok(parts
            .into_iter()
            .map(|part| state.store(part, max_fingerprints))
            .collect())
    }

    /// Applies an entry without a command.
    pub fn apply_blank(&self, position: Position) {
        self.state.lock().progress.position = Some(position);
    }

    /// Applies a membership entry. The store only saves the membership and doesn't interpret it.
    pub fn apply_membership(&self, position: Position, membership: Bytes) {
        let progress = &mut self.state.lock().progress;
        progress.position = Some(position);
        progress.membership = Some(membership);
    }

    /// The last entry that was applied.
    pub fn applied(&self) -> Option<Position> {
        self.state.lock().progress.position
    }

    /// Returns the last entry whose effect survives a restart, and the membership as of that entry.
    pub fn durable(&self) -> (Option<Position>, Option<Bytes>) {
        let progress = self.state.lock().manifest.progress.clone();
        (progress.position, progress.membership)
    }

    /// The furthest checkpoint that was applied.
    pub fn checkpoint(&self) -> Checkpoint {
        self.state.lock().progress.checkpoint
    }

    /// Returns the time of the log, or 0 before the first command. It is the latest timestamp of the entries that were
    /// applied since the time was last set back. Entries that concern the archive don't count.
    pub fn now_ms(&self) -> i64 {
        self.state.lock().progress.now_ms
    }

    /// Returns how much the store holds.
    pub fn stats(&self) -> Stats {
        let (head_bytes, plain_head_bytes, head_records, manifest) = {
            let state = self.state.lock();
            (
                state.head.bytes,
                state.head.plain_bytes,
                state.head.records,
                state.manifest.clone(),
            )
        };
        let flushed = manifest.blocks.iter().map(|listed| listed.block.extent.records);
        Stats {
            head_bytes,
            plain_head_bytes,
            disk_bytes: manifest.disk_bytes(),
            records: head_records + flushed.sum::<u64>(),
            blocks: manifest.blocks.len() as u64,
        }
    }

    /// Returns the share of [`Stats::plain_head_bytes`] that belongs to the tenant of an encoded part.
    pub fn head_bytes_of_sender(&self, part: &[u8]) -> u64 {
        let tenant = sections(self.signal(), part).map(|(_, tenant, _)| tenant);
        let head = self.state.lock().head.clone();
        let own = head.parts().filter(|part| Some(&*part.tenant) == tenant);
        own.map(|part| part.plain_bytes).sum()
    }

    /// The tenants that have records which have not expired, in the order of their names.
    pub fn tenants(&self) -> Vec<String> {
        let view = self.view();
        let live = view
            .extents()
            .filter(|(tenant, extent)| !view.masks.hides_all(tenant, extent, 0));
        let tenants: BTreeSet<&str> = live.map(|(tenant, _)| tenant).collect();
        tenants.into_iter().map(str::to_owned).collect()
    }

    pub(crate) fn view(&self) -> View {
        let state = self.state.lock();
        View {
            position: state.progress.position,
            head: state.head.clone(),
            manifest: state.manifest.clone(),
            masks: state.masks.clone(),
            omits_archive: false,
        }
    }

    pub(crate) fn access(&self) -> Access {
        Access::new(self.options.archive.clone())
    }

    pub(crate) fn scanner_of(&self, view: View) -> Scanner {
        Scanner::new(self.signal(), view, self.access())
    }

    /// Whether a backup is archiving records, or has ever archived some.
    pub fn uses_archive(&self) -> bool {
        self.state.lock().masks.archived.is_used()
    }

    /// A scanner of the records of all tenants, as they are now.
    pub fn scanner(&self) -> Scanner {
        self.scanner_of(self.view())
    }

    /// Returns a reader of a tenant's records as they are now. Its long-running methods poll `stop`, and fail with
    /// [`StoreError::Stopped`] if that returns true.
    pub fn reader(&self, tenant: &str, stop: Arc<dyn Fn() -> bool + Send + Sync>) -> Reader {
        Reader::new(self.scanner(), tenant, stop)
    }

    /// Computes the checksum, which reads all visible local records.
    pub fn checksum(&self) -> Result<Checksum, StoreError> {
        self.checksum_unless(&|| false)
    }

    /// Like [`Self::checksum`], but polls `stop`, and fails with [`StoreError::Stopped`] if that returns true.
    pub fn checksum_unless(&self, stop: &dyn Fn() -> bool) -> Result<Checksum, StoreError> {
        let scanner = self.scanner_of(self.view().without_archive());
        let position = scanner.view.position;
        let (mut sum, records) = scanner.sum_of(0..u64::MAX, stop)?;
        let archived = &scanner.view.masks.archived;
        if !archived.items.is_empty() {
            sum = sum.wrapping_add(xxh3_128(&ItemRef::encode_all(archived.references())));
        }
        Ok(Checksum {
            position,
            sum,
            records,
        })
    }

    /// Changes the manifest durably, and drops the flushed parts and the obsolete masks from memory. Does nothing and
    /// returns false if a snapshot was installed since the caller read `installs` from the state.
    pub(crate) fn commit(&self, installs: u64, change: impl FnOnce(&mut Manifest)) -> Result<bool> {
        let _committing = self.committing.lock();
        // Keep the old manifest until the state's lock is released, because dropping the manifest may unlink files.
        let (old, kept_from) = {
            let state = self.state.lock();
            if state.installs != installs {
                return Ok(false);
            }
            (state.manifest.clone(), self.kept_from(&state))
        };
        let mut manifest = Manifest::clone(&old);
        change(&mut manifest);
        manifest.masks = manifest.still_needed(&manifest.masks, kept_from);
        self.directory
            .write_manifest(&manifest.encode(self.signal()), manifest.hashes())?;
        let mut state = self.state.lock();
        if let Some(position) = manifest.progress.position
            && manifest.progress.position != old.progress.position
        {
            state.head = state.head.after(position.index);
        }
        state.masks = manifest.still_needed(&state.masks, self.kept_from(&state));
        state.manifest = Arc::new(manifest);
        drop(state);
        Ok(true)
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.directory.close();
    }
}
