//! Receives a snapshot. Complete files are *staged* in a separate directory, which survives a restart, so that an
//! interrupted transfer can be resumed.

use std::collections::HashSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::MutexGuard;
use quorate_series::varint::Reader;

use crate::entry::Position;
use crate::error::{Result, StoreError};
use crate::files::{FileId, NewFile, OpenFile, create_directory, hash_in, name_of, paths_in, remove};
use crate::manifest::Decoded;
use crate::page::rest;
use crate::snapshot::{CHUNK, FILE, KEEP, MANIFEST, hashes_in};
use crate::store::{State, Store};

const STAGED: &str = "staged";
/// The maximum size of a manifest in a snapshot. A hundred thousand blocks need only 3 MiB.
const MAX_MANIFEST_BYTES: usize = 256 << 20;

/// A snapshot that is arriving. If it is dropped, the state of the store stays as it is.
pub struct Install {
    store: Arc<Store>,
    number: u64,
    has_begun: bool,
    writing: Option<(FileId, NewFile)>,
    /// The files that this install has written itself. They were verified as they arrived.
    arrived: HashSet<FileId>,
    manifest: Vec<u8>,
}

fn refused(reason: &str) -> StoreError {
    StoreError::Snapshot(reason.to_owned())
}

/// Turns a damage error into a snapshot error, because damage in the incoming data says nothing about the receiver's
/// state.
fn of_snapshot(error: StoreError) -> StoreError {
    match error {
        StoreError::Damaged { location, problem } => {
            StoreError::Snapshot(format!("{location} is damaged: {problem}"))
        }
        other => other,
    }
}

impl Store {
    fn staged_path(&self) -> PathBuf {
        self.directory.path.join(STAGED)
    }

    /// Returns the total size of the files that interrupted snapshots have left, and a description of those files for
    /// [`Snapshot::resume`](crate::Snapshot::resume).
    pub fn staged(&self) -> (u64, Vec<u8>) {
        let mut bytes = 0;
        let mut description = Vec::new();
        // Errors can be ignored, because a file that is missing from the description is just sent again.
        for path in paths_in(&self.staged_path()).unwrap_or_default() {
            if let (Some(hash), Ok(metadata)) = (hash_in(&path), path.metadata()) {
                bytes += metadata.len();
                description.extend(hash.to_le_bytes());
            }
        }
        (bytes, description)
    }

    /// Removes the files that interrupted snapshots have left. Any install in progress fails from now on.
    pub fn discard_staged(&self) -> Result<(), StoreError> {
        let mut latest = self.staging.lock();
        *latest += 1;
        remove(&self.staged_path())
    }

    /// Begins to receive a snapshot. An earlier install fails from now on.
    pub fn begin_install(self: &Arc<Self>) -> Result<Install, StoreError> {
        let mut latest = self.staging.lock();
        *latest += 1;
        create_directory(&self.staged_path())?;
        Ok(Install {
            store: self.clone(),
            number: *latest,
            has_begun: false,
            writing: None,
            arrived: HashSet::new(),
            manifest: Vec::new(),
        })
    }

    fn lock_staging(&self, number: u64) -> Result<MutexGuard<'_, u64>> {
        let latest = Some(self.staging.lock()).filter(|latest| **latest == number);
        latest.ok_or_else(|| refused("another snapshot has begun to arrive"))
    }
}

impl Install {
    /// Processes the next chunk of a [`Snapshot`](crate::Snapshot). An empty chunk is ignored.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), StoreError> {
        if chunk.is_empty() {
            return Ok(());
        }
        let store = self.store.clone();
        let _staging = store.lock_staging(self.number)?;
        let mut reader = Reader::new(
            store
                .signal()
                .content(CHUNK, chunk, "a chunk")
                .map_err(of_snapshot)?,
        );
        let kind = reader.u8();
        if !std::mem::replace(&mut self.has_begun, true) {
            let kept = hashes_in(if kind == Some(KEEP) {
                rest(&mut reader)
            } else {
                &[]
            });
            let mut unused = paths_in(&store.staged_path())?;
            unused.retain(|path| hash_in(path).is_none_or(|hash| !kept.contains(&hash)));
            unused.iter().try_for_each(|path| remove(path))?;
        }
        match kind {
            Some(KEEP) => Ok(()),
            Some(FILE) => self.write_file(&mut reader),
            Some(MANIFEST) if self.manifest.len() + reader.remaining() <= MAX_MANIFEST_BYTES => {
                self.manifest.extend_from_slice(rest(&mut reader));
                Ok(())
            }
            _ => Err(refused(
                "a chunk is of no known kind, or the manifest is too large",
            )),
        }
    }

    fn write_file(&mut self, reader: &mut Reader<'_>) -> Result<()> {
        let location = FileId::read(reader).zip(reader.varint());
        let (id, offset) = location.ok_or_else(|| refused("a chunk is malformed"))?;
        let mut file = match self.writing.take() {
            None if offset == 0 => self.store.directory.create()?,
            Some((begun, file)) if begun == id && file.bytes == offset => file,
            _ => return Err(refused("a chunk is missing, or out of order")),
        };
        file.write(rest(reader))?;
        if file.bytes < id.bytes {
            self.writing = Some((id, file));
            return Ok(());
        }
        if file.id() != id {
            return Err(refused("a file doesn't have the hash in its name"));
        }
        file.sync()?;
        file.rename(&self.store.staged_path().join(name_of(id.hash)))?;
        self.arrived.insert(id);
        Ok(())
    }

    /// Replaces the whole state of the store, atomically and durably, if the snapshot has arrived complete and intact.
    /// The store is then at `position`, whose index must not be below that of the snapshot.
    pub fn finish(self, position: Position, membership: Bytes) -> Result<(), StoreError> {
        let store = &self.store;
        let directory = &self.store.directory;
        let _staging = store.lock_staging(self.number)?;
        let mut decoded =
            Decoded::new(store.signal(), &self.manifest, "its manifest").map_err(of_snapshot)?;
        if decoded
            .progress
            .position
            .is_some_and(|own| own.index > position.index)
        {
            return Err(refused(
                "it has entries after the position at which it is to be installed",
            ));
        }
        decoded.progress.position = Some(position);
        decoded.progress.membership = Some(membership).filter(|membership| !membership.is_empty());
        let staged = |id: FileId| store.staged_path().join(name_of(id.hash));
        for id in decoded.files().filter(|id| !self.arrived.contains(id)) {
            if let Err(error) = OpenFile::open(&staged(id), id).and_then(OpenFile::verify) {
                // Remove the damaged file, so that the next attempt sends it again.
                remove(&staged(id))?;
                return Err(of_snapshot(error));
            }
        }
        let pinned: Vec<_> = decoded.files().map(|id| directory.pin(id)).collect();
        for file in &pinned {
            fs::rename(staged(file.id), &file.path).map_err(StoreError::io(&file.path))?;
        }
        let loaded = decoded.load(|id| directory.pin(id)).and_then(State::load);
        let mut new = loaded.map_err(of_snapshot)?;
        if quorate_fault::mutant!("span_deletion_lost_in_snapshot") {
            Arc::make_mut(&mut new.masks).deletions.clear();
        }
        remove(&store.staged_path())?;

        let _committing = store.committing.lock();
        directory.write_manifest(&new.manifest.encode(store.signal()), new.manifest.hashes())?;
        let mut state = store.state.lock();
        new.installs = state.installs + 1;
        let old = std::mem::replace(&mut *state, new);
        // Release the lock before dropping the old state, because that unlinks files, which must not hold up reads.
        drop(state);
        drop(old);
        Ok(())
    }
}
