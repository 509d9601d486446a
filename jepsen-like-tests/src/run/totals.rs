//! Totals over many runs.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::{Value, json};

use super::outcome::RunResult;
use crate::failover::STALL_MS;
use crate::history::FaultKind;
use crate::operator::{Scenario, ScenarioResult};
use crate::report::quantile;

/// Sums over runs.
#[derive(Debug, Clone, Default)]
pub struct Totals {
    /// The number of runs that returned a result, including those in `unfinished`.
    pub runs: u64,
    /// Runs that prove nothing.
    pub void: u64,
    /// The number of acknowledged samples, which had to be stored.
    pub acked: u64,
    /// Faults by kind.
    pub fired: BTreeMap<FaultKind, u64>,
    /// Violations, by the name of the rule that found them.
    pub violations: BTreeMap<String, u64>,
    /// The number of runs that didn't finish.
    pub unfinished: u64,
    /// The times from a leader's SIGKILL to the first acknowledgement, in milliseconds, in runs with no other faults.
    pub clean_failover_ms: Vec<f64>,
    /// Like `clean_failover_ms`, but for runs in which other faults overlapped.
    pub failover_ms: Vec<f64>,
    /// How often a shard stalled although its leader didn't change, in runs whose only faults were kills of leaders.
    pub clean_stalls: usize,
    /// How often each scenario of an operator's mistake was played. Each counts as a run.
    pub scenarios: BTreeMap<String, u64>,
    /// Samples that were lost because a mistake destroyed a majority of their replicas, and whose loss a node reported.
    pub lost_reported: u64,
    /// Samples that were lost because all nodes were restored from disk images that are older than the samples. No node
    /// can detect such a loss.
    pub lost_unknowable: u64,
}

impl Totals {
    /// Adds a run.
    pub fn add(&mut self, result: &RunResult) {
        self.runs += 1;
        self.unfinished += u64::from(!result.troubles.is_empty());
        self.acked += result.acked;
        for (kind, count) in &result.fired {
            *self.fired.entry(*kind).or_default() += count;
        }
        for (checker, count) in &result.violations {
            *self.violations.entry(checker.clone()).or_default() += count;
        }
        let alone = result.fired.keys().all(|kind| *kind == FaultKind::KillLeader);
        let times = if alone {
            self.clean_stalls += result.stalls;
            &mut self.clean_failover_ms
        } else {
            &mut self.failover_ms
        };
        times.extend(&result.failover_ms);
        times.extend(std::iter::repeat_n(f64::INFINITY, result.failover_unfinished));
        times.sort_by(f64::total_cmp);
    }

    /// Adds a scenario.
    pub fn add_scenario(&mut self, result: &ScenarioResult) {
        self.runs += 1;
        self.unfinished += u64::from(result.trouble.is_some());
        self.acked += result.acked;
        self.lost_reported += result.lost_reported;
        self.lost_unknowable += result.lost_unknowable;
        *self.scenarios.entry(result.scenario.to_string()).or_default() += 1;
        for (checker, (count, _)) in &result.violations {
            *self.violations.entry((*checker).to_owned()).or_default() += count;
        }
    }

    /// Whether there was at least one run, and no run had a violation, was void or failed to finish.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty() && self.void == 0 && self.unfinished == 0 && self.runs > 0
    }

    fn count(&self, wanted: impl Fn(FaultKind) -> bool) -> u64 {
        self.fired
            .iter()
            .filter(|(kind, _)| wanted(**kind))
            .map(|(_, count)| count)
            .sum()
    }

    /// Returns the number of faults that killed nodes with SIGKILL. A fault counts once, however many nodes it hit.
    pub fn kills(&self) -> u64 {
        use FaultKind::{KillAll, KillLeader, KillRandom};
        self.count(|kind| matches!(kind, KillLeader | KillRandom | KillAll))
    }

    /// Returns the number of faults that cut the power of all nodes at once.
    pub fn power_cuts(&self) -> u64 {
        self.count(|kind| kind == FaultKind::PowerCutAll)
    }

    /// Returns the number of network partitions of any kind.
    pub fn partitions(&self) -> u64 {
        self.count(|kind| kind.name().starts_with("partition_"))
    }

    /// Returns the total number of faults.
    pub fn faults(&self) -> u64 {
        self.fired.values().sum()
    }

    /// Returns the sums and the durations of failovers, as JSON.
    pub fn to_json(&self) -> Value {
        json!({
            "runs": self.runs,
            "void": self.void,
            "unfinished": self.unfinished,
            "acked": self.acked,
            "fired": self.fired,
            "scenes": self.scenarios,
            "lost_reported": self.lost_reported,
            "lost_unknowable": self.lost_unknowable,
            "violations": self.violations,
            "failover_alone": figures(&self.clean_failover_ms),
            "failover_among_faults": figures(&self.failover_ms),
            "stalls_among_kills": self.clean_stalls,
        })
    }
}

/// Returns the upper bound on the rate of losses, at 95 % confidence, given that `trials` independent trials had no
/// loss.
fn bound(trials: u64) -> String {
    match trials {
        0 => "nothing".to_owned(),
        trials => format!("< {:.2} %", 300.0 / trials as f64),
    }
}

fn figures(sorted_ms: &[f64]) -> String {
    let show = |share| quantile(sorted_ms, share).map_or(0.0, |ms| ms / 1_000.0);
    match sorted_ms.len() {
        0 => "–".to_owned(),
        count => format!(
            "{:.2} / {:.2} / {:.2} s, n={count}",
            show(0.5),
            show(0.99),
            show(1.0)
        ),
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} runs, {} void, {} not finished; {} acknowledged samples; {} faults: {} kills, {} power cuts of all nodes, {} partitions",
            self.runs,
            self.void,
            self.unfinished,
            self.acked,
            self.faults(),
            self.kills(),
            self.power_cuts(),
            self.partitions()
        )?;
        for (kind, count) in &self.fired {
            writeln!(f, "  {count:>6} {}", kind.name())?;
        }
        if !self.scenarios.is_empty() {
            writeln!(
                f,
                "{} mistakes of an operator, {} of {} scenarios: {} samples lost with their majority and reported, {} newer than every image",
                self.scenarios.values().sum::<u64>(),
                self.scenarios.len(),
                Scenario::all().count(),
                self.lost_reported,
                self.lost_unknowable
            )?;
        }
        if self.faults() > 0 {
            writeln!(
                f,
                "first acknowledgement after a leader's death, p50 / p99 / max: alone {}; among other faults {}",
                figures(&self.clean_failover_ms),
                figures(&self.failover_ms)
            )?;
        }
        if !self.clean_failover_ms.is_empty() {
            writeln!(
                f,
                "pauses of {STALL_MS} ms under one leader, with kills alone: {}",
                self.clean_stalls
            )?;
        }
        match self.violations.is_empty() {
            true if self.faults() == 0 => write!(f, "no violation"),
            true => write!(
                f,
                "no violation; with 95 % confidence {} of such faults lose a sample (3/n)",
                bound(self.faults())
            ),
            false => write!(f, "VIOLATIONS {:?}", self.violations),
        }
    }
}
