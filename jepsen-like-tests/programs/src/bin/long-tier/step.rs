//! What a step is, and how steps are selected by name.

use std::time::Duration;

use anyhow::{Result, ensure};

/// Something that is compiled before the first step runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// The earlier release from which the upgrade test starts.
    Release,
    /// The tests of the workspace, and `quorate`.
    Tests,
    /// The programs of this package.
    Programs,
    /// The node and the simulation with planted bugs.
    Mutants,
    /// The tests that have to catch planted bugs.
    MutantTests,
}

/// How a step uses the machine. This decides which other steps may run at the same time.
///
/// Steps begin in the order of these variants. `Installing` and `Computing` come first, because only one step of each
/// of these kinds can run at a time. If such steps came last, they would run one after another while the other threads
/// were idle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// The step installs packages, which two steps can't do at once. It may create mount namespaces too.
    Installing,
    /// The step keeps all cores busy, so nothing is gained by running two such steps at once.
    Computing,
    /// The step creates mount namespaces, so it can't run beside a `Testbed` step. A namespace would hold copies of the
    /// testbed's mounts, which would prevent the simulated power cuts of the testbed's disks.
    Namespaces,
    /// The step needs about one core, and nothing else.
    Plain,
    /// The step mounts and unmounts the disks of testbeds.
    Testbed,
    /// The step runs alone, because it asserts time bounds of a few seconds or less, needs all cores, or holds Cargo's
    /// lock.
    Exclusive,
}

impl Kind {
    pub(crate) fn may_run_beside(self, other: Kind) -> bool {
        !self.excludes(other) && !other.excludes(self)
    }

    fn excludes(self, other: Kind) -> bool {
        match self {
            Kind::Exclusive => true,
            Kind::Testbed => matches!(other, Kind::Namespaces | Kind::Installing),
            Kind::Installing | Kind::Computing => other == self,
            Kind::Namespaces | Kind::Plain => false,
        }
    }
}

/// A command that passes or fails as a whole. If a run of the long tier is interrupted, only the steps that were
/// running lose their progress.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    /// The step's name, whose parts are separated by slashes, as in `mix/power`.
    pub(crate) name: String,
    /// The program and its arguments. It runs in the root of the checkout.
    pub(crate) command: Vec<String>,
    /// The time limit. The step fails if it takes longer.
    pub(crate) limit: Duration,
    pub(crate) kind: Kind,
    pub(crate) needs: &'static [Build],
    /// Why this machine can't run the step.
    pub(crate) skip_reason: Option<&'static str>,
}

impl Step {
    pub(crate) fn new(name: impl Into<String>, command: Vec<String>, limit: Duration) -> Step {
        Step {
            name: name.into(),
            command,
            limit,
            kind: Kind::Exclusive,
            needs: &[],
            skip_reason: None,
        }
    }

    pub(crate) fn of_kind(self, kind: Kind) -> Step {
        Step { kind, ..self }
    }

    pub(crate) fn needing(self, needs: &'static [Build]) -> Step {
        Step { needs, ..self }
    }
}

/// Builds a command from its words.
pub(crate) fn command<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    words.into_iter().map(str::to_owned).collect()
}

/// The step names that the user gave. A name also selects all steps below it, as `mix` selects `mix/power`. Without any
/// names, all steps are selected.
#[derive(Debug, Default)]
pub(crate) struct Selection(pub(crate) Vec<String>);

impl Selection {
    pub(crate) fn contains(&self, step: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|name| stands_for(name, step))
    }

    /// Returns the selected steps. Fails if a name selects nothing.
    pub(crate) fn among(&self, steps: &[Step]) -> Result<Vec<Step>> {
        let known: Vec<&str> = steps.iter().map(|step| step.name.as_str()).collect();
        for name in &self.0 {
            ensure!(
                known.iter().any(|step| stands_for(name, step)),
                "there is no step {name}; the steps are {}",
                known.join(", ")
            );
        }
        let selected = steps.iter().filter(|step| self.contains(&step.name));
        Ok(selected.cloned().collect())
    }
}

fn stands_for(name: &str, step: &str) -> bool {
    step.strip_prefix(name.trim_end_matches('/'))
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
