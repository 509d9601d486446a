//! The key under which results are stored. It changes whenever the code under test changes, so that a result never
//! counts for different code.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::command;

/// What the results depend on.
#[derive(Debug)]
pub(crate) struct Inputs {
    pub(crate) checkout: PathBuf,
    /// The file that `QUORATE_BIN` names.
    pub(crate) binary: Option<PathBuf>,
    /// The other environment variables that begin with `QUORATE_`. They can make a test shorter, or fix its seed.
    pub(crate) settings: BTreeMap<OsString, OsString>,
}

impl Inputs {
    pub(crate) fn of_this_process() -> Result<Inputs> {
        let mut settings: BTreeMap<OsString, OsString> = std::env::vars_os()
            .filter(|(name, _)| name.as_bytes().starts_with(b"QUORATE_"))
            .collect();
        let binary = settings.remove(OsStr::new("QUORATE_BIN")).map(PathBuf::from);
        ensure!(
            binary.as_deref().is_none_or(Path::is_absolute),
            "QUORATE_BIN must be an absolute path, because tests run in the directories of their crates"
        );
        Ok(Inputs {
            checkout: std::env::current_dir()?,
            binary,
            settings,
        })
    }

    /// Returns the key, which consists of the commit and a hash of the uncommitted changes, the binary and the
    /// settings.
    pub(crate) fn key(&self) -> Result<String> {
        let commit = String::from_utf8(self.git(&["rev-parse", "--short=12", "HEAD"])?)?;
        // The hash may differ between versions of Rust. That is harmless, because a new compiler should invalidate the
        // results anyway.
        let mut hasher = DefaultHasher::new();
        self.git(&["diff", "--binary", "--no-ext-diff", "HEAD", "--"])?
            .hash(&mut hasher);
        let untracked = self.git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
        untracked.hash(&mut hasher);
        let paths = untracked
            .split(|byte| *byte == 0)
            .map(|name| self.checkout.join(OsStr::from_bytes(name)));
        // Git also lists nested repositories and links to directories. Only their names are hashed, not their content.
        for path in paths.filter(|path| path.is_file()).chain(self.binary.clone()) {
            hash_of_file(&path)?.hash(&mut hasher);
        }
        self.settings.hash(&mut hasher);
        Ok(format!("{}-{:016x}", commit.trim(), hasher.finish()))
    }

    /// Runs git in the checkout and returns its output.
    pub(crate) fn git(&self, arguments: &[&str]) -> Result<Vec<u8>> {
        command::output(Command::new("git").args(arguments).current_dir(&self.checkout))
    }
}

pub(crate) fn hash_of_file(path: &Path) -> Result<u64> {
    let content = std::fs::read(path).with_context(|| format!("can't read {}", path.display()))?;
    let mut hasher = DefaultHasher::new();
    content.hash(&mut hasher);
    Ok(hasher.finish())
}
