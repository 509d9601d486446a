//! Finds the parts that rules will push down, by evaluating each rule over no series.
//!
//! The engine itself asks for the parts, so the plan follows whatever the engine decides. The plan lacks any part that
//! depends on the data. The rule asks for such a part separately.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::RuleQuery;
use quorate_query::ast::Expr;
use quorate_query::eval_instant;
use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::source::{Reservation, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_query::value::EvalOptions;

use crate::batch::BatchPart;
use crate::parts;
use crate::tier::oldest_read_ms;

/// The maximum number of rules in a batch.
pub(super) const MAX_RULES: usize = 64;
/// The maximum number of parts in a batch. Together with [`MAX_QUERY_BYTES`], this limits a request to about 1 MiB.
const MAX_PARTS: usize = 256;
/// The maximum length of a batched rule's query. A request repeats the query for each of the query's parts.
const MAX_QUERY_BYTES: usize = 4 << 10;
/// How far a batched rule may look back, not counting the lookback of selectors. A rule that reads a longer range gains
/// little from batching. It could also use up the batch's time, and then have to be evaluated again.
const MAX_RANGE_MS: i64 = 2 * 3_600_000;

/// The parts of the rules of one batch.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) parts: Vec<PlannedPart>,
}

impl Plan {
    /// Returns the fraction of the plan's parts that belong to `rule`.
    pub(super) fn share_of(&self, rule: usize) -> f64 {
        let own = self.parts.iter().filter(|part| part.rule == rule).count();
        own as f64 / self.parts.len().max(1) as f64
    }
}

#[derive(Debug)]
pub(super) struct PlannedPart {
    /// The index of the rule in the batch.
    pub(super) rule: usize,
    pub(super) part: BatchPart,
    pub(super) shards: Vec<u32>,
    /// The rule reads no samples older than this.
    pub(super) oldest_ms: i64,
}

/// Plans batches.
pub(super) struct Planner<'a> {
    /// A source with the same properties as the sources that the rules will use. None of its series are read.
    pub(super) source: &'a dyn Source,
    /// Returns the shards that a part reads, or `None` if the part isn't pushed down.
    pub(super) shards_of: &'a (dyn Fn(&Expr) -> Option<Vec<u32>> + Sync),
    /// Whether samples of this time may be in the archive.
    pub(super) is_archived: &'a (dyn Fn(i64) -> bool + Sync),
    /// The options with which the rules will be evaluated.
    pub(super) options: EvalOptions<'a>,
}

impl Planner<'_> {
    pub(super) fn plan(&self, rules: &[RuleQuery]) -> Plan {
        let mut parts = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            parts.extend(self.parts_of(index, rule));
            parts.truncate(MAX_PARTS);
        }
        // A batch of one part saves nothing, because that part needs one call per shard anyway.
        if parts.len() == 1 {
            return Plan::default();
        }
        Plan { parts }
    }

    fn parts_of(&self, index: usize, rule: &RuleQuery) -> Vec<PlannedPart> {
        let expr = &rule.query.expr;
        let first_ms = oldest_read_ms(expr, (rule.time_ms, rule.time_ms, 0), 0);
        let oldest_ms = first_ms.saturating_sub(self.options.lookback_ms);
        if rule.query.text.len() > MAX_QUERY_BYTES
            || rule.time_ms.saturating_sub(first_ms) > MAX_RANGE_MS
            || (self.is_archived)(oldest_ms)
        {
            return Vec::new();
        }
        let recorder = Recorder {
            planner: self,
            index,
            rule,
            oldest_ms,
            parts: Mutex::default(),
        };
        match eval_instant(expr, &recorder, rule.time_ms, &self.options) {
            Ok(_) => recorder.parts.into_inner(),
            // The rule stays out of the batch. If the cause of the error is in the rule, the error is reported when the
            // rule is evaluated.
            Err(_) => Vec::new(),
        }
    }
}

/// A source without series, which records the parts that the engine asks for.
struct Recorder<'a> {
    planner: &'a Planner<'a>,
    index: usize,
    rule: &'a RuleQuery,
    oldest_ms: i64,
    parts: Mutex<Vec<PlannedPart>>,
}

impl Source for Recorder<'_> {
    fn select(&self, _request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        Ok(Vec::new())
    }

    fn evaluates_parts(&self) -> bool {
        true
    }

    fn keeps_targets_together(&self) -> bool {
        self.planner.source.keeps_targets_together()
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        self.planner.source.reservation()
    }

    fn evaluate(&self, request: &PartRequest<'_>) -> Result<Option<Vec<PartAnswer>>, SourceError> {
        let Some(shards) = (self.planner.shards_of)(request.expr) else {
            return Ok(None);
        };
        self.parts.lock().push(PlannedPart {
            rule: self.index,
            part: BatchPart {
                query: self.rule.query.clone(),
                spec: request.spec,
                version: parts::version(&self.rule.query, request),
            },
            shards,
            oldest_ms: self.oldest_ms,
        });
        Ok(Some(Vec::new()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_api::ParsedQuery;
    use quorate_query::Features;
    use quorate_query::value::Abort;

    use super::*;

    const NOW_MS: i64 = 1_700_000_000_000;
    const ARCHIVED_UNTIL_MS: i64 = NOW_MS - 86_400_000;

    struct Unread;

    impl Source for Unread {
        fn select(&self, _: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
            panic!("planning reads no series")
        }

        fn keeps_targets_together(&self) -> bool {
            true
        }
    }

    fn rule(text: &str) -> RuleQuery {
        RuleQuery {
            query: Arc::new(ParsedQuery::parse(text.into(), Features::ALL).unwrap()),
            time_ms: NOW_MS,
            timeout: Duration::from_secs(1),
        }
    }

    /// Plans rules in a cluster where the metric `here` is only on local shards.
    fn plan(rules: &[RuleQuery]) -> Plan {
        plan_with(rules, EvalOptions::default())
    }

    fn plan_with(rules: &[RuleQuery], options: EvalOptions<'_>) -> Plan {
        let planner = Planner {
            source: &Unread,
            shards_of: &|expr| (!expr.to_string().contains("here")).then(|| vec![1, 2]),
            is_archived: &|oldest_ms| oldest_ms <= ARCHIVED_UNTIL_MS,
            options,
        };
        planner.plan(rules)
    }

    /// Counts the parts that a rule has in a batch with another rule.
    fn parts_of(tested: RuleQuery) -> usize {
        plan(&[tested, rule("a + b")]).parts.len() - 2
    }

    #[test]
    fn the_plan_has_the_parts_that_the_engine_pushes_down() {
        for (text, parts) in [
            (
                "1 - avg by (instance) (rate(cpu{instance='a',mode='idle'}[5m]))",
                1,
            ),
            ("max by (cluster) (load{cluster='a'})", 1),
            ("cpu:busy > 1", 1),
            ("free{instance='a'} / total{instance='a'} < 0.1", 2),
            ("avg_over_time(load{fstype=~'ext4|xfs'}[5m]) > 9950", 1),
            ("absent(load{instance='a'})", 1),
            ("sum(a / b)", 1),
            ("a and b unless c or d", 4),
            ("a + here", 1),
            ("vector(1)", 0),
        ] {
            assert_eq!(parts_of(rule(text)), parts, "{text}");
        }
    }

    #[test]
    fn a_rule_that_looks_back_more_than_two_hours_stays_out() {
        assert_eq!(parts_of(rule("rate(a[2h])")), 1);
        assert_eq!(parts_of(rule("rate(a[2h1ms])")), 0);
        assert_eq!(parts_of(rule("a + rate(b[1h] offset 1h1ms)")), 0);
        assert_eq!(parts_of(rule("anomaly_score(a)")), 0);
    }

    #[test]
    fn a_rule_that_may_read_the_archive_stays_out() {
        let at = |time_ms| RuleQuery { time_ms, ..rule("a") };
        let last_ms = ARCHIVED_UNTIL_MS + EvalOptions::default().lookback_ms;
        assert_eq!(parts_of(at(last_ms + 1)), 1);
        assert_eq!(parts_of(at(last_ms)), 0);
    }

    #[test]
    fn a_rule_that_is_not_planned_in_time_stays_out() {
        let rules = [rule("a + b + scalar(max_over_time(vector(1)[2h:1s]))")];
        assert_eq!(plan(&rules).parts.len(), 2);
        let late = EvalOptions {
            abort: &|| Some(Abort::Timeout),
            ..EvalOptions::default()
        };
        assert!(plan_with(&rules, late).parts.is_empty());
    }

    #[test]
    fn a_long_rule_stays_out() {
        assert_eq!(parts_of(rule(&"a".repeat(MAX_QUERY_BYTES))), 1);
        assert_eq!(parts_of(rule(&"a".repeat(MAX_QUERY_BYTES + 1))), 0);
    }

    #[test]
    fn parts_beyond_the_limit_stay_out() {
        let mut rules = vec![rule("a + b + c + d"); MAX_RULES];
        let last = MAX_RULES - 1;
        assert_eq!(plan(&rules).parts.len(), MAX_PARTS);
        assert_eq!(plan(&rules).share_of(last), 4.0 / MAX_PARTS as f64);
        rules[0] = rule("a + b + c + d + e");
        assert_eq!(plan(&rules).parts.len(), MAX_PARTS);
        assert_eq!(plan(&rules).share_of(last), 3.0 / MAX_PARTS as f64);
    }

    #[test]
    fn a_single_part_is_no_batch() {
        assert_eq!(plan(&[rule("a"), rule("b")]).parts.len(), 2);
        let single = plan(&[rule("a"), rule("here")]);
        assert!(single.parts.is_empty());
        assert_eq!(single.share_of(0), 0.0);
    }
}
