//! Ranks a tenant's series by how they changed with an alert, with an expression, or at a time.
//!
//! The subject is evaluated first, and its change decides the compared range (`subject`). All series in that range are
//! then streamed (`scan`), turned into rates, quantiles and levels (`measure`), scored (`score`) and folded (`rank`).
//! Meanwhile, the tenant's log lines are counted by pattern (`lines`). The result says when it is unsure (`doubt`).

mod alert;
mod answer;
mod doubt;
mod expression;
mod finding;
mod grid;
mod histograms;
mod incident;
mod lines;
mod meaning;
mod measure;
mod rank;
mod request;
mod scan;
mod score;
mod shape;
mod signal;
mod subject;
mod summary;
#[cfg(test)]
mod tests;
mod turnover;
mod unusable;
mod wording;

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, try_join3};
use quorate_analysis_api::diagnose::{DiagnoseParams, Diagnosis, MAX_LIMIT, Subject};
use quorate_analysis_api::related::Related;
use quorate_api::{ApiError, Caller, QueryApi, ReadOptions, parsing};
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_query::ast::ValueType;
use quorate_query::{Features, check_height, parse_with};
use quorate_ruler_api::{AlertDiagnoser, RulerApi};
use quorate_runtime::{Bound, Clock, FairQueue, QueueOptions};
use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};

use crate::related::{Relater, Scan, window_of};
use alert::Sought;
use doubt::Missing;
use expression::Quantity;
use grid::{Grid, MAX_POINTS, seconds};
use lines::{Clues, Namesakes, OwnLog};
use request::{Request, blocking};
use scan::{ScanLimits, Selection};
use score::Scorer;
use subject::{DEFAULT_INTERVAL_MS, SubjectQuery};

/// The maximum number of series that one diagnosis compares.
const MAX_SERIES: usize = 250_000;
/// The maximum number of threads that compare series. More would only wait for the single thread that reads.
const MAX_THREADS: usize = 4;
/// The maximum value of the parameters `before` and `after`, in days.
const MAX_REACH_DAYS: i64 = 7;
/// The maximum number of selectors in `match[]`.
const MAX_SELECTORS: usize = 16;
/// How far the clock of a client may be ahead.
const MAX_AHEAD_MS: i64 = 60_000;
/// The queue of diagnoses. A tenant gets only one of the two permits, so that a flood of its requests leaves the other
/// free.
const QUEUE: QueueOptions = QueueOptions {
    max_running: Bound::fixed(2),
    max_running_per_tenant: Bound::fixed(1),
    max_waiting_per_tenant: Bound::fixed(15),
    ..QueueOptions::new("diagnoses", "diagnoses")
};

/// Finds what changed with an alert.
pub struct Diagnoser {
    query: Arc<dyn QueryApi>,
    ruler: Arc<dyn RulerApi>,
    relater: Relater,
    clock: Arc<dyn Clock>,
    features: Features,
    lookback_ms: i64,
    limits: ScanLimits,
    queue: FairQueue,
}

/// What a diagnosis is about, after its text has been parsed.
enum Topic {
    Alert(Sought),
    Expression(Vec<Quantity>, i64),
    Time(i64),
}

/// The other parameters of a diagnosis.
#[derive(Default)]
struct Options {
    limit: usize,
    before_ms: Option<i64>,
    after_ms: Option<i64>,
    matches: Vec<String>,
    read: ReadOptions,
    /// Whether to search for the subject's lines and spans. A diagnosis for a notification skips that search to save
    /// time.
    finds_related: bool,
}

fn bad(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, message)
}

impl Diagnoser {
    /// Creates the diagnoser of a node, which looks up alerts at `ruler`.
    pub fn new(context: &Context, ruler: Arc<dyn RulerApi>) -> Diagnoser {
        let read = &context.config.read;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let queue = FairQueue::new(QUEUE);
        context.metrics.observe_queues([&queue]);
        Diagnoser {
            query: context.query.clone(),
            ruler,
            relater: Relater::new(context),
            clock: context.clock.clone(),
            features: context.config.query_features(),
            lookback_ms: read.lookback.as_millis().try_into().unwrap_or(i64::MAX),
            limits: ScanLimits {
                max_series: MAX_SERIES,
                max_samples: read.max_samples,
                threads: cores
                    .min(read.max_threads_per_query as usize)
                    .clamp(1, MAX_THREADS),
            },
            queue,
        }
    }

    /// Ranks the series and the patterns of lines that changed with the subject. Dropping the future stops the work.
    pub async fn diagnose(&self, caller: Caller, params: DiagnoseParams) -> Result<Diagnosis, ApiError> {
        check(&params)?;
        let DiagnoseParams {
            subject,
            limit,
            before_ms,
            after_ms,
            matches,
            read,
        } = params;
        let topic = match subject {
            Subject::Alert(text) => Topic::Alert(Sought::parse(&caller.tenant, text).await?),
            Subject::Query { query, time_ms } => Topic::Expression(
                self.quantities(&caller.tenant, query).await?,
                self.checked_time(time_ms)?,
            ),
            Subject::Time(time_ms) => Topic::Time(self.checked_time(time_ms)?),
        };
        self.run_queued(
            caller,
            topic,
            Options {
                limit,
                before_ms,
                after_ms,
                matches,
                read,
                finds_related: true,
            },
        )
        .await
    }

    async fn run_queued(&self, caller: Caller, topic: Topic, params: Options) -> Result<Diagnosis, ApiError> {
        let deadline = caller.deadline.into();
        let _permit = self.queue.acquire(&caller.tenant, Some(deadline)).await?;
        tokio::time::timeout_at(deadline, self.run(caller, topic, params)).await.unwrap_or_else(|_| {
            let message = "the diagnosis timed out; compare fewer series with match[], or a shorter range with before and after";
            Err(ApiError::new(ErrorCode::Timeout, message))
        })
    }

    async fn run(&self, caller: Caller, topic: Topic, params: Options) -> Result<Diagnosis, ApiError> {
        let sets = candidate_sets(&caller.tenant, params.matches).await?;
        let request = Request {
            query: self.query.clone(),
            caller,
            read: params.read,
            now_ms: self.clock.now_ms(),
            lookback_ms: self.lookback_ms,
            before_ms: params.before_ms,
            after_ms: params.after_ms,
        };
        let mut warnings = Vec::new();
        let has_subject = !matches!(topic, Topic::Time(_));
        let reference = match topic {
            Topic::Alert(_) => "the alert",
            Topic::Expression(..) | Topic::Time(_) => "the given time",
        };
        let wanted = self.wanted(&request, topic, &mut warnings).await?;
        let time_ms = wanted.time_ms;
        let alert_labels = wanted.labels.clone();
        let own_log = OwnLog::for_subject(&wanted);
        let (subject, grid, doubt) = match subject::find(&request, wanted, &mut warnings).await? {
            Ok(found) => (Some(found.reference), found.grid, found.doubt),
            Err(missing) => {
                let mut doubt = has_subject.then(|| missing.doubt(time_ms));
                // An alert that was sent from elsewhere has no expression. So only its time is diagnosed, and the
                // result gets a warning instead of a doubt.
                let unremarkable = doubt.take_if(|_| missing == Missing::Expression);
                warnings.extend(unremarkable.map(|doubt| doubt.message));
                (None, grid_around(&request, &sets, time_ms).await?, doubt)
            }
        };
        warnings.extend(doubt.iter().map(|doubt| doubt.message.clone()));
        let of_subject = subject.iter().map(|subject| &subject.fixed);
        let of_related = merged(of_subject.chain(alert_labels.iter().map(|labels| &labels.all)));
        let namesakes = Namesakes::of(&of_related);
        let near = subject
            .as_ref()
            .map(|subject| subject.fixed.clone())
            .or(alert_labels.map(|labels| labels.all));
        let near = near.unwrap_or_default();
        let selection = Selection {
            sets,
            near: near.clone(),
            limit: params.limit,
        };
        let scorer = Scorer::new(grid, time_ms, subject);
        let mut of_lines = Vec::new();
        let (scanned, counted, related) = try_join3(
            scan::scan(&request, scorer, selection, self.limits, &mut warnings),
            lines::read(
                &*self.relater.lines,
                &request,
                grid,
                own_log,
                namesakes,
                &mut of_lines,
            )
            .map(Ok),
            self.related(&request, grid, &of_related, params.finds_related)
                .map(Ok),
        )
        .await?;
        let mut logs = None;
        if let Some(counted) = counted {
            let clues = Clues::of(time_ms, scanned.subject.as_ref(), &near, &scanned.changes);
            let rank = move || {
                (
                    Some(lines::rank(&counted, grid, &clues, params.limit, &mut of_lines)),
                    of_lines,
                )
            };
            (logs, of_lines) = blocking(rank).await?;
        }
        warnings.append(&mut of_lines);
        let mut doubts = Vec::from_iter(doubt);
        for doubt in scanned.doubts {
            if doubts.iter().all(|known| known.kind != doubt.kind) {
                warnings.push(doubt.message.clone());
                doubts.push(doubt);
            }
        }
        let mut diagnosis = Diagnosis {
            answer: String::new(),
            start: seconds(grid.start_ms),
            end: seconds(grid.end_ms()),
            step: seconds(grid.step_ms),
            time: seconds(time_ms),
            subject: scanned.subject,
            changes: scanned.changes,
            compared: scanned.compared,
            logs,
            related,
            warnings,
            doubts,
        };
        diagnosis.answer = answer::answer(&diagnosis, reference);
        Ok(diagnosis)
    }

    async fn related(&self, request: &Request, grid: Grid, labels: &Labels, is_wanted: bool) -> Related {
        if !is_wanted || labels.is_empty() {
            return Related::default();
        }
        let scan = Scan {
            caller: &request.caller_for_records(),
            window: window_of(grid.start_ms, grid.end_ms()),
            read: request.read,
        };
        self.relater.find(scan, labels).await
    }

    async fn wanted(
        &self,
        request: &Request,
        topic: Topic,
        warnings: &mut Vec<String>,
    ) -> Result<SubjectQuery, ApiError> {
        let (quantities, labels, time_ms) = match topic {
            Topic::Expression(quantities, time_ms) => (quantities, None, time_ms),
            Topic::Time(time_ms) => (Vec::new(), None, time_ms),
            Topic::Alert(sought) => {
                let alert = alert::find(request, &*self.ruler, sought, warnings).await?;
                let quantities = match alert.expr {
                    Some(expr) => self.quantities(&request.caller.tenant, expr).await?,
                    None => Vec::new(),
                };
                (
                    quantities,
                    Some(alert.labels),
                    alert.active_at_ms.clamp(0, request.now_ms),
                )
            }
        };
        Ok(SubjectQuery {
            quantities,
            labels,
            time_ms,
        })
    }

    async fn quantities(&self, tenant: &str, query: String) -> Result<Vec<Quantity>, ApiError> {
        let features = self.features;
        parsing::parse(tenant, parsing::is_quick(&query), move || {
            let invalid = |why: String| bad(format!("invalid parameter \"query\": {why}"));
            let expr = parse_with(&query, features).map_err(|error| invalid(error.to_string()))?;
            check_height(&expr).map_err(|error| invalid(error.to_string()))?;
            match expr.value_type() {
                ValueType::Vector | ValueType::Scalar => Ok(expression::quantities(&expr)),
                other => Err(invalid(format!(
                    "expected an instant vector, found a {}",
                    other.documented()
                ))),
            }
        })
        .await
    }

    fn checked_time(&self, time_ms: i64) -> Result<i64, ApiError> {
        let now_ms = self.clock.now_ms();
        if (0..=now_ms + MAX_AHEAD_MS).contains(&time_ms) {
            Ok(time_ms.min(now_ms))
        } else {
            Err(bad("the time of a diagnosis must be between 1970 and now"))
        }
    }
}

impl AlertDiagnoser for Diagnoser {
    fn summarize(&self, caller: Caller, labels: Labels) -> BoxFuture<'_, Result<String, ApiError>> {
        Box::pin(async move {
            let params = Options {
                limit: summary::CHANGES,
                ..Options::default()
            };
            let diagnosis = self
                .run_queued(caller, Topic::Alert(Sought::Notified(labels)), params)
                .await?;
            Ok(summary::summary(&diagnosis))
        })
    }
}

fn check(params: &DiagnoseParams) -> Result<(), ApiError> {
    let max_ms = MAX_REACH_DAYS * 86_400_000;
    if !(1..=MAX_LIMIT).contains(&params.limit) {
        return Err(bad(format!("limit must be from 1 to {MAX_LIMIT}")));
    }
    if params
        .before_ms
        .is_some_and(|before_ms| !(1..=max_ms).contains(&before_ms))
    {
        return Err(bad(format!(
            "before must be more than 0 and at most {MAX_REACH_DAYS}d"
        )));
    }
    if params
        .after_ms
        .is_some_and(|after_ms| !(0..=max_ms).contains(&after_ms))
    {
        return Err(bad(format!("after must be from 0 to {MAX_REACH_DAYS}d")));
    }
    if params.matches.len() > MAX_SELECTORS {
        return Err(bad(format!(
            "a diagnosis takes at most {MAX_SELECTORS} selectors in match[]"
        )));
    }
    if params.read.partial_response {
        return Err(bad("a diagnosis needs all shards; leave out partial_response"));
    }
    Ok(())
}

async fn candidate_sets(tenant: &str, matches: Vec<String>) -> Result<Vec<Vec<Matcher>>, ApiError> {
    if matches.is_empty() {
        return Ok(vec![vec![signal::matcher(MatchOp::Ne, meaning::NAME, "")]]);
    }
    let invalid = |error: ApiError| {
        ApiError::new(
            error.code,
            format!("invalid parameter \"match[]\": {}", error.message),
        )
    };
    parsing::parse_matches(tenant, matches).await.map_err(invalid)
}

/// Returns the labels of all sets. A later set overrides an earlier one.
fn merged<'a>(sets: impl Iterator<Item = &'a Labels>) -> Labels {
    let mut all = LabelsBuilder::new();
    for (name, value) in sets.flatten() {
        all.set(name, value);
    }
    all.build()
}

/// Returns the grid for a diagnosis without a subject. By default, it begins 160 sample intervals before `time_ms`, but
/// at least ten minutes before. It extends a quarter as far after `time_ms`.
async fn grid_around(request: &Request, sets: &[Vec<Matcher>], time_ms: i64) -> Result<Grid, ApiError> {
    let intervals = request.intervals(sets, time_ms).await?;
    let interval_ms = intervals.map_or(DEFAULT_INTERVAL_MS, |intervals| intervals.short_ms);
    let before_ms = (160 * interval_ms).clamp(600_000, subject::longest_before_ms(interval_ms));
    let (start_ms, end_ms) = request.range_ms(time_ms, before_ms, before_ms / 4);
    Ok(Grid::covering(start_ms, end_ms, interval_ms, MAX_POINTS))
}
