//! Planted bugs that an operator's mistake shows.

use std::path::Path;

use anyhow::{Context as _, Result};

use super::{Findings, Trial};
use crate::operator::{self, Scenario, ScenarioOptions};
use crate::testbed::Medium;

/// A planted bug, the scenario of the mix `operator` that shows it, and the rules of which it has to break one.
pub type Operated = (&'static str, &'static str, &'static [&'static str]);

/// All of them.
pub const OPERATED: &[Operated] = &[
    // Nodes don't compare their starts, so nobody notices a directory that went back.
    ("rollback_unnoticed", "images-1-stopped", &["unreported"]),
    // The same, and a replica follows a leader that contradicts what it has committed.
    (
        "contradiction_ignored",
        "images-2-young-away",
        &["split", "wrong_series"],
    ),
    // Nodes of two foundings with the same certificates work together. Depending on their terms, they mix their data, or a
    // node ends because the leader contradicts its log.
    (
        "origin_ignored",
        "founded-again-away",
        &["wrong_series", "lost", "unreported", "crashed"],
    ),
    // A node with an empty disk is ready before its replicas vote.
    ("ready_without_vote", "disks-in-turn", &["stuck", "lost"]),
    // A database without `IDENTITY` counts as empty.
    ("founds_over_data", "identity-deleted-3", &["lost", "stuck"]),
    // A start doesn't compare the segments of the journal with their synced lengths.
    (
        "shortened_log_unnoticed",
        "segment-cut-3",
        &["split", "unreported"],
    ),
    // Replicas drop their copy of an item before a backup names it.
    (
        "dropped_before_manifest",
        "archive-manifest-refused",
        &["dropped_early"],
    ),
    // The collector runs although no backup names some archived items.
    (
        "collector_trusts_old_backup",
        "archive-backup-deleted",
        &["locked_out"],
    ),
];

/// Plays the scenario of a bug, with the bug. `node` is `quorate-mutant`.
pub async fn operate(&(name, scenario, _): &Operated, node: &Path, seed: u64) -> Result<Trial> {
    let scenario = Scenario::named(scenario).with_context(|| format!("no scenario {scenario}"))?;
    let options = ScenarioOptions {
        seed,
        binary: node.to_owned(),
        medium: Medium::Memory,
        certificates: false,
        environment: vec![("QUORATE_MUTANT".into(), name.into())],
        out_dir: node.with_file_name("mutant-runs").join(name),
    };
    let result = tokio::task::spawn_blocking(move || operator::play(scenario, &options)).await?;
    let mut findings = Findings::default();
    for (checker, (times, _)) in &result.violations {
        findings.add(*checker, *times);
    }
    Ok(Trial {
        findings,
        took: result.took,
        detail: result.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_has_a_scenario() {
        for (name, scenario, _) in OPERATED {
            assert!(Scenario::named(scenario).is_some(), "{name}");
        }
    }
}
