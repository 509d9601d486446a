//! What a step is, and how steps are selected by name.

use std::time::Duration;

use anyhow::{Result, ensure};

/// Something that is compiled before the first step runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// The program that the upgrade starts from.
    Release,
    /// The tests of the workspace, and `quorate`.
    Tests,
    /// The programs of this package.
    Programs,
    /// The node and the simulations with planted bugs.
    Mutants,
    /// The tests that have to catch planted bugs.
    MutantTests,
}

/// A command that passes or fails as a whole. A stop loses at most one of these.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    /// Its parts are separated by slashes, as in `mix/power`.
    pub(crate) name: String,
    /// The program and its arguments. It runs in the root of the checkout.
    pub(crate) command: Vec<String>,
    /// The step fails if it takes longer.
    pub(crate) limit: Duration,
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
            needs: &[],
            skip_reason: None,
        }
    }

    pub(crate) fn needing(self, needs: &'static [Build]) -> Step {
        Step { needs, ..self }
    }
}

/// A command of these words.
pub(crate) fn command<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    words.into_iter().map(str::to_owned).collect()
}

/// The names that the user gave. Without any, all steps are selected.
#[derive(Debug, Default)]
pub(crate) struct Selection(pub(crate) Vec<String>);

impl Selection {
    pub(crate) fn contains(&self, step: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|name| stands_for(name, step))
    }

    /// The selected steps. A name that selects nothing is an error.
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
