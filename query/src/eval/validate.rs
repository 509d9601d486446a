//! The checks that a query must pass before it is evaluated.

use super::range;
use crate::ast::{Boundary, Expr};
use crate::value::{EvalError, LimitKind};

/// How many levels an expression may have. Evaluation recurses this deep, which must fit the stack of a thread that
/// a runtime keeps for blocking work.
pub const MAX_HEIGHT: usize = 384;

/// Times beyond this, in milliseconds, are refused: room is left for ranges and offsets to be added.
const MAX_TIME_MS: i64 = i64::MAX / 4;

/// Refuses what can't be evaluated safely.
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

/// Refuses an expression that is nested too deeply, or a chain that is too long, to be evaluated. Evaluation checks
/// this too. Callers that have work to do before it can check first.
pub fn check_height(expr: &Expr) -> Result<(), EvalError> {
    if expr.height() > MAX_HEIGHT {
        return Err(EvalError::Limit {
            limit: LimitKind::Nesting,
            max: MAX_HEIGHT as u64,
        });
    }
    Ok(())
}

/// Refuses `anchored` and `smoothed` where they mean nothing.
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
