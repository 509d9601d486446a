//! The planted bugs that are tested on real nodes, each with its scenario and the checker that has to catch it.
//! `docs/internals/planted-bugs.md` says how to run them.

use crate::workload::{MONTHS_SETTINGS, records};

/// A planted bug, and the checker that has to catch it.
#[derive(Debug, Clone, Copy)]
pub struct Mutant {
    /// The value of `QUORATE_MUTANT`.
    pub name: &'static str,
    /// The scenario that reveals the bug.
    pub scenario: Scenario,
    /// The rule that the bug has to break. It may break others too.
    pub expected: &'static str,
}

/// What happens to a cluster of real nodes. Each scenario is short, and goes straight to where a bug shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scenario {
    /// Nothing but load.
    Calm,
    /// Every writer tries to overwrite its samples with different values.
    Overwrites,
    /// All nodes lose power at once, while their disks take a while to sync.
    PowerCuts,
    /// Every sync fails on all nodes, and then they lose power.
    SyncFails,
    /// All nodes are killed just after flushes.
    KillAfterFlush,
    /// A leader is cut off from its followers, while clients still reach it.
    DeafLeader,
    /// One reader asks node after node while a write is under way.
    ReadsInTurn,
    /// A voter loses power just after it has voted for a new leader, and then follows the old leader again.
    ForgottenVote,
    /// A node loses its disk and is filled from a snapshot.
    WipedDisk,
    /// Like `WipedDisk`, but the node dies just when the snapshot takes effect.
    CrashInInstall,
    /// A node dies in the middle of a flush.
    CrashInFlush,
    /// A node that lost its disk starts together with one that missed writes, while the third is down.
    WipedDiskMeetsStraggler,
    /// A node's log is corrupted while the node is down.
    RottenLog,
    /// A node's clock is an hour behind.
    FarClock,
    /// Each node is unable to dial the next node, and relaying is off, so a part of most requests fails.
    PartsFail,
    /// A tenant is sent more new series than it may have, through all nodes at once.
    ManySeries,
    /// Samples arrive out of order, and a query is repeated after each of them.
    LateSamples,
    /// The load of the mix `months`, without its faults.
    Months,
    /// Like `PartsFail`, but with the leaders of the span groups.
    SpanPartsFail,
    /// Spans are read from a node that is cut off from the others.
    SpansCutOff,
    /// A leader dies between the write of span metrics and the entry that marks them as written.
    CrashInSpanMetrics,
    /// Nothing but the load of lines, with frequent flushes.
    FlushedLines,
    /// Dials to a leader are refused, while the leader's own dials work.
    UndialledLeader,
    /// A node's own dials are refused, while other nodes can still dial it.
    NodeCannotDial,
    /// Each node's dials to the next one are refused.
    RefusalsInACircle,
}

/// Every scenario.
pub const SCENARIOS: [Scenario; 25] = [
    Scenario::Calm,
    Scenario::Overwrites,
    Scenario::PowerCuts,
    Scenario::SyncFails,
    Scenario::KillAfterFlush,
    Scenario::DeafLeader,
    Scenario::ReadsInTurn,
    Scenario::ForgottenVote,
    Scenario::WipedDisk,
    Scenario::CrashInInstall,
    Scenario::CrashInFlush,
    Scenario::WipedDiskMeetsStraggler,
    Scenario::RottenLog,
    Scenario::FarClock,
    Scenario::PartsFail,
    Scenario::ManySeries,
    Scenario::LateSamples,
    Scenario::Months,
    Scenario::SpanPartsFail,
    Scenario::SpansCutOff,
    Scenario::CrashInSpanMetrics,
    Scenario::FlushedLines,
    Scenario::UndialledLeader,
    Scenario::NodeCannotDial,
    Scenario::RefusalsInACircle,
];

const fn mutant(name: &'static str, scenario: Scenario, expected: &'static str) -> Mutant {
    Mutant {
        name,
        scenario,
        expected,
    }
}

/// The planted bugs that are tested on real nodes, each with the invariant that it breaks. If another safeguard would
/// hide a bug, that safeguard is switched off too.
pub const MUTANTS: [Mutant; 42] = [
    // ACK-1: the leader responds when the entry is in its own log.
    mutant("ack_before_quorum", Scenario::DeafLeader, "lost"),
    // ACK-1, RFT-3: the log writer reports entries as synced although they are only written.
    mutant("ack_before_fsync", Scenario::PowerCuts, "lost"),
    // RFT-2: a vote is given before it is synced.
    mutant("vote_not_fsynced", Scenario::ForgottenVote, "vote_lost"),
    // RDS-1: a leader answers reads without asking a majority whether it still leads.
    mutant(
        "read_without_read_index",
        Scenario::DeafLeader,
        "stale_linearizable",
    ),
    // RDS-1: a leader confirms its leadership for a read with responses that a majority gave before the read began.
    mutant("old_answer_confirms", Scenario::DeafLeader, "stale_linearizable"),
    // RDS-6: the read index is the leader's applied index, although followers may have applied more. That is rare in
    // practice, so with this bug every replica applies slowly.
    mutant("read_index_of_applied", Scenario::ReadsInTurn, "went_back"),
    // REP-1: a snapshot leaves out the samples of the oldest flush.
    mutant("snapshot_drops_range", Scenario::WipedDisk, "diverged"),
    // STO-7: a received snapshot takes effect before all of it is there. The sender's next snapshot would repair that,
    // so the scenario makes the sender stop leading.
    mutant("snapshot_not_atomic", Scenario::CrashInInstall, "diverged"),
    // RFT-5: the log is purged up to the applied index instead of the flushed index. A replica that lacks entries
    // because of this would refuse to start, so that safeguard is switched off too.
    mutant("purge_beyond_snapshot", Scenario::CrashInFlush, "lost"),
    // ACK-1: after a restart, the log is truncated to the entries that the replica knew to be committed.
    mutant("truncate_committed", Scenario::PowerCuts, "lost"),
    // ACK-2: all NaNs are stored with the same bits, and -0 becomes 0.
    mutant("canonical_nan", Scenario::Calm, "altered"),
    // ACK-2: a full chunk lacks its last sample.
    mutant("last_sample_of_chunk", Scenario::Calm, "lost"),
    // RFT-3: a failed write or sync of the log counts as successful.
    mutant("eio_ignored", Scenario::SyncFails, "lost"),
    // ACK-5: a request is acknowledged although only some of its parts are stored.
    mutant("partial_acked_whole", Scenario::PartsFail, "lost"),
    // ACK-2: with two or more matchers, the newest series that matches is missing.
    mutant("index_misses_two_matchers", Scenario::Calm, "lost"),
    // RFT-8: damaged records of the log are read as blank entries. Simply skipping them would leave a hole in the log,
    // which every reader refuses.
    mutant("wal_checksum_skipped", Scenario::RottenLog, "lost"),
    // STO-1: apply uses the clock of its node instead of the entry's time.
    mutant("apply_local_clock", Scenario::FarClock, "diverged"),
    // STO-1: the new series of an entry get their ids in the order of a hash map.
    mutant("ids_from_hash_order", Scenario::Calm, "diverged"),
    // IDS-2: a node that lost its disk keeps its old replica ids.
    mutant("wiped_keeps_id", Scenario::WipedDiskMeetsStraggler, "lost"),
    // ACK-2: a flush leaves out the first row group of its block.
    mutant("slab_lost", Scenario::KillAfterFlush, "lost"),
    // STO-4: the meta row of a flush is synced before its samples are.
    mutant("meta_before_slab", Scenario::CrashInFlush, "diverged"),
    // ACK-5: a request gets a 400 although one of its parts failed only temporarily and should be retried.
    mutant("drop_400_for_retryable", Scenario::PartsFail, "refused_retryable"),
    // ACK-1: a write is acknowledged before it is applied, which is when its samples are accepted or rejected.
    mutant("reply_before_apply", Scenario::Overwrites, "altered"),
    // STO-15: the meta group forgets which share of a tenant's limit it has granted to a shard, and grants that share
    // to another shard too.
    mutant("quota_given_twice", Scenario::ManySeries, "over_limit"),
    // RDS-5: a shard doesn't record that a late sample has changed the data of its minute, so the query cache returns
    // results without that sample.
    mutant("late_sample_unmarked", Scenario::LateSamples, "outdated"),
    // STO-22: a flush drops ended series without writing their index block.
    mutant("ended_series_not_flushed", Scenario::Months, "vanished"),
    // STO-2: a write doesn't look for a stored sample of an ended series with the same labels.
    mutant("ended_samples_not_compared", Scenario::Months, "repeated"),
    // STO-12: a deletion leaves ended series alone.
    mutant("deletion_skips_ended_series", Scenario::Months, "undeleted"),
    // STO-23: a shorter retention drops samples at once, so raising it again can't bring them back.
    mutant("shorter_retention_drops_at_once", Scenario::Months, "vanished"),
    // STO-15: an inactive series becomes active without quota.
    mutant("returning_series_not_counted", Scenario::Months, "over_limit"),
    // STO-15: when a shard is granted more quota, it forgets how much it has returned.
    mutant("grant_undoes_return", Scenario::Months, "over_limit"),
    // TRC-1: a request is acknowledged when one group has stored its spans.
    mutant(
        "spans_acked_after_first_part",
        Scenario::SpanPartsFail,
        "span_lost",
    ),
    // RDS-1: a replica of spans answers a linearizable read without catching up.
    mutant(
        "spans_read_without_read_index",
        Scenario::SpansCutOff,
        "span_stale",
    ),
    // TRC-5: a new leader repeats an unfinished step of span metrics with a different timestamp, so its counts are
    // added twice.
    mutant(
        "span_metrics_repeated_at_new_time",
        Scenario::CrashInSpanMetrics,
        "span_miscounted",
    ),
    // LIN-2: parts don't have the fingerprint of their request, so a new line is lost if another request has an equal
    // one.
    mutant("line_salt_ignored", Scenario::FlushedLines, "line_lost"),
    // LIN-2: every request gets a random fingerprint, so a resent request is stored twice.
    mutant("line_resend_doubled", Scenario::FlushedLines, "line_repeated"),
    // LIN-3: the index of flushed lines leaves out words that are ids of 16 or more hexadecimal digits.
    mutant("line_index_lacks_ids", Scenario::FlushedLines, "line_lost"),
    // LIN-4: if a page ends among lines with the same stream and time, the next page skips the rest of those lines.
    mutant("line_cursor_skips_ties", Scenario::FlushedLines, "line_unfound"),
    // LIN-4: the position of a client that follows new lines skips an entry.
    mutant(
        "line_follow_skips_entry",
        Scenario::FlushedLines,
        "line_unfollowed",
    ),
    // AVL-2: a leader that the other nodes can't dial goes on leading.
    mutant(
        "unreachable_leader_stays",
        Scenario::UndialledLeader,
        "nobody_ready",
    ),
    // AVL-4: a node is ready although it can't reach the leaders.
    mutant(
        "ready_without_leaders",
        Scenario::NodeCannotDial,
        "ready_but_failing",
    ),
    // AVL-3: a node that can't dial a peer doesn't go through a third node.
    mutant("no_relay", Scenario::RefusalsInACircle, "not_relayed"),
];

/// The mutant of this name.
pub fn find(name: &str) -> Option<&'static Mutant> {
    MUTANTS.iter().find(|mutant| mutant.name == name)
}

impl Scenario {
    /// Returns the settings of the scenario's nodes.
    pub(super) fn settings(self) -> Vec<(&'static str, &'static str)> {
        let shards = if self.shards() == 1 { "1" } else { "2" };
        let mut settings = vec![("shards", shards), ("write.request_timeout", "2s")];
        match self {
            // Use a short linger, so that each request gets its own entry, and the log soon outgrows the entries that a
            // purge keeps.
            Scenario::WipedDisk | Scenario::CrashInInstall => {
                settings.extend([("flush.interval", "1s"), ("write.linger", "1ms")]);
            }
            Scenario::KillAfterFlush | Scenario::CrashInFlush => settings.push(("flush.interval", "1s")),
            Scenario::Months => {
                settings.extend(MONTHS_SETTINGS.into_iter().chain([("enable_admin_api", "true")]))
            }
            Scenario::FlushedLines => {
                settings.extend(records::SETTINGS.into_iter().chain([("flush.interval", "1s")]))
            }
            _ if self.has_spans() => settings.extend(records::SETTINGS),
            _ => {}
        }
        settings
    }

    /// Returns the number of data shards in the scenario's cluster. Scenarios that depend on which node leads have only
    /// one shard.
    pub(super) fn shards(self) -> u32 {
        match self {
            Scenario::DeafLeader
            | Scenario::ForgottenVote
            | Scenario::WipedDisk
            | Scenario::CrashInInstall
            | Scenario::KillAfterFlush => 1,
            _ => 2,
        }
    }

    /// Whether the log has to be longer than what a purge keeps of it.
    pub(super) fn needs_long_log(self) -> bool {
        matches!(self, Scenario::WipedDisk | Scenario::CrashInInstall)
    }

    /// Whether the standard load of samples runs from the start. Some scenarios send their own load instead.
    pub(super) fn has_load(self) -> bool {
        let has_own = matches!(
            self,
            Scenario::ReadsInTurn | Scenario::Months | Scenario::FlushedLines
        );
        !has_own && !self.has_spans() && !self.checks_availability()
    }

    fn checks_availability(self) -> bool {
        matches!(
            self,
            Scenario::UndialledLeader | Scenario::NodeCannotDial | Scenario::RefusalsInACircle
        )
    }

    /// Whether nodes may relay around a broken link. They may not if the scenario needs requests to fail on that link.
    pub(super) fn has_relay(self) -> bool {
        !matches!(self, Scenario::PartsFail | Scenario::SpanPartsFail)
    }

    fn has_spans(self) -> bool {
        matches!(
            self,
            Scenario::SpanPartsFail | Scenario::SpansCutOff | Scenario::CrashInSpanMetrics
        )
    }

    /// Whether probes check how fresh reads are.
    pub(super) fn has_probes(self) -> bool {
        self == Scenario::DeafLeader
    }
}

#[cfg(test)]
mod tests {
    use super::super::{OPERATED, TESTED, find_simulated};
    use super::*;
    use crate::test_programs::checkout;

    #[test]
    fn every_planted_bug_is_run() {
        let read = |path: &str| std::fs::read_to_string(checkout().join(path)).unwrap();
        let mut planted = 0;
        let source = read("lib/fault/src/switched.rs");
        let (_, list) = source.split_once("const MUTANTS: &[&str] = &[").unwrap();
        for name in list.split(']').next().unwrap().split('"').skip(1).step_by(2) {
            let simulated = find_simulated(name).is_some();
            let tested = TESTED.iter().find(|(mutant, ..)| *mutant == name);
            let tested = tested.is_some_and(|(_, file, test)| read(file).contains(test));
            // The test of certificates is in none of the tables, because it plants its bugs itself.
            let tested =
                tested || read("jepsen-like-tests/tests/certificates.rs").contains(&format!("{name:?}"));
            let operated = OPERATED.iter().any(|(mutant, ..)| *mutant == name);
            assert!(
                simulated || operated || tested || find(name).is_some(),
                "nothing runs {name}"
            );
            planted += 1;
        }
        assert!(planted >= MUTANTS.len(), "only {planted} were found in the code");
    }

    #[test]
    fn every_scenario_has_a_mutant() {
        for scenario in SCENARIOS {
            assert!(
                MUTANTS.iter().any(|mutant| mutant.scenario == scenario),
                "{scenario:?}"
            );
        }
    }
}
