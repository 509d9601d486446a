//! Expressions that are one number at each step.

use super::column::Column;
use super::context::Context;
use super::grid::Grid;
use super::memory::Charge;
use super::operator::{self, Operator};
use super::plan;
use super::vector::{Columns, Vector};
use crate::ast::functions::{Evaluation, ScalarFunction};
use crate::ast::{Call, Expr, UnaryOp};
use crate::value::EvalError;

/// A number at each step.
#[derive(Debug)]
pub(super) enum Scalar<'q> {
    /// One number for all steps.
    Constant(f64),
    /// A separate number for each step.
    Steps(StepValues<'q>),
}

/// A number for each step.
#[derive(Debug)]
pub(super) struct StepValues<'q> {
    pub(super) values: Vec<f64>,
    _charge: Charge<'q>,
}

impl<'q> Scalar<'q> {
    /// The number at a step.
    #[inline]
    pub(super) fn get(&self, step: usize) -> f64 {
        match self {
            Scalar::Constant(value) => *value,
            Scalar::Steps(steps) => steps.values[step],
        }
    }

    /// Returns the number of each step, or the single number of a constant.
    fn values(&self) -> &[f64] {
        match self {
            Scalar::Constant(value) => std::slice::from_ref(value),
            Scalar::Steps(steps) => &steps.values,
        }
    }

    /// Whether the scalar is NaN at some step.
    pub(super) fn has_nan(&self) -> bool {
        self.values().iter().any(|value| value.is_nan())
    }

    /// Returns the smallest and the largest number. As with Go's `math.Min` and `math.Max`, NaN at some step makes both
    /// results NaN, except that -Inf is still the smallest and +Inf still the largest.
    pub(super) fn extremes(&self) -> (f64, f64) {
        let values = self.values().iter().copied();
        let smallest = values.clone().reduce(operator::go_min);
        let largest = values.reduce(operator::go_max);
        (smallest.unwrap_or(0.0), largest.unwrap_or(0.0))
    }

    /// Computes the number of each step of `grid`.
    fn steps(ctx: &'q Context<'q>, grid: Grid, f: impl FnMut(usize) -> f64) -> Result<Scalar<'q>, EvalError> {
        let charge = ctx.memory.charge(grid.count * size_of::<f64>(), grid.count)?;
        ctx.work(grid.count)?;
        Ok(Scalar::Steps(StepValues {
            values: (0..grid.count).map(f).collect(),
            _charge: charge,
        }))
    }

    /// Applies `f` to the number at each step.
    fn map(mut self, f: impl Fn(f64) -> f64) -> Scalar<'q> {
        match &mut self {
            Scalar::Constant(value) => *value = f(*value),
            Scalar::Steps(steps) => steps.values.iter_mut().for_each(|value| *value = f(*value)),
        }
        self
    }

    /// Applies `f` to the numbers of two scalars at each step.
    fn zip(
        self,
        ctx: &'q Context<'q>,
        other: Scalar<'q>,
        grid: Grid,
        f: impl Fn(f64, f64) -> f64,
    ) -> Result<Scalar<'q>, EvalError> {
        match (&self, &other) {
            (Scalar::Constant(left), Scalar::Constant(right)) => Ok(Scalar::Constant(f(*left, *right))),
            _ => Scalar::steps(ctx, grid, |step| f(self.get(step), other.get(step))),
        }
    }
}

/// Evaluates a scalar expression at every step of `grid`.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Scalar<'q>, EvalError> {
    if grid.count > 1 && plan::is_step_invariant(expr) {
        let single = evaluate(ctx, expr, grid.first_only())?;
        return Ok(Scalar::Constant(single.get(0)));
    }
    match expr.without_parens() {
        Expr::Number(literal) => Ok(Scalar::Constant(literal.value)),
        Expr::Unary(unary) => {
            let operand = evaluate(ctx, &unary.expr, grid)?;
            Ok(if unary.op == UnaryOp::Minus {
                operand.map(|value| -value)
            } else {
                operand
            })
        }
        Expr::Binary(binary) => {
            let lhs = evaluate(ctx, &binary.lhs, grid)?;
            let rhs = evaluate(ctx, &binary.rhs, grid)?;
            match operator::of(binary.op)? {
                Operator::Arithmetic(f) => lhs.zip(ctx, rhs, grid, f),
                Operator::Comparison(f) => lhs.zip(ctx, rhs, grid, |left, right| f64::from(f(left, right))),
                Operator::Trim(_) => Err(EvalError::Execution(format!(
                    "operator {:?} not allowed for Scalar operations",
                    binary.op.as_str()
                ))),
            }
        }
        Expr::Call(call) => function(ctx, call, grid),
        _ => Err(EvalError::Execution("expected a scalar".to_owned())),
    }
}

/// Evaluates a function that gives a scalar.
fn function<'q>(ctx: &'q Context<'q>, call: &'q Call, grid: Grid) -> Result<Scalar<'q>, EvalError> {
    let seconds = |millis: i64| millis as f64 / 1000.0;
    let Evaluation::Scalar(function) = call.func.evaluation else {
        return Err(EvalError::Execution("expected a scalar".to_owned()));
    };
    match function {
        ScalarFunction::Pi => Ok(Scalar::Constant(std::f64::consts::PI)),
        ScalarFunction::Time => Scalar::steps(ctx, grid, |step| seconds(grid.time_ms(step))),
        ScalarFunction::FromVector => of_vector(ctx, &call.args[0], grid),
        ScalarFunction::Start => Ok(Scalar::Constant(seconds(ctx.start_ms))),
        ScalarFunction::End => Ok(Scalar::Constant(seconds(ctx.end_ms))),
        ScalarFunction::Step => Ok(Scalar::Constant(seconds(ctx.step_ms))),
        ScalarFunction::Range => {
            let range_ms = ctx.end_ms.saturating_sub(ctx.start_ms);
            Ok(Scalar::Constant(seconds(range_ms)))
        }
        ScalarFunction::MinOf => of_two(ctx, &call.args, grid, operator::go_min),
        ScalarFunction::MaxOf => of_two(ctx, &call.args, grid, operator::go_max),
    }
}

/// Evaluates two scalars and combines them with `f`.
fn of_two<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
    f: fn(f64, f64) -> f64,
) -> Result<Scalar<'q>, EvalError> {
    let lhs = evaluate(ctx, &args[0], grid)?;
    let rhs = evaluate(ctx, &args[1], grid)?;
    lhs.zip(ctx, rhs, grid, f)
}

/// Evaluates `scalar(vector)`. At each step, the result is the value of the vector's only float sample, or NaN if there
/// are none or several.
fn of_vector<'q>(ctx: &'q Context<'q>, expr: &'q Expr, grid: Grid) -> Result<Scalar<'q>, EvalError> {
    let mut vector = ctx.vector(expr, grid)?;
    let charge = ctx
        .memory
        .charge(grid.count * (size_of::<f64>() + 1), grid.count)?;
    let mut values = vec![f64::NAN; grid.count];
    let mut seen = vec![false; grid.count];
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for _ in 0..vector.labels.len() {
        vector.next(&mut column)?;
        for (step, value) in column.iter() {
            values[step] = if seen[step] { f64::NAN } else { value };
            seen[step] = true;
        }
    }
    Ok(Scalar::Steps(StepValues {
        values,
        _charge: charge,
    }))
}

/// A scalar as a series without labels.
pub(super) fn as_vector<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let scalar = evaluate(ctx, expr, grid)?;
    Vector::new(&ctx.memory, vec![Default::default()], ScalarColumn(scalar))
}

struct ScalarColumn<'q>(Scalar<'q>);

impl<'q> Columns<'q> for ScalarColumn<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        (0..out.len()).for_each(|step| out.set(step, self.0.get(step)));
        Ok(())
    }
}
