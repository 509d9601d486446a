//! The functions that compare each series with its own past: `anomaly_score` and its band, and `forecast`.
//!
//! The argument is evaluated at the steps, at the points just before them, and over the week before those. The source
//! may provide the fits of that week, since it can cache them.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_series::Labels;
use quorate_statistics::fit::{Fit, Fitted, Model};
use quorate_statistics::history::{MIN_VALUES, POINT_MS, RECENT, WEEK, end_at, point_at};

use crate::ast::functions::{BaselineFunction, FunctionSpec, TimeUse};
use crate::ast::{At, Call, DurationValue, Expr};
use crate::eval::annotate;
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::{drop_metadata, metric_name};
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::scalar::{self, Scalar};
use crate::eval::vector::{Ready, Vector, duplicate_labels};
use crate::parse::DurationContext;
use crate::source::{FIT_BYTES, FitRequest, Fits};
use crate::value::EvalError;

/// Begins the evaluation of a call.
#[inline(never)] // keeps the stack frames of nested expressions small
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    function: BaselineFunction,
) -> Result<Vector<'q>, EvalError> {
    let unpinned = unpinned(call)?;
    let seconds = call
        .args
        .get(1)
        .map(|seconds| scalar::evaluate(ctx, seconds, grid));
    let results = Results {
        ctx,
        call,
        function,
        seconds: seconds.transpose()?.unwrap_or(Scalar::Constant(0.0)),
        steps: grid.count,
    };
    let (labels, columns) = match unpinned {
        None => results.of(ctx, &call.args[0], grid)?,
        Some((expr, at)) => {
            let time_ms = ctx.times(Some(at), None)?.reference_ms(0);
            let inner = ctx.within(&expr);
            let found = results.of(&inner, &expr, grid_of(time_ms, 0, 1)?)?;
            let ((warnings, infos), stats) = (inner.take_annotations(), inner.stats());
            ctx.adopt_annotations(warnings, infos);
            ctx.count_read(stats.series_read as usize, stats.samples_read as usize);
            found
        }
    };
    Vector::new(&ctx.memory, labels, Ready::new(columns))
}

/// The argument without its `@`, if it has one, which then applies to the call. Refuses an argument whose past would
/// depend on the query.
fn unpinned(call: &Call) -> Result<Option<(Expr, At)>, EvalError> {
    let refuse = |what: &str| {
        Err(EvalError::Execution(format!(
            "the argument of {} {what}",
            call.func.name
        )))
    };
    let argument = &call.args[0];
    if argument.calls(FunctionSpec::has_baseline) {
        return refuse(
            "can't use forecast or an anomaly function; store the inner result with a recording rule",
        );
    }
    if argument.descendants().any(depends_on_query) {
        return refuse("can't use start(), end(), step() or range(); write a fixed duration");
    }
    let Some(at) = argument.descendants().find_map(at_of) else {
        return Ok(None);
    };
    let mut expr = argument.clone();
    let (mut left, mut all_pinned) = (vec![&mut expr], true);
    while let Some(next) = left.pop() {
        match next {
            Expr::VectorSelector(selector) => all_pinned &= selector.at.take() == Some(at),
            Expr::MatrixSelector(matrix) => all_pinned &= matrix.selector.at.take() == Some(at),
            Expr::Subquery(subquery) => all_pinned &= subquery.at.take() == Some(at),
            other => left.extend(other.children_mut()),
        }
    }
    if !all_pinned || expr.descendants().any(|inner| at_of(inner).is_some()) {
        return refuse("must have the same @ on all of its outermost selectors and subqueries, and no other");
    }
    Ok(Some((expr, at)))
}

fn at_of(expr: &Expr) -> Option<At> {
    match expr {
        Expr::VectorSelector(selector) => selector.at,
        Expr::MatrixSelector(matrix) => matrix.selector.at,
        Expr::Subquery(subquery) => subquery.at,
        _ => None,
    }
}

fn depends_on_query(expr: &Expr) -> bool {
    let durations = match expr {
        Expr::Call(call) => return call.func.facts.time == TimeUse::Query,
        Expr::VectorSelector(selector) => [selector.offset.as_ref(), None, None],
        Expr::MatrixSelector(matrix) => [matrix.selector.offset.as_ref(), Some(&matrix.range), None],
        Expr::Subquery(node) => [node.offset.as_ref(), Some(&node.range), node.step.as_ref()],
        _ => return false,
    };
    let varies = |duration: &DurationValue| {
        let with = |step_ms, range_ms| duration.resolve_ms(DurationContext { step_ms, range_ms }).ok();
        with(0, 0) != with(1 << 35, 1 << 37)
    };
    durations.into_iter().flatten().any(varies)
}

fn grid_of(start_ms: i64, step_ms: i64, count: usize) -> Result<Grid, EvalError> {
    let out_of_range = || EvalError::BadRequest("the time of the query is out of range".to_owned());
    Grid::of(start_ms, step_ms, count).ok_or_else(out_of_range)
}

/// The points from `first` up to `end`, exclusive.
fn points(ctx: &Context<'_>, first: i64, end: i64) -> Result<Grid, EvalError> {
    let (first_ms, last_ms) = (first.saturating_mul(POINT_MS), (end - 1).saturating_mul(POINT_MS));
    let count = Grid::range(first_ms, last_ms, POINT_MS, ctx.options.max_steps)?.count;
    grid_of(first_ms, POINT_MS, count)
}

/// The numbers of a series at the steps, and at the points before them.
type Observed<'a> = [Packed<'a>; 2];

/// A call, and the evaluation that its results belong to.
struct Results<'q> {
    ctx: &'q Context<'q>,
    call: &'q Call,
    function: BaselineFunction,
    seconds: Scalar<'q>,
    steps: usize,
}

impl<'q> Results<'q> {
    /// The results for the argument `expr` of the evaluation `ctx`. A `grid` of one step stands for all steps.
    fn of<'a>(
        &self,
        ctx: &'a Context<'a>,
        expr: &'a Expr,
        grid: Grid,
    ) -> Result<(Vec<Labels>, Vec<Packed<'q>>), EvalError> {
        let last_ms = grid.time_ms(grid.count - 1);
        let first_point = point_at(grid.time_ms(0)) + 1 - RECENT as i64;
        let grids = [grid, points(ctx, first_point, point_at(last_ms) + 1)?];
        let mut charge = ctx.memory.nothing();
        let (labels, observed): (Vec<_>, Vec<_>) =
            self.observe(ctx, expr, grids, &mut charge)?.into_iter().unzip();
        let mut ends: Vec<i64> = (0..grid.count).map(|step| end_at(grid.time_ms(step))).collect();
        ends.dedup();
        charge.grow(labels.len().saturating_mul(ends.len() * FIT_BYTES), 0)?;
        let request = FitRequest {
            expr,
            model: match self.function {
                BaselineFunction::Forecast => Model::Trend,
                _ => Model::Band,
            },
            series: &labels,
            ends: &ends,
            last_ms,
            options: ctx.options,
        };
        let fits = fits(ctx, &request)?;
        let (mut columns, mut unfitted, mut unusable) = (Vec::new(), false, false);
        for (series, [at_steps, at_points]) in observed.into_iter().enumerate() {
            ctx.work(self.steps * RECENT)?;
            let mut out = Packed::new(&self.ctx.memory, false)?;
            for step in 0..self.steps {
                let looked = step.min(grid.count - 1);
                let (time_ms, value) = (grid.time_ms(looked), at_steps.numbers().get(looked).copied());
                let Some(fit) = &fits[ends.partition_point(|end| *end < end_at(time_ms))][series] else {
                    unfitted |= value.is_some();
                    continue;
                };
                let first = (point_at(time_ms) + 1 - first_point) as usize - RECENT;
                let recent: [f64; RECENT] = std::array::from_fn(|at| {
                    at_points.numbers().get(first + at).copied().unwrap_or(f64::NAN)
                });
                if let Some(value) = value.or_else(|| fit.between_samples(&recent)) {
                    match self.result(fit, (step, time_ms), value, &recent) {
                        Some(result) => out.set_cell(step, Cell::Number(result))?,
                        None => unusable = true,
                    }
                }
            }
            columns.push(out);
        }
        if unfitted {
            let least = format!("a day of history with {MIN_VALUES} values");
            annotate::left_out(ctx, self.call, &format!("series with less than {least}"));
        }
        if unusable {
            annotate::left_out(ctx, self.call, "values that are not finite");
        }
        Ok((labels, columns))
    }

    fn result(&self, fit: &Fit, (step, time_ms): (usize, i64), value: f64, recent: &[f64]) -> Option<f64> {
        match (&fit.fitted, self.function) {
            (Fitted::Trend(trend), _) => trend.forecast(time_ms, value, recent, self.seconds.get(step)),
            (Fitted::Band(band), BaselineFunction::Expected) => Some(band.expected(time_ms)),
            (Fitted::Band(band), BaselineFunction::Lower) => Some(band.lower(time_ms)),
            (Fitted::Band(band), BaselineFunction::Upper) => Some(band.upper(time_ms)),
            (Fitted::Band(band), _) => band.score(time_ms, value),
        }
    }

    /// Evaluates the argument on both grids. Series are known by their labels without the metric's name.
    fn observe<'a>(
        &self,
        ctx: &'a Context<'a>,
        expr: &'a Expr,
        grids: [Grid; 2],
        charge: &mut Charge<'a>,
    ) -> Result<BTreeMap<Labels, Observed<'a>>, EvalError> {
        let mut all = BTreeMap::new();
        let is_raw = self.function != BaselineFunction::Forecast
            && matches!(expr.without_parens(), Expr::VectorSelector(_));
        for (which, grid) in grids.into_iter().enumerate() {
            let mut vector = ctx.vector(expr, grid)?;
            let mut column = Column::new(&ctx.memory, grid.count)?;
            charge.grow(labels_bytes(&vector.labels), 0)?;
            for labels in std::mem::take(&mut vector.labels) {
                vector.next(&mut column)?;
                if column.drop_histograms() {
                    annotate::left_out(ctx, self.call, annotate::HISTOGRAMS);
                }
                if column.present().iter().next().is_none() {
                    continue;
                }
                if is_raw && which == 0 {
                    annotate::possible_counter(ctx, self.call, metric_name(&labels));
                }
                let nothing = [Packed::new(&ctx.memory, false)?, Packed::new(&ctx.memory, false)?];
                let held = &mut all.entry(drop_metadata(&labels)).or_insert(nothing)[which];
                if column.present().overlaps(|word| held.word(word)) {
                    return Err(duplicate_labels());
                }
                held.take_in(&column)?;
            }
        }
        Ok(all)
    }
}

/// The fits from the source, or else from one evaluation of the whole history.
fn fits(ctx: &Context<'_>, request: &FitRequest<'_>) -> Result<Fits, EvalError> {
    let FitRequest { series, ends, .. } = *request;
    if series.is_empty() {
        return Ok(Fits::new());
    }
    if let Some(fits) = ctx.source.fits(request)? {
        return Ok(fits);
    }
    // The annotations of the history are not those of the query.
    let ctx = &ctx.within(request.expr);
    let first = ends[0] - WEEK as i64;
    let grid = points(ctx, first, ends[ends.len() - 1])?;
    let _charge = ctx
        .memory
        .charge(series.len().saturating_mul(grid.count * size_of::<f64>()), 0)?;
    let mut histories = vec![vec![f64::NAN; grid.count]; series.len()];
    let mut vector = ctx.vector(request.expr, grid)?;
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        if let Some(history) = request.number_of(&labels).map(|series| &mut histories[series]) {
            column
                .iter()
                .for_each(|(at, value)| history[at] = history[at].max(value));
        }
    }
    let fit = |history: &[f64], end: i64| {
        ctx.work(WEEK)?;
        let week = &history[(end - ends[0]) as usize..][..WEEK];
        Ok(Fit::new(request.model, week, end).map(Arc::new))
    };
    let at_end = |end: &i64| histories.iter().map(|history| fit(history, *end)).collect();
    ends.iter().map(at_end).collect()
}
