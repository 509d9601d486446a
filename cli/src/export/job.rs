//! What exports of every form have: their series and times, a saved state, progress and counts.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::RangeInclusive;

use quorate_client::LabelSet;
use serde::{Deserialize, Serialize};

use super::source::Source;
use crate::import::progress::Progress;
use crate::keeper::Keeper;
use crate::print;
use crate::table::counted;

/// Series are counted up to so many, since each takes memory.
const COUNTED_SERIES: usize = 1_000_000;

/// The state file, JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State<P> {
    /// A hash of the cluster, the tenant and the flags, which may hold a password: another export must not go on here.
    pub(super) export: u64,
    /// The times of the first run, so that `now` stays the same. The start is moved up to the first samples.
    pub(super) start_ms: i64,
    pub(super) end_ms: i64,
    /// Exported by all runs.
    pub(super) samples: u64,
    pub(super) position: P,
}

/// One run of an export. `P` says how far it is.
pub(super) struct Job<P> {
    pub(super) source: Source,
    pub(super) state: State<P>,
    keeper: Keeper,
    /// `None` where it would be mixed with the output.
    progress: Option<Progress>,
    /// Samples that earlier runs have exported.
    pub(super) samples_before: u64,
    /// Hashes of the series of this run.
    series: HashSet<u64>,
    hasher: RandomState,
}

impl<P: Serialize> Job<P> {
    pub(super) fn new(source: Source, state: State<P>, keeper: Keeper, progress: Option<Progress>) -> Job<P> {
        Job {
            source,
            samples_before: state.samples,
            state,
            keeper,
            progress,
            series: HashSet::new(),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn times_ms(&self) -> RangeInclusive<i64> {
        self.state.start_ms..=self.state.end_ms
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        self.keeper.save(&self.state)
    }

    pub(super) fn forget(&self) {
        self.keeper.forget();
    }

    pub(super) fn say_resumed(&self, place: &str) {
        if let Some(path) = self.keeper.path() {
            print::note(format_args!(
                "an interrupted export goes on at {place}; to begin anew, remove {}",
                path.display()
            ));
        }
    }

    pub(super) fn note_series(&mut self, labels: &LabelSet) {
        if self.series.len() <= COUNTED_SERIES {
            self.series.insert(self.hasher.hash_one(labels));
        }
    }

    /// `share` is between 0 and 1.
    pub(super) fn show(&mut self, share: f64, place: &str) {
        if let Some(progress) = &mut self.progress {
            progress.show_at(self.state.samples - self.samples_before, Some(share), place);
        }
    }

    /// Says what was exported, or adds to the error how to go on.
    pub(super) fn end(&self, done: anyhow::Result<()>) -> anyhow::Result<()> {
        self.progress.iter().for_each(Progress::end);
        if let Err(error) = done {
            anyhow::ensure!(
                !self.keeper.path().is_some_and(|path| path.exists()),
                "{error:#}\nexported so far: {}; the same command goes on from there",
                counted(self.state.samples, "sample")
            );
            return Err(error);
        }
        self.keeper.forget();
        let more = if self.series.len() > COUNTED_SERIES {
            "more than "
        } else {
            ""
        };
        let before = match self.samples_before {
            0 => String::new(),
            samples => format!(", and {samples} before the interruption"),
        };
        print::note(format_args!(
            "{} of {more}{} series{before}",
            counted(self.state.samples - self.samples_before, "sample"),
            self.series.len().min(COUNTED_SERIES)
        ));
        Ok(())
    }
}
