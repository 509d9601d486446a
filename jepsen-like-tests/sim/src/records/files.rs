//! Models what a crash leaves of the record files. A file's content is durable once the file is synced. The creation or
//! removal of a name is durable once its directory is synced. A power cut keeps or loses each unsynced change,
//! independently of the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use xxhash_rust::xxh3::xxh3_64;

use crate::random::Random;

/// What a store is doing with its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// The store flushes.
    Flush,
    /// The store compacts.
    Compaction,
    /// The store stages a file of a snapshot.
    Receipt,
    /// The store switches to a snapshot.
    Install,
    /// The store is being erased.
    Erasure,
}

impl Work {
    /// All kinds of work.
    pub const ALL: [Work; 5] = [
        Self::Flush,
        Self::Compaction,
        Self::Receipt,
        Self::Install,
        Self::Erasure,
    ];
}

/// Maps each path below the root to the file's content, or to `None` for a directory.
type Listing = BTreeMap<PathBuf, Option<Vec<u8>>>;

/// What is known to be durable below a root directory.
#[derive(Default)]
pub struct Files {
    /// The digests of the file contents that were synced. They are not keyed by path, so a renamed file stays synced.
    contents: BTreeSet<u64>,
    /// What each directory held when it was last synced.
    durable: Listing,
    /// A copy of the files at the moment of a crash during a call to the store. It is needed because destructors change
    /// the files before the crash is simulated.
    frozen: Option<Listing>,
}

impl Files {
    /// Notes that the file or directory `path` below `root` is synced.
    pub fn sync(&mut self, root: &Path, path: &Path) -> io::Result<()> {
        if root.join(path).is_dir() {
            self.durable.retain(|other, _| other.parent() != Some(path));
            self.durable.extend(list(root, path)?);
        } else {
            self.contents.insert(xxh3_64(&fs::read(root.join(path))?));
        }
        Ok(())
    }

    /// Makes the next crash use the files as they are now.
    pub fn freeze(&mut self, root: &Path) -> io::Result<()> {
        self.frozen = Some(list_all(root, Path::new(""))?);
        Ok(())
    }

    /// Copies the files below `old` that survive a crash to `new`.
    pub fn crash(
        &mut self,
        (old, new): (&Path, &Path),
        is_power_cut: bool,
        random: &mut Random,
    ) -> io::Result<()> {
        let mut left = match self.frozen.take() {
            Some(frozen) => frozen,
            None if old.is_dir() => list_all(old, Path::new(""))?,
            None => return Ok(()),
        };
        if is_power_cut {
            left = self.cut_power(&left, random);
            self.contents
                .extend(left.values().flatten().map(|content| xxh3_64(content)));
            self.durable.clone_from(&left);
        }
        fs::create_dir_all(new)?;
        left.iter().try_for_each(|(path, content)| match content {
            Some(content) => fs::write(new.join(path), content),
            None => fs::create_dir(new.join(path)),
        })
    }

    fn cut_power(&self, written: &Listing, random: &mut Random) -> Listing {
        let mut left = Listing::new();
        // A directory sorts before its entries, so it is already decided whether the parent of a path survives.
        for path in BTreeSet::from_iter(written.keys().chain(self.durable.keys())) {
            let has_parent = path
                .parent()
                .is_some_and(|parent| parent == Path::new("") || left.contains_key(parent));
            let Some(mut entry) = random
                .pick(&[written, &self.durable])
                .get(path)
                .filter(|_| has_parent)
                .cloned()
            else {
                continue;
            };
            if let Some(content) = &mut entry
                && !self.contents.contains(&xxh3_64(content))
            {
                content.truncate(random.between(0, content.len() as u64) as usize);
            }
            left.insert(path.clone(), entry);
        }
        left
    }
}

fn list(root: &Path, directory: &Path) -> io::Result<Listing> {
    let read = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        let content = entry.file_type()?.is_file().then(|| fs::read(entry.path()));
        Ok((directory.join(entry.file_name()), content.transpose()?))
    };
    fs::read_dir(root.join(directory))?.map(read).collect()
}

fn list_all(root: &Path, directory: &Path) -> io::Result<Listing> {
    let mut all = Listing::new();
    for (path, content) in list(root, directory)? {
        if content.is_none() {
            all.extend(list_all(root, &path)?);
        }
        all.insert(path, content);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the distinct contents that a file can have after a crash, if the paths in `syncs` were synced after it
    /// was written. `None` means that the file is gone.
    fn outcomes(syncs: &[&str], is_power_cut: bool) -> Vec<Option<String>> {
        let crash = |seed| {
            let dir = tempfile::tempdir().unwrap();
            let mut files = Files::default();
            let old = dir.path().join("old");
            let new = dir.path().join("new");
            fs::create_dir(&old).unwrap();
            fs::write(old.join("file"), "x").unwrap();
            syncs
                .iter()
                .for_each(|path| files.sync(&old, Path::new(path)).unwrap());
            files
                .crash((&old, &new), is_power_cut, &mut Random::new(seed))
                .unwrap();
            fs::read_to_string(new.join("file")).ok()
        };
        Vec::from_iter(BTreeSet::from_iter((0..16).map(crash)))
    }

    #[test]
    fn a_file_survives_a_power_cut_only_if_it_and_its_directory_were_synced() {
        let whole = || Some("x".to_owned());
        let empty = Some(String::new());
        assert_eq!(outcomes(&[], false), [whole()]);
        assert_eq!(outcomes(&["file", ""], true), [whole()]);
        assert_eq!(outcomes(&["file"], true), [None, whole()]);
        assert_eq!(outcomes(&[""], true), [empty, whole()]);
    }
}
