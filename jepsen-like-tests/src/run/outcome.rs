//! The result of a run.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Result, bail, ensure};
use serde::Serialize;

use super::RunOptions;
use super::archived::Archived;
use crate::checker::{STARVED, Verdict, check_availability};
use crate::failover::{Times, stalls, write_failovers};
use crate::history::{Action, FaultKind, Operation};
use crate::nemesis::Injected;
use crate::nemesis::plan::MAX_REDRAWS;
use crate::report_html::{CheckerResult, Coverage, Outcome, RunSummary};

/// The result of a run.
#[derive(Debug, Clone, Default, Serialize)]
pub struct RunResult {
    /// The seed that repeats the run.
    pub seed: u64,
    /// When the run was checked, as text.
    pub began: String,
    /// Name of the mix.
    pub mix: String,
    /// The number of faults of each kind that were injected and undone.
    pub fired: BTreeMap<FaultKind, u64>,
    /// How often each kind of fault was injected again because the earlier attempts had no effect.
    pub redrawn: BTreeMap<FaultKind, u64>,
    /// The number of acknowledged samples, which had to be stored.
    pub acked: u64,
    /// The number of samples that were deleted, and so had to be absent.
    pub deleted: u64,
    /// Spans that were acknowledged.
    pub spans: u64,
    /// Lines that were acknowledged.
    #[serde(default)]
    pub lines: u64,
    /// The number of samples whose write had an unknown outcome, and that turned out to be stored.
    pub unknown_stored: u64,
    /// The number of samples whose write had an unknown outcome, and that turned out not to be stored.
    pub unknown_absent: u64,
    /// Faults that lasted long enough for availability to be checked.
    pub lasting_faults: u64,
    /// What was done with the archive, if the mix has one.
    pub archived: Option<Archived>,
    /// Seconds under load.
    pub loaded_s: f64,
    /// Violations, by the name of the rule that found them.
    pub violations: BTreeMap<String, u64>,
    /// The first violations, each with its rule and what was seen.
    pub shown: Vec<(String, String)>,
    /// A description of the first few time bounds that were missed while the nodes were starved of CPU time. Such
    /// misses make the run void.
    pub starved: Option<String>,
    /// What kept the run from finishing, such as a fault that could not be injected or undone, or a cluster that did
    /// not heal.
    pub troubles: Vec<String>,
    /// For each shard of a killed leader, the time from the kill to the first acknowledgement, in milliseconds.
    pub failover_ms: Vec<f64>,
    /// How many shards of killed leaders never acknowledged a write again.
    pub failover_unfinished: usize,
    /// How often a shard stopped acknowledging writes although its leader didn't change.
    pub stalls: usize,
}

impl RunResult {
    pub(super) fn new(options: &RunOptions, injected: &Injected) -> RunResult {
        RunResult {
            seed: options.seed,
            mix: options.mix.name.to_owned(),
            fired: injected.fired.clone(),
            redrawn: injected.redrawn.clone(),
            began: jiff::ZonedDateTime::now()
                .strftime("%Y-%m-%d %H:%M:%S")
                .to_string(),
            archived: options.mix.archive.then(Archived::default),
            troubles: injected.troubles.clone(),
            ..RunResult::default()
        }
    }

    /// Whether the run finished without a violation.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty() && self.troubles.is_empty()
    }

    /// How many faults there were.
    pub fn faults(&self) -> u64 {
        self.fired.values().sum()
    }

    /// Fails if the run has no violation but is void: a planned kind of fault never took effect, a step of archiving
    /// never happened, or nodes missed a time bound while they were starved of CPU time.
    pub fn ensure_not_void(&self, wished: &[FaultKind]) -> Result<()> {
        if let Some(starved) = self.starved.as_ref().filter(|_| self.is_good()) {
            bail!(
                "the run is void, because other work has starved the nodes; repeat it on an idle machine: {starved}"
            );
        }
        let missing: Vec<&str> = wished
            .iter()
            .filter(|kind| !self.fired.contains_key(kind))
            .map(|kind| kind.name())
            .collect();
        ensure!(
            missing.is_empty() || !self.is_good(),
            "the run is void: {missing:?} had no effect, also in {MAX_REDRAWS} redraws"
        );
        let omissions = self
            .archived
            .as_ref()
            .map(Archived::omissions)
            .unwrap_or_default();
        ensure!(
            omissions.is_empty() || !self.is_good(),
            "the run is void: {}",
            omissions.join(", ")
        );
        Ok(())
    }

    /// Returns the result if the run finished without a violation, and otherwise an error that describes what went
    /// wrong.
    pub fn into_result(self) -> Result<RunResult> {
        ensure!(self.is_good(), "{self}\n{:#?}\n{:#?}", self.troubles, self.shown);
        Ok(self)
    }

    pub(super) fn add_reading(&mut self, when: &str, reading: Result<Verdict>) {
        let verdict = match reading {
            Ok(verdict) => verdict,
            // If the data couldn't be read back, nothing is known about what is stored, so this is not a violation.
            Err(error) => return self.troubles.push(format!("{when}, can't be checked: {error:#}")),
        };
        self.acked = self.acked.max(verdict.acked);
        self.deleted = self.deleted.max(verdict.deleted);
        self.spans = self.spans.max(verdict.spans);
        self.lines = self.lines.max(verdict.lines);
        self.unknown_stored = verdict.unknown_stored;
        self.unknown_absent = verdict.unknown_absent;
        for (checker, count) in &verdict.by_checker {
            let of_this = verdict
                .shown
                .iter()
                .filter(|violation| violation.checker() == *checker);
            let shown: Vec<String> = of_this
                .take(3)
                .map(|violation| format!("{violation:?}"))
                .collect();
            if *checker == STARVED {
                self.starved = Some(shown.join(" "));
                continue;
            }
            // Each read-back checks the whole history so far, including the part that an earlier read-back checked. So
            // the new count replaces the earlier count.
            self.violations.remove(*checker);
            self.blame(checker, *count, format!("{when}: {}", shown.join(" ")));
        }
    }

    fn blame(&mut self, checker: &str, count: u64, what: String) {
        *self.violations.entry(checker.to_owned()).or_default() += count;
        self.shown.push((checker.to_owned(), what));
    }

    /// Adds the crashes, failover times, stalls and lasting faults that the history shows.
    pub(super) fn measure(&mut self, history: &[Operation]) {
        // If the checkers have run, they have already counted the crashes.
        let checked = self.violations.contains_key("crashed");
        for operation in history.iter().filter(|_| !checked) {
            if let Action::Crash { node, detail } = &operation.action {
                self.blame("crashed", 1, format!("node {node}: {detail}"));
            }
        }
        let times: Times = write_failovers(history);
        self.failover_unfinished = times.unfinished;
        self.failover_ms = times.sorted_ms().to_vec();
        self.stalls = stalls(history);
        self.lasting_faults = check_availability(history).periods;
    }
}

impl RunResult {
    /// Returns the summary that the run's HTML report shows.
    pub(super) fn summary(&self, options: &RunOptions) -> RunSummary {
        let outcome = match (self.is_good(), self.ensure_not_void(options.mix.kinds)) {
            (true, Ok(())) => Outcome::Passed,
            (true, Err(void)) => Outcome::Void(void.to_string()),
            (false, _) if self.violations.is_empty() => Outcome::Broken(self.troubles.join("; ")),
            (false, _) => Outcome::Failed,
        };
        let coverage = |same: &[FaultKind]| Coverage {
            kind: same[0],
            wished: same.len() as u64,
            fired: self.fired.get(&same[0]).copied().unwrap_or_default(),
        };
        let network = options.mix.wire;
        let medium = options.medium;
        let load = if let Some(archived) = &self.archived {
            format!("months of short-lived series, spans and lines; {archived}")
        } else if options.mix.months {
            "months of short-lived series".to_owned()
        } else {
            format!("{} samples/s", options.rate)
        };
        RunSummary {
            name: self.mix.clone(),
            began: self.began.clone(),
            duration_ms: (self.loaded_s * 1e3) as u64,
            seed: self.seed,
            command: format!(
                "make jepsen ARGS=\"--seed {} --mixes {} --minutes {}\"",
                self.seed,
                self.mix,
                options.duration.as_secs().div_ceil(60) + 1
            ),
            facts: vec![
                (
                    "nodes".to_owned(),
                    "3, each in a network namespace with a disk of its own".to_owned(),
                ),
                ("network".to_owned(), format!("{network:?}")),
                ("disks".to_owned(), format!("{medium:?}")),
                ("load".to_owned(), load),
            ],
            outcome,
            acked: self.acked,
            unknown_stored: self.unknown_stored,
            unknown_absent: self.unknown_absent,
            checkers: CheckerResult::all(&self.violations, &self.shown),
            coverage: options.mix.kinds.chunk_by(FaultKind::eq).map(coverage).collect(),
            failovers_ms: self.failover_ms.clone(),
            failovers_unfinished: self.failover_unfinished as u64,
            kept: vec![("history".to_owned(), options.out_dir.join(super::HISTORY))],
        }
    }
}

fn list(counts: &BTreeMap<FaultKind, u64>) -> String {
    let counts = counts
        .iter()
        .map(|(kind, count)| format!("{count} {}", kind.name()));
    Vec::from_iter(counts).join(", ")
}

impl fmt::Display for RunResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "mix {} seed {}: {} acknowledged samples in {:.0} s, {} deleted, {} spans, {} lines, {} faults ({}); ",
            self.mix,
            self.seed,
            self.acked,
            self.loaded_s,
            self.deleted,
            self.spans,
            self.lines,
            self.faults(),
            list(&self.fired)
        )?;
        if !self.redrawn.is_empty() {
            write!(f, "drawn again for lack of effect: {}; ", list(&self.redrawn))?;
        }
        if let Some(archived) = &self.archived {
            write!(f, "{archived}; ")?;
        }
        if self.lasting_faults > 0 {
            write!(f, "availability was checked in {} of them; ", self.lasting_faults)?;
        }
        if let Some(starved) = &self.starved {
            write!(f, "{starved}; ")?;
        }
        match (self.violations.is_empty(), self.troubles.is_empty()) {
            (true, true) => write!(f, "no violation"),
            (false, _) => write!(f, "VIOLATIONS {:?}", self.violations),
            (true, false) => write!(f, "NOT FINISHED: {}", self.troubles.join("; ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Violation;

    fn result_of(violations: impl IntoIterator<Item = Violation>) -> RunResult {
        let mut verdict = Verdict::default();
        verdict.blame_all(violations);
        let mut result = RunResult::default();
        result.add_reading("healed", Ok(verdict));
        result
    }

    #[test]
    fn starvation_makes_a_run_void_unless_it_has_a_violation() {
        let starved = Violation::Starved {
            rule: "work_stalled",
            detail: "50 %".to_owned(),
        };
        let void = result_of([starved.clone()]);
        assert!(void.violations.is_empty());
        let error = void.ensure_not_void(&[]).unwrap_err().to_string();
        assert!(
            error.contains("work_stalled") && error.contains("50 %"),
            "{error}"
        );

        let failed = result_of([starved, Violation::UnknownSeries("x".to_owned())]);
        assert!(!failed.is_good());
        assert!(failed.ensure_not_void(&[]).is_ok());
    }
}
