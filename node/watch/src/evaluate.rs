//! Evaluates a bundle of rule groups, each at its tick. They go through their stages together, with one read and one
//! write for each stage.

use std::collections::HashSet;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quorate_alerting::rules::{
    ActiveAlert, Evaluation, GroupContext, RuleError, RuleGroup, RuleKind, RuleResult, STALE,
    series_of_alerts,
};
use quorate_api::{ApiError, ParsedQuery, RuleAnswer, RuleQueries, RuleQuery, off_worker};
use quorate_query::value::{Value, VectorSample};
use quorate_series::Labels;
use tokio::runtime::Handle;

use crate::ground::Recorder;
use crate::plan::{Planned, plan};
use crate::tenant::GroupName;

/// A query may take as long as the interval of its group, and at least this long.
const MIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The series that a rule wrote at a tick.
pub(crate) type Written = Arc<[Labels]>;

/// A rule group until it is changed.
pub(crate) struct Version {
    pub(crate) name: GroupName,
    pub(crate) group: RuleGroup,
    pub(crate) interval_ms: i64,
    /// How far queries and samples lie before the tick.
    pub(crate) offset_ms: i64,
    /// Made at the first evaluation, so that the leader's loop doesn't wait for it.
    pub(crate) plan: OnceLock<Vec<Planned>>,
}

impl Version {
    fn query(&self, query: Arc<ParsedQuery>, time_ms: i64) -> RuleQuery {
        let timeout = Duration::from_millis(self.interval_ms.unsigned_abs()).max(MIN_TIMEOUT);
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
    /// What each rule made at the tick before; after the evaluation, at this one.
    pub(crate) rules: Vec<RuleDone>,
}

/// What a rule made.
pub(crate) struct RuleDone {
    /// Why it failed; empty if it didn't.
    pub(crate) error: String,
    pub(crate) took: Duration,
    pub(crate) alerts: Vec<ActiveAlert>,
    /// `None` if this node didn't evaluate it.
    pub(crate) written: Option<Written>,
}

/// A rule of a job.
struct Step<'a> {
    version: &'a Version,
    planned: &'a Planned,
    query: &'a Arc<ParsedQuery>,
    tick_ms: i64,
    /// The tick before, if what it recorded has to be worked out again: series that ended since get their end.
    recall_ms: Option<i64>,
    done: &'a mut RuleDone,
}

impl Step<'_> {
    fn queries(&self) -> impl Iterator<Item = RuleQuery> {
        let ticks = self.recall_ms.into_iter().chain([self.tick_ms]);
        ticks.map(|tick_ms| {
            self.version
                .query(self.query.clone(), tick_ms - self.version.offset_ms)
        })
    }
}

/// Evaluates rules.
#[derive(Clone)]
pub(crate) struct Evaluator {
    pub(crate) queries: Arc<dyn RuleQueries>,
    pub(crate) recorder: Arc<dyn Recorder>,
    pub(crate) external_url: Arc<str>,
}

impl Evaluator {
    /// An error means that the cluster couldn't answer: then the ticks don't count, and are evaluated again.
    pub(crate) async fn run(&self, tenant: &Arc<str>, jobs: &mut [Job]) -> Result<(), ApiError> {
        let any_new = jobs.iter().any(|job| job.version.plan.get().is_none());
        let mut steps = off_worker(any_new, || self.steps(jobs));
        while let Some(first) = steps.first() {
            let end = steps.partition_point(|step| step.planned.stage == first.planned.stage);
            let queries = steps.iter().take(end).flat_map(Step::queries).collect();
            let mut answers = self
                .queries
                .evaluate_all(tenant.clone(), queries)
                .await?
                .into_iter();
            let mut samples = Vec::new();
            off_worker(true, || {
                for step in steps.drain(..end) {
                    let recalled = step.recall_ms.and_then(|_| answers.next());
                    if let Some(answer) = answers.next() {
                        self.finish(tenant, step, recalled, answer, &mut samples);
                    }
                }
            });
            self.recorder.write(tenant.clone(), samples).await?;
        }
        Ok(())
    }

    /// All rules, by stage.
    fn steps<'a>(&self, jobs: &'a mut [Job]) -> Vec<Step<'a>> {
        let mut steps = Vec::new();
        for job in jobs {
            let version = &*job.version;
            let plan = version
                .plan
                .get_or_init(|| plan(&version.group, self.queries.features()));
            for ((planned, rule), done) in plan.iter().zip(&version.group.rules).zip(&mut job.rules) {
                let is_unknown = rule.kind == RuleKind::Recording && done.written.is_none();
                match &planned.query {
                    Ok(query) => steps.push(Step {
                        version,
                        planned,
                        query,
                        tick_ms: job.tick_ms,
                        recall_ms: job.last_tick_ms.filter(|_| is_unknown),
                        done,
                    }),
                    Err(error) => done.error.clone_from(error),
                }
            }
        }
        steps.sort_by_key(|step| step.planned.stage);
        steps
    }

    /// Makes alerts and samples of a rule's answer. A rule that fails keeps its alerts, and writes nothing.
    fn finish(
        &self,
        tenant: &Arc<str>,
        step: Step<'_>,
        recalled: Option<RuleAnswer>,
        answer: RuleAnswer,
        out: &mut Vec<(i64, RuleResult)>,
    ) {
        let (started, done) = (Instant::now(), step.done);
        let ask = |expr: &str| self.ask(tenant, step.version, expr, step.tick_ms);
        let context = GroupContext {
            external_labels: None,
            external_url: &self.external_url,
        };
        let compiled = &step.planned.compiled;
        let evaluate = |value| compiled.evaluate(step.tick_ms, value, &done.alerts, &ask, context);
        let written = done.written.get_or_insert_with(|| {
            let recalled = recalled.and_then(|answer| evaluate(answer.value.ok()?).ok());
            let recorded = recalled.unwrap_or_default().samples.into_iter();
            recorded
                .map(|sample| sample.labels)
                .chain(series_of_alerts(&done.alerts))
                .collect()
        });
        match answer.value.map(evaluate) {
            Ok(Ok(Evaluation { samples, alerts })) => {
                let time_ms = step.tick_ms - step.version.offset_ms;
                let series = || samples.iter().map(|sample| &sample.labels);
                if !series().eq(written.iter()) {
                    let still: HashSet<&Labels> = series().collect();
                    let ended = written.iter().filter(|labels| !still.contains(labels));
                    out.extend(ended.map(|labels| (time_ms, end_of(labels))));
                    *written = series().cloned().collect();
                }
                out.extend(samples.into_iter().map(|sample| (time_ms, sample)));
                done.alerts = alerts;
            }
            Ok(Err(error)) => {
                // As in Prometheus, a rule with too many alerts forgets them.
                if matches!(error, RuleError::Limit { .. }) {
                    done.alerts.clear();
                }
                done.error = error.to_string();
            }
            Err(error) => done.error = error,
        }
        done.took = answer.took + started.elapsed();
    }

    /// Answers `query` in a template. Blocks.
    fn ask(
        &self,
        tenant: &Arc<str>,
        version: &Version,
        expr: &str,
        time_ms: i64,
    ) -> Result<Vec<VectorSample>, String> {
        let query = ParsedQuery::parse(expr.to_owned(), self.queries.features());
        let query = version.query(Arc::new(query.map_err(|error| error.to_string())?), time_ms);
        let asked = Handle::current().block_on(self.queries.evaluate_all(tenant.clone(), vec![query]));
        let answer = asked.map_err(|error| error.message)?.pop();
        match answer.map(|answer| answer.value).transpose()? {
            Some(Value::Vector(samples)) => Ok(samples),
            _ => Err("the query gives no vector".to_owned()),
        }
    }
}

/// The sample that ends a series.
pub(crate) fn end_of(labels: &Labels) -> RuleResult {
    RuleResult {
        labels: labels.clone(),
        value: STALE,
        histogram: None,
    }
}
