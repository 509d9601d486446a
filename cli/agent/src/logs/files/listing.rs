//! Expands globs, and remembers the directories that were listed. One `stat` call per directory then shows whether it
//! must be listed again.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::fs::{self, FileType, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use glob::Pattern;
use quorate_sorting::Order as _;

use crate::logs::config::AS_A_SHELL;

/// How long after a change a directory's timestamp can't be trusted. File timestamps are coarse, so a directory that
/// changed this recently may change again without getting a new timestamp.
const RACY: Duration = Duration::from_millis(50);

/// The metadata that reveals whether a file or directory has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp {
    inode: u64,
    pub size: u64,
    changed: (i64, i64),
}

impl Stamp {
    pub(super) fn of(metadata: &Metadata) -> Stamp {
        Stamp {
            inode: metadata.ino(),
            size: metadata.len(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

/// Returns how long ago the content was last changed.
pub(super) fn age(metadata: &Metadata) -> Duration {
    let since = |time| SystemTime::now().duration_since(time).ok();
    metadata.modified().ok().and_then(since).unwrap_or_default()
}

pub(super) struct Entry {
    pub name: OsString,
    pub inode: u64,
    kind: FileType,
}

/// The paths that are watched for changes. If one of them changes, the directories are listed again.
#[derive(Default)]
pub(super) struct Watched {
    stamps: Vec<(PathBuf, Option<Stamp>)>,
    is_racy: bool,
}

impl Watched {
    pub(super) fn add(&mut self, path: &Path, metadata: Option<&Metadata>) {
        self.is_racy |=
            metadata.is_some_and(|metadata| (Duration::from_nanos(1)..RACY).contains(&age(metadata)));
        self.stamps.push((path.to_owned(), metadata.map(Stamp::of)));
    }

    pub(super) fn has_changed(&self) -> bool {
        let differs =
            |(path, stamp): &(PathBuf, _)| fs::metadata(path).ok().as_ref().map(Stamp::of) != *stamp;
        self.is_racy || self.stamps.iter().any(differs)
    }
}

/// One pass over the directories, with the entries that it has read.
#[derive(Default)]
pub(super) struct Listing {
    directories: HashMap<PathBuf, Rc<[Entry]>>,
    pub watched: Watched,
    /// The paths that exist and can't be read, with the cause.
    pub failures: BTreeMap<PathBuf, String>,
}

impl Listing {
    /// Returns the entries of a directory. Each directory is read only once per listing.
    pub(super) fn entries(&mut self, directory: &Path) -> Rc<[Entry]> {
        if let Some(entries) = self.directories.get(directory) {
            return entries.clone();
        }
        self.watched.add(directory, fs::metadata(directory).ok().as_ref());
        let entry = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            Ok(Entry {
                name: entry.file_name(),
                inode: entry.ino(),
                kind: entry.file_type()?,
            })
        };
        let read =
            fs::read_dir(directory).and_then(|entries| entries.map(entry).collect::<io::Result<Rc<[_]>>>());
        let entries = self.unless_failed(directory, read).unwrap_or_default();
        self.directories.insert(directory.to_owned(), entries.clone());
        entries
    }

    /// Returns the value of `result`. An error is recorded in `failures`, unless it only means that the path doesn't
    /// exist.
    pub(super) fn unless_failed<T>(&mut self, path: &Path, result: io::Result<T>) -> Option<T> {
        if let Err(error) = &result
            && !matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            )
        {
            self.failures.insert(path.to_owned(), explain(error));
        }
        result.ok()
    }

    /// Returns the paths that a glob matches, each paired with the same path after resolving symbolic links.
    pub(super) fn expand(&mut self, glob: &Pattern) -> Vec<(PathBuf, PathBuf)> {
        let mut parts = Vec::from_iter(glob.as_str().split('/').filter(|part| !part.is_empty()));
        if parts.last() == Some(&"**") {
            parts.push("*");
        }
        let Some(Ok(last)) = parts.pop().map(Pattern::new) else {
            return Vec::new();
        };
        let directories = parts.iter().fold(vec![PathBuf::from("/")], |parents, part| {
            self.below(parents, part)
        });
        let mut found = Vec::new();
        for directory in directories {
            let entries = self.entries(&directory);
            let Ok(real) = fs::canonicalize(&directory) else {
                continue;
            };
            for entry in entries
                .iter()
                .filter(|entry| matches(&last, entry) && !entry.kind.is_dir())
            {
                let path = directory.join(&entry.name);
                if !entry.kind.is_symlink() {
                    found.push((path, real.join(&entry.name)));
                } else if let Some(target) =
                    self.unless_failed(&path, followed(&path).and_then(|_| fs::canonicalize(&path)))
                {
                    found.push((path, target));
                } else {
                    self.watched.add(&path, None);
                }
            }
        }
        found.order();
        found
    }

    /// Returns the directories in `parents` that one component of a glob matches.
    fn below(&mut self, mut parents: Vec<PathBuf>, part: &str) -> Vec<PathBuf> {
        if Pattern::escape(part) == part {
            return parents.iter().map(|parent| parent.join(part)).collect();
        }
        if part == "**" {
            // `**` doesn't follow symbolic links, because they could form a cycle.
            let mut next = 0;
            while let Some(parent) = parents.get(next).cloned() {
                let entries = self.entries(&parent);
                let directories = entries.iter().filter(|entry| entry.kind.is_dir());
                parents.extend(directories.map(|entry| parent.join(&entry.name)));
                next += 1;
            }
            return parents;
        }
        let Ok(pattern) = Pattern::new(part) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for parent in parents {
            let entries = self.entries(&parent);
            let directories = entries
                .iter()
                .filter(|entry| !entry.kind.is_file() && matches(&pattern, entry));
            found.extend(directories.map(|entry| parent.join(&entry.name)));
        }
        found
    }
}

fn matches(pattern: &Pattern, entry: &Entry) -> bool {
    pattern.matches_with(&entry.name.to_string_lossy(), AS_A_SHELL)
}

/// Describes an error, and adds the usual remedy if there is one.
pub(super) fn explain(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "permission denied; add the agent's user to the group of the file, or give it CAP_DAC_READ_SEARCH"
                .into()
        }
        _ => error.to_string(),
    }
}

/// Returns the metadata of a file, or of the target of a symbolic link. Fails for a link unless it is owned by root, by
/// the agent's user, or by the owner of the target. Without this check, a user could create a link to a file that only
/// the agent may read, and so get its content shipped.
pub(super) fn followed(path: &Path) -> io::Result<Metadata> {
    let own = fs::symlink_metadata(path)?;
    if !own.is_symlink() {
        return Ok(own);
    }
    let target = fs::metadata(path)?;
    if ![0, rustix::process::geteuid().as_raw(), target.uid()].contains(&own.uid()) {
        return Err(io::Error::other(
            "it is a link to a file of another user; name that file itself",
        ));
    }
    Ok(target)
}
