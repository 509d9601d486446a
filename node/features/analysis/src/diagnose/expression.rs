//! Finds the *quantities* in an alerting expression, which are its parts without their thresholds. For example, `x > 5`
//! has no values before it fires, so the diagnosis compares other series with `x`.

use quorate_analysis_api::diagnose::Kind;
use quorate_query::ast::{AggregateOp, DurationValue, Expr, ValueType};
use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};

use super::meaning::{self, NAME};
use super::signal::matcher;
use crate::related;

/// The maximum number of quantities of one expression that are tried.
const MAX_QUANTITIES: usize = 4;
/// The maximum height of an expression tree that `Quantity::narrowed` accepts. The limit is needed because that
/// function is recursive.
const MAX_NARROWED_HEIGHT: usize = 32;

/// An expression without its thresholds.
#[derive(Debug, Clone)]
pub(super) struct Quantity {
    pub(super) expr: Expr,
    /// Whether the alert is about the absence of `expr`. In that case the quantity is the number of series of `expr`.
    pub(super) is_counted: bool,
    /// How long `expr` must have been absent before the alert notices, in milliseconds.
    pub(super) wait_ms: i64,
}

/// The quantities that an expression compares or combines, from left to right.
pub(super) fn quantities(expr: &Expr) -> Vec<Quantity> {
    let mut found = Vec::new();
    let mut open = vec![expr];
    while found.len() < MAX_QUANTITIES
        && let Some(expr) = open.pop()
    {
        let expr = expr.without_parens();
        let mut wait_ms = 0;
        let (expr, is_counted) = match (expr, call_of(expr)) {
            (Expr::Binary(binary), _) if binary.op.is_comparison() || binary.op.is_set() => {
                let sides = [&binary.rhs, &binary.lhs];
                open.extend(sides.into_iter().filter(|side| side.selectors().next().is_some()));
                continue;
            }
            (_, Some(("anomaly_score", inner))) => {
                open.push(inner);
                continue;
            }
            (_, Some(("abs", inner))) if matches!(call_of(inner), Some(("anomaly_score", _))) => {
                open.push(inner);
                continue;
            }
            (_, Some(("outlier_score", Expr::Subquery(subquery)))) => {
                open.push(&subquery.expr);
                continue;
            }
            (_, Some(("outlier_score", Expr::MatrixSelector(range)))) => {
                (Expr::VectorSelector(Box::new(range.selector.clone())), false)
            }
            (_, Some(("absent", inner))) => (inner.clone(), true),
            (_, Some(("absent_over_time", Expr::MatrixSelector(range)))) => {
                wait_ms = millis(&range.range);
                (Expr::VectorSelector(Box::new(range.selector.clone())), true)
            }
            _ => (expr.clone(), false),
        };
        found.push(Quantity {
            expr,
            is_counted,
            wait_ms,
        });
    }
    found
}

/// The name and the first argument of a call.
fn call_of(expr: &Expr) -> Option<(&str, &Expr)> {
    match expr.without_parens() {
        Expr::Call(call) => Some((call.func.name, call.args.first()?.without_parens())),
        _ => None,
    }
}

/// Returns a range in milliseconds, or 0 if the range is an expression rather than a constant.
fn millis(range: &DurationValue) -> i64 {
    match range {
        DurationValue::Millis(millis) => *millis,
        DurationValue::Expr(_) => 0,
    }
}

impl Quantity {
    pub(super) fn query(&self) -> String {
        if self.is_counted {
            format!("count({}) or vector(0)", self.expr)
        } else {
            self.expr.to_string()
        }
    }

    /// Returns what the quantity measures. A ratio of errors to requests measures errors.
    pub(super) fn kind(&self) -> Kind {
        let kinds = self.expr.selectors().map(|selector| {
            let positive = selector.matchers.iter().filter(|matcher| !matcher.is_negative());
            meaning::kind(positive.map(|matcher| (matcher.name(), matcher.value())))
        });
        if self.is_counted {
            Kind::Errors
        } else {
            kinds.min().unwrap_or(Kind::Other)
        }
    }

    /// Whether the quantity counts series or events, so that having no value means 0.
    pub(super) fn counts(&self) -> bool {
        let mut expr = self.expr.without_parens();
        loop {
            match expr {
                Expr::Aggregate(aggregate) if aggregate.op == AggregateOp::Sum => {
                    expr = aggregate.expr.without_parens();
                }
                Expr::Aggregate(aggregate) => return aggregate.op == AggregateOp::Count,
                _ => {
                    return call_of(expr)
                        .is_some_and(|(name, _)| ["rate", "irate", "increase"].contains(&name));
                }
            }
        }
    }

    /// Whether the mere presence of a value indicates a failure, as with `count(up == 0)` or a ratio of errors.
    pub(super) fn counts_failures(&self) -> bool {
        let matchers = self.expr.selectors().flat_map(|selector| &selector.matchers);
        let mut names = matchers.filter(|matcher| matcher.name() == NAME);
        self.kind() == Kind::Errors
            && (self.counts() || !names.any(|name| meaning::measures_success(name.value())))
    }

    /// Whether a selector of the quantity names `metric` with an equality matcher.
    pub(super) fn names(&self, metric: &str) -> bool {
        let mut matchers = self.expr.selectors().flat_map(|selector| &selector.matchers);
        matchers.any(|matcher| (matcher.name(), matcher.op(), matcher.value()) == (NAME, MatchOp::Eq, metric))
    }

    /// Returns the quantity's longest range in milliseconds, or 0 if it has none.
    pub(super) fn window_ms(&self) -> i64 {
        let ranges = self.expr.descendants().filter_map(|expr| match expr {
            Expr::MatrixSelector(selector) => Some(&selector.range),
            Expr::Subquery(subquery) => Some(&subquery.range),
            _ => None,
        });
        ranges.map(millis).max().unwrap_or_default()
    }

    /// Returns `labels`, which belong to one series of the quantity, merged with the labels in the `=` matchers of the
    /// quantity's first selector.
    pub(super) fn fixed_labels(&self, labels: &Labels) -> Labels {
        let mut fixed = LabelsBuilder::from(&related::fixed_labels(&self.expr));
        for (name, value) in labels {
            fixed.set(name, value);
        }
        fixed.build()
    }

    /// Returns the quantity with matchers for `labels` added to all of its selectors. The matchers may change the
    /// values of the expression, as with `topk`, so the caller has to evaluate the result and compare it with the
    /// original series. Returns `None` if the expression isn't an instant vector, or is nested deeper than
    /// `MAX_NARROWED_HEIGHT`.
    pub(super) fn narrowed(&self, labels: &Labels) -> Option<Quantity> {
        if self.expr.height() > MAX_NARROWED_HEIGHT || self.expr.value_type() != ValueType::Vector {
            return None;
        }
        // A selector without a metric name may match series of several metrics, so it needs a matcher for the name too.
        let needs_name = matches!(&self.expr, Expr::VectorSelector(selector) if selector.name.is_none());
        let others = labels.iter().filter(|(name, _)| needs_name || *name != NAME);
        let matchers: Vec<Matcher> = others
            .map(|(name, value)| matcher(MatchOp::Eq, name, value))
            .collect();
        let mut narrowed = self.clone();
        narrow(&mut narrowed.expr, &matchers);
        Some(narrowed)
    }
}

fn narrow(expr: &mut Expr, more: &[Matcher]) {
    let add = |matchers: &mut Vec<Matcher>| {
        matchers.retain(|old| more.iter().all(|new| new.name() != old.name()));
        matchers.extend_from_slice(more);
    };
    match expr {
        Expr::Number(_) | Expr::String(_) => {}
        Expr::VectorSelector(selector) => add(&mut selector.matchers),
        Expr::MatrixSelector(range) => add(&mut range.selector.matchers),
        Expr::Subquery(subquery) => narrow(&mut subquery.expr, more),
        Expr::Aggregate(aggregate) => narrow(&mut aggregate.expr, more),
        Expr::Call(call) => call.args.iter_mut().for_each(|arg| narrow(arg, more)),
        Expr::Binary(binary) => {
            narrow(&mut binary.lhs, more);
            narrow(&mut binary.rhs, more);
        }
        Expr::Unary(unary) => narrow(&mut unary.expr, more),
        Expr::Paren(paren) => narrow(&mut paren.expr, more),
    }
}
