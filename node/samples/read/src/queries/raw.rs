//! Reads raw samples for remote read, federation and gRPC, either as one response or as a stream of parts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use quorate_api::{
    ApiError, Caller, QueryCost, QueryResponse, RawParams, RawPart, RawScope, RawSeries, ReadOptions,
    Reserved, SAMPLES_PER_PART,
};
use quorate_proto::ErrorCode;
use quorate_query::SourceError;
use quorate_query::source::{SampleColumns, SelectHints, SelectRequest, SeriesCursor, cursors_bytes};
use quorate_query::value::{Abort, EvalError};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_series::{Labels, Matcher, Needs};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::Queries;
use super::raw_parts::PartSender;
use crate::activity::{QueryPermit, aborted, eval_error, run_blocking};
use crate::columns::samples_bytes;
use crate::memory::Purpose;
use crate::source::ClusterSource;

/// The maximum number of parts of a stream that are buffered for a slow client.
const PARTS_AHEAD: usize = 4;

/// Reads the series that any set of matchers selects, within the limits of a query.
pub(super) async fn read(
    queries: &Queries,
    caller: Caller,
    params: RawParams,
) -> Result<QueryResponse<Vec<RawSeries>>, ApiError> {
    let (permit, deadline, source) = begin(queries, &caller, &params).await?;
    let limits = queries.limits();
    let _waiting = source.memory.cancel_on_drop();
    run_blocking(permit, deadline, move |abort| {
        let mut room = Room {
            samples: limits.max_samples,
            bytes: limits.max_memory_bytes,
        };
        let mut found: BTreeMap<Labels, SampleColumns> = BTreeMap::new();
        each_series(&source, &params, abort, |RawSeries { labels, samples }| {
            if samples.is_empty() || found.contains_key(&labels) {
                return Ok(());
            }
            room.take(&labels, &samples)?;
            source.memory.grow_to(limits.max_memory_bytes - room.bytes)?;
            found.insert(labels, samples);
            Ok(())
        })?;
        source
            .memory
            .keep_for_response(limits.max_memory_bytes - room.bytes);
        let series = found
            .into_iter()
            .map(|(labels, samples)| RawSeries { labels, samples });
        Ok(QueryResponse {
            value: series.collect(),
            warnings: Vec::new(),
            infos: Vec::new(),
            report: source.session.report(),
            cost: QueryCost::default(),
            memory: Reserved::new(source.memory.clone()),
        })
    })
    .await
}

/// Like `read`, but streams the series in parts, as fast as the client takes them.
pub(super) fn stream(
    queries: Queries,
    caller: Caller,
    params: RawParams,
) -> BoxStream<'static, Result<RawPart, ApiError>> {
    let (out, parts) = mpsc::channel(PARTS_AHEAD);
    tokio::spawn(async move {
        tokio::select! {
            // The client has disconnected. Leaving the `select!` drops the future of `read_parts`, which stops the
            // thread that reads.
            () = out.closed() => {}
            last = read_parts(&queries, caller, params, out.clone()) => {
                // An error is ignored, because it only means that the client has disconnected.
                let _ = out.send(last).await;
            }
        }
    });
    ReceiverStream::new(parts).boxed()
}

/// Sends all parts but the last, which is returned.
async fn read_parts(
    queries: &Queries,
    caller: Caller,
    params: RawParams,
    out: mpsc::Sender<Result<RawPart, ApiError>>,
) -> Result<RawPart, ApiError> {
    let (permit, deadline, source) = begin(queries, &caller, &params).await?;
    let _waiting = source.memory.cancel_on_drop();
    run_blocking(permit, deadline, move |abort| {
        let mut parts = PartSender::new(out, source.runtime.clone(), deadline);
        each_series(&source, &params, abort, |series| parts.push(series))?;
        Ok(parts.last(source.session.report()))
    })
    .await
}

/// Waits for a permit, and opens a session that allows no partial response.
async fn begin(
    queries: &Queries,
    caller: &Caller,
    params: &RawParams,
) -> Result<(QueryPermit, Instant, ClusterSource), ApiError> {
    // For the limit on the range, the end is capped at the current time, because a read without an end asks for
    // everything until now.
    let range_ms = || {
        params
            .end_ms
            .min(SystemClock.now_ms())
            .saturating_sub(params.start_ms)
    };
    queries.tenant_limits(&caller.tenant)?.check_range(range_ms)?;
    let deadline = queries.deadline(caller);
    let tier = queries.reader().tier(params.start_ms);
    let mut permit = queries.permit(&caller.tenant, tier, deadline).await?;
    let sets: Vec<&[Matcher]> = params.matchers.iter().map(Vec::as_slice).collect();
    let read = ReadOptions {
        partial_response: false,
        ..params.read
    };
    let session = queries.session(caller, read, &sets, deadline).await;
    let (view, session) = session.map_err(|e| permit.failed(e))?;
    let source = ClusterSource {
        reader: queries.reader().clone(),
        memory: queries
            .reader()
            .memory()
            .lease_in(tier, Purpose::Query, &caller.tenant, deadline),
        session: Arc::new(session.reading_from(params.start_ms, tier)),
        view,
        runtime: Handle::current(),
        threads: 1,
        query: None,
        is_read_once: false,
    };
    Ok((permit, deadline, source))
}

/// Reads the series that any set of matchers selects, shard by shard, and passes each series to `take` once. With
/// `RawScope::FirstPart`, stops after the shard that yields enough samples for one part.
fn each_series(
    source: &ClusterSource,
    params: &RawParams,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    mut take: impl FnMut(RawSeries) -> Result<(), ApiError>,
) -> Result<(), ApiError> {
    let enough_samples = (params.scope == RawScope::FirstPart).then_some(SAMPLES_PER_PART as u64);
    let needs = Needs {
        newest_only: params.scope == RawScope::NewestSamples,
        ..Needs::default()
    };
    let mut taken_samples = 0;
    for (at, matchers) in params.matchers.iter().enumerate() {
        let request = SelectRequest {
            start_ms: params.start_ms,
            end_ms: params.end_ms,
            matchers,
            hints: SelectHints {
                needs,
                ..SelectHints::default()
            },
        };
        let shards = source.shards_of(matchers);
        let selected = source.select_in(shards.clone(), &request, enough_samples);
        for (shard, cursors) in shards.iter().zip(selected) {
            let mut read = ShardRead {
                source,
                abort,
                earlier: &params.matchers[..at],
                left: BTreeSet::new(),
            };
            let mut first = Some(cursors?);
            source.or_at_others(|| {
                let cursors = match first.take() {
                    Some(cursors) => cursors,
                    None => select_again(source, *shard, &request, &read.left)?,
                };
                read.each_series(cursors, &mut |series: RawSeries| {
                    taken_samples += series.samples.len() as u64;
                    take(series)
                })
            })?;
            if enough_samples.is_some_and(|enough| taken_samples >= enough) {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The state of reading the series that one set of matchers selects in one shard.
struct ShardRead<'a> {
    source: &'a ClusterSource,
    abort: &'a (dyn Fn() -> Option<Abort> + Sync),
    /// The sets of matchers whose series were read before.
    earlier: &'a [Vec<Matcher>],
    /// The series that are still to be read, after a failure.
    left: BTreeSet<Labels>,
}

impl ShardRead<'_> {
    fn each_series(
        &mut self,
        cursors: Vec<Box<dyn SeriesCursor>>,
        take: &mut impl FnMut(RawSeries) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        self.source.memory.grow_to(cursors_bytes(&cursors) as u64)?;
        let mut cursors = cursors.into_iter();
        while let Some(mut cursor) = cursors.next() {
            if let Some(abort) = (self.abort)() {
                return Err(aborted(abort, "reading samples"));
            }
            let labels = cursor.labels().clone();
            if self.earlier.iter().any(|set| selects(set, &labels)) {
                continue;
            }
            let mut samples = SampleColumns::new();
            if let Err(error) = cursor.samples(&mut samples) {
                self.left.insert(labels);
                self.left.extend(cursors.map(|cursor| cursor.labels().clone()));
                return Err(source_error(error));
            }
            take(RawSeries { labels, samples })?;
        }
        Ok(())
    }
}

/// Runs `request` on a shard again, and returns only the `wanted` series.
fn select_again(
    source: &ClusterSource,
    shard: u32,
    request: &SelectRequest<'_>,
    wanted: &BTreeSet<Labels>,
) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
    let mut cursors = Vec::new();
    for found in source.select_in(vec![shard], request, None) {
        cursors.extend(found?);
    }
    cursors.retain(|cursor| wanted.contains(cursor.labels()));
    Ok(cursors)
}

fn selects(matchers: &[Matcher], labels: &Labels) -> bool {
    let holds = |matcher: &Matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default());
    matchers.iter().all(holds)
}

/// What is left of the query's limits.
struct Room {
    samples: u64,
    bytes: u64,
}

impl Room {
    fn take(&mut self, labels: &Labels, samples: &SampleColumns) -> Result<(), ApiError> {
        let exceeded = |limit: &str| {
            let message =
                format!("the selected series hold more than one query may read ({limit}); ask for less");
            ApiError::new(ErrorCode::QueryLimit, message)
        };
        let count = samples.len() as u64;
        self.samples = self
            .samples
            .checked_sub(count)
            .ok_or_else(|| exceeded("read.max_samples"))?;
        self.bytes = self
            .bytes
            .checked_sub((samples_bytes(samples) + labels.as_bytes().len()) as u64)
            .ok_or_else(|| exceeded("read.max_memory_bytes_per_query"))?;
        Ok(())
    }
}

fn source_error(error: SourceError) -> ApiError {
    eval_error(EvalError::Source(error))
}

#[cfg(test)]
mod tests {
    use quorate_series::MatchOp;

    use super::*;

    #[test]
    fn a_series_is_selected_when_all_matchers_hold() {
        let labels = Labels::from_pairs([("__name__", "up"), ("job", "node")]).unwrap();
        let matcher = |op, name, value| Matcher::new(op, name, value).unwrap();
        let named = matcher(MatchOp::Eq, "__name__", "up");
        let absent = matcher(MatchOp::Eq, "zone", "");
        let other = matcher(MatchOp::Nre, "job", "n.*");
        assert!(selects(&[named.clone(), absent], &labels));
        assert!(!selects(&[named, other], &labels));
    }
}
