//! The results that a run's report shows. The caller fills them in.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::history::FaultKind;

/// A finished run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunSummary {
    /// The mix of faults, or whatever distinguishes this run from others.
    pub name: String,
    /// When the run began, as text.
    pub began: String,
    /// The time from the first write to the last, in milliseconds.
    pub duration_ms: u64,
    /// The seed of all random choices.
    pub seed: u64,
    /// The command that repeats the run.
    pub command: String,
    /// Facts about the cluster, as names and values: its nodes, network, disk medium, version, and the settings that
    /// differ from the defaults.
    pub facts: Vec<(String, String)>,
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The number of acknowledged samples, which had to be stored at the end of the run.
    pub acked: u64,
    /// The number of samples whose write had an unknown outcome, and that turned out to be stored.
    pub unknown_stored: u64,
    /// The number of samples whose write had an unknown outcome, and that turned out not to be stored.
    pub unknown_absent: u64,
    /// What each checker found.
    pub checkers: Vec<CheckerResult>,
    /// Which faults were planned, and which happened.
    pub coverage: Vec<Coverage>,
    /// For each shard that lost its leader, the time until it acknowledged a write again, in milliseconds and in any
    /// order.
    pub failovers_ms: Vec<f64>,
    /// The number of shards that lost their leader and never acknowledged a write again.
    pub failovers_unfinished: u64,
    /// The files that were kept, each with a description.
    pub kept: Vec<(String, PathBuf)>,
}

/// The outcome of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// There was no violation, and every planned fault happened.
    Passed,
    /// There was a violation.
    Failed,
    /// The run proves nothing. The text gives the reason.
    Void(String),
    /// The harness could not finish its work. The text gives the reason.
    Broken(String),
    /// No outcome was set.
    #[default]
    Unknown,
}

/// The verdict of one checker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckerResult {
    /// The checker's name, as in `Violation::checker()`.
    pub name: String,
    /// How often the checker's rule was broken.
    pub violations: u64,
    /// Descriptions of the first few violations.
    pub examples: Vec<String>,
}

impl CheckerResult {
    /// Returns the results of all known checkers, and of any other checker that found a violation. `shown` lists the
    /// violations to display, each as a checker's name and a description.
    pub fn all(violations: &BTreeMap<String, u64>, shown: &[(String, String)]) -> Vec<CheckerResult> {
        let known: BTreeSet<&str> = CHECKERS.iter().map(|(name, _)| *name).collect();
        let found = violations.keys().map(String::as_str);
        let others = found.filter(|name| !known.contains(name));
        let names = CHECKERS.iter().map(|(name, _)| *name).chain(others);
        let result = |name: &str| CheckerResult {
            name: name.to_owned(),
            violations: violations.get(name).copied().unwrap_or_default(),
            examples: shown
                .iter()
                .filter(|(rule, _)| rule == name)
                .map(|(_, what)| what.clone())
                .collect(),
        };
        names.map(result).collect()
    }
}

/// How often a kind of fault was planned and injected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The kind.
    pub kind: FaultKind,
    /// How often the plan had this kind.
    pub wished: u64,
    /// How often this kind was injected.
    pub fired: u64,
}

/// The checkers that every report lists, each with a description of what it verifies.
pub const CHECKERS: [(&str, &str); 48] = [
    ("lost", "Every acknowledged sample is returned by every node."),
    (
        "invented",
        "No sample is returned that nobody sent, or that was refused.",
    ),
    ("altered", "Every sample has the bits that were sent."),
    (
        "repeated",
        "A series has each timestamp once, however often it was sent.",
    ),
    ("unknown_series", "No series is listed that nobody wrote."),
    ("two_terms", "At each index of a shard, one leader committed."),
    (
        "stale_linearizable",
        "A linearizable read sees all that was acknowledged before it began.",
    ),
    (
        "stale_bounded",
        "A bounded read sees all that is older than its bound.",
    ),
    (
        "went_back",
        "A linearizable read shows all that any answer had shown before it began.",
    ),
    (
        "not_monotonic",
        "Within a session, no read goes back behind an earlier one.",
    ),
    (
        "prefix",
        "A read at an applied index holds every entry up to it and none after it.",
    ),
    (
        "promql",
        "A PromQL query answers what the samples stored at its time give.",
    ),
    (
        "diverged",
        "Replicas of a shard at one index hold the same, bit for bit.",
    ),
    ("owner", "In each ring epoch a series has one shard."),
    (
        "refused_retryable",
        "Nothing is refused permanently that could be stored later.",
    ),
    (
        "undeleted",
        "What was deleted is gone on every node and stays gone.",
    ),
    (
        "vanished",
        "Nothing goes but what was deleted or is older than its retention.",
    ),
    (
        "over_limit",
        "A tenant never has more active series than it is allowed, on all shards together.",
    ),
    (
        "quota_lost",
        "Quota that a deletion frees can be used on any shard.",
    ),
    ("span_lost", "Every acknowledged span is returned by every node."),
    ("span_altered", "Every span is as it was sent."),
    (
        "span_repeated",
        "A trace has each span once, and a search each trace.",
    ),
    ("span_invented", "No span is returned that nobody sent."),
    (
        "span_undeleted",
        "A deleted trace is gone on every node and stays gone.",
    ),
    (
        "span_stale",
        "A linearizable read has all spans that were acknowledged before it began.",
    ),
    (
        "span_diverged",
        "After healing, all nodes return the same spans at all read levels.",
    ),
    ("span_unfound", "A search finds every trace that matches."),
    ("span_miscounted", "Span metrics count each stored span once."),
    (
        "span_refused",
        "No valid write or deletion of spans is refused permanently.",
    ),
    (
        "line_lost",
        "Every acknowledged line is returned by every node, and each of several equal ones.",
    ),
    ("line_altered", "Every line is as it was sent."),
    (
        "line_repeated",
        "A request that was sent again is stored once, and no read repeats a line.",
    ),
    ("line_invented", "No line is returned that nobody sent."),
    (
        "line_undeleted",
        "A deleted line is gone on every node and stays gone.",
    ),
    (
        "line_stale",
        "A linearizable read has all lines that were acknowledged before it began.",
    ),
    (
        "line_diverged",
        "After healing, all nodes return the same lines at all read levels.",
    ),
    (
        "line_unfound",
        "The pages of a query have every line that matches.",
    ),
    (
        "line_unfollowed",
        "A follower gets every line, whichever nodes it asks.",
    ),
    (
        "line_refused",
        "No valid write or deletion of lines is refused permanently.",
    ),
    (
        "ready_but_failing",
        "A ready node serves writes, linearizable queries, spans and lines.",
    ),
    ("nobody_ready", "Some node of a connected majority is ready."),
    (
        "not_relayed",
        "All nodes are ready if each can reach each other through a third.",
    ),
    (
        "serving_but_unready",
        "A node that serves every request over working connections is ready.",
    ),
    (
        "command_hangs",
        "A command that is under way when a link breaks ends soon after the recovery.",
    ),
    (
        "work_stalled",
        "Rules, notifications, scrapes and Kafka go on while a majority is connected.",
    ),
    (
        "waits_for_store",
        "Writes and queries of local time go on while the store is away.",
    ),
    ("crashed", "No node exits unless it is stopped or killed."),
    ("void", "Every planned fault happened, and the load ran under it."),
];

/// Returns the description of what a checker verifies, or an empty string if it isn't in `CHECKERS`.
pub fn watches(checker: &str) -> &'static str {
    let known = CHECKERS.iter().find(|(name, _)| *name == checker);
    known.map_or("", |(_, watches)| watches)
}

impl RunSummary {
    /// Returns the total number of violations of all checkers.
    pub fn violations(&self) -> u64 {
        self.checkers.iter().map(|checker| checker.violations).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_that_this_page_does_not_know_is_not_passed_over() {
        let violations = BTreeMap::from([("lost".to_owned(), 2), ("brand_new".to_owned(), 3)]);
        let shown = ["a", "b"].map(|what| ("brand_new".to_owned(), what.to_owned()));
        let results = CheckerResult::all(&violations, &shown);
        assert_eq!(results.len(), CHECKERS.len() + 1);
        assert_eq!(results.iter().map(|result| result.violations).sum::<u64>(), 5);
        let new = results.last().unwrap();
        assert_eq!((new.name.as_str(), new.examples.len()), ("brand_new", 2));
    }
}
