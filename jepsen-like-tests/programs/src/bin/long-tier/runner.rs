//! Runs the builds and the steps that are due, and records each attempt.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Result, ensure};
use quorate_jepsen_like_tests::report::say;

use crate::journal::{Attempt, Journal, Outcome};
use crate::session;
use crate::step::{Build, Step};
use crate::table::{Row, Status};

/// One call of the long tier.
pub(crate) struct Runner<'a> {
    journal: Journal,
    stop: &'a AtomicBool,
    /// Whether the key of the journal still describes what is tested.
    is_unchanged: &'a dyn Fn() -> Result<bool>,
    builds: Vec<Built>,
}

/// A build of this call. Earlier ones don't count, because another checkout may have replaced their programs.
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
        }
    }

    /// Whether `step` is going to run, and needs `build` for that.
    pub(crate) fn needs(&self, step: &Step, build: Build) -> bool {
        self.is_due(step) && step.needs.contains(&build)
    }

    /// Runs `step`, which makes `build`.
    pub(crate) fn build(&mut self, build: Build, step: &Step) -> Result<()> {
        if !self.is_stopped() {
            let row = self.attempt("build", step)?;
            self.builds.push(Built { build, row });
        }
        Ok(())
    }

    pub(crate) fn has_built(&self, build: Build) -> bool {
        self.builds
            .iter()
            .any(|built| built.build == build && built.row.status == Status::Passed)
    }

    /// Runs each step that hasn't passed yet, once. A failure doesn't keep the later steps from running.
    pub(crate) fn run(&mut self, steps: &[Step]) -> Result<()> {
        let due: Vec<&Step> = steps.iter().filter(|step| self.is_due(step)).collect();
        for (number, step) in (1..).zip(&due) {
            if self.is_stopped() {
                break;
            }
            let position = format!("{number}/{}", due.len());
            if step.needs.iter().all(|build| self.has_built(*build)) {
                self.attempt(&position, step)?;
            } else {
                say(format_args!(
                    "[{position}] {} can't run, because a build has failed",
                    step.name
                ));
            }
        }
        Ok(())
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

    /// Runs a step and records the attempt. The row that it returns shows this attempt alone.
    fn attempt(&mut self, position: &str, step: &Step) -> Result<Row> {
        let log = self.journal.next_log(step);
        say(format_args!("[{position}] {} > {}", step.name, log.display()));
        let began = Instant::now();
        let mut outcome = session::execute(step, &log, self.stop)?;
        let took = began.elapsed();
        let is_unchanged = (self.is_unchanged)();
        // The step may have compiled the change. A failure is kept even so: it may have written a regression file.
        if outcome == Outcome::Passed && !matches!(is_unchanged, Ok(true)) {
            outcome = Outcome::Stopped;
        }
        let attempt = Attempt {
            step: step.name.clone(),
            command: step.command.clone(),
            outcome,
            took,
            log,
        };
        let row = Row::new(step, &[&attempt]);
        self.journal.record(attempt)?;
        say(format_args!("[{position}] {}", row.line(0)));
        ensure!(
            is_unchanged?,
            "the checkout or QUORATE_BIN changed during {}; see `git status`, and undo the change to continue",
            step.name
        );
        Ok(row)
    }
}
