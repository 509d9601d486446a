//! The calls that the trace APIs make to the node, independently of their formats.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use axum::extract::Request;
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use quorate_api::{ApiError, Caller, ReadOptions, ResponseBudget, ResponseCharge};
use quorate_attribute::{Text, Window};
use quorate_backend::Apis;
use quorate_http_server::admission::PAGE_HEADER;
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::query_call::{QueryCall, read_call, within};
use quorate_http_server::success::Success;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::{list_warning, search_warnings};
use quorate_records_api::{Selection, Trace};
use quorate_span::{Field, Kind, Span, TraceId, separate_shared_ids};
use quorate_traceql::{Search, SearchResult};

use super::response::Protocol;

/// The memory limit for the spans of a response with several traces. Further traces are left out.
const MAX_FETCHED_BYTES: u64 = 64 << 20;
/// How many traces of one response are read at once.
const CONCURRENT_FETCHES: usize = 4;

/// A request to a trace API.
pub(super) struct Call {
    pub(super) apis: Apis,
    pub(super) caller: Caller,
    pub(super) params: Params,
    pub(super) read: ReadOptions,
    is_of_web_ui: bool,
    budget: ResponseBudget,
}

/// Whole traces for one response.
pub(super) struct Fetched {
    pub(super) traces: Vec<(TraceId, Trace)>,
    pub(super) unknown: Vec<TraceId>,
    /// Warnings that say why some traces are missing.
    pub(super) warnings: Vec<String>,
    pub(super) charge: ResponseCharge,
}

/// Parses the request, calls `run` within the request's deadline, and converts the result to a response.
pub(super) async fn respond<R: Future<Output = Result<Success, ApiError>>>(
    app: &App,
    request: Request,
    protocol: Protocol,
    run: impl FnOnce(Call) -> R,
) -> Response {
    let gzip = body::takes_gzip(request.headers());
    let is_of_web_ui = request.headers().contains_key(PAGE_HEADER);
    let outcome = async {
        let (QueryCall { apis, caller, params }, timeout) = read_call(app, request).await?;
        let deadline = caller.deadline;
        let call = Call {
            read: params.read_options()?,
            budget: app.metrics.responses().clone(),
            is_of_web_ui,
            apis,
            caller,
            params,
        };
        within(deadline, timeout, run(call)).await
    };
    match outcome.await {
        Ok(success) => success.respond(gzip),
        Err(error) => protocol.failure(&error),
    }
}

impl Call {
    /// Returns the warnings to put in a response body of Tempo's API. Only the web UI gets them there, because Grafana
    /// refuses a response with a field that Tempo doesn't have.
    pub(super) fn tempo_body_warnings<'a>(&self, warnings: &'a [String]) -> &'a [String] {
        if self.is_of_web_ui { warnings } else { &[] }
    }

    /// Gives separate ids to client and server spans that share one, so that the trace forms a tree. This is skipped if
    /// one of Jaeger's parameters asks for the raw trace.
    fn adjusted(&self, mut trace: Trace) -> Result<Trace, ApiError> {
        for name in [
            "raw",
            "raw_traces",
            "rawTraces",
            "query.raw_traces",
            "query.rawTraces",
        ] {
            if self.params.flag(name)? == Some(true) {
                return Ok(trace);
            }
        }
        separate_shared_ids(&mut trace.spans);
        Ok(trace)
    }

    /// Returns one trace, and the charge for its memory. An unknown trace is returned as empty.
    pub(super) async fn trace(&self, id: TraceId) -> Result<(Trace, ResponseCharge), ApiError> {
        let trace = self.adjusted(self.apis.traces.trace(&self.caller, id, self.read).await?)?;
        let charge = self
            .budget
            .charge(&self.caller.tenant, charged_bytes(&trace.spans))?;
        Ok((trace, charge))
    }

    /// Reads these traces in the given order. Stops with a warning at the trace that exceeds `MAX_FETCHED_BYTES`, but
    /// always includes the first trace that is found.
    pub(super) async fn traces(&self, ids: Vec<TraceId>) -> Result<Fetched, ApiError> {
        let mut fetched = Fetched {
            traces: Vec::new(),
            unknown: Vec::new(),
            warnings: Vec::new(),
            charge: self.budget.charge(&self.caller.tenant, 0)?,
        };
        let wanted = ids.len();
        let mut total_bytes = 0;
        // Read a single trace with `trace` instead of `small_traces`, because only `trace` searches the archive for a
        // missing parent span.
        let small = if wanted == 1 {
            vec![None]
        } else {
            let traces = &self.apis.traces;
            traces.small_traces(&self.caller, &ids, self.read).await?
        };
        let fetch = |(id, small): (TraceId, Option<Trace>)| async move {
            match small {
                Some(trace) => (id, Ok(trace)),
                None => (id, self.apis.traces.trace(&self.caller, id, self.read).await),
            }
        };
        let mut replies = stream::iter(ids.into_iter().zip(small))
            .map(fetch)
            .buffered(CONCURRENT_FETCHES);
        while let Some((id, trace)) = replies.next().await {
            let trace = self.adjusted(trace?)?;
            if trace.spans.is_empty() {
                fetched.unknown.push(id);
                continue;
            }
            let bytes = charged_bytes(&trace.spans);
            total_bytes += bytes;
            if total_bytes > MAX_FETCHED_BYTES && !fetched.traces.is_empty() {
                fetched.warnings.push(format!(
                    "only {} of {wanted} traces are returned, because a response holds at most {} MiB of spans",
                    fetched.traces.len(),
                    MAX_FETCHED_BYTES >> 20
                ));
                break;
            }
            fetched.charge.grow(bytes)?;
            fetched.traces.push((id, trace));
        }
        Ok(fetched)
    }

    pub(super) async fn search(&self, search: Search) -> Result<SearchResult, ApiError> {
        self.apis.traces.search(&self.caller, search, self.read).await
    }

    /// Encodes a large response as JSON. Its memory is charged to the tenant until it is sent.
    pub(super) fn charged_json(&self, body: &impl serde::Serialize) -> Result<Success, ApiError> {
        Success::charged_json(body, self.budget.charge(&self.caller.tenant, 0)?)
    }

    /// The whole traces that a search finds.
    pub(super) async fn search_whole(&self, search: Search) -> Result<Fetched, ApiError> {
        // A search may use all the time that it gets, so a quarter is kept for reading the traces.
        let mut caller = self.caller.clone();
        caller.deadline -= caller.deadline.saturating_duration_since(Instant::now()) / 4;
        let search = Search {
            wants_only_ids: true,
            ..search
        };
        let found = self.apis.traces.search(&caller, search, self.read).await?;
        let ids = found.traces.iter().map(|found| found.summary.trace_id);
        let mut fetched = self.traces(ids.collect()).await?;
        // Don't report unknown traces. They were deleted or have expired since the search.
        fetched.unknown.clear();
        fetched.warnings.extend(search_warnings(&found));
        Ok(fetched)
    }

    /// Returns the names of all services, and a warning if the list is incomplete.
    pub(super) async fn services(&self) -> Result<(Vec<String>, Option<String>), ApiError> {
        let all = Selection {
            window: Window::ALL,
            query: None,
        };
        let traces = &self.apis.traces;
        let listed = traces
            .values(&self.caller, vec![Field::Service], all, self.read)
            .await?;
        let names = listed.entries.iter().map(ToString::to_string).collect();
        Ok((names, list_warning(&listed)))
    }

    /// Returns the operations of a service, and a warning if the list is incomplete. `kind` is the name of the request
    /// parameter that may restrict the operations to one span kind.
    pub(super) async fn operations(
        &self,
        service: &str,
        kind: &str,
    ) -> Result<(Vec<(Text, Kind)>, Option<String>), ApiError> {
        let parse = |text| {
            let expected = "expected server, client, producer, consumer, internal or unspecified";
            Kind::from_name(text).ok_or_else(|| invalid(kind, &format!("{expected}, found {text:?}")))
        };
        let wanted = self.params.get(kind).map(parse).transpose()?;
        let traces = &self.apis.traces;
        let mut listed = traces
            .operations(&self.caller, service.to_owned(), Window::ALL, self.read)
            .await?;
        listed
            .entries
            .retain(|(_, kind)| wanted.is_none_or(|wanted| wanted == *kind));
        let warning = list_warning(&listed);
        Ok((listed.entries, warning))
    }
}

/// Estimates the memory of spans.
fn charged_bytes(spans: &[Span]) -> u64 {
    let mut streams = HashSet::new();
    let bytes = spans.iter().map(|span| {
        if streams.insert(Arc::as_ptr(&span.stream)) {
            span.memory_bytes() + span.stream.memory_bytes()
        } else {
            span.memory_bytes()
        }
    });
    bytes.sum::<usize>() as u64
}

pub(super) fn not_found(id: TraceId) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("trace not found: {id}"))
}
