//! The interface between frontends and the groups that store spans.

use std::collections::HashSet;

use quorate_api::{ApiError, Caller, Change, ReadOptions};
use quorate_attribute::{Text, Value, Window};
use quorate_ingest::spans::{DecodedSpans, SpanLimits};
use quorate_proto::ErrorCode;
use quorate_proto::v1::{SetSpanMetricsSettingsRequest, SpanMetricsSettings};
use quorate_span::{Field, Kind, Scope, Span, SpanId, TraceId};
use quorate_traceql::{MetricsQuery, MetricsResult, Search, SearchResult};
use serde::{Deserialize, Serialize};

use crate::reply::{Listed, Reply, Restored};

/// The maximum number of spans that are returned for one trace, not counting spans whose status is `error`.
pub const MAX_SPANS_OF_TRACE: usize = 10_000;
/// The maximum number of traces that a search returns.
pub const MAX_TRACES: usize = 2_000;

/// A trace as it is returned.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Trace {
    /// The spans of the trace, ordered by start and id, without duplicates. Empty if the trace is unknown.
    pub spans: Vec<Span>,
    /// The number of spans that were left out because the trace has too many.
    pub omitted: u64,
    /// Whether the archive may have more spans of the trace, but was not searched.
    pub lacks_archive: bool,
}

impl Trace {
    /// Whether there is evidence of missing spans: some were omitted, or the archive was not searched and a parent is
    /// missing.
    pub fn is_partial(&self) -> bool {
        self.omitted > 0 || (self.lacks_archive && self.lacks_parent())
    }

    fn lacks_parent(&self) -> bool {
        let ids: HashSet<SpanId> = self.spans.iter().map(|span| span.span_id).collect();
        let mut parents = self.spans.iter().filter_map(|span| span.parent_id);
        parents.any(|parent| !ids.contains(&parent))
    }
}

/// The start, id and kind of a span, by which the spans of a trace are ordered.
pub type SpanPosition = (u64, SpanId, Kind);
/// The [time](quorate_traceql::Found::time_ns) and id of a trace. A search returns traces in descending order of this
/// pair.
pub type SearchPosition = (u64, TraceId);

/// Which spans a list is made from.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Selection {
    /// The time range in which the spans start.
    pub window: Window,
    /// A TraceQL query. Its conditions on single spans narrow the selection.
    pub query: Option<String>,
}

/// Which spans are deleted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Deletion {
    /// All spans of these traces.
    Traces(Vec<TraceId>),
    /// The spans that start in the window and match one span set of TraceQL, such as `{ span.user.id = "17" }`.
    Matching(String, Window),
}

/// Stores and finds the spans of the caller's tenant. Invalid TraceQL is [`ErrorCode::BadData`], with its line and column.
pub trait TraceApi: Send + Sync {
    /// Returns the limits that apply when a tenant's requests are decoded.
    fn limits(&self, tenant: &str) -> SpanLimits;

    /// Stores spans, and counts the request under `protocol`. Returns when a majority has synced all spans. After an
    /// error, some spans may be stored. The same request can then be retried, and its spans are stored only once.
    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        request: &'a DecodedSpans,
    ) -> Reply<'a, ()>;

    /// Like [`TraceApi::store`], but stores only the spans that the tenant doesn't have. Span metrics don't count
    /// restored spans.
    fn restore<'a>(&'a self, _: &'a Caller, _: &'a DecodedSpans, _is_dry_run: bool) -> Reply<'a, Restored> {
        refused()
    }

    /// How the tenant's metrics from spans are computed.
    fn span_metrics_settings<'a>(&'a self, _: &'a Caller) -> Reply<'a, SpanMetricsSettings> {
        refused()
    }

    /// Changes some of the tenant's settings for span metrics, records who did it, and returns all of the settings.
    fn set_span_metrics_settings<'a>(
        &'a self,
        _: &'a Caller,
        _: SetSpanMetricsSettingsRequest,
        _: Change,
    ) -> Reply<'a, SpanMetricsSettings> {
        refused()
    }

    /// The trace with this id.
    fn trace<'a>(&'a self, caller: &'a Caller, id: TraceId, read: ReadOptions) -> Reply<'a, Trace>;

    /// Returns the next page of spans of a trace of any size, and whether more follow. A page takes at most 16 MiB of
    /// memory.
    fn trace_page<'a>(
        &'a self,
        _: &'a Caller,
        _: TraceId,
        _after: Option<SpanPosition>,
        _: ReadOptions,
    ) -> Reply<'a, (Vec<Span>, bool)> {
        refused()
    }

    /// Like [`TraceApi::search`], but returns the traces that follow a position. A trace is found only by its spans
    /// that start in the window.
    fn search_page<'a>(
        &'a self,
        _: &'a Caller,
        _: Search,
        _after: Option<SearchPosition>,
        _: ReadOptions,
    ) -> Reply<'a, SearchResult> {
        refused()
    }

    /// Returns the trace of each id, up to a few MiB in total. This is faster than one call of [`TraceApi::trace`] per
    /// id. An item is `None` if the trace was not read; call `trace` for it.
    fn small_traces<'a>(
        &'a self,
        _: &'a Caller,
        ids: &'a [TraceId],
        _: ReadOptions,
    ) -> Reply<'a, Vec<Option<Trace>>> {
        Box::pin(async { Ok(ids.iter().map(|_| None).collect()) })
    }

    /// The newest traces that match. A limit above [`MAX_TRACES`] is refused.
    fn search<'a>(&'a self, caller: &'a Caller, search: Search, read: ReadOptions)
    -> Reply<'a, SearchResult>;

    /// The time series of a TraceQL metrics query. It fails if it can't read all spans in time.
    fn metrics<'a>(&'a self, _: &'a Caller, _: MetricsQuery, _: ReadOptions) -> Reply<'a, MetricsResult> {
        refused()
    }

    /// The keys of attributes.
    fn keys<'a>(
        &'a self,
        caller: &'a Caller,
        spans: Selection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<(Scope, Text)>>;

    /// Returns the string, boolean and number values that occur in any of these fields.
    fn values<'a>(
        &'a self,
        caller: &'a Caller,
        fields: Vec<Field>,
        spans: Selection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Value>>;

    /// The names and kinds of a service's spans.
    fn operations<'a>(
        &'a self,
        caller: &'a Caller,
        service: String,
        window: Window,
        read: ReadOptions,
    ) -> Reply<'a, Listed<(Text, Kind)>>;

    /// Deletes the spans that are stored now, and records who did it.
    fn delete<'a>(&'a self, caller: &'a Caller, deletion: Deletion, change: Change) -> Reply<'a, ()>;
}

/// A `TraceApi` that refuses every call, for tests of frontends.
#[derive(Debug)]
pub struct NoTraces;

fn refused<T: Send + 'static>() -> Reply<'static, T> {
    Box::pin(async { Err(ApiError::new(ErrorCode::Disabled, "this node stores no spans")) })
}

impl TraceApi for NoTraces {
    fn limits(&self, _: &str) -> SpanLimits {
        SpanLimits::DEFAULT
    }

    fn store(&self, _: &'static str, _: &Caller, _: &DecodedSpans) -> Reply<'_, ()> {
        refused()
    }

    fn trace(&self, _: &Caller, _: TraceId, _: ReadOptions) -> Reply<'_, Trace> {
        refused()
    }

    fn search(&self, _: &Caller, _: Search, _: ReadOptions) -> Reply<'_, SearchResult> {
        refused()
    }

    fn keys(&self, _: &Caller, _: Selection, _: ReadOptions) -> Reply<'_, Listed<(Scope, Text)>> {
        refused()
    }

    fn values(&self, _: &Caller, _: Vec<Field>, _: Selection, _: ReadOptions) -> Reply<'_, Listed<Value>> {
        refused()
    }

    fn operations(
        &self,
        _: &Caller,
        _: String,
        _: Window,
        _: ReadOptions,
    ) -> Reply<'_, Listed<(Text, Kind)>> {
        refused()
    }

    fn delete(&self, _: &Caller, _: Deletion, _: Change) -> Reply<'_, ()> {
        refused()
    }
}
