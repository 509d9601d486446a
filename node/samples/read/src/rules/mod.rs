//! Evaluates the queries of many rules on one thread, with one read index per shard. The rules share the read indexes
//! because asking the leaders costs far more than evaluating a typical rule.
//!
//! A call to another node is just as costly. So if some shards are remote, `plan` finds the parts of many rules, and
//! `fetch` gets their results with one call per shard, before the rules are evaluated.

mod fetch;
mod plan;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{
    ApiError, Caller, ParsedQuery, ReadLevel, ReadOptions, RuleQueries, RuleQuery, RuleQueryResult,
};
use quorate_cluster::View;
use quorate_proto::ErrorCode;
use quorate_query::ast::Expr;
use quorate_query::value::{Abort, Value};
use quorate_query::{Features, eval_instant};
use tokio::runtime::Handle;

use self::fetch::Fetcher;
use self::plan::{MAX_RULES, Plan, Planner};
use super::activity::{eval_error, until};
use super::fetched::Fetched;
use super::fits::{self, Stored as _};
use super::memory::Purpose;
use super::queries::{Queries, QueryLimits};
use super::reader::Reader;
use super::session::Session;
use super::source::ClusterSource;
use super::tier::{Tier, oldest_read_ms};

/// The timeout for getting the read indexes from the leaders, including any elections.
const READ_INDEX_WITHIN: Duration = Duration::from_secs(5);
/// How long the rules of a group may continue to fit series after their timeout, for example after a failover. Fitting
/// two weeks of 100,000 series takes about two minutes on a slow core.
const FIT_WITHIN: Duration = Duration::from_secs(300);
/// How long the planning of a batch may take. Planning reads no series, so only a subquery with very many steps comes
/// close to this limit.
const PLAN_WITHIN: Duration = Duration::from_millis(250);

impl RuleQueries for Queries {
    fn features(&self) -> Features {
        self.limits().features
    }

    fn has_archive(&self) -> bool {
        self.reader().archived_until_ms().is_some()
    }

    fn reads_archive(&self, query: &ParsedQuery, time_ms: i64) -> bool {
        self.reader().tier(oldest_ms(query, time_ms, self.limits())) == Tier::Archive
    }

    fn evaluate_all(
        &self,
        tenant: Arc<str>,
        queries: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleQueryResult>, ApiError>> {
        async move {
            let deadline = Instant::now() + READ_INDEX_WITHIN;
            // Rules ignore the read level of users' queries, so that no alert fires or resolves on stale data.
            let read = ReadOptions {
                level: Some(ReadLevel::Linearizable),
                ..ReadOptions::default()
            };
            if let Some(usage) = self.usage() {
                for rule in &queries {
                    usage.note_expr(&tenant, &rule.query.expr);
                }
            }
            let selectors: Vec<_> = queries.iter().flat_map(|rule| rule.query.expr.reads()).collect();
            let caller = Caller { tenant, deadline };
            let (view, session) = self.session(&caller, read, &selectors, deadline).await?;
            let reader = self.reader().clone();
            let limits = self.limits();
            let runtime = Handle::current();
            let longest: Duration = queries.iter().map(|rule| timeout(rule, limits)).sum();
            until(deadline + longest + FIT_WITHIN, move |abort| {
                let evaluation = Evaluation {
                    reader,
                    view,
                    session,
                    runtime,
                    limits,
                    fit_until: Instant::now() + FIT_WITHIN,
                    abort,
                };
                evaluation.all(&queries)
            })
            .await
        }
        .boxed()
    }
}

/// The state that the rules of one call of `evaluate_all` share. Its methods block.
struct Evaluation<'a> {
    reader: Arc<Reader>,
    view: Arc<View>,
    /// The session with the read indexes. Each rule gets its own session, which is derived from this one.
    session: Session,
    runtime: Handle,
    limits: QueryLimits,
    fit_until: Instant,
    abort: &'a (dyn Fn() -> Option<Abort> + Sync),
}

impl Evaluation<'_> {
    fn all(&self, queries: &[RuleQuery]) -> Result<Vec<RuleQueryResult>, ApiError> {
        if !self.reader.pushes_down(&self.view, self.session.shards()) {
            let alone = |rule| self.one(rule, Fetched::default());
            return queries.iter().map(alone).collect();
        }
        let fetcher = Fetcher::new(&self.reader, &self.session);
        let mut results = Vec::with_capacity(queries.len());
        for rules in queries.chunks(MAX_RULES) {
            let started = Instant::now();
            let plan = self.plan(rules);
            let mut batch = self.runtime.block_on(fetcher.fetch(&plan));
            let batch_took = started.elapsed();
            for (index, rule) in rules.iter().enumerate() {
                let mut result = self.one(rule, batch.take(index))?;
                // The ruler uses these durations to decide how many rules to evaluate together, so each duration has to
                // include the rule's share of the batch.
                result.took += batch_took.mul_f64(plan.share_of(index));
                results.push(result);
            }
        }
        Ok(results)
    }

    fn plan(&self, rules: &[RuleQuery]) -> Plan {
        let deadline = Instant::now() + PLAN_WITHIN;
        let abort = || (self.abort)().or_else(|| (Instant::now() >= deadline).then_some(Abort::Timeout));
        let source = self.source(self.session.for_rule(deadline), None);
        let shards_of = |expr: &Expr| {
            let shards = source.shards(expr);
            self.reader.pushes_down(&self.view, &shards).then_some(shards)
        };
        let planner = Planner {
            source: &source,
            shards_of: &shards_of,
            is_archived: &|oldest_ms| self.reader.tier(oldest_ms) == Tier::Archive,
            options: self.limits.options(1, &abort),
        };
        planner.plan(rules)
    }

    /// Evaluates a rule, which asks the shards for the parts that `fetched` lacks. If the rule runs out of time but
    /// makes progress in fitting series, it is evaluated again, until `fit_until`.
    fn one(&self, rule: &RuleQuery, mut fetched: Fetched) -> Result<RuleQueryResult, ApiError> {
        let started = Instant::now();
        loop {
            let deadline = Instant::now() + timeout(rule, self.limits);
            let oldest_ms = oldest_ms(&rule.query, rule.time_ms, self.limits);
            let tier = self.reader.tier(oldest_ms);
            let mut session = self.session.for_rule(deadline).reading_from(oldest_ms, tier);
            session.fetched = std::mem::take(&mut fetched);
            let source = self.source(session, Some(rule.query.clone()));
            match evaluate(rule, &source, self.limits, self.abort)? {
                Err(error) if fits::may_continue(&error) && Instant::now() < self.fit_until => {}
                value => {
                    return Ok(RuleQueryResult {
                        value: value.map_err(|error| error.message),
                        took: started.elapsed(),
                    });
                }
            }
        }
    }

    fn source(&self, session: Session, query: Option<Arc<ParsedQuery>>) -> ClusterSource {
        let memory = self.reader.memory();
        ClusterSource {
            reader: self.reader.clone(),
            memory: memory.lease_in(session.tier, Purpose::Rule, &session.tenant, session.deadline),
            session: Arc::new(session),
            view: self.view.clone(),
            runtime: self.runtime.clone(),
            threads: 1,
            query,
            is_read_once: false,
        }
    }
}

fn timeout(rule: &RuleQuery, limits: QueryLimits) -> Duration {
    rule.timeout.min(limits.timeout)
}

fn oldest_ms(query: &ParsedQuery, time_ms: i64, limits: QueryLimits) -> i64 {
    oldest_read_ms(&query.expr, (time_ms, time_ms, 0), limits.lookback_ms)
}

/// Evaluates the query of one rule. The inner error means that the rule has failed. The outer error means that the
/// cluster can't answer.
fn evaluate(
    rule: &RuleQuery,
    source: &ClusterSource,
    limits: QueryLimits,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
) -> Result<Result<Value, ApiError>, ApiError> {
    let is_late = || Instant::now() >= source.session.deadline;
    let abort = || abort().or_else(|| is_late().then_some(Abort::Timeout));
    let options = limits.options(1, &abort);
    let evaluated = source
        .or_at_others(|| eval_instant(&rule.query.expr, source, rule.time_ms, &options).map_err(eval_error));
    match evaluated {
        Ok(evaluated) => Ok(Ok(evaluated.value)),
        Err(error) if error.code == ErrorCode::Canceled => Err(error),
        // An unavailable archive counts as a failure of the rule, and isn't retried. Retries would hold up the other
        // rules of the group for as long as the store is unavailable.
        Err(error) if error.code == ErrorCode::ArchiveUnavailable => Ok(Err(error)),
        // A retryable error means that the cluster can't answer, so it is the outer error. But if the rule's time is
        // up, the rule has failed: it would time out again, and retries would hold up its group for ever.
        Err(error) if error.code.retryable() && !is_late() => Err(error),
        Err(error) => Ok(Err(error)),
    }
}
