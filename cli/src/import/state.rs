//! How far an import has come, so that it goes on where it was interrupted.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::openmetrics::Place;

const VERSION: u32 = 1;

/// The state file, JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    version: u32,
    /// Where to and what from: another import must not go on here.
    cluster: String,
    tenant: String,
    source: String,
    /// Blocks of which everything is stored.
    pub(super) blocks: BTreeSet<String>,
    /// The block that was being read.
    pub(super) block: Option<String>,
    /// Series of that block of which everything is stored.
    pub(super) done: u64,
    /// Text of which everything is stored. Another file may lie at the same path by now.
    #[serde(default)]
    pub(super) text: Option<Place>,
    /// The first and the last time that all this holds for. `None`: all times.
    #[serde(default)]
    times_ms: Option<(i64, i64)>,
}

impl State {
    /// A state of nothing done.
    pub(super) fn new(cluster: &str, tenant: &str, source: &Path) -> State {
        State {
            version: VERSION,
            cluster: cluster.to_owned(),
            tenant: tenant.to_owned(),
            source: source.display().to_string(),
            blocks: BTreeSet::new(),
            block: None,
            done: 0,
            text: None,
            times_ms: None,
        }
    }

    /// What is done of an import of these times: nothing, if the run before left some of them out.
    pub(super) fn within(mut self, wanted_ms: &RangeInclusive<i64>) -> State {
        let (start_ms, end_ms) = (*wanted_ms.start(), *wanted_ms.end());
        if self
            .times_ms
            .is_some_and(|(first_ms, last_ms)| start_ms < first_ms || end_ms > last_ms)
        {
            self = State::new(&self.cluster, &self.tenant, Path::new(&self.source));
        }
        self.times_ms = Some((start_ms, end_ms));
        self
    }

    /// The state in a file, or this one when there is none.
    fn load(self, path: &Path) -> anyhow::Result<State> {
        let bytes = match std::fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(self),
            Err(error) => return Err(error).with_context(|| format!("can't read {}", path.display())),
        };
        let known: State = serde_json::from_slice(&bytes)
            .with_context(|| format!("{} is no state of an import", path.display()))?;
        ensure!(
            (known.version, &known.cluster, &known.tenant, &known.source)
                == (self.version, &self.cluster, &self.tenant, &self.source),
            "{} belongs to another import (from {} to tenant {} of cluster {}); remove it or give another with --state",
            path.display(),
            known.source,
            known.tenant,
            known.cluster
        );
        Ok(known)
    }
}

/// Where the state is kept, if anywhere.
#[derive(Debug)]
pub(super) struct Keeper {
    path: Option<PathBuf>,
}

impl Keeper {
    /// Keeps nothing: what comes through a pipe can't be read from where it was interrupted.
    pub(super) fn nowhere() -> Keeper {
        Keeper { path: None }
    }

    /// Chooses a place that can be written, before anything is imported: the given one, else beside the source, else
    /// among the user's own files. Gives what is noted there, too.
    pub(super) fn open(given: Option<&Path>, source: &Path, fresh: State) -> anyhow::Result<(Keeper, State)> {
        if let Some(path) = given {
            try_to_write(path).with_context(|| {
                format!(
                    "can't write {}; choose another place with --state",
                    path.display()
                )
            })?;
            let keeper = Keeper {
                path: Some(path.to_owned()),
            };
            return Ok((keeper, fresh.load(path)?));
        }
        let places = [Some(beside(source)), among_own_files(source)];
        let writable = |path: &PathBuf| try_to_write(path).is_ok();
        match places.into_iter().flatten().find(writable) {
            Some(path) => {
                let state = fresh.load(&path)?;
                Ok((Keeper { path: Some(path) }, state))
            }
            None => Ok((Keeper::nowhere(), fresh)),
        }
    }

    /// Whether an interrupted import can go on where it was.
    pub(super) fn keeps(&self) -> bool {
        self.path.is_some()
    }

    /// Replaces the file. After a crash it holds this state or the one before.
    pub(super) fn save(&self, state: &State) -> anyhow::Result<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let aside = aside(path);
        let written = File::create(&aside).and_then(|mut file| {
            file.write_all(&serde_json::to_vec_pretty(state)?)?;
            file.sync_all()
        });
        written
            .and_then(|()| std::fs::rename(&aside, path))
            .with_context(|| {
                format!(
                    "can't write {}; choose another place with --state",
                    path.display()
                )
            })
    }

    /// Removes the file: nothing is left to do.
    pub(super) fn forget(&self) {
        if let Some(path) = &self.path {
            // It may never have been written. If it stays, the next run finds everything stored.
            let _gone = std::fs::remove_file(path);
        }
    }
}

fn beside(source: &Path) -> PathBuf {
    let mut name = source.file_name().unwrap_or_default().to_owned();
    name.push(".quorate-import");
    source.with_file_name(name)
}

/// In the user's folder for states, under a name that tells files of the same name apart.
fn among_own_files(source: &Path) -> Option<PathBuf> {
    let folder = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let states = folder("XDG_STATE_HOME").or_else(|| folder("HOME").map(|home| home.join(".local/state")))?;
    let mut name = source.file_name().unwrap_or_default().to_owned();
    let path = xxh3_64(source.as_os_str().as_encoded_bytes());
    name.push(format!("-{path:016x}.quorate-import"));
    Some(states.join("quorate").join(name))
}

/// Where the next state is written before it takes the place of the last.
fn aside(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(".tmp");
    name.into()
}

fn try_to_write(path: &Path) -> std::io::Result<()> {
    let aside = aside(path);
    let made = match File::create(&aside) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            std::fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))?;
            File::create(&aside)
        }
        made => made,
    };
    made.and_then(|_file| std::fs::remove_file(&aside))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_goes_on_and_another_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/state");
        let source = directory.path().join("a.om");
        let open = |tenant| Keeper::open(Some(&path), &source, State::new("c", tenant, &source));
        let (keeper, mut state) = open("t").unwrap();
        state.blocks.insert("A".into());
        (state.block, state.done) = (Some("B".into()), 7);
        state.text = Some(Place {
            lines: 3,
            checksum: 4,
        });
        keeper.save(&state).unwrap();
        assert_eq!(open("t").unwrap().1, state);
        let error = open("u").unwrap_err().to_string();
        assert!(error.contains("--state"), "{error}");
        std::fs::write(&path, "{").unwrap();
        assert!(open("t").is_err());
        keeper.forget();
        assert_eq!(open("t").unwrap().1, State::new("c", "t", &source));
        let left: Vec<_> = std::fs::read_dir(path.parent().unwrap()).unwrap().collect();
        assert!(left.is_empty(), "{left:?}");
    }

    #[test]
    fn what_a_run_left_out_is_not_done() {
        let mut state = State::new("c", "t", Path::new("a")).within(&(10..=20));
        state.blocks.insert("A".into());
        for (wanted_ms, done) in [(10..=20, 1), (11..=19, 1), (9..=20, 0), (10..=21, 0)] {
            assert_eq!(state.clone().within(&wanted_ms).blocks.len(), done);
        }
    }

    #[test]
    fn a_place_that_cannot_be_written_is_seen_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        std::fs::write(&file, "").unwrap();
        // Not even root can make a file below a file.
        let below = file.join("a.om");
        let fresh = || State::new("c", "t", &below);
        let error = Keeper::open(Some(&below), &below, fresh()).unwrap_err();
        assert!(format!("{error:#}").contains("--state"), "{error:#}");
        // By default there are other places, or none is used.
        let (keeper, state) = Keeper::open(None, &below, fresh()).unwrap();
        assert_ne!(keeper.path, Some(beside(&below)));
        assert_eq!(state, fresh());
    }

    #[test]
    fn sources_of_the_same_name_have_states_of_their_own() {
        let place = |path: &str| among_own_files(Path::new(path));
        if let (Some(one), Some(other)) = (place("/a/data.om"), place("/b/data.om")) {
            assert_ne!(one, other);
        }
    }
}
