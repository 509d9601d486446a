//! Replays an alerting rule over a period in the past, one evaluation (tick) after the other.

use std::collections::{BTreeMap, HashSet};

use quorate_promql::value::{Value, VectorSample};
use quorate_promql::{Features, parse_with};
use quorate_series::{Labels, Matcher};

use super::error::RuleError;
use super::evaluate::{ActiveAlert, Compiled, GroupContext};
use super::functions::QueryFn;
use super::group::{Rule, RuleGroup};

/// One period in which an alert was pending or firing.
#[derive(Clone, Debug)]
pub struct ActivePeriod {
    /// The alert at its last tick, without annotations.
    pub alert: ActiveAlert,
    /// The first tick without the alert, or `None` if it is still active at the end.
    pub ended_at_ms: Option<i64>,
}

/// The state of a replay: the rule, and its active alerts after the last tick.
#[derive(Debug)]
pub struct Replay {
    compiled: Compiled,
    active: Vec<ActiveAlert>,
}

impl Replay {
    /// Creates a replay that begins without alerts.
    pub fn new(group: &RuleGroup, rule: &Rule) -> Replay {
        // Annotations are left out, because they don't affect whether an alert fires and are the most expensive part of
        // an evaluation.
        let bare = Rule {
            annotations: BTreeMap::new(),
            ..rule.clone()
        };
        Replay {
            compiled: Compiled::new(group, &bare),
            active: Vec::new(),
        }
    }

    /// Advances the replay by one tick, at which the expression has the result `result`. Returns the periods that end
    /// at this tick, and the error if the evaluation failed.
    pub fn tick(
        &mut self,
        tick_ms: i64,
        result: Vec<VectorSample>,
        query: QueryFn<'_>,
        context: GroupContext<'_>,
    ) -> (Vec<ActivePeriod>, Option<RuleError>) {
        let evaluated = self
            .compiled
            .evaluate(tick_ms, Value::Vector(result), &self.active, query, context);
        let (alerts, error) = match evaluated {
            Ok(evaluation) => (evaluation.alerts, None),
            // As in the ruler, a rule keeps its alerts when its evaluation fails, unless the failure is that the rule
            // exceeds its `limit`.
            Err(error @ RuleError::Limit { .. }) => (Vec::new(), Some(error)),
            Err(error) => return (Vec::new(), Some(error)),
        };
        let before = std::mem::replace(&mut self.active, alerts);
        let still_active: HashSet<&Labels> = self.active.iter().map(|alert| &alert.labels).collect();
        let ended = before
            .into_iter()
            .filter(|alert| !still_active.contains(&alert.labels));
        let ended = ended.map(|alert| ActivePeriod {
            alert,
            ended_at_ms: Some(tick_ms),
        });
        (ended.collect(), error)
    }

    /// Ends the replay, and returns the periods that are still open.
    pub fn finish(self) -> impl Iterator<Item = ActivePeriod> {
        self.active.into_iter().map(|alert| ActivePeriod {
            alert,
            ended_at_ms: None,
        })
    }
}

/// Whether an expression calls `start()`, `end()`, `step()` or `range()`. In a range query, these functions refer to
/// the whole range, but in a rule they refer to a single tick.
pub fn sees_the_range(expr: &str) -> bool {
    let text: String = expr.to_lowercase().split_whitespace().collect();
    ["start()", "end()", "step()", "range()"]
        .iter()
        .any(|call| text.contains(call))
}

/// Whether an expression selects `ALERTS` or `ALERTS_FOR_STATE`, the series that alerting rules write.
pub fn reads_alerts(expr: &str) -> bool {
    let selects = |selector: &[Matcher], series: &str| {
        let mut names = selector
            .iter()
            .filter(|matcher| matcher.name() == "__name__")
            .peekable();
        names.peek().is_some() && names.all(|matcher| matcher.matches(series))
    };
    parse_with(expr, Features::ALL).is_ok_and(|expr| {
        let mut selectors = expr.reads().into_iter();
        selectors.any(|selector| selects(selector, "ALERTS") || selects(selector, "ALERTS_FOR_STATE"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_that_read_alerts_are_recognised() {
        assert!(reads_alerts("up unless on () count(ALERTS{alertname='A'})"));
        assert!(reads_alerts("{__name__=~'ALERTS_.+'}"));
        assert!(!reads_alerts("up{job='ALERTS'} or {job='a'}"));
    }
}
