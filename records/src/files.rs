//! The directory of a replica: immutable files that are named by a hash of their content, and the manifest.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use quorate_archive::ItemRef;
use quorate_damage::DamageNote;
use quorate_fault::mutant;
use quorate_lanes::PacedFile;
use quorate_series::varint::{Reader, put_u64};
use xxhash_rust::xxh3::Xxh3;

use crate::archived_file::ArchivedFile;
use crate::error::{Result, StoreError};
use crate::page::{CHUNK_BYTES, Chunking};
use crate::signal::Signal;

const MANIFEST: &str = "MANIFEST";
/// The name of the marker file in a directory that is being erased. While the marker exists, all other files are
/// invalid.
const ERASED: &str = "ERASED";
const TEMPORARY: &str = ".tmp";
/// The error number that Linux and macOS report for a sector that can't be read.
const EIO: i32 = 5;

/// What identifies an immutable file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct FileId {
    pub(crate) hash: u128,
    pub(crate) bytes: u64,
}

impl FileId {
    pub(crate) fn put(self, out: &mut Vec<u8>) {
        out.extend(self.hash.to_le_bytes());
        put_u64(out, self.bytes);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<FileId> {
        let hash = u128::from_le_bytes(reader.array()?);
        let bytes = reader.varint()?;
        Some(FileId { hash, bytes })
    }
}

pub(crate) fn name_of(hash: u128) -> String {
    format!("{hash:032x}")
}

pub(crate) fn hash_in(path: &Path) -> Option<u128> {
    let name = path.file_name()?.to_str()?;
    u128::from_str_radix(name, 16)
        .ok()
        .filter(|hash| name_of(*hash) == name)
}

pub(crate) fn sync_directory(path: &Path) -> Result<()> {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    quorate_fault::before_sync(path);
    File::open(path)
        .and_then(|directory| directory.sync_all())
        .map_err(StoreError::io(path))
}

pub(crate) fn create_directory(path: &Path) -> Result<()> {
    let parent = path.parent().unwrap_or(path);
    if !parent.as_os_str().is_empty() && !parent.exists() {
        create_directory(parent)?;
    }
    match fs::create_dir(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(StoreError::io(path)(error)),
        _ => sync_directory(parent),
    }
}

/// Returns the paths in a directory, or an empty list if the directory is missing.
pub(crate) fn paths_in(path: &Path) -> Result<Vec<PathBuf>> {
    let paths = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    match paths {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        paths => paths.map_err(StoreError::io(path)),
    }
}

/// Removes a file or directory, if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    } {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(StoreError::io(path)(error)),
        _ => Ok(()),
    }
}

/// Removes the directory of a replica. After a crash, either the directory is still intact, or the next open or erase
/// finishes removing it.
pub(crate) fn erase(path: &Path) -> Result<()> {
    if !path.try_exists().map_err(StoreError::io(path))? {
        return Ok(());
    }
    let marker = path.join(ERASED);
    File::create(&marker).map_err(StoreError::io(&marker))?;
    sync_directory(path)?;
    let mut others = paths_in(path)?.into_iter().filter(|other| *other != marker);
    others.try_for_each(|other| remove(&other))?;
    sync_directory(path)?;
    remove(path)?;
    sync_directory(path.parent().unwrap_or(path))
}

pub(crate) fn is_erased(dir: &Path) -> bool {
    dir.join(ERASED).exists()
}

pub(crate) fn manifest_path(dir: &Path) -> PathBuf {
    dir.join(MANIFEST)
}

/// Reads the manifest's bytes. Returns `None` in a new directory.
pub(crate) fn read_manifest(dir: &Path) -> Result<Option<Vec<u8>>> {
    let path = manifest_path(dir);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error)
            if error.kind() == ErrorKind::NotFound
                && paths_in(dir)?.iter().all(|file| hash_in(file).is_none()) =>
        {
            Ok(None)
        }
        Err(error) => Err(unreadable(&path, error)),
    }
}

/// Converts the error of a read. A missing file, a file that is too short and an unreadable sector count as damage.
fn unreadable(path: &Path, error: io::Error) -> StoreError {
    let problem = match error.kind() {
        ErrorKind::NotFound => "it is missing",
        ErrorKind::UnexpectedEof => "it is too short",
        _ if error.raw_os_error() == Some(EIO) => "the disk can't read it",
        _ => return StoreError::io(path)(error),
    };
    StoreError::damaged(path.display(), problem)
}

#[derive(Default)]
struct Uses {
    /// The number of [`Pinned`] handles of each file. A file can have several, because the same content can be written
    /// or installed twice.
    pins: HashMap<u128, usize>,
    /// The hashes of the files that the manifest on disk may refer to. These files must not be removed.
    named: HashSet<u128>,
    /// Whether the store is closed. If so, the directory may belong to another store by now.
    is_closed: bool,
}

pub(crate) struct Directory {
    pub(crate) signal: &'static Signal,
    pub(crate) path: PathBuf,
    uses: Mutex<Uses>,
    temporaries: AtomicU64,
    pub(crate) damage: DamageNote<StoreError>,
}

impl Directory {
    pub(crate) fn open(signal: &'static Signal, path: &Path) -> Result<Arc<Directory>> {
        if is_erased(path) {
            erase(path)?;
        }
        create_directory(path)?;
        // A killed process may have renamed a manifest without syncing the directory. The rename must be durable before
        // orphaned files are removed.
        sync_directory(path)?;
        Ok(Arc::new(Directory {
            signal,
            path: path.to_owned(),
            uses: Mutex::default(),
            temporaries: AtomicU64::new(0),
            damage: DamageNote::default(),
        }))
    }

    pub(crate) fn close(&self) {
        self.uses.lock().is_closed = true;
    }

    pub(crate) fn manifest_path(&self) -> PathBuf {
        manifest_path(&self.path)
    }

    /// Remembers `error` if it indicates damage and no earlier damage is remembered.
    pub(crate) fn note(&self, error: &StoreError) {
        if !mutant!("span_damage_forgotten") {
            self.damage.note(error);
        }
    }

    /// Replaces the manifest, atomically and durably. The caller must have pinned the files that the manifest names.
    pub(crate) fn write_manifest(&self, bytes: &[u8], named: HashSet<u128>) -> Result<()> {
        sync_directory(&self.path)?;
        // Protect the files of both the old and the new manifest, because a restart may find either one if a step below
        // fails.
        self.uses.lock().named.extend(&named);
        let mut file = self.create()?;
        file.write(bytes)?;
        file.sync()?;
        file.rename(&self.manifest_path())?;
        if mutant!("span_log_purged_before_manifest") {
            return Ok(());
        }
        sync_directory(&self.path)?;
        self.uses.lock().named = named;
        Ok(())
    }

    /// Removes what a crash has left behind: temporary files, and files that are not in `named`.
    pub(crate) fn keep_only(&self, named: HashSet<u128>) -> Result<()> {
        for path in paths_in(&self.path)? {
            let is_temporary = path.to_string_lossy().ends_with(TEMPORARY);
            if is_temporary || hash_in(&path).is_some_and(|hash| !named.contains(&hash)) {
                remove(&path)?;
            }
        }
        self.uses.lock().named = named;
        Ok(())
    }

    pub(crate) fn create(&self) -> Result<NewFile> {
        let number = self.temporaries.fetch_add(1, Ordering::Relaxed);
        let path = self.path.join(format!("{number}{TEMPORARY}"));
        let file = File::create(&path).map_err(StoreError::io(&path))?;
        Ok(NewFile {
            out: BufWriter::with_capacity(CHUNK_BYTES / 4, PacedFile::new(file)),
            path,
            is_renamed: false,
            hasher: Box::default(),
            bytes: 0,
        })
    }

    /// Syncs a file, renames it to the hash of its content, and pins it.
    pub(crate) fn finish(self: &Arc<Self>, mut file: NewFile) -> Result<Arc<Pinned>> {
        if !mutant!("span_block_not_synced") {
            file.sync()?;
        }
        let pinned = self.pin(file.id());
        file.rename(&pinned.path)?;
        Ok(pinned)
    }

    /// Keeps the file with this id from being removed. The file need not exist yet.
    pub(crate) fn pin(self: &Arc<Self>, id: FileId) -> Arc<Pinned> {
        *self.uses.lock().pins.entry(id.hash).or_default() += 1;
        Arc::new(Pinned {
            directory: self.clone(),
            path: self.path.join(name_of(id.hash)),
            id,
        })
    }
}

/// A file that is being written. It is removed unless it is renamed.
pub(crate) struct NewFile {
    out: BufWriter<PacedFile>,
    path: PathBuf,
    is_renamed: bool,
    hasher: Box<Xxh3>,
    pub(crate) bytes: u64,
}

impl NewFile {
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.hasher.update(bytes);
        self.bytes += bytes.len() as u64;
        self.out.write_all(bytes).map_err(StoreError::io(&self.path))
    }

    pub(crate) fn id(&self) -> FileId {
        FileId {
            hash: self.hasher.digest128(),
            bytes: self.bytes,
        }
    }

    pub(crate) fn sync(&mut self) -> Result<()> {
        self.out.flush().map_err(StoreError::io(&self.path))?;
        quorate_fault::before_sync(&self.path);
        self.out.get_ref().sync_all().map_err(StoreError::io(&self.path))
    }

    pub(crate) fn rename(mut self, to: &Path) -> Result<()> {
        fs::rename(&self.path, to).map_err(StoreError::io(to))?;
        self.is_renamed = true;
        Ok(())
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_renamed {
            // If this fails, the next open removes the file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// A handle to a file. The file is kept as long as a handle exists or a manifest refers to it. The handle holds no file
/// descriptor.
pub(crate) struct Pinned {
    directory: Arc<Directory>,
    pub(crate) path: PathBuf,
    pub(crate) id: FileId,
}

impl Pinned {
    pub(crate) fn signal(&self) -> &'static Signal {
        self.directory.signal
    }

    /// Opens the file. Any damage that is found in it is recorded in the `Directory`.
    pub(crate) fn open(&self) -> Result<OpenFile> {
        match OpenFile::open(&self.path, self.id) {
            Ok(file) => Ok(OpenFile {
                directory: Some(self.directory.clone()),
                ..file
            }),
            Err(_) if self.directory.uses.lock().is_closed => Err(StoreError::io(&self.path)(
                io::Error::other("the replica was closed"),
            )),
            Err(error) => {
                self.directory.note(&error);
                Err(error)
            }
        }
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let mut uses = self.directory.uses.lock();
        let hash = self.id.hash;
        let pins = uses.pins.remove(&hash).unwrap_or(1);
        if pins > 1 {
            uses.pins.insert(hash, pins - 1);
        } else if !uses.is_closed && !uses.named.contains(&hash) {
            // If this fails, the next open removes the file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

enum Content {
    Local(File, PathBuf),
    Archived(ArchivedFile),
}

pub(crate) struct OpenFile {
    content: Content,
    /// The `Directory` in which damage of this file is recorded, or `None` if the file is not part of an open store.
    directory: Option<Arc<Directory>>,
    pub(crate) id: FileId,
}

impl OpenFile {
    pub(crate) fn open(path: &Path, id: FileId) -> Result<OpenFile> {
        let file = File::open(path).map_err(|error| unreadable(path, error))?;
        Ok(OpenFile {
            content: Content::Local(file, path.to_owned()),
            directory: None,
            id,
        })
    }

    pub(crate) fn archived(file: ArchivedFile, id: FileId) -> OpenFile {
        OpenFile {
            content: Content::Archived(file),
            directory: None,
            id,
        }
    }

    /// Returns the frames of the archive that hold a range of the file. A local file has none.
    pub(crate) fn frames_of(&self, bytes: Range<u64>) -> Vec<(ItemRef, usize)> {
        match &self.content {
            Content::Local(..) => Vec::new(),
            Content::Archived(file) => file.frames_of(bytes).collect(),
        }
    }

    pub(crate) fn damaged(&self, problem: &'static str) -> StoreError {
        match &self.content {
            Content::Local(_, path) => self.noted(StoreError::damaged(path.display(), problem)),
            Content::Archived(file) => file.damaged(problem),
        }
    }

    fn noted(&self, error: StoreError) -> StoreError {
        if let Some(directory) = &self.directory {
            directory.note(&error);
        }
        error
    }

    pub(crate) fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        if offset.saturating_add(length as u64) > self.id.bytes {
            return Err(self.damaged("a page is beyond its end"));
        }
        let (file, path) = match &self.content {
            Content::Local(file, path) => (file, path),
            Content::Archived(file) => return file.read(offset, length),
        };
        let mut bytes = vec![0; length];
        match file.read_exact_at(&mut bytes, offset) {
            Ok(()) => Ok(bytes),
            Err(error) => Err(self.noted(unreadable(path, error))),
        }
    }

    pub(crate) fn chunks(self) -> Chunks {
        self.chunks_with(u64::MAX)
    }

    /// Returns a reader of the file's chunks, which are small from the offset `small_from` on.
    pub(crate) fn chunks_with(self, small_from: u64) -> Chunks {
        Chunks {
            chunking: Chunking {
                bytes: self.id.bytes,
                small_from,
            },
            file: self,
            progress: ReadProgress::default(),
        }
    }

    /// Checks that the hash of the file's content matches its name.
    pub(crate) fn verify(self) -> Result<()> {
        let mut chunks = self.chunks();
        while !chunks.is_done() {
            chunks.next()?;
        }
        Ok(())
    }
}

/// Reads a file from its beginning. The last chunk is returned only if the whole file is intact.
pub(crate) struct Chunks {
    pub(crate) file: OpenFile,
    pub(crate) progress: ReadProgress,
    chunking: Chunking,
}

/// How much of a file was read, and the hash of those bytes.
#[derive(Default)]
pub(crate) struct ReadProgress {
    pub(crate) offset: u64,
    hasher: Box<Xxh3>,
}

impl Chunks {
    pub(crate) fn is_done(&self) -> bool {
        self.progress.offset == self.file.id.bytes
    }

    pub(crate) fn next(&mut self) -> Result<Vec<u8>> {
        let left = self.file.id.bytes - self.progress.offset;
        let chunk = self.file.read(
            self.progress.offset,
            (self.chunking.end_of(self.progress.offset) - self.progress.offset) as usize,
        )?;
        self.progress.hasher.update(&chunk);
        if chunk.len() as u64 == left && self.progress.hasher.digest128() != self.file.id.hash {
            return Err(self.file.damaged("its content doesn't have the hash in its name"));
        }
        self.progress.offset += chunk.len() as u64;
        Ok(chunk)
    }
}
