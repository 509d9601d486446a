//! A shard: applying entries to its head, flushing the head, and searching its index.

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use criterion::{BatchSize, Criterion, Throughput};
use quorate_series::{MatchOp, Matcher, Needs};
use quorate_storage::{LogPosition, SelectLimits, Shard, Store, StoreOptions};

use crate::fleet::{Requests, START_MS, TENANT, decoded, entry_of_known, entry_of_new};

/// 10,000 series.
const HOSTS: usize = 20;
/// Half an hour.
const SCRAPES: usize = 120;
const HOSTS_OF_INDEX: usize = 200;

/// Opens one empty shard after the other.
struct Shards {
    store: Arc<Store>,
    next: Cell<u32>,
    _dir: tempfile::TempDir,
}

impl Shards {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = Store::column_families();
        let db = rocksdb::DBWithThreadMode::open_cf_descriptors(&options, dir.path().join("db"), families);
        let db = Arc::new(db.expect("a database"));
        let store = Store::open(db, &dir.path().join("scratch"), StoreOptions::default());
        Self {
            store: store.expect("a store"),
            next: Cell::new(1),
            _dir: dir,
        }
    }

    /// A shard that has applied these entries.
    fn with(&self, entries: &[Bytes]) -> Arc<Shard> {
        let number = self.next.replace(self.next.get() + 1);
        let shard = self.store.open_shard(number, 1).expect("a shard");
        apply_all(&shard, entries);
        shard
    }
}

/// Applies entries after those that the shard has.
fn apply_all(shard: &Shard, entries: &[Bytes]) {
    let from = shard.applied().map_or(0, |position| position.index + 1);
    for (index, entry) in (from..).zip(entries) {
        let outcome = shard
            .apply(LogPosition { term: 1, index }, entry)
            .expect("a valid entry");
        assert!(
            outcome
                .parts
                .iter()
                .all(|part| part.rejections.is_empty() && part.unknown_ids.is_empty())
        );
    }
}

/// The first entry carries the labels.
fn entries() -> Vec<Bytes> {
    let batches = Requests::new(HOSTS)
        .take(SCRAPES)
        .map(|request| decoded(&request));
    let entry = |(at, batch)| match at {
        0 => entry_of_new(&batch),
        _ => entry_of_known(&batch),
    };
    batches.enumerate().map(entry).collect()
}

/// Applies new series, and samples of known ones.
pub(crate) fn apply(c: &mut Criterion) {
    let (shards, entries) = (Shards::new(), entries());
    let series = shards.with(&entries[..1]).stats().series;
    let mut group = c.benchmark_group("head");
    group.sample_size(20);
    group.throughput(Throughput::Elements(series));
    group.bench_function("register series", |b| {
        b.iter_batched_ref(
            || shards.with(&[]),
            |shard| apply_all(shard, &entries[..1]),
            BatchSize::PerIteration,
        );
    });
    group.throughput(Throughput::Elements(series * (SCRAPES as u64 - 1)));
    group.bench_function("append", |b| {
        b.iter_batched_ref(
            || shards.with(&entries[..1]),
            |shard| apply_all(shard, &entries[1..]),
            BatchSize::PerIteration,
        );
    });
}

/// Flushes half an hour of samples from the head to slabs.
pub(crate) fn flush(c: &mut Criterion) {
    let (shards, entries) = (Shards::new(), entries());
    let samples = shards.with(&entries).stats().head_samples;
    let mut group = c.benchmark_group("head");
    group.sample_size(10);
    group.throughput(Throughput::Elements(samples));
    group.bench_function("flush", |b| {
        b.iter_batched_ref(
            || shards.with(&entries),
            |shard| {
                let pending = shard.begin_flush().expect("a working disk").expect("samples");
                shard.commit_flush(pending).expect("a working disk");
            },
            BatchSize::PerIteration,
        );
    });
}

/// Selects among 100,000 series by matchers, and reads only the name of each.
pub(crate) fn look_up(c: &mut Criterion) {
    let batch = decoded(&Requests::new(HOSTS_OF_INDEX).next().expect("a request"));
    let shards = Shards::new();
    let shard = shards.with(&[entry_of_new(&batch)]);
    let name = ["__name__".to_owned()];
    let needs = Needs {
        newest_only: true,
        without_starts: true,
        labels: Some(&name),
        count_only: false,
    };
    // A dashboard sends the selected values like this, with dots that match any character.
    let selected: Vec<String> = (0..30_000)
        .map(|host| format!("node-{host:05}.eu-central.example.com:9100"))
        .collect();
    let selected = selected.join("|");
    let mut group = c.benchmark_group("index");
    let read = "regular expression of 30,000 hosts, read";
    group.bench_function(read, |b| {
        b.iter(|| Matcher::new(MatchOp::Re, "instance", &selected))
    });
    for (what, matchers) in [
        (
            "equality, one host",
            [
                (MatchOp::Eq, "__name__", "node_cpu_seconds_total"),
                (MatchOp::Eq, "instance", "node-00042.eu-central.example.com:9100"),
            ],
        ),
        (
            "regular expression, ten hosts",
            [
                (MatchOp::Eq, "__name__", "node_cpu_seconds_total"),
                (MatchOp::Re, "instance", "node-0004[0-9][.].*"),
            ],
        ),
        (
            "regular expression, all hosts by name",
            [
                (MatchOp::Eq, "__name__", "node_cpu_seconds_total"),
                (MatchOp::Re, "instance", selected.as_str()),
            ],
        ),
        (
            "regular expression, metrics of one host",
            [
                (MatchOp::Re, "__name__", "node_(network|disk)_.*_total"),
                (MatchOp::Eq, "instance", "node-00042.eu-central.example.com:9100"),
            ],
        ),
    ] {
        let matchers = matchers.map(|(op, name, value)| Matcher::new(op, name, value).expect("a matcher"));
        let find = || {
            let found = shard.select_needed(
                TENANT,
                &matchers,
                (START_MS, i64::MAX),
                needs,
                &SelectLimits::default(),
            );
            found.expect("an undamaged shard").len()
        };
        assert!(find() > 0, "{what}");
        group.bench_function(what, |b| b.iter(find));
    }
}
