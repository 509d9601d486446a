//! How far an import has come, so that it goes on where it was interrupted.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use anyhow::ensure;
use serde::{Deserialize, Serialize};

use super::openmetrics::Place;
use crate::keeper::{Keeper, among_own_files, beside};

const VERSION: u32 = 1;
const ENDING: &str = ".quorate-import";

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

    /// Chooses where the state is kept: at the given place, else beside the source, else among the user's own files.
    /// Gives the state that is there, or this one.
    pub(super) fn open(self, given: Option<&Path>, source: &Path) -> anyhow::Result<(Keeper, State)> {
        let places = [Some(beside(source, ENDING)), among_own_files(source, ENDING)];
        let keeper = Keeper::choose(given, places)?;
        let (Some(known), Some(path)) = (keeper.load::<State>("an import")?, keeper.path()) else {
            return Ok((keeper, self));
        };
        ensure!(
            (known.version, &known.cluster, &known.tenant, &known.source)
                == (self.version, &self.cluster, &self.tenant, &self.source),
            "{} belongs to another import (from {} to tenant {} of cluster {}); remove it or give another with --state",
            path.display(),
            known.source,
            known.tenant,
            known.cluster
        );
        Ok((keeper, known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_goes_on_and_another_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/state");
        let source = directory.path().join("a.om");
        let open = |tenant| State::new("c", tenant, &source).open(Some(&path), &source);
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
        let error = fresh().open(Some(&below), &below).unwrap_err();
        assert!(format!("{error:#}").contains("--state"), "{error:#}");
        // By default there are other places, or none is used.
        let (keeper, state) = fresh().open(None, &below).unwrap();
        assert_ne!(keeper.path(), Some(&*beside(&below, ENDING)));
        assert_eq!(state, fresh());
    }

    #[test]
    fn sources_of_the_same_name_have_states_of_their_own() {
        let place = |path: &str| among_own_files(Path::new(path), ENDING);
        if let (Some(one), Some(other)) = (place("/a/data.om"), place("/b/data.om")) {
            assert_ne!(one, other);
        }
    }
}
