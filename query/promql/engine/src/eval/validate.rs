//! The checks that a query must pass before it is evaluated.

use super::range;
use crate::ast::{Boundary, Expr};
use crate::check_height;
use crate::value::EvalError;

/// The largest accepted time, in milliseconds. It leaves room to add ranges and offsets without overflow.
const MAX_TIME_MS: i64 = i64::MAX / 4;

/// Fails if a time is out of range, the expression is nested too deeply, or `anchored` or `smoothed` is used where it
/// has no meaning.
pub(super) fn check(expr: &Expr, times_ms: &[i64]) -> Result<(), EvalError> {
    if times_ms
        .iter()
        .any(|time_ms| !(-MAX_TIME_MS..=MAX_TIME_MS).contains(time_ms))
    {
        return Err(EvalError::BadRequest(
            "the time of the query is out of range".to_owned(),
        ));
    }
    check_height(expr)?;
    check_boundaries(expr)
}

/// Refuses `anchored` and `smoothed` in positions where they have no meaning.
fn check_boundaries(expr: &Expr) -> Result<(), EvalError> {
    match expr {
        Expr::Call(call) => range::check_call(call)?,
        Expr::VectorSelector(selector) if selector.boundary == Some(Boundary::Anchored) => {
            let message = "anchored modifier is not supported for instant vector selectors";
            return Err(EvalError::Execution(message.to_owned()));
        }
        _ => {}
    }
    expr.children().into_iter().try_for_each(check_boundaries)
}
