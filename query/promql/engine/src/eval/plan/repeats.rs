//! Finds the subexpressions of a query that are equal and are evaluated at the same times.

use std::collections::HashMap;

use super::address;
use super::parts::PushedExpr;
use crate::ast::functions::SelectorUse;
use crate::ast::{Expr, ValueType};

/// An expression that occurs several times in a query.
#[derive(Clone, Copy, Debug)]
pub(in crate::eval) struct Repeat<'q> {
    /// The first occurrence, which is evaluated.
    pub(in crate::eval) first: &'q Expr,
    /// How often the expression occurs.
    pub(in crate::eval) count: usize,
}

/// Assigns numbers to expressions, so that equal expressions get the same number.
#[derive(Default)]
struct Numbers {
    /// Maps the description of an expression to its number. In a description, the operands appear as their numbers.
    known: HashMap<String, usize>,
    /// The number of each expression, by its address.
    of: HashMap<usize, usize>,
}

/// Returns two maps: from the address of each expression to its number, and from the number of each repeated expression
/// to its `Repeat`. The operands of a repeated expression are counted only for its first occurrence. Expressions within
/// `parts`, which the source evaluates, are not counted.
pub(in crate::eval) fn repeats<'q>(
    query: &'q Expr,
    parts: &HashMap<usize, PushedExpr<'q>>,
) -> (HashMap<usize, usize>, HashMap<usize, Repeat<'q>>) {
    let mut numbers = Numbers::default();
    numbers.add(query, 0);
    let mut found: HashMap<usize, Repeat<'q>> = HashMap::new();
    let mut open = vec![query];
    while let Some(expr) = open.pop() {
        if is_cacheable(expr) {
            let number = numbers.of[&address(expr)];
            let repeat = found.entry(number).or_insert(Repeat {
                first: expr,
                count: 0,
            });
            repeat.count += 1;
            if repeat.count > 1 || parts.contains_key(&address(expr)) {
                continue;
            }
        }
        open.extend(evaluated_in(expr).into_iter().rev());
    }
    found.retain(|_, repeat| repeat.count > 1);
    (numbers.of, found)
}

/// Whether the expression's result may be cached.
fn is_cacheable(expr: &Expr) -> bool {
    match expr {
        Expr::Paren(_) | Expr::Subquery(_) => false,
        Expr::MatrixSelector(_) => true,
        _ => expr.value_type() == ValueType::Vector,
    }
}

/// Returns the operands that are evaluated as ordinary expressions, and so can be cached. It leaves out the arguments
/// that a function reads in a way of its own, such as the selector in `timestamp(m)`.
fn evaluated_in(expr: &Expr) -> Vec<&Expr> {
    let mut operands = expr.children();
    if let Expr::Call(call) = expr {
        match call.func.facts.selectors {
            // Such a function evaluates its arguments at other times than the query's steps, so they can't be cached.
            _ if call.func.has_baseline() => operands.clear(),
            SelectorUse::Samples => {}
            SelectorUse::Times => {
                operands.retain(|operand| !matches!(operand.without_parens(), Expr::VectorSelector(_)))
            }
            SelectorUse::LookUp => operands.truncate(1),
        }
    }
    operands
}

impl Numbers {
    /// Numbers an expression and all its descendants. `steps` is the number assigned to the enclosing subqueries, which
    /// determine the times at which the expression is evaluated.
    fn add(&mut self, expr: &Expr, steps: usize) -> usize {
        let inner = match expr {
            Expr::Subquery(node) => {
                let steps = format!("{steps} {:?}", (&node.range, &node.step, &node.offset, node.at));
                self.number(steps)
            }
            Expr::Call(call) if call.func.has_baseline() => self.number(format!("{steps} baseline")),
            _ => steps,
        };
        let operands: Vec<usize> = expr
            .children()
            .into_iter()
            .map(|operand| self.add(operand, inner))
            .collect();
        let own = match expr {
            Expr::Aggregate(node) => format!("{:?} {:?}", node.op, node.grouping),
            Expr::Call(node) => format!("{}()", node.func.name),
            Expr::Binary(node) => format!("{:?} {} {:?}", node.op, node.bool_modifier, node.matching),
            Expr::Unary(node) => format!("{:?}", node.op),
            Expr::Subquery(_) => inner.to_string(),
            Expr::Paren(_) => "()".to_owned(),
            leaf => leaf.to_string(),
        };
        let number = self.number(format!("{steps} {own} {operands:?}"));
        self.of.insert(address(expr), number);
        number
    }

    fn number(&mut self, what: String) -> usize {
        // Numbers start at 1, because 0 stands for the steps of the query itself, outside of any subquery.
        let next = self.known.len() + 1;
        *self.known.entry(what).or_insert(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::eval::plan::parts::by_expression;

    fn found(query: &str, in_parts: bool) -> Vec<String> {
        let query = crate::parse_with(query, crate::Features::ALL).unwrap();
        let parts = if in_parts {
            by_expression(&query)
        } else {
            HashMap::new()
        };
        let mut found: Vec<String> = repeats(&query, &parts)
            .1
            .values()
            .map(|repeat| format!("{} {}", repeat.count, repeat.first))
            .collect();
        found.sort();
        found
    }

    #[test]
    fn the_largest_expressions_are_found() {
        let both = |query: &str, expected: &[&str]| {
            assert_eq!(found(query, false), expected, "{query}");
            assert_eq!(found(query, true), expected, "{query} in parts");
        };
        both("rate(a[5m]) / (rate(a[5m]) + rate(b[5m]))", &["2 rate(a[5m])"]);
        both(
            "(a{x=\"1\",y=\"2\"}) and a{y=\"2\", x=\"1\"} or a{x=\"1\",y=\"2\"}",
            &["3 a{x=\"1\",y=\"2\"}"],
        );
        both(
            "topk(1, a + b) / on () (sum(topk(1, a + b)))",
            &["2 topk(1, a + b)"],
        );
        both("a @ 5 + a offset 5s + a + rate(a[5m]) + timestamp(a)", &[]);
        both("info(a, {b=\"1\"}) * {b=\"1\"}", &[]);
        both("time() + time()", &[]);
    }

    #[test]
    fn expressions_in_subqueries_have_steps_of_their_own() {
        let inner = "absent(a)";
        let of = |first: &str, second: &str| found(&format!("{first} + {second}"), false);
        assert_eq!(of(inner, "max_over_time(absent(a)[5m:1m])"), [""; 0]);
        assert_eq!(
            of(
                "min_over_time(absent(a)[5m:1m])",
                "max_over_time(absent(a)[5m:1m])"
            ),
            ["2 absent(a)"]
        );
        assert_eq!(
            of(
                "min_over_time(absent(a)[5m:1m])",
                "max_over_time(absent(a)[5m:1m] offset 1m)"
            ),
            [""; 0]
        );
    }

    #[test]
    fn samples_and_series_serve_several_functions() {
        assert_eq!(
            found("max_over_time(a[5m]) - min_over_time(a[5m])", false),
            ["2 a[5m]"]
        );
        assert_eq!(found("sum(a) / count(a)", false), ["2 a"]);
        // Expressions within pushed-down parts don't count as repeats, because the source evaluates them.
        assert_eq!(
            found("max_over_time(a[5m]) - min_over_time(a[5m])", true),
            [""; 0]
        );
        assert_eq!(found("sum(a) / count(a)", true), [""; 0]);
        assert_eq!(found("sum(a) / (1 + sum(a))", true), ["2 sum(a)"]);
    }
}
