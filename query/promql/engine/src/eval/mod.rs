//! Evaluation of PromQL, one series at a time.
//!
//! Each expression becomes a vector whose labels are known first. Its series then come one by one, each as a column of
//! values over all steps. Functions and operators work on one column at a time and then release it. Aggregations keep
//! their state for each group and step, and joins keep one side. An instant query is a range query of one step.
//!
//! Only the few columns that are being worked on have room for all steps. What is kept for each series or group is
//! sparse, so that short-lived series cost memory and time in proportion to their samples.

mod aggregate;
mod ahead;
mod annotate;
mod binary;
mod bits;
mod column;
mod context;
mod dispatch;
mod even;
mod format;
mod functions;
mod grid;
mod kahan;
mod labelset;
mod memory;
mod names;
mod operator;
mod packed;
mod part;
mod part_series;
mod plan;
mod pushdown;
mod quantile;
mod range;
mod relabel;
mod repeat_cache;
mod repeats;
mod scalar;
mod select;
mod selected;
mod smoothed;
mod sparse;
mod validate;
mod vector;

use std::sync::Arc;

use column::{Cell, Column};
use context::{Context, Repeats};
use grid::Grid;
use memory::Charge;
pub use part::eval_part;
pub use quantile::quantile;
use quorate_series::Labels;
use range::RangeVector;
use validate::check;

use crate::ast::{Expr, ValueType};
use crate::source::Source;
use crate::value::{EvalError, EvalOptions, Evaluated, LimitKind, MatrixSeries, Value, VectorSample};

/// Evaluates an expression at one time, Unix milliseconds.
pub fn eval_instant(
    expr: &Expr,
    source: &dyn Source,
    time_ms: i64,
    options: &EvalOptions<'_>,
) -> Result<Evaluated, EvalError> {
    check(expr, &[time_ms])?;
    let times = (time_ms, time_ms, 0);
    evaluate(expr, source, times, options, Repeats::Cache, &|ctx| {
        instant_value(ctx, ctx.query, time_ms)
    })
}

/// Evaluates an expression at `start_ms` and every `step_ms` up to and including `end_ms`, Unix milliseconds. The
/// result is always a matrix.
pub fn eval_range(
    expr: &Expr,
    source: &dyn Source,
    (start_ms, end_ms, step_ms): (i64, i64, i64),
    options: &EvalOptions<'_>,
) -> Result<Evaluated, EvalError> {
    check(expr, &[start_ms, end_ms])?;
    if step_ms <= 0 {
        return Err(EvalError::BadRequest(
            "the step of a range query must be above zero".to_owned(),
        ));
    }
    if end_ms < start_ms {
        return Err(EvalError::BadRequest(
            "end timestamp must not be before start time".to_owned(),
        ));
    }
    let value_type = expr.value_type();
    if !matches!(value_type, ValueType::Scalar | ValueType::Vector) {
        let kind = value_type.documented();
        return Err(EvalError::BadRequest(format!(
            "invalid expression type \"{kind}\" for range query, must be Scalar or instant Vector"
        )));
    }
    let grid = Grid::range(start_ms, end_ms, step_ms, options.max_steps)?;
    let times = (start_ms, end_ms, step_ms);
    evaluate(expr, source, times, options, Repeats::Cache, &|ctx| {
        range_matrix(ctx, ctx.query, grid).map(Value::Matrix)
    })
}

/// Runs `value` in a new context. If the query exceeds a limit on samples or memory while it caches repeated
/// expressions, it is evaluated again without the cache.
fn evaluate(
    expr: &Expr,
    source: &dyn Source,
    times: (i64, i64, i64),
    options: &EvalOptions<'_>,
    repeats: Repeats,
    value: &dyn for<'q> Fn(&'q Context<'q>) -> Result<Value, EvalError>,
) -> Result<Evaluated, EvalError> {
    let ctx = Context::new(dispatch::vector, source, options, expr, times, repeats);
    ctx.check_abort()?;
    let evaluated = value(&ctx).map(|value| finish(&ctx, value));
    let caches_any = ctx.repeated.has_any();
    drop(ctx);
    match evaluated {
        Err(EvalError::Limit {
            limit: LimitKind::Samples | LimitKind::MemoryBytes,
            ..
        }) if caches_any => evaluate(expr, source, times, options, Repeats::Evaluate, value),
        evaluated => evaluated,
    }
}

fn finish(ctx: &Context<'_>, value: Value) -> Evaluated {
    let (warnings, infos) = ctx.take_annotations();
    Evaluated {
        value,
        warnings,
        infos,
        stats: ctx.stats(),
    }
}

fn instant_value<'q>(ctx: &'q Context<'q>, expr: &'q Expr, time_ms: i64) -> Result<Value, EvalError> {
    let grid = Grid::instant(time_ms);
    match expr.value_type() {
        ValueType::Scalar => {
            let value = scalar::evaluate(ctx, expr, grid)?.get(0);
            Ok(Value::Scalar {
                timestamp_ms: time_ms,
                value,
            })
        }
        ValueType::String => {
            let Expr::String(literal) = expr.without_parens() else {
                return Err(EvalError::Execution("expected a string".to_owned()));
            };
            let value = String::from_utf8_lossy(&literal.value).into_owned();
            Ok(Value::String {
                timestamp_ms: time_ms,
                value,
            })
        }
        ValueType::Vector => {
            let mut vector = dispatch::vector(ctx, expr, grid)?;
            let mut column = Column::new(&ctx.memory, 1)?;
            let mut samples = Vec::new();
            let mut charge = ctx.memory.nothing();
            for labels in std::mem::take(&mut vector.labels) {
                vector.next(&mut column)?;
                if let Some(cell) = column.cell(0) {
                    charge.grow(size_of::<VectorSample>(), 1)?;
                    let labels = names::cleaned(labels, column.loses_metadata());
                    samples.push(sample(&mut charge, labels, time_ms, cell)?);
                }
            }
            if ctx.options.delayed_name_removal {
                names::check_distinct(&samples)?;
            }
            Ok(Value::Vector(samples))
        }
        ValueType::Matrix => raw_matrix(ctx, expr, grid).map(Value::Matrix),
    }
}

fn sample(
    charge: &mut Charge<'_>,
    labels: Labels,
    time_ms: i64,
    cell: Cell,
) -> Result<VectorSample, EvalError> {
    let (value, histogram) = match cell {
        Cell::Number(value) => (value, None),
        Cell::Histogram(histogram) => {
            charge.grow(histogram.memory_bytes(), column::samples_of(&histogram))?;
            (histogram.sum, Some(histogram))
        }
    };
    Ok(VectorSample {
        labels,
        timestamp_ms: time_ms,
        value,
        histogram,
    })
}

/// Returns the raw samples of a range vector.
fn raw_matrix<'q>(ctx: &'q Context<'q>, expr: &'q Expr, grid: Grid) -> Result<Vec<MatrixSeries>, EvalError> {
    let mut input = RangeVector::open(ctx, expr, grid, None)?;
    let (start_ms, end_ms) = input.bounds_ms(grid.time_ms(0));
    let mut matrix = Vec::new();
    let mut charge = ctx.memory.nothing();
    for labels in input.labels.clone() {
        let samples = input.next()?;
        let first = samples
            .timestamps
            .partition_point(|timestamp_ms| *timestamp_ms <= start_ms);
        let end = samples
            .timestamps
            .partition_point(|timestamp_ms| *timestamp_ms <= end_ms);
        if first < end {
            charge.grow((end - first) * 16 + size_of::<MatrixSeries>(), end - first)?;
            let mut histograms = Vec::new();
            for (index, histogram) in &samples.histograms {
                if (first..end).contains(index) {
                    charge.grow(histogram.memory_bytes(), column::samples_of(histogram))?;
                    histograms.push((index - first, Arc::clone(histogram)));
                }
            }
            let mut series = MatrixSeries {
                labels,
                timestamps_ms: samples.timestamps[first..end].to_vec(),
                values: samples.values[first..end].to_vec(),
                histograms,
            };
            series.labels = names::cleaned(series.labels, input.loses_metadata());
            matrix.push(series);
        }
    }
    names::in_order(matrix)
}

fn range_matrix<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Vec<MatrixSeries>, EvalError> {
    let mut vector = dispatch::vector_or_scalar(ctx, expr, grid)?;
    let mut column = Column::new(&ctx.memory, grid.count)?;
    let mut matrix = Vec::new();
    let mut charge = ctx.memory.nothing();
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        let count = column.present().count();
        if count == 0 {
            continue;
        }
        charge.grow(count * 16 + size_of::<MatrixSeries>(), count)?;
        let mut series = MatrixSeries {
            labels: names::cleaned(labels, column.loses_metadata()),
            timestamps_ms: Vec::with_capacity(count),
            values: Vec::with_capacity(count),
            histograms: Vec::new(),
        };
        if column.may_hold_histograms() {
            push_mixed(&mut series, &column, grid, &mut charge)?;
        } else {
            for (step, value) in column.iter() {
                series.timestamps_ms.push(grid.time_ms(step));
                series.values.push(value);
            }
        }
        matrix.push(series);
    }
    names::in_order(matrix)
}

/// Appends the samples of a column that may hold histograms.
fn push_mixed(
    series: &mut MatrixSeries,
    column: &Column<'_>,
    grid: Grid,
    charge: &mut Charge<'_>,
) -> Result<(), EvalError> {
    for step in column.present().iter() {
        match column.cell(step) {
            Some(Cell::Number(value)) => series.values.push(value),
            Some(Cell::Histogram(histogram)) => {
                charge.grow(histogram.memory_bytes(), column::samples_of(&histogram))?;
                let index = series.values.len();
                series.values.push(histogram.sum);
                series.histograms.push((index, histogram));
            }
            None => continue,
        }
        series.timestamps_ms.push(grid.time_ms(step));
    }
    Ok(())
}
