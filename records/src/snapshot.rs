//! Sends the durable state: each immutable file and then the manifest, each as a *section* of chunks.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use quorate_archive::ItemRef;
use quorate_series::varint::put_u64;
use xxhash_rust::xxh3::xxh3_64;

use crate::entry::Position;
use crate::error::{Result, StoreError};
use crate::files::{Chunks, Directory, FileId, Pinned};
use crate::page::{CHUNK_BYTES, seal};
use crate::signal::Signal;
use crate::store::Store;

pub(crate) const CHUNK: &[u8; 4] = b"QRSN";
/// The kind of chunk that lists the hashes of the files that the receiver has already staged. The snapshot leaves those
/// files out.
pub(crate) const KEEP: u8 = 1;
/// A piece of a file.
pub(crate) const FILE: u8 = 2;
/// A piece of the manifest.
pub(crate) const MANIFEST: u8 = 3;

/// The hashes in a description of staged files.
pub(crate) fn hashes_in(description: &[u8]) -> HashSet<u128> {
    description
        .as_chunks()
        .0
        .iter()
        .map(|hash| u128::from_le_bytes(*hash))
        .collect()
}

/// Encodes the next chunk of a file. The archive holds blocks as these chunks, and `archived_file.rs` depends on their
/// layout to find the file's bytes in them.
pub(crate) fn file_chunk(signal: &Signal, chunks: &mut Chunks) -> Result<Vec<u8>> {
    let mut out = signal.header(CHUNK);
    out.push(FILE);
    chunks.file.id.put(&mut out);
    put_u64(&mut out, chunks.progress.offset);
    out.extend(chunks.next()?);
    Ok(seal(out))
}

/// The durable state of a store. Its files are kept until the snapshot is dropped.
pub struct Snapshot {
    /// The last entry in the snapshot.
    pub position: Position,
    /// The membership at that entry; empty if there is none.
    pub membership: Bytes,
    /// References to the items of the archive that the snapshot lists, as [`ItemRef::encode_all`] writes them. The
    /// content of the items is not part of the snapshot.
    pub references: Vec<u8>,
    directory: Arc<Directory>,
    disk_bytes: u64,
    skipped_bytes: u64,
    kept: Vec<u8>,
    /// The files that have not been completely sent yet.
    files: VecDeque<Arc<Pinned>>,
    /// For each block, the offset in its file from which the chunks are small.
    small_from: HashMap<FileId, u64>,
    /// The reader of the first file in `files`.
    reading: Option<Chunks>,
    /// The part of the manifest that is not sent yet.
    manifest: Bytes,
    /// The hash of the manifest, until its first chunk is sent.
    manifest_hash: Option<u64>,
}

impl Store {
    /// Returns a snapshot of the durable state. Fails if no entry is durable yet.
    pub fn snapshot(&self) -> Result<Snapshot, StoreError> {
        let manifest = self.state.lock().manifest.clone();
        let position = manifest.progress.position;
        let encoded = manifest.encode(self.signal());
        let blocks = manifest.blocks.iter().map(|listed| &listed.block);
        Ok(Snapshot {
            position: position.ok_or_else(|| StoreError::Snapshot("nothing has been flushed yet".into()))?,
            membership: manifest.progress.membership.clone().unwrap_or_default(),
            references: ItemRef::encode_all(manifest.masks.archived.references()),
            directory: self.directory.clone(),
            disk_bytes: manifest.disk_bytes(),
            skipped_bytes: 0,
            kept: Vec::new(),
            files: manifest.files().cloned().collect(),
            small_from: blocks
                .map(|block| (block.id(), block.chunking().small_from))
                .collect(),
            reading: None,
            manifest_hash: Some(xxh3_64(&encoded)),
            manifest: encoded.into(),
        })
    }
}

impl Snapshot {
    /// Returns the total size of the snapshot's files.
    pub fn disk_bytes(&self) -> u64 {
        self.disk_bytes
    }

    /// The size of the files that were left out.
    pub fn skipped_bytes(&self) -> u64 {
        self.skipped_bytes
    }

    /// Leaves out the files that the receiver has [staged](Store::staged). Call it before the first chunk.
    pub fn resume(&mut self, description: &[u8]) {
        let staged = hashes_in(description);
        let begun = self.reading.as_ref().map(|chunks| chunks.file.id);
        self.files.retain(|file| {
            let is_sent = !staged.contains(&file.id.hash) || Some(file.id) == begun;
            if !is_sent {
                self.kept.extend(file.id.hash.to_le_bytes());
                self.skipped_bytes += file.id.bytes;
            }
            is_sent
        });
    }

    /// If the next chunk begins a section, returns a hash of the section's content. The chunks of a section depend only
    /// on that content. The sections are the blocks, the files of fingerprints and, last, the manifest.
    pub fn next_section(&self) -> Option<u64> {
        if !self.kept.is_empty() || self.reading.is_some() {
            return None;
        }
        self.files
            .front()
            .map(|file| file.id.hash as u64)
            .or(self.manifest_hash)
    }

    /// Leaves out the section that the next chunk would begin, if there is one.
    pub fn skip_section(&mut self) {
        if self.next_section().is_none() {
            return;
        }
        match self.files.pop_front() {
            Some(file) => self.skipped_bytes += file.id.bytes,
            None => (self.manifest, self.manifest_hash) = (Bytes::new(), None),
        }
    }

    /// Returns the next chunk, which has at most about 1 MiB, or `None` at the end. Fails while the store [is
    /// damaged](Store::damage).
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, StoreError> {
        // A damaged store sends no snapshot (SCB-1). This is checked here and not in `Store::snapshot`, because the
        // Raft group also takes a snapshot to purge its log, and an error there would stop the group.
        if let Some(damage) = self.directory.damage.get() {
            return Err(damage);
        }
        let mut out = self.directory.signal.header(CHUNK);
        if !self.kept.is_empty() {
            out.push(KEEP);
            out.append(&mut self.kept);
        } else if let Some(file) = self.files.front() {
            let chunks = match &mut self.reading {
                Some(chunks) => chunks,
                none => {
                    let small_from = self.small_from.get(&file.id).copied().unwrap_or(u64::MAX);
                    none.insert(file.open()?.chunks_with(small_from))
                }
            };
            let chunk = file_chunk(self.directory.signal, chunks)?;
            if chunks.is_done() {
                self.reading = None;
                self.files.pop_front();
            }
            return Ok(Some(chunk.into()));
        } else if !self.manifest.is_empty() {
            self.manifest_hash = None;
            out.push(MANIFEST);
            out.extend_from_slice(&self.manifest.split_to(self.manifest.len().min(CHUNK_BYTES)));
        } else {
            return Ok(None);
        }
        Ok(Some(seal(out).into()))
    }
}
