//! The limit on the height of an expression.

use crate::ast::Expr;
use crate::value::{EvalError, LimitKind};

/// How many levels an expression may have. Evaluation recurses this deep, which must fit the stack of a thread in the
/// async runtime's blocking pool.
pub const MAX_HEIGHT: usize = 384;

/// Refuses an expression that is nested too deeply, or a chain that is too long, to be evaluated. Evaluation checks
/// this too, but callers that do other work before it can check first.
pub fn check_height(expr: &Expr) -> Result<(), EvalError> {
    if expr.height() > MAX_HEIGHT {
        return Err(EvalError::Limit {
            limit: LimitKind::Nesting,
            max: MAX_HEIGHT as u64,
        });
    }
    Ok(())
}
