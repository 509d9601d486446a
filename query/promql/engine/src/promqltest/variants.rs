//! Variants of an instant query that must give the same result: the query is pinned with `@`, and evaluated at other
//! times.

use crate::ast::functions::TimeUse;
use crate::ast::{At, DurationExpr, DurationValue, Expr, VectorSelector};

/// Pins every selector that has no `@` to `at_ms`. Returns `None` if the query's result would still depend on when it
/// is evaluated.
pub(super) fn pinned(expr: &Expr, at_ms: i64) -> Option<Expr> {
    if depends_on_time(expr) {
        return None;
    }
    let mut pinned = expr.clone();
    pin(&mut pinned, at_ms);
    Some(pinned)
}

/// Returns the times at which a query that is pinned to `at_ms` is also evaluated.
pub(super) fn other_times(at_ms: i64) -> Vec<i64> {
    if at_ms == 0 {
        vec![-1000, 0, 1000]
    } else {
        vec![-10 * at_ms, 0, at_ms / 5, at_ms, 10 * at_ms]
    }
}

/// Whether the query uses its own start, end, range or step, so that its result changes when it is run as a range
/// query.
pub(super) fn depends_on_range(expr: &Expr) -> bool {
    let own = match expr {
        Expr::Call(call) => call.func.facts.time == TimeUse::Query,
        Expr::VectorSelector(selector) => selector_depends(selector),
        Expr::MatrixSelector(node) => selector_depends(&node.selector) || varies(&node.range),
        Expr::Subquery(node) => {
            is_relative(node.at)
                || [Some(&node.range), node.step.as_ref(), node.offset.as_ref()]
                    .into_iter()
                    .flatten()
                    .any(varies)
        }
        _ => false,
    };
    own || expr.children().into_iter().any(depends_on_range)
}

fn selector_depends(selector: &VectorSelector) -> bool {
    is_relative(selector.at) || selector.offset.as_ref().is_some_and(varies)
}

fn is_relative(at: Option<At>) -> bool {
    matches!(at, Some(At::Start | At::End))
}

fn varies(duration: &DurationValue) -> bool {
    fn expr_varies(expr: &DurationExpr) -> bool {
        match expr {
            DurationExpr::Number(_) => false,
            DurationExpr::Step(_) | DurationExpr::Range(_) => true,
            DurationExpr::Unary { expr, .. } | DurationExpr::Paren { expr, .. } => expr_varies(expr),
            DurationExpr::Binary { lhs, rhs, .. }
            | DurationExpr::MinOf { lhs, rhs, .. }
            | DurationExpr::MaxOf { lhs, rhs, .. } => expr_varies(lhs) || expr_varies(rhs),
        }
    }
    matches!(duration, DurationValue::Expr(expr) if expr_varies(expr))
}

fn depends_on_time(expr: &Expr) -> bool {
    let own = matches!(expr, Expr::Call(call) if call.func.facts.time != TimeUse::Nothing);
    own || expr.children().into_iter().any(depends_on_time)
}

fn pin(expr: &mut Expr, at_ms: i64) {
    let time = Some(At::Timestamp(at_ms));
    match expr {
        Expr::Number(_) | Expr::String(_) => {}
        Expr::VectorSelector(node) => node.at = node.at.or(time),
        Expr::MatrixSelector(node) => node.selector.at = node.selector.at.or(time),
        // The operand of a pinned subquery needs no `@`, because the subquery fixes its times.
        Expr::Subquery(node) => node.at = node.at.or(time),
        Expr::Aggregate(node) => {
            pin(&mut node.expr, at_ms);
            if let Some(param) = &mut node.param {
                pin(param, at_ms);
            }
        }
        Expr::Call(node) => node.args.iter_mut().for_each(|arg| pin(arg, at_ms)),
        Expr::Binary(node) => {
            pin(&mut node.lhs, at_ms);
            pin(&mut node.rhs, at_ms);
        }
        Expr::Unary(node) => pin(&mut node.expr, at_ms),
        Expr::Paren(node) => pin(&mut node.expr, at_ms),
    }
}
