//! Executes a request on the store of one replica. All functions here block.

use std::cell::Cell;

use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_cluster::table::Blob;
use quorate_proto::ErrorCode;
use quorate_record_groups::read_error;
use quorate_records::StoreError;
use quorate_records_api::{Listed, MAX_LISTED, MAX_SPANS_OF_TRACE, Selection};
use quorate_span::{Field, Filter, Span, TraceId};
use quorate_span_store::{Reader, SPANS, TraceLimits, encode_spans};
use quorate_traceql::{MAX_METRICS_BYTES, MetricsError, MetricsPlan, MetricsQuery, PartialMetrics};
use quorate_traceql::{Outline, Plan, Query, Source, VisitBatch, VisitTrace};

use crate::message::{ReadQuery, Response};
use crate::tags::narrowed;

/// The maximum number of spans of one trace that a search evaluates.
const MAX_SEARCHED_SPANS: usize = 100_000;
/// The spans that are read of one trace take at most this much memory.
const MAX_TRACE_BYTES: usize = 64 << 20;
/// A page of a trace takes at most this much memory, so that it fits into a response of gRPC.
pub(crate) const MAX_PAGE_BYTES: usize = 16 << 20;
/// The number of bytes of query memory that a read needs for each byte of the trace. It is more than one, because the
/// reader also holds row groups, and keeps error spans beyond the limit on spans.
const QUERY_BYTES_PER_TRACE_BYTE: u64 = 4;

pub(crate) fn plan(query: &Query) -> Result<Plan, ApiError> {
    Plan::new(query).map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string()))
}

pub(crate) fn metrics_error(error: MetricsError) -> ApiError {
    let code = match error {
        MetricsError::Query(_) | MetricsError::Steps(_) => ErrorCode::BadData,
        MetricsError::Memory | MetricsError::Series | MetricsError::Samples => ErrorCode::QueryLimit,
        MetricsError::Mismatch => ErrorCode::Internal,
    };
    ApiError::new(code, error.to_string())
}

pub(crate) fn filter_of(selection: &Selection) -> Result<Filter, ApiError> {
    match &selection.query {
        Some(query) => quorate_traceql::tag_filter(query)
            .map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string())),
        None => Ok(Filter::EVERY_RECORD),
    }
}

/// Executes a read. A trace is truncated to fit into `query_bytes`, the memory of one query. Otherwise every search
/// that came across a very large trace would fail.
pub(crate) fn execute(
    reader: quorate_records::Reader,
    query: &ReadQuery,
    query_bytes: u64,
) -> Result<Response, ApiError> {
    let trace_bytes = (query_bytes / QUERY_BYTES_PER_TRACE_BYTE).min(MAX_TRACE_BYTES as u64) as usize;
    let reader = &Reader::new(reader);
    let source = Searched { reader, trace_bytes };
    let answered = match query {
        ReadQuery::Trace(id) => reader
            .trace(*id, MAX_SPANS_OF_TRACE, trace_bytes)
            .map(|(spans, omitted)| match encode(&spans) {
                spans if reader.has_skipped_archive() => Response::LocalTrace { spans, omitted },
                spans => Response::Trace { spans, omitted },
            }),
        ReadQuery::TracePage(id, after) => reader
            .trace_page(*id, *after, MAX_SPANS_OF_TRACE, trace_bytes.min(MAX_PAGE_BYTES))
            .map(|(spans, has_more)| Response::TracePage(encode(&spans), has_more)),
        ReadQuery::SmallTraces(ids, max_bytes) => {
            small_traces(reader, ids, trace_bytes.min(*max_bytes)).map(Response::SmallTraces)
        }
        ReadQuery::Search(search) => {
            quorate_traceql::run(search, &plan(&search.query)?, &source).map(Response::Search)
        }
        ReadQuery::SearchWithReach(search) => quorate_traceql::run(search, &plan(&search.query)?, &source)
            .map(|result| {
                let reach_ns = result.outside_reach_ns;
                Response::SearchWithReach(result, reach_ns)
            }),
        ReadQuery::SearchPage(search, after) => {
            quorate_traceql::run_page(search, &plan(&search.query)?, &source, *after).map(Response::Search)
        }
        ReadQuery::Metrics(query) => aggregate(query, &source)?.map(Response::Metrics),
        ReadQuery::Keys(spans) => narrowed(reader, spans, filter_of(spans)?, trace_bytes)
            .and_then(|filter| reader.keys(&filter, spans.window, MAX_LISTED))
            .map(listed)
            .map(Response::Keys),
        ReadQuery::Values(fields, spans) => narrowed(reader, spans, filter_of(spans)?, trace_bytes)
            .and_then(|filter| reader.values(fields, &filter, spans.window, MAX_LISTED))
            .map(listed)
            .map(Response::Values),
        ReadQuery::Operations(service, window) => reader
            .operations(service, *window, MAX_LISTED)
            .map(listed)
            .map(Response::Operations),
    };
    answered.map_err(|error| read_error(&SPANS, &error))
}

/// Evaluates a metrics query on this replica. The outer error means that the query is invalid or exceeds a limit. The
/// inner error means that reading the store has failed.
fn aggregate(
    query: &MetricsQuery,
    source: &Searched<'_>,
) -> Result<Result<PartialMetrics, StoreError>, ApiError> {
    let plan = MetricsPlan::new(query).map_err(metrics_error)?;
    let is_too_large = Cell::new(false);
    let partial = quorate_traceql::aggregate(&plan, source, |bytes| {
        source.reader.note_held(bytes);
        is_too_large.set(bytes > MAX_METRICS_BYTES);
        if is_too_large.get() {
            Err(StoreError::Stopped)
        } else {
            Ok(())
        }
    });
    if is_too_large.get() {
        return Err(metrics_error(MetricsError::Memory));
    }
    Ok(partial)
}

fn encode(spans: &[Span]) -> Blob {
    Blob(encode_spans(&spans.iter().collect::<Vec<_>>()).into())
}

/// Reads traces in order, and stops at the first one that doesn't fit into `left_bytes` or has too many spans. All
/// traces are read with the same reader, so that a row group that holds several of them is decoded only once.
fn small_traces(
    reader: &Reader,
    ids: &[TraceId],
    mut left_bytes: usize,
) -> Result<Vec<(TraceId, Blob)>, StoreError> {
    reader.prefetch_traces(ids)?;
    let mut traces = Vec::new();
    for id in ids {
        let (spans, omitted) = reader.trace_with(*id, MAX_SPANS_OF_TRACE, left_bytes, None)?;
        let bytes = spans
            .iter()
            .map(|span| span.memory_bytes() + span.stream.memory_bytes());
        match left_bytes.checked_sub(bytes.sum()) {
            Some(left) if omitted == 0 => left_bytes = left,
            _ => break,
        }
        traces.push((*id, encode(&spans)));
    }
    Ok(traces)
}

fn listed<T>((entries, is_incomplete): (Vec<T>, bool)) -> Listed<T> {
    Listed {
        entries,
        is_incomplete,
    }
}

struct Searched<'a> {
    reader: &'a Reader,
    trace_bytes: usize,
}

impl Source for Searched<'_> {
    type Error = StoreError;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), StoreError>> + 'a> {
        Box::new(self.reader.candidates(filter, window))
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), StoreError> {
        self.reader
            .trace_with(id, MAX_SEARCHED_SPANS, self.trace_bytes, None)
    }

    fn is_timeout(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Stopped)
    }

    fn scan(
        &self,
        filter: &Filter,
        window: Window,
        fields: &[Field],
        visit: &mut VisitBatch<'_, StoreError>,
    ) -> Result<(), StoreError> {
        self.reader.scan(filter, window, fields, visit)
    }

    fn traces(
        &self,
        ids: &[TraceId],
        around: Window,
        only: Option<&[&str]>,
        mut visit: &mut VisitTrace<'_, StoreError>,
    ) -> Result<(), StoreError> {
        let limits = TraceLimits {
            max_spans: MAX_SEARCHED_SPANS,
            max_bytes: self.trace_bytes,
            only,
        };
        self.reader.traces(ids, around, limits, &mut visit)
    }

    fn outlines(
        &self,
        ids: &[TraceId],
        around: Window,
        filters: &[Filter],
        counts_children: bool,
        visit: &mut dyn FnMut(usize, Outline<'_>),
    ) -> Result<(), StoreError> {
        let outlines = self.reader.outlines(ids, around, filters, counts_children)?;
        for (index, times) in outlines.times.iter().enumerate() {
            if let Some(times) = *times {
                let outline = Outline {
                    times,
                    max_children: outlines.max_children[index],
                    counts: &outlines.counts[index * filters.len()..][..filters.len()],
                };
                visit(index, outline);
            }
        }
        Ok(())
    }
}
