//! Tests that the checkers can detect bugs. Each planted bug, or *mutant*, is run through the scenario that makes it
//! visible, and has to be caught by the checker that is meant for it. Without a bug, the same scenarios must pass all
//! checks.
//!
//! The scenarios use real nodes. The bugs of the log and the store are run in the simulation as well.

mod links;
mod operated;
mod play;
mod records;
mod simulated;
mod stage;
mod table;
mod tested;
mod tested_table;
mod verdict;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Result;

pub use operated::{OPERATED, Operated, operate};
pub use simulated::{Simulated, all_simulated, find_simulated, simulate};
pub use table::{MUTANTS, Mutant, SCENARIOS, Scenario, find};
pub use tested::{MutantTests, run_test};
pub use tested_table::{TESTED, Tested};
pub use verdict::Findings;

/// The time within which a mutant has to be caught on an otherwise idle machine, including the start and the check of a
/// cluster.
pub const LIMIT: Duration = Duration::from_secs(60);

/// The outcome of one run of a mutant.
#[derive(Debug)]
pub struct Trial {
    /// Broken rules, and how often.
    pub findings: Findings,
    /// The time from the start of the run to its verdict.
    pub took: Duration,
    /// A description of what was found.
    pub detail: String,
}

impl Trial {
    /// Returns why the mutant doesn't count as caught, or `None` if one of the `expected` checkers has caught it.
    pub fn missed(&self, expected: &[&str]) -> Option<String> {
        let found: Vec<&str> = self.findings.checkers().collect();
        if found.is_empty() {
            return Some("nothing noticed it".into());
        }
        let caught = found.iter().any(|checker| expected.contains(checker));
        (!caught).then(|| format!("caught by {} instead", found.join(", ")))
    }

    /// Like [`Self::missed`], but the mutant also has to be caught within [`LIMIT`].
    pub fn missed_or_late(&self, expected: &[&str]) -> Option<String> {
        let late = || (self.took > LIMIT).then(|| format!("caught only after {:.0?}", self.took));
        self.missed(expected).or_else(late)
    }
}

/// The name of the `quorate` binary that is built with planted bugs.
pub const NODE: &str = "quorate-mutant";
/// The name of the simulation's binary that is built with planted bugs.
pub const SIMULATION: &str = "sim-mutant";

/// Returns the path of [`NODE`] or [`SIMULATION`], beside the running program. Fails if `make` has not built it. It is
/// not built on demand, because a separate Cargo run would compile RocksDB again.
pub fn program(name: &str) -> Result<PathBuf> {
    let path = quorate_test_support::process::programs_directory()?.join(name);
    anyhow::ensure!(
        path.is_file(),
        "there is no {}: `make mutants` and `make test-long` build it",
        path.display()
    );
    Ok(path)
}

/// Runs a mutant once.
pub async fn run(mutant: &Mutant, program: &Path, seed: u64) -> Result<Trial> {
    play(mutant.scenario, Some(mutant.name), program, seed).await
}

/// Plays a scenario once, with a mutant or without.
pub async fn play(scenario: Scenario, mutant: Option<&str>, program: &Path, seed: u64) -> Result<Trial> {
    let began = Instant::now();
    let stage = stage::Stage::set(scenario, mutant, program, seed).await?;
    let played = play::play(&stage).await;
    let checked = verdict::check(&stage, played).await;
    let (findings, detail) = checked.map_err(|error| error.context(stage.testbed.logs()))?;
    Ok(Trial {
        findings,
        took: began.elapsed(),
        detail,
    })
}
