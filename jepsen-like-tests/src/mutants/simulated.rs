//! Planted bugs that the simulation has to catch. The simulation runs only the log and the store, and goes through more
//! crashes in a second than a real cluster does in minutes.

use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, Result};
use serde_json::Value;
use tokio::process::Command;

use super::{Findings, LIMIT, MutantTests, Trial};

/// A planted bug that the simulation can detect. The simulation runs until the first rule is broken.
#[derive(Debug, Clone, Copy)]
pub struct Simulated {
    /// The value of `QUORATE_MUTANT`.
    pub name: &'static str,
    /// The rules that may catch the bug. The first rule that a run breaks has to be in this list. Which rule that is
    /// depends on the order of events.
    pub expected: &'static [&'static str],
}

impl Simulated {
    /// Returns the source file of the tests that simulate the bug, or `None` if `sim-mutant` does.
    pub fn test_file(&self) -> Option<&'static str> {
        let is_of_ruler = RULER_BUGS.iter().any(|bug| bug.name == self.name);
        is_of_ruler.then_some("node/alerts/ruler/src/lib.rs")
    }
}

const fn bug(name: &'static str, expected: &'static [&'static str]) -> Simulated {
    Simulated { name, expected }
}

/// The planted bugs of the Raft log and the series store that the simulation's ordinary seeds have to catch. The
/// simulation can't detect bugs that need a crash inside a call of the store (`meta_before_slab`,
/// `snapshot_not_atomic`) or bit rot (`wal_checksum_skipped`). The bugs that also show on real nodes are explained at
/// [`MUTANTS`](super::MUTANTS).
const SIMULATED: [Simulated; 31] = [
    // RFT-17: replication to an absent member doesn't resume when its node is back.
    bug("absent_member_not_woken", &["commit_not_applied"]),
    // Several rules may catch this bug, because after a power cut a node may itself notice that its log lacks
    // acknowledged entries, and refuse to continue.
    bug(
        "ack_before_fsync",
        &[
            "crashed",
            "lost",
            "two_terms",
            "truncated_committed",
            "vote_lost",
            "under_replicated",
            "hung_disk_hidden",
        ],
    ),
    bug("apply_local_clock", &["wrong_outcome"]),
    bug("canonical_nan", &["altered", "wrong_outcome"]),
    // STO-12: a flush leaves out the tombstones, so deleted samples are back after a restart.
    bug(
        "deletion_not_durable",
        &["undeleted", "diverged", "wrong_outcome"],
    ),
    // STO-21: a delta that is sent again is added again.
    bug("delta_added_twice", &["wrong_sum"]),
    bug(
        "eio_ignored",
        &["crashed", "lost", "two_terms", "under_replicated"],
    ),
    // ACK-2: the sum of a native histogram is stored as a whole number.
    bug("histogram_sum_rounded", &["altered", "diverged", "wrong_outcome"]),
    bug("ids_from_hash_order", &["wrong_outcome", "diverged"]),
    bug("index_misses_two_matchers", &["lost"]),
    bug("last_sample_of_chunk", &["lost", "diverged", "wrong_outcome"]),
    // STO-13: a compaction deletes its inputs before the row that replaces them is synced.
    bug(
        "merge_drops_inputs_early",
        &["crashed", "lost", "diverged", "wrong_outcome"],
    ),
    bug("no_vote_guard", &["stale_linearizable", "went_back"]),
    bug("old_answer_confirms", &["stale_linearizable", "went_back"]),
    bug("purge_beyond_snapshot", &["purged_too_far"]),
    // RFT-17: node heartbeats continue for a leader that has offered to transfer its leadership, and that therefore no
    // longer appends entries.
    bug("quiescent_after_offer", &["slow_failover", "not_live"]),
    // RFT-17: a follower ignores the commit index in a node heartbeat.
    bug(
        "quiescent_follower_misses_commit",
        &["commit_not_applied", "not_live"],
    ),
    // RFT-17: a follower stays quiescent when node heartbeats stop.
    bug("quiescent_follower_sleeps_on", &["slow_failover", "not_live"]),
    // RFT-17: a voter votes for another candidate, although it has just confirmed the leader in a node heartbeat.
    bug("quiescent_voter_ignores_lease", &["leader_unseated"]),
    // RFT-17: node heartbeats continue for a leader that has work left and makes no progress.
    bug("quiescent_while_stuck", &["hung_disk_hidden"]),
    // STO-15: a shard registers series beyond its quota.
    bug("quota_ignored", &["over_limit", "wrong_outcome"]),
    bug("read_index_of_applied", &["went_back"]),
    bug("read_without_read_index", &["stale_linearizable"]),
    // STO-1: the node's clock decides what is too old, not the log's time.
    bug("retention_by_local_clock", &["wrong_outcome", "lost", "diverged"]),
    // STO-3: a compaction leaves out the newest sample of each series.
    bug("sample_dropped_at_merge", &["lost", "diverged", "wrong_outcome"]),
    // RFT-13: a segment of the journal is removed before its entries are in the database.
    bug(
        "segment_removed_with_entries",
        &["crashed", "lost", "truncated_committed", "under_replicated"],
    ),
    bug("slab_lost", &["lost", "wrong_outcome", "diverged"]),
    bug("snapshot_drops_range", &["lost"]),
    // STO-12: deleted samples come back when blocks are compacted.
    bug(
        "tombstone_forgotten_at_merge",
        &["undeleted", "diverged", "wrong_outcome"],
    ),
    bug("truncate_committed", &["truncated_committed"]),
    bug("vote_not_fsynced", &["vote_lost", "voted_twice", "two_leaders"]),
];

/// The planted bugs that make a group unavailable during a partial network failure. They are tried on the simulation's
/// named network cases.
const NETWORK_BUGS: [Simulated; 11] = [
    // AVL-1: distant voters use the same election timeouts as nearby voters, and so split the vote again and again.
    bug("campaigns_collide", &["unavailable"]),
    // AVL-1: a leader without a quorum keeps sending heartbeats, so a follower that still gets them refuses to vote for
    // a new leader.
    bug("heartbeats_without_quorum", &["unavailable"]),
    // AVL-1: the response to a heartbeat counts only within the heartbeat interval.
    bug("late_heartbeat_ignored", &["unavailable", "leader_unseated"]),
    // AVL-2: a leader keeps its leadership although only its heartbeats get through, and no entries.
    bug("leader_stays_in_black_hole", &["unavailable"]),
    // AVL-2: the preferred node gets the leadership back, no matter how bad its links are.
    bug(
        "leadership_swings_back",
        &["bad_leader", "leader_unseated", "unavailable"],
    ),
    // AVL-2: a leader is rated by its distance from all nodes, instead of its distance from the group's voters.
    bug("all_nodes_count_as_voters", &["leader_unseated", "bad_leader"]),
    // AVL-5: a link counts as down because new connections fail, although the open ones work.
    bug("new_connections_decide", &["unavailable", "leader_unseated"]),
    // AVL-3: no node relays for a broken link.
    bug("no_relay", &["unavailable"]),
    // AVL-2: a leader stays although its links are much slower than those of the others.
    bug("slow_leader_stays", &["bad_leader"]),
    // AVL-1: followers use the same election timeout for a distant leader as for a nearby one.
    bug("timeouts_ignore_round_trip", &["leader_unseated"]),
    // AVL-2: a leader stays although no other node can connect to it.
    bug("unreachable_leader_stays", &["unavailable"]),
];

/// The planted bugs of the store of records. They are tried on the simulation's groups of records.
const RECORD_BUGS: [Simulated; 9] = [
    // TRC-1: a manifest names a file whose content was not synced.
    bug("span_block_not_synced", &["crashed"]),
    // TRC-5: the manifest leaves out the extension of a checkpoint.
    bug("span_checkpoint_extension_lost", &["wrong_checkpoint"]),
    // TRC-5: the checkpoint of a deposed leader overwrites a checkpoint that is further ahead.
    bug("span_checkpoint_goes_back", &["wrong_checkpoint"]),
    // TRC-6: a compaction marks a deletion as done without erasing its spans.
    bug("span_deletion_lost_in_compaction", &["undeleted"]),
    // TRC-6: the receiver of a snapshot forgets the pending deletions.
    bug("span_deletion_lost_in_snapshot", &["undeleted"]),
    // TRC-6: the manifest loses the negation in a deletion's filter, so the opposite spans are deleted.
    bug("span_deletion_negation_lost", &["undeleted", "lost"]),
    // TRC-2: after a restart or a snapshot, a replica doesn't recognize resends of earlier parts.
    bug("span_fingerprints_not_loaded", &["repeated"]),
    // TRC-1: the log is purged although the name of the new manifest was not synced.
    bug("span_log_purged_before_manifest", &["crashed"]),
    // TRC-6: a tenant's watermark is dropped while blocks still hold its expired spans.
    bug("span_watermark_dropped_early", &["unexpired", "wrong_search"]),
];

/// The planted bugs of the rules group, which has a simulation of its own among the tests of its crate.
const RULER_BUGS: [Simulated; 9] = [
    // The acknowledgement of an alert is confirmed to the client before it is in the log.
    bug("acknowledged_before_commit", &["escalated_after_acknowledgement"]),
    // Under a new leader, the wait for an alert's escalation starts over.
    bug("escalation_wait_forgotten", &["not_escalated"]),
    // A new leader doesn't know the overrides of on-call schedules.
    bug("override_forgotten", &["wrong_person", "untold"]),
    // A new leader doesn't know the routes of AlertmanagerConfigs.
    bug("fragment_forgotten", &["untold"]),
    // A new leader doesn't know which alerts are firing, so it never notifies that they are resolved.
    bug("ends_forgotten_at_restart", &["untold"]),
    // A new leader sends notifications that the old leader is still sending.
    bug("no_wait_for_old_leader", &["told_twice"]),
    // A change that is too large for one entry is proposed as a single entry, and retried forever.
    bug("oversized_change_retried", &["untold"]),
    // An evaluation of the rules takes effect only once its `ALERTS` series are stored.
    bug("tick_waits_for_alerts", &["untold"]),
    // A notification is sent before it is in the log.
    bug("told_before_commit", &["told_twice", "untold"]),
];

/// The planted bugs of all simulations.
pub fn all_simulated() -> impl Iterator<Item = &'static Simulated> {
    SIMULATED
        .iter()
        .chain(&NETWORK_BUGS)
        .chain(&RECORD_BUGS)
        .chain(&RULER_BUGS)
}

/// The mutant of this name.
pub fn find_simulated(name: &str) -> Option<&'static Simulated> {
    all_simulated().find(|bug| bug.name == name)
}

/// The maximum number of seeds within which a mutant has to be caught. The limit isn't a time, because a seed runs the
/// same way on a slow machine and on a fast one.
const SEEDS: u64 = 200;

/// Runs seeds in order until a rule is broken, up to `SEEDS` of them. `program` is the path of `sim-mutant`. A bug of
/// the rules group is run by the ruler's tests instead.
pub async fn simulate(bug: &Simulated, program: &Path, tests: &MutantTests) -> Result<Trial> {
    if let Some(file) = bug.test_file() {
        return simulate_ruler(bug, tests.command(file)?).await;
    }
    let began = Instant::now();
    let is_among = |bugs: &[Simulated]| bugs.iter().any(|other| other.name == bug.name);
    let output = Command::new(program)
        .args(["--seeds", &format!("0..{SEEDS}"), "--json", "--no-shrink"])
        .args(is_among(&NETWORK_BUGS).then_some("--network"))
        .args(is_among(&RECORD_BUGS).then_some("--records"))
        .env("QUORATE_MUTANT", bug.name)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(5 * LIMIT, output)
        .await
        .context("the simulation did not end")??;
    let report: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    let violation = &report["violation"];
    let mut findings = Findings::default();
    if let Some(checker) = violation["checker"].as_str() {
        findings.add(checker, 1);
    }
    Ok(Trial {
        findings,
        took: began.elapsed(),
        detail: format!("seed {}: {}", violation["seed"], violation["detail"]),
    })
}

/// Runs a bug in the simulation of the rules group, which is among the ruler's tests.
async fn simulate_ruler(bug: &Simulated, mut ruler_tests: Command) -> Result<Trial> {
    let began = Instant::now();
    let test = match bug.name {
        "acknowledged_before_commit" | "escalation_wait_forgotten" => "alerts_are_escalated_until",
        "override_forgotten" => "whoever_is_on_call_is_notified",
        "fragment_forgotten" => "the_receiver_of_a_fragment_is_notified",
        _ => "everybody_is_notified_once",
    };
    let output = ruler_tests
        .arg(test)
        .envs([("QUORATE_MUTANT", bug.name), ("QUORATE_TEST_ROUNDS", "1000000")])
        .output();
    let output = tokio::time::timeout(LIMIT, output)
        .await
        .context("no rule was broken")??;
    let printed = String::from_utf8_lossy(&output.stdout);
    let broken = printed
        .lines()
        .find_map(|line| line.strip_prefix("broken rule `")?.split_once("`, "));
    let (checker, detail) = broken.with_context(|| printed.to_string())?;
    let mut findings = Findings::default();
    findings.add(checker, 1);
    Ok(Trial {
        findings,
        took: began.elapsed(),
        detail: detail.to_owned(),
    })
}
