//! Checks over a real shard which parts a replica puts into a batch.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use quorate_cluster::Db;
use quorate_cluster::memory::MemoryBudget;
use quorate_proto::ErrorCode;
use quorate_query::value::{Abort, EvalOptions};
use quorate_query::{Features, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_series::Labels;
use quorate_storage::{
    LogPosition, PartBuilder, SelectLimits, Shard, Store, StoreOptions, encode_write_entry,
};

use super::evaluate::{MAX_SERIES, evaluate_each, select_limits};
use super::*;
use crate::fetched::FetchedPart;
use crate::local::LocalCursor;
use crate::memory::{Purpose, QueryMemory, Received};
use crate::parts::{PushDown, VERSION, unpack_fetched};
use crate::tier::Tier;

const NOW_MS: i64 = 1_700_000_000_000;

/// Returns a whole instant query as a part.
pub(crate) fn part(text: &str) -> BatchPart {
    let options = EvalOptions::default();
    BatchPart {
        query: Arc::new(ParsedQuery::parse(text.into(), Features::NONE).unwrap()),
        spec: PartSpec {
            expression: 0,
            may_prune: false,
            query_times: (NOW_MS, NOW_MS, 0),
            start_ms: NOW_MS,
            step_ms: 1,
            steps: 1,
            lookback_ms: options.lookback_ms,
            default_subquery_step_ms: options.default_subquery_step_ms,
            delayed_name_removal: false,
            use_start_timestamps: false,
            max_samples: options.max_samples,
            max_memory_bytes: options.max_memory_bytes,
            max_steps: options.max_steps,
        },
        version: VERSION,
    }
}

/// Returns the push-down request with which a rule would ask for a part.
pub(crate) fn pushed(part: &BatchPart) -> PushDown {
    let lease = memory(MAX_BYTES).lease(Purpose::Received, "t", Instant::now());
    PushDown::new(part.query.clone(), part.spec, part.version, lease)
}

fn memory(per_query_bytes: u64) -> Arc<QueryMemory> {
    QueryMemory::new(MemoryBudget::new(1 << 40), per_query_bytes)
}

/// A shard with the metrics `small`, `most` and `too_many`, as a batch sees it.
struct Replica {
    shard: Arc<Shard>,
    _store: Arc<Store>,
    _dir: tempfile::TempDir,
    selections: AtomicUsize,
    selected_series: AtomicUsize,
}

impl Replica {
    fn new() -> Replica {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path().join("db"), Store::column_families());
        let scratch = dir.path().join("scratch");
        let store = Store::open(Arc::new(db.unwrap()), &scratch, StoreOptions::default()).unwrap();
        let shard = store.open_shard(1, 1).unwrap();
        let mut write = PartBuilder::new("t", 1);
        for (name, count) in [("small", 2), ("most", MAX_SERIES), ("too_many", MAX_SERIES + 1)] {
            for number in 0..count {
                let labels = Labels::from_pairs([("__name__", name), ("n", &number.to_string())]).unwrap();
                let series = write.series(labels.as_bytes());
                write.sample(series, NOW_MS, 1.0);
            }
        }
        let entry = encode_write_entry(NOW_MS, &[write.finish()]);
        shard.apply(LogPosition { term: 1, index: 1 }, &entry).unwrap();
        Replica {
            shard,
            _store: store,
            _dir: dir,
            selections: AtomicUsize::new(0),
            selected_series: AtomicUsize::new(0),
        }
    }

    fn evaluate(&self, parts: &[BatchPart], max_bytes: u64) -> Vec<BatchedResult> {
        self.evaluate_within(parts, max_bytes, MAX_BYTES, &|| None)
    }

    fn evaluate_within(
        &self,
        parts: &[BatchPart],
        max_bytes: u64,
        per_query_bytes: u64,
        abort: &(dyn Fn() -> Option<Abort> + Sync),
    ) -> Vec<BatchedResult> {
        self.selections.store(0, Relaxed);
        let received = Received::new(&memory(per_query_bytes), Tier::Local, "t", Instant::now());
        evaluate_each(self, parts.iter().cloned().map(Some), max_bytes, &received, abort)
    }
}

impl Source for Replica {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        self.selections.fetch_add(1, Relaxed);
        let limits = select_limits(SelectLimits::default());
        let found = self
            .shard
            .select("t", request.matchers, request.start_ms, request.end_ms, &limits)
            .map_err(SourceError::new)?;
        self.selected_series.fetch_add(found.len(), Relaxed);
        let cursor = |series| Box::new(LocalCursor::new(series)) as Box<dyn SeriesCursor>;
        Ok(found.into_iter().map(cursor).collect())
    }
}

fn indexes(results: &[BatchedResult]) -> Vec<u32> {
    results.iter().map(|result| result.part).collect()
}

fn fetched(part: &BatchPart, result: &BatchedResult) -> FetchedPart {
    FetchedPart {
        shard: 1,
        node: 2,
        query: part.query.clone(),
        spec: part.spec,
        response: result.response.clone().unwrap(),
    }
}

#[test]
fn a_part_of_too_many_series_is_left_out_before_any_is_read() {
    let replica = Replica::new();
    let parts = ["sum(most)", "sum(too_many)", "small"].map(part);
    assert_eq!(indexes(&replica.evaluate(&parts, MAX_BYTES)), [0, 2]);
    assert_eq!(replica.selected_series.load(Relaxed) as u64, MAX_SERIES + 2);
}

#[test]
fn a_lower_limit_of_series_still_holds() {
    let lower = SelectLimits {
        max_series: MAX_SERIES - 1,
        ..SelectLimits::default()
    };
    assert_eq!(select_limits(lower).max_series, MAX_SERIES - 1);
}

#[test]
fn the_first_result_that_exceeds_the_memory_ends_the_batch() {
    let replica = Replica::new();
    let parts = ["small", "most", "small"].map(part);
    let all = replica.evaluate(&parts, MAX_BYTES);
    let two_bytes = memory_bytes(&all[0]) + memory_bytes(&all[1]);
    assert_eq!(indexes(&replica.evaluate(&parts, two_bytes)), [0, 1]);
    assert_eq!(indexes(&replica.evaluate(&parts, two_bytes - 1)), [0]);
    assert_eq!(replica.selections.load(Relaxed), 2);
    let on_node = |bytes| indexes(&replica.evaluate_within(&parts, MAX_BYTES, bytes, &|| None));
    assert_eq!(on_node(two_bytes), [0, 1]);
    assert_eq!(on_node(two_bytes - 1), [0]);
}

#[test]
fn a_replica_whose_time_is_up_returns_what_it_has() {
    let replica = Replica::new();
    let parts = ["small", "sum(too_many)", "small"].map(part);
    let abort = || (replica.selections.load(Relaxed) >= 2).then_some(Abort::Timeout);
    let results = replica.evaluate_within(&parts, MAX_BYTES, MAX_BYTES, &abort);
    assert_eq!(indexes(&results), [0]);
    assert_eq!(replica.selections.load(Relaxed), 2);
}

#[test]
fn a_part_that_needs_several_messages_is_left_out() {
    let over_steps = |steps| {
        let mut part = part("most");
        part.spec.steps = steps;
        part
    };
    // A message is full at 65,536 numbers, which the result exceeds with 66 steps but not with 65.
    let parts = [over_steps(66), over_steps(65)];
    assert_eq!(indexes(&Replica::new().evaluate(&parts, MAX_BYTES)), [1]);
}

#[test]
fn a_failed_part_is_left_out_and_one_that_needs_all_series_says_so() {
    let mut failing = part("small");
    failing.spec.max_steps = 0;
    let parts = [failing, part("-{__name__=~'small|most', n='0'}")];
    let results = Replica::new().evaluate(&parts, MAX_BYTES);
    assert_eq!(indexes(&results), [1]);
    let unpacked = unpack_fetched(fetched(&parts[1], &results[0]), &pushed(&parts[1]));
    assert_eq!(unpacked, Ok(None));
}

#[test]
fn a_fetched_result_counts_towards_the_samples_of_its_rule() {
    let mut part = part("small");
    let results = Replica::new().evaluate(std::slice::from_ref(&part), MAX_BYTES);
    part.spec.max_samples = 2;
    let answer = unpack_fetched(fetched(&part, &results[0]), &pushed(&part));
    assert_eq!(answer.unwrap().unwrap().series.len(), 2);
    part.spec.max_samples = 1;
    let refused = unpack_fetched(fetched(&part, &results[0]), &pushed(&part));
    assert_eq!(refused.unwrap_err().code, ErrorCode::QueryLimit);
}
