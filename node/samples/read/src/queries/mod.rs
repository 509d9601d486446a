//! Serves PromQL and metadata requests. Each request is parsed, gets a session at its read level, and is evaluated on a
//! thread of its own. The response reports what was read.

mod extras;
mod raw;
mod raw_parts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use prometheus_client::registry::Registry;
use quorate_api::{
    ApiError, Caller, ExemplarParams, InstantParams, MetaParams, MetadataParams, OWN_SPANS, ParsedQuery,
    QueryApi, QueryCost, QueryResponse, RangeParams, RawParams, RawPart, RawSeries, ReadLevel, ReadOptions,
    Reserved, parsing,
};
use quorate_cluster::View;
use quorate_proto::ErrorCode;
use quorate_query::parse::DurationContext;
use quorate_query::value::{Abort, EvalError, EvalOptions, Evaluated, Value};
use quorate_query::{Features, check_height, eval_instant, eval_range};
use quorate_series::{Labels, MatchOp, Matcher, Metadata, SeriesExemplars};
use tokio::runtime::Handle;
use tracing::{Instrument as _, info_span};

use super::activity::{Activity, QueryPermit, aborted, eval_error, run_blocking};
use super::cache::{QueryCache, RangeQuery};
use super::listing::{LISTED_BYTES, Listed, Listing, Subject};
use super::memory::Purpose;
use super::reader::Reader;
use super::rounds::read_shards;
use super::session::{Level, Session};
use super::shard_pruning::shards_of;
use super::source::ClusterSource;
use super::tenant_limits::{TenantLimits, longest_range_ms};
use super::tier::{Tier, oldest_read_ms};
use super::usage::Usage;

/// Settings of queries on this node.
#[derive(Debug, Clone, Copy)]
pub struct QueryLimits {
    /// The read level of queries that don't specify one.
    pub level: ReadLevel,
    /// The staleness bound of a bounded read that doesn't specify one.
    pub max_staleness: Duration,
    /// The longest time that a query may take.
    pub timeout: Duration,
    /// The maximum number of samples that one query may hold.
    pub max_samples: u64,
    /// The maximum number of bytes that one query may hold.
    pub max_memory_bytes: u64,
    /// The maximum number of threads that evaluate one query.
    pub max_threads: u32,
    /// How far back an instant selector looks, in ms.
    pub lookback_ms: i64,
    /// The experimental features of PromQL that are enabled.
    pub features: Features,
    /// The size of the query cache in bytes; 0 disables it.
    pub cache_bytes: u64,
}

impl QueryLimits {
    /// The options for the query engine.
    pub(super) fn options(
        self,
        threads: usize,
        abort: &(dyn Fn() -> Option<Abort> + Sync),
    ) -> EvalOptions<'_> {
        EvalOptions {
            lookback_ms: self.lookback_ms,
            max_samples: self.max_samples,
            max_memory_bytes: self.max_memory_bytes,
            delayed_name_removal: self.features.delayed_name_removal,
            use_start_timestamps: self.features.use_start_timestamps,
            threads,
            abort,
            ..EvalOptions::default()
        }
    }
}

/// Serves queries. Clones share the same state.
#[derive(Clone)]
pub struct Queries {
    reader: Arc<Reader>,
    limits: QueryLimits,
    /// Whether the reads are the node's own. Such reads have a separate queue, and tenants' limits don't apply to them.
    is_internal: bool,
    activity: Activity,
    /// The record of which metrics are read, or `None` if reads don't count as uses of a metric.
    usage: Option<Arc<Usage>>,
    cores: usize,
    /// `None` if the query cache is disabled.
    cache: Option<Arc<QueryCache>>,
}

impl Queries {
    /// Creates a query service over the replicas that `reader` reaches.
    pub fn new(reader: Arc<Reader>, limits: QueryLimits) -> Queries {
        Queries {
            reader,
            limits,
            is_internal: false,
            activity: Activity::default(),
            usage: Some(Arc::default()),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            cache: (limits.cache_bytes > 0).then(|| Arc::new(QueryCache::new(limits.cache_bytes))),
        }
    }

    /// Returns a copy of the service for analyses, whose reads don't count as uses of a metric.
    pub fn unobserved(&self) -> Queries {
        Queries {
            usage: None,
            ..self.clone()
        }
    }

    /// Returns a copy of the service for the node's own reads, such as those of scraping. No client can delay them, and
    /// a tenant's limits don't apply.
    pub fn internal(&self) -> Queries {
        Queries {
            is_internal: true,
            ..self.unobserved()
        }
    }

    /// Returns the record of which metrics are read, if this service keeps one.
    pub fn usage(&self) -> Option<&Arc<Usage>> {
        self.usage.as_ref()
    }

    /// Registers the query metrics.
    pub fn register(&self, registry: &mut Registry) {
        self.activity.register(registry);
        if let Some(cache) = &self.cache {
            cache.register(registry);
        }
        self.reader.register(registry);
    }

    /// The bounds of queries.
    pub(super) fn limits(&self) -> QueryLimits {
        self.limits
    }

    /// Returns the reader of shards.
    pub(super) fn reader(&self) -> &Arc<Reader> {
        &self.reader
    }

    /// The read level that a request asks for, with its bound.
    pub(super) fn level(&self, read: ReadOptions) -> Level {
        match read.level.unwrap_or(self.limits.level) {
            ReadLevel::Linearizable => Level::Linearizable,
            ReadLevel::Bounded => Level::Bounded(
                read.max_staleness_ms
                    .map_or(self.limits.max_staleness, Duration::from_millis),
            ),
            ReadLevel::Local => Level::Local,
        }
    }

    /// Returns the caller's deadline, capped by the timeout of queries.
    pub(super) fn deadline(&self, caller: &Caller) -> Instant {
        caller.deadline.min(Instant::now() + self.limits.timeout)
    }

    fn tenant_limits(&self, tenant: &str) -> Result<TenantLimits, ApiError> {
        if self.is_internal {
            return Ok(TenantLimits::NONE);
        }
        Ok(TenantLimits::of(&*self.reader.view()?, tenant))
    }

    /// Waits for a permit among the concurrent queries of a tier. A tenant's limit applies to each tier separately.
    async fn permit(&self, tenant: &str, tier: Tier, deadline: Instant) -> Result<QueryPermit, ApiError> {
        let _waiting = self.activity.wait();
        let queues = self.reader.queues();
        let permit = async {
            let queue = match tier {
                Tier::Local if self.is_internal => {
                    return Ok(queues
                        .internal_queries
                        .acquire(tenant, Some(deadline.into()))
                        .await?);
                }
                Tier::Local => &queues.queries,
                Tier::Archive => &queues.archive_queries,
            };
            TenantLimits::slot(self.reader.views(), queue, tenant, deadline).await
        };
        let permit = permit.instrument(info_span!(target: OWN_SPANS, "wait for a slot"));
        Ok(self.activity.begin(permit.await?))
    }

    /// Returns how many threads a query that begins now may use.
    fn threads(&self, tier: Tier) -> usize {
        // Queries of the archive may be idle while they wait for the store, so they don't reduce a local query's share.
        let ignored = match tier {
            Tier::Local => self.reader.queues().archive_queries.stats().running,
            Tier::Archive => 0,
        };
        let share = self.activity.share_of(self.cores, ignored);
        share.min(self.limits.max_threads as usize)
    }

    /// Opens a session over the shards that any of the selectors can touch.
    pub(super) async fn session(
        &self,
        caller: &Caller,
        read: ReadOptions,
        selectors: &[&[Matcher]],
        deadline: Instant,
    ) -> Result<(Arc<View>, Session), ApiError> {
        let view = self.reader.view()?;
        let all: Vec<u32> = view.shards().collect();
        let mut touched = BTreeSet::new();
        for matchers in selectors {
            touched.extend(shards_of(&view.ring, &all, &caller.tenant, matchers));
            if touched.len() == all.len() {
                break;
            }
        }
        let tenant = caller.tenant.clone();
        let level = self.level(read);
        let shards = touched.into_iter().collect();
        let session = Session::begin(
            self.reader.indexes(),
            self.reader.received_bytes(),
            tenant,
            level,
            read.partial_response,
            shards,
            deadline,
        )
        .instrument(info_span!(target: OWN_SPANS, "read index"))
        .await?;
        Ok((view, session))
    }

    async fn evaluate(
        &self,
        caller: Caller,
        query: String,
        read: ReadOptions,
        times: (i64, i64, i64),
        lookback_ms: Option<i64>,
        evaluate: impl Fn(&ParsedQuery, &ClusterSource, &EvalOptions<'_>) -> Result<Evaluated, EvalError>
        + Send
        + 'static,
    ) -> Result<QueryResponse<Value>, ApiError> {
        let arrived = Instant::now();
        let features = self.limits.features;
        let query = parsing::parse(&caller.tenant, parsing::is_quick(&query), move || {
            let query = ParsedQuery::parse(query, features)
                .map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))?;
            check_height(&query.expr).map_err(eval_error)?;
            Ok(Arc::new(query))
        })
        .await?;
        let (start_ms, end_ms, step_ms) = times;
        let steps = DurationContext {
            step_ms,
            range_ms: end_ms.saturating_sub(start_ms),
        };
        // The default lookback doesn't count towards the range, so that a query whose range equals the limit is
        // allowed.
        let extra_lookback_ms = lookback_ms.map_or(0, |ms| ms.saturating_sub(self.limits.lookback_ms).max(0));
        let range_ms = || longest_range_ms(&query.expr, steps, extra_lookback_ms);
        self.tenant_limits(&caller.tenant)?.check_range(range_ms)?;
        if let Some(usage) = &self.usage {
            usage.note_expr(&caller.tenant, &query.expr);
        }
        let deadline = self.deadline(&caller);
        let oldest_ms = oldest_read_ms(&query.expr, times, lookback_ms.unwrap_or(self.limits.lookback_ms));
        let tier = self.reader.tier(oldest_ms);
        let waiting = Instant::now();
        let mut permit = self.permit(&caller.tenant, tier, deadline).await?;
        let queued = waiting.elapsed();
        let session = self.session(&caller, read, &query.expr.reads(), deadline).await;
        let (view, session) = session.map_err(|e| permit.failed(e))?;
        let memory = self
            .reader
            .memory()
            .lease_in(tier, Purpose::Query, &caller.tenant, deadline);
        let _waiting = memory.cancel_on_drop();
        let threads = self.threads(tier);
        let source = ClusterSource {
            threads,
            memory,
            reader: self.reader.clone(),
            session: Arc::new(session.reading_from(oldest_ms, tier)),
            view,
            runtime: Handle::current(),
            query: (!read.no_push_down).then(|| query.clone()),
            is_read_once: false,
        };
        let limits = self.limits;
        let span = info_span!(target: OWN_SPANS, "evaluate", db.query.text = &*query.text);
        run_blocking(permit, deadline, move |abort| {
            let _entered = span.entered();
            let options = EvalOptions {
                lookback_ms: lookback_ms.unwrap_or(limits.lookback_ms),
                ..limits.options(threads, abort)
            };
            let prepared = arrived.elapsed().saturating_sub(queued);
            let started = Instant::now();
            let evaluated =
                source.or_at_others(|| evaluate(&query, &source, &options).map_err(eval_error))?;
            source
                .memory
                .keep_for_response(evaluated.value.memory_bytes() as u64);
            let cost = QueryCost {
                queued,
                prepared,
                evaluated: started.elapsed(),
                samples: evaluated.stats.samples_read,
                peak_samples: evaluated.stats.peak_samples,
                peak_memory_bytes: evaluated.stats.peak_memory_bytes,
            };
            let text = |annotations: Vec<quorate_query::value::Annotation>| {
                annotations.iter().map(|a| a.render(&query.text)).collect()
            };
            let mut warnings: Vec<String> = text(evaluated.warnings);
            warnings.extend(source.session.warnings());
            Ok(QueryResponse {
                value: evaluated.value,
                warnings,
                infos: text(evaluated.infos),
                report: source.session.report(),
                cost,
                memory: Reserved::new(source.memory.clone()),
            })
        })
        .await
        .map_err(|error| tier.explain(error))
    }

    /// Lists `subject` for the series that match any selector, sorted and without duplicates. `items` takes the list
    /// from a shard's response, and `length` returns the size of one item in bytes.
    async fn list<T: Ord + Send + 'static>(
        &self,
        caller: Caller,
        params: MetaParams,
        subject: Subject,
        items: fn(Listed) -> Vec<T>,
        length: fn(&T) -> usize,
    ) -> Result<QueryResponse<Vec<T>>, ApiError> {
        let mut sets = parsing::parse_matches(&caller.tenant, params.matches.clone()).await?;
        if let Some(usage) = &self.usage {
            usage.note_listing(&caller.tenant, &sets);
        }
        if sets.is_empty() {
            sets.push(vec![every_series()?]);
        }
        let deadline = self.deadline(&caller);
        // A listing is always in the local tier, because the index of labels is never archived.
        let mut permit = self.permit(&caller.tenant, Tier::Local, deadline).await?;
        let selectors: Vec<&[Matcher]> = sets.iter().map(Vec::as_slice).collect();
        let session = self.session(&caller, params.read, &selectors, deadline).await;
        let (view, session) = session.map_err(|e| permit.failed(e))?;
        let reader = self.reader.clone();
        let runtime = Handle::current();
        let threads = self.threads(Tier::Local);
        let window_ms = (params.start_ms, params.end_ms);
        let limit = params.max_results.unwrap_or(usize::MAX);
        let session = Arc::new(session);
        let reads = session.clone();
        let memory = reader.memory().lease(Purpose::Query, &caller.tenant, deadline);
        let lease = memory.clone();
        let _waiting = memory.cancel_on_drop();
        let value = run_blocking(permit, deadline, move |abort| {
            let mut found = BTreeSet::new();
            let mut bytes = 0;
            for matchers in &sets {
                let listing = Listing {
                    subject: &subject,
                    matchers,
                    window_ms,
                    limit,
                };
                let shards = shards_of(&view.ring, reads.shards(), &reads.tenant, matchers);
                let read = |shard| reader.list(&reads, shard, listing);
                for of_shard in read_shards(
                    (&runtime, threads),
                    (reader.memory(), &reads),
                    shards,
                    Listed::memory_bytes,
                    read,
                ) {
                    if let Some(abort) = abort() {
                        return Err(aborted(abort, "reading labels"));
                    }
                    for item in items(of_shard?) {
                        let more = (length(&item) + LISTED_BYTES) as u64;
                        bytes += if found.insert(item) { more } else { 0 };
                    }
                    lease.grow_to(bytes)?;
                }
            }
            lease.keep_for_response(bytes);
            Ok(found.into_iter().take(limit).collect())
        })
        .await?;
        Ok(QueryResponse {
            value,
            warnings: session.warnings(),
            infos: Vec::new(),
            report: session.report(),
            cost: QueryCost::default(),
            memory: Reserved::new(memory),
        })
    }
}

impl QueryApi for Queries {
    fn instant(
        &self,
        caller: Caller,
        params: InstantParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>> {
        let InstantParams {
            query,
            time_ms,
            lookback_ms,
            read,
        } = params;
        self.evaluate(
            caller,
            query,
            read,
            (time_ms, time_ms, 0),
            lookback_ms,
            move |query, source, options| eval_instant(&query.expr, source, time_ms, options),
        )
        .boxed()
    }

    fn range(
        &self,
        caller: Caller,
        params: RangeParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>> {
        let RangeParams {
            query,
            start_ms,
            end_ms,
            step_ms,
            lookback_ms,
            read,
        } = params;
        let times = (start_ms, end_ms, step_ms);
        // Partial responses bypass the cache, because the missing shards are only known after the evaluation.
        let cache = self
            .cache
            .clone()
            .filter(|_| !read.no_cache && !read.partial_response);
        self.evaluate(
            caller,
            query,
            read,
            times,
            lookback_ms,
            move |query, source, options| {
                let Some(cache) = &cache else {
                    return eval_range(&query.expr, source, times, options);
                };
                let range_query = RangeQuery {
                    tenant: &source.session.tenant,
                    text: &query.text,
                    expr: &query.expr,
                    times,
                };
                let evaluated = cache.eval_range(range_query, source, options);
                source.reader.memory().budget().note_query_cache(cache.bytes());
                evaluated
            },
        )
        .boxed()
    }

    fn raw(
        &self,
        caller: Caller,
        params: RawParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<RawSeries>>, ApiError>> {
        if let Some(usage) = &self.usage {
            usage.note_selectors(&caller.tenant, &params.matchers);
        }
        raw::read(self, caller, params).boxed()
    }

    fn raw_stream(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>> {
        if let Some(usage) = &self.usage {
            usage.note_stream(&caller.tenant, &params.matchers);
        }
        raw::stream(self.clone(), caller, params)
    }

    fn exemplars(
        &self,
        caller: Caller,
        params: ExemplarParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<SeriesExemplars>>, ApiError>> {
        if let Some(usage) = &self.usage {
            usage.note_selectors(&caller.tenant, &params.matchers);
        }
        extras::exemplars(self, caller, params).boxed()
    }

    fn metadata(
        &self,
        caller: Caller,
        params: MetadataParams,
    ) -> BoxFuture<'_, Result<QueryResponse<BTreeMap<String, Metadata>>, ApiError>> {
        extras::metadata(self, caller, params).boxed()
    }

    fn series(
        &self,
        caller: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<Labels>>, ApiError>> {
        let length = |labels: &Labels| labels.as_bytes().len();
        self.list(caller, params, Subject::Series, |listed| listed.series, length)
            .boxed()
    }

    fn label_names(
        &self,
        caller: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>> {
        self.list(
            caller,
            params,
            Subject::LabelNames,
            |listed| listed.texts,
            String::len,
        )
        .boxed()
    }

    fn label_values(
        &self,
        caller: Caller,
        name: String,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>> {
        let subject = Subject::LabelValues(name);
        self.list(caller, params, subject, |listed| listed.texts, String::len)
            .boxed()
    }
}

fn every_series() -> Result<Matcher, ApiError> {
    Matcher::new(MatchOp::Ne, "__name__", "").map_err(|e| ApiError::new(ErrorCode::Internal, e.to_string()))
}
