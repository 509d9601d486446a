//! Planted bugs that are revealed by an operator's mistake or by an exhausted resource, such as a full disk.

use std::path::Path;

use anyhow::{Context as _, Result};

use super::{Findings, Trial};
use crate::operator::{self, Scenario, ScenarioOptions};
use crate::testbed::Medium;

/// A planted bug: its name, the scenario of the mix `operator` or `full` that reveals it, and the rules that may catch
/// it. At least one of these rules has to be broken.
pub type Operated = (&'static str, &'static str, &'static [&'static str]);

/// All planted bugs that a scenario of `operator` or `full` has to catch.
pub const OPERATED: &[Operated] = &[
    // Nodes don't compare their incarnations, so nobody notices a data directory that was rolled back.
    ("rollback_unnoticed", "images-1-stopped", &["unreported"]),
    // Like `rollback_unnoticed`, but in addition a replica follows a leader that contradicts what the replica has
    // committed.
    (
        "contradiction_ignored",
        "images-2-young-away",
        &["split", "wrong_series"],
    ),
    // Nodes from two bootstraps with the same certificates work together. Depending on their terms, they mix their
    // data, or a node exits because the leader contradicts its log.
    (
        "origin_ignored",
        "bootstrapped-again-away",
        &["wrong_series", "lost", "unreported", "crashed"],
    ),
    // A node with an empty disk reports that it is ready before its replicas are voters.
    ("ready_without_vote", "disks-in-turn", &["stuck", "lost"]),
    // A database without `IDENTITY` counts as empty.
    ("founds_over_data", "identity-deleted-3", &["lost", "stuck"]),
    // A starting node doesn't compare the segments of the journal with their synced lengths.
    (
        "shortened_log_unnoticed",
        "segment-cut-3",
        &["split", "unreported"],
    ),
    // Replicas drop their local copy of an archived item before any backup refers to that item.
    (
        "dropped_before_manifest",
        "archive-manifest-refused",
        &["dropped_early"],
    ),
    // The collector, which deletes unreferenced objects from the store, runs although some archived items are not
    // referred to by any backup.
    (
        "collector_trusts_old_backup",
        "archive-backup-deleted",
        &["locked_out"],
    ),
    // A cluster changes the headers of a store to its own encryption key before it has claimed that store.
    ("key_changed_before_claim", "archive-neighbours", &["locked_out"]),
    // A cluster that was recovered without a store inherits the store of the original cluster.
    ("old_directory_inherits_store", "archive-neighbours", &["taken"]),
    // A node with a full disk doesn't stamp entries with a time, so it can't propose a deletion.
    ("full_disk_refuses_stamps", "disks-3-lines", &["remedy_refused"]),
    // A node with a full disk stores no entries at all, even if its group has no majority without it.
    (
        "full_voter_refuses_deletions",
        "disk-and-death-samples",
        &["remedy_refused"],
    ),
    // The readiness check ignores whether the node has room for writes.
    ("ready_without_room", "disks-2-spans", &["two_decisions"]),
    // If a follower with a full disk refuses entries, the leader doesn't treat that as a failure, and so never purges
    // those entries from its log.
    ("refusal_ends_stream_silently", "disks-1-samples", &["pinned_log"]),
    // A leader counts as working as long as its heartbeats are answered, even if it can't commit.
    (
        "stalled_leader_counts_as_working",
        "floor-and-death",
        &["slow_refusal"],
    ),
    // A node with a full disk that is a little behind never fetches the deletion that would free space on its disk.
    ("missed_removal_never_fetched", "little-behind-lines", &["stuck"]),
    // A flush begins although the disk has no space for it.
    ("flush_claims_no_space", "no-space-to-flush-samples", &["crashed"]),
    // The logs keep flushed entries for slow replicas, although the disk is nearly full.
    ("logs_never_trimmed", "long-logs", &["pinned_log"]),
    // The disk limit of a signal deletes the oldest records of all tenants.
    ("disk_limit_cuts_all_tenants", "limit-lines", &["lost"]),
    // A record group at its disk limit accepts old records just like current ones.
    (
        "history_displaces_newer_records",
        "limit-spans",
        &["history_accepted"],
    ),
    // A backup is deleted only after the catalog has been written, which fails if the store is full.
    ("full_store_frees_nothing", "store-full", &["remedy_refused"]),
];

/// Plays a bug's scenario with that bug enabled. `node` is the path of `quorate-mutant`.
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
