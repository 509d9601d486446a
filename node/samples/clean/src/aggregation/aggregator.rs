//! Aggregates the windows of a tenant one after the other (CLN-2). A window is the time range whose input samples make
//! up one result of a rule. Nothing is kept in memory between windows, so any node can take over at any moment, and
//! aggregating a window twice changes nothing.

use std::time::{Duration, Instant};

use futures_util::TryStreamExt as _;
use hashbrown::HashMap;
use quorate_api::{ApiError, Caller, hold};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use quorate_series::Labels;
use tokio::sync::Semaphore;

use super::config::{Aggregation, inputs_tenant};
use super::group::Output;
use super::rule::Rule;
use super::window::Window;
use crate::backend::{Key, Node};
use crate::documents::{self, Progress};
use crate::stored::{self, Sample};

/// The label under which the writes of results are counted.
const PROTOCOL: &str = "aggregation";
/// The pause after a failure, or after this node has lost a race with another node to update the progress.
const PAUSE_MS: i64 = 1_000;
const MAX_WAIT_MS: i64 = 60_000;
/// The timeout of one read or write.
const TIMEOUT: Duration = Duration::from_secs(60);
const RESULTS_PER_WRITE: usize = 5_000;

pub(crate) struct Aggregator<'a> {
    pub node: &'a Node,
    pub tenant: &'a str,
    pub aggregation: &'a Aggregation,
    pub applied_ms: i64,
    pub permits: &'a Semaphore,
}

fn caller(tenant: &str) -> Caller {
    Caller {
        tenant: tenant.into(),
        deadline: Instant::now() + TIMEOUT,
    }
}

impl Aggregator<'_> {
    pub(crate) async fn run(&self) {
        let mut has_failed = false;
        loop {
            let step = self.step().await;
            if let Err(error) = &step {
                self.node.metrics.retries.inc();
                if !has_failed {
                    tracing::warn!(tenant = self.tenant, %error, "aggregation is held up, and tries again");
                }
            }
            has_failed = step.is_err();
            tokio::time::sleep(Duration::from_millis(step.unwrap_or(PAUSE_MS).unsigned_abs())).await;
        }
    }

    /// Aggregates the windows that end next, if they are due. Returns how many milliseconds to wait.
    async fn step(&self) -> Result<i64, ApiError> {
        let Aggregator {
            node,
            tenant,
            aggregation,
            ..
        } = *self;
        let backend = &*node.backend;
        let now_ms = node.backend.now_ms();
        let (Some(mut progress), revision) = documents::get::<Progress>(backend, tenant, Key::Progress)?
        else {
            let first = Progress {
                done_ms: self.applied_ms - aggregation.delay_ms,
                resumed_ms: 0,
                problem: None,
            };
            return self.advance(0, &first).await;
        };
        if documents::is_from_future(backend, progress.done_ms) {
            let resumed = Progress {
                done_ms: now_ms - aggregation.delay_ms,
                resumed_ms: now_ms,
                problem: None,
            };
            return self.advance(revision, &resumed).await;
        }
        if progress.done_ms < now_ms - aggregation.input_retention_ms / 2 {
            progress.resumed_ms = now_ms;
        }
        if progress.done_ms < now_ms - aggregation.input_retention_ms {
            progress.done_ms = now_ms - aggregation.input_retention_ms;
            progress.problem = Some((
                progress.done_ms,
                "aggregation had stood still for longer than `input_retention`".into(),
            ));
        }
        let ends = aggregation
            .rules
            .iter()
            .map(|rule| (progress.done_ms.div_euclid(rule.interval_ms) + 1) * rule.interval_ms);
        let end_ms = ends.min().unwrap_or(now_ms);
        if now_ms < aggregation.due_ms(end_ms) {
            // The wait is capped, because the clock may jump during a long wait.
            return Ok((aggregation.due_ms(end_ms) - now_ms).min(MAX_WAIT_MS));
        }
        if !backend.owns_aggregation(tenant) {
            // Wait until this node owns the aggregation, and then start the step over, because the previous owner has
            // advanced the progress meanwhile.
            backend.aggregation_acquired(tenant).await;
            return Ok(0);
        }
        let applied_ms = Some(self.applied_ms)
            .filter(|ms| !documents::is_from_future(backend, *ms))
            .unwrap_or(0);
        let _permit = self.permits.acquire().await;
        progress.done_ms = end_ms;
        if mutant!("window_closed_before_stored") {
            self.advance(revision, &progress).await?;
        }
        for rule in &aggregation.rules {
            if end_ms % rule.interval_ms != 0 {
                continue;
            }
            match self
                .aggregate(rule, end_ms, progress.resumed_ms.max(applied_ms))
                .await
            {
                Ok(()) => {}
                // These errors are not retried, because a retry would fail in the same way and hold up all later
                // windows.
                Err(error)
                    if matches!(
                        error.code,
                        ErrorCode::QueryLimit | ErrorCode::TooLarge | ErrorCode::Rejected
                    ) =>
                {
                    tracing::warn!(
                        tenant,
                        rule = rule.name,
                        error = error.message,
                        "results of aggregation are missing"
                    );
                    node.metrics.incomplete.inc();
                    progress.problem = Some((
                        end_ms,
                        format!("rule {:.100}: {:.1000}", rule.name, error.message),
                    ));
                }
                Err(error) => return Err(error),
            }
            node.metrics.windows.inc();
        }
        self.advance(revision, &progress).await
    }

    async fn advance(&self, revision: u64, progress: &Progress) -> Result<i64, ApiError> {
        let put = self
            .node
            .backend
            .put(self.tenant, Key::Progress, documents::replace(revision, progress));
        Ok(if put.await? { 0 } else { PAUSE_MS })
    }

    async fn aggregate(&self, rule: &Rule, end_ms: i64, since_ms: i64) -> Result<(), ApiError> {
        let inputs = inputs_tenant(self.tenant);
        let max_bytes = self.node.options.max_window_bytes;
        let mut window = Window::new(rule, end_ms, since_ms);
        let mut parts = stored::read(
            &*self.node.backend,
            &caller(&inputs),
            rule.selectors.sets().to_vec(),
            window.span(),
        );
        while let Some(part) = parts.try_next().await? {
            off_worker(true, || {
                part.series.into_iter().for_each(|input| window.add(input))
            });
            if window.bytes > max_bytes {
                let what = format!(
                    "a window needs more than write.max_aggregation_bytes={max_bytes}; raise it, or split the rule"
                );
                return Err(ApiError::new(ErrorCode::TooLarge, what));
            }
        }
        let earlier = self
            .last_before(&inputs, window.unmatched(), window.span().0, rule)
            .await?;
        let results = off_worker(true, || window.finish(&earlier));
        let twice = results.windows(2).find(|two| two[0].0 == two[1].0);
        let mut problem = twice.map(|two| {
            format!(
                "`output_relabel_configs` gives several results the labels {}",
                two[0].0
            )
        });
        for results in results.chunks(RESULTS_PER_WRITE) {
            problem = problem.or(self.store(rule, end_ms, results).await?);
        }
        problem.map_or(Ok(()), |what| Err(ApiError::new(ErrorCode::Rejected, what)))
    }

    /// Stores results. Returns a message if samples were refused.
    async fn store(
        &self,
        rule: &Rule,
        end_ms: i64,
        results: &[(Labels, Output, f64)],
    ) -> Result<Option<String>, ApiError> {
        let totals = results
            .iter()
            .filter(|(_, output, _)| output.is_total())
            .map(|(labels, ..)| labels.clone())
            .collect();
        let totals = self.last_before(self.tenant, totals, end_ms, rule).await?;
        let write = &self.node.write;
        let mut batch = write.batch()?;
        let limits = write.decode_limits(self.tenant);
        let caller = caller(self.tenant);
        for (labels, _, value) in results {
            let value = totals.get(labels).map_or(*value, |(_, before)| before + value);
            batch.push_series(labels, [(end_ms, value)], &limits)?;
        }
        // Retry only the write. If the whole window were started again, its results would never get past a tenant's
        // rate limit.
        let stored = hold(caller.deadline, || async {
            let outcome = write.store(PROTOCOL, &caller, &batch).await;
            outcome.failure.map_or(Ok(outcome.report), Err)
        });
        Ok(stored.await?.refusals())
    }

    /// Returns the last finite sample of each series before `before_ms`, looking back as far as `input_retention`. Most
    /// such samples are recent, so shorter ranges are read first.
    async fn last_before(
        &self,
        tenant: &str,
        mut series: Vec<Labels>,
        before_ms: i64,
        rule: &Rule,
    ) -> Result<HashMap<Labels, Sample>, ApiError> {
        let mut found = HashMap::new();
        let max_ms = self.aggregation.input_retention_ms;
        for back_ms in [rule.interval_ms, max_ms.min(16 * rule.interval_ms), max_ms] {
            let span = (before_ms - back_ms, before_ms - 1);
            stored::visit(&*self.node.backend, &caller(tenant), &series, span, |one| {
                let last = one.samples.iter().filter(|(_, value)| value.is_finite()).last();
                found.extend(last.map(|sample| (one.labels, sample)));
            })
            .await?;
            series.retain(|labels| !found.contains_key(labels));
        }
        Ok(found)
    }
}
