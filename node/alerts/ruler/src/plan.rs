//! Prepares a rule group for evaluation: parses its rules, and divides them into stages.
//!
//! A rule sees what the rules before it recorded in the same evaluation, but nothing that the rules after it record.
//! All queries of a stage run together, and then all its samples are written together. So the number of writes is the
//! length of the group's longest chain of dependent rules.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_alerting::rules::{Compiled, Language, QueryError, Rule, RuleGroup, RuleKind};
use quorate_api::ParsedQuery;
use quorate_logql::{MetricQuery, Query};
use quorate_promql::Features;
use quorate_promql::ast::functions::{FUNCTIONS, FunctionSpec};
use quorate_series::Matcher;

use crate::alert_lines::RecentLines;

/// The parsed expression of a rule.
pub(crate) enum Expression {
    PromQl(Arc<ParsedQuery>),
    LogQl(MetricQuery),
}

/// The error for a LogQL query that returns lines instead of samples.
#[derive(Debug, thiserror::Error)]
#[error("the query returns lines; put it into a function such as count_over_time")]
struct NoSamples;

impl Expression {
    fn parse(text: &str, language: Language, features: Features) -> Result<Expression, QueryError> {
        Ok(match language {
            Language::PromQl => Expression::PromQl(Arc::new(ParsedQuery::parse(text.to_owned(), features)?)),
            Language::LogQl => match quorate_logql::parse(text)? {
                Query::Metrics(query) => Expression::LogQl(query),
                Query::Lines(_) => return Err(NoSamples.into()),
            },
        })
    }
}

/// A rule that is ready to be evaluated.
pub(crate) struct Planned {
    /// The parsed expression. It was validated when it was stored, but parsing may still fail here if this node
    /// supports fewer features of the language.
    pub(crate) query: Result<Expression, QueryError>,
    pub(crate) compiled: Compiled,
    /// The cached log lines that the rule's annotations get from the template function `lines`.
    pub(crate) lines: Mutex<RecentLines>,
    /// The rule's stage. Stages are numbered from 0, without gaps.
    pub(crate) stage: usize,
    /// Whether a later rule of the group may read the `ALERTS` of this rule.
    pub(crate) has_later_reader: bool,
}

/// The metrics that alerting rules write.
const ALERT_METRICS: [&str; 2] = ["ALERTS", "ALERTS_FOR_STATE"];

/// Plans the rules of a group, and returns them in their order.
pub(crate) fn plan(group: &RuleGroup, features: Features) -> Vec<Planned> {
    // For each metric, `readable` has the earliest stage in which a later rule may read it, and `writable` has the
    // earliest stage in which a later rule may write it.
    let mut readable: HashMap<&str, usize> = HashMap::new();
    let mut writable: HashMap<String, usize> = HashMap::new();
    let mut all_readable = 0;
    let mut any_writable = 0;
    let mut planned = Vec::with_capacity(group.rules.len());
    for rule in &group.rules {
        let query = Expression::parse(&rule.expr, group.language, features);
        let compiled = Compiled::new(group, rule);
        let reads = match &query {
            Ok(Expression::PromQl(query)) if !compiled.has_queries() => metrics_read(query),
            Ok(Expression::LogQl(_)) => Some(Vec::new()),
            _ => None,
        };
        let writes = metrics_written(rule);
        let reads_from = reads.as_ref().map_or(Some(&all_readable), |metrics| {
            metrics.iter().filter_map(|metric| readable.get(metric)).max()
        });
        let writes_from = writes.iter().filter_map(|metric| writable.get(*metric));
        let stage = writes_from
            .chain(reads_from)
            .copied()
            .fold(any_writable, usize::max);
        if reads.is_none() {
            any_writable = stage;
        }
        for metric in reads.iter().flatten() {
            let from = writable.entry((*metric).to_owned()).or_default();
            *from = stage.max(*from);
        }
        for metric in writes {
            let from = readable.entry(metric).or_default();
            *from = (stage + 1).max(*from);
        }
        all_readable = all_readable.max(stage + 1);
        planned.push(Planned {
            query,
            compiled,
            lines: Mutex::default(),
            stage,
            has_later_reader: false,
        });
    }
    let mut rules = planned.iter().zip(&group.rules);
    let last_reader = rules.rposition(|(planned, rule)| may_read_alerts(planned, rule));
    for earlier in &mut planned[..last_reader.unwrap_or(0)] {
        earlier.has_later_reader = true;
    }
    planned
}

/// Whether a rule may read one of [`ALERT_METRICS`]. A `query` in a template counts as such a read only if one of the
/// rule's templates contains the text `ALERTS`. If every `query` counted, the notifications of any group that uses one
/// would have to wait until the group's `ALERTS` samples are stored.
fn may_read_alerts(planned: &Planned, rule: &Rule) -> bool {
    let Ok(Expression::PromQl(query)) = &planned.query else {
        return false;
    };
    let mut templates = rule.labels.values().chain(rule.annotations.values());
    if planned.compiled.has_queries() && templates.any(|text| text.contains("ALERTS")) {
        return true;
    }
    let mut selectors = query.expr.reads().into_iter();
    selectors.any(|selector| ALERT_METRICS.iter().any(|metric| may_select(selector, metric)))
}

/// Whether a selector's matchers on `__name__` all match `metric`.
fn may_select(selector: &[Matcher], metric: &str) -> bool {
    let mut names = selector.iter().filter(|matcher| matcher.name() == "__name__");
    names.all(|matcher| matcher.matches(metric))
}

/// Returns the approximate memory of the regular expressions that the plan of a group compiles.
pub(crate) fn regex_bytes(group: &RuleGroup) -> usize {
    /// The size that is assumed for each regular expression in LogQL, because a parsed query doesn't report the real
    /// one.
    const USUAL_REGEX_BYTES: usize = 16 << 10;
    let of_rule = |rule: &Rule| match (rule.expr.matches('~').count(), group.language) {
        (0, _) => 0,
        (count, Language::LogQl) => count * USUAL_REGEX_BYTES,
        (_, Language::PromQl) => match ParsedQuery::parse(rule.expr.clone(), Features::ALL) {
            Ok(query) => query
                .expr
                .reads()
                .into_iter()
                .flatten()
                .map(Matcher::regex_bytes)
                .sum(),
            Err(_) => 0,
        },
    };
    group.rules.iter().map(of_rule).sum()
}

/// Whether an expression or a template may call a function that the predicate `is` accepts. The check is cheap, because
/// nothing is parsed.
pub(crate) fn may_call(text: &str, is: fn(&FunctionSpec) -> bool) -> bool {
    FUNCTIONS.iter().filter(|function| is(function)).any(|function| {
        let mut rests = text.split(function.name).skip(1);
        // In a call, the name is followed by a parenthesis, by a comment, or, in a template, by an escaped line break.
        rests.any(|rest| rest.trim_start().starts_with(['(', '#', '\\']))
    })
}

/// Whether a group may call a function that fits a baseline to the history of a series.
pub(crate) fn may_fit(group: &RuleGroup) -> bool {
    let of_rules = group.rules.iter().flat_map(|rule| {
        let templates = rule.labels.values().chain(rule.annotations.values());
        templates.chain([&rule.expr])
    });
    let mut texts = of_rules.chain(group.labels.values());
    texts.any(|text| may_call(text, FunctionSpec::has_baseline))
}

/// Returns the names of the metrics that a query reads, or `None` if a selector doesn't restrict the name to a fixed
/// list.
fn metrics_read(query: &ParsedQuery) -> Option<Vec<&str>> {
    let mut metrics = Vec::new();
    for selector in query.expr.reads() {
        let mut names = selector.iter().filter(|matcher| matcher.name() == "__name__");
        metrics.extend(names.find_map(Matcher::values)?.iter());
    }
    Some(metrics)
}

fn metrics_written(rule: &Rule) -> Vec<&str> {
    match rule.kind {
        RuleKind::Recording => vec![&rule.name],
        RuleKind::Alerting => ALERT_METRICS.to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stages(rules: &str) -> Vec<usize> {
        let group = crate::tests::group(&format!("{{name: g, rules: [{rules}]}}"));
        plan(&group, Features::ALL)
            .iter()
            .map(|rule| rule.stage)
            .collect()
    }

    #[test]
    fn a_rule_sees_those_before_it() {
        let pairs = "{record: a, expr: up}, {alert: A, expr: a}, {record: b, expr: up}, {alert: B, expr: b}";
        assert_eq!(stages(pairs), [0, 1, 0, 1]);
        for (rule, stage) in [
            ("expr: ab", 0),
            ("expr: '{__name__=~\"b|c\"}'", 1),
            ("expr: ALERTS", 2),
            ("expr: '{job=\"x\"}'", 2),
            ("expr: '{__name__=~\".+\"}'", 2),
            ("expr: up, annotations: {text: '{{ query \"a\" }}'}", 2),
        ] {
            assert_eq!(
                stages(&format!("{pairs}, {{alert: C, {rule}}}"))[4],
                stage,
                "{rule}"
            );
        }
    }

    #[test]
    fn only_the_rules_before_a_reader_of_alerts_have_a_later_reader() {
        for (rule, is_reader) in [
            ("expr: up", false),
            ("expr: ALERTS", true),
            ("expr: ALERTS_FOR_STATE", true),
            ("expr: '{job=\"x\"}'", true),
            ("expr: '{__name__=~\"node_.*\"}'", false),
            ("expr: '{__name__=~\"AL.*\"}'", true),
            ("expr: up, annotations: {text: '{{ query \"a\" }}'}", false),
            ("expr: up, annotations: {text: '{{ query \"ALERTS\" }}'}", true),
        ] {
            let rules = format!("{{alert: A, expr: up}}, {{alert: B, {rule}}}, {{alert: C, expr: up}}");
            let group = crate::tests::group(&format!("{{name: g, rules: [{rules}]}}"));
            let planned = plan(&group, Features::ALL);
            let found = Vec::from_iter(planned.iter().map(|rule| rule.has_later_reader));
            assert_eq!(found, [is_reader, false, false], "{rule}");
        }
    }

    #[test]
    fn a_rule_sees_none_after_it() {
        for expr in ["a + c", "'{job=\"x\"}'"] {
            let rules =
                format!("{{record: a, expr: up}}, {{record: b, expr: {expr}}}, {{record: c, expr: up}}");
            assert_eq!(stages(&rules), [0, 1, 1], "{expr}");
        }
    }
}
