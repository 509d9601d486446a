//! The implementation of `TraceApi`, which frontends call.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::limits::{MAX_SPAN_ATTRIBUTE_BYTES, MAX_SPAN_ATTRIBUTES, SPAN_RETENTION};
use quorate_api::{ApiError, Caller, Change, ReadOptions, WriteApi};
use quorate_attribute::{Text, Value, Window};
use quorate_cluster::groups::GroupHandler;
use quorate_cluster::level;
use quorate_cluster::table::Blob;
use quorate_ingest::spans::{DecodedSpans, SpanLimits};
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{SetSpanMetricsSettingsRequest, SpanMetricsSettings};
use quorate_record_groups::{NodeLogs, NodeServices, Purpose, RecordGroups, blocking, mismatch, replies};
use quorate_records_api::{
    Deletion, Listed, MAX_TRACES, Reply, Restored, SearchPosition, Selection, SpanPosition, Trace, TraceApi,
};
use quorate_span::{Field, Kind, Scope, Span, TraceId};
use quorate_traceql::{MetricsPlan, MetricsQuery, MetricsResult, PartialMetrics, Search, SearchResult};

use crate::execute::{filter_of, metrics_error, plan};
use crate::message::{ReadQuery, Response};
use crate::metrics::TraceMetrics;
use crate::node::Node;
use crate::read::{decode_trace, order_values};
use crate::span_metrics;
use crate::straddling::{Extent, join, join_pages};

/// The traces of the cluster, as one node serves them.
pub struct Traces {
    pub(crate) node: Arc<Node>,
}

impl Traces {
    /// Creates the service and registers its metrics. `write` stores the metrics from spans. The node has to run
    /// [`Traces::maintain`] and [`Traces::compute_metrics`].
    pub fn new(services: NodeServices, write: Arc<dyn WriteApi>, metrics: &Metrics) -> Traces {
        let node = Arc::new(Node {
            write,
            metrics: TraceMetrics::new(metrics),
            groups: Arc::new(RecordGroups::new(services, metrics)),
        });
        Traces { node }
    }

    /// Serves the requests of other nodes.
    pub fn handler(&self) -> Arc<dyn GroupHandler> {
        self.node.groups.clone()
    }

    /// Flushes, compacts, expires and erases spans. It never returns.
    pub fn maintain(&self, logs: NodeLogs) -> BoxFuture<'static, ()> {
        self.node.groups.maintain(logs)
    }

    /// Computes metrics from the spans of the groups that this node leads. It never returns.
    pub fn compute_metrics(&self) -> BoxFuture<'static, ()> {
        span_metrics::run(self.node.clone()).boxed()
    }

    /// Sends a query for a page. Fails if the cluster's format level is too low, because some nodes might then not know
    /// such queries.
    async fn read_page(
        &self,
        caller: &Caller,
        query: ReadQuery,
        read: ReadOptions,
    ) -> Result<Vec<Response>, ApiError> {
        let documents = &self.node.groups.services().documents;
        documents.require_level(level::TRACE_PAGES, "exporting traces")?;
        self.node.read_groups(caller, query, read).await
    }
}

impl TraceApi for Traces {
    fn limits(&self, tenant: &str) -> SpanLimits {
        // The limits don't matter without a view of the cluster, because the write is then refused anyway.
        self.node
            .groups
            .services()
            .view
            .get()
            .map_or(SpanLimits::DEFAULT, |view| SpanLimits {
                attribute_bytes: view.limit(&MAX_SPAN_ATTRIBUTE_BYTES, tenant) as usize,
                attributes: view.limit(&MAX_SPAN_ATTRIBUTES, tenant) as usize,
            })
    }

    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        request: &'a DecodedSpans,
    ) -> Reply<'a, ()> {
        Box::pin(async move {
            self.node
                .groups
                .store(caller, &request.spans, request.memory_bytes, 0)
                .await?;
            // Only successful requests are counted, because a failed one is sent again.
            let metrics = &self.node.metrics;
            let labels = [("protocol", protocol)];
            metrics
                .accepted
                .get_or_create(&labels)
                .inc_by(request.spans.len() as u64);
            metrics.rejected.get_or_create(&labels).inc_by(request.rejected);
            metrics.truncated.get_or_create(&labels).inc_by(request.truncated);
            Ok(())
        })
    }

    fn restore<'a>(
        &'a self,
        caller: &'a Caller,
        request: &'a DecodedSpans,
        is_dry_run: bool,
    ) -> Reply<'a, Restored> {
        Box::pin(async move {
            let view = self.node.groups.services().view.known()?;
            Ok(Restored {
                added: self
                    .node
                    .groups
                    .restore(caller, &request.spans, Purpose::of_restore(is_dry_run))
                    .await?,
                retention_ms: view.limit(&SPAN_RETENTION, &caller.tenant),
            })
        })
    }

    fn span_metrics_settings<'a>(&'a self, caller: &'a Caller) -> Reply<'a, SpanMetricsSettings> {
        span_metrics::settings::get(&self.node.groups.services().documents, caller).boxed()
    }

    fn set_span_metrics_settings<'a>(
        &'a self,
        caller: &'a Caller,
        request: SetSpanMetricsSettingsRequest,
        record: Change,
    ) -> Reply<'a, SpanMetricsSettings> {
        span_metrics::settings::set(&self.node.groups.services().documents, caller, request, record).boxed()
    }

    fn trace<'a>(&'a self, caller: &'a Caller, id: TraceId, read: ReadOptions) -> Reply<'a, Trace> {
        Box::pin(async move { Ok(join(self.node.parts(caller, id, read).await?)) })
    }

    fn trace_page<'a>(
        &'a self,
        caller: &'a Caller,
        id: TraceId,
        after: Option<SpanPosition>,
        read: ReadOptions,
    ) -> Reply<'a, (Vec<Span>, bool)> {
        Box::pin(async move {
            let page = |response| match response {
                Response::TracePage(Blob(spans), has_more) => Ok((decode_trace(&spans, 0)?.spans, has_more)),
                _ => Err(mismatch()),
            };
            let responses = self
                .read_page(caller, ReadQuery::TracePage(id, after), read)
                .await?;
            Ok(join_pages(
                responses.into_iter().map(page).collect::<Result<_, _>>()?,
            ))
        })
    }

    fn search_page<'a>(
        &'a self,
        caller: &'a Caller,
        search: Search,
        after: Option<SearchPosition>,
        read: ReadOptions,
    ) -> Reply<'a, SearchResult> {
        Box::pin(async move {
            plan(&search.query)?;
            let query = ReadQuery::SearchPage(search.clone(), after);
            let responses = self.read_page(caller, query, read).await?;
            let results = replies!(responses, Response::Search);
            self.node
                .merge_results(caller, (&search, Extent::Page(after)), results, read)
                .await
        })
    }

    fn small_traces<'a>(
        &'a self,
        caller: &'a Caller,
        ids: &'a [TraceId],
        read: ReadOptions,
    ) -> Reply<'a, Vec<Option<Trace>>> {
        Box::pin(async move {
            let mut found = self.node.small_parts(caller, ids, read).await?;
            let whole = |parts: Vec<Blob>| {
                let parts = parts.iter().map(|Blob(spans)| decode_trace(spans, 0));
                parts.collect::<Result<_, _>>().map(join)
            };
            let decode = |id| found.remove(id).map(whole).transpose();
            ids.iter().map(decode).collect()
        })
    }

    fn search<'a>(
        &'a self,
        caller: &'a Caller,
        search: Search,
        read: ReadOptions,
    ) -> Reply<'a, SearchResult> {
        Box::pin(async move {
            let limit = search.limit;
            if limit > MAX_TRACES {
                let what = format!("a search returns at most {MAX_TRACES} traces, and the limit is {limit}");
                return Err(ApiError::new(ErrorCode::BadData, what));
            }
            // Validate the query here, so that a mistake is reported even while there are no groups to ask.
            plan(&search.query)?;
            let query = if self.node.groups.services().view.known()?.level >= level::TRACE_PAGES {
                ReadQuery::SearchWithReach(search.clone())
            } else {
                ReadQuery::Search(search.clone())
            };
            let result = |response| match response {
                Response::Search(result) => Ok(result),
                Response::SearchWithReach(result, outside_reach_ns) => Ok(SearchResult {
                    outside_reach_ns,
                    ..result
                }),
                _ => Err(mismatch()),
            };
            let responses = self.node.read_groups(caller, query, read).await?;
            let results = responses.into_iter().map(result).collect::<Result<_, _>>()?;
            self.node
                .merge_results(caller, (&search, Extent::Whole), results, read)
                .await
        })
    }

    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        query: MetricsQuery,
        read: ReadOptions,
    ) -> Reply<'a, MetricsResult> {
        Box::pin(async move {
            let plan = MetricsPlan::new(&query).map_err(metrics_error)?;
            let services = self.node.groups.services();
            services
                .documents
                .require_level(level::TRACEQL_METRICS, "a TraceQL metrics query")?;
            let responses = self
                .node
                .read_groups(caller, ReadQuery::Metrics(query), read)
                .await?;
            let partials: Vec<PartialMetrics> = replies!(responses, Response::Metrics);
            let lease = services
                .query_memory
                .lease_for_part(&caller.tenant, caller.deadline);
            let _ends_wait_when_dropped = lease.cancel_on_drop();
            blocking(move || {
                lease.grow_to(quorate_traceql::finishing_bytes(&plan, &partials) as u64)?;
                quorate_traceql::finish(&plan, partials).map_err(metrics_error)
            })
            .await?
        })
    }

    fn keys<'a>(
        &'a self,
        caller: &'a Caller,
        spans: Selection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<(Scope, Text)>> {
        Box::pin(async move {
            filter_of(&spans)?;
            let responses = self
                .node
                .read_groups(caller, ReadQuery::Keys(spans), read)
                .await?;
            Ok(Listed::merge(replies!(responses, Response::Keys), Ord::cmp))
        })
    }

    fn values<'a>(
        &'a self,
        caller: &'a Caller,
        fields: Vec<Field>,
        spans: Selection,
        read: ReadOptions,
    ) -> Reply<'a, Listed<Value>> {
        Box::pin(async move {
            filter_of(&spans)?;
            let responses = self
                .node
                .read_groups(caller, ReadQuery::Values(fields, spans), read)
                .await?;
            Ok(Listed::merge(replies!(responses, Response::Values), order_values))
        })
    }

    fn operations<'a>(
        &'a self,
        caller: &'a Caller,
        service: String,
        window: Window,
        read: ReadOptions,
    ) -> Reply<'a, Listed<(Text, Kind)>> {
        Box::pin(async move {
            let responses = self
                .node
                .read_groups(caller, ReadQuery::Operations(service, window), read)
                .await?;
            Ok(Listed::merge(replies!(responses, Response::Operations), Ord::cmp))
        })
    }

    fn delete<'a>(&'a self, caller: &'a Caller, deletion: Deletion, change: Change) -> Reply<'a, ()> {
        self.node.groups.delete(caller, deletion, change).boxed()
    }
}
