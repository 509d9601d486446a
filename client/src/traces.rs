//! Reads, deletes and restores traces.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use crate::query::{RangeWindow, ReadLevel};
use crate::series::SeriesData;
use crate::series_stream::SeriesAnswer;
use quorate_proto::v1;

impl Client {
    /// The spans of the trace with this hexadecimal id, in OTLP. An unknown id fails with
    /// [`NotFound`](crate::ErrorCode::NotFound).
    pub async fn trace(&self, trace_id: &str, read: ReadLevel) -> Result<v1::GetTraceResponse, ClientError> {
        let message = |timeout| v1::GetTraceRequest {
            trace_id: trace_id.to_owned(),
            read: Some(read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.traces().get_trace(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// One page of a trace of any size. `page_token` is empty, or the `next_page_token` of the previous page.
    pub async fn trace_page(
        &self,
        trace_id: &str,
        page_token: &[u8],
        read: ReadLevel,
    ) -> Result<v1::GetTracePageResponse, ClientError> {
        let message = |timeout| v1::GetTracePageRequest {
            trace_id: trace_id.to_owned(),
            page_token: page_token.to_vec(),
            read: Some(read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.traces().get_trace_page(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// One page of the ids of all traces that match. `read` replaces the field of that name in `list`.
    pub async fn list_trace_ids(
        &self,
        list: &v1::ListTraceIdsRequest,
        read: ReadLevel,
    ) -> Result<v1::ListTraceIdsResponse, ClientError> {
        let message = |timeout| v1::ListTraceIdsRequest {
            read: Some(read.to_proto(timeout)),
            ..list.clone()
        };
        let send = async |at: Attempt, request| at.traces().list_trace_ids(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// The newest traces that match. `read` replaces the field of that name in `search`.
    pub async fn search_traces(
        &self,
        search: &v1::SearchTracesRequest,
        read: ReadLevel,
    ) -> Result<v1::SearchTracesResponse, ClientError> {
        let message = |timeout| v1::SearchTracesRequest {
            read: Some(read.to_proto(timeout)),
            ..search.clone()
        };
        let send = async |at: Attempt, request| at.traces().search_traces(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// Evaluates a TraceQL metrics query. The answer has no report of the replicas that were read.
    pub async fn trace_metrics(
        &self,
        traceql: &str,
        window: RangeWindow,
        read: ReadLevel,
    ) -> Result<SeriesAnswer, ClientError> {
        let unsigned = |ms: i64| u64::try_from(ms).unwrap_or(0);
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::QueryTraceMetricsRequest {
                traceql: traceql.to_owned(),
                start_ns: unsigned(window.start_ms).saturating_mul(1_000_000),
                end_ns: unsigned(window.end_ms).saturating_mul(1_000_000),
                step_ms: unsigned(window.step_ms),
                read: Some(read.to_proto(attempt.timeout)),
            };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.traces().query_trace_metrics(request).await;
            let reply = reply.map_err(|status| attempt.error(&status))?.into_inner();
            let series: Option<_> = reply.series.into_iter().map(SeriesData::from_proto).collect();
            Ok(SeriesAnswer {
                series: series.ok_or_else(|| ClientError::Protocol {
                    endpoint: attempt.endpoint.clone(),
                    message: "columns of unequal length".to_owned(),
                })?,
                warnings: reply.warnings,
                ..SeriesAnswer::default()
            })
        })
        .await
    }

    /// Stores those of the given spans that the tenant doesn't have yet, without counting them in span metrics.
    /// Requires the role `admin`.
    pub async fn restore_spans(
        &self,
        spans: &v1::RestoreSpansRequest,
    ) -> Result<v1::RestoreSpansResponse, ClientError> {
        let send = async |at: Attempt, request| at.traces().restore_spans(request).await;
        self.unary(AttemptLimit::WholeCall, spans.clone(), send).await
    }

    /// How the tenant's metrics from spans are computed.
    pub async fn span_metrics_settings(&self) -> Result<v1::SpanMetricsSettings, ClientError> {
        let send = async |at: Attempt, request| at.traces().get_span_metrics_settings(request).await;
        self.unary(
            AttemptLimit::WholeCall,
            v1::GetSpanMetricsSettingsRequest {},
            send,
        )
        .await
    }

    /// Changes some settings of the tenant's span metrics, and returns the complete settings. Requires the role
    /// `admin`.
    pub async fn set_span_metrics_settings(
        &self,
        change: &v1::SetSpanMetricsSettingsRequest,
    ) -> Result<v1::SpanMetricsSettings, ClientError> {
        let send = async |at: Attempt, request| at.traces().set_span_metrics_settings(request).await;
        self.unary(AttemptLimit::WholeCall, change.clone(), send).await
    }

    /// Deletes whole traces, or the spans that match a query. Requires the role `admin`, and `enable_admin_api`.
    pub async fn delete_spans(&self, deletion: &v1::DeleteSpansRequest) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.traces().delete_spans(request).await;
        self.unary(AttemptLimit::WholeCall, deletion.clone(), send)
            .await
            .map(drop)
    }
}
