//! Evaluates the queries of many rules with one read index of each shard, on one thread. Asking the leaders costs far
//! more than a usual rule does.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{
    ApiError, Caller, ParsedQuery, ReadLevel, ReadOptions, RuleQueries, RuleQuery, RuleQueryResult,
};
use quorate_proto::ErrorCode;
use quorate_query::value::{Abort, Value};
use quorate_query::{Features, eval_instant};
use tokio::runtime::Handle;

use super::activity::{eval_error, until};
use super::fits;
use super::memory::Purpose;
use super::queries::{Queries, QueryLimits};
use super::source::ClusterSource;
use super::tier::{Tier, oldest_read_ms};

/// How long the leaders may take for their read indexes, elections included.
const READ_INDEX_WITHIN: Duration = Duration::from_secs(5);
/// How long the rules of a group may continue to fit series after their time is up, for example after a failover. Two
/// weeks of 100,000 series take about two minutes of a slow core.
const FIT_WITHIN: Duration = Duration::from_secs(300);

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
            let timeout = move |rule: &RuleQuery| rule.timeout.min(limits.timeout);
            let longest: Duration = queries.iter().map(timeout).sum();
            until(deadline + longest + FIT_WITHIN, move |abort| {
                let fit_until = Instant::now() + FIT_WITHIN;
                let attempt = |rule: &RuleQuery| {
                    let deadline = Instant::now() + timeout(rule);
                    let oldest_ms = oldest_ms(&rule.query, rule.time_ms, limits);
                    let tier = reader.tier(oldest_ms);
                    let source = ClusterSource {
                        reader: reader.clone(),
                        session: Arc::new(session.for_rule(deadline).reading_from(oldest_ms, tier)),
                        memory: reader
                            .memory()
                            .lease_in(tier, Purpose::Rule, &session.tenant, deadline),
                        view: view.clone(),
                        runtime: runtime.clone(),
                        threads: 1,
                        query: Some(rule.query.clone()),
                        is_read_once: false,
                    };
                    evaluate(rule, &source, limits, abort)
                };
                let response = |rule: &RuleQuery| {
                    let started = Instant::now();
                    loop {
                        match attempt(rule)? {
                            Err(error) if fits::may_continue(&error) && Instant::now() < fit_until => {}
                            value => {
                                return Ok(RuleQueryResult {
                                    value: value.map_err(|error| error.message),
                                    took: started.elapsed(),
                                });
                            }
                        }
                    }
                };
                queries.iter().map(response).collect()
            })
            .await
        }
        .boxed()
    }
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
        // A retry would hold up the other rules of its group for as long as the store is unavailable.
        Err(error) if error.code == ErrorCode::ArchiveUnavailable => Ok(Err(error)),
        // A retryable error means that the cluster can't answer, so it is the outer error. But if the rule's time is
        // up, the rule has failed: it would time out again, and retries would hold up its group for ever.
        Err(error) if error.code.retryable() && !is_late() => Err(error),
        Err(error) => Ok(Err(error)),
    }
}
