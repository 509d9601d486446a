//! The functions that compare the windows of several series: `outlier_score`, covariance and correlation.

use std::collections::HashMap;

use quorate_series::Labels;
use quorate_sorting::Order as _;
use quorate_statistics::correlation::{Moments, Samples};
use quorate_statistics::outliers::{self, MAX_PEERS, MIN_SERIES, Shape};

use crate::ast::Call;
use crate::eval::annotate;
use crate::eval::column::Cell;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::drop_metadata;
use crate::eval::memory::Charge;
use crate::eval::packed::Packed;
use crate::eval::range::RangeVector;
use crate::eval::relabel::nameless;
use crate::eval::vector::{Ready, Vector, duplicate_labels};
use crate::value::EvalError;

/// The samples of a series that are numbers.
struct Numbers<'q> {
    times_ms: Vec<i64>,
    values: Vec<f64>,
    _charge: Charge<'q>,
}

impl<'q> Numbers<'q> {
    fn next(ctx: &'q Context<'q>, call: &Call, input: &mut RangeVector<'q>) -> Result<Self, EvalError> {
        let samples = input.next()?;
        if !samples.histograms.is_empty() {
            annotate::left_out(ctx, call, annotate::HISTOGRAMS);
        }
        let _charge = ctx
            .memory
            .charge(samples.values.len() * 16, samples.values.len())?;
        let numbers = samples
            .iter()
            .enumerate()
            .filter(|(at, _)| samples.histogram(*at).is_none());
        let (times_ms, values) = numbers.map(|(_, sample)| sample).unzip();
        Ok(Numbers {
            times_ms,
            values,
            _charge,
        })
    }

    fn all(ctx: &'q Context<'q>, call: &Call, input: &mut RangeVector<'q>) -> Result<Vec<Self>, EvalError> {
        (0..input.labels.len())
            .map(|_| Numbers::next(ctx, call, input))
            .collect()
    }

    /// Returns the samples of a window, or `None` if it has none. The origin of their times is the window's end.
    fn window(&self, (start_ms, end_ms): (i64, i64)) -> Option<Samples<'_>> {
        let after = |bound_ms: i64| self.times_ms.partition_point(|time_ms| *time_ms <= bound_ms);
        let range = after(start_ms)..after(end_ms);
        (!range.is_empty()).then(|| Samples {
            times_ms: &self.times_ms[range.clone()],
            values: &self.values[range],
            origin_ms: end_ms,
        })
    }
}

/// `outlier_score(range)`.
#[inline(never)]
pub(super) fn outliers<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let mut input = RangeVector::open(ctx, &call.args[0], grid, Some(call.func))?;
    let all = Numbers::all(ctx, call, &mut input)?;
    let _charge = ctx.memory.charge(all.len() * 2 * size_of::<Shape>(), 0)?;
    let columns = all.iter().map(|_| Packed::new(&ctx.memory, false));
    let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
    // With many series, each series is compared with only some of the others, and the order of the series decides
    // which. So the series are sorted by labels, which makes a step's result independent of the query's other steps.
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.order_by_key(|series| &input.labels[*series]);
    let mut is_complete = true;
    for step in 0..grid.count {
        let (start_ms, end_ms) = input.bounds_ms(grid.time_ms(step));
        let mut present = Vec::new();
        let mut shapes = Vec::new();
        for series in &order {
            let window = all[*series].window((start_ms, end_ms));
            ctx.work(window.map_or(0, |window| window.values.len() + MAX_PEERS))?;
            let shape = window.and_then(|window| Shape::of(window, end_ms.saturating_sub(start_ms)));
            is_complete &= shape.is_some() == window.is_some();
            present.extend(shape.map(|_| *series));
            shapes.extend(shape);
        }
        for (series, score) in present.into_iter().zip(outliers::scores(&shapes)) {
            match score {
                Some(score) => columns[series].set_cell(step, Cell::Number(score))?,
                None => is_complete = false,
            }
        }
    }
    if !is_complete {
        let what = format!(
            "series with too few finite samples, or with fewer than {} others",
            MIN_SERIES - 1
        );
        annotate::left_out(ctx, call, &what);
    }
    nameless(ctx, std::mem::take(&mut input.labels), Ready::new(columns))
}

/// Evaluates `covariance_over_time(a, b)` and `correlation_over_time(a, b)`. A series of `a` is paired with the series
/// of `b` that has the same labels, ignoring the metric name. If there is no such series, but exactly one series of `b`
/// has samples in the window, that series is used instead.
#[inline(never)]
pub(super) fn pairs<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    statistic: fn(&Moments) -> f64,
) -> Result<Vector<'q>, EvalError> {
    let mut right = RangeVector::open(ctx, &call.args[1], grid, Some(call.func))?;
    let partners = Numbers::all(ctx, call, &mut right)?;
    let mut by_labels: HashMap<Labels, Vec<usize>> = HashMap::new();
    for (partner, labels) in right.labels.iter().enumerate() {
        by_labels.entry(drop_metadata(labels)).or_default().push(partner);
    }
    let window = |partner: usize, step| partners[partner].window(right.bounds_ms(grid.time_ms(step)));
    let _charge = ctx
        .memory
        .charge(grid.count * size_of::<Option<Samples<'_>>>(), 0)?;
    let mut only = Vec::with_capacity(grid.count);
    for step in 0..grid.count {
        ctx.work(partners.len())?;
        let mut windows = (0..partners.len()).filter_map(|partner| window(partner, step));
        only.push(windows.next().filter(|_| windows.next().is_none()));
    }
    let mut left = RangeVector::open(ctx, &call.args[0], grid, Some(call.func))?;
    let labels = left.labels.clone();
    let mut columns = Vec::new();
    let mut is_complete = true;
    for labels in &labels {
        let numbers = Numbers::next(ctx, call, &mut left)?;
        let same = by_labels.get(&drop_metadata(labels));
        let mut out = Packed::new(&ctx.memory, false)?;
        ctx.work(grid.count)?;
        for (step, only) in only.iter().enumerate() {
            let Some(a) = numbers.window(left.bounds_ms(grid.time_ms(step))) else {
                continue;
            };
            let mut matches = same
                .into_iter()
                .flatten()
                .filter_map(|partner| window(*partner, step));
            let b = matches.next().or(*only);
            if matches.next().is_some() {
                return Err(duplicate_labels());
            }
            ctx.work(a.values.len() + b.map_or(0, |b| b.values.len()))?;
            match b.and_then(|b| Moments::of(a, b)) {
                Some(moments) => out.set_cell(step, Cell::Number(statistic(&moments)))?,
                None => is_complete = false,
            }
        }
        columns.push(out);
    }
    if !is_complete {
        annotate::left_out(
            ctx,
            call,
            "series without a partner, or with fewer than two samples in common",
        );
    }
    nameless(ctx, labels, Ready::new(columns))
}
