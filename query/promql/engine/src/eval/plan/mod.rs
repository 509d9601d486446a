//! What is known about an expression before it is evaluated.

pub(super) mod parts;
pub(super) mod repeats;

use std::collections::HashSet;

use crate::ast::functions::{HistogramUse, TimeUse};
use crate::ast::{BinaryOp, Expr, GroupInput, Grouping, VectorSelector};

/// The address of an expression, which distinguishes it from equal expressions elsewhere in the query.
pub(super) fn address(expr: &Expr) -> usize {
    std::ptr::from_ref(expr).addr()
}

/// Whether the expression has the same value at every step, so that one evaluation is enough.
pub(super) fn is_step_invariant(expr: &Expr) -> bool {
    match expr {
        Expr::Number(_) | Expr::String(_) => true,
        Expr::VectorSelector(selector) => selector.at.is_some(),
        Expr::MatrixSelector(matrix) => matrix.selector.at.is_some(),
        Expr::Subquery(subquery) => subquery.at.is_some(),
        Expr::Call(call) => call.func.facts.time != TimeUse::Step && call.args.iter().all(is_step_invariant),
        Expr::Aggregate(_) | Expr::Binary(_) | Expr::Unary(_) | Expr::Paren(_) => {
            expr.children().into_iter().all(is_step_invariant)
        }
    }
}

/// The selectors whose histograms are used only for their count and sum, by functions such as `histogram_count`. A
/// selector is left out if it also occurs where buckets are needed, since both occurrences may share one read.
pub(super) fn of_totals_only(expr: &Expr) -> Vec<&VectorSelector> {
    let mut found = Vec::new();
    let mut others = Vec::new();
    collect_of_totals_only(expr, false, &mut found, &mut others);
    if !found.is_empty() && !others.is_empty() {
        let others: HashSet<String> = others.iter().map(|selector| selector.to_string()).collect();
        found.retain(|selector| !others.contains(&selector.to_string()));
    }
    found
}

fn collect_of_totals_only<'q>(
    expr: &'q Expr,
    totals_only: bool,
    found: &mut Vec<&'q VectorSelector>,
    others: &mut Vec<&'q VectorSelector>,
) {
    let totals_only = match expr {
        Expr::Call(call) => match call.func.facts.histograms {
            HistogramUse::Totals => true,
            HistogramUse::Buckets => false,
            HistogramUse::AsResult => totals_only,
        },
        // A subquery may skip samples, so the buckets are needed to detect counter resets between its samples.
        Expr::Subquery(_) => false,
        Expr::Binary(binary) if matches!(binary.op, BinaryOp::TrimLower | BinaryOp::TrimUpper) => false,
        Expr::VectorSelector(selector) => {
            if totals_only { found } else { others }.push(selector);
            return;
        }
        Expr::MatrixSelector(matrix) => {
            if totals_only { found } else { others }.push(&matrix.selector);
            return;
        }
        _ => totals_only,
    };
    for child in expr.children() {
        collect_of_totals_only(child, totals_only, found, others);
    }
}

/// A selector that is the direct operand of an aggregation.
pub(super) struct Grouped<'q> {
    /// The operand of the aggregation, as it is written.
    pub(super) operand: &'q Expr,
    pub(super) selector: &'q VectorSelector,
    /// The labels of the groups.
    pub(super) by: &'q [String],
}

/// Returns the selectors that are the direct operand of an aggregation which needs only the grouping labels, and which
/// accepts series in any order.
pub(super) fn grouped(expr: &Expr) -> Vec<Grouped<'_>> {
    let mut found = Vec::new();
    let mut left = vec![expr];
    while let Some(expr) = left.pop() {
        if let Expr::Aggregate(aggregate) = expr
            && aggregate.op.spec().input == GroupInput::AnyOrder
            && let Grouping::By(by) = &aggregate.grouping
            && let Expr::VectorSelector(selector) = aggregate.expr.without_parens()
            && selector.boundary.is_none()
        {
            let operand = &aggregate.expr;
            found.push(Grouped {
                operand,
                selector,
                by,
            });
        }
        left.extend(expr.children());
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invariant(query: &str) -> bool {
        is_step_invariant(&crate::parse(query).unwrap())
    }

    #[test]
    fn pinned_expressions_are_invariant() {
        assert!(invariant("sum(rate(x[5m] @ 10)) + 1"));
        assert!(invariant("max_over_time(x[5m:1m] @ end())"));
        assert!(!invariant("sum(x @ 10) + y"));
        assert!(!invariant("topk(scalar(y), x @ 10)"));
        assert!(!invariant("timestamp(x @ 10)"));
        assert!(!invariant("predict_linear(x[5m] @ 10, 60)"));
        assert!(!invariant("time()"));
        assert!(invariant("vector(1)"));
    }

    #[test]
    fn counts_look_at_the_labels_of_their_groups() {
        let labels = |query: &str| {
            let expr = crate::parse(query).unwrap();
            grouped(&expr)
                .iter()
                .map(|grouped| grouped.by.join(" "))
                .collect::<Vec<_>>()
        };
        assert_eq!(labels("count(x) + on (a) max by (a, b) ((y))"), ["a b", ""]);
        assert!(labels("sum(x) + min without (a) (y) + count(-x) + topk(1, x)").is_empty());
    }

    #[test]
    fn totals_are_enough_below_histogram_count() {
        let count = |query: &str| of_totals_only(&crate::parse(query).unwrap()).len();
        assert_eq!(count("histogram_count(sum(rate(x[5m]))) / histogram_sum(y)"), 2);
        assert_eq!(
            count("histogram_count(x unless histogram_quantile(0.5, y) < 3)"),
            1
        );
        assert_eq!(count("histogram_count(x) / histogram_quantile(0.5, x)"), 0);
        assert_eq!(count("histogram_count(increase(x[40m:9m]))"), 0);
        assert_eq!(count("histogram_count(x </ 3)"), 0);
        assert_eq!(count("histogram_count(x * scalar(changes(y[5m])))"), 1);
        assert_eq!(count("histogram_quantile(0.5, x)"), 0);
    }
}
