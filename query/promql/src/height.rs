//! The limit on the height of an expression.

use crate::ast::Expr;
use crate::value::{EvalError, LimitKind};

/// How many levels an expression may have. Evaluation recurses this deep, which must fit the stack of a thread in the
/// async runtime's blocking pool.
pub const MAX_HEIGHT: usize = 384;

/// Refuses an expression that is too high to be evaluated, because it is nested too deeply or has too long a chain of
/// operators. The evaluation checks this too, but a caller can use this function to fail before it does other work.
pub fn check_height(expr: &Expr) -> Result<(), EvalError> {
    if expr.height() > MAX_HEIGHT {
        return Err(EvalError::Limit {
            limit: LimitKind::Nesting,
            max: MAX_HEIGHT as u64,
        });
    }
    Ok(())
}
