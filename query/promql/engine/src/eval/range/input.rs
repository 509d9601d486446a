//! Range vectors: the samples of selectors and subqueries.

use std::sync::Arc;

use quorate_series::{CounterResetHint, Histogram, Labels, Needs, SampleColumns};

use crate::ast::functions::{FunctionSpec, StartTimeUse};
use crate::ast::{Boundary, Expr, MatrixSelector};
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::{Grid, Times};
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::repeats;
use crate::eval::selected::{Selected, is_stale};
use crate::eval::vector::{Columns, Unlabelled};
use crate::source::SelectHints;
use crate::value::EvalError;

/// A range vector over the steps of a grid. The samples of each series are held once, for all windows.
pub(in crate::eval) struct RangeVector<'q> {
    pub(in crate::eval) labels: Vec<Labels>,
    pub(super) samples: Samples<'q>,
    pub(super) times: Times,
    pub(super) range_ms: i64,
    /// How far a window also sees samples before its start and after its end, in milliseconds.
    pub(super) outside_ms: (i64, i64),
    pub(super) charge: Charge<'q>,
}

pub(super) enum Samples<'q> {
    None,
    Selected(Selected<'q>),
    Subquery(Box<Resampled<'q>>),
}

/// The inner expression of a subquery. Its values at the subquery's steps become the samples of a range vector.
pub(super) struct Resampled<'q> {
    ctx: &'q Context<'q>,
    grid: Grid,
    vector: Unlabelled<'q>,
    column: Column<'q>,
    samples: SampleColumns,
    _charge: Charge<'q>,
}

/// Returns a histogram as a sample of a subquery. Its reset hint becomes unknown, because it is unknown what happened
/// since the subquery's previous sample.
fn resampled(histogram: &Arc<Histogram>) -> Arc<Histogram> {
    match histogram.counter_reset_hint {
        CounterResetHint::Unknown | CounterResetHint::Gauge => Arc::clone(histogram),
        CounterResetHint::Reset | CounterResetHint::NotReset => Arc::new(Histogram {
            counter_reset_hint: CounterResetHint::Unknown,
            ..Histogram::clone(histogram)
        }),
    }
}

impl<'q> Resampled<'q> {
    /// Whether the series that was read last loses the metric's name, type and unit in the final result.
    pub(super) fn loses_metadata(&self) -> bool {
        self.column.loses_metadata()
    }

    pub(super) fn next(&mut self) -> Result<&SampleColumns, EvalError> {
        self.vector.next(&mut self.column)?;
        self.ctx.work(self.column.len())?;
        self.samples.clear();
        if !self.column.may_hold_histograms() {
            for (step, value) in self.column.iter() {
                self.samples.push(self.grid.time_ms(step), value);
            }
            return Ok(&self.samples);
        }
        for step in self.column.present().iter() {
            let time_ms = self.grid.time_ms(step);
            match self.column.cell(step) {
                Some(Cell::Number(value)) => self.samples.push(time_ms, value),
                Some(Cell::Histogram(histogram)) => {
                    self.samples.push_histogram(time_ms, resampled(&histogram));
                }
                None => {}
            }
        }
        Ok(&self.samples)
    }
}

impl<'q> RangeVector<'q> {
    /// Evaluates a range selector or a subquery. `function` is the function that is called on it, or `None` if the
    /// range vector is the result of the query.
    pub(in crate::eval) fn open(
        ctx: &'q Context<'q>,
        expr: &'q Expr,
        grid: Grid,
        function: Option<&'static FunctionSpec>,
    ) -> Result<RangeVector<'q>, EvalError> {
        match expr.without_parens() {
            Expr::MatrixSelector(matrix) => Self::select(ctx, expr, matrix, grid, function),
            Expr::Subquery(subquery) => {
                let range_ms = ctx.positive_ms(&subquery.range)?;
                let times = ctx.times(subquery.at, subquery.offset.as_ref())?;
                let step_ms = match &subquery.step {
                    Some(step) => ctx.positive_ms(step)?,
                    None => ctx.options.default_subquery_step_ms.max(1),
                };
                let inner = Grid::of_subquery(step_ms, times, range_ms, grid, ctx.options.max_steps)?;
                let (labels, vector) = ctx.vector(&subquery.expr, inner)?.split();
                let resampled = Resampled {
                    ctx,
                    grid: inner,
                    vector,
                    column: Column::new(&ctx.memory, inner.count)?,
                    samples: SampleColumns::default(),
                    _charge: ctx.memory.charge(inner.count * 16, inner.count)?,
                };
                Self::new(
                    ctx,
                    labels,
                    Samples::Subquery(Box::new(resampled)),
                    times,
                    range_ms,
                    (0, 0),
                )
            }
            _ => Err(EvalError::Execution("expected a range vector".to_owned())),
        }
    }

    // If this were inlined, its variables would take stack space at every level of nested subqueries.
    #[inline(never)]
    fn select(
        ctx: &'q Context<'q>,
        expr: &'q Expr,
        matrix: &'q MatrixSelector,
        grid: Grid,
        function: Option<&'static FunctionSpec>,
    ) -> Result<RangeVector<'q>, EvalError> {
        let selector = &matrix.selector;
        let range_ms = ctx.positive_ms(&matrix.range)?;
        let times = ctx.times(selector.at, selector.offset.as_ref())?;
        let uses_starts = ctx.options.use_start_timestamps
            && (uses_starts(function, selector.boundary) || ctx.repeated.has_range(expr));
        let hints = SelectHints {
            step_ms: grid.step_ms(),
            range_ms,
            function: function.map(|func| func.name),
            needs: Needs {
                without_starts: !uses_starts,
                ..Needs::default()
            },
        };
        let lookback_ms = ctx.options.lookback_ms;
        let outside_ms = match selector.boundary {
            None => (0, 0),
            Some(Boundary::Anchored) => (lookback_ms, 0),
            Some(Boundary::Smoothed) => (lookback_ms, lookback_ms),
        };
        let span = grid
            .span(times)
            .map(|(first, last)| (first, last.saturating_add(outside_ms.1)));
        let depth_ms = range_ms.saturating_add(outside_ms.0);
        let open = || Selected::open(ctx, selector, span, depth_ms, hints);
        let selected = repeats::samples(ctx, expr, grid, selector, open)?;
        let labels = selected.as_ref().map(Selected::labels).unwrap_or_default();
        Self::new(
            ctx,
            labels,
            selected.map_or(Samples::None, Samples::Selected),
            times,
            range_ms,
            outside_ms,
        )
    }

    #[inline(never)]
    fn new(
        ctx: &'q Context<'q>,
        labels: Vec<Labels>,
        samples: Samples<'q>,
        times: Times,
        range_ms: i64,
        outside_ms: (i64, i64),
    ) -> Result<RangeVector<'q>, EvalError> {
        let charge = ctx.memory.charge(labels_bytes(&labels), 0)?;
        Ok(RangeVector {
            labels,
            samples,
            times,
            range_ms,
            outside_ms,
            charge,
        })
    }

    /// Returns the samples of the next series, without stale markers. Some of the samples may lie outside of all
    /// windows.
    pub(in crate::eval) fn next(&mut self) -> Result<&SampleColumns, EvalError> {
        match &mut self.samples {
            Samples::None => Err(EvalError::Execution("read beyond the last series".to_owned())),
            Samples::Selected(selected) => {
                let samples = selected.next()?;
                drop_stale(samples);
                Ok(samples)
            }
            Samples::Subquery(resampled) => resampled.next(),
        }
    }

    /// Whether the series that was read last loses the metric's name, type and unit. This matters only if the range
    /// vector is the final result, because a function of a range vector sees all names, and decides for itself whether
    /// to drop them.
    pub(in crate::eval) fn loses_metadata(&self) -> bool {
        match &self.samples {
            Samples::Subquery(resampled) => resampled.loses_metadata(),
            Samples::None | Samples::Selected(_) => false,
        }
    }

    /// Returns the bounds of a step's window. The start is exclusive, and the end is inclusive.
    pub(in crate::eval) fn bounds_ms(&self, time_ms: i64) -> (i64, i64) {
        let end_ms = self.times.reference_ms(time_ms);
        (end_ms.saturating_sub(self.range_ms), end_ms)
    }
}

/// Whether a function of a selector with this modifier uses start timestamps.
fn uses_starts(function: Option<&FunctionSpec>, boundary: Option<Boundary>) -> bool {
    function.is_some_and(|func| match func.facts.start_times {
        StartTimeUse::Never => false,
        StartTimeUse::Plain => boundary.is_none(),
        StartTimeUse::Always => true,
    })
}

pub(super) fn drop_stale(samples: &mut SampleColumns) {
    // The loop has no early exit, so that the compiler can vectorise it.
    if samples
        .values
        .iter()
        .fold(false, |any, value| any | is_stale(*value))
    {
        retain(samples, |_, value| !is_stale(value));
    }
}

/// Keeps the samples for whose index and value `keep` returns true.
fn retain(samples: &mut SampleColumns, keep: impl Fn(usize, f64) -> bool) {
    let mut histograms = std::mem::take(&mut samples.histograms).into_iter().peekable();
    let mut kept = 0;
    for index in 0..samples.values.len() {
        let histogram = histograms.next_if(|(at, _)| *at == index);
        if !keep(index, samples.values[index]) {
            continue;
        }
        samples.values[kept] = samples.values[index];
        samples.timestamps[kept] = samples.timestamps[index];
        if let Some(start_ms) = samples.starts.get(index).copied() {
            samples.starts[kept] = start_ms;
        }
        samples
            .histograms
            .extend(histogram.map(|(_, histogram)| (kept, histogram)));
        kept += 1;
    }
    samples.values.truncate(kept);
    samples.timestamps.truncate(kept);
    samples.starts.truncate(kept);
}
