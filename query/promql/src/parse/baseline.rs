//! Checks the argument of a function that compares series with their past.

use crate::ast::functions::{FunctionSpec, TimeUse};
use crate::ast::{At, Call, DurationValue, Expr};
use crate::parse::duration::DurationContext;

/// Separates the first argument of `call` from its `@` modifier, which then applies to the whole call. Returns the
/// argument without the modifier, and the modifier, or `None` if there is no `@`.
///
/// Fails in these cases:
///
/// - The argument uses `start()`, `end()`, `step()` or `range()`, so that its past values would depend on the query.
/// - The argument calls `forecast` or an anomaly function.
/// - Its outermost selectors and subqueries don't all have the same `@`, or there is an `@` within a subquery.
pub fn unpinned(call: &Call) -> Result<Option<(Expr, At)>, String> {
    let refuse = |what: &str| Err(format!("the argument of {} {what}", call.func.name));
    let argument = &call.args[0];
    if argument.calls(FunctionSpec::has_baseline) {
        return refuse(
            "can't use forecast or an anomaly function; store the inner result with a recording rule",
        );
    }
    if argument.descendants().any(depends_on_query) {
        return refuse("can't use start(), end(), step() or range(); write a fixed duration");
    }
    let Some(at) = argument.descendants().find_map(at_of) else {
        return Ok(None);
    };
    let mut expr = argument.clone();
    let mut left = vec![&mut expr];
    let mut all_pinned = true;
    while let Some(next) = left.pop() {
        match next {
            Expr::VectorSelector(selector) => all_pinned &= selector.at.take() == Some(at),
            Expr::MatrixSelector(matrix) => all_pinned &= matrix.selector.at.take() == Some(at),
            Expr::Subquery(subquery) => all_pinned &= subquery.at.take() == Some(at),
            other => left.extend(other.children_mut()),
        }
    }
    if !all_pinned || expr.descendants().any(|inner| at_of(inner).is_some()) {
        return refuse("must have the same @ on all of its outermost selectors and subqueries, and no other");
    }
    Ok(Some((expr, at)))
}

fn at_of(expr: &Expr) -> Option<At> {
    match expr {
        Expr::VectorSelector(selector) => selector.at,
        Expr::MatrixSelector(matrix) => matrix.selector.at,
        Expr::Subquery(subquery) => subquery.at,
        _ => None,
    }
}

fn depends_on_query(expr: &Expr) -> bool {
    let durations = match expr {
        Expr::Call(call) => return call.func.facts.time == TimeUse::Query,
        Expr::VectorSelector(selector) => [selector.offset.as_ref(), None, None],
        Expr::MatrixSelector(matrix) => [matrix.selector.offset.as_ref(), Some(&matrix.range), None],
        Expr::Subquery(node) => [node.offset.as_ref(), Some(&node.range), node.step.as_ref()],
        _ => return false,
    };
    let varies = |duration: &DurationValue| {
        let with = |step_ms, range_ms| duration.resolve_ms(DurationContext { step_ms, range_ms }).ok();
        with(0, 0) != with(1 << 35, 1 << 37)
    };
    durations.into_iter().flatten().any(varies)
}
