//! The functions that compare each series with its own past: `anomaly_score` and its band, and `forecast`.
//!
//! The history of a series is sampled at *points*, which are `POINT_MS` (five minutes) apart. The argument is evaluated
//! at the steps, at the last few points before each step, and at the points of the two weeks of history. A *fit* is a
//! model of that history. The source may provide the fits, since it can cache them.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_series::Labels;
use quorate_sorting::Order as _;
use quorate_statistics::fit::{Fit, Fitted, Model};
use quorate_statistics::history::{HISTORY, MIN_VALUES, POINT_MS, RECENT, end_at, point_at};

use crate::ast::functions::BaselineFunction;
use crate::ast::{Call, Expr};
use crate::eval::annotate;
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::{drop_metadata, metric_name};
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::scalar::{self, Scalar};
use crate::eval::vector::{Ready, Vector, duplicate_labels};
use crate::parse::unpinned;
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
    let unpinned = unpinned(call).map_err(EvalError::Execution)?;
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
            let (warnings, infos) = inner.take_annotations();
            let stats = inner.stats();
            ctx.adopt_annotations(warnings, infos);
            ctx.count_read(stats.series_read as usize, stats.samples_read as usize);
            found
        }
    };
    Vector::new(&ctx.memory, labels, Ready::new(columns))
}

fn grid_of(start_ms: i64, step_ms: i64, count: usize) -> Result<Grid, EvalError> {
    let out_of_range = || EvalError::BadRequest("the time of the query is out of range".to_owned());
    Grid::of(start_ms, step_ms, count).ok_or_else(out_of_range)
}

/// Returns the values of the wanted series at `points`, keyed by their labels without the metric's name. A missing
/// value is NaN.
///
/// A point at which the evaluation fails becomes a gap. Such points are found by bisecting the range, which takes at
/// most two evaluations for each point.
fn at_points<'a>(
    ctx: &'a Context<'a>,
    expr: &'a Expr,
    is_wanted: impl Fn(&Labels) -> bool,
    points: Range<i64>,
    charge: &mut Charge<'a>,
) -> Result<HashMap<Labels, Vec<f64>>, EvalError> {
    let time_ms = |point: i64| point.saturating_mul(POINT_MS);
    let first_ms = time_ms(points.start);
    let last_ms = time_ms(points.end - 1);
    let count = Grid::range(first_ms, last_ms, POINT_MS, ctx.options.max_steps)?.count;
    let mut all = HashMap::<Labels, Vec<f64>>::new();
    let mut left = vec![(0usize, count)];
    while let Some((first, end)) = left.pop() {
        let grid = grid_of(time_ms(points.start + first as i64), POINT_MS, end - first)?;
        let mut read = || -> Result<(), EvalError> {
            let mut vector = ctx.vector(expr, grid)?;
            let mut column = Column::new(&ctx.memory, grid.count)?;
            for labels in std::mem::take(&mut vector.labels) {
                vector.next(&mut column)?;
                column.drop_histograms();
                let labels = drop_metadata(&labels);
                if column.present().iter().next().is_none() || !is_wanted(&labels) {
                    continue;
                }
                if !all.contains_key(&labels) {
                    charge.grow(labels.as_bytes().len() + count * size_of::<f64>(), 0)?;
                }
                let values = &mut all.entry(labels).or_insert_with(|| vec![f64::NAN; count])[first..];
                column
                    .iter()
                    .for_each(|(at, value)| values[at] = values[at].max(value));
            }
            Ok(())
        };
        match read() {
            Err(EvalError::Execution(_)) => {
                ctx.work(HISTORY + all.len())?;
                all.values_mut()
                    .for_each(|values| values[first..end].fill(f64::NAN));
                if end - first > 1 {
                    left.extend([(first.midpoint(end), end), (first, first.midpoint(end))]);
                }
            }
            other => other?,
        }
    }
    Ok(all)
}

/// The values of series at the steps. The series are kept in a vector and sorted at the end. They arrive nearly in
/// order, so that takes far fewer label comparisons than a `BTreeMap` would.
#[derive(Default)]
struct Observed<'a> {
    series: Vec<(Labels, Packed<'a>)>,
    indexes: HashMap<Labels, usize>,
}

impl<'a> Observed<'a> {
    /// The values of a series, which is added if it is new.
    fn of(&mut self, ctx: &'a Context<'a>, labels: Labels) -> Result<&mut Packed<'a>, EvalError> {
        let index = *self.indexes.entry(labels.clone()).or_insert(self.series.len());
        if index == self.series.len() {
            self.series.push((labels, Packed::new(&ctx.memory, false)?));
        }
        Ok(&mut self.series[index].1)
    }

    fn into_sorted(mut self) -> (Vec<Labels>, Vec<Packed<'a>>) {
        self.series.order_by(|one, other| one.0.cmp(&other.0));
        self.series.into_iter().unzip()
    }
}

/// Computes the results of one call. `ctx` is the context of the query that contains the call.
struct Results<'q> {
    ctx: &'q Context<'q>,
    call: &'q Call,
    function: BaselineFunction,
    seconds: Scalar<'q>,
    steps: usize,
}

impl<'q> Results<'q> {
    /// Evaluates the argument `expr` in `ctx`, and returns the labels and the results of its series. If `grid` has only
    /// one step, as it does under `@`, the values at that step are used for all steps of the query.
    fn of<'a>(
        &self,
        ctx: &'a Context<'a>,
        expr: &'a Expr,
        grid: Grid,
    ) -> Result<(Vec<Labels>, Vec<Packed<'q>>), EvalError> {
        let last_ms = grid.time_ms(grid.count - 1);
        let first_point = point_at(grid.time_ms(0)) + 1 - RECENT as i64;
        let mut charge = ctx.memory.nothing();
        let mut observed = self.observe(ctx, expr, grid, &mut charge)?;
        let before = at_points(
            ctx,
            expr,
            |_| true,
            first_point..point_at(last_ms) + 1,
            &mut charge,
        )?;
        for labels in before.keys() {
            observed.of(ctx, labels.clone())?;
        }
        let (labels, observed) = observed.into_sorted();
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
        let mut columns = Vec::new();
        let mut unfitted = false;
        let mut unusable = false;
        for (series, at_steps) in observed.into_iter().enumerate() {
            let before = before.get(&labels[series]);
            ctx.work(self.steps * RECENT)?;
            let mut out = Packed::new(&self.ctx.memory, false)?;
            for step in 0..self.steps {
                let looked = step.min(grid.count - 1);
                let time_ms = grid.time_ms(looked);
                let value = at_steps.numbers().get(looked).copied();
                let Some(fit) = &fits[ends.partition_point(|end| *end < end_at(time_ms))][series] else {
                    unfitted |= value.is_some();
                    continue;
                };
                let first = (point_at(time_ms) + 1 - first_point) as usize - RECENT;
                let recent: [f64; RECENT] =
                    std::array::from_fn(|at| before.map_or(f64::NAN, |values| values[first + at]));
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
            let min = format!("a day of history with {MIN_VALUES} values");
            annotate::left_out(ctx, self.call, &format!("series with less than {min}"));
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

    /// Evaluates the argument at the steps. Series are identified by their labels without the metric's name.
    fn observe<'a>(
        &self,
        ctx: &'a Context<'a>,
        expr: &'a Expr,
        grid: Grid,
        charge: &mut Charge<'a>,
    ) -> Result<Observed<'a>, EvalError> {
        let mut all = Observed::default();
        let is_raw = self.function != BaselineFunction::Forecast
            && matches!(expr.without_parens(), Expr::VectorSelector(_));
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
            if is_raw {
                annotate::possible_counter(ctx, self.call, metric_name(&labels));
            }
            let held = all.of(ctx, drop_metadata(&labels))?;
            if column.present().overlaps(|word| held.word(word)) {
                return Err(duplicate_labels());
            }
            held.take_in(&column)?;
        }
        Ok(all)
    }
}

/// Returns the fits that the source provides. If it provides none, computes them from one evaluation of the history of
/// all series.
fn fits(ctx: &Context<'_>, request: &FitRequest<'_>) -> Result<Fits, EvalError> {
    let FitRequest { series, ends, .. } = *request;
    if series.is_empty() {
        return Ok(Fits::new());
    }
    if let Some(fits) = ctx.source.fits(request)? {
        return Ok(fits);
    }
    // The history gets its own context, so that its warnings and infos don't appear in the query's result.
    let ctx = &ctx.within(request.expr);
    let points = ends[0] - HISTORY as i64..ends[ends.len() - 1];
    let mut charge = ctx.memory.nothing();
    let is_wanted = |labels: &Labels| series.binary_search(labels).is_ok();
    let histories = at_points(ctx, request.expr, is_wanted, points, &mut charge)?;
    let fit = |labels: &Labels, end: i64| {
        ctx.work(HISTORY)?;
        let history = histories
            .get(labels)
            .map(|history| &history[(end - ends[0]) as usize..][..HISTORY]);
        Ok(history
            .and_then(|history| Fit::new(request.model, history, end))
            .map(Arc::new))
    };
    let at_end = |end: &i64| series.iter().map(|labels| fit(labels, *end)).collect();
    ends.iter().map(at_end).collect()
}
