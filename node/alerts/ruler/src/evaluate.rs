//! Evaluates a *bundle*: rule groups of one tenant that are due together. Each group has its own *tick*, the time for
//! which its evaluation is scheduled. The groups go through their stages (see `plan.rs`) together, with one read and
//! one write for each stage.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use prometheus_client::metrics::counter::Counter;
use quorate_alerting::rules::RuleKind;
use quorate_api::{ApiError, RuleQueries, RuleQueryResult};
use quorate_fault::mutant;
use quorate_promql::value::Value;
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;
use quorate_ruler_api::ExternalAlerting;
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;

use crate::alert_lines::{LINES_WITHIN, LineReader};
use crate::backend::{Recorder, Sample};
use crate::job::{Job, Scope};
use crate::logql;
use crate::plan::{Expression, Planned, plan};
use crate::record::{AlertSeries, is_out_of_capacity, write_each};
use crate::rule_step::{RuleStep, StepContext};

/// How long a stage waits until its `ALERTS` samples are stored, so that users can query them. It waits only while
/// storage is healthy.
const ALERTS_WITHIN: Duration = Duration::from_millis(500);
/// If a rule has at least this many `ALERTS` samples and no later rule reads them, writing them is deferred, so that
/// the notifications get the CPU first.
const DEFERRED_FROM: usize = 10_000;
/// How long a stage waits until the samples that later rules of its group may read are stored. This is longer than an
/// election takes.
const RECORD_WITHIN: Duration = Duration::from_secs(3);
/// The time that is added to `RECORD_WITHIN` for each sample that later rules may read.
const WAIT_PER_SAMPLE: Duration = Duration::from_micros(100);

/// Returns how long a stage waits for storage to accept its samples. `samples` is the number of samples that later
/// rules may read.
fn longest_wait_for(samples: usize) -> Duration {
    RECORD_WITHIN + WAIT_PER_SAMPLE * u32::try_from(samples).unwrap_or(u32::MAX)
}

/// Evaluates rules.
#[derive(Clone)]
pub(crate) struct Evaluator {
    pub(crate) queries: Arc<dyn RuleQueries>,
    pub(crate) lines: Arc<dyn LineApi>,
    pub(crate) recorder: Arc<dyn Recorder>,
    pub(crate) external: Arc<dyn ExternalAlerting>,
    /// The maximum number of alerts of one rule.
    pub(crate) max_alerts: usize,
    pub(crate) not_stored: Counter,
}

impl Evaluator {
    pub(crate) fn alert_series(&self, tenant: &Arc<str>) -> AlertSeries {
        AlertSeries::new(self.recorder.clone(), tenant.clone(), self.not_stored.clone())
    }

    /// Evaluates the jobs. An error means that the cluster couldn't respond, in which case the ticks don't count and
    /// are evaluated again.
    pub(crate) async fn run(&self, scope: &Scope, jobs: &mut [Job]) -> Result<(), ApiError> {
        let any_new = jobs.iter().any(|job| job.version.plan.get().is_none());
        let is_alone = jobs.len() == 1;
        let mut steps = off_worker(any_new, || self.steps(jobs));
        let has_alerts = steps.iter().any(RuleStep::is_alerting);
        let context = StepContext {
            queries: &*self.queries,
            lines: &*self.lines,
            max_alerts: self.max_alerts,
        };
        for stage in steps.chunk_by_mut(|a, b| a.planned.stage == b.planned.stage) {
            let responses = self.query(&scope.tenant, stage).await?;
            self.read_lines(&scope.tenant, stage, &responses).await;
            let mut responses = responses.into_iter();
            off_worker(true, || {
                for step in &mut *stage {
                    let replayed = step.replay_ms.and_then(|_| responses.next());
                    if let Some(response) = responses.next() {
                        context.finish(scope, step, replayed, response);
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

    /// Runs the queries of a stage, and returns their responses in order. All rules of a bundle have the same language.
    async fn query(
        &self,
        tenant: &Arc<str>,
        stage: &[RuleStep<'_>],
    ) -> Result<Vec<RuleQueryResult>, ApiError> {
        let mut queries = Vec::new();
        let mut responses = Vec::new();
        for step in stage {
            let version = step.version;
            for time_ms in step.times_ms() {
                match step.query {
                    Expression::PromQl(query) => queries.push(version.query(query.clone(), time_ms)),
                    // Don't scan log lines for a group that was changed or deleted, because the scan would occupy a
                    // query slot for nothing.
                    Expression::LogQl(_) if version.is_obsolete.load(Ordering::Relaxed) => {
                        return Err(ApiError::new(ErrorCode::Canceled, "the group was changed"));
                    }
                    Expression::LogQl(_) => {
                        let expr = &version.group.rules[step.at].expr;
                        let within = version.timeout();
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

    /// Reads the lines that annotations show. An alert whose lines can't be read is evaluated without them.
    async fn read_lines(&self, tenant: &Arc<str>, stage: &[RuleStep<'_>], responses: &[RuleQueryResult]) {
        let deadline = tokio::time::Instant::now() + LINES_WITHIN;
        let mut end = 0;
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

    /// Stores the samples of recording rules. If storage is full or doesn't respond, a group with alerting rules
    /// continues without storing the samples. A group without alerting rules waits for the write, and fails if the
    /// write fails.
    ///
    /// A bundle of several groups never continues without storing its samples. It fails, so that each of its groups is
    /// retried alone.
    async fn record(
        &self,
        scope: &Scope,
        steps: Vec<&mut RuleStep<'_>>,
        has_alerts: bool,
        is_alone: bool,
    ) -> Result<(), ApiError> {
        let samples: Vec<&[Sample]> = steps.iter().map(|step| step.samples.as_slice()).collect();
        let count = samples.iter().map(|samples| samples.len()).sum();
        let within = if has_alerts {
            longest_wait_for(count)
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
            // The wait counts towards the evaluation's duration, because a group that waits longer than its interval
            // has to skip ticks.
            step.done.took += std::mem::take(&mut waited);
            self.not_stored.inc_by(lost);
            step.done.error = format!("samples are not stored: {why}");
        }
        Ok(())
    }

    /// Returns the rules of all jobs, sorted by stage.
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
        steps.order_by_key(|step| step.planned.stage);
        steps
    }
}

/// Queues the rules' `ALERTS` samples for writing.
///
/// If a later rule of the group reads these samples, the function waits for the write as long as it would for the
/// samples of recording rules. Otherwise it waits only briefly, and only while storage is fast. If a rule has at least
/// `DEFERRED_FROM` samples and no later rule reads them, they are put into `deferred` instead of being queued.
async fn write_alerts(scope: &Scope, mut steps: Vec<&mut RuleStep<'_>>) {
    let (deferred, mut queued): (Vec<_>, Vec<_>) = steps
        .iter_mut()
        .partition(|step| step.samples.len() >= DEFERRED_FROM && !step.planned.has_later_reader);
    for step in deferred {
        step.done.deferred = std::mem::take(&mut step.samples);
    }
    let read_later = queued.iter().filter(|step| step.planned.has_later_reader);
    let needed: usize = read_later.map(|step| step.samples.len()).sum();
    let writes = queued.iter_mut().map(|step| {
        scope.series.write(
            std::mem::take(&mut step.samples),
            step.version.problems[step.at].clone(),
        )
    });
    let written = join_all(writes.collect::<Vec<_>>());
    if mutant!("tick_waits_for_alerts") {
        written.await;
    } else if needed > 0 {
        let within = longest_wait_for(needed);
        if tokio::time::timeout(within, written).await.is_err() {
            report_unseen_alerts(&mut steps, within);
        }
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

/// Sets the error of each rule whose `ALERTS` a later rule reads, to report that these samples were not stored within
/// `waited`.
fn report_unseen_alerts(steps: &mut [&mut RuleStep<'_>], waited: Duration) {
    let mut uncounted = waited;
    for step in steps.iter_mut().filter(|step| step.planned.has_later_reader) {
        // The wait is added to the duration of only one rule, as is the wait for the samples of recording rules.
        step.done.took += std::mem::take(&mut uncounted);
        if step.done.error.is_empty() {
            step.done.error = format!(
                "the alerts are sent, but the series ALERTS is not stored within {}s, so later rules may miss it",
                waited.as_secs()
            );
        }
    }
}
