//! Evaluates the subject, finds its change, and chooses the range in which the other series are compared with it.

use std::ops::Range;

use quorate_analysis_api::diagnose::Doubt;
use quorate_api::{ApiError, RangeParams};
use quorate_query::ast::ValueType;
use quorate_query::value::{MatrixSeries, Value};
use quorate_series::Labels;

use super::alert::AlertLabels;
use super::doubt::Missing;
use super::expression::Quantity;
use super::finding::{Basis, Finder, Finding, Relevance, points};
use super::grid::{Grid, MAX_POINTS};
use super::incident::{Incident, MIN_SLACK};
use super::meaning::NAME;
use super::measure::ALERT_SERIES;
use super::request::{Request, blocking};
use super::score::Reference;
use super::shape::{self, Shift};
use super::unusable::{self, Unusable};

/// The sample interval that is assumed if it can't be measured from any series.
pub(super) const DEFAULT_INTERVAL_MS: i64 = 15_000;
const MINUTE_MS: i64 = 60_000;
/// The maximum number of points at which the subject is evaluated to find its change.
const MAX_SEARCHED_POINTS: usize = 1_000;
/// The maximum number of the subject's selectors whose sample intervals are measured.
const MAX_PROBED: usize = 4;
/// When one of several series is chosen, their changes are weighted by `Shift::surprise`. At this surprise, a change
/// gets half of the full weight.
const HALF_SURPRISE: f64 = 3.0;
/// The minimum number of points before a change that are compared, as far as the data has them.
const BASELINE_POINTS: usize = 120;

/// The subject to evaluate, and the time that is diagnosed.
pub(super) struct SubjectQuery {
    /// The quantities, in the order in which they are tried.
    pub(super) quantities: Vec<Quantity>,
    /// The labels of the alert. Without an alert, the series that changed most is chosen.
    pub(super) labels: Option<AlertLabels>,
    pub(super) time_ms: i64,
}

/// The subject, and the grid for the comparison.
pub(super) struct Found {
    pub(super) reference: Reference,
    pub(super) grid: Grid,
    pub(super) doubt: Option<Doubt>,
}

/// One series of a quantity, on the grid that is searched.
struct SubjectSeries {
    labels: Labels,
    /// The values of the series as PromQL returns them.
    drawn: Vec<f64>,
    finding: Finding,
    /// Whether this is the only series of the quantity.
    is_alone: bool,
    /// The number of series that the request could refer to.
    matching: usize,
}

/// How a quantity is evaluated.
#[derive(Clone, Copy)]
struct Search {
    grid: Grid,
    lookback_ms: Option<i64>,
}

/// Returns the series of the subject whose change is to be explained, or the reason why there is none.
pub(super) async fn find(
    request: &Request,
    wanted: SubjectQuery,
    warnings: &mut Vec<String>,
) -> Result<Result<Found, Missing>, ApiError> {
    let mut best: Option<(Quantity, Search, SubjectSeries)> = None;
    let mut missing = Missing::Expression;
    let mut left_out = None;
    for quantity in wanted.quantities {
        let search = plan(request, &quantity, wanted.time_ms).await?;
        let mut series = evaluate(request, &quantity, search).await?;
        if quantity.is_counted {
            series.iter_mut().for_each(skip_leading_zeros);
        }
        let labels = wanted.labels.clone();
        let time_ms = wanted.time_ms;
        // Exclude series such as `ALERTS` unless the query names them. They have the labels of their alert, so a
        // selector without a metric name would match them too.
        let unasked = ALERT_SERIES.into_iter().filter(|name| !quantity.names(name));
        let unasked: Vec<&str> = unasked.collect();
        let searched = quantity.clone();
        let (found, warning) = blocking(move || {
            let matching = matching(&series, labels.as_ref(), &unasked);
            let mut unusable = Unusable::near(time_ms);
            for series in &matching {
                if let Some(first) = unusable::first(&series.timestamps_ms, &series.values) {
                    unusable.add(&series.labels, first);
                }
            }
            let finder = Finder::new(&searched, search.grid, time_ms, matching.len(), labels.is_some());
            let found = choose(&matching, series.len() == 1, &finder, search.grid);
            (found, unusable.warning("the subject's series"))
        })
        .await?;
        // If a series has unusable values, for example because it became infinite, only its noise is left to search. So
        // if no change was found, report the unusable values as the reason.
        let found = found.map_err(|why| warning.as_ref().map_or(why, |_| Missing::UsableValues));
        left_out = left_out.or(warning);
        let found = match found {
            Ok(found) => found,
            Err(why) => {
                missing = missing.max(why);
                continue;
            }
        };
        let relevance = found.finding.relevance;
        if best
            .as_ref()
            .is_none_or(|(.., best)| relevance > best.finding.relevance)
        {
            best = Some((quantity, search, found));
        }
        if relevance == Relevance::Near {
            break;
        }
    }
    warnings.extend(left_out);
    let Some((quantity, search, found)) = best else {
        return Ok(Err(missing));
    };
    if found.matching > 1 {
        let matching = found.matching;
        let labels = &found.labels;
        let which = if wanted.labels.is_some() {
            " that fit the alert's labels"
        } else {
            ""
        };
        warnings.push(format!(
            "the expression has {matching} series{which}; the subject is the one that changed most, {labels}"
        ));
    }
    let Finding { incident, basis, .. } = &found.finding;
    let (grid, values) = compared_part(request, search.grid, &found.finding, wanted.time_ms);
    let index_of = |searched: usize| grid.index_of(search.grid.time_ms(searched));
    // A range that the user has set may contain other changes, so the shift is measured only within the calm part.
    let calm = shape::only(
        &values,
        index_of(incident.calm.start)..index_of(incident.calm.end - 1) + 1,
    );
    let Some(shift) = Shift::find(&calm, index_of(incident.shift.during.start), MIN_SLACK) else {
        return Ok(Err(Missing::ClearChange));
    };
    let reference = Reference {
        query: query_of(request, &quantity, search, &found).await,
        fixed: quantity.fixed_labels(&found.labels),
        basis: *basis,
        labels: found.labels,
        kind: quantity.kind(),
        values,
        shift,
        window_ms: quantity.window_ms().min(grid.end_ms() - grid.start_ms),
    };
    Ok(Ok(Found {
        reference,
        grid,
        doubt: found.finding.doubt,
    }))
}

/// Returns how far the default range may extend before a time: two hours, or more if two hours have too few samples.
pub(super) fn longest_before_ms(interval_ms: i64) -> i64 {
    (120 * MINUTE_MS).max(24 * interval_ms)
}

/// Returns how far the default range may extend after a time.
pub(super) fn longest_after_ms(interval_ms: i64) -> i64 {
    longest_before_ms(interval_ms) / 4
}

async fn plan(request: &Request, quantity: &Quantity, time_ms: i64) -> Result<Search, ApiError> {
    let selectors: Vec<_> = quantity
        .expr
        .selectors()
        .map(|selector| selector.matchers.clone())
        .collect();
    let mut intervals = Vec::new();
    for matchers in selectors.iter().take(MAX_PROBED) {
        intervals.extend(request.intervals(std::slice::from_ref(matchers), time_ms).await?);
    }
    let interval_ms = intervals
        .iter()
        .map(|found| found.short_ms)
        .min()
        .unwrap_or(DEFAULT_INTERVAL_MS);
    let before_ms = (600 * interval_ms)
        .max(quantity.window_ms().saturating_mul(6))
        .min(longest_before_ms(interval_ms));
    let (start_ms, end_ms) = request.range_ms(
        time_ms,
        before_ms,
        (before_ms / 2).min(longest_after_ms(interval_ms)),
    );
    // Shorten the lookback, so that the subject ends after two missed samples like the other series, and not a whole
    // lookback later.
    let longest_ms = intervals.iter().map(|found| found.longest_ms).max();
    let lookback_ms = longest_ms
        .filter(|_| intervals.len() == selectors.len())
        .map(|longest_ms| {
            if longest_ms <= request.lookback_ms {
                (longest_ms * 5 / 2).min(request.lookback_ms)
            } else {
                longest_ms * 3 / 2
            }
        });
    let grid = Grid::covering(start_ms, end_ms, interval_ms, MAX_SEARCHED_POINTS);
    Ok(Search { grid, lookback_ms })
}

async fn evaluate(
    request: &Request,
    quantity: &Quantity,
    search: Search,
) -> Result<Vec<MatrixSeries>, ApiError> {
    let params = RangeParams {
        query: quantity.query(),
        start_ms: search.grid.start_ms,
        end_ms: search.grid.end_ms(),
        step_ms: search.grid.step_ms,
        lookback_ms: search.lookback_ms,
        read: request.read,
    };
    match request.query.range(request.caller.clone(), params).await?.value {
        Value::Matrix(series) => Ok(series),
        _ => Ok(Vec::new()),
    }
}

/// Drops the leading zeros of a count of series, because a series doesn't count as absent before it has ever existed.
fn skip_leading_zeros(counts: &mut MatrixSeries) {
    let zeros = counts.values.iter().take_while(|count| **count == 0.0).count();
    counts.timestamps_ms.drain(..zeros);
    counts.values.drain(..zeros);
}

/// Returns the series that fit the alert's labels best, or all series if there is no alert. Series of the `unasked`
/// metrics are always left out.
fn matching<'a>(
    all: &'a [MatrixSeries],
    alert: Option<&AlertLabels>,
    unasked: &[&str],
) -> Vec<&'a MatrixSeries> {
    let fit = |series: &MatrixSeries| match series.labels.get(NAME) {
        Some(name) if unasked.contains(&name) => None,
        _ => alert.map_or(Some(Default::default()), |alert| alert.fit(&series.labels)),
    };
    let best = all.iter().filter_map(fit).max();
    all.iter()
        .filter(|series| best.is_some() && fit(series) == best)
        .collect()
}

/// Chooses the series with the most relevant change. Among equally relevant changes, the largest wins.
fn choose(
    matching: &[&MatrixSeries],
    is_alone: bool,
    finder: &Finder,
    grid: Grid,
) -> Result<SubjectSeries, Missing> {
    let mut missing = Missing::Series;
    let changed = matching.iter().filter_map(|series| {
        let finding = finder.find(series).map_err(|why| missing = missing.max(why));
        Some((series, finding.ok()?))
    });
    let size = |finding: &Finding| {
        let shift = &finding.incident.shift;
        (1.0 - HALF_SURPRISE / (HALF_SURPRISE + shift.surprise)) * (1.0 + shift.relative())
    };
    let best =
        changed.max_by(|(_, a), (_, b)| a.relevance.cmp(&b.relevance).then(size(a).total_cmp(&size(b))));
    let (series, finding) = best.ok_or(missing)?;
    Ok(SubjectSeries {
        labels: series.labels.clone(),
        drawn: points(series, grid),
        finding,
        is_alone,
        matching: matching.len(),
    })
}

/// Returns the points that cover a change, a baseline four times as long, some of the recovery, and the point `anchor`.
fn surroundings(incident: &Incident, anchor: usize) -> Range<usize> {
    let Incident { shift, calm, .. } = incident;
    let len = shift.during.len();
    let start = shift.during.start.saturating_sub((4 * len).max(BASELINE_POINTS));
    let end = shift.during.end + (len / 2).max(4);
    start.max(calm.start).min(anchor)..end.min(calm.end).max(anchor + 1)
}

/// Returns the grid on which series are compared, and the subject's values on that grid.
fn compared_part(request: &Request, searched: Grid, found: &Finding, time_ms: i64) -> (Grid, Vec<f64>) {
    let Range { mut start, mut end } = surroundings(&found.incident, searched.index_of(time_ms));
    if request.before_ms.is_some() {
        start = 0;
    }
    if request.after_ms.is_some() {
        end = searched.len;
    }
    // End the range at the subject's last value, but don't move its start to the subject's first value. If the subject
    // is young, the time before it began shows the usual variation of the other series.
    let last = (start..end)
        .rfind(|at| !found.values[*at].is_nan())
        .unwrap_or(start);
    let grid = Grid::covering(
        searched.time_ms(start),
        searched.time_ms(last),
        searched.step_ms,
        MAX_POINTS,
    );
    let values = (0..grid.len).map(|at| found.values[searched.index_of(grid.time_ms(at))]);
    (grid, values.collect())
}

/// Returns a PromQL query for the subject's series. The query is narrowed to that one series if possible.
async fn query_of(request: &Request, quantity: &Quantity, search: Search, found: &SubjectSeries) -> String {
    let mut query = quantity.query();
    let mut is_alone = found.is_alone;
    if !is_alone && let Some(narrowed) = quantity.narrowed(&found.labels) {
        // Check the narrowed query by running it, because narrowing changes the result of `topk` and of some joins, and
        // may even make the query fail.
        let series = evaluate(request, &narrowed, search).await.unwrap_or_default();
        let is_same = |(a, b): (f64, &f64)| (a - b).abs() <= 1e-9 * a.abs() || (a.is_nan() && b.is_nan());
        if let [only] = &series[..]
            && only.labels.get(NAME) == found.labels.get(NAME)
            && points(only, search.grid)
                .into_iter()
                .zip(&found.drawn)
                .all(is_same)
        {
            query = narrowed.query();
            is_alone = true;
        }
    }
    match found.finding.basis {
        _ if !is_alone || quantity.expr.value_type() != ValueType::Vector => query,
        Basis::Values => query,
        Basis::ValuesOrZero => format!("sum({query}) or vector(0)"),
        Basis::Presence => format!("count({query}) or vector(0)"),
    }
}
