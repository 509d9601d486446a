//! The saved progress of an import, from which it resumes after an interruption.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use anyhow::ensure;
use serde::{Deserialize, Serialize};

use super::openmetrics::Position;
use crate::state_file::{StateFile, beside, in_state_dir};

const VERSION: u32 = 1;
const SUFFIX: &str = ".quorate-import";

/// The content of the state file, which is JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    version: u32,
    /// The destination and the source, so that a different import doesn't resume from this state.
    cluster: String,
    tenant: String,
    source: String,
    /// The blocks that are completely stored.
    pub(super) blocks: BTreeSet<String>,
    /// The block that was being read.
    pub(super) block: Option<String>,
    /// The number of that block's series that are completely stored.
    pub(super) done: u64,
    /// The position up to which an OpenMetrics text is stored. The position includes a checksum, because the file may
    /// have been replaced.
    #[serde(default)]
    pub(super) text: Option<Position>,
    /// The time range to which this state applies. `None` means all times.
    #[serde(default)]
    times_ms: Option<(i64, i64)>,
}

impl State {
    /// The state of an import that has not started.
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

    /// Adapts the state to the time range `wanted_ms`. The progress is reset unless the time range of the previous run
    /// includes all of `wanted_ms`.
    pub(super) fn within(mut self, wanted_ms: &RangeInclusive<i64>) -> State {
        let start_ms = *wanted_ms.start();
        let end_ms = *wanted_ms.end();
        if self
            .times_ms
            .is_some_and(|(first_ms, last_ms)| start_ms < first_ms || end_ms > last_ms)
        {
            self = State::new(&self.cluster, &self.tenant, Path::new(&self.source));
        }
        self.times_ms = Some((start_ms, end_ms));
        self
    }

    /// Chooses the state file. It is at the `given` path if there is one. Otherwise it is next to the source, or in the
    /// user's state directory if the source's directory isn't writable. Returns the file with the state that is saved
    /// in it, or with `self` if nothing is saved. Fails if the saved state belongs to another import.
    pub(super) fn open(self, given: Option<&Path>, source: &Path) -> anyhow::Result<(StateFile, State)> {
        let candidates = [Some(beside(source, SUFFIX)), in_state_dir(source, SUFFIX)];
        let state_file = StateFile::choose(given, candidates)?;
        let (Some(known), Some(path)) = (state_file.load::<State>("an import")?, state_file.path()) else {
            return Ok((state_file, self));
        };
        ensure!(
            (known.version, &known.cluster, &known.tenant, &known.source)
                == (self.version, &self.cluster, &self.tenant, &self.source),
            "{} belongs to another import (from {} to tenant {} of cluster {}); remove it or give another with --state-file",
            path.display(),
            known.source,
            known.tenant,
            known.cluster
        );
        Ok((state_file, known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_import_resumes_and_another_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/state");
        let source = directory.path().join("a.om");
        let open = |tenant| State::new("c", tenant, &source).open(Some(&path), &source);
        let (state_file, mut state) = open("t").unwrap();
        state.blocks.insert("A".into());
        state.block = Some("B".into());
        state.done = 7;
        state.text = Some(Position {
            lines: 3,
            checksum: 4,
        });
        state_file.save(&state).unwrap();
        assert_eq!(open("t").unwrap().1, state);
        let error = open("u").unwrap_err().to_string();
        assert!(error.contains("--state-file"), "{error}");
        std::fs::write(&path, "{").unwrap();
        assert!(open("t").is_err());
        state_file.forget();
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
    fn a_path_that_cannot_be_written_is_seen_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        std::fs::write(&file, "").unwrap();
        // Use a path below a regular file, because not even root can create it.
        let below = file.join("a.om");
        let fresh = || State::new("c", "t", &below);
        let error = fresh().open(Some(&below), &below).unwrap_err();
        assert!(format!("{error:#}").contains("--state-file"), "{error:#}");
        // Without --state-file, another location is used, or none.
        let (state_file, state) = fresh().open(None, &below).unwrap();
        assert_ne!(state_file.path(), Some(&*beside(&below, SUFFIX)));
        assert_eq!(state, fresh());
    }

    #[test]
    fn sources_of_the_same_name_have_states_of_their_own() {
        let position = |path: &str| in_state_dir(Path::new(path), SUFFIX);
        if let (Some(one), Some(other)) = (position("/a/data.om"), position("/b/data.om")) {
            assert_ne!(one, other);
        }
    }
}
