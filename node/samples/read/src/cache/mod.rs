//! The query cache: stores results of range queries and reuses the steps that are still valid.
//!
//! Dashboards repeat the same query every few seconds, for a range that has moved a little. A cached step is valid if
//! the samples that it was computed from have not changed. The cache asks for the changes at the replicas that the
//! query would read anyway, after they satisfy its read level. So a response is as fresh with the cache as without it,
//! and is identical bit for bit. Only the steps that are not cached or no longer valid are evaluated. If the valid
//! steps can't be determined, the query is evaluated as a whole.

mod store;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate_query::ast::Expr;
use quorate_query::steps::{Reach, reach};
use quorate_query::value::{EvalError, EvalOptions, EvalStats, Evaluated, MatrixSeries, Value};
use quorate_query::{Source, eval_range};
use quorate_storage::Changed;

use store::{CachedResult, Key, Steps, Store};

/// A source that can report which of its samples have changed.
pub(super) trait Changing: Source {
    /// Returns where the source reads its series.
    fn layout(&self) -> ShardLayout;

    /// Returns, for each shard that the query may touch, the log index that was applied when the shard was first read.
    /// Returns `None` if a shard wasn't read, or can't be asked for changes.
    fn read_at(&self) -> Option<Vec<(u32, u64)>>;

    /// Returns the changes in each given shard after the given log index, from replicas that satisfy the query's read
    /// level. Returns `None` if the changes of a shard can't be determined.
    fn changed_since(&self, entries: &[(u32, u64)], window_ms: (i64, i64)) -> Option<Vec<Changed>>;
}

/// Where the series are. A cached result is valid only for the same layout.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct ShardLayout {
    /// The epoch of the ring that assigns series to shards.
    pub(super) ring_epoch: u64,
    /// The shards for which other nodes evaluate parts of the query (push-down).
    pub(super) apart: Vec<u32>,
}

/// A range query.
#[derive(Clone, Copy, Debug)]
pub(super) struct RangeQuery<'a> {
    pub(super) tenant: &'a Arc<str>,
    pub(super) text: &'a str,
    pub(super) expr: &'a Expr,
    /// The start, the end and the step, in milliseconds.
    pub(super) times: (i64, i64, i64),
}

/// The cached results of range queries.
#[derive(Debug)]
pub(super) struct QueryCache {
    store: Mutex<Store>,
    hits: Counter,
    misses: Counter,
    bytes: Gauge,
}

impl QueryCache {
    /// A cache that holds at most `max_bytes`.
    pub(super) fn new(max_bytes: u64) -> QueryCache {
        QueryCache {
            store: Mutex::new(Store::new(max_bytes)),
            hits: Counter::default(),
            misses: Counter::default(),
            bytes: Gauge::default(),
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_query_cache_hits",
            "Range queries that used steps from the query cache",
            self.hits.clone(),
        );
        registry.register(
            "quorate_query_cache_misses",
            "Cacheable range queries that found no valid steps in the query cache",
            self.misses.clone(),
        );
        registry.register(
            "quorate_query_cache_bytes",
            "Memory of the query cache, which read.cache_bytes limits",
            self.bytes.clone(),
        );
    }

    /// The memory that cached results take.
    pub(super) fn bytes(&self) -> u64 {
        self.store.lock().bytes()
    }

    /// Evaluates a range query with the help of the cache. The result is the same as that of [`eval_range`].
    pub(super) fn eval_range(
        &self,
        range_query: RangeQuery<'_>,
        source: &dyn Changing,
        options: &EvalOptions<'_>,
    ) -> Result<Evaluated, EvalError> {
        let at_once = || eval_range(range_query.expr, source, range_query.times, options);
        let reach = if options.delayed_name_removal {
            None
        } else {
            reach(range_query.expr, options.lookback_ms)
        };
        let Some((steps, reach)) = Steps::of(range_query.times).zip(reach) else {
            return at_once();
        };
        let key = Key {
            tenant: range_query.tenant.clone(),
            query: range_query.text.to_owned(),
            step_ms: steps.step_ms,
            phase_ms: steps.first_ms.rem_euclid(steps.step_ms),
            lookback_ms: options.lookback_ms,
            layout: source.layout(),
        };
        let cached = self.store.lock().get(&key);
        let holds = cached.and_then(|cached| {
            let unchanged = unchanged(&cached, steps, reach, source)?;
            Some((cached, unchanged))
        });
        let completed = match &holds {
            Some((cached, unchanged)) => complete(cached, *unchanged, steps, range_query, source, options)?,
            None => None,
        };
        match &completed {
            Some(_) => self.hits.inc(),
            None => self.misses.inc(),
        };
        let evaluated = match completed {
            Some(evaluated) => evaluated,
            None => at_once()?,
        };
        self.keep(key, steps, &evaluated, source);
        Ok(evaluated)
    }

    fn keep(&self, key: Key, steps: Steps, evaluated: &Evaluated, source: &dyn Changing) {
        let Some(matrix) = plain(evaluated) else { return };
        let bytes = store::bytes(matrix) + key.query.len() as u64;
        if !self.store.lock().has_room_for(bytes) {
            return;
        }
        let Some(shards) = source.read_at() else { return };
        let cached = CachedResult::new(steps, shards, matrix);
        let mut store = self.store.lock();
        store.put(key, cached, bytes);
        self.bytes.set(i64::try_from(store.bytes()).unwrap_or(i64::MAX));
    }
}

/// Returns the series of a result, if the result can be assembled from separately evaluated ranges of steps. Returns
/// `None` if the result is not a matrix or has warnings or infos, or if the query read histograms. See also [`reach`].
fn plain(evaluated: &Evaluated) -> Option<&[MatrixSeries]> {
    let is_plain =
        evaluated.warnings.is_empty() && evaluated.infos.is_empty() && !evaluated.stats.read_histograms;
    match &evaluated.value {
        Value::Matrix(matrix) if is_plain => Some(matrix),
        _ => None,
    }
}

/// Returns the longest run of cached steps whose input samples have not changed since they were evaluated.
fn unchanged(cached: &CachedResult, steps: Steps, reach: Reach, source: &dyn Changing) -> Option<Steps> {
    let common = steps.between(cached.steps.first_ms, cached.steps.last_ms)?;
    let window_ms = (
        common.first_ms.saturating_add(reach.oldest_ms),
        common.last_ms.saturating_add(reach.newest_ms),
    );
    let mut cut_ms = i64::MIN;
    let mut changed = Vec::new();
    let all = source.changed_since(&cached.shards, window_ms)?;
    for ((_, entry), since) in cached.shards.iter().zip(all) {
        // A replica that is behind the cached index can't tell what has changed, so no cached step is used.
        if since.applied < *entry {
            return None;
        }
        cut_ms = cut_ms.max(since.cut_ms);
        changed.extend(since.stretches);
    }
    changed.sort_unstable();
    longest_run(common, reach, cut_ms, &changed)
}

/// Returns the longest run of steps that read no samples before `cut_ms` and none in the `changed` time ranges, which
/// must be sorted.
fn longest_run(steps: Steps, reach: Reach, cut_ms: i64, changed: &[(i64, i64)]) -> Option<Steps> {
    // The time ranges of the steps that read a changed sample.
    let touched = changed.iter().map(|(first_ms, last_ms)| {
        let from_ms = first_ms.saturating_sub(reach.newest_ms);
        (from_ms, last_ms.saturating_sub(reach.oldest_ms))
    });
    let mut from_ms = cut_ms.saturating_sub(reach.oldest_ms);
    let mut longest: Option<Steps> = None;
    for (touched_from_ms, touched_to_ms) in touched.chain([(i64::MAX, i64::MAX)]) {
        let run = steps.between(from_ms, touched_from_ms.saturating_sub(1));
        let length = |run: Option<Steps>| run.map_or(0, Steps::count);
        if length(run) > length(longest) {
            longest = run;
        }
        from_ms = from_ms.max(touched_to_ms.saturating_add(1));
    }
    longest
}

/// Evaluates the steps before and after `holds`, which are the valid cached steps, and joins the results.
///
/// Returns `None` if the query has to be evaluated as a whole. That is the case if `plain` rejects a result, for
/// example because it has warnings or infos, which apply to all steps together. It is also the case if the evaluation
/// fails with an execution error or at a limit, because the client should get the error that the whole query would
/// give.
fn complete(
    cached: &CachedResult,
    holds: Steps,
    steps: Steps,
    range_query: RangeQuery<'_>,
    source: &dyn Changing,
    options: &EvalOptions<'_>,
) -> Result<Option<Evaluated>, EvalError> {
    let mut stats = EvalStats::default();
    let mut evaluate = |steps: Option<Steps>| {
        let Some(steps) = steps else {
            return Ok(Some(Vec::new()));
        };
        let times = (steps.first_ms, steps.last_ms, steps.step_ms);
        let evaluated = match eval_range(range_query.expr, source, times, options) {
            Ok(evaluated) if plain(&evaluated).is_some() => evaluated,
            Ok(_) | Err(EvalError::Execution(_) | EvalError::Limit { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        stats.samples_read += evaluated.stats.samples_read;
        stats.series_read += evaluated.stats.series_read;
        stats.peak_samples = stats.peak_samples.max(evaluated.stats.peak_samples);
        stats.peak_memory_bytes = stats.peak_memory_bytes.max(evaluated.stats.peak_memory_bytes);
        match evaluated.value {
            Value::Matrix(matrix) => Ok(Some(matrix)),
            _ => Ok(None),
        }
    };
    let Some(before) = evaluate(steps.between(i64::MIN, holds.first_ms - 1))? else {
        return Ok(None);
    };
    let after = steps.between(holds.last_ms + 1, i64::MAX);
    let Some(new) = evaluate(after)? else {
        return Ok(None);
    };
    let held = cached.at(holds, after.map_or(0, Steps::count) as usize);
    Ok(Some(Evaluated {
        value: Value::Matrix(joined(joined(before, held), new)),
        warnings: Vec::new(),
        infos: Vec::new(),
        stats,
    }))
}

/// Joins the results of a query for earlier and for later steps. Both lists are sorted by labels.
fn joined(before: Vec<MatrixSeries>, after: Vec<MatrixSeries>) -> Vec<MatrixSeries> {
    if before.is_empty() {
        return after;
    }
    let mut all = Vec::with_capacity(before.len().max(after.len()));
    let mut after = after.into_iter().peekable();
    for mut series in before {
        while let Some(new) = after.next_if(|new| new.labels < series.labels) {
            all.push(new);
        }
        if let Some(more) = after.next_if(|more| more.labels == series.labels) {
            series.timestamps_ms.extend(more.timestamps_ms);
            series.values.extend(more.values);
        }
        all.push(series);
    }
    all.extend(after);
    all
}
