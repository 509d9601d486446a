//! Finds the files that the globs match, and the files in the same directories that may have been rotated from them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::listing::{Listing, followed};
use super::names;
use crate::logs::config::Source;

/// A path to which a program writes its log. Rotated files are named after this path.
#[derive(Debug)]
pub(super) struct Root {
    /// The path as a glob matched it. `origin` is the same path after resolving symbolic links.
    pub path: PathBuf,
    pub origin: PathBuf,
    pub source: usize,
    /// Whether the glob that matched the path is being expanded for the first time.
    pub is_first: bool,
}

/// A regular file that the survey has found.
pub(super) struct Met {
    pub path: PathBuf,
    pub metadata: Metadata,
    /// The `Root` for this file's own path, if a glob matches the file.
    pub own: Option<Rc<Root>>,
    /// The `Root` whose name is similar to this file's name, so that this file may have been rotated from it.
    pub relative: Option<Rc<Root>>,
    /// Whether the file's name is the name of `relative` plus a rotation suffix.
    pub has_rotated_name: bool,
}

#[derive(Default)]
pub(super) struct Survey {
    pub listing: Listing,
    pub met: Vec<Met>,
    /// The compressed rotated files, keyed by the `origin` of their `Root`.
    pub compressed: HashMap<PathBuf, Vec<PathBuf>>,
}

/// The roots in one directory, by file name. The flag says whether a glob currently matches the root.
type Roots = BTreeMap<Vec<u8>, (Rc<Root>, bool)>;

impl Survey {
    /// Finds the files of `sources`. `known` has the roots of the files that are already followed. `inodes` has their
    /// inodes, by which a file is found even if it was renamed to an unrelated name.
    pub(super) fn take(
        sources: &[Source],
        expanded: &BTreeSet<String>,
        known: impl Iterator<Item = Root>,
        inodes: &HashSet<u64>,
    ) -> Survey {
        let mut survey = Survey::default();
        let mut directories = BTreeMap::<PathBuf, Roots>::new();
        let mut add = |root: Root, is_matched| {
            if let (Some(directory), Some(name)) = (root.origin.parent(), root.origin.file_name()) {
                let roots = directories.entry(directory.to_owned()).or_default();
                roots
                    .entry(name.as_bytes().to_owned())
                    .or_insert_with(|| (Rc::new(root), is_matched));
            }
        };
        for (number, source) in sources.iter().enumerate() {
            for glob in &source.paths {
                let found = survey.listing.expand(glob);
                let is_first = !expanded.contains(glob.as_str());
                if is_first && found.is_empty() {
                    tracing::warn!(glob = glob.as_str(), "no file matches yet");
                }
                for (path, origin) in found.into_iter().filter(|(path, _)| !source.excludes(path)) {
                    let root = Root {
                        path,
                        origin,
                        source: number,
                        is_first,
                    };
                    add(root, true);
                }
            }
        }
        known.for_each(|root| add(root, false));
        for (directory, roots) in &directories {
            survey.look_at(directory, roots, inodes);
        }
        survey
    }

    fn look_at(&mut self, directory: &Path, roots: &Roots, inodes: &HashSet<u64>) {
        let stems: HashMap<_, _> = roots
            .iter()
            .map(|(name, (root, _))| (names::stem(name), root))
            .collect();
        for entry in self.listing.entries(directory).iter() {
            let name = entry.name.as_bytes();
            let path = || directory.join(&entry.name);
            let root = roots.get(name);
            let own = root.filter(|(_, is_matched)| *is_matched).map(|(root, _)| root);
            let decompressed = names::decompressed(name);
            let plain = decompressed.unwrap_or(name);
            let mut rotated = names::rotated_from(plain).find_map(|name| roots.get(name));
            // A file with a name like `a.1.log` counts as rotated only if no glob matches it. If a glob does, it is
            // treated as a separate file, because another program may write to that name.
            if rotated.is_none() && own.is_none() {
                rotated = names::rotated_within(plain).find_map(|name| roots.get(&name));
            }
            let rotated = rotated.map(|(root, _)| root);
            if let (Some(root), Some(_)) = (rotated, decompressed) {
                self.compressed
                    .entry(root.origin.clone())
                    .or_default()
                    .push(path());
            }
            let similar = || {
                let mut similar = names::resembled_stems(name).filter_map(|stem| stems.get(stem).copied());
                similar.find(|root| root.origin.file_name() != Some(entry.name.as_os_str()))
            };
            let relative = decompressed.is_none().then(|| rotated.or_else(similar)).flatten();
            if root.is_none() && relative.is_none() && !inodes.contains(&entry.inode) {
                continue;
            }
            let path = path();
            let metadata = match followed(&path) {
                Err(_) if root.is_none() => None,
                result => self.listing.unless_failed(&path, result),
            };
            match metadata {
                Some(metadata) if metadata.is_file() => self.met.push(Met {
                    path,
                    metadata,
                    own: own.cloned(),
                    relative: relative.cloned(),
                    has_rotated_name: rotated.is_some() && relative.is_some(),
                }),
                Some(metadata) if own.is_some() && !metadata.is_dir() => {
                    let why = "it is a pipe, socket or device; leave it out with `exclude`";
                    self.listing.failures.insert(path, why.into());
                }
                _ => {}
            }
        }
    }
}
