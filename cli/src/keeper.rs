//! Keeps the state of an import or an export in a file, so that the command goes on where it was interrupted.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

/// Where the state is kept, if anywhere.
#[derive(Debug)]
pub(super) struct Keeper {
    path: Option<PathBuf>,
}

impl Keeper {
    /// Keeps nothing: a pipe can't go on where it was interrupted.
    pub(super) fn nowhere() -> Keeper {
        Keeper { path: None }
    }

    /// Chooses a place that can be written, before anything is done: the given one, else the first of `places`.
    pub(super) fn choose(
        given: Option<&Path>,
        places: impl IntoIterator<Item = Option<PathBuf>>,
    ) -> anyhow::Result<Keeper> {
        let Some(path) = given else {
            let path = places
                .into_iter()
                .flatten()
                .find(|path| try_to_write(path).is_ok());
            return Ok(Keeper { path });
        };
        try_to_write(path).with_context(|| unwritable(path))?;
        Ok(Keeper {
            path: Some(path.to_owned()),
        })
    }

    /// The file. Without one, an interrupted command begins again.
    pub(super) fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// What was saved, if anything. `whose` names the kind of command.
    pub(super) fn load<T: DeserializeOwned>(&self, whose: &str) -> anyhow::Result<Option<T>> {
        let Some(path) = &self.path else {
            return Ok(None);
        };
        let bytes = match std::fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| format!("can't read {}", path.display())),
        };
        let foreign = || {
            format!(
                "{} is no state of {whose}; remove it or give another with --state",
                path.display()
            )
        };
        serde_json::from_slice(&bytes).map(Some).with_context(foreign)
    }

    /// Replaces the file. After a crash it holds this state or the one before.
    pub(super) fn save(&self, state: &impl Serialize) -> anyhow::Result<()> {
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
            .with_context(|| unwritable(path))
    }

    /// Removes the file: nothing is left to do.
    pub(super) fn forget(&self) {
        if let Some(path) = &self.path {
            // It may never have been written. If it stays, the next run repeats the last step.
            let _gone = std::fs::remove_file(path);
        }
    }
}

fn unwritable(path: &Path) -> String {
    format!(
        "can't write {}; choose another place with --state",
        path.display()
    )
}

/// Under the name of `source` with an ending.
pub(super) fn beside(source: &Path, ending: &str) -> PathBuf {
    let mut name = source.file_name().unwrap_or_default().to_owned();
    name.push(ending);
    source.with_file_name(name)
}

/// In the user's folder for states, under a name that tells files of the same name apart.
pub(super) fn among_own_files(source: &Path, ending: &str) -> Option<PathBuf> {
    let folder = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let states = folder("XDG_STATE_HOME").or_else(|| folder("HOME").map(|home| home.join(".local/state")))?;
    let mut name = source.file_name().unwrap_or_default().to_owned();
    let path = xxh3_64(source.as_os_str().as_encoded_bytes());
    name.push(format!("-{path:016x}{ending}"));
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
