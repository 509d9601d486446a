//! Tests that metadata and exemplars stay within their limits, survive flushes, restarts and snapshots, and are the
//! same on all replicas.

use crate::support::{BASE_MS, Disk, Node, labels};
use proptest::prelude::*;
use quorate_series::{Labels, MatchOp, Matcher, Metadata, MetricType, SeriesExemplars};
use quorate_storage::{
    Deletion, Limits, LogPosition, PartBuilder, PartOutcome, check_part, encode_deletion_entry,
    encode_limits_entry, encode_write_entry, inspect,
};

fn apply(node: &Node, entry: &[u8]) -> Vec<PartOutcome> {
    let index = node.shard.applied().map_or(1, |applied| applied.index + 1);
    node.shard
        .apply(LogPosition { term: 1, index }, entry)
        .unwrap()
        .parts
}

fn trace(id: &str) -> Labels {
    Labels::from_pairs([("trace_id", id)]).unwrap()
}

fn metadata(help: &str) -> Metadata {
    Metadata {
        kind: MetricType::Counter,
        help: help.into(),
        unit: "bytes".into(),
    }
}

/// Returns an entry with two series, each with a sample and some exemplars, and with two descriptions of the same
/// metric.
fn entry() -> bytes::Bytes {
    let mut part = PartBuilder::new("acme", 1);
    for series in 0..2 {
        let ordinal = part.series(labels(series).as_bytes());
        part.sample(ordinal, BASE_MS, 1.0);
        part.exemplar(ordinal, BASE_MS, 0.5, &trace(&format!("first of {series}")));
        part.exemplar(ordinal, BASE_MS + 1, 0.25, &Labels::empty());
        part.exemplar(ordinal, BASE_MS - 5, 0.25, &trace("late"));
    }
    part.metadata("m", &metadata("first"));
    part.metadata("m", &metadata("second"));
    let part = part.finish();
    check_part(&part).unwrap();
    encode_write_entry(BASE_MS, &[part])
}

fn exemplars(node: &Node, selector: (&str, &str)) -> Vec<SeriesExemplars> {
    let matcher = Matcher::new(MatchOp::Eq, selector.0, selector.1).unwrap();
    node.shard
        .exemplars("acme", &[vec![matcher]], BASE_MS - 10, BASE_MS + 10)
        .unwrap()
}

fn check(node: &Node) {
    let all = exemplars(node, ("__name__", "m"));
    assert_eq!(all.len(), 2);
    assert_eq!(all[0].labels, labels(0));
    let times: Vec<i64> = all[0].exemplars.iter().map(|e| e.timestamp_ms).collect();
    assert_eq!(times, [BASE_MS, BASE_MS + 1]);
    assert_eq!(all[0].exemplars[0].labels, trace("first of 0"));
    assert_eq!(exemplars(node, ("s", "v1"))[0].exemplars.len(), 2);
    assert!(exemplars(node, ("s", "none")).is_empty());
    let known = node.shard.metadata("acme", Some("m")).unwrap();
    assert_eq!(known["m"], metadata("second"));
    assert_eq!(node.shard.metadata("acme", None).unwrap(), known);
    assert!(
        node.shard.metadata("zoo", None).unwrap().is_empty(),
        "of another tenant"
    );
}

#[test]
fn they_outlive_flushes_restarts_and_snapshots() {
    let disk = Disk::new();
    let node = disk.open();
    let outcome = apply(&node, &entry());
    assert_eq!((outcome[0].stored, outcome[0].unknown_ids.len()), (2, 0));
    assert_eq!(
        node.shard.stats().exemplars_and_metadata.out_of_order_exemplars,
        2,
        "the late ones"
    );
    check(&node);
    let content = node.shard.checksum().unwrap();
    node.flush();
    check(&node);
    node.flush();
    drop(node);
    let node = disk.open();
    check(&node);
    assert_eq!(node.shard.checksum().unwrap(), content);
    let other = Disk::new();
    let receiver = other.open();
    let mut snapshot = node.shard.snapshot().unwrap();
    let mut install = receiver.shard.begin_install().unwrap();
    while let Some(chunk) = snapshot.next_chunk().unwrap() {
        install.write(&chunk).unwrap();
    }
    install.finish(snapshot.position, None).unwrap();
    check(&receiver);
    assert_eq!(receiver.shard.checksum().unwrap(), content);
    // A resend changes nothing.
    apply(&receiver, &entry());
    check(&receiver);
    let replicas = inspect::replicas(&node.db).unwrap();
    assert_eq!(
        inspect::verify(&node.db, &replicas[0]).unwrap().problems,
        Vec::<String>::new()
    );
}

#[test]
fn replicas_that_differ_in_them_have_other_checksums() {
    let one = Disk::new();
    let other = Disk::new();
    let one = one.open();
    let other = other.open();
    apply(&one, &entry());
    apply(&other, &entry());
    assert_eq!(one.shard.checksum().unwrap(), other.shard.checksum().unwrap());
    let mut part = PartBuilder::new("acme", 1);
    part.metadata("m", &metadata("third"));
    let described = encode_write_entry(BASE_MS, &[part.finish()]);
    let mut part = PartBuilder::new("acme", 1);
    part.known_exemplar(1, BASE_MS + 2, 1.0, &Labels::empty());
    let observed = encode_write_entry(BASE_MS, &[part.finish()]);
    apply(&one, &described);
    apply(&other, &observed);
    assert_ne!(
        one.shard.checksum().unwrap().checksum,
        other.shard.checksum().unwrap().checksum
    );
    apply(&one, &observed);
    apply(&other, &described);
    assert_eq!(one.shard.checksum().unwrap(), other.shard.checksum().unwrap());
}

#[test]
fn exemplars_of_unknown_ids_ask_for_labels_and_deleted_ones_are_gone() {
    let disk = Disk::new();
    let node = disk.open();
    apply(&node, &entry());
    let mut part = PartBuilder::new("acme", 1);
    part.known_exemplar(99, BASE_MS + 2, 1.0, &Labels::empty());
    assert_eq!(
        apply(&node, &encode_write_entry(BASE_MS, &[part.finish()]))[0].unknown_ids,
        [99]
    );
    let deletion = Deletion {
        tenant: "acme".into(),
        matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "s", "v0").unwrap()]],
        start_ms: BASE_MS + 1,
        end_ms: BASE_MS + 1,
    };
    apply(&node, &encode_deletion_entry(BASE_MS, &deletion));
    let left: Vec<usize> = exemplars(&node, ("__name__", "m"))
        .iter()
        .map(|s| s.exemplars.len())
        .collect();
    assert_eq!(left, [1, 2]);
}

fn set_limits(node: &Node, max_exemplars_per_shard: u64, max_metadata_per_shard: u64) {
    let limits = Limits {
        max_exemplars_per_shard,
        max_metadata_per_shard,
        ..Limits::default()
    };
    apply(node, &encode_limits_entry(BASE_MS, &limits));
}

#[test]
fn a_tenant_keeps_its_last_exemplars_and_first_families() {
    let disk = Disk::new();
    let node = disk.open();
    set_limits(&node, 100, 2);
    apply(&node, &entry());
    let mut part = PartBuilder::new("acme", 1);
    for number in 0..100 {
        part.known_exemplar(1, BASE_MS + 100 + number, 1.0, &Labels::empty());
    }
    for family in ["a", "b", "m", "a"] {
        part.metadata(family, &metadata(family));
    }
    apply(&node, &encode_write_entry(BASE_MS, &[part.finish()]));
    let stats = node.shard.stats();
    assert_eq!((stats.exemplars, stats.metadata), (100, 2));
    assert_eq!(
        stats.exemplars_and_metadata.dropped_metadata, 1,
        "the second of two new families"
    );
    let known = node.shard.metadata("acme", None).unwrap();
    assert_eq!(known.keys().collect::<Vec<_>>(), ["a", "m"]);
    assert!(
        exemplars(&node, ("__name__", "m")).is_empty(),
        "the first made room"
    );
    set_limits(&node, 7, 2);
    assert_eq!(node.shard.stats().exemplars, 7, "a lower limit counts at once");
    set_limits(&node, 0, 2);
    let mut part = PartBuilder::new("acme", 1);
    part.known_exemplar(1, BASE_MS + 1_000, 1.0, &Labels::empty());
    apply(&node, &encode_write_entry(BASE_MS, &[part.finish()]));
    let stats = node.shard.stats();
    assert_eq!(
        (stats.exemplars, stats.exemplars_and_metadata.disabled_exemplars),
        (0, 1)
    );
}

#[test]
fn exemplars_go_with_retention_and_none_is_taken_beyond_the_bounds_of_time() {
    let disk = Disk::new();
    let node = disk.open();
    apply(&node, &entry());
    let limits = Limits::default();
    let ahead = limits.max_ahead_ms as i64;
    let retention = limits.retention_ms as i64;
    let mut part = PartBuilder::new("acme", 1);
    part.known_exemplar(1, BASE_MS + ahead + 1, 1.0, &Labels::empty());
    apply(&node, &encode_write_entry(BASE_MS, &[part.finish()]));
    assert_eq!(
        node.shard.stats().exemplars_and_metadata.out_of_bounds_exemplars,
        1
    );
    check(&node);
    // The first exemplar of each series expires, and the second one is still within the retention.
    let now_ms = BASE_MS + retention + 1;
    let mut part = PartBuilder::new("acme", 1);
    part.known(1, now_ms, 1.0);
    part.known_exemplar(1, now_ms - retention - 1, 1.0, &Labels::empty());
    apply(&node, &encode_write_entry(now_ms, &[part.finish()]));
    assert_eq!(
        node.shard.stats().exemplars_and_metadata.out_of_bounds_exemplars,
        2
    );
    let left = exemplars(&node, ("__name__", "m"));
    let times = left
        .iter()
        .flat_map(|series| &series.exemplars)
        .map(|e| e.timestamp_ms);
    assert_eq!(times.collect::<Vec<_>>(), [BASE_MS + 1, BASE_MS + 1]);
    // Exemplars are removed when their series is retired.
    let much_later = now_ms + 2 * retention;
    apply(&node, &encode_write_entry(much_later, &[]));
    assert_eq!(node.shard.stats().series, 0);
    let matcher = Matcher::new(MatchOp::Eq, "__name__", "m").unwrap();
    let all = node.shard.exemplars("acme", &[vec![matcher]], i64::MIN, i64::MAX);
    assert!(all.unwrap().is_empty());
}

#[derive(Clone, Debug)]
enum Op {
    /// Writes exemplars and metadata. The fields are: whether to use the second tenant, the exemplars (series,
    /// timestamp and value), and the metadata (family and help).
    Write(bool, Vec<(usize, i64, u8)>, Vec<(u8, u8)>),
    Limits(u64, u64),
    Delete(usize, i64, i64),
    Later(i64),
    Flush,
    Restart,
    Install,
}

fn ops() -> impl Strategy<Value = Op> {
    let exemplars = proptest::collection::vec((0usize..4, 0i64..20, 0u8..3), 0..6);
    let families = proptest::collection::vec((0u8..5, 0u8..3), 0..3);
    prop_oneof![
        8 => (any::<bool>(), exemplars, families)
            .prop_map(|(other, exemplars, families)| Op::Write(other, exemplars, families)),
        1 => (0u64..8, 0u64..4).prop_map(|(exemplars, families)| Op::Limits(exemplars, families)),
        2 => (0usize..4, 0i64..20, 0i64..10).prop_map(|(series, from, wide)| Op::Delete(series, from, from + wide)),
        1 => (0i64..20).prop_map(Op::Later),
        3 => Just(Op::Flush),
        2 => Just(Op::Restart),
        2 => Just(Op::Install),
    ]
}

/// Two replicas: one that flushes, restarts and installs snapshots, and one that only applies the log.
struct Pair {
    disks: Vec<Disk>,
    node: Option<Node>,
    plain: Node,
    _plain_disk: Disk,
    now_ms: i64,
}

impl Pair {
    fn apply(&self, entry: &[u8]) {
        let node = self.node.as_ref().unwrap();
        assert_eq!(apply(node, entry), apply(&self.plain, entry));
    }

    fn step(&mut self, op: &Op) {
        match op {
            Op::Write(other, exemplars, families) => {
                let mut part = PartBuilder::new(if *other { "zoo" } else { "acme" }, 1);
                for (series, at, value) in exemplars {
                    let ordinal = part.series(labels(*series).as_bytes());
                    let trace = trace(&format!("t{value}"));
                    part.exemplar(ordinal, BASE_MS + at, f64::from(*value / 2), &trace);
                }
                for (family, help) in families {
                    part.metadata(&format!("f{family}"), &metadata(&format!("{help}")));
                }
                let part = part.finish();
                check_part(&part).unwrap();
                self.apply(&encode_write_entry(self.now_ms, &[part]));
            }
            Op::Limits(max_exemplars_per_shard, max_metadata_per_shard) => {
                let limits = Limits {
                    max_exemplars_per_shard: *max_exemplars_per_shard,
                    max_metadata_per_shard: *max_metadata_per_shard,
                    ..Limits::default()
                };
                self.apply(&encode_limits_entry(self.now_ms, &limits));
            }
            Op::Delete(series, from, to) => {
                let value = format!("v{series}");
                let deletion = Deletion {
                    tenant: "acme".into(),
                    matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "s", &value).unwrap()]],
                    start_ms: BASE_MS + from,
                    end_ms: BASE_MS + to,
                };
                self.apply(&encode_deletion_entry(self.now_ms, &deletion));
            }
            Op::Later(by) => {
                self.now_ms = BASE_MS + Limits::default().retention_ms as i64 + by;
                self.apply(&encode_write_entry(self.now_ms, &[]));
            }
            Op::Flush => self.node.as_ref().unwrap().flush(),
            Op::Restart => {
                self.node.as_ref().unwrap().flush();
                self.node = None;
                self.node = Some(self.disks.last().unwrap().open());
            }
            Op::Install => {
                let node = self.node.take().unwrap();
                if node.shard.applied().is_some() {
                    node.flush();
                    self.disks.push(Disk::new());
                    let receiver = self.disks.last().unwrap().open();
                    receiver.install(&mut node.shard.snapshot().unwrap());
                    self.node = Some(receiver);
                } else {
                    self.node = Some(node);
                }
            }
        }
    }

    fn compare(&self) {
        let node = self.node.as_ref().unwrap();
        assert_eq!(
            exemplars(node, ("__name__", "m")),
            exemplars(&self.plain, ("__name__", "m"))
        );
        let known = |node: &Node| node.shard.metadata("acme", None).unwrap();
        assert_eq!(known(node), known(&self.plain));
        assert_eq!(
            node.shard.checksum().unwrap(),
            self.plain.shard.checksum().unwrap()
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    // Checks STO-19.
    #[test]
    fn a_replica_that_flushes_restarts_and_installs_is_as_one_that_only_applies(
        ops in proptest::collection::vec(ops(), 1..25)
    ) {
        let disk = Disk::new();
        let plain_disk = Disk::new();
        let mut pair = Pair {
            node: Some(disk.open()),
            disks: vec![disk],
            plain: plain_disk.open(),
            _plain_disk: plain_disk,
            now_ms: BASE_MS + 10,
        };
        for op in &ops {
            pair.step(op);
            pair.compare();
        }
    }
}

#[test]
fn missing_rows_refuse_to_open() {
    let disk = Disk::new();
    {
        let node = disk.open();
        apply(&node, &entry());
        node.flush();
        let cf = node.db.cf_handle(quorate_storage::CF_SERIES).unwrap();
        let mut rows = node.db.raw_iterator_cf(&cf);
        rows.seek_to_last();
        let key = rows.key().unwrap().to_vec();
        assert_eq!(key[20], b'X');
        node.db.delete_cf(&cf, &key).unwrap();
        let replicas = inspect::replicas(&node.db).unwrap();
        let problems = inspect::verify(&node.db, &replicas[0]).unwrap().problems;
        assert!(problems[0].contains("metadata and exemplars"), "{problems:?}");
    }
    let opened = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| disk.open()));
    assert!(opened.is_err());
}
