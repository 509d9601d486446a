//! Evaluates the calls of functions that return vectors. Most functions of range vectors are implemented in the module
//! `range`.

mod absent;
mod baseline;
mod buckets;
mod compare;
mod dates;
mod histogram;
mod info;
mod labels;
mod math;
mod native;
mod natural_order;
mod sort;

use quorate_series::Histogram;
use quorate_statistics::correlation::Moments;

use super::column::{Cell, Column};
use super::context::Context;
use super::grid::Grid;
use super::range;
use super::relabel::nameless;
use super::scalar;
use super::select::{self, Take};
use super::vector::{Mapped, Vector};
use crate::ast::functions::{Comparison, Evaluation, VectorFunction};
use crate::ast::{Call, Expr};
use crate::value::EvalError;

pub(super) use absent::absent_from_parts;

/// Begins the evaluation of a call that gives an instant vector.
pub(super) fn call<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<Vector<'q>, EvalError> {
    let args = call.args.as_slice();
    match call.func.evaluation {
        Evaluation::Number(function) => map_values(ctx, &args[0], grid, math::of_one_number(function)),
        Evaluation::Adjustment(adjustment) => math::adjust(ctx, args, grid, adjustment),
        Evaluation::Histogram(function) => {
            map_histograms(ctx, &args[0], grid, native::of_one_histogram(function))
        }
        Evaluation::Date(part) => dates::evaluate(ctx, args.first(), grid, part),
        Evaluation::Window(function) => range::call(ctx, call, grid, function),
        Evaluation::Baseline(function) => baseline::evaluate(ctx, call, grid, function),
        Evaluation::Comparison(Comparison::Outliers) => compare::outliers(ctx, call, grid),
        Evaluation::Comparison(Comparison::Covariance) => {
            compare::pairs(ctx, call, grid, Moments::covariance)
        }
        Evaluation::Comparison(Comparison::Correlation) => {
            compare::pairs(ctx, call, grid, Moments::correlation)
        }
        Evaluation::Vector(function) => of_vector(ctx, call, grid, function),
        Evaluation::Scalar(_) => Err(EvalError::Execution("expected an instant vector".to_owned())),
    }
}

// This function is not inlined, because nested calls recurse through its caller, and inlining would enlarge the
// caller's stack frame.
#[inline(never)]
fn of_vector<'q>(
    ctx: &'q Context<'q>,
    call: &'q Call,
    grid: Grid,
    function: VectorFunction,
) -> Result<Vector<'q>, EvalError> {
    use VectorFunction as Function;
    let args = call.args.as_slice();
    match function {
        Function::FromScalar => scalar::as_vector(ctx, &args[0], grid),
        Function::Timestamp => timestamp(ctx, call, grid),
        Function::StartTimestamp => start_timestamp(ctx, call, grid),
        Function::Absent => absent::absent(ctx, &args[0], grid),
        Function::AbsentOverTime => absent::absent_over_time(ctx, call, grid),
        Function::Info => info::evaluate(ctx, call, grid),
        Function::LabelReplace => labels::replace(ctx, args, grid),
        Function::LabelJoin => labels::join(ctx, args, grid),
        Function::Sort => sort::by_value(ctx, call, grid, false),
        Function::SortDesc => sort::by_value(ctx, call, grid, true),
        Function::SortByLabel => sort::by_labels(ctx, call, grid, false),
        Function::SortByLabelDesc => sort::by_labels(ctx, call, grid, true),
        Function::HistogramQuantile => histogram::quantile(ctx, args, grid),
        Function::HistogramQuantiles => histogram::quantiles(ctx, args, grid),
        Function::HistogramFraction => histogram::fraction(ctx, args, grid),
    }
}

/// Applies a function to every number and drops the metric's name. Histograms have no result.
fn map_values<'q>(
    ctx: &'q Context<'q>,
    argument: &'q Expr,
    grid: Grid,
    function: fn(f64) -> f64,
) -> Result<Vector<'q>, EvalError> {
    let (labels, columns) = ctx.vector(argument, grid)?.split();
    nameless(
        ctx,
        labels,
        Mapped::new(columns, move |column: &mut Column<'q>| {
            column.map(function);
            Ok(())
        }),
    )
}

/// Applies a function to every histogram and drops the metric's name. Numbers have no result.
fn map_histograms<'q>(
    ctx: &'q Context<'q>,
    argument: &'q Expr,
    grid: Grid,
    function: fn(&Histogram) -> f64,
) -> Result<Vector<'q>, EvalError> {
    let (labels, columns) = ctx.vector(argument, grid)?.split();
    nameless(
        ctx,
        labels,
        Mapped::new(columns, move |column: &mut Column<'q>| {
            column.map_histograms(false, |_, histogram| Some(Cell::Number(function(histogram))))
        }),
    )
}

/// `timestamp(vector)`: a selector gives the times of its samples, and any other expression the time of the step.
fn timestamp<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<Vector<'q>, EvalError> {
    let argument = &call.args[0];
    let (labels, columns) = match argument.without_parens() {
        Expr::VectorSelector(selector) => {
            select::instant(ctx, selector, grid, Take::Timestamp, Some(call.func.name))?.split()
        }
        _ => ctx.vector(argument, grid)?.split(),
    };
    let is_selector = matches!(argument.without_parens(), Expr::VectorSelector(_));
    let mapped = Mapped::new(columns, move |column: &mut Column<'q>| {
        if !is_selector {
            column.replace_all(|step| grid.time_ms(step) as f64 / 1000.0);
        }
        Ok(())
    });
    nameless(ctx, labels, mapped)
}

/// `start_timestamp(vector)`: returns the start timestamps of a selector's samples. The result is empty for any other
/// expression, or if the feature is off.
fn start_timestamp<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<Vector<'q>, EvalError> {
    let argument = &call.args[0];
    if let Expr::VectorSelector(selector) = argument.without_parens() {
        if !ctx.options.use_start_timestamps {
            return Ok(Vector::empty(&ctx.memory));
        }
        let starts = select::instant(ctx, selector, grid, Take::Start, Some(call.func.name))?;
        let (labels, columns) = starts.split();
        return nameless(ctx, labels, columns);
    }
    // The result is empty, but evaluate the argument anyway, because its errors must still be reported.
    let mut vector = ctx.vector(argument, grid)?;
    let mut scratch = Column::new(&ctx.memory, grid.count)?;
    for _ in 0..vector.labels.len() {
        vector.next(&mut scratch)?;
    }
    Ok(Vector::empty(&ctx.memory))
}
