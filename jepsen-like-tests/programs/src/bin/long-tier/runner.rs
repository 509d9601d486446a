//! Runs the builds and the steps that are due, and records each attempt. A step is due if this machine can run it and
//! it hasn't passed yet.

use std::cmp::Reverse;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use quorate_jepsen_like_tests::report::say;

use crate::journal::{Attempt, Journal, Outcome};
use crate::session;
use crate::step::{Build, Step};
use crate::table::{Row, Status};

/// The default number of steps that run at once. It is chosen for two cores, because most steps spend half of their
/// time waiting.
pub(crate) const LANES: NonZeroUsize = NonZeroUsize::new(3).expect("three is not zero");

/// One invocation of the long tier.
pub(crate) struct Runner<'a> {
    journal: Journal,
    stop: &'a AtomicBool,
    /// A function that returns whether the code under test still matches the journal's key.
    is_unchanged: &'a dyn Fn() -> Result<bool>,
    builds: Vec<Built>,
    lanes: NonZeroUsize,
}

/// A build that this invocation has run. Builds of earlier invocations don't count, because another checkout may have
/// overwritten their output since.
struct Built {
    build: Build,
    row: Row,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        journal: Journal,
        stop: &'a AtomicBool,
        is_unchanged: &'a dyn Fn() -> Result<bool>,
    ) -> Runner<'a> {
        Runner {
            journal,
            stop,
            is_unchanged,
            builds: Vec::new(),
            lanes: LANES,
        }
    }

    pub(crate) fn with_lanes(self, lanes: NonZeroUsize) -> Runner<'a> {
        Runner { lanes, ..self }
    }

    /// Whether `step` is due and needs `build`.
    pub(crate) fn needs(&self, step: &Step, build: Build) -> bool {
        self.is_due(step) && step.needs.contains(&build)
    }

    /// Runs `step`, which produces `build`, unless the runner has been stopped.
    pub(crate) fn build(&mut self, build: Build, step: &Step) -> Result<()> {
        if !self.is_stopped() {
            let log = self.announce("build", step);
            let attempt = attempt(step, log, self.stop)?;
            let row = self.record(step, attempt)?;
            self.builds.push(Built { build, row });
        }
        Ok(())
    }

    pub(crate) fn has_built(&self, build: Build) -> bool {
        self.builds
            .iter()
            .any(|built| built.build == build && built.row.status == Status::Passed)
    }

    /// Runs each step that is due, once. A failure doesn't keep the later steps from running.
    ///
    /// The steps are queued in the order of their kinds. Within a kind, the steps with the longest time limits come
    /// first, so that no long step begins last. At most `lanes` steps run at once, each on its own thread. Whenever
    /// fewer are running, the runner starts the first queued step that may run concurrently with the running steps.
    pub(crate) fn run(&mut self, steps: &[Step]) -> Result<()> {
        let mut waiting = self.runnable(steps);
        waiting.sort_by_key(|step| (step.kind, Reverse(step.limit)));
        let count = waiting.len();
        let mut running: Vec<&Step> = Vec::new();
        let (sender, ended) = mpsc::channel();
        let stop = self.stop;
        std::thread::scope(|scope| {
            loop {
                while let Some(step) = self.take_next(&mut waiting, &running) {
                    let log = self.announce(&format!("{}/{count}", count - waiting.len()), step);
                    let sender = sender.clone();
                    scope.spawn(move || sender.send((step, attempt(step, log, stop))).is_ok());
                    running.push(step);
                }
                if running.is_empty() {
                    return Ok(());
                }
                let (step, attempt) = ended.recv()?;
                running.retain(|other| other.name != step.name);
                if let Err(error) = attempt.and_then(|attempt| self.record(step, attempt)) {
                    // Stop the other running steps, because the thread scope waits for them before it returns.
                    stop.store(true, Ordering::Relaxed);
                    return Err(error);
                }
            }
        })
    }

    /// Returns the steps that are due, except those that need a build that has failed.
    fn runnable<'s>(&self, steps: &'s [Step]) -> Vec<&'s Step> {
        let mut runnable = Vec::new();
        for step in steps.iter().filter(|step| self.is_due(step)) {
            if step.needs.iter().all(|build| self.has_built(*build)) {
                runnable.push(step);
            } else if !self.is_stopped() {
                say(format_args!(
                    "{} can't run, because a build has failed",
                    step.name
                ));
            }
        }
        runnable
    }

    fn take_next<'s>(&self, waiting: &mut Vec<&'s Step>, running: &[&Step]) -> Option<&'s Step> {
        if self.is_stopped() || running.len() == self.lanes.get() {
            return None;
        }
        let fits = |step: &&Step| running.iter().all(|other| step.kind.may_run_beside(other.kind));
        let position = waiting.iter().position(fits)?;
        Some(waiting.remove(position))
    }

    pub(crate) fn build_rows(&self) -> Vec<Row> {
        self.builds.iter().map(|built| built.row.clone()).collect()
    }

    pub(crate) fn rows(&self, steps: &[Step]) -> Vec<Row> {
        steps.iter().map(|step| self.row(step)).collect()
    }

    fn row(&self, step: &Step) -> Row {
        Row::new(step, &self.journal.attempts_at(step))
    }

    fn is_due(&self, step: &Step) -> bool {
        step.skip_reason.is_none() && self.row(step).status != Status::Passed
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Says that a step begins, and returns the path of its log.
    fn announce(&self, position: &str, step: &Step) -> PathBuf {
        let log = self.journal.next_log(step);
        say(format_args!("[{position}] {} > {}", step.name, log.display()));
        log
    }

    /// Records an attempt, and returns a table row that shows only this attempt.
    fn record(&mut self, step: &Step, mut attempt: Attempt) -> Result<Row> {
        let is_unchanged = (self.is_unchanged)();
        // If the checkout has changed, the step may have tested the changed code, so a pass is recorded as `Stopped`. A
        // failure is still recorded, because the change may be a regression file that the failing step wrote.
        if attempt.outcome == Outcome::Passed && !matches!(is_unchanged, Ok(true)) {
            attempt.outcome = Outcome::Stopped;
        }
        let row = Row::new(step, &[&attempt]);
        self.journal.record(attempt)?;
        say(format_args!("{}", row.line(0)));
        ensure!(
            is_unchanged?,
            "the checkout or QUORATE_BIN changed during {}; see `git status`, and undo the change to continue",
            step.name
        );
        Ok(row)
    }
}

/// Runs a step to its end.
fn attempt(step: &Step, log: PathBuf, stop: &AtomicBool) -> Result<Attempt> {
    let began = Instant::now();
    // Catch panics. If this thread ended without sending a result, the runner would wait forever.
    let executed = std::panic::catch_unwind(|| session::execute(step, &log, stop));
    let outcome = executed.unwrap_or_else(|_| bail!("the runner panicked in {}", step.name))?;
    Ok(Attempt {
        step: step.name.clone(),
        command: step.command.clone(),
        outcome,
        took: began.elapsed(),
        log,
    })
}
