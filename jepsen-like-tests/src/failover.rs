//! Measures how long each shard accepts no writes after its leader was killed, and how long queries fail.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use crate::history::{Action, FaultKind, Level, Operation, Orphan, Phase, Stage};
use crate::report::quantile;

/// The shortest pause that [`stalls`] counts.
pub const STALL_MS: u64 = 500;

/// The durations of outages, each measured from the kill or other fault that caused it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Times {
    sorted_ms: Vec<f64>,
    /// The number of outages that never ended.
    pub unfinished: usize,
}

impl Times {
    fn new(times_us: Vec<Option<u64>>) -> Times {
        let unfinished = times_us.iter().filter(|time| time.is_none()).count();
        let mut sorted_ms: Vec<f64> = times_us
            .into_iter()
            .flatten()
            .map(|us| us as f64 / 1_000.0)
            .collect();
        sorted_ms.sort_by(f64::total_cmp);
        Times {
            sorted_ms,
            unfinished,
        }
    }

    /// Returns the durations of the outages that ended, sorted.
    pub fn sorted_ms(&self) -> &[f64] {
        &self.sorted_ms
    }

    /// Returns the number of outages, including those that never ended.
    pub fn len(&self) -> usize {
        self.sorted_ms.len() + self.unfinished
    }

    /// Whether nothing was measured.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the time within which `share` (0 to 1) of all outages ended, or `None` if too few have ended.
    pub fn quantile_ms(&self, share: f64) -> Option<f64> {
        let mut all: Vec<f64> = self.sorted_ms.clone();
        all.resize(self.len(), f64::INFINITY);
        quantile(&all, share).filter(|ms| ms.is_finite())
    }
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |share| {
            self.quantile_ms(share)
                .map_or("never".to_owned(), |ms| format!("{ms:.0} ms"))
        };
        write!(
            f,
            "n={} p50 {} p99 {} max {}",
            self.len(),
            show(0.5),
            show(0.99),
            show(1.0)
        )?;
        match self.unfinished {
            0 => Ok(()),
            count => write!(f, " ({count} never ended)"),
        }
    }
}

/// A shard that lost its leader.
#[derive(Debug, Clone, Copy)]
struct Outage {
    /// The kind of fault that caused the outage, or `None` if the cause was an `Action::Kill`.
    kind: Option<FaultKind>,
    began_us: u64,
    /// When the fault was healed, if it was.
    healed_us: Option<u64>,
    orphan: Orphan,
}

/// Measures the failover of every shard whose leader was the only node killed. It is the time from the kill until the
/// first acknowledgement of a write that a later leader committed.
pub fn write_failovers(history: &[Operation]) -> Times {
    let acks = Acks::of(history);
    let one_killed = [None, Some(FaultKind::KillLeader), Some(FaultKind::KillRandom)];
    let kills = outages(history)
        .into_iter()
        .filter(|outage| one_killed.contains(&outage.kind));
    Times::new(kills.map(|outage| acks.end_of(&outage)).collect())
}

/// Like `write_failovers`, but for each kind of fault that left shards without their leader. If the old leader still
/// leads once the fault is healed, the outage ends with that leader's first acknowledgement after the healing.
pub fn failovers_by_kind(history: &[Operation]) -> BTreeMap<FaultKind, Times> {
    let acks = Acks::of(history);
    let mut times: BTreeMap<FaultKind, Vec<Option<u64>>> = BTreeMap::new();
    for outage in outages(history) {
        if let Some(kind) = outage.kind {
            times.entry(kind).or_default().push(acks.end_of(&outage));
        }
    }
    times
        .into_iter()
        .map(|(kind, times)| (kind, Times::new(times)))
        .collect()
}

/// Counts how often a shard acknowledged nothing for [`STALL_MS`] although its leader didn't change. Failover times
/// don't show such stalls, because a failover ends with the first acknowledgement.
pub fn stalls(history: &[Operation]) -> usize {
    let acks = Acks::of(history);
    let pairs = acks.0.values().flat_map(|acks| acks.array_windows());
    pairs
        .filter(|[(from_us, term), (to_us, next_term)]| {
            term == next_term && *to_us >= from_us + STALL_MS * 1_000
        })
        .count()
}

fn outages(history: &[Operation]) -> Vec<Outage> {
    let mut outages = Vec::new();
    let mut of_fault: BTreeMap<u64, Range<usize>> = BTreeMap::new();
    for operation in history {
        let began_us = operation.time_us;
        let outage = |kind: Option<FaultKind>| {
            move |orphan: &Orphan| Outage {
                kind,
                began_us,
                healed_us: None,
                orphan: *orphan,
            }
        };
        match &operation.action {
            Action::Kill { orphaned, .. } => outages.extend(orphaned.iter().map(outage(None))),
            Action::Fault {
                id,
                kind,
                phase: Phase::Begin,
                orphaned,
                ..
            } => {
                let first = outages.len();
                outages.extend(orphaned.iter().map(outage(Some(*kind))));
                of_fault.insert(*id, first..outages.len());
            }
            Action::Fault { id, .. } => {
                let own = of_fault.remove(id).unwrap_or_default();
                let own = outages.get_mut(own).unwrap_or_default();
                own.iter_mut()
                    .for_each(|outage| outage.healed_us = Some(operation.time_us));
            }
            _ => {}
        }
    }
    outages
}

/// The acknowledgements of each shard in the order of time. Each has its time, and the term of the leader that
/// committed it.
struct Acks(BTreeMap<u32, Vec<(u64, u64)>>);

impl Acks {
    fn of(history: &[Operation]) -> Acks {
        let mut acks: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
        for operation in history {
            let Action::Write { receipts, .. } = &operation.action else {
                continue;
            };
            for receipt in receipts.iter().filter(|_| operation.stage == Stage::Ok) {
                let of_shard = acks.entry(receipt.shard).or_default();
                of_shard.push((operation.time_us, receipt.term));
            }
        }
        Acks(acks)
    }

    /// Returns how long the outage lasted, in microseconds, or `None` if it never ended.
    fn end_of(&self, outage: &Outage) -> Option<u64> {
        let acks = self.0.get(&outage.orphan.shard)?;
        let from = acks.partition_point(|(time_us, _)| *time_us < outage.began_us);
        let ends = |(time_us, term): &&(u64, u64)| {
            let healed = outage.healed_us.is_some_and(|healed_us| healed_us <= *time_us);
            *term > outage.orphan.term || (healed && *term == outage.orphan.term)
        };
        let (time_us, _) = acks.get(from..)?.iter().find(ends)?;
        Some(time_us - outage.began_us)
    }
}

/// Measures, for every kill and surviving node, the time until the first successful response to a query that was sent
/// after the kill.
pub fn query_failovers(history: &[Operation], level: Level, nodes: &[u64]) -> Times {
    let mut times = Vec::new();
    for (at, kill) in history.iter().enumerate() {
        let Action::Kill { node: victim, .. } = &kill.action else {
            continue;
        };
        for survivor in nodes.iter().filter(|node| *node != victim) {
            let answered = history.iter().skip(at).find(|operation| match &operation.action {
                Action::Query {
                    node,
                    level: read_level,
                    began_us,
                    error: None,
                    ..
                } => node == survivor && *read_level == level && *began_us >= kill.time_us,
                _ => false,
            });
            times.push(answered.map(|answered| answered.time_us - kill.time_us));
        }
    }
    Times::new(times)
}

/// A query that failed although its node was alive.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryFailure {
    /// The node asked.
    pub node: u64,
    /// How long after the last kill the query was sent, in milliseconds. `None` before the first kill.
    pub after_kill_ms: Option<f64>,
    /// Why the query failed.
    pub error: String,
}

/// Returns the number of queries of `level` that were sent to live nodes, and the failures among them. A query is left
/// out if it overlaps the time between the kill of its node and the node's restart.
pub fn query_failures(history: &[Operation], level: Level) -> (u64, Vec<QueryFailure>) {
    let is_fault =
        |operation: &&Operation| matches!(operation.action, Action::Kill { .. } | Action::Restart { .. });
    let faults: Vec<&Operation> = history.iter().filter(is_fault).collect();
    let mut sent = 0;
    let mut failures = Vec::new();
    for operation in history {
        let Action::Query {
            node,
            level: own,
            began_us,
            error,
            ..
        } = &operation.action
        else {
            continue;
        };
        if *own != level || !was_alive(&faults, *node, *began_us, operation.time_us) {
            continue;
        }
        sent += 1;
        let Some(error) = error else { continue };
        let kills = faults
            .iter()
            .filter(|fault| matches!(fault.action, Action::Kill { .. }));
        let last = kills
            .map(|kill| kill.time_us)
            .take_while(|time_us| time_us <= began_us)
            .last();
        let after_kill_ms = last.map(|last| (began_us - last) as f64 / 1_000.0);
        failures.push(QueryFailure {
            node: *node,
            after_kill_ms,
            error: error.clone(),
        });
    }
    (sent, failures)
}

/// Whether `node` was up during the whole range, which means that the range doesn't overlap the time between a kill and
/// its restart.
fn was_alive(faults: &[&Operation], node: u64, from_us: u64, to_us: u64) -> bool {
    let mut died_us = None;
    for fault in faults {
        match &fault.action {
            Action::Kill { node: victim, .. } if *victim == node => died_us = Some(fault.time_us),
            Action::Restart { node: back } if *back == node => {
                let died_us = died_us.take();
                let overlap = died_us.is_some_and(|died_us| from_us <= fault.time_us && died_us <= to_us);
                if overlap {
                    return false;
                }
            }
            _ => {}
        }
    }
    died_us.is_none_or(|died_us| died_us > to_us)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Receipt;
    use crate::values::Batch;

    fn history(actions: Vec<(u64, Stage, Action)>) -> Vec<Operation> {
        let operation = |(index, (ms, stage, action)): (usize, (u64, Stage, Action))| Operation {
            index: index as u64,
            time_us: ms * 1_000,
            stage,
            action,
        };
        actions.into_iter().enumerate().map(operation).collect()
    }

    fn kill(ms: u64) -> (u64, Stage, Action) {
        let orphaned = vec![Orphan { shard: 1, term: 4 }, Orphan { shard: 2, term: 7 }];
        (ms, Stage::Info, Action::Kill { node: 1, orphaned })
    }

    fn ack(ms: u64, shard: u32, term: u64) -> (u64, Stage, Action) {
        let batch = Batch {
            writer: 1,
            number: ms,
            series: 1,
            timestamp_ms: 0,
        };
        (
            ms,
            Stage::Ok,
            Action::Write {
                batch,
                receipts: vec![Receipt {
                    shard,
                    term,
                    index: ms,
                    ..Receipt::default()
                }],
                counts: None,
                error: None,
            },
        )
    }

    fn query(began_ms: u64, ms: u64, node: u64, error: Option<&str>) -> (u64, Stage, Action) {
        let level = Level::Linearizable;
        let newest = Default::default();
        let error = error.map(str::to_owned);
        (
            ms,
            Stage::Ok,
            Action::Query {
                node,
                level,
                began_us: began_ms * 1_000,
                newest,
                error,
            },
        )
    }

    #[test]
    fn only_a_later_leaders_ack_ends_an_outage() {
        let times = write_failovers(&history(vec![
            ack(90, 1, 4),
            kill(100),
            // The old leader committed this write, but its acknowledgement arrived after the kill.
            ack(105, 1, 4),
            ack(110, 3, 9),
            ack(600, 2, 8),
            ack(900, 1, 5),
            ack(950, 1, 5),
        ]));
        assert_eq!(
            times,
            Times {
                sorted_ms: vec![500.0, 800.0],
                unfinished: 0
            }
        );
        assert_eq!(
            (times.quantile_ms(0.5), times.quantile_ms(0.99)),
            (Some(500.0), Some(800.0))
        );
    }

    #[test]
    fn a_pause_under_one_leader_is_a_stall_and_a_failover_is_none() {
        let history = history(vec![
            ack(90, 1, 4),
            kill(100),
            ack(900, 1, 5),
            ack(1_399, 1, 5),
            ack(1_600, 2, 5),
            ack(1_899, 1, 5),
        ]);
        assert_eq!(stalls(&history), 1);
    }

    #[test]
    fn an_outage_without_an_end_has_no_p99() {
        let times = write_failovers(&history(vec![kill(100), ack(600, 2, 8), ack(700, 1, 4)]));
        assert_eq!(
            (times.unfinished, times.quantile_ms(0.5), times.quantile_ms(0.99)),
            (1, Some(500.0), None)
        );
        assert!(times.to_string().contains("never"));
    }

    fn fault(ms: u64, phase: Phase) -> (u64, Stage, Action) {
        let orphaned = match phase {
            Phase::Begin => vec![Orphan { shard: 1, term: 4 }, Orphan { shard: 2, term: 7 }],
            Phase::End => Vec::new(),
        };
        let id = 3;
        let kind = FaultKind::Pause;
        let victims = vec![1];
        let detail = String::new();
        let action = Action::Fault {
            id,
            kind,
            phase,
            victims,
            detail,
            orphaned,
        };
        (ms, Stage::Info, action)
    }

    #[test]
    fn a_leader_that_stays_ends_an_outage_only_after_the_healing() {
        let times = failovers_by_kind(&history(vec![
            ack(90, 1, 4),
            fault(100, Phase::Begin),
            // This write was committed before the fault, but its acknowledgement arrived later.
            ack(110, 1, 4),
            ack(400, 2, 8),
            fault(600, Phase::End),
            ack(700, 1, 4),
        ]));
        let expected = Times {
            sorted_ms: vec![300.0, 600.0],
            unfinished: 0,
        };
        assert_eq!(times, BTreeMap::from([(FaultKind::Pause, expected)]));
    }

    #[test]
    fn queries_sent_before_the_kill_say_nothing_about_after() {
        let events = vec![
            kill(100),
            query(95, 105, 2, None),
            query(101, 400, 3, None),
            query(102, 700, 2, None),
        ];
        let times = query_failovers(&history(events), Level::Linearizable, &[1, 2, 3]);
        assert_eq!(
            times,
            Times {
                sorted_ms: vec![300.0, 600.0],
                unfinished: 0
            }
        );
    }

    #[test]
    fn failures_at_a_dead_node_do_not_count() {
        let events = vec![
            query(10, 20, 1, Some("early")),
            query(95, 120, 1, Some("it died meanwhile")),
            kill(100),
            query(110, 111, 1, Some("it is dead")),
            query(110, 130, 2, Some("no leader")),
            (200, Stage::Info, Action::Restart { node: 1 }),
            query(210, 220, 1, None),
        ];
        let (sent, failures) = query_failures(&history(events), Level::Linearizable);
        assert_eq!(sent, 3);
        let listed: Vec<_> = failures
            .iter()
            .map(|failure| (failure.error.as_str(), failure.after_kill_ms))
            .collect();
        assert_eq!(listed, [("early", None), ("no leader", Some(10.0))]);
    }
}
