//! The table of results that is printed at the end of the long tier.

use std::fmt;
use std::time::Duration;

use crate::journal::{Attempt, Outcome};
use crate::step::Step;

/// Where a step stands after all its attempts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Passed,
    Failed,
    Skipped,
    /// The step hasn't run yet, or was stopped before it ended.
    Left,
}

/// A step in the table.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    name: String,
    pub(crate) status: Status,
    /// The duration of the attempt that decided the status.
    took: Option<Duration>,
    /// The reason and the log of each failed attempt.
    failures: Vec<String>,
    /// Why the step was skipped, or the log of its last attempt if that attempt was stopped.
    remark: Option<String>,
}

impl Row {
    /// Creates the row of a step. The last attempt that wasn't stopped decides the status.
    pub(crate) fn new(step: &Step, attempts: &[&Attempt]) -> Row {
        let decisive = attempts
            .iter()
            .rfind(|attempt| attempt.outcome != Outcome::Stopped);
        let status = match decisive {
            Some(attempt) if attempt.outcome == Outcome::Passed => Status::Passed,
            Some(_) => Status::Failed,
            None if step.skip_reason.is_some() => Status::Skipped,
            None => Status::Left,
        };
        let failures = attempts.iter().filter_map(|attempt| match &attempt.outcome {
            Outcome::Failed { reason } => Some(format!("{reason}, see {}", attempt.log.display())),
            Outcome::Passed | Outcome::Stopped => None,
        });
        let remark = match status {
            Status::Skipped => step.skip_reason.map(str::to_owned),
            Status::Left => attempts
                .last()
                .map(|attempt| format!("stopped, see {}", attempt.log.display())),
            Status::Passed | Status::Failed => None,
        };
        Row {
            name: step.name.clone(),
            status,
            took: decisive.map(|attempt| attempt.took),
            failures: failures.collect(),
            remark,
        }
    }

    fn is_flaky(&self) -> bool {
        self.status == Status::Passed && !self.failures.is_empty()
    }

    /// The row as text, with the name padded to `width`.
    pub(crate) fn line(&self, width: usize) -> String {
        let result = match self.status {
            Status::Passed if self.is_flaky() => "FLAKY",
            Status::Passed => "passed",
            Status::Failed => "FAILED",
            Status::Skipped => "skipped",
            Status::Left => "left",
        };
        let time = self.took.map(clock).unwrap_or_default();
        let failures = self.failures.join("; ");
        let details = if self.is_flaky() {
            format!("passed, but failed before: {failures}")
        } else {
            self.remark.clone().unwrap_or(failures)
        };
        columns(&self.name, width, result, &time, &details)
    }
}

/// The results of this invocation's builds, and the results of the selected steps, including those from earlier
/// invocations.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) builds: Vec<Row>,
    pub(crate) steps: Vec<Row>,
    /// The number of the tier's steps that the selection leaves out.
    pub(crate) unselected: usize,
    /// The time from the start of this invocation's first step to the end of its last.
    pub(crate) took: Duration,
    /// The error that ended the invocation early.
    pub(crate) error: Option<String>,
}

impl Table {
    /// Whether nothing has failed and nothing is left to run.
    pub(crate) fn is_good(&self) -> bool {
        self.error.is_none() && self.failed() == 0 && count(&self.steps, Status::Left) == 0
    }

    fn failed(&self) -> usize {
        count(&self.builds, Status::Failed) + count(&self.steps, Status::Failed)
    }

    fn conclusions(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(error) = &self.error {
            lines.push(format!("Error: {error}"));
        }
        let flaky = self.steps.iter().filter(|row| row.is_flaky()).count();
        if flaky > 0 {
            lines.push(format!("Steps that passed only after a failure: {flaky}."));
        }
        let left = count(&self.steps, Status::Left);
        if left > 0 && count(&self.builds, Status::Failed) > 0 {
            lines.push(format!(
                "Steps left: {left}. Those that need a failed build can't run."
            ));
        } else if left > 0 {
            lines.push(format!("Steps left: {left}. The same command continues."));
        }
        if self.unselected > 0 {
            lines.push(format!(
                "Steps not selected: {}. This is not the result of the whole tier.",
                self.unselected
            ));
        } else if self.is_good() && count(&self.steps, Status::Skipped) > 0 {
            lines.push("The long tier passed, apart from the skipped steps.".to_owned());
        } else if self.is_good() {
            lines.push("The long tier passed.".to_owned());
        }
        lines
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = || self.builds.iter().chain(&self.steps);
        let width = rows().map(|row| row.name.len()).max().unwrap_or_default();
        writeln!(f, "{}", columns("step", width, "result", "time", ""))?;
        for row in rows() {
            writeln!(f, "{}", row.line(width))?;
        }
        writeln!(
            f,
            "\nThis call took {} for its builds and {} for its steps, some of which ran side by side.",
            clock(total(&self.builds)),
            clock(self.took)
        )?;
        for line in self.conclusions() {
            writeln!(f, "{line}")?;
        }
        write!(
            f,
            "{} passed, {} failed, {} skipped",
            count(&self.steps, Status::Passed),
            self.failed(),
            count(&self.steps, Status::Skipped)
        )
    }
}

fn columns(name: &str, width: usize, result: &str, time: &str, details: &str) -> String {
    let line = format!("{name:width$}  {result:7}  {time:>7}  {details}");
    line.trim_end().to_owned()
}

fn count(rows: &[Row], status: Status) -> usize {
    rows.iter().filter(|row| row.status == status).count()
}

fn total(rows: &[Row]) -> Duration {
    rows.iter().filter_map(|row| row.took).sum()
}

/// Hours, minutes and seconds, as in `1:02:03`.
fn clock(time: Duration) -> String {
    let seconds = time.as_secs();
    format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}
