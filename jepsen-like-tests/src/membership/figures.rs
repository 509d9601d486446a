//! Measures how much data a change has moved, how evenly the data is spread afterwards, and what clients noticed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use quorate_client::member::State;
use quorate_client::{GroupPlacement, Member, MembershipStatus};

use crate::checker::{META_GROUP, RULES_GROUP};
use crate::history::{Action, Operation, Outcomes, Stage};
use crate::report::{against, quantile};
use crate::values::Kind;

fn is_shard(group: u32) -> bool {
    group != META_GROUP && group != RULES_GROUP
}

fn shards(status: &MembershipStatus) -> impl Iterator<Item = &GroupPlacement> {
    status.groups.iter().filter(|group| is_shard(group.group))
}

/// Returns a pair of shard and node for each replica that a node has or is getting.
fn held(status: &MembershipStatus) -> BTreeSet<(u32, u64)> {
    let mut held = BTreeSet::new();
    for shard in shards(status) {
        held.extend(
            shard
                .voters
                .iter()
                .chain(&shard.joining)
                .map(|node| (shard.group, *node)),
        );
    }
    held
}

/// An amount for each node.
type Amounts = BTreeMap<u64, f64>;

fn replicas(status: &MembershipStatus) -> Amounts {
    let mut replicas = Amounts::new();
    for node in shards(status).flat_map(|shard| &shard.voters) {
        *replicas.entry(*node).or_default() += 1.0;
    }
    replicas
}

fn bytes(status: &MembershipStatus) -> Amounts {
    status
        .members
        .iter()
        .map(|member| (member.id, member.bytes as f64))
        .collect()
}

/// Returns the fraction of the total that each node should hold according to its weight.
fn shares(status: &MembershipStatus) -> Amounts {
    let holds = |member: &&Member| member.up && member.state() == State::Active;
    let holders = || status.members.iter().filter(holds);
    let weights: f64 = holders().map(|member| member.weight).sum();
    holders()
        .map(|member| (member.id, member.weight / weights))
        .collect()
}

/// Returns, for each node with a share, that share and the fraction of the total that the node holds.
fn parts(amounts: &Amounts, shares: &Amounts) -> Vec<(f64, f64)> {
    let total = amounts.values().sum::<f64>().max(1.0);
    let part = |node| amounts.get(node).map_or(0.0, |amount| amount / total);
    shares.iter().map(|(node, share)| (*share, part(node))).collect()
}

/// Returns the smallest fraction of the total that has to be copied so that every node has its share.
fn ideal(amounts: &Amounts, shares: &Amounts) -> f64 {
    parts(amounts, shares)
        .iter()
        .map(|(share, part)| (share - part).max(0.0))
        .sum()
}

/// Returns the largest deviation of any node from its share, in percent of that share.
fn deviation_percent(amounts: &Amounts, shares: &Amounts) -> f64 {
    let parts = parts(amounts, shares);
    parts
        .iter()
        .map(|(share, part)| (part / share - 1.0).abs() * 100.0)
        .fold(0.0, f64::max)
}

/// Counts the replicas of shards that a change creates, including those of cancelled moves.
///
/// Shards grow during a change. So the size of each shard is tracked as a fraction of all bytes. In the end, both the
/// copied fraction and the ideal (the minimum that had to be copied) are multiplied by the final total of bytes.
#[derive(Debug)]
pub(super) struct Traffic {
    before: MembershipStatus,
    held: BTreeSet<(u32, u64)>,
    /// The size of one replica of each shard, as a fraction of all bytes.
    sizes: BTreeMap<u32, f64>,
    /// The shard of each new replica.
    copies: Vec<u32>,
}

/// What a change has moved, and the balance after it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Moved {
    pub(super) replicas: usize,
    pub(super) ideal_replicas: f64,
    pub(super) bytes: f64,
    pub(super) ideal_bytes: f64,
    /// The largest deviation of a node's number of replicas from its share.
    pub(super) replicas_off_percent: f64,
    pub(super) bytes_off_percent: f64,
}

impl Traffic {
    pub(super) fn new(before: MembershipStatus) -> Traffic {
        Traffic {
            held: held(&before),
            before,
            sizes: BTreeMap::new(),
            copies: Vec::new(),
        }
    }

    /// Takes the next polled status into account.
    pub(super) fn note(&mut self, status: &MembershipStatus) {
        let total: u64 = status.members.iter().map(|member| member.planned_bytes).sum();
        for moving in status.moves.iter().filter(|moving| !moving.to_nodes.is_empty()) {
            let size = moving.bytes as f64 / moving.to_nodes.len() as f64;
            self.sizes.insert(moving.group, size / total.max(1) as f64);
        }
        let now = held(status);
        self.copies
            .extend(now.difference(&self.held).map(|(shard, _)| *shard));
        self.held = now;
    }

    /// How many replicas were created.
    pub(super) fn copies(&self) -> usize {
        self.copies.len()
    }

    /// Compares what was copied with the minimum that is needed to get from the first status to the shares of `after`.
    pub(super) fn moved(&self, after: &MembershipStatus) -> Moved {
        let shares = shares(after);
        let all_bytes = bytes(after).values().sum::<f64>();
        let all_replicas: f64 = replicas(after).values().sum();
        // Assume the average size for a shard whose move began and ended between two polls.
        let size = |shard| self.sizes.get(shard).copied().unwrap_or(1.0 / all_replicas);
        Moved {
            replicas: self.copies(),
            ideal_replicas: ideal(&replicas(&self.before), &shares) * all_replicas,
            bytes: self.copies.iter().map(size).fold(0.0, |sum, size| sum + size) * all_bytes,
            ideal_bytes: ideal(&bytes(&self.before), &shares) * all_bytes,
            replicas_off_percent: deviation_percent(&replicas(after), &shares),
            bytes_off_percent: deviation_percent(&bytes(after), &shares),
        }
    }
}

impl fmt::Display for Moved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "moved {} replicas (ideal {:.1}) with {:.1} MB (ideal {:.1}); nodes are within {:.1} % of their shares by \
             replicas, and {:.1} % by bytes",
            self.replicas,
            self.ideal_replicas,
            self.bytes / 1e6,
            self.ideal_bytes / 1e6,
            self.replicas_off_percent,
            self.bytes_off_percent
        )
    }
}

/// Formats lines that compare the figures of `changes` with the targets for moved data and for the balance.
pub(super) fn against_targets(changes: &[Moved], moves_at_rest: usize) -> String {
    let sum = |figure: fn(&Moved) -> f64| changes.iter().map(figure).sum::<f64>();
    let worst = changes
        .iter()
        .map(|moved| moved.bytes_off_percent)
        .fold(0.0, f64::max);
    let bytes = sum(|moved| moved.bytes) / sum(|moved| moved.ideal_bytes);
    let replicas = sum(|moved| moved.replicas as f64) / sum(|moved| moved.ideal_replicas);
    [
        against("bytes moved, times the ideal", bytes, 1.15),
        against("replicas moved, times the ideal", replicas, 1.15),
        against("largest distance from a share of bytes, in %", worst, 10.0),
        against("replicas moved at rest", moves_at_rest as f64, 0.0),
    ]
    .join("\n")
}

/// Statistics of the writes that were sent in a time range.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Writes {
    /// The p99 of the write latency. A batch that was never acknowledged counts as infinitely slow.
    pub(super) p99_ms: f64,
    /// The rate of acknowledged samples of all writers. It is needed because a stalled writer skips batches, which the
    /// p99 doesn't show.
    pub(super) samples_per_second: f64,
    pub(super) unacknowledged: usize,
}

impl Writes {
    pub(super) fn of(outcomes: &Outcomes, span_us: &Range<u64>) -> Writes {
        let mut times_ms = Vec::new();
        let mut samples = 0.0;
        for known in outcomes
            .batches()
            .filter(|known| span_us.contains(&known.sent_us))
        {
            samples += known.acked_us.map_or(0.0, |_| f64::from(known.batch.series));
            if Kind::of(known.batch.writer) == Kind::Load {
                let took_us = known.acked_us.map(|acked_us| acked_us - known.sent_us);
                times_ms.push(took_us.map_or(f64::INFINITY, |us| us as f64 / 1e3));
            }
        }
        times_ms.sort_by(f64::total_cmp);
        Writes {
            p99_ms: quantile(&times_ms, 0.99).unwrap_or(f64::INFINITY),
            samples_per_second: samples * 1e6 / (span_us.end - span_us.start) as f64,
            unacknowledged: times_ms.iter().filter(|ms| ms.is_infinite()).count(),
        }
    }
}

/// Statistics of the probes' queries that were sent in a time range.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Queries {
    pub(super) sent: usize,
    pub(super) failed: usize,
    /// The longest time from the sending of a failed query until the same node answered a later query.
    pub(super) longest_outage_s: f64,
}

impl Queries {
    pub(super) fn of(history: &[Operation], span_us: &Range<u64>) -> Queries {
        let mut all = Vec::new();
        for operation in history {
            if let Action::Query { node, began_us, .. } = operation.action {
                all.push((node, began_us, operation.time_us, operation.stage == Stage::Ok));
            }
        }
        all.sort_unstable();
        let mut queries = Queries::default();
        for of_node in all.chunk_by(|left, right| left.0 == right.0) {
            let mut next_response_us: Option<u64> = None;
            let last_us = of_node.iter().map(|(_, _, ended_us, _)| *ended_us).max();
            for &(_, began_us, ended_us, is_answered) in of_node.iter().rev() {
                if is_answered {
                    next_response_us =
                        Some(next_response_us.map_or(ended_us, |next_us| next_us.min(ended_us)));
                }
                if !span_us.contains(&began_us) {
                    continue;
                }
                queries.sent += 1;
                if !is_answered {
                    let outage_us = next_response_us.or(last_us).unwrap_or(ended_us) - began_us;
                    queries.failed += 1;
                    queries.longest_outage_s = queries.longest_outage_s.max(outage_us as f64 / 1e6);
                }
            }
        }
        queries
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::ReplicaMove;

    use super::*;
    use crate::history::Level;

    /// Returns a status with shards of 100 bytes, whose single replicas are on `holders`.
    fn status(nodes: u64, holders: &[u64]) -> MembershipStatus {
        let member = |id| {
            let bytes = 100 * holders.iter().filter(|holder| **holder == id).count() as u64;
            Member {
                id,
                weight: 1.0,
                up: true,
                state: State::Active.into(),
                bytes,
                planned_bytes: bytes,
                ..Member::default()
            }
        };
        let shard = |(group, node): (u32, &u64)| GroupPlacement {
            group,
            voters: vec![*node],
            ..GroupPlacement::default()
        };
        MembershipStatus {
            members: (1..=nodes).map(member).collect(),
            groups: (1..).zip(holders).map(shard).collect(),
            ..MembershipStatus::default()
        }
    }

    #[test]
    fn a_cancelled_copy_counts_and_the_ideal_is_the_new_share() {
        let mut traffic = Traffic::new(status(1, &[1, 1, 1, 1]));
        let mut cancelled = status(2, &[1, 1, 1, 1]);
        cancelled.groups[0].joining.push(2);
        cancelled.moves.push(ReplicaMove {
            group: 1,
            to_nodes: vec![2],
            bytes: 200,
            ..ReplicaMove::default()
        });
        let after = status(2, &[1, 1, 1, 2]);
        traffic.note(&cancelled);
        traffic.note(&after);
        let expected = Moved {
            replicas: 2,
            ideal_replicas: 2.0,
            bytes: 300.0,
            ideal_bytes: 200.0,
            replicas_off_percent: 50.0,
            bytes_off_percent: 50.0,
        };
        assert_eq!(traffic.moved(&after), expected);
    }

    #[test]
    fn an_outage_lasts_until_the_same_node_answers() {
        let query = |(node, began_s, ended_s, stage): (u64, u64, u64, Stage)| Operation {
            index: 0,
            time_us: ended_s * 1_000_000,
            stage,
            action: Action::Query {
                node,
                level: Level::Linearizable,
                began_us: began_s * 1_000_000,
                newest: Vec::new(),
                error: None,
            },
        };
        let ok = Stage::Ok;
        let failed = Stage::Info;
        let history = [
            (1, 0, 1, ok),
            (1, 1, 2, failed),
            (2, 2, 2, ok),
            (1, 2, 3, failed),
            (1, 3, 4, ok),
        ]
        .map(query);
        let expected = Queries {
            sent: 5,
            failed: 2,
            longest_outage_s: 3.0,
        };
        assert_eq!(Queries::of(&history, &(0..u64::MAX)), expected);
    }
}
