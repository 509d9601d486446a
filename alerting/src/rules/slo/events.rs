//! The keys `good`, `errors` and `total` of an SLO, which name the series that count its events.

use quorate_promql::ast::{AggregateOp, Expr, Grouping, ValueType};
use quorate_promql::parse::format_duration;
use quorate_promql::{Features, parse_with};

use super::burn::SHORTEST_MS;
use super::query::{Query, QueryError};

/// Series that count events.
pub(super) enum Events {
    /// The selector of a counter.
    Counter(String),
    /// An expression for the events per second.
    Rate(Query, Features),
}

impl Events {
    pub(super) fn parse(text: &str, features: Features) -> Result<Events, QueryError> {
        let query = match Query::parse(text) {
            Err(QueryError::NoWindow) => {
                let expr = parse_with(text, features)?;
                let has_range = expr
                    .descendants()
                    .any(|part| part.value_type() == ValueType::Matrix);
                return match expr.without_parens() {
                    Expr::VectorSelector(selector) if selector.offset.is_none() && selector.at.is_none() => {
                        Ok(Events::Counter(selector.to_string()))
                    }
                    _ if has_range => Err(QueryError::NoWindow),
                    _ => Err(QueryError::NoRate),
                };
            }
            query => query?,
        };
        if parse_with(&query.over(SHORTEST_MS)?, features)?.value_type() != ValueType::Vector {
            return Err(QueryError::NoVector);
        }
        Ok(Events::Rate(query, features))
    }

    fn expr(&self, range_ms: i64) -> Result<Option<Expr>, QueryError> {
        match self {
            Events::Counter(_) => Ok(None),
            Events::Rate(query, features) => Ok(Some(parse_with(&query.over(range_ms)?, *features)?)),
        }
    }

    /// Returns the labels of the `by` clause if the whole expression is an aggregation such as `sum by`.
    pub(super) fn grouping(&self) -> Vec<String> {
        let expr = self.expr(SHORTEST_MS).ok().flatten();
        match expr.as_ref().map(Expr::without_parens) {
            Some(Expr::Aggregate(outer)) => match &outer.grouping {
                Grouping::By(labels) => labels.clone(),
                Grouping::Without(_) => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Whether the expression counts all events of a range, instead of the events per second.
    pub(super) fn is_increase(&self) -> bool {
        let expr = self.expr(SHORTEST_MS).ok().flatten();
        expr.is_some_and(|expr| expr.calls(|function| function.name == "increase"))
    }

    /// Returns an expression for the events in a range. The caller still has to sum the expression by the labels in
    /// `by`.
    pub(super) fn summands(&self, range_ms: i64, by: &[String]) -> Result<String, QueryError> {
        let expr = match self {
            Events::Counter(selector) => {
                return Ok(format!("rate({selector}[{}])", format_duration(range_ms)));
            }
            Events::Rate(query, features) => parse_with(&query.over(range_ms)?, *features)?,
        };
        // Strip the user's outer `sum`, which the generated sum replaces. That way the result keeps the right labels,
        // and NaN can be dropped before summing.
        let summands = match expr.without_parens() {
            Expr::Aggregate(outer) if matches!(outer.grouping, Grouping::Without(_)) && by.is_empty() => {
                return Err(QueryError::Without);
            }
            Expr::Aggregate(outer) if outer.op == AggregateOp::Sum => &outer.expr,
            other => other,
        };
        for part in summands.descendants() {
            let Expr::Aggregate(inner) = part else { continue };
            let dropped = by.iter().find(|label| match &inner.grouping {
                Grouping::By(kept) => !kept.contains(label),
                Grouping::Without(dropped) => dropped.contains(label),
            });
            if let Some(label) = dropped {
                return Err(QueryError::DropsLabel(label.clone()));
            }
        }
        // This drops NaN, which `histogram_fraction` returns for an instance without traffic.
        Ok(format!("({summands}) >= 0"))
    }
}
