//! Checks that responses are bit-for-bit the same with and without the cache, while samples are written, are deleted
//! and expire between the queries.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_cluster::Db;
use quorate_query::{SelectRequest, SeriesCursor, SourceError, parse};
use quorate_series::{Labels, MatchOp, Matcher};
use quorate_storage::{
    Deletion, Limits, LogPosition, PartBuilder, SelectLimits, Shard, StorageError, Store as Shards,
    StoreOptions, encode_deletion_entry, encode_limits_entry, encode_retentions_entry, encode_write_entry,
};

use super::*;
use crate::local::LocalCursor;

const START_MS: i64 = 1_700_000_000_000;
const MINUTE_MS: i64 = 60_000;
const SCRAPE_MS: i64 = 15_000;
const RETENTION_MS: i64 = 6 * 60 * MINUTE_MS;
const SHARDS: u32 = 2;
/// The number of series. The last one appears and disappears.
const SERIES: usize = 7;

/// The queries, each with its step.
const QUERIES: [(&str, i64); 14] = [
    ("m", 15_000),
    ("m", 60_000),
    ("rate(c_total[5m])", 15_000),
    ("sum by (a) (rate(c_total[2m]))", 30_000),
    ("avg(m) / count(m)", 15_000),
    ("m - m offset 10m", 60_000),
    ("m offset -2m", 30_000),
    ("topk(2, m)", 15_000),
    ("max_over_time(sum(m)[10m:1m])", 60_000),
    ("quantile(0.7, m) or vector(0)", 15_000),
    ("m / on (a) group_left () sum by (a) (m)", 15_000),
    ("absent(m{a=\"2\"})", 30_000),
    ("rate(m[5m])", 15_000),
    ("sum(m @ end()) + sum(m)", 15_000),
];

struct World {
    shards: Vec<Arc<Shard>>,
    db: Arc<Db>,
    _store: Arc<Shards>,
    _dir: tempfile::TempDir,
    index: u64,
    now_ms: i64,
    cache: QueryCache,
}

#[derive(Clone, Debug)]
enum Op {
    /// Scrapes all series this many times.
    Scrape(i64),
    /// Writes a late sample. The fields are the series and the sample's age.
    Late(usize, i64),
    /// Deletes samples. The fields are the series, and the age and the length of the deleted range.
    Delete(usize, i64, i64),
    /// Sets the tenant's retention, in minutes.
    Retention(i64),
    Flush,
}

fn op() -> impl Strategy<Value = Op> {
    let hours = 4 * 60 * MINUTE_MS;
    prop_oneof![
        12 => (0i64..12).prop_map(Op::Scrape),
        3 => (0..SERIES, 1..hours).prop_map(|(series, age)| Op::Late(series, age)),
        1 => (0..SERIES, 1..hours, 1..hours / 4).prop_map(|(series, from, length)| Op::Delete(series, from, length)),
        1 => (60i64..360).prop_map(Op::Retention),
        1 => Just(Op::Flush),
    ]
}

fn labels(series: usize) -> Labels {
    let name = if series.is_multiple_of(2) { "m" } else { "c_total" };
    let a = (series / 4).to_string();
    let b = series.to_string();
    Labels::from_pairs([("__name__", name), ("a", &a), ("b", &b)]).unwrap()
}

impl World {
    fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Shards::column_families());
        let db = Arc::new(db.unwrap());
        let store = Shards::open(db.clone(), &dir.path().join("scratch"), StoreOptions::default()).unwrap();
        let mut world = World {
            shards: (0..SHARDS)
                .map(|shard| store.open_shard(shard, 1).unwrap())
                .collect(),
            db,
            _store: store,
            _dir: dir,
            index: 0,
            now_ms: START_MS,
            cache: QueryCache::new(1 << 20),
        };
        let limits = Limits {
            retention_ms: RETENTION_MS as u64,
            ooo_window_ms: RETENTION_MS as u64,
            ..Limits::default()
        };
        world.apply_to_all(&encode_limits_entry(START_MS, &limits));
        // Begin with some samples to query.
        world.step(&Op::Scrape(300));
        world
    }

    fn apply(&mut self, shard: usize, entry: &[u8]) {
        self.index += 1;
        let position = LogPosition {
            term: 1,
            index: self.index,
        };
        self.shards[shard].apply(position, entry).unwrap();
    }

    fn apply_to_all(&mut self, entry: &[u8]) {
        (0..self.shards.len()).for_each(|shard| self.apply(shard, entry));
    }

    fn write(&mut self, series: impl Iterator<Item = usize>, timestamp_ms: i64) {
        let mut parts: Vec<_> = (0..SHARDS).map(|_| PartBuilder::new("t", 1)).collect();
        for series in series {
            let part = &mut parts[series % SHARDS as usize];
            let ordinal = part.series(labels(series).as_bytes());
            let scrape = (timestamp_ms - START_MS) / SCRAPE_MS;
            part.sample(
                ordinal,
                timestamp_ms,
                (scrape * (series as i64 + 1) % 1_000) as f64 * 0.1,
            );
        }
        for (shard, part) in parts.into_iter().enumerate().filter(|(_, part)| !part.is_empty()) {
            let entry = encode_write_entry(self.now_ms, &[part.finish()]);
            self.apply(shard, &entry);
        }
    }

    fn step(&mut self, op: &Op) {
        match *op {
            Op::Scrape(times) => {
                for _ in 0..times {
                    self.now_ms += SCRAPE_MS;
                    let all = match self.now_ms / (20 * MINUTE_MS) % 2 {
                        0 => SERIES,
                        _ => SERIES - 1,
                    };
                    self.write(0..all, self.now_ms);
                }
            }
            Op::Late(series, age) => self.write(series..=series, self.now_ms - age),
            Op::Delete(series, from, length) => {
                let matcher = Matcher::new(MatchOp::Eq, "b", &series.to_string()).unwrap();
                let deletion = Deletion {
                    tenant: "t".to_owned(),
                    matcher_sets: vec![vec![matcher]],
                    start_ms: self.now_ms - from,
                    end_ms: self.now_ms - from + length,
                };
                self.apply_to_all(&encode_deletion_entry(self.now_ms, &deletion));
            }
            Op::Retention(minutes) => {
                let own = BTreeMap::from([("t".to_owned(), (minutes * MINUTE_MS) as u64)]);
                self.apply_to_all(&encode_retentions_entry(self.now_ms, &own));
            }
            Op::Flush => self.shards.iter().for_each(|shard| self.flush(shard)),
        }
    }

    fn flush(&self, shard: &Arc<Shard>) {
        let Some(pending) = shard.begin_flush().unwrap() else {
            return;
        };
        for row in &pending.rows {
            let family = self.db.cf_handle(row.cf).unwrap();
            match &row.value {
                Some(value) => self.db.put_cf(&family, &row.key, value).unwrap(),
                None => self.db.delete_cf(&family, &row.key).unwrap(),
            }
        }
        shard.commit_flush(pending).unwrap();
    }

    /// Runs a query over the last `length_ms` with and without the cache, and compares the results. Returns how many
    /// samples were read with the cache.
    fn ask(&self, (text, step_ms): (&str, i64), length_ms: i64) -> u64 {
        let end_ms = self.now_ms / step_ms * step_ms;
        let expr = parse(text).unwrap();
        let tenant = "t".into();
        let range_query = RangeQuery {
            tenant: &tenant,
            text,
            expr: &expr,
            times: (end_ms - length_ms / step_ms * step_ms, end_ms, step_ms),
        };
        let options = EvalOptions::default();
        let with = self
            .cache
            .eval_range(range_query, &Reading::new(self), &options)
            .unwrap();
        let without = eval_range(&expr, &Reading::new(self), range_query.times, &options).unwrap();
        assert_eq!(bits(&with), bits(&without), "{text}");
        assert_eq!(
            (&with.warnings, &with.infos),
            (&without.warnings, &without.infos),
            "{text}"
        );
        with.stats.samples_read
    }
}

type Bits = Vec<(Labels, Vec<(i64, u64)>)>;

fn bits(evaluated: &Evaluated) -> Bits {
    let Value::Matrix(matrix) = &evaluated.value else {
        panic!("a range query gives a matrix")
    };
    let series = matrix.iter().map(|series| {
        let samples = series.timestamps_ms.iter().zip(&series.values);
        (
            series.labels.clone(),
            samples.map(|(time, value)| (*time, value.to_bits())).collect(),
        )
    });
    series.collect()
}

/// The source for one query, which records the log index at which it reads each shard.
struct Reading<'w> {
    world: &'w World,
    read_at: Mutex<BTreeMap<u32, u64>>,
}

impl<'w> Reading<'w> {
    fn new(world: &'w World) -> Reading<'w> {
        Reading {
            world,
            read_at: Mutex::default(),
        }
    }

    fn read<T>(&self, shard: u32, read: impl FnOnce(&Shard) -> Result<T, StorageError>) -> T {
        let storage = &self.world.shards[shard as usize];
        let applied = storage.applied().unwrap().index;
        self.read_at.lock().entry(shard).or_insert(applied);
        read(storage).unwrap()
    }
}

impl Source for Reading<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let window = (request.start_ms, request.end_ms);
        let mut all: Vec<Box<dyn SeriesCursor>> = Vec::new();
        for shard in 0..SHARDS {
            let selected = self.read(shard, |shard| {
                shard.select_needed(
                    "t",
                    request.matchers,
                    window,
                    request.hints.needs,
                    &SelectLimits::default(),
                )
            });
            all.extend(
                selected
                    .into_iter()
                    .map(|series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>),
            );
        }
        all.sort_by(|a, b| a.labels().cmp(b.labels()));
        Ok(all)
    }
}

impl Changing for Reading<'_> {
    fn layout(&self) -> ShardLayout {
        ShardLayout {
            ring_epoch: 1,
            apart: Vec::new(),
        }
    }

    fn read_at(&self) -> Option<Vec<(u32, u64)>> {
        let read = self.read_at.lock();
        (read.len() == SHARDS as usize).then(|| read.iter().map(|(shard, entry)| (*shard, *entry)).collect())
    }

    fn changed_since(&self, entries: &[(u32, u64)], window_ms: (i64, i64)) -> Option<Vec<Changed>> {
        let changed = |(shard, entry): &(u32, u64)| {
            self.read(*shard, |shard| shard.changed_since("t", *entry, window_ms))
        };
        Some(entries.iter().map(changed).collect())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn answers_are_the_same(
        ops in proptest::collection::vec((op(), 0..QUERIES.len(), 0usize..3), 1..60),
    ) {
        let mut world = World::new();
        for (op, query, length) in &ops {
            world.step(op);
            world.ask(QUERIES[*query], [30, 60, 180][*length] * MINUTE_MS);
            // Most of these repeated queries have a cached result.
            world.ask(QUERIES[query % 4], 60 * MINUTE_MS);
        }
        prop_assert!(ops.len() < 20 || world.cache.hits.get() > 0);
    }
}

#[test]
fn only_what_changed_is_read_again() {
    let mut world = World::new();
    let query = ("sum by (a) (rate(c_total[2m]))", SCRAPE_MS);
    let hour = 60 * MINUTE_MS;
    let whole = world.ask(query, hour);
    let hits = |world: &World| (world.cache.hits.get(), world.cache.misses.get());
    assert_eq!(
        (hits(&world), world.ask(query, hour)),
        ((0, 1), 0),
        "nothing has changed"
    );
    world.step(&Op::Scrape(2));
    let rest = world.ask(query, hour);
    assert!(rest > 0 && rest < whole / 4, "{rest} of {whole}");
    assert_eq!(hits(&world), (2, 1));
    // After a change in the middle of the range, the steps on one side of it are still valid.
    world.step(&Op::Late(1, 20 * MINUTE_MS + 1));
    let rest = world.ask(query, hour);
    assert!(rest > whole / 4 && rest < whole / 2, "{rest} of {whole}");
    // For a longer range, only the additional steps are read.
    let longer = world.ask(query, hour + 10 * MINUTE_MS);
    assert!(longer > 0 && longer < whole / 3, "{longer} of {whole}");
    world.step(&Op::Delete(0, MINUTE_MS, 1));
    assert!(
        world.ask(query, hour) >= whole,
        "a deletion may have changed anything"
    );
    assert_eq!(hits(&world), (4, 2));
    // A result with annotations can't be assembled from cached steps.
    for _ in 0..2 {
        assert!(world.ask(("rate(m[5m])", SCRAPE_MS), hour) > 0);
    }
    assert_eq!(hits(&world), (4, 4));
}

#[test]
fn the_longest_run_is_found() {
    let steps = Steps::of((0, 1_000, 10)).unwrap();
    let reach = Reach {
        oldest_ms: -20,
        newest_ms: -5,
    };
    let run = |cut_ms, changed: &[(i64, i64)]| {
        longest_run(steps, reach, cut_ms, changed).map(|run| (run.first_ms, run.last_ms))
    };
    assert_eq!(run(i64::MIN, &[]), Some((0, 1_000)));
    // The steps from 505 to 530 read the changed range.
    assert_eq!(run(i64::MIN, &[(500, 510)]), Some((0, 500)));
    assert_eq!(run(100, &[(500, 510)]), Some((540, 1_000)));
    assert_eq!(run(100, &[]), Some((120, 1_000)));
    assert_eq!(run(i64::MIN, &[(0, 900), (100, 200)]), Some((930, 1_000)));
    assert_eq!(run(i64::MIN, &[(i64::MIN, i64::MAX)]), None);
    assert_eq!(run(2_000, &[]), None);
}
