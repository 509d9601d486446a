//! Functions of a sample's value.

use std::f64::consts::LN_2;

use super::scalar;
use crate::ast::Expr;
use crate::ast::functions::{Adjustment, NumberFunction};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::operator::{go_max, go_min};
use crate::eval::relabel::nameless;
use crate::eval::scalar::Scalar;
use crate::eval::vector::{Mapped, Vector};
use crate::value::EvalError;

/// Returns the implementation of a function of one number.
pub(super) fn of_one_number(function: NumberFunction) -> fn(f64) -> f64 {
    use NumberFunction as Function;
    match function {
        Function::Abs => f64::abs,
        Function::Ceil => f64::ceil,
        Function::Floor => f64::floor,
        Function::Exp => f64::exp,
        Function::Sqrt => f64::sqrt,
        Function::Ln => f64::ln,
        Function::Log2 => f64::log2,
        Function::Log10 => f64::log10,
        Function::Sin => f64::sin,
        Function::Cos => f64::cos,
        Function::Tan => f64::tan,
        Function::Asin => f64::asin,
        Function::Acos => f64::acos,
        Function::Atan => f64::atan,
        Function::Sinh => f64::sinh,
        Function::Cosh => f64::cosh,
        Function::Tanh => f64::tanh,
        Function::Asinh => asinh,
        Function::Acosh => acosh,
        Function::Atanh => |value| value.abs().atanh().copysign(value),
        Function::Rad => |degrees| degrees * std::f64::consts::PI / 180.0,
        Function::Deg => |radians| radians * 180.0 / std::f64::consts::PI,
        Function::Sgn => sign,
    }
}

/// From this value on, sqrt(x² + 1) and sqrt(x² - 1) round to x. `asinh` and `acosh` use a separate formula for larger
/// values, because the standard library computes x + sqrt(x² ± 1), which can overflow.
const ROOT_IS_ITSELF: f64 = 268_435_456.0;

fn asinh(value: f64) -> f64 {
    if value.abs() > ROOT_IS_ITSELF {
        return (value.abs().ln() + LN_2).copysign(value);
    }
    // Avoid `f64::asinh`. It calls `hypot`, whose newest symbol version would keep the program from starting with a
    // glibc before 2.35.
    let square = value * value;
    (value.abs() + square / (1.0 + (1.0 + square).sqrt()))
        .ln_1p()
        .copysign(value)
}

fn acosh(value: f64) -> f64 {
    if value > ROOT_IS_ITSELF {
        return value.ln() + LN_2;
    }
    value.acosh()
}

/// Returns the sign of a value. Zero and NaN stay as they are.
fn sign(value: f64) -> f64 {
    if value < 0.0 {
        -1.0
    } else if value > 0.0 {
        1.0
    } else {
        value
    }
}

/// `round` and the clamps.
pub(super) fn adjust<'q>(
    ctx: &'q Context<'q>,
    args: &'q [Expr],
    grid: Grid,
    adjustment: Adjustment,
) -> Result<Vector<'q>, EvalError> {
    let parameters: Vec<Scalar<'q>> = args[1..]
        .iter()
        .map(|arg| scalar::evaluate(ctx, arg, grid))
        .collect::<Result<_, _>>()?;
    let (labels, columns) = ctx.vector(&args[0], grid)?.split();
    let mapped = Mapped::new(columns, move |column: &mut Column<'q>| {
        column.filter_map(|step, value| {
            let parameter = |index: usize| parameters.get(index).map(|scalar| scalar.get(step));
            match adjustment {
                Adjustment::Round => Some(round(value, parameter(0).unwrap_or(1.0))),
                Adjustment::Clamp => clamp(value, parameter(0)?, parameter(1)?),
                Adjustment::ClampMin => Some(go_max(parameter(0)?, value)),
                Adjustment::ClampMax => Some(go_min(parameter(0)?, value)),
            }
        });
        Ok(())
    });
    nameless(ctx, labels, mapped)
}

/// Clamps a value. Returns `None` if `min` is above `max`.
fn clamp(value: f64, min: f64, max: f64) -> Option<f64> {
    if max < min {
        None
    } else {
        Some(go_max(min, go_min(max, value)))
    }
}

/// Rounds half up to a multiple of `to_nearest`. Multiplying by the inverse, as Prometheus does, avoids the
/// representation error of numbers such as 0.1.
fn round(value: f64, to_nearest: f64) -> f64 {
    let inverse = 1.0 / to_nearest;
    (value * inverse + 0.5).floor() / inverse
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_half_up() {
        assert_eq!(round(-1.5, 1.0), -1.0);
        assert_eq!(round(2.5, 1.0), 3.0);
        assert_eq!(round(5.25, 0.1), 5.3);
        assert_eq!(round(7.0, 5.0), 5.0);
    }

    #[test]
    fn zero_and_nan_have_no_sign() {
        assert!(sign(-0.0).is_sign_negative() && sign(-0.0) == 0.0);
        assert!(sign(f64::NAN).is_nan());
        assert_eq!((sign(f64::NEG_INFINITY), sign(3.0)), (-1.0, 1.0));
    }
}
