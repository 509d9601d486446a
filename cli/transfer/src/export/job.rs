//! What all export formats share: the selection, the checkpoint, progress and totals.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::RangeInclusive;

use quorate_client::LabelSet;
use quorate_proto::with_causes;
use quorate_terminal::print::{self, counted};
use quorate_terminal::progress::Progress;
use serde::{Deserialize, Serialize};

use super::source::Source;
use crate::state_file::StateFile;

/// The maximum number of distinct series that are counted. It is limited because each counted series takes memory.
const COUNTED_SERIES: usize = 1_000_000;

/// The content of the state file, which is JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State<P> {
    /// A hash of the cluster, the tenant and the flags, so that a different export doesn't resume from this state. Only
    /// a hash is stored, because the flags may contain a password.
    pub(super) export: u64,
    /// The time range of the first run, which is saved so that `now` means the same time after a resume. The start is
    /// moved forward to the first samples.
    pub(super) start_ms: i64,
    pub(super) end_ms: i64,
    /// The number of samples that all runs have exported.
    pub(super) samples: u64,
    pub(super) position: P,
}

/// One run of an export. `P` is the type of the position from which the export can be resumed.
pub(super) struct Job<P> {
    pub(super) source: Source,
    pub(super) state: State<P>,
    state_file: StateFile,
    /// The progress display, or `None` if it would be mixed with the output.
    progress: Option<Progress>,
    /// The number of samples that earlier runs have exported.
    pub(super) samples_before: u64,
    /// Hashes of the series of this run.
    series: HashSet<u64>,
    hasher: RandomState,
}

impl<P: Serialize> Job<P> {
    pub(super) fn new(
        source: Source,
        state: State<P>,
        state_file: StateFile,
        progress: Option<Progress>,
    ) -> Job<P> {
        Job {
            source,
            samples_before: state.samples,
            state,
            state_file,
            progress,
            series: HashSet::new(),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn times_ms(&self) -> RangeInclusive<i64> {
        self.state.start_ms..=self.state.end_ms
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        self.state_file.save(&self.state)
    }

    pub(super) fn forget(&self) {
        self.state_file.forget();
    }

    pub(super) fn note_resumed(&self, position: &str) {
        if let Some(path) = self.state_file.path() {
            print::note(format_args!(
                "resuming an interrupted export at {position}; to start over, remove {}",
                path.display()
            ));
        }
    }

    pub(super) fn note_series(&mut self, labels: &LabelSet) {
        if self.series.len() <= COUNTED_SERIES {
            self.series.insert(self.hasher.hash_one(labels));
        }
    }

    /// Shows the progress. `share` is between 0 and 1, and `position` says in words how far the export is.
    pub(super) fn show(&mut self, share: f64, position: &str) {
        if let Some(progress) = &mut self.progress {
            progress.show_at(self.state.samples - self.samples_before, Some(share), position);
        }
    }

    /// Prints the totals if the export succeeded. Otherwise returns the error, with advice on how to resume.
    pub(super) fn end(&self, done: anyhow::Result<()>) -> anyhow::Result<()> {
        self.progress.iter().for_each(Progress::end);
        if let Err(error) = done {
            anyhow::ensure!(
                !self.state_file.path().is_some_and(|path| path.exists()),
                "{}\nexported so far: {}; run the same command again to resume",
                with_causes(error.as_ref()),
                counted(self.state.samples, "sample")
            );
            return Err(error);
        }
        self.state_file.forget();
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
