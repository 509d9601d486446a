//! Which parts of a query can be evaluated where their series are.

use std::collections::HashMap;

use super::address;
use crate::ast::functions::Results;
use crate::ast::{AggregateExpr, Expr, GroupInput, ValueType, VectorSelector};

/// A part that can be evaluated where its series are.
#[derive(Clone, Copy, Debug)]
pub(in crate::eval) struct PushedExpr<'q> {
    /// The expression of the part, without parentheses around it.
    pub(in crate::eval) expr: &'q Expr,
    /// See [`PartSpec::expression`](crate::part::PartSpec::expression).
    pub(in crate::eval) number: u32,
    /// The only selector in the part.
    pub(in crate::eval) selector: &'q VectorSelector,
}

impl<'q> PushedExpr<'q> {
    /// The aggregation, if the part is one.
    pub(in crate::eval) fn aggregate(&self) -> Option<&'q AggregateExpr> {
        match self.expr {
            Expr::Aggregate(aggregate) => Some(aggregate),
            _ => None,
        }
    }

    /// Whether series may lose their names in the part, so that series of different metrics could be merged.
    pub(in crate::eval) fn drops_names(&self) -> bool {
        let series = self.aggregate().map_or(self.expr, |aggregate| &aggregate.expr);
        !matches!(series.without_parens(), Expr::VectorSelector(_))
    }
}

/// The largest parts of a query. The operand of an aggregation is a part too, so that the caller can aggregate what a
/// source can't.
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
#[derive(Clone, Copy)]
enum Reads<'q> {
    /// No series.
    Nothing,
    /// The series of one selector, each independently of the others.
    EachSeries(&'q VectorSelector),
    /// Anything else.
    Whole,
}

fn collect<'q>(expr: &'q Expr, next: &mut u32, found: &mut Vec<PushedExpr<'q>>) -> Reads<'q> {
    let number = *next;
    *next += 1;
    let before = found.len();
    let mut below = Reads::Nothing;
    for child in expr.children() {
        below = match (below, collect(child, next, found)) {
            (Reads::Nothing, reads) => reads,
            (reads, Reads::Nothing) => reads,
            _ => Reads::Whole,
        };
    }
    let value_type = expr.value_type();
    let reads = match expr {
        Expr::VectorSelector(selector) => Reads::EachSeries(selector),
        Expr::MatrixSelector(matrix) => Reads::EachSeries(&matrix.selector),
        Expr::Call(call)
            if !matches!(below, Reads::Nothing)
                && !matches!(call.func.facts.results, Results::Each { .. }) =>
        {
            Reads::Whole
        }
        Expr::Aggregate(aggregate) => {
            if let Reads::EachSeries(selector) = below
                && aggregate.op.spec().input != GroupInput::Whole
            {
                found.push(PushedExpr {
                    expr,
                    number,
                    selector,
                });
            }
            Reads::Whole
        }
        _ => below,
    };
    if let Reads::EachSeries(selector) = reads
        && value_type == ValueType::Vector
        && !matches!(expr, Expr::Paren(_))
    {
        found.truncate(before);
        found.push(PushedExpr {
            expr,
            number,
            selector,
        });
    }
    match reads {
        // `vector(1)`: a series that isn't stored anywhere.
        Reads::Nothing if value_type == ValueType::Vector => Reads::Whole,
        reads => reads,
    }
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
    fn what_looks_at_several_series_is_no_part() {
        assert_eq!(found("topk(3, rate(x[5m]))"), ["rate(x[5m])"]);
        assert_eq!(found("x + y"), ["x", "y"]);
        assert_eq!(found("x + x"), ["x", "x"]);
        assert_eq!(found("clamp_min(x, scalar(y))"), ["x", "y"]);
        assert_eq!(found("histogram_quantile(0.9, rate(x[5m]))"), ["rate(x[5m])"]);
        assert_eq!(found("absent_over_time(rate(x[5m])[1h:1m])"), ["rate(x[5m])"]);
        assert_eq!(found("label_replace(x, \"a\", \"b\", \"c\", \"d\")"), ["x"]);
        assert_eq!(found("absent_over_time(x[5m])"), [""; 0]);
        assert_eq!(found("vector(1) + vector(time())"), [""; 0]);
        assert_eq!(found("sum(sum by (a) (x))"), ["x", "sum by (a) (x)"]);
        assert_eq!(found("abs(vector(1))"), [""; 0]);
        assert_eq!(found("hour()"), [""; 0]);
    }
}
