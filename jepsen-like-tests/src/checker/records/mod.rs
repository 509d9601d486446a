//! Checks spans and lines. An acknowledged record must be returned, found and counted exactly once, and a deleted
//! record must stay gone.
//!
//! Checks TRC-1, TRC-2, TRC-5, TRC-6 and LIN-1 to LIN-4.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::Violation;
use crate::history::{
    Action, FoundTrace, Level, Moment, Operation, RecordCall, RecordOperation, Signal, SpanSearch, Stage,
};
use crate::spans::{COUNTED, PARTS, RequestKey, SPANS, TRACES, TraceKey, part_of, spans_of, tenant_of};

/// The duration after which a node may have retried a write at a second leader. If a write took this long, the attempt
/// at the first leader can still take effect at any later time.
const SLOW_US: u64 = 700_000;

/// All attempts of a write or of a deletion.
#[derive(Debug, Clone, Copy)]
struct Change {
    began_us: u64,
    /// When the change was first acknowledged.
    acked_us: Option<u64>,
    /// When the change's last attempt was over, or `u64::MAX` if an attempt may still take effect.
    over_us: u64,
}

impl Change {
    fn is_acked_before(&self, time_us: u64) -> bool {
        self.acked_us.is_some_and(|acked_us| acked_us < time_us)
    }
}

/// Whether a read must, may or must not return one part of a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Due {
    Present,
    Either,
    NeverSent,
    Deleted,
}

#[derive(Debug, Default)]
struct Changes {
    writes: BTreeMap<RequestKey, Change>,
    /// The deletions of each trace. Each attempt has its own entry, keyed by the time at which it began.
    deletions: BTreeMap<TraceKey, BTreeMap<u64, Change>>,
}

/// One read, and all changes before, during and after it.
struct Reading<'a> {
    changes: &'a Changes,
    request: &'a RecordOperation,
    moment: Moment,
    ended_us: u64,
}

/// The names of a rule, for spans and for lines.
type Rule = [&'static str; 2];

const LOST: Rule = ["span_lost", "line_lost"];
const ALTERED: Rule = ["span_altered", "line_altered"];
const REPEATED: Rule = ["span_repeated", "line_repeated"];
const INVENTED: Rule = ["span_invented", "line_invented"];
const UNDELETED: Rule = ["span_undeleted", "line_undeleted"];
const STALE: Rule = ["span_stale", "line_stale"];
const DIVERGED: Rule = ["span_diverged", "line_diverged"];
const REFUSED: Rule = ["span_refused", "line_refused"];
const UNFOUND: Rule = ["span_unfound", "line_unfound"];
const UNFOLLOWED: Rule = ["line_unfollowed"; 2];
const MISCOUNTED: Rule = ["span_miscounted"; 2];

fn of_signal(history: &[Operation], signal: Signal) -> impl Iterator<Item = (&Operation, &RecordOperation)> {
    history
        .iter()
        .filter_map(move |operation| match &operation.action {
            Action::Records(request) if request.signal == signal => Some((operation, &**request)),
            _ => None,
        })
}

fn blame(rule: Rule, request: &RecordOperation, detail: String) -> Violation {
    Violation::Records {
        rule: rule[request.signal as usize],
        node: request.node,
        detail,
    }
}

/// Checks all operations on a signal. Returns the violations and the number of acknowledged records.
pub fn check_records(history: &[Operation], signal: Signal) -> (Vec<Violation>, u64) {
    let changes = Changes::of(history, signal);
    let mut violations = Vec::new();
    // Track the first read after the cluster has settled (after all changes have ended), and the newest such read of
    // each node.
    let mut first = None;
    let mut newest = BTreeMap::new();
    for (operation, request) in of_signal(history, signal) {
        let reading = |moment: &Moment| Reading {
            changes: &changes,
            request,
            moment: *moment,
            ended_us: operation.time_us,
        };
        match &request.call {
            RecordCall::Read(moment, traces) => {
                let missing = if moment.is_settled { LOST } else { STALE };
                violations.extend(reading(moment).check_traces(traces, missing));
                if moment.is_settled {
                    violations.extend(differences(
                        *first.get_or_insert((request.node, &**traces)),
                        request,
                        traces,
                    ));
                    newest.insert(request.node, traces);
                }
            }
            RecordCall::Pages(moment, traces) => {
                violations.extend(reading(moment).check_traces(traces, UNFOUND))
            }
            RecordCall::Followed(traces) => {
                let moment = Moment {
                    level: Level::Linearizable,
                    is_settled: true,
                };
                violations.extend(reading(&moment).check_traces(traces, UNFOLLOWED));
            }
            RecordCall::Search(moment, search) => violations.extend(reading(moment).check_search(search)),
            RecordCall::Calls(calls) => {
                let stored = stored_by_part(newest.get(&request.node).map_or(&[], |traces| traces));
                if *calls != stored {
                    let detail = format!("the parts have {stored:?} spans, and the metrics count {calls:?}");
                    violations.push(blame(MISCOUNTED, request, detail));
                }
            }
            call if operation.stage == Stage::Fail => {
                let detail = format!("{call:?}: {}", request.error.as_deref().unwrap_or_default());
                violations.push(blame(REFUSED, request, detail));
            }
            _ => {}
        }
    }
    let acked = changes
        .writes
        .iter()
        .filter(|(_, write)| write.acked_us.is_some());
    let acked = acked.map(|(request, _)| u64::from(TRACES) * spans_of(request.part).len() as u64);
    let acked = acked.sum();
    if !changes.writes.is_empty() && (acked == 0 || first.is_none()) {
        violations.push(Violation::Idle(
            "no record of a signal was acknowledged and read back",
        ));
    }
    (violations, acked)
}

/// Compares a read of the settled cluster with the first such read. Nothing changes once the cluster has settled, so
/// all nodes have to give the same response at all read levels.
fn differences<'a>(
    (other, expected): (u64, &'a [FoundTrace]),
    request: &'a RecordOperation,
    traces: &'a [FoundTrace],
) -> impl Iterator<Item = Violation> {
    let different = expected
        .iter()
        .zip(traces)
        .filter(|(expected, found)| expected != found);
    different.map(move |(expected, found)| {
        let detail = format!("it has {found:?}, and node {other} had {expected:?}");
        blame(DIVERGED, request, detail)
    })
}

fn stored_by_part(traces: &[FoundTrace]) -> Vec<u64> {
    let counted = traces
        .iter()
        .filter(|found| tenant_of(found.trace.writer) == COUNTED);
    let mut stored = vec![0; PARTS.into()];
    for found in counted {
        for span in (0..SPANS).filter(|span| found.records.contains(span)) {
            stored[usize::from(part_of(span))] += 1;
        }
    }
    stored
}

impl Changes {
    fn of(history: &[Operation], signal: Signal) -> Changes {
        let mut changes = Changes::default();
        for (operation, request) in of_signal(history, signal) {
            let new = Change {
                began_us: request.began_us,
                acked_us: None,
                over_us: 0,
            };
            let change = match &request.call {
                RecordCall::Write(key) => changes.writes.entry(*key).or_insert(new),
                RecordCall::Delete(trace) => {
                    let attempts = changes.deletions.entry(*trace).or_default();
                    attempts.entry(new.began_us).or_insert(new)
                }
                _ => continue,
            };
            let is_slow = operation.time_us.saturating_sub(request.began_us) > SLOW_US;
            let is_open = is_slow || matches!(operation.stage, Stage::Info | Stage::Fail);
            change.over_us = change
                .over_us
                .max(if is_open { u64::MAX } else { operation.time_us });
            if operation.stage == Stage::Ok {
                change.acked_us.get_or_insert(operation.time_us);
            }
        }
        changes
    }
}

impl Reading<'_> {
    fn due(&self, trace: TraceKey, part: u8) -> Due {
        let write = self.changes.writes.get(&trace.request(part));
        let Some(write) = write.filter(|write| write.began_us <= self.ended_us) else {
            return Due::NeverSent;
        };
        if self.moment.level != Level::Linearizable && !self.moment.is_settled {
            return Due::Either;
        }
        let deletions = self.changes.deletions.get(&trace).into_iter();
        let mut deletions = deletions.flat_map(BTreeMap::values);
        let began_us = self.request.began_us;
        let is_final =
            |deletion: &Change| write.over_us < deletion.began_us && deletion.is_acked_before(began_us);
        if deletions.clone().any(is_final) {
            return Due::Deleted;
        }
        let may_be_deleted = deletions.any(|deletion| deletion.began_us <= self.ended_us);
        if write.is_acked_before(began_us) && !may_be_deleted {
            Due::Present
        } else {
            Due::Either
        }
    }

    fn blame(&self, rule: Rule, what: &str) -> Violation {
        let level = self.moment.level;
        let began_us = self.request.began_us;
        blame(
            rule,
            self.request,
            format!("{what}, read {level:?} at {began_us} µs"),
        )
    }

    /// Checks the traces that a read has returned. `missing` is the rule to report if a required record is absent.
    fn check_traces(&self, traces: &[FoundTrace], missing: Rule) -> Vec<Violation> {
        traces
            .iter()
            .flat_map(|found| self.check_trace(found, missing))
            .collect()
    }

    fn check_trace(&self, found: &FoundTrace, missing: Rule) -> Vec<Violation> {
        let altered = found.altered.iter().map(|record| self.blame(ALTERED, record));
        let invented = found.strangers.iter().map(|record| self.blame(INVENTED, record));
        let mut violations: Vec<Violation> = altered.chain(invented).collect();
        let signal = self.request.signal;
        for index in 0..SPANS {
            let equal = signal.equal_to(found.trace, index);
            if equal.start != index {
                continue;
            }
            let dues = Vec::from_iter(equal.clone().map(|index| self.due(found.trace, part_of(index))));
            let count = |due| dues.iter().filter(|other| **other == due).count();
            let least = count(Due::Present);
            let most = count(Due::Present) + count(Due::Either);
            let times = found.records.iter().filter(|other| equal.contains(other)).count();
            let rule = match times {
                _ if times < least => missing,
                _ if times <= most => continue,
                _ if count(Due::Deleted) > 0 => UNDELETED,
                _ if most == 0 => INVENTED,
                _ => REPEATED,
            };
            let what = format!(
                "{signal} {index} of {:?} {times} times, not {least} to {most}",
                found.trace
            );
            violations.push(self.blame(rule, &what));
        }
        violations
    }

    fn check_search(&self, search: &SpanSearch) -> Vec<Violation> {
        let covers = |trace: &TraceKey| {
            tenant_of(trace.writer) == search.tenant && search.rounds.contains(&trace.round)
        };
        let sent = self.changes.writes.keys().flat_map(|request| request.traces());
        let mut traces: Vec<TraceKey> = sent.filter(covers).chain(search.found.iter().copied()).collect();
        traces.sort_unstable();
        traces.dedup();
        let invented = search.strangers.iter().map(|trace| self.blame(INVENTED, trace));
        let mut violations: Vec<Violation> = invented.collect();
        for trace in traces {
            let parts = search.part.map_or(0..PARTS, |part| part..part + 1);
            let has = |due| covers(&trace) && parts.clone().any(|part| self.due(trace, part) == due);
            let from = search.found.partition_point(|other| *other < trace);
            let rule = match search.found.partition_point(|other| *other <= trace) - from {
                0 if has(Due::Present) => UNFOUND,
                0 => continue,
                1 if has(Due::Present) || has(Due::Either) => continue,
                1 if has(Due::Deleted) => UNDELETED,
                1 => INVENTED,
                _ => REPEATED,
            };
            violations.push(self.blame(rule, &format!("{trace:?} in a search for part {:?}", search.part)));
        }
        violations
    }
}
