//! Binary operators with a vector on at least one side.

mod fill;
mod join;
mod one_side;
mod operation;
mod set;

use std::sync::Arc;

use quorate_series::Labels;

use self::one_side::OneSide;
use self::operation::Operation;
use super::column::{Cell, Column};
use super::context::Context;
use super::grid::Grid;
use super::labelset::{only, without_and_nameless};
use super::operator::Operator;
use super::relabel::nameless;
use super::scalar;
use super::vector::{Mapped, Vector};
use crate::ast::{BinaryExpr, ValueType, VectorMatching};
use crate::value::EvalError;

/// A join is evaluated by the module `fill` if it has more than this many pairs in total, and more than
/// [`MAX_PAIRS_PER_SERIES`] pairs per "many" series on average. `fill` reads the samples first, and builds labels only
/// for pairs that have samples.
///
/// [`join`] instead builds the labels of every matching pair of a "many" series and a variant (see `OneSide`) before it
/// reads any samples. That is wasteful for short-lived series, because most of their pairs never overlap in time.
const MAX_PAIRS: usize = 100_000;
/// See [`MAX_PAIRS`].
const MAX_PAIRS_PER_SERIES: usize = 4;

/// Begins the evaluation.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    match (expr.lhs.value_type(), expr.rhs.value_type()) {
        (ValueType::Scalar, _) => with_scalar(ctx, expr, grid, true),
        (_, ValueType::Scalar) => with_scalar(ctx, expr, grid, false),
        _ => between_vectors(ctx, expr, grid),
    }
}

fn between_vectors<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let Some(matching) = &expr.matching else {
        return Err(EvalError::Execution(
            "the sides of an operator have no matching".to_owned(),
        ));
    };
    if expr.op.is_set() {
        return set::evaluate(ctx, expr, matching, grid);
    }
    let (many_expr, one_expr, _) = join::sides(expr, matching);
    // Chains of operators recurse here, so this frame is kept small.
    let many = ctx.vector(many_expr, grid)?;
    let one = ctx.vector(one_expr, grid)?;
    matched(ctx, expr, matching, grid, (many, one))
}

/// Arithmetic or a comparison between the "many" side and the "one" side.
#[inline(never)]
fn matched<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    matching: &'q VectorMatching,
    grid: Grid,
    (many, one): (Vector<'q>, Vector<'q>),
) -> Result<Vector<'q>, EvalError> {
    let one = OneSide::new(ctx, one, matching)?;
    let has_many_pairs = || {
        let groups = many
            .labels
            .iter()
            .filter_map(|labels| one.group_of(labels, matching));
        let pairs: usize = groups.map(|group| one.variants(group).len()).sum();
        pairs > MAX_PAIRS.max(MAX_PAIRS_PER_SERIES * many.labels.len())
    };
    let fills = matching.fill_left.is_some() || matching.fill_right.is_some();
    if fills || (one.max_variants() > MAX_PAIRS_PER_SERIES && has_many_pairs()) {
        return fill::evaluate(ctx, expr, matching, grid, (many, one));
    }
    join::evaluate(ctx, expr, matching, grid, (many, one))
}

/// The labels that must be equal for two series to match.
fn signature(labels: &Labels, matching: &VectorMatching) -> Labels {
    if matching.on {
        only(labels, &matching.labels)
    } else {
        without_and_nameless(labels, &matching.labels)
    }
}

/// Evaluates an operator between a vector and a scalar.
#[inline(never)]
fn with_scalar<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    grid: Grid,
    scalar_is_left: bool,
) -> Result<Vector<'q>, EvalError> {
    let operation = Operation::of(ctx, expr)?;
    let (scalar_side, vector_side) = if scalar_is_left {
        (&expr.lhs, &expr.rhs)
    } else {
        (&expr.rhs, &expr.lhs)
    };
    let scalar = scalar::evaluate(ctx, scalar_side, grid)?;
    let (labels, columns) = ctx.vector(vector_side, grid)?.split();
    let mapped = Mapped::new(columns, move |column: &mut Column<'q>| {
        let of_number = |step: usize, value: f64| {
            let number = scalar.get(step);
            if !scalar_is_left {
                return operation.apply(value, number);
            }
            match operation.operator {
                // The vector's value is kept, whatever side it is on.
                Operator::Comparison(f) if !operation.returns_bool => f(number, value).then_some(value),
                _ => operation.apply(number, value),
            }
        };
        if !column.may_hold_histograms() {
            column.filter_map(of_number);
            return Ok(());
        }
        let numbers: Vec<(usize, f64)> = column.iter().collect();
        column.map_histograms(false, |step, histogram| {
            let own = Cell::Histogram(Arc::clone(histogram));
            let number = Cell::Number(scalar.get(step));
            if scalar_is_left {
                operation.apply_cells(&number, &own)
            } else {
                operation.apply_cells(&own, &number)
            }
        })?;
        for (step, value) in numbers {
            if let Some(value) = of_number(step, value) {
                column.set(step, value);
            }
        }
        Ok(())
    });
    if !operation.is_arithmetic() && !operation.returns_bool {
        return Vector::new(&ctx.memory, labels, mapped);
    }
    nameless(ctx, labels, mapped)
}
