//! A shard that is restored as several children (BAK-7).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use proptest::prelude::*;
use quorate_series::{Histogram, Labels, MatchOp, Matcher, Metadata, MetricType, SampleColumns};
use quorate_storage::{
    Child, Compaction, DELTA_LABEL, Deletion, Delta, DeltaSeries, Limits, PartBuilder, Quota,
    START_TIMESTAMP_LABEL, SelectLimits, Shard, Urgency, encode_deletion_entry, encode_limits_entry,
    encode_quota_entry, encode_write_entry, hidden_delta_labels, hidden_start_labels, inspect,
    labels_for_placement,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::archive::{Content, Group};
use crate::backup::Backup;
use crate::support::{BASE_MS, Disk, Replica, labels};

const HOUR_MS: i64 = 3_600_000;
const TENANTS: [&str; 2] = ["acme", "other"];
const ALL: (i64, i64) = (0, i64::MAX);

/// One of `count` children. A hash decides which series and families each child takes.
#[derive(Clone, Copy)]
struct Part {
    number: usize,
    count: usize,
}

impl Part {
    fn takes(self, tenant: &str, key: &[u8]) -> bool {
        xxh3_64(&[tenant.as_bytes(), key].concat()) as usize % self.count == self.number
    }
}

impl Child for Part {
    fn has_series(&self, tenant: &str, labels: &Labels) -> bool {
        self.takes(tenant, labels.as_bytes())
    }

    fn has_family(&self, tenant: &str, family: &str) -> bool {
        self.takes(tenant, family.as_bytes())
    }
}

const WHOLE: Part = Part { number: 0, count: 1 };

#[derive(Clone, Debug)]
enum Op {
    /// Writes a sample for each series in the range. The fields are the tenant, the series, and how many hours ago the
    /// samples are.
    Write(usize, Range<usize>, i64),
    WaitHours(i64),
    /// Deletes the recent samples of a series. The fields are the tenant, the series, and how many hours ago the
    /// deleted range begins.
    Delete(usize, usize, i64),
    Flush,
    Compact,
}

/// Adds a sample of a series. The series' number decides whether it gets a delta, a histogram or a float, and whether a
/// float comes with a start timestamp or an exemplar.
fn add_series(part: &mut PartBuilder, series: usize, timestamp_ms: i64) {
    let own = labels(series);
    let value = (timestamp_ms % 1_000 + series as i64) as f64;
    let ordinal = part.series(own.as_bytes());
    match series % 5 {
        0 => {
            let hidden = part.series(hidden_delta_labels(own.as_bytes()).as_bytes());
            part.delta(
                DeltaSeries::New([ordinal, hidden]),
                timestamp_ms,
                Delta::Float(value),
            );
        }
        1 => {
            let histogram = Histogram {
                count: value,
                zero_count: value,
                ..Histogram::default()
            };
            part.histogram(ordinal, timestamp_ms, &histogram);
        }
        kind => {
            part.sample(ordinal, timestamp_ms, value);
            if kind == 2 {
                let hidden = part.series(hidden_start_labels(&own).as_bytes());
                part.sample(hidden, timestamp_ms, 7.0);
            } else if kind == 3 {
                part.exemplar(ordinal, timestamp_ms, value, &labels(0));
            }
        }
    }
}

impl Op {
    /// Returns the entry for the log of a shard that has only the series of the part `of`.
    fn entry(&self, now_ms: i64, of: Part) -> Bytes {
        match self {
            Op::Write(tenant, series, hours) => {
                let tenant = TENANTS[*tenant];
                let mut part = PartBuilder::new(tenant, 1);
                if *hours > 0 {
                    part.backfill();
                }
                for series in series.clone() {
                    if of.has_series(tenant, &labels(series)) {
                        add_series(&mut part, series, now_ms - hours * HOUR_MS);
                    }
                    let family = format!("family_{series}");
                    let metadata = Metadata {
                        kind: MetricType::ALL[1],
                        help: now_ms.to_string(),
                        unit: String::new(),
                    };
                    if of.has_family(tenant, &family) {
                        part.metadata(&family, &metadata);
                    }
                }
                encode_write_entry(now_ms, &[part.finish()])
            }
            Op::Delete(tenant, series, hours) => {
                let deletion = Deletion {
                    tenant: TENANTS[*tenant].to_owned(),
                    matcher_sets: vec![vec![
                        Matcher::new(MatchOp::Eq, "s", &format!("v{series}")).unwrap(),
                    ]],
                    start_ms: now_ms - hours * HOUR_MS,
                    end_ms: i64::MAX,
                };
                encode_deletion_entry(now_ms, &deletion)
            }
            Op::WaitHours(_) | Op::Flush | Op::Compact => encode_write_entry(now_ms, &[]),
        }
    }
}

/// The results of reading a shard, keyed by tenant, kind of data, and series or family.
type Answers = BTreeMap<(&'static str, &'static str, String), String>;

/// Collects a shard's answers, and asserts that all of them belong to this part.
fn answers(shard: &Shard, of: Part) -> Answers {
    let mut all = Answers::new();
    for tenant in TENANTS {
        let mut add = |kind, labels: &Labels, answer| {
            let is_own = of.takes(tenant, &labels_for_placement(labels.as_bytes()));
            assert!(is_own, "child {} has {kind} of {labels}", of.number);
            all.entry((tenant, kind, labels.to_string()))
                .or_default()
                .push_str(&format!("{answer};"));
        };
        let hidden = [DELTA_LABEL, START_TIMESTAMP_LABEL];
        let hidden = hidden.map(|(name, value)| vec![Matcher::new(MatchOp::Eq, name, value).unwrap()]);
        for matchers in hidden.iter().chain([&Vec::new()]) {
            let selected = shard.select(tenant, matchers, ALL.0, ALL.1, &SelectLimits::default());
            for series in selected.unwrap() {
                let mut samples = SampleColumns::new();
                series.samples(&mut samples).unwrap();
                if !samples.is_empty() {
                    add("samples", &series.labels, format!("{samples:?}"));
                }
            }
        }
        for series in shard.exemplars(tenant, &[Vec::new()], ALL.0, ALL.1).unwrap() {
            add("exemplars", &series.labels, format!("{series:?}"));
        }
        for (family, metadata) in shard.metadata(tenant, None).unwrap() {
            assert!(of.has_family(tenant, &family), "child {} has {family}", of.number);
            all.insert((tenant, "metadata", family), format!("{metadata:?}"));
        }
    }
    all
}

/// Returns the values of the label `s`, each with its tenant. They come from the index alone.
fn label_values(shard: &Shard) -> Vec<(&'static str, String)> {
    let of_tenant = |tenant| {
        let values = shard.label_values(tenant, "s", &[], ALL.0, ALL.1).unwrap();
        values.into_iter().map(move |value| (tenant, value))
    };
    TENANTS.into_iter().flat_map(of_tenant).collect()
}

/// Runs the flushes and compactions that a node does in the background.
fn compact_unasked(replica: &Replica) {
    let node = &replica.node;
    let shard = &replica.node.shard;
    node.flush();
    for day in shard.rewrites(Urgency::Background).days {
        let compacted = shard.compact(Compaction::Hidden(day), &mut |_| ControlFlow::Continue(()));
        if let Some(compacted) = compacted.unwrap() {
            node.commit(shard.begin_swap(compacted).unwrap().unwrap());
        }
    }
}

/// A shard that keeps running unsplit, and the children that were restored from it.
struct Family {
    now_ms: i64,
    parent: Replica,
    children: Vec<(Part, Replica)>,
}

impl Family {
    fn new(quota_epoch: u64) -> Family {
        let limits = Limits {
            retention_ms: 400 * 24 * HOUR_MS as u64,
            active_series: true,
            quota_epoch,
            ..Limits::default()
        };
        let mut parent = Replica::new();
        parent.append(encode_limits_entry(BASE_MS, &limits));
        Family {
            now_ms: BASE_MS,
            parent,
            children: Vec::new(),
        }
    }

    fn run(&mut self, ops: impl IntoIterator<Item = Op>) {
        for op in ops {
            self.now_ms += match op {
                Op::WaitHours(hours) => hours * HOUR_MS,
                _ => 1_001,
            };
            self.send(&op);
        }
    }

    fn send(&mut self, op: &Op) {
        let children = self.children.iter_mut().map(|(part, child)| (*part, child));
        for (part, replica) in children.chain([(WHOLE, &mut self.parent)]) {
            replica.append(op.entry(self.now_ms, part));
            match op {
                Op::Flush => replica.node.flush(),
                Op::Compact => _ = replica.node.compact_and_swap(),
                _ => {}
            }
        }
    }

    /// Restores a child. Its first attempt ends after `frames` frames.
    fn restore(&self, backup: &Backup, part: Part, frames: usize) -> Replica {
        let mut child = Replica::new();
        backup.restore_part(&child.node, Some(&part), frames);
        if child.node.shard.durable().position.is_none() {
            child.crash();
            backup.restore_part(&child.node, Some(&part), usize::MAX);
        }
        child.log = self.parent.log.clone();
        child
    }

    fn split(&mut self, count: usize) -> Backup {
        let backup = Backup::of(&self.parent.node);
        let parts = (0..count).map(|number| Part { number, count });
        self.children = parts
            .map(|part| (part, self.restore(&backup, part, usize::MAX)))
            .collect();
        backup
    }

    fn sum(&self, of: impl Fn(&Shard) -> u64) -> u64 {
        self.children.iter().map(|(_, child)| of(&child.node.shard)).sum()
    }

    fn assert_same_answers(&self) {
        let children = self.children.iter();
        let together: Answers = children
            .flat_map(|(part, child)| answers(&child.node.shard, *part))
            .collect();
        assert_eq!(together, answers(&self.parent.node.shard, WHOLE));
    }

    fn assert_same_index(&self) {
        let children = self.children.iter();
        let parent = &self.parent.node.shard;
        let mut together = Vec::from_iter(children.flat_map(|(_, child)| label_values(&child.node.shard)));
        together.sort();
        assert_eq!(together, label_values(parent));
        assert_eq!(
            self.sum(|shard| shard.stats().active_series),
            parent.stats().active_series
        );
    }

    /// Compacts the parent and the children, and asserts that each sample is on the disk of exactly one child.
    fn assert_compacted(&mut self) {
        compact_unasked(&self.parent);
        for (_, child) in &mut self.children {
            compact_unasked(child);
            child.crash();
            let db = &child.node.db;
            let shard = &child.node.shard;
            assert!(shard.stats().tombstones == 0 && !shard.index_rewrite_due());
            for replica in inspect::replicas(db).unwrap() {
                assert_eq!(inspect::verify(db, &replica).unwrap().problems, [""; 0]);
            }
        }
        let flushed_samples = self.parent.node.shard.stats().flushed_samples;
        assert_eq!(self.sum(|shard| shard.stats().flushed_samples), flushed_samples);
        self.assert_same_answers();
    }
}

#[test]
fn an_ended_series_is_in_one_child_and_leaves_the_disks_of_the_others() {
    let mut family = Family::new(0);
    for day in 0..3 {
        let write = Op::Write(day % 2, day * 600..(day + 1) * 600, 0);
        family.run([write, Op::WaitHours(24), Op::Flush]);
    }
    family.split(4);
    let indexed_series = family.parent.node.shard.stats().indexed_series;
    assert!(indexed_series > 1_800, "{indexed_series}");
    family.assert_same_answers();
    family.assert_same_index();
    family.assert_compacted();
    assert_eq!(family.sum(|shard| shard.stats().indexed_series), indexed_series);
}

#[test]
fn hidden_series_go_with_theirs_so_a_resent_delta_is_not_added_again() {
    let mut family = Family::new(0);
    let write = Op::Write(0, 0..40, 0);
    family.run([write.clone(), write.clone()]);
    family.split(3);
    family.send(&write);
    family.assert_same_answers();
    // Sums continue from where they were, even after their series have ended.
    family.run([write.clone(), Op::WaitHours(24), Op::Flush]);
    family.split(2);
    family.run([write]);
    family.assert_same_answers();
}

#[test]
fn children_cannot_each_fill_the_quota_of_their_parent() {
    let mut family = Family::new(1);
    let quota = Quota { epoch: 1, series: 30 };
    family
        .parent
        .append(encode_quota_entry(BASE_MS, TENANTS[0], quota));
    family.run([Op::Write(0, 0..10, 0)]);
    family.split(4);
    let before = family.sum(|shard| shard.stats().active_series);
    family.run([Op::Write(0, 0..200, 0)]);
    assert_eq!(family.parent.node.shard.stats().active_series, quota.series);
    assert_eq!(family.sum(|shard| shard.stats().active_series), before);
}

#[test]
fn children_share_archived_days_and_the_deletions_that_mask_them() {
    let mut parent = Group::new(1);
    for series in 0..12 {
        parent.import(series, 0..120, 1.0);
    }
    assert_eq!(parent.back_up(), 3);
    (0..6).for_each(|series| parent.delete(series, 30..40));
    let backup = Backup::of(&parent.replicas[0].node);
    let items = parent.shard(0).archivable().items();
    let mut children = [0, 1, 2].map(|number| {
        let mut child = Replica::on(Disk::beside(&parent.archive));
        backup.restore_part(&child.node, Some(&Part { number, count: 3 }), usize::MAX);
        child.log = parent.replicas[0].log.clone();
        compact_unasked(&child);
        assert_eq!(child.node.shard.archivable().items(), items);
        Group {
            archive: parent.archive.clone(),
            replicas: vec![child],
            now_ms: parent.now_ms,
        }
    });
    let together = |children: &[Group]| {
        let mut all: Content = children.iter().flat_map(Group::read).collect();
        all.sort();
        all
    };
    let mut expected = parent.read();
    expected.sort();
    assert_eq!(together(&children), expected);
    // Only the day with deleted samples is rewritten.
    for child in &mut children {
        assert_eq!(child.back_up(), 1);
    }
    assert_eq!(together(&children), expected);
}

/// Generates an operation. Backfill can be turned off, because a child and its parent may accept different past
/// samples. Which of them a shard accepts depends on when its series have ended, and that depends on the shard's other
/// series.
fn op(with_backfill: bool) -> impl Strategy<Value = Op> {
    let hours = prop_oneof![3 => Just(0), 1 => 0..if with_backfill { 50i64 } else { 1 }];
    let write = (0..2usize, 0..20usize, 1..20usize, hours);
    prop_oneof![
        5 => write.prop_map(|(tenant, first, count, hours)| Op::Write(tenant, first..first + count, hours)),
        3 => (1..20i64).prop_map(Op::WaitHours),
        2 => (0..2usize, 5..25usize, 0..100i64).prop_map(|(tenant, series, hours)| Op::Delete(tenant, series, hours)),
        2 => Just(Op::Flush),
        1 => Just(Op::Compact),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn children_together_answer_as_their_parent_and_go_on_as_it_does(
        before in prop::collection::vec(op(true), 0..25),
        count in 2..4usize,
        frames in 1..10usize,
        after in prop::collection::vec(op(false), 0..10),
    ) {
        let mut family = Family::new(0);
        family.run(before);
        let backup = family.split(count);
        family.assert_same_answers();
        family.assert_same_index();

        let (part, first) = &family.children[0];
        let second = family.restore(&backup, *part, frames);
        let states = [first, &second].map(|replica| {
            let shard = &replica.node.shard;
            let ids = (0..40).map(|series| shard.find_series(TENANTS[0], labels(series).as_bytes()));
            (shard.checksum().unwrap(), BTreeSet::from_iter(ids.flatten()))
        });
        prop_assert_eq!(&states[0], &states[1]);
        prop_assert_eq!(states[0].0.position, family.parent.node.shard.applied());

        family.run(after);
        family.assert_same_answers();
        family.assert_compacted();
    }
}
