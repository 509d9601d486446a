//! The dispatcher, which picks the operator for an expression. Operators call it through [`Context::vector`].

use quorate_series::Histogram;

use super::aggregate;
use super::binary;
use super::column::{Cell, Column};
use super::context::Context;
use super::functions;
use super::grid::Grid;
use super::plan;
use super::pushdown;
use super::relabel::nameless;
use super::repeats;
use super::scalar;
use super::select::{self, Take};
use super::vector::{Broadcast, Mapped, Vector};
use crate::ast::{Expr, UnaryExpr, UnaryOp, ValueType};
use crate::value::EvalError;

/// Begins the evaluation of an instant vector expression at every step of `grid`.
pub(super) fn vector<'q>(ctx: &'q Context<'q>, expr: &'q Expr, grid: Grid) -> Result<Vector<'q>, EvalError> {
    if grid.count == 0 {
        return Ok(Vector::empty(&ctx.memory));
    }
    if !grid.is_instant() && plan::is_step_invariant(expr) {
        let first = vector(ctx, expr, grid.first_only())?;
        return match grid.count {
            1 => Ok(first),
            _ => Broadcast::over(&ctx.memory, first),
        };
    }
    if let Some(vector) = repeats::vector(ctx, expr, grid, uncached)? {
        return Ok(vector);
    }
    uncached(ctx, expr, grid)
}

/// Begins the evaluation of an expression without looking it up in the cache of repeated expressions.
fn uncached<'q>(ctx: &'q Context<'q>, expr: &'q Expr, grid: Grid) -> Result<Vector<'q>, EvalError> {
    if let Some(vector) = pushdown::evaluate(ctx, expr, grid)? {
        return Ok(vector);
    }
    match expr.without_parens() {
        Expr::VectorSelector(selector) => select::instant(ctx, selector, grid, Take::Value, None),
        Expr::Aggregate(aggregate) => aggregate::evaluate(ctx, aggregate, grid),
        Expr::Call(call) => functions::call(ctx, call, grid),
        Expr::Binary(binary) => binary::evaluate(ctx, binary, grid),
        Expr::Unary(unary) => negate(ctx, unary, grid),
        _ => Err(EvalError::Execution("expected an instant vector".to_owned())),
    }
}

/// Begins the evaluation of an instant vector, or of a scalar, which becomes a vector with a single series.
pub(super) fn vector_or_scalar<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    match expr.value_type() {
        ValueType::Scalar => scalar::as_vector(ctx, expr, grid),
        _ => vector(ctx, expr, grid),
    }
}

fn negate<'q>(ctx: &'q Context<'q>, unary: &'q UnaryExpr, grid: Grid) -> Result<Vector<'q>, EvalError> {
    let operand = vector(ctx, &unary.expr, grid)?;
    if unary.op == UnaryOp::Plus {
        return Ok(operand);
    }
    let (labels, columns) = operand.split();
    nameless(
        ctx,
        labels,
        Mapped::new(columns, |column: &mut Column<'q>| {
            if !column.may_hold_histograms() {
                column.map(|value| -value);
                return Ok(());
            }
            negate_mixed(column)
        }),
    )
}

/// Negates numbers and histograms.
fn negate_mixed(column: &mut Column<'_>) -> Result<(), EvalError> {
    let numbers: Vec<(usize, f64)> = column.iter().collect();
    numbers
        .into_iter()
        .for_each(|(step, value)| column.set(step, -value));
    column.map_histograms(true, |_, histogram| {
        let mut negative = Histogram::clone(histogram);
        negative.scale(-1.0);
        Some(Cell::histogram(negative))
    })
}
