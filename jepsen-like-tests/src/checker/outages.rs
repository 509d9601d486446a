//! Checks that writes, and queries of locally stored time ranges, keep working while the store of backups and the
//! archive is unavailable.
//!
//! A single request may time out on a busy machine. So a failed request is a violation only if its error names the
//! store. A stalled service is a violation only if it acknowledges nothing for the longest time that a request may
//! take.

use std::collections::BTreeMap;
use std::ops::Range;

use super::starvation::{Overrun, Starvation};
use super::{REQUEST_TIMEOUT, Violation};
use crate::history::{Action, FaultKind, Observation, Operation, RecordCall, Stage};
use crate::retention::Order;
use crate::store::URL;

const RULE: &str = "waits_for_store";

/// Checks each period in which the only fault was that the store was unavailable.
pub fn check_outages(history: &[Operation]) -> Vec<Violation> {
    let outages = outages(history);
    let mut violations = Vec::new();
    if outages.is_empty() {
        return violations;
    }
    let mut served: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for operation in history {
        for service in services(operation) {
            served.entry(service).or_default().push(operation.time_us);
        }
        let failure = failure(operation).filter(|(_, error)| error.contains(URL));
        violations.extend(failure.map(|(request, error)| blame(format!("{request} has failed: {error}"))));
    }
    let starvation = Starvation::of(history);
    for outage_us in &outages {
        for (service, times_us) in &served {
            let within = times_us.iter().copied().filter(|at| outage_us.contains(at));
            let marks_us = [outage_us.start].into_iter().chain(within).chain([outage_us.end]);
            let marks_us = Vec::from_iter(marks_us);
            let is_stall = |pair: &&[u64]| u128::from(pair[1] - pair[0]) > REQUEST_TIMEOUT.as_micros();
            let stalls = marks_us.windows(2).filter(is_stall).map(|pair| {
                let [from_s, to_s] = [pair[0], pair[1]].map(|us| us / 1_000_000);
                Overrun {
                    window_us: pair[0]..pair[1],
                    detail: format!("{service} stood still from second {from_s} to {to_s}"),
                }
            });
            violations.extend(starvation.judge(RULE, stalls));
        }
    }
    violations
}

fn blame(detail: String) -> Violation {
    Violation::Unavailable { rule: RULE, detail }
}

fn outages(history: &[Operation]) -> Vec<Range<u64>> {
    let mut outages = Vec::new();
    let mut current = None;
    let mut began_us = None;
    for operation in history {
        match &operation.action {
            Action::Fault {
                id,
                kind: FaultKind::StoreAway,
                ..
            } => current = Some(*id),
            Action::Availability {
                observation: Observation::Impaired { fault, impairments },
            } if current == Some(*fault) => {
                outages.extend(began_us.map(|began_us| began_us..operation.time_us));
                began_us = impairments.as_ref().map(|_| operation.time_us);
            }
            _ => {}
        }
    }
    outages
}

/// Returns the services that an operation proves to be working.
fn services(operation: &Operation) -> Vec<String> {
    match &operation.action {
        _ if operation.stage != Stage::Ok => Vec::new(),
        Action::Write { receipts, .. } => {
            let shards = receipts.iter().map(|receipt| receipt.shard);
            shards.map(|shard| format!("writes to shard {shard}")).collect()
        }
        Action::Query { node, .. } => vec![format!("queries at node {node}")],
        Action::Records(request) if matches!(request.call, RecordCall::Write(_)) => {
            vec![format!("writes of {}s", request.signal)]
        }
        _ => Vec::new(),
    }
}

/// If the operation is a failed request that doesn't need the store, returns its description and its error.
fn failure(operation: &Operation) -> Option<(&'static str, &str)> {
    let (request, error) = match &operation.action {
        Action::Write { error, .. } => ("a write", error),
        Action::Query { error, .. } => ("a query of local time", error),
        Action::Keep {
            order: Order::Write(_),
            error,
            ..
        } => ("an import", error),
        Action::Records(request) if matches!(request.call, RecordCall::Write(_)) => {
            ("a write of records", &request.error)
        }
        _ => return None,
    };
    Some((request, error.as_deref()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::testing::{BESIDE_COMPILER, SPINNING, Script};
    use crate::history::{CpuSample, Level, Phase};

    fn check(failing_s: Range<u64>, error: &str) -> Vec<Violation> {
        check_with(None, failing_s, error)
    }

    /// Checks an outage of 20 s with a query in each second. The queries in the seconds `failing_s` fail with `error`.
    fn check_with(cpu: Option<CpuSample>, failing_s: Range<u64>, error: &str) -> Vec<Violation> {
        let mut script = Script::default();
        let impaired = |impairments| Action::Availability {
            observation: Observation::Impaired {
                fault: 1,
                impairments,
            },
        };
        script.fault(1, FaultKind::StoreAway, Phase::Begin, &[1]);
        script.add(Stage::Info, impaired(Some(Vec::new())));
        for second in 0..40 {
            let since_us = script.now_us;
            script.now_us += 1_000_000;
            if let Some(cpu) = cpu {
                script.add(Stage::Info, Action::Cpu(CpuSample { since_us, ..cpu }));
            }
            let error = failing_s.contains(&second).then(|| error.to_owned());
            let stage = error.as_ref().map_or(Stage::Ok, |_| Stage::Info);
            let query = Action::Query {
                node: 2,
                level: Level::Linearizable,
                began_us: script.now_us,
                newest: Vec::new(),
                error,
            };
            script.add(stage, query);
            if second == 19 {
                script.add(Stage::Info, impaired(None));
            }
        }
        check_outages(&script.operations)
    }

    #[test]
    fn a_few_timeouts_and_a_stall_after_the_outage_are_accepted() {
        assert_eq!(check(3..8, "timeout"), []);
        assert_eq!(check(22..39, "timeout"), []);
    }

    #[test]
    fn starvation_explains_a_stall_but_no_error_that_names_the_store() {
        let rule = |cpu, failing_s, error| check_with(Some(cpu), failing_s, error)[0].checker();
        assert_eq!(rule(BESIDE_COMPILER, 8..30, "timeout"), "starved");
        assert_eq!(rule(SPINNING, 8..30, "timeout"), RULE);
        assert_eq!(rule(BESIDE_COMPILER, 3..4, URL), RULE);
    }

    #[test]
    fn a_stall_and_an_error_that_names_the_store_are_rejected() {
        let stall = "queries at node 2 stood still from second 8 to 20";
        assert_eq!(check(8..30, "timeout"), [blame(stall.to_owned())]);
        assert_eq!(check(3..4, &format!("can't read {URL}/objects")).len(), 1);
    }
}
