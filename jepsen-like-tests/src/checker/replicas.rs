//! Checks that replicas at the same log index hold the same data, and that all shards together hold each series once.

use std::collections::{BTreeMap, BTreeSet};

use super::Violation;
use crate::history::{Action, Found, GroupSum, Observation, Operation, RecordCall, Signal};
use crate::retention::Extent;

/// Checks the newest checksums in a history.
pub fn check_replicas(history: &[Operation]) -> Vec<Violation> {
    let mut newest: BTreeMap<u64, &[GroupSum]> = BTreeMap::new();
    for operation in history {
        if let Action::Checksums { node, groups } = &operation.action {
            newest.insert(*node, groups);
        }
    }
    let mut by_shard: BTreeMap<(u32, u64), Vec<(u64, &GroupSum)>> = BTreeMap::new();
    for (node, groups) in &newest {
        for sum in *groups {
            by_shard
                .entry((sum.shard, sum.applied))
                .or_default()
                .push((*node, sum));
        }
    }
    let mut violations = Vec::new();
    for ((shard, applied), sums) in &by_shard {
        let contents: BTreeSet<_> = sums
            .iter()
            .map(|(_, sum)| (sum.checksum, sum.series, sum.samples))
            .collect();
        if contents.len() > 1 {
            let detail = format!("at index {applied}: {sums:?}");
            violations.push(Violation::Diverged {
                shard: *shard,
                detail,
            });
        }
    }
    // Pick one replica of each shard. Together they hold one full copy of all data.
    let mut copy: BTreeMap<u32, &GroupSum> = BTreeMap::new();
    let all = newest.values().copied().flatten();
    for sum in all.filter(|sum| !Signal::all_groups().contains(&sum.shard)) {
        copy.insert(sum.shard, sum);
    }
    // Checksums don't cover the archive. If the cluster may have archived data, their counts can't be compared with
    // what reads return.
    if !history
        .iter()
        .any(|operation| operation.action.is_local_retention())
    {
        violations.extend(check_owners(history, &copy));
    }
    violations
}

/// Checks that what the nodes returned matches what the shards hold, with each series and sample counted once.
fn check_owners(history: &[Operation], copy: &BTreeMap<u32, &GroupSum>) -> Option<Violation> {
    let mut last: BTreeMap<u32, &Found> = BTreeMap::new();
    let mut node = None;
    let mut strangers = 0;
    let mut kept = None;
    let mut of_spans = (0, 0);
    let mut of_services = (0, 0);
    // Use only the result of the node that was read last. One node is enough, because other checks already compare each
    // node's result with the same expected samples.
    for operation in history {
        match &operation.action {
            Action::Found(found) => {
                if node != Some((found.node, found.level)) {
                    node = Some((found.node, found.level));
                    last.clear();
                }
                last.insert(found.writer, found);
            }
            Action::Strangers { series, .. } => strangers += series.len(),
            Action::Kept(own) if own.extent == Extent::All => kept = Some(own),
            Action::Records(spans) => {
                if let RecordCall::MetricsSize { series, samples } = spans.call {
                    of_spans = (series, samples);
                }
            }
            Action::Availability {
                observation: Observation::Stored { series, samples },
            } => of_services = (*series, *samples),
            _ => {}
        }
    }
    if last.is_empty() || copy.is_empty() || strangers > 0 {
        return None;
    }
    let (mut series, mut samples) = kept.map_or((0, 0), |kept| kept.size());
    series += of_spans.0 + of_services.0;
    samples += of_spans.1 + of_services.1;
    for group in last.values().flat_map(|found| &found.groups) {
        let members = group.series().count() as u64;
        series += members;
        samples += members * group.samples_each();
    }
    let held_series: u64 = copy.values().map(|sum| sum.series).sum();
    let held_samples: u64 = copy.values().map(|sum| sum.samples).sum();
    // Allow the shards to count more series than reads return. A shard counts a series again each time that the series
    // ends and comes back. It comes back with at least one sample, so the samples bound how often that can have
    // happened.
    let max_series = series + kept.map_or(0, |kept| kept.possible_returns());
    (!(series..=max_series).contains(&held_series) || held_samples != samples).then(|| Violation::Owner {
        detail: format!(
            "shards hold {held_series} series with {held_samples} samples, reads return {series} with {samples}"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::testing::Script;
    use crate::history::{Group, Kept, Level, Stage};
    use crate::retention::Sample;

    fn sum(shard: u32, checksum: u64, series: u64) -> GroupSum {
        GroupSum {
            shard,
            applied: 9,
            checksum,
            series,
            samples: 2 * series,
        }
    }

    fn script(sums: &[(u64, Vec<GroupSum>)], series: u32) -> Vec<Operation> {
        let mut script = Script::default();
        for (node, groups) in sums {
            let node = *node;
            let groups = groups.clone();
            script.add(Stage::Info, Action::Checksums { node, groups });
        }
        let group = Group {
            series: vec![(0, series - 1)],
            batches: vec![(1, 2)],
            others: Vec::new(),
        };
        let found = Found {
            node: 1,
            level: Some(Level::Local),
            writer: 1,
            groups: vec![group],
        };
        script.add(Stage::Ok, Action::Found(Box::new(found)));
        script.operations
    }

    #[test]
    fn accepts_equal_replicas_and_each_series_once() {
        let sums = [1, 2, 3].map(|node| (node, vec![sum(1, 7, 3), sum(2, 8, 2)]));
        assert_eq!(check_replicas(&script(&sums, 5)), []);
    }

    #[test]
    fn rejects_replicas_that_differ() {
        let mut sums = [1, 2, 3].map(|node| (node, vec![sum(1, 7, 3), sum(2, 8, 2)]));
        sums[1].1[1].checksum = 9;
        let violations = check_replicas(&script(&sums, 5));
        assert!(matches!(
            violations.as_slice(),
            [Violation::Diverged { shard: 2, .. }]
        ));
    }

    #[test]
    fn series_of_all_tenants_count() {
        let sums = [1, 2].map(|node| (node, vec![sum(1, 7, 3), sum(2, 8, 3)]));
        let mut history = script(&sums, 4);
        let sample = |series, timestamp_ms| Sample {
            series,
            timestamp_ms,
            bits: 1,
        };
        let kept = Kept {
            node: 1,
            level: Level::Local,
            extent: Extent::All,
            began_us: 98,
            at_ms: 0,
            samples: vec![sample(5, 1), sample(5, 2), sample(5, 3), sample(20_000, 1)],
            listed: vec![5, 20_000],
        };
        assert_eq!(check_replicas(&history).len(), 1);
        history.push(Operation {
            index: 99,
            time_us: 99,
            stage: Stage::Ok,
            action: Action::Kept(Box::new(kept)),
        });
        assert_eq!(check_replicas(&history), []);
    }

    #[test]
    fn only_series_that_can_end_may_be_held_in_several_parts() {
        let sums = [1, 2].map(|node| (node, vec![sum(1, 7, 3), sum(2, 8, 3)]));
        for (series, violations) in [(5, 1), (20_000, 0)] {
            let mut script = Script {
                operations: script(&sums, 4),
                now_us: 99,
            };
            let sample = |timestamp_ms| Sample {
                series,
                timestamp_ms,
                bits: 1,
            };
            let kept = Kept {
                node: 1,
                level: Level::Local,
                extent: Extent::All,
                began_us: 98,
                at_ms: 0,
                samples: (0..4).map(sample).collect(),
                listed: vec![series],
            };
            script.add(Stage::Ok, Action::Kept(Box::new(kept)));
            assert_eq!(check_replicas(&script.operations).len(), violations);
        }
    }

    #[test]
    fn rejects_a_series_in_two_shards() {
        let sums = [1, 2].map(|node| (node, vec![sum(1, 7, 3), sum(2, 8, 3)]));
        let violations = check_replicas(&script(&sums, 5));
        assert!(matches!(violations.as_slice(), [Violation::Owner { .. }]));
    }
}
