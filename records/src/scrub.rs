//! Checks the files of a replica against the hashes in their names. An open store is checked in small steps, and a
//! closed one all at once.

use std::path::{Path, PathBuf};

use crate::entry::Position;
use crate::error::{Result, StoreError};
use crate::files::{self, FileId, OpenFile, ReadProgress, name_of};
use crate::manifest::Decoded;
use crate::signal::Signal;
use crate::store::Store;

/// The progress of a store's scrub. It pins no files, because a scrub may pause for hours.
pub struct Scrub {
    /// The files that remain to be checked. The last file in the list is the one being read.
    files: Vec<FileId>,
    progress: ReadProgress,
    /// The number of times that damage had been recorded when the scrub began.
    earlier_findings: u64,
}

impl Store {
    /// Returns the first damage that was found since the store was opened, or since a scrub last found the store
    /// intact.
    pub fn damage(&self) -> Option<StoreError> {
        self.directory.damage.get()
    }

    /// Returns the paths of the manifest and of the files that it names.
    pub fn files(&self) -> Vec<PathBuf> {
        let manifest = self.state.lock().manifest.clone();
        let named = manifest.files().map(|file| file.path.clone());
        named.chain([self.directory.manifest_path()]).collect()
    }

    /// Begins a scrub of the files that are durable now. [`Self::scrub_step`] carries it out.
    pub fn begin_scrub(&self) -> Scrub {
        let manifest = self.state.lock().manifest.clone();
        Scrub {
            files: manifest.files().map(|file| file.id).collect(),
            progress: ReadProgress::default(),
            earlier_findings: self.directory.damage.count(),
        }
    }

    /// Verifies at most one more megabyte, and returns the number of bytes read. `None` means that the scrub has ended
    /// and the store is intact. Damage is returned and [noted](Self::damage).
    pub fn scrub_step(&self, scrub: &mut Scrub) -> Result<Option<u64>, StoreError> {
        let Some(&id) = scrub.files.last() else {
            let checked = decode_manifest(self.signal(), &self.directory.path);
            checked.inspect_err(|error| self.directory.note(error))?;
            // Clear the recorded damage, unless a reader has found damage during the scrub. That damage may be in a
            // file that the scrub had already checked.
            self.directory
                .damage
                .clear_unless_noted_since(scrub.earlier_findings);
            return self.damage().map_or(Ok(None), Err);
        };
        let manifest = self.state.lock().manifest.clone();
        let mut bytes = 0;
        // Skip a file that was replaced since the scrub began. Its replacement has just been written, and needs no
        // check yet.
        if let Some(file) = manifest.files().find(|file| file.id == id) {
            let mut chunks = file.open()?.chunks();
            chunks.progress = std::mem::take(&mut scrub.progress);
            bytes = chunks.next()?.len() as u64;
            if !chunks.is_done() {
                scrub.progress = chunks.progress;
                return Ok(Some(bytes));
            }
        }
        scrub.progress = ReadProgress::default();
        scrub.files.pop();
        Ok(Some(bytes))
    }
}

/// Reads the manifest from disk. Returns `None` if the directory has no files yet.
fn read_manifest(signal: &Signal, dir: &Path) -> Result<Option<Decoded>> {
    let decode = |bytes: Vec<u8>| Decoded::new(signal, &bytes, files::manifest_path(dir).display());
    files::read_manifest(dir)?.map(decode).transpose()
}

/// Reads the manifest of an open store, for which a missing manifest is an error.
fn decode_manifest(signal: &Signal, dir: &Path) -> Result<Decoded> {
    let missing = || StoreError::damaged(files::manifest_path(dir).display(), "it is missing");
    read_manifest(signal, dir)?.ok_or_else(missing)
}

/// What [`verify_directory`] has found.
#[derive(Debug, Default)]
pub struct Verified {
    /// How many files the manifest names.
    pub files: u64,
    /// The total size of those files.
    pub bytes: u64,
    /// The problems: one error if the manifest is damaged or lacks entries that the Raft log has purged, and one for
    /// each file that is damaged or can't be read.
    pub problems: Vec<StoreError>,
}

/// Verifies all files of a store that isn't open, and changes nothing. A store whose erasure has begun counts as having
/// no files.
///
/// `purged` is the position up to which the store's Raft log is purged. Without it, a store that is completely lost
/// would look like a new one.
pub fn verify_directory(signal: &Signal, dir: &Path, purged: Option<Position>) -> Verified {
    let mut verified = Verified::default();
    if files::is_erased(dir) {
        return verified;
    }
    let read = match dir.try_exists() {
        Ok(false) => Ok(None),
        _ => read_manifest(signal, dir),
    };
    let manifest = read.unwrap_or_else(|error| {
        verified.problems.push(error);
        None
    });
    let durable = manifest.as_ref().and_then(|manifest| manifest.progress.position);
    if verified.problems.is_empty() && durable < purged {
        let problem = "it is missing, empty or outdated, and the log no longer has the entries that it lacks";
        verified
            .problems
            .push(StoreError::damaged(dir.display(), problem));
    }
    for id in manifest.iter().flat_map(Decoded::files) {
        verified.files += 1;
        verified.bytes = verified.bytes.saturating_add(id.bytes);
        let read = OpenFile::open(&dir.join(name_of(id.hash)), id).and_then(OpenFile::verify);
        verified.problems.extend(read.err());
    }
    verified
}
