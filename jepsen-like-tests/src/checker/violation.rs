//! Violations, and the names under which reports count them.

use crate::history::{FaultKind, Level, Query};
use crate::retention::Sample;
use crate::values::Entry;

/// Something that a correct cluster never does.
#[derive(Debug, Clone, PartialEq)]
pub enum Violation {
    /// An acknowledged sample is gone.
    Lost(Entry),
    /// A stored sample was never sent, or was refused permanently.
    Invented(Entry),
    /// A sample has a different value than the one that was sent.
    Altered {
        /// What is there.
        found: Entry,
        /// The bits that were sent.
        sent: u64,
    },
    /// A series has a timestamp twice.
    Repeated(Entry),
    /// The attempts of one batch together report more samples as stored than the batch has.
    StoredTwice {
        /// The batch's writer.
        writer: u32,
        /// The batch's number.
        number: u64,
        /// How many samples the batch's attempts report as stored.
        stored: u64,
        /// How many samples the batch has.
        samples: u64,
    },
    /// A stored series was never written.
    UnknownSeries(String),
    /// Two leaders committed at one index of a shard.
    TwoTerms {
        /// The shard.
        shard: u32,
        /// The index.
        index: u64,
        /// Both terms.
        terms: (u64, u64),
    },
    /// A later commit has a lower log index than an earlier one, or a higher index has a lower term.
    LogWentBack {
        /// The shard.
        shard: u32,
        /// The term and index of the first commit: either the one that was acknowledged before the other was sent, or
        /// the one with the lower index.
        first: (u64, u64),
        /// Term and index of the second.
        second: (u64, u64),
    },
    /// A read missed a probe that it had to see.
    Stale {
        /// The node that responded.
        node: u64,
        /// The read level.
        level: Level,
        /// The probe's writer.
        writer: u32,
        /// The newest batch seen.
        seen: Option<u64>,
        /// The newest batch acknowledged before the read began.
        acked: u64,
    },
    /// A read was served at a log index below what it promised.
    Behind {
        /// The node that responded.
        node: u64,
        /// The read level.
        level: Level,
        /// The shard.
        shard: u32,
        /// The index that the replica had applied.
        applied: u64,
        /// The index that the replica had to have applied.
        needed: u64,
        /// When the read began, since the history's start.
        began_us: u64,
    },
    /// A linearizable read was served at a log index below what a response had shown before it began.
    WentBack {
        /// The node that responded.
        node: u64,
        /// The shard.
        shard: u32,
        /// The index that the replica had applied.
        applied: u64,
        /// The index that the earlier response had shown.
        shown: u64,
    },
    /// A linearizable read did not show a probe that a response had shown before it began.
    ProbeWentBack {
        /// The node that responded.
        node: u64,
        /// The probe's writer.
        writer: u32,
        /// The newest batch seen.
        seen: Option<u64>,
        /// The batch that the earlier response had shown.
        shown: u64,
    },
    /// A read's response lacks a sample that its level promises.
    Missing {
        /// The node that responded.
        node: u64,
        /// The read level.
        level: Level,
        /// The sample.
        entry: Entry,
        /// What was asked.
        query: Query,
    },
    /// A read of a session was served at a lower log index than an earlier read of that session.
    NotMonotonic {
        /// The session.
        session: u64,
        /// The shard.
        shard: u32,
        /// The node whose replica was read.
        node: u64,
        /// The log index that an earlier read saw.
        seen: u64,
        /// The log index that the later read saw.
        then: u64,
    },
    /// A read lacks a sample that was committed at or before its applied index, or has a sample that was committed
    /// after it.
    Prefix {
        /// The node that responded.
        node: u64,
        /// The sample.
        entry: Entry,
        /// True if the sample is there and must not be, and false if it is missing.
        present: bool,
        /// What was asked.
        query: Query,
    },
    /// A query returned a result that can't be derived from the model's samples.
    WrongResult {
        /// The node that responded.
        node: u64,
        /// The read level.
        level: Level,
        /// What was asked.
        query: Query,
        /// What came back.
        found: String,
        /// The expected result.
        expected: String,
    },
    /// Replicas differ although they have applied the same log index.
    Diverged {
        /// The shard.
        shard: u32,
        /// A description of the difference.
        detail: String,
    },
    /// A series belongs to two shards in one ring epoch, or the shards together don't hold each series and sample
    /// exactly once.
    Owner {
        /// What was seen.
        detail: String,
    },
    /// A request was refused permanently, although a retry would have stored it.
    RefusedRetryable {
        /// The batch's writer.
        writer: u32,
        /// The batch's number.
        number: u64,
        /// What the response said.
        reason: String,
    },
    /// A planned kind of fault was never injected.
    NeverFired(FaultKind),
    /// Nothing was written, or nothing was read: the run proves nothing.
    Idle(&'static str),
    /// A sample is returned although it was deleted or has expired.
    Undeleted {
        /// The node that returned it.
        node: u64,
        /// The sample.
        sample: Sample,
    },
    /// A sample is gone although it was neither deleted nor expired.
    Vanished {
        /// The node that lacks it.
        node: u64,
        /// The sample.
        sample: Sample,
    },
    /// A tenant of the retention workload has a sample that was never written.
    Strange {
        /// The node that returned it.
        node: u64,
        /// The sample.
        sample: Sample,
    },
    /// A series of a tenant of the retention workload is listed twice, or has a timestamp twice.
    Twice {
        /// The node that returned it.
        node: u64,
        /// The series.
        series: u32,
    },
    /// A tenant whose series were all deleted could not use its limit again.
    QuotaLost {
        /// The node that returned the series.
        node: u64,
        /// How many series the tenant has.
        series: u64,
        /// The tenant's limit.
        max: u64,
    },
    /// A tenant has more active series than it ever was allowed.
    OverLimit {
        /// The node that returned them.
        node: u64,
        /// How many active series the tenant has.
        series: u64,
        /// The highest limit that was set.
        max: u64,
    },
    /// A process ended by itself.
    Crashed {
        /// The node.
        node: u64,
        /// How the process ended.
        detail: String,
    },
    /// A cycle of a scraped target doesn't hold exactly one scrape.
    Cycle {
        /// The rule of [`super::scrapes::check`] that is broken.
        rule: &'static str,
        /// The target.
        target: u64,
        /// The cycle, in milliseconds since the Unix epoch.
        time_ms: i64,
        /// What is stored in the cycle and in the cycles beside it.
        stored: String,
    },
    /// No notification says that an alert began or ended.
    NotNotified(String),
    /// A notification was repeated with a different id, or was repeated although no node had failed.
    NotifiedTwice(String),
    /// A counter isn't the sum of its deltas.
    WrongSum {
        /// The counter.
        series: u32,
        /// The counter's newest value.
        found: Option<f64>,
        /// The sum of what was acknowledged.
        sent: u64,
    },
    /// A cluster at rest doesn't have the members and replicas that it should have.
    NotReplicated(String),
    /// The cluster did not serve although its links allowed it.
    Unavailable {
        /// The rule of [`super::check_availability`] or [`super::check_outages`] that is broken.
        rule: &'static str,
        /// The faults, the time, and what failed.
        detail: String,
    },
    /// A time bound was missed while work outside the run starved the nodes. The run proves nothing.
    Starved {
        /// The rule that would be broken otherwise.
        rule: &'static str,
        /// The faults, the time, what failed, and how starved the nodes were.
        detail: String,
    },
    /// A node's response about spans or lines is wrong.
    Records {
        /// The rule of [`super::check_records`] that is broken.
        rule: &'static str,
        /// The node that responded.
        node: u64,
        /// What was seen.
        detail: String,
    },
}

/// The checker name of [`Violation::Starved`].
pub const STARVED: &str = "starved";

/// Every name that [`Violation::checker`] gives.
pub const CHECKERS: [&str; 59] = [
    "lost",
    "invented",
    "altered",
    "repeated",
    "unknown_series",
    "two_terms",
    "stale_linearizable",
    "stale_bounded",
    "went_back",
    "not_monotonic",
    "prefix",
    "promql",
    "diverged",
    "owner",
    "refused_retryable",
    "undeleted",
    "vanished",
    "over_limit",
    "quota_lost",
    "void",
    STARVED,
    "crashed",
    "gap",
    "double",
    "torn",
    "stale",
    "unmarked",
    "between_slots",
    "untold",
    "told_twice",
    "wrong_sum",
    "replicated",
    "span_lost",
    "span_altered",
    "span_repeated",
    "span_invented",
    "span_undeleted",
    "span_stale",
    "span_diverged",
    "span_unfound",
    "span_miscounted",
    "span_refused",
    "line_lost",
    "line_altered",
    "line_repeated",
    "line_invented",
    "line_undeleted",
    "line_stale",
    "line_diverged",
    "line_unfound",
    "line_unfollowed",
    "line_refused",
    "ready_but_failing",
    "nobody_ready",
    "not_relayed",
    "serving_but_unready",
    "command_hangs",
    "work_stalled",
    "waits_for_store",
];

impl Violation {
    /// The rule that is broken, as reports and tables name it.
    pub fn checker(&self) -> &'static str {
        match self {
            Violation::Lost(_) => "lost",
            Violation::Invented(_) => "invented",
            Violation::Altered { .. } | Violation::Strange { .. } => "altered",
            Violation::Repeated(_) | Violation::StoredTwice { .. } | Violation::Twice { .. } => "repeated",
            Violation::UnknownSeries(_) => "unknown_series",
            Violation::TwoTerms { .. } | Violation::LogWentBack { .. } => "two_terms",
            Violation::Stale { level, .. }
            | Violation::Behind { level, .. }
            | Violation::Missing { level, .. } => match level {
                Level::Linearizable => "stale_linearizable",
                Level::Bounded | Level::Local => "stale_bounded",
            },
            Violation::WentBack { .. } | Violation::ProbeWentBack { .. } => "went_back",
            Violation::NotMonotonic { .. } => "not_monotonic",
            Violation::Prefix { .. } => "prefix",
            Violation::WrongResult { .. } => "promql",
            Violation::Diverged { .. } => "diverged",
            Violation::Owner { .. } => "owner",
            Violation::RefusedRetryable { .. } => "refused_retryable",
            Violation::Undeleted { .. } => "undeleted",
            Violation::Vanished { .. } => "vanished",
            Violation::OverLimit { .. } => "over_limit",
            Violation::QuotaLost { .. } => "quota_lost",
            Violation::NeverFired(_) | Violation::Idle(_) => "void",
            Violation::Starved { .. } => STARVED,
            Violation::Crashed { .. } => "crashed",
            Violation::Cycle { rule, .. }
            | Violation::Records { rule, .. }
            | Violation::Unavailable { rule, .. } => rule,
            Violation::NotNotified(_) => "untold",
            Violation::NotifiedTwice(_) => "told_twice",
            Violation::WrongSum { .. } => "wrong_sum",
            Violation::NotReplicated(_) => "replicated",
        }
    }
}
