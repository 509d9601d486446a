//! Finds the parts of a query that can be pushed down to the shards that hold their series.

use std::collections::HashMap;

use super::address;
use crate::ast::functions::{Evaluation, Results, VectorFunction};
use crate::ast::{AggregateExpr, AggregateOp, BinaryExpr, Expr, GroupInput, Grouping, ValueType};

/// The labels that name the target of a series.
pub(in crate::eval) const TARGET_LABELS: [&str; 2] = ["job", "instance"];

/// A part of a query that can be pushed down to the shards that hold its series.
#[derive(Clone, Copy, Debug)]
pub(in crate::eval) struct PushedExpr<'q> {
    /// The expression of the part, without parentheses around it.
    pub(in crate::eval) expr: &'q Expr,
    /// See [`PartSpec::expression`](crate::part::PartSpec::expression).
    pub(in crate::eval) number: u32,
    /// Whether the part joins several selectors. Such a join only matches series of the same target.
    pub(in crate::eval) has_join: bool,
    /// The expression that encloses the part, if that expression selects only a few of the part's samples, as `topk`
    /// does.
    pub(in crate::eval) picker: Option<Picker<'q>>,
}

/// An expression that takes only a few samples of its operand at each step. `absent` counts as `limitk(1, …)`.
#[derive(Clone, Copy, Debug)]
pub(in crate::eval) struct Picker<'q> {
    /// `topk`, `bottomk` or `limitk`.
    pub(in crate::eval) op: AggregateOp,
    /// The number of samples that the expression takes from each group.
    pub(in crate::eval) limit: usize,
    /// The labels of the groups, or `None` if all series are one group.
    pub(in crate::eval) grouping: Option<&'q Grouping>,
}

impl<'q> Picker<'q> {
    fn of(expr: &'q Expr) -> Option<Picker<'q>> {
        use AggregateOp::{Bottomk, Limitk, Topk};
        match expr {
            Expr::Aggregate(aggregate) if matches!(aggregate.op, Topk | Bottomk | Limitk) => {
                let Expr::Number(limit) = aggregate.param.as_ref()?.without_parens() else {
                    return None;
                };
                Some(Picker {
                    op: aggregate.op,
                    limit: limit.value as usize,
                    grouping: Some(&aggregate.grouping),
                })
            }
            Expr::Call(call)
                if matches!(call.func.evaluation, Evaluation::Vector(VectorFunction::Absent)) =>
            {
                Some(Picker {
                    op: Limitk,
                    limit: 1,
                    grouping: None,
                })
            }
            _ => None,
        }
    }
}

impl<'q> PushedExpr<'q> {
    /// The aggregation, if the part is one.
    pub(in crate::eval) fn aggregate(&self) -> Option<&'q AggregateExpr> {
        match self.expr {
            Expr::Aggregate(aggregate) => Some(aggregate),
            _ => None,
        }
    }

    /// The range vector, if the part is a call of `absent_over_time`.
    pub(in crate::eval) fn absent_range(&self) -> Option<&'q Expr> {
        match self.expr {
            Expr::Call(call)
                if matches!(
                    call.func.evaluation,
                    Evaluation::Vector(VectorFunction::AbsentOverTime)
                ) =>
            {
                call.args.first()
            }
            _ => None,
        }
    }

    /// Whether series may lose their names in the part, so that series of different metrics could be merged.
    pub(in crate::eval) fn drops_names(&self) -> bool {
        let series = match self.absent_range().map(Expr::without_parens) {
            Some(Expr::Subquery(subquery)) => &subquery.expr,
            Some(_) => return false,
            None => self.aggregate().map_or(self.expr, |aggregate| &aggregate.expr),
        };
        !matches!(series.without_parens(), Expr::VectorSelector(_))
    }
}

/// Returns the largest subexpressions of a query that can be pushed down. The operand of an aggregation or of
/// `absent_over_time` may be returned as a part too. Then, if a source can't evaluate the outer part, it can still
/// evaluate the operand, and the caller does the rest.
pub(in crate::eval) fn parts(query: &Expr) -> Vec<PushedExpr<'_>> {
    let mut found = Vec::new();
    collect(query, &mut 0, &mut found);
    found
}

/// The parts of a query, by the addresses of their expressions.
pub(in crate::eval) fn by_expression(query: &Expr) -> HashMap<usize, PushedExpr<'_>> {
    let parts = parts(query).into_iter();
    parts.map(|part| (address(part.expr), part)).collect()
}

/// What an expression reads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    /// No series.
    Nothing,
    /// The series of one selector, each independently of the others.
    EachSeries,
    /// The series of several selectors. Each target's series are processed independently of other targets.
    EachTarget,
    /// Anything else: the result depends on all series at once, so the expression can't be evaluated shard by shard.
    Whole,
}

fn collect<'q>(expr: &'q Expr, next: &mut u32, found: &mut Vec<PushedExpr<'q>>) -> Reads {
    let number = *next;
    *next += 1;
    let before = found.len();
    let mut below = Reads::Nothing;
    for child in expr.children() {
        below = match (below, collect(child, next, found)) {
            (Reads::Nothing, reads) | (reads, Reads::Nothing) => reads,
            (Reads::Whole, _) | (_, Reads::Whole) => Reads::Whole,
            _ if matches!(expr, Expr::Binary(binary) if joins_within_targets(binary)) => Reads::EachTarget,
            _ => Reads::Whole,
        };
    }
    if below == Reads::EachSeries
        && let Some(operand) = found[before..].last_mut()
    {
        let is_operand = |child: &Expr| std::ptr::eq(child.without_parens(), operand.expr);
        if let Some(picker) = Picker::of(expr).filter(|_| expr.children().into_iter().any(is_operand)) {
            operand.picker = Some(picker);
        }
    }
    let part = PushedExpr {
        expr,
        number,
        has_join: below == Reads::EachTarget,
        picker: None,
    };
    let value_type = expr.value_type();
    let reads = match expr {
        Expr::VectorSelector(_) | Expr::MatrixSelector(_) => Reads::EachSeries,
        Expr::Call(_) if below == Reads::EachSeries && part.absent_range().is_some() => {
            found.push(part);
            Reads::Whole
        }
        Expr::Call(call)
            if below != Reads::Nothing && !matches!(call.func.facts.results, Results::Each { .. }) =>
        {
            Reads::Whole
        }
        Expr::Aggregate(aggregate) => {
            let is_mergeable = aggregate.op.spec().input != GroupInput::Whole;
            if is_mergeable && matches!(below, Reads::EachSeries | Reads::EachTarget) {
                found.push(part);
            }
            Reads::Whole
        }
        _ => below,
    };
    if reads == Reads::EachSeries && value_type == ValueType::Vector && !matches!(expr, Expr::Paren(_)) {
        found.truncate(before);
        found.push(part);
    }
    match reads {
        // An expression such as `vector(1)` creates a series that isn't stored on any shard, so it can't be pushed
        // down.
        Reads::Nothing if value_type == ValueType::Vector => Reads::Whole,
        reads => reads,
    }
}

/// Whether the expression is arithmetic or a comparison that only matches series of the same target.
fn joins_within_targets(binary: &BinaryExpr) -> bool {
    let Some(matching) = &binary.matching else {
        return false;
    };
    let is_compared = |name: &&str| matching.labels.iter().any(|listed| listed == name) == matching.on;
    let has_fill = matching.fill_left.is_some() || matching.fill_right.is_some();
    !binary.op.is_set() && !has_fill && TARGET_LABELS.iter().all(is_compared)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parts as text, the innermost first.
    fn found(query: &str) -> Vec<String> {
        let query = crate::parse_with(query, crate::Features::ALL).unwrap();
        parts(&query).iter().map(|part| part.expr.to_string()).collect()
    }

    #[test]
    fn finds_the_largest_parts() {
        assert_eq!(found("abs(rate(x[5m])) > 3"), ["abs(rate(x[5m])) > 3"]);
        assert_eq!(
            found("sum by (a) (rate(x[5m]) * 2) / max(y)"),
            ["rate(x[5m]) * 2", "sum by (a) (rate(x[5m]) * 2)", "y", "max(y)"]
        );
        assert_eq!(
            found("max_over_time(rate(x[5m])[1h:1m] offset 5m)"),
            ["max_over_time(rate(x[5m])[1h:1m] offset 5m)"]
        );
        assert_eq!(found("clamp(x, time() - 3600, +Inf)").len(), 1);
    }

    #[test]
    fn an_aggregation_over_a_join_within_targets_is_a_part() {
        assert_eq!(found("sum(x / y)"), ["x", "y", "sum(x / y)"]);
        let is_part = |query: &str| found(query).last().is_some_and(|last| last.starts_with("max"));
        assert!(is_part("max(abs(1 - (x + y) / rate(z[5m])))"));
        assert!(is_part("max(x * on (instance, job) group_left (a) y)"));
        assert!(is_part("max(x > ignoring (a) y)"));
        assert!(!is_part("max(x / on (instance) y)"));
        assert!(!is_part("max(x / ignoring (job) y)"));
        assert!(!is_part("max(x unless y)"));
        assert!(!is_part("max(x / scalar(y))"));
        assert!(!is_part("max(x / sum(y))"));
    }

    #[test]
    fn absent_over_time_of_one_selector_is_a_part() {
        assert_eq!(found("absent_over_time(x[5m]) > 0"), ["absent_over_time(x[5m])"]);
        assert_eq!(
            found("absent_over_time(rate(x[5m])[1h:1m])"),
            ["rate(x[5m])", "absent_over_time(rate(x[5m])[1h:1m])"]
        );
        assert_eq!(found("absent_over_time(sum(x)[1h:1m])"), ["x", "sum(x)"]);
        assert_eq!(found("absent_over_time((x / y)[1h:1m])"), ["x", "y"]);
    }

    #[test]
    fn a_part_knows_how_few_of_its_samples_are_taken() {
        let limits = |query: &str| {
            let query = crate::parse_with(query, crate::Features::ALL).unwrap();
            let parts = parts(&query);
            Vec::from_iter(parts.iter().map(|part| part.picker.map(|picker| picker.limit)))
        };
        assert_eq!(limits("topk(3, (rate(x[5m]))) + absent(y)"), [Some(3), Some(1)]);
        assert_eq!(limits("topk(time(), x)"), [None]);
        assert_eq!(limits("topk(3, x / y)"), [None, None]);
        assert_eq!(limits("topk(3, sum by (a) (x))"), [None, None]);
    }

    #[test]
    fn what_looks_at_several_series_is_no_part() {
        assert_eq!(found("topk(3, rate(x[5m]))"), ["rate(x[5m])"]);
        assert_eq!(found("x + y"), ["x", "y"]);
        assert_eq!(found("x + x"), ["x", "x"]);
        assert_eq!(found("clamp_min(x, scalar(y))"), ["x", "y"]);
        assert_eq!(found("histogram_quantile(0.9, rate(x[5m]))"), ["rate(x[5m])"]);
        assert_eq!(found("label_replace(x, \"a\", \"b\", \"c\", \"d\")"), ["x"]);
        assert_eq!(found("vector(1) + vector(time())"), [""; 0]);
        assert_eq!(found("sum(sum by (a) (x))"), ["x", "sum by (a) (x)"]);
        assert_eq!(found("abs(vector(1))"), [""; 0]);
        assert_eq!(found("hour()"), [""; 0]);
    }
}
