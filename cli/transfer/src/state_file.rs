//! The state file from which an interrupted import or export resumes.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

/// The file in which the state is saved, if there is one.
#[derive(Debug)]
pub struct StateFile {
    path: Option<PathBuf>,
}

impl StateFile {
    /// Returns a state file that saves nothing. It is used for pipes, which can't be resumed.
    pub(crate) fn none() -> StateFile {
        StateFile { path: None }
    }

    /// Chooses a writable path before the work starts. That is the given path if there is one, and otherwise the first
    /// writable path in `candidates`. Fails if the given path isn't writable. If no candidate is writable, the state
    /// isn't saved.
    pub fn choose(
        given: Option<&Path>,
        candidates: impl IntoIterator<Item = Option<PathBuf>>,
    ) -> anyhow::Result<StateFile> {
        let Some(path) = given else {
            let path = candidates
                .into_iter()
                .flatten()
                .find(|path| try_to_write(path).is_ok());
            return Ok(StateFile { path });
        };
        try_to_write(path).with_context(|| unwritable(path))?;
        Ok(StateFile {
            path: Some(path.to_owned()),
        })
    }

    /// Returns the file's path. `None` means that nothing is saved, so an interrupted command starts over.
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// Loads the saved state, if there is one. `whose` names the kind of command for the error message.
    pub fn load<T: DeserializeOwned>(&self, whose: &str) -> anyhow::Result<Option<T>> {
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
                "{} is not the state file of {whose}; remove it or give another with --state-file",
                path.display()
            )
        };
        serde_json::from_slice(&bytes).map(Some).with_context(foreign)
    }

    /// Replaces the file atomically.
    pub fn save(&self, state: &impl Serialize) -> anyhow::Result<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let temporary = temporary(path);
        let written = File::create(&temporary).and_then(|mut file| {
            file.write_all(&serde_json::to_vec_pretty(state)?)?;
            file.sync_all()
        });
        written
            .and_then(|()| std::fs::rename(&temporary, path))
            .with_context(|| unwritable(path))
    }

    /// Removes the file once the work is done.
    pub fn forget(&self) {
        if let Some(path) = &self.path {
            // Errors are ignored. The file may never have been written, and if its removal fails, the next run only
            // repeats the last step.
            let _gone = std::fs::remove_file(path);
        }
    }
}

fn unwritable(path: &Path) -> String {
    format!(
        "can't write {}; choose another path with --state-file",
        path.display()
    )
}

/// Returns the path of `source` with `suffix` appended.
pub(crate) fn beside(source: &Path, suffix: &str) -> PathBuf {
    let mut name = source.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    source.with_file_name(name)
}

/// Returns a path in the user's state directory, or `None` if neither `XDG_STATE_HOME` nor `HOME` is an absolute path.
/// The file name includes a hash of `source`, so that sources with the same name don't collide.
pub fn in_state_dir(source: &Path, suffix: &str) -> Option<PathBuf> {
    let folder = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let states = folder("XDG_STATE_HOME").or_else(|| folder("HOME").map(|home| home.join(".local/state")))?;
    let mut name = source.file_name().unwrap_or_default().to_owned();
    let path = xxh3_64(source.as_os_str().as_encoded_bytes());
    name.push(format!("-{path:016x}{suffix}"));
    Some(states.join("quorate").join(name))
}

/// The temporary file that is renamed over the state file.
fn temporary(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(".tmp");
    name.into()
}

fn try_to_write(path: &Path) -> std::io::Result<()> {
    let temporary = temporary(path);
    let made = match File::create(&temporary) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            std::fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))?;
            File::create(&temporary)
        }
        made => made,
    };
    made.and_then(|_file| std::fs::remove_file(&temporary))
}
