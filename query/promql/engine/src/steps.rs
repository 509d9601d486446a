//! Decides whether a query can be split into ranges of steps that are evaluated separately, and finds out which samples
//! each step reads. The query cache needs both facts to reuse results for other ranges.

use quorate_series::{MatchOp, Matcher};
use quorate_statistics::history::REACH_MS;

use crate::ast::functions::Results;
use crate::ast::{
    AggregateExpr, AggregateOp, BinaryExpr, BinaryOp, Call, Cardinality, DurationValue, Expr, Grouping,
};
use crate::ast::{VectorMatching, VectorSelector};

/// The label that holds the metric's name.
const NAME: &str = "__name__";

/// The times of the samples that a step reads, inclusive, in milliseconds relative to the step's time. They are usually
/// negative.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reach {
    /// The oldest time that is read.
    pub oldest_ms: i64,
    /// The newest time that is read.
    pub newest_ms: i64,
}

impl Reach {
    fn of(range_ms: i64, offset_ms: i64) -> Reach {
        let newest_ms = offset_ms.saturating_neg();
        Reach {
            oldest_ms: newest_ms.saturating_sub(range_ms),
            newest_ms,
        }
    }

    fn and(self, other: Reach) -> Reach {
        Reach {
            oldest_ms: self.oldest_ms.min(other.oldest_ms),
            newest_ms: self.newest_ms.max(other.newest_ms),
        }
    }

    /// Returns the combined reach when an expression with this reach is evaluated at every time within `outer`.
    fn within(self, outer: Reach) -> Reach {
        Reach {
            oldest_ms: self.oldest_ms.saturating_add(outer.oldest_ms),
            newest_ms: self.newest_ms.saturating_add(outer.newest_ms),
        }
    }
}

/// Returns which samples each step of a range query reads, provided that the steps are independent: each has the same
/// result, bit for bit, whichever other steps the query has.
///
/// Returns `None` if the expression isn't known to have independent steps, or if it reads nothing. Prometheus's
/// experimental functions and `@` are not analyzed, so they give `None`.
///
/// The steps are not independent after all if the evaluation reads native histograms, because their reset hints depend
/// on earlier samples. Nor are they if the evaluation has annotations, because annotations apply to all steps together.
pub fn reach(expr: &Expr, lookback_ms: i64) -> Option<Reach> {
    looks(expr, lookback_ms)?.reach
}

/// What the analysis has found out about an expression.
#[derive(Clone, Copy)]
struct Looks {
    /// The samples that the expression reads, or `None` if it reads nothing.
    reach: Option<Reach>,
    /// Whether the order of the expression's series is independent of the other steps. That isn't the case where series
    /// are merged, because their order then depends on all steps. The order matters, because it decides the last bits
    /// of sums, and how ties are broken.
    in_order: bool,
    /// Whether all series have the same metric name, or none, so that they stay distinct when the name is dropped.
    of_one_metric: bool,
}

impl Looks {
    const NOWHERE: Looks = Looks {
        reach: None,
        in_order: true,
        of_one_metric: true,
    };

    fn and(self, other: Looks) -> Looks {
        Looks {
            reach: match (self.reach, other.reach) {
                (Some(one), Some(another)) => Some(one.and(another)),
                (one, another) => one.or(another),
            },
            in_order: self.in_order && other.in_order,
            of_one_metric: self.of_one_metric && other.of_one_metric,
        }
    }

    /// Returns the facts that hold after the series may have lost their names.
    fn nameless(self) -> Looks {
        self.in_order(self.in_order && self.of_one_metric)
    }

    fn in_order(self, in_order: bool) -> Looks {
        Looks { in_order, ..self }
    }
}

fn looks(expr: &Expr, lookback_ms: i64) -> Option<Looks> {
    match expr {
        Expr::Number(_) | Expr::String(_) => Some(Looks::NOWHERE),
        Expr::VectorSelector(selector) => selected(selector, lookback_ms),
        Expr::MatrixSelector(matrix) => selected(&matrix.selector, millis(&matrix.range)?),
        Expr::Subquery(subquery) => {
            let offset_ms = subquery.offset.as_ref().map_or(Some(0), millis)?;
            let outer = Reach::of(millis(&subquery.range)?, offset_ms);
            let step_is_known = subquery.step.as_ref().is_none_or(|step| millis(step).is_some());
            let inner =
                looks(&subquery.expr, lookback_ms).filter(|_| subquery.at.is_none() && step_is_known)?;
            Some(Looks {
                reach: inner.reach.map(|reach| reach.within(outer)),
                ..inner
            })
        }
        Expr::Aggregate(aggregate) => aggregated(aggregate, lookback_ms),
        Expr::Call(call) => called(call, lookback_ms),
        Expr::Binary(binary) => combined(binary, lookback_ms),
        Expr::Unary(unary) => looks(&unary.expr, lookback_ms).map(Looks::nameless),
        Expr::Paren(paren) => looks(&paren.expr, lookback_ms),
    }
}

/// Returns a duration in milliseconds, or `None` if it is a duration expression, which may depend on the query's range.
fn millis(duration: &DurationValue) -> Option<i64> {
    match duration {
        DurationValue::Millis(ms) => Some(*ms),
        DurationValue::Expr(_) => None,
    }
}

fn selected(selector: &VectorSelector, range_ms: i64) -> Option<Looks> {
    let offset_ms = selector.offset.as_ref().map_or(Some(0), millis)?;
    let names_one = |matcher: &Matcher| {
        matcher.name() == NAME && matcher.op() == MatchOp::Eq && !matcher.value().is_empty()
    };
    let is_plain = selector.at.is_none() && selector.boundary.is_none();
    is_plain.then(|| Looks {
        reach: Some(Reach::of(range_ms, offset_ms)),
        in_order: true,
        of_one_metric: selector.matchers.iter().any(names_one),
    })
}

fn aggregated(aggregate: &AggregateExpr, lookback_ms: i64) -> Option<Looks> {
    use AggregateOp as Op;
    let input = looks(&aggregate.expr, lookback_ms)?;
    let parameter = aggregate
        .param
        .as_ref()
        .map_or(Some(Looks::NOWHERE), |param| looks(param, lookback_ms))?;
    let keeps_names = match &aggregate.grouping {
        Grouping::By(names) => names.iter().any(|name| name == NAME),
        Grouping::Without(_) => false,
    };
    let all = Looks {
        of_one_metric: input.of_one_metric || !keeps_names,
        ..input.and(parameter)
    };
    match aggregate.op {
        Op::Count | Op::Group => Some(all.in_order(true)),
        Op::CountValues => Some(all.in_order(false)),
        // The result is ordered by value only if the query has a single step, so its order depends on the other steps.
        Op::Topk | Op::Bottomk => input.in_order.then(|| input.and(all).in_order(false)),
        Op::Sum | Op::Avg | Op::Min | Op::Max | Op::Stddev | Op::Stdvar | Op::Quantile => {
            input.in_order.then(|| all.in_order(true))
        }
        Op::Limitk | Op::LimitRatio => None,
    }
}

fn called(call: &Call, lookback_ms: i64) -> Option<Looks> {
    if call.func.experimental {
        return None;
    }
    let mut all = Looks::NOWHERE;
    for argument in &call.args {
        all = all.and(looks(argument, lookback_ms)?);
    }
    if call.func.has_baseline() {
        let past = Reach::of(REACH_MS, 0);
        all.reach = all.reach.map(|reach| reach.within(past));
    }
    match call.func.facts.results {
        Results::Each { .. } | Results::Compared => Some(all.nameless()),
        Results::One => Some(all.in_order(true)),
        Results::Relabelled => Some(all.in_order(false)),
        Results::Gathered => all.in_order.then(|| all.in_order(false)),
        // A sort warns in a range query but not at a single instant, so its result depends on the other steps.
        Results::Sorted => None,
    }
}

fn combined(binary: &BinaryExpr, lookback_ms: i64) -> Option<Looks> {
    let left = looks(&binary.lhs, lookback_ms)?;
    let right = looks(&binary.rhs, lookback_ms)?;
    let all = left.and(right);
    let Some(matching) = &binary.matching else {
        return Some(all.nameless());
    };
    if matching.fill_left.is_some() || matching.fill_right.is_some() {
        return None;
    }
    match binary.op {
        BinaryOp::And | BinaryOp::Unless => Some(all.in_order(left.in_order)),
        BinaryOp::Or => Some(all.in_order(false)),
        // The steps aren't independent here: whether a match counts as a duplicate may depend on which series came
        // first over all steps.
        op if op.is_comparison()
            && !binary.bool_modifier
            && matching.cardinality != Cardinality::OneToOne =>
        {
            None
        }
        _ => Some(
            all.in_order(all.in_order && keeps_series_apart(matching))
                .nameless(),
        ),
    }
}

/// Whether different series of the "many" side always give results with different labels.
fn keeps_series_apart(matching: &VectorMatching) -> bool {
    match matching.cardinality {
        Cardinality::OneToOne => !matching.on && matching.labels.is_empty(),
        _ => matching.include.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Features, parse_with};

    /// Returns the reach of a query in seconds, with a lookback of 300 s.
    fn of(query: &str) -> Option<(i64, i64)> {
        let expr = parse_with(query, Features::ALL).unwrap();
        reach(&expr, 300_000).map(|reach| (reach.oldest_ms / 1000, reach.newest_ms / 1000))
    }

    #[test]
    fn steps_look_back_and_sometimes_ahead() {
        assert_eq!(of("x"), Some((-300, 0)));
        assert_eq!(of("sum by (a) (rate(x[1m] offset 1h)) / 2"), Some((-3660, -3600)));
        assert_eq!(of("x - x offset -1h"), Some((-300, 3600)));
        assert_eq!(
            of("max_over_time(rate(x[2m] offset 1m)[1h:30s] offset 5m)"),
            Some((-4080, -360))
        );
        assert_eq!(of("anomaly_score(x offset 1m)"), Some((-1_219_860, -60)));
        assert_eq!(of("topk(scalar(y offset 1d), x)"), Some((-86_700, 0)));
        assert_eq!(
            of("histogram_quantile(0.9, sum by (le) (rate(x_bucket[5m]))) or vector(0)"),
            Some((-300, 0))
        );
    }

    #[test]
    fn what_depends_on_other_steps_is_refused() {
        for query in [
            "time()",
            "vector(1)",
            "x @ 10",
            "x @ end()",
            "rate(x[5m] @ start())",
            "max_over_time(x[5m:1m] @ end())",
            "rate(x[step()])",
            "x offset range()",
            "x + end()",
            "rate(x[5m] smoothed)",
            "limitk(1, x)",
            "info(x)",
            "x + fill(0) y",
            "x > on (a) group_left () y",
        ] {
            assert_eq!(of(query), None, "{query}");
        }
    }

    #[test]
    fn sums_need_series_in_an_order_of_their_own() {
        for query in [
            "sum(x * on (a) y)",
            "sum(x * on (a) group_left (b) y)",
            "avg(x or y)",
            "topk(1, sort(x))",
            "sum(topk(3, x))",
            "sum(label_replace(x, \"a\", \"\", \"\", \"\"))",
            "sum(rate({job=\"a\"}[5m]))",
            "avg(-{__name__=~\"a|b\"})",
            "sum(2 * sum by (__name__) ({a=\"b\"}))",
        ] {
            assert_eq!(of(query), None, "{query}");
            let counted = query.replace("sum(", "count(").replace("avg(", "group(");
            if counted != query {
                assert!(of(&counted).is_some(), "{counted}");
            }
        }
        for query in [
            "sum(x * y)",
            "sum(x * on (a) group_left () y)",
            "sum(x and on (a) y)",
            "sum by (a) ({__name__=~\"a|b\"})",
            "rate({__name__=~\"a|b\"}[5m])",
        ] {
            assert!(of(query).is_some(), "{query}");
        }
    }
}
