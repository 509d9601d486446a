//! `quorate.v1.Traces`: reads, deletes and restores traces.

use quorate_api::ApiError;
use quorate_attribute::Attribute;
use quorate_ingest::spans::{SpanFormat, encode_protobuf};
use quorate_proto::v1::traces_server::Traces;
use quorate_proto::v1::{self, search_traces_request};
use quorate_proto::{DEFAULT_TENANT, ErrorCode, NO_BACKUP_HEADER};
use quorate_records_api::{Deletion, MAX_TRACES, Trace};
use quorate_runtime::{Clock as _, SystemClock, off_worker};
use quorate_span::{IdError, TraceId};
use quorate_traceql::{Found, MetricsQuery, Query, Search, Series, SimpleQuery, SpanSet, Step};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::{caller, flag, grant};
use super::query::QueryService;
use super::records::{MAX_RESPONSE_BYTES, bad_data, bounded, window};
use super::trace_pages::{id_page, search_position, span_position, token_after};

const DEFAULT_TRACES: usize = 20;
const MAX_SPANS_PER_SET: u32 = 100;
/// If a response has more spans than this, it is encoded off the worker thread, so that it doesn't delay other
/// connections.
const MANY_SPANS: usize = 500;

/// The service.
pub(super) struct TracesService(pub(super) Frontend);

#[tonic::async_trait]
impl Traces for TracesService {
    async fn get_trace(
        &self,
        request: Request<v1::GetTraceRequest>,
    ) -> Result<Response<v1::GetTraceResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let id = trace_id(&request.get_ref().trace_id)?;
        let trace = self.0.apis()?.traces.trace(&caller, id, read).await?;
        if trace.spans.is_empty() {
            return Err(not_found(&caller.tenant, id).into());
        }
        let is_long = trace.spans.len() > MANY_SPANS;
        Ok(Response::new(off_worker(is_long, || {
            encoded(trace, MAX_RESPONSE_BYTES)
        })))
    }

    async fn get_trace_page(
        &self,
        request: Request<v1::GetTracePageRequest>,
    ) -> Result<Response<v1::GetTracePageResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let id = trace_id(&request.get_ref().trace_id)?;
        let after = span_position(&request.get_ref().page_token)?;
        let (spans, has_more) = self.0.apis()?.traces.trace_page(&caller, id, after, read).await?;
        let last = spans.last().ok_or_else(|| not_found(&caller.tenant, id))?;
        Ok(Response::new(v1::GetTracePageResponse {
            otlp: off_worker(spans.len() > MANY_SPANS, || encode_protobuf(&spans)),
            next_page_token: if has_more { token_after(last) } else { Vec::new() },
        }))
    }

    async fn list_trace_ids(
        &self,
        request: Request<v1::ListTraceIdsRequest>,
    ) -> Result<Response<v1::ListTraceIdsResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let list = request.into_inner();
        let after = search_position(&list.page_token)?;
        let search = Search {
            query: Query::TraceQl(list.traceql),
            window: window(list.start_ns, list.end_ns)?,
            limit: MAX_TRACES,
            spans_per_set: 0,
            wants_only_ids: true,
        };
        let result = self
            .0
            .apis()?
            .traces
            .search_page(&caller, search, after, read)
            .await?;
        Ok(Response::new(id_page(result, MAX_TRACES, after)?))
    }

    async fn search_traces(
        &self,
        request: Request<v1::SearchTracesRequest>,
    ) -> Result<Response<v1::SearchTracesResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let search = search(request.into_inner())?;
        let result = self.0.apis()?.traces.search(&caller, search, read).await?;
        let response = v1::SearchTracesResponse {
            traces: result.traces.iter().map(found_message).collect(),
            inspected_traces: result.inspected_traces,
            truncated_traces: result.truncated_traces,
            searched_back_to_ns: result.searched_back_to_ns,
            outside_reach_ns: result.outside_reach_ns,
        };
        bounded(response, "traces, spans or attributes")
    }

    async fn query_trace_metrics(
        &self,
        request: Request<v1::QueryTraceMetricsRequest>,
    ) -> Result<Response<v1::QueryTraceMetricsResponse>, Status> {
        let (_inside, _, caller, read) =
            QueryService(self.0.clone()).enter(&request, request.get_ref().read)?;
        let query = metrics_query(request.into_inner())?;
        let result = self.0.apis()?.traces.metrics(&caller, query, read).await?;
        let response = v1::QueryTraceMetricsResponse {
            series: result.series.iter().map(series_message).collect(),
            warnings: result.warnings,
        };
        bounded(response, "series or steps")
    }

    async fn delete_spans(
        &self,
        request: Request<v1::DeleteSpansRequest>,
    ) -> Result<Response<v1::DeleteSpansResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let deletion = deletion(request.get_ref())?;
        self.0
            .apis()?
            .delete_spans(
                caller,
                grant(&request)?,
                deletion,
                flag(&request, NO_BACKUP_HEADER)?,
            )
            .await?;
        Ok(Response::new(v1::DeleteSpansResponse {}))
    }

    async fn get_span_metrics_settings(
        &self,
        request: Request<v1::GetSpanMetricsSettingsRequest>,
    ) -> Result<Response<v1::SpanMetricsSettings>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        Ok(Response::new(apis.traces.span_metrics_settings(&caller).await?))
    }

    async fn set_span_metrics_settings(
        &self,
        request: Request<v1::SetSpanMetricsSettingsRequest>,
    ) -> Result<Response<v1::SpanMetricsSettings>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        let record = grant(&request)?.asks(format!("change the span metrics of tenant {}", caller.tenant));
        let set = apis
            .traces
            .set_span_metrics_settings(&caller, request.into_inner(), record);
        Ok(Response::new(set.await?))
    }

    async fn restore_spans(
        &self,
        request: Request<v1::RestoreSpansRequest>,
    ) -> Result<Response<v1::RestoreSpansResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let apis = self.0.apis()?;
        let v1::RestoreSpansRequest { otlp, dry_run } = request.into_inner();
        let mut charge = self.0.metrics.span_bytes_in_flight().charge(otlp.len() as u64)?;
        let limits = apis.traces.limits(&caller.tenant);
        let max_bytes = apis.write.decode_limits(DEFAULT_TENANT).max_decompressed_bytes;
        let decoded = quorate_intake::spans::decode(SpanFormat::Protobuf, &otlp, &limits, max_bytes)?;
        charge.grow_by_held(decoded.memory_bytes)?;
        let restored = apis.traces.restore(&caller, &decoded, dry_run).await?;
        Ok(Response::new(v1::RestoreSpansResponse {
            added: restored.added,
            existing: (decoded.spans.len() as u64).saturating_sub(restored.added),
            rejected: decoded.rejected,
            truncated: decoded.truncated,
            retention_ms: restored.retention_ms,
        }))
    }
}

fn not_found(tenant: &str, id: TraceId) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("tenant {tenant} has no trace {id}"))
}

fn trace_id(text: &str) -> Result<TraceId, ApiError> {
    text.parse().map_err(|error: IdError| bad_data(error.to_string()))
}

/// Encodes a trace. If it doesn't fit into `max_bytes`, the later half of its spans is dropped until it does.
fn encoded(trace: Trace, max_bytes: usize) -> v1::GetTraceResponse {
    let mut kept = trace.spans.len();
    let mut otlp = encode_protobuf(&trace.spans);
    while otlp.len() > max_bytes {
        kept /= 2;
        otlp = encode_protobuf(&trace.spans[..kept]);
    }
    v1::GetTraceResponse {
        otlp,
        omitted_spans: trace.omitted.saturating_add((trace.spans.len() - kept) as u64),
        lacks_archive: trace.lacks_archive,
    }
}

fn search(request: v1::SearchTracesRequest) -> Result<Search, ApiError> {
    if request.spans_per_set > MAX_SPANS_PER_SET {
        return Err(bad_data(format!(
            "spans_per_set may be at most {MAX_SPANS_PER_SET}"
        )));
    }
    let query = match request.query {
        None => Query::Simple(SimpleQuery::default()),
        Some(search_traces_request::Query::Traceql(text)) => Query::TraceQl(text),
        Some(search_traces_request::Query::Conditions(span)) => Query::Simple(SimpleQuery {
            service: span.service,
            operation: span.operation,
            tags: span
                .attributes
                .into_iter()
                .map(|tag| (tag.name, tag.value))
                .collect(),
            min_duration_ns: span.min_duration_ns,
            max_duration_ns: span.max_duration_ns,
        }),
    };
    Ok(Search {
        query,
        window: window(request.start_ns, request.end_ns)?,
        limit: if request.limit == 0 {
            DEFAULT_TRACES
        } else {
            request.limit as usize
        },
        spans_per_set: request.spans_per_set as usize,
        wants_only_ids: false,
    })
}

fn metrics_query(request: v1::QueryTraceMetricsRequest) -> Result<MetricsQuery, ApiError> {
    if request.end_ns <= request.start_ns {
        return Err(bad_data("the end must be after the start"));
    }
    Ok(MetricsQuery {
        text: request.traceql,
        start_ns: request.start_ns,
        end_ns: request.end_ns,
        now_ns: u64::try_from(SystemClock.now_ms())
            .unwrap_or(0)
            .saturating_mul(1_000_000),
        step: match request.step_ms {
            0 => Step::Default,
            step_ms => Step::Nanoseconds(step_ms.saturating_mul(1_000_000)),
        },
        exemplars: 0,
    })
}

fn series_message(series: &Series) -> v1::MatrixSeries {
    let labels = series.labels.iter().map(|(name, value)| v1::Label {
        name: name.to_string(),
        value: value.to_string(),
    });
    let samples = series.samples.iter();
    let (timestamps, value_bits) = samples
        .map(|(time_ns, value)| ((time_ns / 1_000_000) as i64, value.to_bits()))
        .unzip();
    v1::MatrixSeries {
        labels: labels.collect(),
        timestamps,
        value_bits,
        histograms: Vec::new(),
    }
}

fn deletion(request: &v1::DeleteSpansRequest) -> Result<Deletion, ApiError> {
    let has_query = !request.traceql.is_empty();
    let has_window = request.start_ns.or(request.end_ns).is_some();
    if has_query && request.trace_ids.is_empty() {
        return Ok(Deletion::Matching(
            request.traceql.clone(),
            window(request.start_ns, request.end_ns)?,
        ));
    }
    if has_query || has_window {
        return Err(bad_data(
            "expected either trace ids, or a query with its time range",
        ));
    }
    let ids = request.trace_ids.iter().map(|text| trace_id(text));
    Ok(Deletion::Traces(ids.collect::<Result<_, _>>()?))
}

fn found_message(found: &Found) -> v1::FoundTrace {
    let summary = &found.summary;
    let services = summary.services.iter().map(|service| v1::FoundService {
        name: service.name.to_string(),
        spans: service.spans,
        errors: service.errors,
    });
    v1::FoundTrace {
        trace_id: summary.trace_id.to_string(),
        root_service: summary.root.as_ref().map(|(service, _)| service.to_string()),
        root_name: summary.root.as_ref().map(|(_, name)| name.to_string()),
        start_ns: summary.start_ns,
        duration_ns: summary.duration_ns,
        services: services.collect(),
        span_sets: found.span_sets.iter().map(span_set_message).collect(),
    }
}

fn span_set_message(set: &SpanSet) -> v1::FoundSpanSet {
    let spans = set.spans.iter().map(|span| v1::FoundSpan {
        span_id: span.span_id.to_string(),
        name: span.name.to_string(),
        start_ns: span.start_ns,
        duration_ns: span.duration_ns,
        attributes: as_labels(&span.attributes),
    });
    v1::FoundSpanSet {
        spans: spans.collect(),
        matched: set.matched,
        attributes: as_labels(&set.attributes),
    }
}

fn as_labels(attributes: &[Attribute]) -> Vec<v1::Label> {
    let label = |attribute: &Attribute| v1::Label {
        name: attribute.key.to_string(),
        value: attribute.value.to_string(),
    };
    attributes.iter().map(label).collect()
}

#[cfg(test)]
mod tests {
    use quorate_span::Span;

    use super::*;

    #[test]
    fn a_trace_that_is_too_large_loses_its_later_spans_and_says_so() {
        let span = Span {
            name: "x".repeat(1_000).into(),
            ..Span::default()
        };
        let trace = Trace {
            spans: vec![span; 8],
            omitted: 1,
            lacks_archive: false,
        };
        let whole = encoded(trace.clone(), usize::MAX);
        assert_eq!(encoded(trace.clone(), whole.otlp.len()), whole);
        let half = encoded(trace.clone(), whole.otlp.len() - 1);
        assert_eq!((whole.omitted_spans, half.omitted_spans), (1, 5));
        assert_eq!(half.otlp, encode_protobuf(&trace.spans[..4]));
    }
}
