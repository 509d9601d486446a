//! Checks over real shards that fitting with the cache and in batches gives bit-for-bit the same results as the engine
//! alone.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use quorate_cluster::Db;
use quorate_query::ast::Expr;
use quorate_query::value::{EvalOptions, Evaluated, Value};
use quorate_query::{SelectRequest, SeriesCursor, Source, eval_instant, eval_range, parse};
use quorate_series::{Labels, MatchOp, Matcher};
use quorate_statistics::history::{HOUR, POINT_MS};
use quorate_statistics::scattered;
use quorate_storage::{
    Changed, Deletion, Limits, LogPosition, PartBuilder, SelectLimits, Shard, Store as Shards, StoreOptions,
    encode_deletion_entry, encode_limits_entry, encode_retentions_entry, encode_write_entry,
};

use super::*;
use crate::local::LocalCursor;

const HOUR_MS: i64 = 3_600_000;
/// A midnight.
const START_MS: i64 = 1_700_006_400_000;
const SERIES: usize = 8;

/// A shard with 60 hours of the series of `m`.
struct World {
    shard: Arc<Shard>,
    _store: Arc<Shards>,
    _dir: tempfile::TempDir,
    index: u64,
    now_ms: i64,
}

impl World {
    fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Shards::column_families());
        let store = Shards::open(
            Arc::new(db.unwrap()),
            &dir.path().join("scratch"),
            StoreOptions::default(),
        )
        .unwrap();
        let mut world = World {
            shard: store.open_shard(1, 1).unwrap(),
            _store: store,
            _dir: dir,
            index: 0,
            now_ms: START_MS,
        };
        let limits = Limits {
            retention_ms: 1000 * HOUR_MS as u64,
            ooo_window_ms: 1000 * HOUR_MS as u64,
            ..Limits::default()
        };
        world.apply(&encode_limits_entry(START_MS, &limits));
        world.scrape(60 * HOUR as i64);
        world
    }

    fn apply(&mut self, entry: &[u8]) {
        self.index += 1;
        self.shard
            .apply(
                LogPosition {
                    term: 1,
                    index: self.index,
                },
                entry,
            )
            .unwrap();
    }

    fn write(&mut self, name: &str, series: usize, samples: impl IntoIterator<Item = (i64, f64)>) {
        let a = format!("{}.", series / 4);
        let b = series.to_string();
        let labels = Labels::from_pairs([("__name__", name), ("a", &a), ("b", &b)]).unwrap();
        let mut part = PartBuilder::new("t", 1);
        let ordinal = part.series(labels.as_bytes());
        for (time_ms, value) in samples {
            part.sample(ordinal, time_ms, value);
        }
        self.apply(&encode_write_entry(self.now_ms, &[part.finish()]));
    }

    /// Advances the time by `points`, and writes a sample of each series shortly before each point.
    fn scrape(&mut self, points: i64) {
        let first_ms = self.now_ms + POINT_MS - 10;
        self.now_ms += points * POINT_MS;
        for series in 0..SERIES {
            let sample = |time_ms: i64| {
                (
                    time_ms,
                    (scattered(time_ms as u64 + series as u64) % 1000) as f64 * 0.1,
                )
            };
            self.write(
                "m",
                series,
                (first_ms..self.now_ms).step_by(POINT_MS as usize).map(sample),
            );
        }
    }

    fn delete(&mut self, series: usize, start_ms: i64, end_ms: i64) {
        let deletion = Deletion {
            tenant: "t".to_owned(),
            matcher_sets: vec![vec![Matcher::new(MatchOp::Eq, "b", &series.to_string()).unwrap()]],
            start_ms,
            end_ms,
        };
        self.apply(&encode_deletion_entry(self.now_ms, &deletion));
    }

    fn retain(&mut self, retention_ms: i64) {
        let own = [("t".to_owned(), retention_ms as u64)].into();
        self.apply(&encode_retentions_entry(self.now_ms, &own));
    }
}

/// The shard as a query sees it. Without `cache`, the engine computes the fits itself.
struct Seen<'a> {
    world: &'a World,
    cache: Option<&'a FitCache>,
    is_rule: bool,
    /// The number of evaluations of histories that succeed before a timeout is simulated.
    in_time: AtomicU64,
    /// The maximum number of steps in one evaluation of a history.
    max_steps: u64,
}

impl Source for Seen<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let SelectRequest {
            matchers,
            start_ms,
            end_ms,
            ..
        } = *request;
        let found = self
            .world
            .shard
            .select("t", matchers, start_ms, end_ms, &SelectLimits::default());
        let cursor = |series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>;
        Ok(found.unwrap().into_iter().map(cursor).collect())
    }

    fn fits(&self, request: &FitRequest<'_>) -> Result<Option<Fits>, EvalError> {
        let requester = Requester {
            tenant: &"t".into(),
            ring_epoch: 1,
            is_rule: self.is_rule,
            deadline: Instant::now() + Duration::from_secs(3600),
        };
        self.cache
            .map(|cache| cache.fits(self, requester, request))
            .transpose()
    }
}

impl Stored for Seen<'_> {
    fn shards(&self, _: &Expr) -> Vec<u32> {
        vec![1]
    }

    fn changes(&self, since: &[(u32, u64)], window_ms: (i64, i64)) -> Result<Vec<Changed>, EvalError> {
        Ok(vec![
            self.world
                .shard
                .changed_since("t", since[0].1, window_ms)
                .unwrap(),
        ])
    }

    fn applied(&self, _: &[u32]) -> Option<Vec<(u32, u64)>> {
        Some(vec![(1, self.world.index)])
    }

    fn range(
        &self,
        expr: &Expr,
        times: (i64, i64, i64),
        options: &EvalOptions<'_>,
    ) -> Result<Evaluated, EvalError> {
        let in_time = self
            .in_time
            .try_update(Relaxed, Relaxed, |left| left.checked_sub(1));
        in_time.map_err(|_| EvalError::Aborted(Abort::Timeout))?;
        let max_steps = self.max_steps;
        // The expression goes through its text form, because that is how peers get it.
        eval_range(
            &parse(&expr.to_string()).unwrap(),
            self,
            times,
            &EvalOptions {
                max_steps,
                ..*options
            },
        )
    }

    fn reserve(&self, _: u64) -> Result<(), EvalError> {
        Ok(())
    }
}

impl Seen<'_> {
    fn ask(&self, query: &str) -> Result<Value, String> {
        let evaluated = eval_instant(
            &parse(query).unwrap(),
            self,
            self.world.now_ms,
            &EvalOptions::default(),
        );
        evaluated
            .map(|evaluated| evaluated.value)
            .map_err(|error| error.to_string())
    }
}

impl World {
    fn seen<'a>(&'a self, cache: Option<&'a FitCache>) -> Seen<'a> {
        Seen {
            world: self,
            cache,
            is_rule: true,
            in_time: AtomicU64::new(u64::MAX),
            max_steps: u64::MAX,
        }
    }

    /// Evaluates a rule, compares its result with that of the engine alone, and returns how many fits it computed.
    fn check(&self, cache: &FitCache, query: &str) -> u64 {
        let before = cache.fitted.get();
        let expected = self.seen(None).ask(query).unwrap();
        assert_ne!(expected, Value::Vector(Vec::new()), "{query}");
        assert_eq!(self.seen(Some(cache)).ask(query), Ok(expected), "{query}");
        cache.fitted.get() - before
    }
}

const UPPER: &str = "anomaly_upper(m)";

#[test]
fn batches_and_slices_change_no_result() {
    let world = World::new();
    let cache = FitCache::new(1 << 20);
    for query in [
        "anomaly_upper(sum by (a) (m))",
        "anomaly_lower(m / on (a) group_left () avg by (a) (m offset 1h))",
        "forecast(m / scalar(sum(m)), 3600)",
        "anomaly_expected(topk by (a) (3, m) or vector(1))",
        "min_over_time(anomaly_upper(m{a=\"0.\"})[3h:50m])",
    ] {
        assert!(world.check(&cache, query) > 0, "{query}");
        assert_eq!(world.check(&cache, query), 0, "{query}");
    }
    let sliced = Seen {
        max_steps: 40,
        ..world.seen(Some(&cache))
    };
    assert_eq!(sliced.ask(UPPER), world.seen(None).ask(UPPER));
}

#[test]
fn only_a_changed_history_is_fitted_again() {
    let mut world = World::new();
    let cache = FitCache::new(1 << 20);
    assert_eq!(world.check(&cache, UPPER), SERIES as u64);
    let yesterday_ms = world.now_ms - 24 * HOUR_MS;
    world.write("other", 0, [(yesterday_ms, 1.0)]);
    assert_eq!(world.check(&cache, UPPER), 0);
    for change in [
        |world: &mut World, time_ms: i64| {
            world.write("m", 0, (0..30).map(|at| (time_ms + at * POINT_MS - 1, 9e3)))
        },
        |world: &mut World, time_ms: i64| world.delete(0, time_ms - HOUR_MS, time_ms + 5 * HOUR_MS),
    ] {
        let before = world.seen(None).ask(UPPER);
        change(&mut world, yesterday_ms);
        assert_ne!(world.seen(None).ask(UPPER), before);
        assert_eq!(world.check(&cache, UPPER), 1);
    }
    assert_eq!(cache.invalidated.get(), 2);
}

#[test]
fn a_rule_fits_the_next_period_bit_by_bit_and_so_does_a_repeated_query() {
    for is_rule in [true, false] {
        let mut world = World::new();
        let cache = FitCache::new(1 << 20);
        let fitted = |world: &World| {
            let before = cache.fitted.get();
            let seen = Seen {
                is_rule,
                ..world.seen(Some(&cache))
            };
            assert_eq!(seen.ask(UPPER), world.seen(None).ask(UPPER));
            cache.fitted.get() - before
        };
        fitted(&world);
        let fits = Vec::from_iter((0..=PERIOD).map(|_| {
            world.scrape(1);
            fitted(&world)
        }));
        assert_eq!(fits.iter().sum::<u64>(), SERIES as u64, "{fits:?}");
        assert!(
            fits.iter().all(|fits| *fits <= 2) && fits[PERIOD - 1..] == [0, 0],
            "{fits:?}"
        );
    }
}

#[test]
fn queries_of_one_moment_fit_nothing_ahead() {
    let mut world = World::new();
    let cache = FitCache::new(1 << 20);
    world.scrape(PERIOD_POINTS - 1);
    let query = Seen {
        is_rule: false,
        ..world.seen(Some(&cache))
    };
    assert!(query.ask(UPPER).is_ok() && query.ask("anomaly_lower(m)").is_ok());
    assert_eq!(cache.fitted.get(), SERIES as u64);
}

#[test]
fn a_short_retention_shortens_histories_and_causes_no_further_fits() {
    let mut world = World::new();
    let cache = FitCache::new(1 << 20);
    let whole = world.seen(None).ask(UPPER);
    world.retain(48 * HOUR_MS);
    let first = world.seen(Some(&cache)).ask(UPPER);
    assert!(first != whole && matches!(&first, Ok(Value::Vector(all)) if all.len() == SERIES));
    // The cutoff of the retention crosses a midnight during these steps.
    for _ in 0..7 * 4 {
        let before = cache.fitted.get();
        world.scrape(PERIOD_POINTS / 4);
        let fresh = world.seen(Some(&FitCache::new(1 << 20))).ask(UPPER);
        assert_eq!(world.seen(Some(&cache)).ask(UPPER), fresh);
        assert!(cache.fitted.get() - before < SERIES as u64);
    }
    assert_eq!(cache.fitted.get(), 8 * SERIES as u64);
}

#[test]
fn fitting_continues_after_a_timeout() {
    let world = World::new();
    let cache = FitCache::new(1 << 20);
    let hurried = Seen {
        in_time: AtomicU64::new(35),
        ..world.seen(Some(&cache))
    };
    let error = hurried.ask(UPPER).unwrap_err();
    assert!(
        error.contains("only 5 of 8 series") && error.contains("read.timeout"),
        "{error}"
    );
    assert_eq!(world.check(&cache, UPPER), 3);
}

#[test]
fn a_rule_is_attempted_again_only_while_it_makes_progress() {
    let world = World::new();
    let cache = FitCache::new(1 << 20);
    let may_continue_after = |is_rule, in_time| {
        let seen = Seen {
            is_rule,
            in_time: AtomicU64::new(in_time),
            ..world.seen(Some(&cache))
        };
        let evaluated = eval_instant(
            &parse(UPPER).unwrap(),
            &seen,
            world.now_ms,
            &EvalOptions::default(),
        );
        may_continue(&crate::activity::eval_error(evaluated.unwrap_err()))
    };
    assert!(!may_continue_after(true, 0));
    assert!(!may_continue_after(false, 16));
    assert!(may_continue_after(true, 16));
}

#[test]
fn without_room_a_rule_is_refused_and_a_query_is_answered() {
    let world = World::new();
    let cache = FitCache::new(8_000);
    let error = world.seen(Some(&cache)).ask(UPPER).unwrap_err();
    assert!(error.contains("read.fit_cache_bytes=8000"), "{error}");
    assert_eq!(cache.fitted.get(), 0);
    let query = Seen {
        is_rule: false,
        ..world.seen(Some(&cache))
    };
    assert_eq!(query.ask(UPPER), world.seen(None).ask(UPPER));
    assert!(cache.bytes.get() <= 8_000);
}

#[test]
fn a_failure_in_the_past_is_a_gap_for_its_group_alone() {
    let mut world = World::new();
    let since = |first_ms: i64, points: i64| (0..points).map(move |at| (first_ms + at * POINT_MS - 10, 0.0));
    for series in 0..SERIES {
        world.write("info", series, since(START_MS + POINT_MS, 60 * HOUR as i64));
    }
    let joined = r#"anomaly_upper(m + on (b) group_left () {__name__=~"info|twin"})"#;
    let cache = FitCache::new(1 << 20);
    let before = world.seen(Some(&cache)).ask(joined);
    world.write("twin", 2, since(world.now_ms - 30 * HOUR_MS, 40));
    let expected = world.seen(None).ask("anomaly_upper(m unless on (b) twin)");
    assert!(expected.is_ok() && expected != before);
    assert_eq!(world.seen(Some(&cache)).ask(joined), expected);
    let sliced = Seen {
        max_steps: 40,
        ..world.seen(Some(&cache))
    };
    assert_eq!(sliced.ask(&joined.replace("twin", "twin|none")), expected);
    // Alone, the series has the same gaps as in a batch.
    let alone = joined.replace("(m +", r#"(m{b="2"} +"#);
    assert_eq!(
        world.seen(Some(&cache)).ask(&alone),
        world
            .seen(None)
            .ask(r#"anomaly_upper(m{b="2"} unless on (b) twin)"#)
    );
}

#[test]
fn checking_continues_after_a_timeout() {
    let mut world = World::new();
    let cache = FitCache::new(1 << 20);
    world.check(&cache, UPPER);
    world.delete(SERIES, START_MS, world.now_ms);
    // The time suffices to read the history of one of the three blocks.
    let responses = Vec::from_iter((0..3).map(|_| {
        let hurried = Seen {
            in_time: AtomicU64::new(16),
            ..world.seen(Some(&cache))
        };
        hurried.ask(UPPER)
    }));
    assert!(
        responses[0].as_ref().unwrap_err().contains("continue"),
        "{responses:?}"
    );
    assert_eq!(responses[2], world.seen(None).ask(UPPER));
    assert_eq!((cache.fitted.get(), cache.invalidated.get()), (SERIES as u64, 0));
}

#[test]
fn another_tenant_causes_no_reads() {
    let mut world = World::new();
    let cache = FitCache::new(1 << 20);
    let limits = Limits {
        retention_ms: 1000 * HOUR_MS as u64,
        active_series: true,
        ..Limits::default()
    };
    world.apply(&encode_limits_entry(world.now_ms, &limits));
    world.check(&cache, UPPER);
    let deletion = Deletion {
        tenant: "other".to_owned(),
        matcher_sets: vec![Vec::new()],
        start_ms: START_MS,
        end_ms: world.now_ms,
    };
    world.apply(&encode_deletion_entry(world.now_ms, &deletion));
    let retentions = [("other".to_owned(), HOUR_MS as u64)].into();
    world.apply(&encode_retentions_entry(world.now_ms, &retentions));
    let hurried = Seen {
        in_time: AtomicU64::new(0),
        ..world.seen(Some(&cache))
    };
    assert_eq!(hurried.ask(UPPER), world.seen(None).ask(UPPER));
}

#[test]
fn a_graph_keeps_its_fits_unless_they_would_crowd_the_cache() {
    let world = World::new();
    let times = (world.now_ms - 20 * HOUR_MS, world.now_ms, HOUR_MS);
    for (max_bytes, evaluations) in [(8 << 20, 1), (256 << 10, 2)] {
        let cache = FitCache::new(max_bytes);
        let graph = |seen: Seen<'_>| {
            eval_range(&parse(UPPER).unwrap(), &seen, times, &EvalOptions::default())
                .unwrap()
                .value
        };
        for _ in 0..2 {
            assert_eq!(
                graph(Seen {
                    is_rule: false,
                    ..world.seen(Some(&cache))
                }),
                graph(world.seen(None))
            );
        }
        assert_eq!(cache.fitted.get(), evaluations * 11 * SERIES as u64);
    }
}
