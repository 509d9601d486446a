//! Makes the alerts and samples of one rule from the response to its query.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_alerting::rules::{
    ActiveAlert, AlertsSize, Evaluation, GroupContext, Language, QueryError, RuleError, RuleKind, RuleResult,
    STALE, series_of_alerts,
};
use quorate_api::{ParsedQuery, RuleQueries, RuleQuery, RuleQueryResult};
use quorate_promql::value::{Value, VectorSample};
use quorate_records_api::LineApi;
use quorate_series::Labels;
use tokio::runtime::Handle;

use crate::backend::Sample;
use crate::job::{RuleOutcome, Scope, Version, Written};
use crate::logql;
use crate::plan::{Expression, Planned};
use crate::transition::changes;

/// A rule's alerts count as large once they take `1 / LARGE_SHARE` of the tenant's memory limit. From then on, their
/// total size is extrapolated from the alerts that were built so far.
const LARGE_SHARE: usize = 32;
/// A rule whose alerts take at most this many bytes may exceed its tenant's limit, so that an alert storm of one rule
/// doesn't suppress the alerts of other rules.
const SMALL_BYTES: usize = 16 << 10;
/// A rule's alerts may grow by `1 / STEADY_SHARE` of their size even while another tenant has an alert storm. This is
/// needed because their texts contain sample values, so their size varies a little between evaluations.
const STEADY_SHARE: usize = 64;

/// The error for a `query` in a template whose result has a type that templates can't use.
#[derive(Debug, thiserror::Error)]
#[error("the query gives no vector or scalar")]
struct NoVector;

/// The evaluation of one rule within a job.
pub(crate) struct RuleStep<'a> {
    pub(crate) version: &'a Version,
    /// The index of the rule in its group.
    pub(crate) at: usize,
    pub(crate) planned: &'a Planned,
    pub(crate) query: &'a Expression,
    pub(crate) tick_ms: i64,
    /// The time of the previous evaluation, if its query has to be *replayed* (run again) to find the series that need
    /// a stale marker.
    pub(crate) replay_ms: Option<i64>,
    pub(crate) may_be_repeat: bool,
    pub(crate) done: &'a mut RuleOutcome,
    /// The samples that the rule has produced.
    pub(crate) samples: Vec<Sample>,
}

impl RuleStep<'_> {
    pub(crate) fn is_alerting(&self) -> bool {
        self.version.group.rules[self.at].kind == RuleKind::Alerting
    }

    /// Returns the times at which the rule's query is run: the time of the replay, if there is one, and then that of
    /// the current evaluation. Both are shifted by the query offset.
    pub(crate) fn times_ms(&self) -> Vec<i64> {
        let ticks = self.replay_ms.into_iter().chain([self.tick_ms]);
        ticks.map(|tick_ms| tick_ms - self.version.offset_ms).collect()
    }
}

/// What the evaluation of a rule needs besides the response to its query, such as a way for templates to run further
/// queries.
pub(crate) struct StepContext<'a> {
    pub(crate) queries: &'a dyn RuleQueries,
    pub(crate) lines: &'a dyn LineApi,
    /// The maximum number of alerts of one rule.
    pub(crate) max_alerts: usize,
}

impl StepContext<'_> {
    /// Builds a rule's alerts and samples from the response to its query. A rule that fails writes nothing. It keeps
    /// its alerts, unless it has exceeded the `limit` of its group.
    pub(crate) fn finish(
        &self,
        scope: &Scope,
        step: &mut RuleStep<'_>,
        replayed: Option<RuleQueryResult>,
        response: RuleQueryResult,
    ) {
        let started = Instant::now();
        let version = step.version;
        let tick_ms = step.tick_ms;
        let done = &mut *step.done;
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
        let before_bytes = LazyCell::new(|| bytes_of(&before, *link_bytes));
        let limit_bytes = LazyCell::new(|| scope.budget.limit_bytes());
        let mut reservation = scope.budget.reservation();
        let mut admit = |size: AlertsSize| {
            if size.alerts > self.max_alerts {
                let limit = self.max_alerts;
                let found = size.alerts;
                return Err(RuleError::TooManyAlerts { limit, found });
            }
            version.time_left(started)?;
            if size.made == 0 {
                return Ok(());
            }
            // Extrapolate the total size from the alerts that were built so far, so that an oversized rule fails early.
            // If many rules each grew to the limit before they failed, together they would take many times the limit.
            let is_large = size.bytes > *limit_bytes / LARGE_SHARE;
            let bytes = if is_large {
                size.bytes / size.made * size.alerts
            } else {
                size.bytes
            };
            let bytes = bytes + size.alerts * *link_bytes;
            let more_bytes = bytes.saturating_sub(*before_bytes);
            let fits = if bytes <= SMALL_BYTES {
                reservation.grow_beyond_limit_to(more_bytes)
            } else if more_bytes <= *before_bytes / STEADY_SHARE {
                reservation.grow_beyond_share_to(more_bytes)
            } else {
                reservation.grow_to(more_bytes)
            };
            fits.then_some(()).ok_or(RuleError::TooLarge(*limit_bytes))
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

    /// Runs the `query` of a template, blocking the thread. As in Loki, the query has the language of its group.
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
                    logql::evaluate(self.lines, tenant, expr, time_ms - version.offset_ms, timeout);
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

/// Returns the samples of an evaluation. They are preceded by stale markers for the series that were `written` by the
/// previous evaluation and are absent now. Also updates `written` to the current series.
fn with_stale_markers(samples: Vec<RuleResult>, written: &mut Written, time_ms: i64) -> Vec<Sample> {
    let mut all = Vec::new();
    let series = || samples.iter().map(|sample| &sample.labels);
    if !series().eq(written.iter()) {
        let still: HashSet<&Labels> = series().collect();
        let ended = written.iter().filter(|labels| !still.contains(labels));
        all.extend(ended.map(|labels| (time_ms, stale_marker(labels))));
        *written = series().cloned().collect();
    }
    all.extend(samples.into_iter().map(|sample| (time_ms, sample)));
    all
}

/// Returns the size of a rule's alerts, as it is counted for `alerting.max_alerts_bytes`. It includes `link_bytes` for
/// each alert, because each is stored with the link to its expression.
pub(crate) fn bytes_of(alerts: &[ActiveAlert], link_bytes: usize) -> usize {
    alerts.iter().map(|alert| alert.bytes() + link_bytes).sum()
}

/// Returns a stale marker for the series with these labels.
pub(crate) fn stale_marker(labels: &Labels) -> RuleResult {
    RuleResult {
        labels: labels.clone(),
        value: STALE,
        histogram: None,
    }
}
