//! Evaluates a bundle of rule groups, each at its tick. They go through their stages together, with one read and one
//! write for each stage.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use prometheus_client::metrics::counter::Counter;
use quorate_alerting::rules::{
    ActiveAlert, AlertsSize, Evaluation, GroupContext, Language, QueryError, RuleError, RuleGroup, RuleKind,
    RuleResult, STALE, series_of_alerts,
};
use quorate_api::{ApiError, ParsedQuery, RuleQueries, RuleQuery, RuleQueryResult};
use quorate_fault::mutant;
use quorate_promql::value::{Value, VectorSample};
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;
use quorate_ruler_api::{AlertLabeling, ExternalAlerting};
use quorate_runtime::off_worker;
use quorate_series::Labels;
use tokio::runtime::Handle;

use crate::alert_lines::{LINES_WITHIN, LineReader};
use crate::backend::{Recorder, Sample};
use crate::budget::{AlertBudget, Reservation};
use crate::logql;
use crate::plan::{Expression, Planned, plan};
use crate::record::{AlertSeries, Problem, is_out_of_capacity, write_each};
use crate::tenant::GroupName;
use crate::transition::{AlertChange, changes};

/// A query may take as long as the interval of its group, and at least this long. So may the templates of a rule.
const MIN_TIMEOUT: Duration = Duration::from_secs(10);
/// While storage is healthy, a stage waits this long for its `ALERTS`, so that later rules and users see them.
const ALERTS_WITHIN: Duration = Duration::from_millis(500);
/// Storing more samples of `ALERTS` at once would take the CPU that their notifications need.
const DEFERRED_FROM: usize = 10_000;
/// Once a rule's alerts take this fraction of `alerting.max_alerts_bytes`, their total is extrapolated from those so
/// far.
const LARGE_SHARE: usize = 32;
/// How long alerts wait for the samples of the recording rules in their group: longer than an election, plus some time
/// for each sample.
const RECORD_WITHIN: (Duration, Duration) = (Duration::from_secs(3), Duration::from_micros(100));
/// The alerts of a rule may always take this many bytes, so that a storm of one rule doesn't suppress the others.
const ALWAYS_BYTES: usize = 16 << 10;

/// The series that a rule wrote at a tick.
pub(crate) type Written = Arc<[Labels]>;

/// One version of a rule group, which lasts until the group is changed.
pub(crate) struct Version {
    pub(crate) name: GroupName,
    pub(crate) group: RuleGroup,
    /// A name for each rule, for the tenant's own Alertmanagers.
    pub(crate) identities: Vec<Arc<str>>,
    /// For each rule, the last error of writing its `ALERTS`.
    pub(crate) problems: Vec<Problem>,
    pub(crate) interval_ms: i64,
    /// How far queries and samples lie before the tick.
    pub(crate) offset_ms: i64,
    /// Made at the first evaluation, so that the leader's loop doesn't wait for it.
    pub(crate) plan: OnceLock<Vec<Planned>>,
    /// Set when the group is changed or deleted, or the lead ends: its templates stop then.
    pub(crate) is_obsolete: AtomicBool,
}

impl Version {
    fn timeout(&self) -> Duration {
        Duration::from_millis(self.interval_ms.unsigned_abs()).max(MIN_TIMEOUT)
    }

    /// How much longer the templates of a rule may run.
    fn time_left(&self, started: Instant) -> Result<Duration, RuleError> {
        let left = self.timeout().checked_sub(started.elapsed());
        left.filter(|_| !self.is_obsolete.load(Ordering::Relaxed))
            .ok_or(RuleError::TooSlow(self.timeout()))
    }

    /// Whether a PromQL rule may read archived samples at a tick. `None` until the group is planned.
    pub(crate) fn reads_archive(&self, queries: &dyn RuleQueries, tick_ms: i64) -> Option<bool> {
        let reads = |planned: &Planned| match &planned.query {
            Ok(Expression::PromQl(query)) => queries.reads_archive(query, tick_ms - self.offset_ms),
            _ => false,
        };
        Some(self.plan.get()?.iter().any(reads))
    }

    fn query(&self, query: Arc<ParsedQuery>, time_ms: i64) -> RuleQuery {
        let timeout = self.timeout();
        RuleQuery {
            query,
            time_ms,
            timeout,
        }
    }
}

/// One evaluation of a group.
pub(crate) struct Job {
    pub(crate) version: Arc<Version>,
    /// Unix milliseconds.
    pub(crate) tick_ms: i64,
    /// The tick before, if there was one.
    pub(crate) last_tick_ms: Option<i64>,
    /// Whether its samples may have been written already.
    pub(crate) may_be_repeat: bool,
    /// Whether the tick before took long, or there was none.
    pub(crate) may_be_slow: bool,
    /// Whether a rule may wait for the store of the archive. `None` until the group is planned.
    pub(crate) reads_archive: Option<bool>,
    /// What each rule made at the tick before; after the evaluation, at this one.
    pub(crate) rules: Vec<RuleOutcome>,
}

/// The result of one evaluation of a rule.
pub(crate) struct RuleOutcome {
    /// Why it failed; empty if it didn't.
    pub(crate) error: String,
    pub(crate) took: Duration,
    pub(crate) alerts: Arc<[ActiveAlert]>,
    /// How they differ from those of the tick before.
    pub(crate) changes: Vec<AlertChange>,
    /// Samples of `ALERTS` that are too numerous to be written before the alerts have been routed.
    pub(crate) deferred: Vec<Sample>,
    /// The additional memory of the alerts, reserved until the worker has counted them.
    pub(crate) reservation: Option<Reservation>,
    /// `None` if this node didn't evaluate it.
    pub(crate) written: Option<Written>,
}

/// What the evaluations of one tenant share.
pub(crate) struct Scope {
    pub(crate) tenant: Arc<str>,
    /// The external URL of the tenant's web UI.
    pub(crate) url: Arc<str>,
    pub(crate) labeling: Option<Arc<dyn AlertLabeling>>,
    pub(crate) budget: Arc<AlertBudget>,
    pub(crate) series: AlertSeries,
}

/// The `query` of a template has a result that templates can't use.
#[derive(Debug, thiserror::Error)]
#[error("the query gives no vector or scalar")]
struct NoVector;

/// A rule of a job.
struct RuleStep<'a> {
    version: &'a Version,
    /// The place of the rule in its group.
    at: usize,
    planned: &'a Planned,
    query: &'a Expression,
    tick_ms: i64,
    /// The previous tick, if it has to be replayed to find the series that need a stale marker.
    replay_ms: Option<i64>,
    may_be_repeat: bool,
    done: &'a mut RuleOutcome,
    /// The samples that it has produced.
    samples: Vec<Sample>,
}

impl RuleStep<'_> {
    fn is_alerting(&self) -> bool {
        self.version.group.rules[self.at].kind == RuleKind::Alerting
    }

    /// The times of its queries: that of the replay, if any, and that of the tick.
    fn times_ms(&self) -> Vec<i64> {
        let ticks = self.replay_ms.into_iter().chain([self.tick_ms]);
        ticks.map(|tick_ms| tick_ms - self.version.offset_ms).collect()
    }
}

/// Evaluates rules.
#[derive(Clone)]
pub(crate) struct Evaluator {
    pub(crate) queries: Arc<dyn RuleQueries>,
    pub(crate) lines: Arc<dyn LineApi>,
    pub(crate) recorder: Arc<dyn Recorder>,
    pub(crate) external: Arc<dyn ExternalAlerting>,
    /// Most alerts of a rule.
    pub(crate) max_alerts: usize,
    pub(crate) not_stored: Counter,
}

impl Evaluator {
    pub(crate) fn alert_series(&self, tenant: &Arc<str>) -> AlertSeries {
        AlertSeries::new(self.recorder.clone(), tenant.clone(), self.not_stored.clone())
    }

    /// An error means that the cluster couldn't respond: then the ticks don't count, and are evaluated again.
    pub(crate) async fn run(&self, scope: &Scope, jobs: &mut [Job]) -> Result<(), ApiError> {
        let any_new = jobs.iter().any(|job| job.version.plan.get().is_none());
        let is_alone = jobs.len() == 1;
        let mut steps = off_worker(any_new, || self.steps(jobs));
        let has_alerts = steps.iter().any(RuleStep::is_alerting);
        for stage in steps.chunk_by_mut(|a, b| a.planned.stage == b.planned.stage) {
            let responses = self.query(&scope.tenant, stage).await?;
            self.read_lines(&scope.tenant, stage, &responses).await;
            let mut responses = responses.into_iter();
            off_worker(true, || {
                for step in &mut *stage {
                    let replayed = step.replay_ms.and_then(|_| responses.next());
                    if let Some(response) = responses.next() {
                        self.finish(scope, step, replayed, response);
                    }
                }
            });
            let (alerting, recording) = stage.iter_mut().partition(|step| step.is_alerting());
            let (recorded, ()) = tokio::join!(
                self.record(scope, recording, has_alerts, is_alone),
                write_alerts(scope, alerting)
            );
            recorded?;
        }
        Ok(())
    }

    /// The responses to the queries of a stage, in order. All rules of a bundle have the same language.
    async fn query(
        &self,
        tenant: &Arc<str>,
        stage: &[RuleStep<'_>],
    ) -> Result<Vec<RuleQueryResult>, ApiError> {
        let (mut queries, mut responses) = (Vec::new(), Vec::new());
        for step in stage {
            let version = step.version;
            for time_ms in step.times_ms() {
                match step.query {
                    Expression::PromQl(query) => queries.push(version.query(query.clone(), time_ms)),
                    // The scans of a group that is gone would hold their slot for nothing.
                    Expression::LogQl(_) if version.is_obsolete.load(Ordering::Relaxed) => {
                        return Err(ApiError::new(ErrorCode::Canceled, "the group was changed"));
                    }
                    Expression::LogQl(_) => {
                        let (expr, within) = (&version.group.rules[step.at].expr, version.timeout());
                        responses.push(logql::evaluate(&*self.lines, tenant, expr, time_ms, within).await?);
                    }
                }
            }
        }
        if queries.is_empty() {
            return Ok(responses);
        }
        self.queries.evaluate_all(tenant.clone(), queries).await
    }

    /// Reads the lines that annotations show. An alert whose lines can't be read goes on without them.
    async fn read_lines(&self, tenant: &Arc<str>, stage: &[RuleStep<'_>], responses: &[RuleQueryResult]) {
        let (deadline, mut end) = (tokio::time::Instant::now() + LINES_WITHIN, 0);
        for step in stage {
            end += 1 + usize::from(step.replay_ms.is_some());
            let (Planned { compiled, lines, .. }, version) = (step.planned, step.version);
            if let Expression::LogQl(query) = step.query
                && compiled.shows_lines()
                && let Some(response) = responses.get(end - 1)
                && let Ok(Value::Vector(result)) = &response.value
            {
                let firing = off_worker(!result.is_empty(), || {
                    compiled.firing_series(step.tick_ms, result, &step.done.alerts)
                });
                let reader = LineReader {
                    lines: &*self.lines,
                    tenant,
                    time_ms: step.tick_ms - version.offset_ms,
                    deadline,
                };
                if let Err(error) = reader.refresh(query, lines, &firing).await {
                    let alert = &version.group.rules[step.at].name;
                    tracing::warn!(%tenant, alert, %error, "the lines of an alert can't be read");
                }
            }
        }
    }

    /// Stores the samples of recording rules. If storage is full or doesn't respond, a group with alerts goes on and the
    /// others wait. A bundle fails first, so that each of its groups is retried alone.
    async fn record(
        &self,
        scope: &Scope,
        steps: Vec<&mut RuleStep<'_>>,
        has_alerts: bool,
        is_alone: bool,
    ) -> Result<(), ApiError> {
        let samples: Vec<&[Sample]> = steps.iter().map(|step| step.samples.as_slice()).collect();
        let count =
            u32::try_from(samples.iter().map(|samples| samples.len()).sum::<usize>()).unwrap_or(u32::MAX);
        let within = if has_alerts {
            RECORD_WITHIN.0 + RECORD_WITHIN.1 * count
        } else {
            Duration::MAX
        };
        let written =
            tokio::time::timeout(within, write_each(&*self.recorder, &scope.tenant, &samples)).await;
        let mut waited = if written.is_ok() { Duration::ZERO } else { within };
        let written = written.unwrap_or_else(|_| {
            let what = format!(
                "storage didn't take them within {}s; is a disk at its reserve?",
                within.as_secs()
            );
            Err(ApiError::new(ErrorCode::Overloaded, what))
        });
        for (at, step) in steps.into_iter().enumerate() {
            let made = std::mem::take(&mut step.samples).len() as u64;
            let (lost, why) = match written.as_ref().map(|refusals| &refusals[at]) {
                Ok(Some(refusal)) if !(refusal.are_duplicates && step.may_be_repeat) => {
                    (refusal.samples, &refusal.text)
                }
                Err(error) if !(has_alerts && is_alone && is_out_of_capacity(error)) => {
                    return Err(error.clone());
                }
                Err(error) if made > 0 => (made, &error.message),
                _ => continue,
            };
            // A group that waits longer than its interval has to leave ticks out.
            step.done.took += std::mem::take(&mut waited);
            self.not_stored.inc_by(lost);
            step.done.error = format!("samples are not stored: {why}");
        }
        Ok(())
    }

    /// All rules, by stage.
    fn steps<'a>(&self, jobs: &'a mut [Job]) -> Vec<RuleStep<'a>> {
        let mut steps = Vec::new();
        for job in jobs {
            let version = &*job.version;
            let plan = version
                .plan
                .get_or_init(|| plan(&version.group, self.queries.features()));
            for (at, ((planned, rule), done)) in plan
                .iter()
                .zip(&version.group.rules)
                .zip(&mut job.rules)
                .enumerate()
            {
                let is_unknown = rule.kind == RuleKind::Recording && done.written.is_none();
                match &planned.query {
                    Ok(query) => steps.push(RuleStep {
                        version,
                        at,
                        may_be_repeat: job.may_be_repeat,
                        samples: Vec::new(),
                        planned,
                        query,
                        tick_ms: job.tick_ms,
                        replay_ms: job.last_tick_ms.filter(|_| is_unknown),
                        done,
                    }),
                    Err(error) => done.error = error.to_string(),
                }
            }
        }
        steps.sort_by_key(|step| step.planned.stage);
        steps
    }

    /// Makes alerts and samples of a rule's response. A rule that fails keeps its alerts, and writes nothing.
    fn finish(
        &self,
        scope: &Scope,
        step: &mut RuleStep<'_>,
        replayed: Option<RuleQueryResult>,
        response: RuleQueryResult,
    ) {
        let (started, version, tick_ms, done) = (Instant::now(), step.version, step.tick_ms, &mut *step.done);
        let query = |expr: &str| {
            let timeout = version.time_left(started)?;
            self.template_query(&scope.tenant, version, expr, tick_ms, timeout)
        };
        let lines = step.planned.lines.lock();
        let context = GroupContext {
            lines: Some(&lines.by_series),
            external_labels: scope.labeling.as_ref().map(|labeling| labeling.external_labels()),
            external_url: &scope.url,
        };
        let before = done.alerts.clone();
        let rule = &version.group.rules[step.at];
        let link_bytes = LazyCell::new(|| version.group.language.link(&scope.url, &rule.expr).len());
        let free_bytes = LazyCell::new(|| bytes_of(&before, *link_bytes).max(ALWAYS_BYTES));
        let mut reservation = scope.budget.reservation();
        let mut admit = |size: AlertsSize| {
            if size.alerts > self.max_alerts {
                let (limit, found) = (self.max_alerts, size.alerts);
                return Err(RuleError::TooManyAlerts { limit, found });
            }
            version.time_left(started)?;
            if size.made == 0 {
                return Ok(());
            }
            // Many rules that each ran up to the limit before they failed would take many times as much memory.
            let is_large = size.bytes > scope.budget.limit / LARGE_SHARE;
            let bytes = if is_large {
                size.bytes / size.made * size.alerts
            } else {
                size.bytes
            };
            let fits = reservation.grow_to((bytes + size.alerts * *link_bytes).saturating_sub(*free_bytes));
            fits.then_some(()).ok_or(RuleError::TooLarge(scope.budget.limit))
        };
        let compiled = &step.planned.compiled;
        let mut evaluate =
            |value| compiled.evaluate_within(tick_ms, value, &before, &query, context, &mut admit);
        let written = done.written.get_or_insert_with(|| {
            let replayed = replayed.and_then(|response| evaluate(response.value.ok()?).ok());
            let recorded = replayed.unwrap_or_default().samples.into_iter();
            recorded
                .map(|sample| sample.labels)
                .chain(series_of_alerts(&before))
                .collect()
        });
        match response.value.map(evaluate) {
            Ok(Ok(Evaluation { samples, alerts })) => {
                step.samples = with_stale_markers(samples, written, tick_ms - version.offset_ms);
                if *alerts != *before {
                    done.changes = changes(&before, &alerts);
                    done.alerts = alerts.into();
                    done.reservation = Some(reservation);
                }
            }
            Ok(Err(error)) => {
                // As in Prometheus, a rule that exceeds the `limit` of its group forgets its alerts.
                if matches!(error, RuleError::Limit { .. }) {
                    done.changes = changes(&std::mem::take(&mut done.alerts), &[]);
                }
                done.error = error.to_string();
            }
            Err(error) => done.error = error,
        }
        done.took = response.took + started.elapsed();
    }

    /// Runs the `query` of a template. As in Loki, it has the language of its group. It blocks.
    fn template_query(
        &self,
        tenant: &Arc<str>,
        version: &Version,
        expr: &str,
        time_ms: i64,
        timeout: Duration,
    ) -> Result<Vec<VectorSample>, QueryError> {
        let evaluated = match version.group.language {
            Language::PromQl => {
                let query = RuleQuery {
                    query: Arc::new(ParsedQuery::parse(expr.to_owned(), self.queries.features())?),
                    time_ms,
                    timeout,
                };
                let evaluated = self.queries.evaluate_all(tenant.clone(), vec![query]);
                Handle::current().block_on(evaluated).map(|mut all| all.pop())
            }
            Language::LogQl => {
                let evaluated =
                    logql::evaluate(&*self.lines, tenant, expr, time_ms - version.offset_ms, timeout);
                Handle::current().block_on(evaluated).map(Some)
            }
        };
        let response = evaluated.map_err(|error| error.message)?;
        match response.map(|response| response.value).transpose()? {
            Some(Value::Vector(samples)) => Ok(samples),
            Some(Value::Scalar { value, .. }) => Ok(vec![VectorSample {
                labels: Labels::empty(),
                timestamp_ms: time_ms,
                value,
                histogram: None,
            }]),
            _ => Err(NoVector.into()),
        }
    }
}

/// Queues `ALERTS` for writing, and waits for the write only while storage is fast.
async fn write_alerts(scope: &Scope, mut steps: Vec<&mut RuleStep<'_>>) {
    let (large, mut small): (Vec<_>, Vec<_>) = steps
        .iter_mut()
        .partition(|step| step.samples.len() >= DEFERRED_FROM);
    for step in large {
        step.done.deferred = std::mem::take(&mut step.samples);
    }
    let writes = small.iter_mut().map(|step| {
        scope.series.write(
            std::mem::take(&mut step.samples),
            step.version.problems[step.at].clone(),
        )
    });
    let written = join_all(writes.collect::<Vec<_>>());
    if mutant!("tick_waits_for_alerts") {
        written.await;
    } else if scope.series.is_prompt() {
        let _ = tokio::time::timeout(ALERTS_WITHIN, written).await;
    }
    for step in steps.into_iter().filter(|step| step.done.error.is_empty()) {
        let problem = step.version.problems[step.at].lock();
        if !problem.is_empty() {
            step.done.error = format!("the alerts are sent, but the series ALERTS is not stored: {problem}");
        }
    }
}

/// The samples of a tick, preceded by stale markers for the series that were `written` at the previous tick and are
/// absent now.
fn with_stale_markers(samples: Vec<RuleResult>, written: &mut Written, time_ms: i64) -> Vec<Sample> {
    let (mut all, series) = (Vec::new(), || samples.iter().map(|sample| &sample.labels));
    if !series().eq(written.iter()) {
        let still: HashSet<&Labels> = series().collect();
        let ended = written.iter().filter(|labels| !still.contains(labels));
        all.extend(ended.map(|labels| (time_ms, stale_marker(labels))));
        *written = series().cloned().collect();
    }
    all.extend(samples.into_iter().map(|sample| (time_ms, sample)));
    all
}

/// The size of a rule's alerts for `alerting.max_alerts_bytes`. Each is stored with the link to its expression.
pub(crate) fn bytes_of(alerts: &[ActiveAlert], link_bytes: usize) -> usize {
    alerts.iter().map(|alert| alert.bytes() + link_bytes).sum()
}

/// The sample that ends a series.
pub(crate) fn stale_marker(labels: &Labels) -> RuleResult {
    RuleResult {
        labels: labels.clone(),
        value: STALE,
        histogram: None,
    }
}
