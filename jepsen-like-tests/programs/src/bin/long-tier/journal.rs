//! The journal of all attempts to run steps for one key, which identifies the code under test. The journal is kept in a
//! file that survives a crash of the machine.

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use crate::step::{Selection, Step};

const FILE: &str = "results.json";

/// How an attempt ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Passed,
    Failed {
        reason: String,
    },
    /// The attempt neither passed nor failed, so it says nothing about the step.
    Stopped,
}

/// One run of a step.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) step: String,
    pub(crate) command: Vec<String>,
    pub(crate) outcome: Outcome,
    pub(crate) took: Duration,
    pub(crate) log: PathBuf,
}

/// All attempts, from the oldest to the newest.
#[derive(Debug)]
pub(crate) struct Journal {
    directory: PathBuf,
    attempts: Vec<Attempt>,
}

impl Journal {
    /// Reads the journal in `directory`, or begins one.
    pub(crate) fn open(directory: &Path) -> Result<Journal> {
        std::fs::create_dir_all(directory)
            .with_context(|| format!("can't create {}", directory.display()))?;
        let path = directory.join(FILE);
        let attempts = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .with_context(|| format!("{} is damaged; delete it to start over", path.display()))?,
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(error).with_context(|| format!("can't read {}", path.display())),
        };
        Ok(Journal {
            directory: directory.to_owned(),
            attempts,
        })
    }

    pub(crate) fn record(&mut self, attempt: Attempt) -> Result<()> {
        self.attempts.push(attempt);
        self.save()
    }

    pub(crate) fn forget(&mut self, selection: &Selection) -> Result<()> {
        self.attempts.retain(|attempt| !selection.contains(&attempt.step));
        self.save()
    }

    /// Returns the attempts at a step. Attempts with another command, such as an upgrade from another release, don't
    /// count.
    pub(crate) fn attempts_at(&self, step: &Step) -> Vec<&Attempt> {
        self.attempts
            .iter()
            .filter(|attempt| attempt.step == step.name && attempt.command == step.command)
            .collect()
    }

    /// Returns the log path for a step's next attempt. Each attempt has its own log, so that a passing attempt doesn't
    /// overwrite the log of a failed attempt.
    pub(crate) fn next_log(&self, step: &Step) -> PathBuf {
        let name = step.name.replace('/', "-");
        let log = |number: u32| self.directory.join(format!("{name}.{number}.log"));
        // Look at the files instead of the journal, because an attempt that was ended by a crash has a log but no
        // journal entry.
        let mut number = 1;
        while log(number).exists() {
            number += 1;
        }
        log(number)
    }

    fn save(&self) -> Result<()> {
        let path = self.directory.join(FILE);
        let replace = || -> Result<()> {
            let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
            file.write_all(&serde_json::to_vec_pretty(&self.attempts)?)?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            Ok(File::open(&self.directory)?.sync_all()?)
        };
        replace().with_context(|| format!("can't write {}", path.display()))
    }
}
