//! Evaluates rules over stored data. Their queries count as a client's queries, so the tenant's limits apply.

use std::time::{Duration, Instant};

use quorate_alerting::rules::{
    ActivePeriod, GroupContext, Language, Replay, Rule, RuleGroup, sees_the_range,
};
use quorate_api::{ApiError, Caller, InstantParams, RangeParams, ReadOptions};
use quorate_http_server::app::App;
use quorate_logql::Times;
use quorate_promql::value::{Value, VectorSample};
use quorate_proto::ErrorCode;
use quorate_ruler_api::EvaluationSettings;
use quorate_runtime::off_worker;
use quorate_series::{Labels, show_time_ms};

/// The maximum number of results in all evaluations together. That is enough for 1,388 alerts that are evaluated every
/// minute for a day.
const MAX_RESULTS: usize = 2_000_000;
/// The maximum number of alerts in a preview, and the maximum size of all their labels in bytes.
const MAX_ALERTS: (usize, usize) = (50_000, 32 << 20);
/// The time range is evaluated in pieces. The first value is the target number of results per piece, and the second is
/// the maximum number of evaluation times (*ticks*) per piece.
const PIECE: (usize, i64) = (100_000, 2_000);
const MAX_WARNINGS: usize = 10;
/// How long a preview computes before it checks whether its client is still connected.
const SLICE: Duration = Duration::from_millis(20);

/// Repeats `step` for at most about `SLICE`. Returns `false` once `step` has returned `false`, and `true` if the time
/// ran out first.
pub(super) fn for_a_slice(mut step: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while step() {
        if began.elapsed() > SLICE {
            return true;
        }
    }
    false
}

/// Evenly spaced evaluation times, called *ticks*. There is at least one tick.
#[derive(Clone, Copy)]
pub(super) struct Ticks {
    pub(super) first_ms: i64,
    pub(super) step_ms: i64,
    pub(super) count: i64,
}

impl Ticks {
    pub(super) fn last_ms(self) -> i64 {
        self.first_ms + (self.count - 1) * self.step_ms
    }
}

pub(super) struct Past<'a> {
    app: &'a App,
    caller: &'a Caller,
    settings: &'a EvaluationSettings,
    results: usize,
    label_bytes: usize,
    pub(super) periods: Vec<ActivePeriod>,
    pub(super) warnings: Vec<String>,
}

fn too_many(what: String) -> ApiError {
    let advice = "add a comparison to the query, select fewer series, or take a shorter period";
    ApiError::new(
        ErrorCode::QueryLimit,
        format!("a preview has at most {what}; {advice}"),
    )
}

impl<'a> Past<'a> {
    pub(super) fn new(app: &'a App, caller: &'a Caller, settings: &'a EvaluationSettings) -> Past<'a> {
        Past {
            app,
            caller,
            settings,
            results: 0,
            label_bytes: 0,
            periods: Vec::new(),
            warnings: Vec::new(),
        }
    }

    pub(super) fn warn(&mut self, warning: String) {
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Replays one rule over the ticks in `left`, piece by piece, and adds the periods of its alerts. The piece size
    /// grows while there are few results, and is halved when an evaluation fails.
    pub(super) async fn replay(
        &mut self,
        group: &RuleGroup,
        rule: &Rule,
        mut left: Ticks,
    ) -> Result<(), ApiError> {
        let max_ticks = if sees_the_range(&rule.expr) { 1 } else { PIECE.1 };
        let mut replay = Replay::new(group, rule);
        let mut count = 1;
        let mut failures = Failures::default();
        while left.count > 0 {
            let piece = Ticks {
                count: left.count.min(count),
                ..left
            };
            match self.query(group.language, &rule.expr, piece).await {
                Ok(results) => {
                    let found: usize = results.iter().map(Vec::len).sum();
                    let fitting = piece.count * PIECE.0 as i64 / found.max(1) as i64;
                    count = fitting.min(8 * piece.count).clamp(1, max_ticks);
                    self.evaluate(&mut replay, piece, results, &mut failures).await?;
                }
                Err(error) if error.code != ErrorCode::Execution => return Err(error),
                Err(_) if piece.count > 1 => {
                    count = piece.count / 2;
                    continue;
                }
                Err(error) => failures.add(piece.first_ms, error.message),
            }
            left.first_ms = piece.last_ms() + piece.step_ms;
            left.count -= piece.count;
        }
        if let Some((time_ms, error)) = failures.first {
            let name = &rule.name;
            let count = failures.count;
            let time = show_time_ms(time_ms);
            self.warnings.push(format!(
                "{name} would have failed at {count} evaluations, first at {time}: {error:.500}"
            ));
        }
        self.keep(replay.finish().collect())
    }

    /// Evaluates `expr`, and returns its result at each tick.
    async fn query(
        &mut self,
        language: Language,
        expr: &str,
        ticks: Ticks,
    ) -> Result<Vec<Vec<VectorSample>>, ApiError> {
        let apis = self.app.backend.apis()?;
        let read = ReadOptions::default();
        let query = expr.to_owned();
        let [start_ms, end_ms] = [ticks.first_ms, ticks.last_ms()]
            .map(|tick_ms| tick_ms.saturating_sub(self.settings.query_offset_ms));
        let step_ms = ticks.step_ms;
        let (value, _memory) = match language {
            Language::PromQl => {
                let params = RangeParams {
                    query,
                    start_ms,
                    end_ms,
                    step_ms,
                    lookback_ms: None,
                    read,
                };
                let response = apis.query.range(self.caller.clone(), params).await?;
                response
                    .warnings
                    .into_iter()
                    .for_each(|warning| self.warn(warning));
                (response.value, Some(response.memory))
            }
            Language::LogQl => {
                let times = Times::Range {
                    start_ms,
                    end_ms,
                    step_ms,
                };
                (apis.lines.metrics(self.caller, query, times, read).await?.0, None)
            }
        };
        let Value::Matrix(all) = value else {
            return Err(ApiError::new(
                ErrorCode::BadData,
                "the query of a rule must give series",
            ));
        };
        self.results += all.iter().map(|series| series.values.len()).sum::<usize>();
        if self.results > MAX_RESULTS {
            return Err(too_many(format!(
                "{MAX_RESULTS} results in all evaluations together"
            )));
        }
        let mut results = vec![Vec::new(); ticks.count as usize];
        off_worker(!all.is_empty(), || {
            for series in all {
                for (timestamp_ms, value) in series.timestamps_ms.into_iter().zip(series.values) {
                    let at = usize::try_from((timestamp_ms - start_ms) / step_ms).ok();
                    if let Some(result) = at.and_then(|at| results.get_mut(at)) {
                        let labels = series.labels.clone();
                        result.push(VectorSample {
                            labels,
                            timestamp_ms,
                            value,
                            histogram: None,
                        });
                    }
                }
            }
        });
        Ok(results)
    }

    async fn evaluate(
        &mut self,
        replay: &mut Replay,
        ticks: Ticks,
        results: Vec<Vec<VectorSample>>,
        failures: &mut Failures,
    ) -> Result<(), ApiError> {
        let mut results = (0..).map(|at| ticks.first_ms + at * ticks.step_ms).zip(results);
        loop {
            let mut ended = Vec::new();
            let context = GroupContext {
                external_labels: self
                    .settings
                    .labeling
                    .as_ref()
                    .map(|labeling| labeling.external_labels()),
                ..GroupContext::default()
            };
            let step = || {
                let Some((tick_ms, result)) = results.next() else {
                    return false;
                };
                let query = |expr: &str| {
                    Ok(self
                        .query_of_template(expr, tick_ms)
                        .map_err(|error| error.message)?)
                };
                let (periods, error) = replay.tick(tick_ms, result, &query, context);
                ended.extend(periods);
                if let Some(error) = error {
                    failures.add(tick_ms, error.to_string());
                }
                true
            };
            let goes_on = off_worker(true, || for_a_slice(step));
            self.keep(ended)?;
            if !goes_on {
                return Ok(());
            }
            tokio::task::yield_now().await;
        }
    }

    /// Implements the template function `query` for the templates of labels. This blocks.
    fn query_of_template(&self, expr: &str, time_ms: i64) -> Result<Vec<VectorSample>, ApiError> {
        let params = InstantParams {
            query: expr.to_owned(),
            time_ms,
            lookback_ms: None,
            read: ReadOptions::default(),
        };
        let response = self
            .app
            .backend
            .apis()?
            .query
            .instant(self.caller.clone(), params);
        match tokio::runtime::Handle::current().block_on(response)?.value {
            Value::Vector(samples) => Ok(samples),
            Value::Scalar { timestamp_ms, value } => Ok(vec![VectorSample {
                labels: Labels::empty(),
                timestamp_ms,
                value,
                histogram: None,
            }]),
            _ => Err(ApiError::new(ErrorCode::BadData, "the query gives no vector")),
        }
    }

    fn keep(&mut self, periods: Vec<ActivePeriod>) -> Result<(), ApiError> {
        self.label_bytes += periods
            .iter()
            .map(|period| period.alert.labels.as_bytes().len())
            .sum::<usize>();
        self.periods.extend(periods);
        let (count, bytes) = MAX_ALERTS;
        if self.periods.len() > count || self.label_bytes > bytes {
            return Err(too_many(format!(
                "{count} alerts, with {} MiB of labels",
                bytes >> 20
            )));
        }
        Ok(())
    }
}

/// The evaluations of a rule that have failed.
#[derive(Default)]
struct Failures {
    count: usize,
    first: Option<(i64, String)>,
}

impl Failures {
    fn add(&mut self, time_ms: i64, error: String) {
        self.count += 1;
        self.first.get_or_insert((time_ms, error));
    }
}
