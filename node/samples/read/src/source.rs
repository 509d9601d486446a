//! Gives the query engine the shards as one source.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_api::{ApiError, ParsedQuery};
use quorate_cluster::View;
use quorate_proto::ErrorCode;
use quorate_query::ast::Expr;
use quorate_query::ast::functions::FunctionSpec;
use quorate_query::eval_range;
use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::source::{
    FitRequest, Fits, Reservation, SelectRequest, SeriesCursor, Source, SourceError, cursors_bytes,
};
use quorate_query::value::{self, Abort, EvalError, EvalOptions};
use quorate_series::Matcher;
use quorate_storage::Changed;
use tokio::runtime::Handle;

use super::activity::aborted;
use super::cache::{Changing, ShardLayout};
use super::fits::{Requester, Stored};
use super::memory::{Lease, Purpose};
use super::parts::{self, PushDown};
use super::reader::Reader;
use super::rounds::{SHARDS_AT_A_TIME, read_shards};
use super::session::{Session, ShardQuery};
use super::shard_pruning::shards_of;

/// How often a query that waits for other nodes checks whether it was aborted.
const ABORT_CHECKS: Duration = Duration::from_millis(50);

/// All shards of the cluster, read for one query. Its calls block, so it is used on a thread of its own.
pub(super) struct ClusterSource {
    /// Reads shards.
    pub reader: Arc<Reader>,
    /// The query's reads.
    pub session: Arc<Session>,
    /// Ring and placement when the query began.
    pub view: Arc<View>,
    /// The query's memory.
    pub memory: Arc<Lease>,
    /// The runtime on which the blocking calls await futures.
    pub runtime: Handle,
    /// The maximum number of threads that select series at once.
    pub threads: usize,
    /// The query, if parts of it may be evaluated where the shards are.
    pub query: Option<Arc<ParsedQuery>>,
    /// See [`ShardQuery::is_read_once`].
    pub is_read_once: bool,
}

impl ClusterSource {
    /// The shards that may hold series of a selector, without those that are known to be missing.
    pub(super) fn shards_of(&self, matchers: &[Matcher]) -> Vec<u32> {
        let session = &self.session;
        let mut shards = shards_of(&self.view.ring, session.shards(), &session.tenant, matchers);
        shards.retain(|shard| !session.is_missing(*shard));
        shards
    }

    /// Runs `read`. If it fails because this node can't read the archive, runs it again on the replicas of other nodes.
    /// If that fails too, the first error is returned.
    pub(super) fn or_at_others<T>(
        &self,
        mut read: impl FnMut() -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        match read() {
            Err(error) if self.reader.turns_to_others(&self.session, &error) => read().map_err(|_| error),
            read => read,
        }
    }

    /// The series that a selector finds, shard by shard.
    pub(super) fn select_by_shard(
        &self,
        request: &SelectRequest<'_>,
    ) -> impl Iterator<Item = Result<Vec<Box<dyn SeriesCursor>>, ApiError>> {
        self.select_in(self.shards_of(request.matchers), request, None)
    }

    /// Like `select_by_shard`, but only in the given shards. For `enough_samples`, see
    /// [`ShardQuery::enough_samples`].
    pub(super) fn select_in(
        &self,
        shards: Vec<u32>,
        request: &SelectRequest<'_>,
        enough_samples: Option<u64>,
    ) -> impl Iterator<Item = Result<Vec<Box<dyn SeriesCursor>>, ApiError>> {
        let read = move |shard| {
            let query = ShardQuery {
                shard,
                matchers: request.matchers,
                start_ms: request.start_ms,
                end_ms: request.end_ms,
                needs: request.hints.needs,
                samples: true,
                enough_samples,
                is_read_once: self.is_read_once,
            };
            self.reader.read(&self.session, query)
        };
        read_shards(
            (&self.runtime, self.threads),
            (self.reader.memory(), &self.session),
            shards,
            |found: &Vec<_>| cursors_bytes(found),
            read,
        )
    }
}

impl Changing for ClusterSource {
    fn layout(&self) -> ShardLayout {
        let is_here = |shard: &u32| self.reader.reads_here(&self.view, *shard);
        let shards = self.session.shards().iter().copied();
        ShardLayout {
            ring_epoch: self.view.ring.epoch(),
            // The layout includes the shards that are evaluated on other nodes, because they affect the order of
            // floating-point additions, and therefore the result.
            apart: if self.evaluates_parts() {
                shards.filter(|shard| !is_here(shard)).collect()
            } else {
                Vec::new()
            },
        }
    }

    fn read_at(&self) -> Option<Vec<(u32, u64)>> {
        let applied = self.session.applied();
        let all = applied.keys().eq(self.session.shards());
        all.then(|| applied.into_iter().collect())
    }

    fn changed_since(&self, entries: &[(u32, u64)], window_ms: (i64, i64)) -> Option<Vec<Changed>> {
        let ask = |since: &(u32, u64)| self.reader.changed_since(&self.session, *since, window_ms);
        // A replica's error is ignored here, because the query gets the same error when it reads the samples.
        self.runtime.block_on(try_join_all(entries.iter().map(ask))).ok()
    }
}

impl Stored for ClusterSource {
    fn shards(&self, expr: &Expr) -> Vec<u32> {
        let session = &self.session;
        let of = |matchers| shards_of(&self.view.ring, session.shards(), &session.tenant, matchers);
        Vec::from_iter(expr.reads().into_iter().flat_map(of).collect::<BTreeSet<u32>>())
    }

    fn changes(&self, since: &[(u32, u64)], window_ms: (i64, i64)) -> Result<Vec<Changed>, EvalError> {
        let ask = async |since: &(u32, u64)| {
            let changed = if self.session.is_missing(since.0) {
                Ok(None)
            } else {
                self.reader
                    .changed_since(&self.session, *since, window_ms)
                    .await
                    .map(Some)
            };
            // All samples of a missing shard count as changed.
            let missing = || Changed {
                applied: 0,
                cut_ms: i64::MIN,
                stretches: vec![window_ms],
            };
            self.session
                .or_missing(since.0, changed)
                .map(|changed| changed.unwrap_or_else(missing))
        };
        let changes = self.runtime.block_on(try_join_all(since.iter().map(ask)));
        changes.map_err(|error| EvalError::Source(SourceError::new(error)))
    }

    fn applied(&self, shards: &[u32]) -> Option<Vec<(u32, u64)>> {
        let applied = self.session.applied();
        let of =
            |shard: &u32| (!self.session.is_missing(*shard)).then(|| Some((*shard, *applied.get(shard)?)))?;
        shards.iter().map(of).collect()
    }

    fn range(
        &self,
        expr: &Expr,
        times: (i64, i64, i64),
        options: &EvalOptions<'_>,
    ) -> Result<value::Evaluated, EvalError> {
        // Other nodes identify a part by its position in the text of the query, so the expression is parsed as a query
        // of its own.
        let query = self.query.as_ref().filter(|_| self.evaluates_parts());
        let query = query.and_then(|query| ParsedQuery::parse(expr.to_string(), query.features).ok());
        let source = ClusterSource {
            reader: self.reader.clone(),
            session: self.session.clone(),
            view: self.view.clone(),
            memory: self.memory.clone(),
            runtime: self.runtime.clone(),
            threads: options.threads,
            query: query.map(Arc::new),
            // Keep the history out of the block cache, where two weeks of samples would evict the blocks that
            // dashboards read. The fits are cached instead.
            is_read_once: true,
        };
        let expr = source.query.as_ref().map_or(expr, |query| &query.expr);
        eval_range(expr, &source, times, options)
    }

    fn reserve(&self, bytes: u64) -> Result<(), EvalError> {
        self.memory.reserve(bytes).map_err(EvalError::Source)
    }
}

impl Source for ClusterSource {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let mut all = Vec::new();
        let mut bytes = 0;
        for selected in self.select_by_shard(request) {
            let selected = selected.map_err(SourceError::new)?;
            // Reserve memory after each shard. The engine accounts for these series too, but only after all shards have
            // been read.
            bytes += cursors_bytes(&selected) as u64;
            self.memory.reserve(bytes)?;
            all.extend(selected);
        }
        if request.hints.needs.labels.is_none() {
            all.sort_by(|a, b| a.labels().cmp(b.labels()));
        }
        Ok(all)
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        Some(self.memory.clone())
    }

    fn fits(&self, request: &FitRequest<'_>) -> Result<Option<Fits>, EvalError> {
        let requester = Requester {
            tenant: &self.session.tenant,
            ring_epoch: self.view.ring.epoch(),
            is_rule: self.memory.purpose() == Purpose::Rule,
            deadline: self.session.deadline,
        };
        self.reader.fits().fits(self, requester, request).map(Some)
    }

    fn evaluates_parts(&self) -> bool {
        self.query.is_some() && self.reader.pushes_down(&self.view, self.session.shards())
    }

    fn keeps_targets_together(&self) -> bool {
        self.view.ring.spread() == 1
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let (session, Some(query)) = (&self.session, &self.query) else {
            return Ok(None);
        };
        let mut shards = Stored::shards(self, request.expr);
        shards.retain(|shard| !session.is_missing(*shard));
        if !self.reader.pushes_down(&self.view, &shards) {
            return Ok(None);
        }
        let evaluated = evaluate_in_shards(&self.reader, session, &shards, query, request);
        let evaluated = self.runtime.block_on(unless_aborted(request.abort, evaluated));
        let has_baseline = || query.expr.calls(FunctionSpec::has_baseline);
        match evaluated {
            // An execution error in the history of a function such as `anomaly_score` is only a gap in that history.
            // The engine can treat it as a gap only if it meets the error itself, so read the series instead of pushing
            // the part down.
            Err(error) if error.code == ErrorCode::Execution && has_baseline() => Ok(None),
            other => other.map_err(SourceError::new),
        }
    }
}

/// Awaits work on other nodes, and cancels it if the query is aborted.
async fn unless_aborted<T>(
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let mut work = std::pin::pin!(work);
    loop {
        match tokio::time::timeout(ABORT_CHECKS, &mut work).await {
            Ok(done) => return done,
            Err(_) => match abort() {
                Some(abort) => return Err(aborted(abort, "expression evaluation")),
                None => continue,
            },
        }
    }
}

/// The result of a part over a shard, or `None` if the series have to be read instead. The default, which stands for a
/// missing shard, is an empty result.
struct Evaluated(Option<PartAnswer>);

impl Default for Evaluated {
    fn default() -> Self {
        Evaluated(Some(PartAnswer::default()))
    }
}

/// Evaluates a part at each shard, and returns the responses in the order of `shards`. Returns `None` if some shard's
/// series have to be read instead.
async fn evaluate_in_shards(
    reader: &Reader,
    session: &Session,
    shards: &[u32],
    query: &Arc<ParsedQuery>,
    request: &PartRequest<'_>,
) -> Result<Option<Vec<PartAnswer>>, ApiError> {
    let memory = reader
        .memory()
        .lease_in(session.tier, Purpose::Received, &session.tenant, session.deadline);
    let part = Arc::new(PushDown::new(
        query.clone(),
        request.spec,
        parts::version(query, request),
        memory,
    ));
    let ask = async |shard: &u32| {
        let answered = reader.evaluate_part(session, *shard, &part).await;
        session.or_missing(*shard, answered.map(Evaluated))
    };
    let asked = shards.iter().map(ask);
    let mut responses = stream::iter(asked).buffered(SHARDS_AT_A_TIME);
    let mut all = Vec::with_capacity(shards.len());
    while let Some(response) = responses.try_next().await? {
        match response {
            Evaluated(Some(response)) => all.push(response),
            Evaluated(None) => return Ok(None),
        }
    }
    Ok(Some(all))
}
