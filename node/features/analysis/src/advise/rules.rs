//! The tenant's rules, and the metrics that they depend on.

use std::collections::BTreeSet;

use quorate_alerting::rules::{Language, Rule, RuleKind};
use quorate_api::{ApiError, parsing};
use quorate_proto::ErrorCode;
use quorate_query::ast::Expr;
use quorate_query::{Features, parse_with};
use quorate_read::Read;
use quorate_ruler_api::{KUBERNETES_PREFIX, LoadedGroup, LoadedRule, RulerApi, RulerRequest, RulerResponse};

use super::run::{AdviceRun, Cycle, quoted};

pub(super) struct ParsedRule {
    /// The rule's group and namespace, phrased for a message.
    pub location: String,
    pub rule: Rule,
    pub expr: Expr,
    pub interval_ms: i64,
    pub state: LoadedRule,
}

/// A recording rule in any language.
pub(super) struct Recording {
    pub metric: String,
    /// The rule's group and namespace, phrased for a message.
    pub location: String,
    /// The times at which the rule writes samples. `None` before its first evaluation.
    pub cycle: Option<Cycle>,
}

#[derive(Default)]
pub(super) struct Rules {
    /// All PromQL rules, including those that have not been evaluated yet or whose evaluation failed.
    pub all: Vec<ParsedRule>,
    pub recordings: Vec<Recording>,
    /// The metrics that expressions or templates read.
    pub inputs: BTreeSet<String>,
}

impl Rules {
    pub(super) async fn read(run: &AdviceRun<'_>, ruler: &dyn RulerApi) -> Result<Rules, ApiError> {
        let response = ruler.ask(run.caller.tenant.clone(), RulerRequest::Rules);
        let RulerResponse::Rules(groups) = response.await? else {
            return Err(ApiError::new(ErrorCode::Internal, "the ruler sent no rules"));
        };
        let recordings = groups.iter().flat_map(|loaded| recordings(run, loaded)).collect();
        let (all, reads) = parsing::parse_admitted(groups.is_empty(), move || {
            let all = parse(groups)?;
            let reads = all.iter().flat_map(ParsedRule::reads).collect();
            Ok((all, reads))
        })
        .await?;
        let inputs = run.metrics_of(reads).await?;
        Ok(Rules {
            all,
            recordings,
            inputs,
        })
    }

    pub(super) fn of_kind(&self, kind: RuleKind) -> impl Iterator<Item = &ParsedRule> {
        self.all.iter().filter(move |parsed| parsed.rule.kind == kind)
    }
}

impl ParsedRule {
    pub(super) fn in_words(&self) -> String {
        format!("the rule {} in {}", quoted(&self.rule.name), self.location)
    }

    /// Returns what the rule's expression and templates may read. A template builds its queries only when the alert
    /// fires, so they aren't known here. Instead, each word of a template that contains `query` counts as a metric.
    fn reads(&self) -> Vec<Read> {
        let templates = self.rule.labels.values().chain(self.rule.annotations.values());
        let words = templates.filter(|text| text.contains("query")).flat_map(|text| {
            let words = text.split(|c: char| !c.is_alphanumeric() && !"_:.".contains(c));
            words.map(|word| Read::Metric(word.to_owned()))
        });
        Read::of_expr(&self.expr).into_iter().chain(words).collect()
    }

    #[cfg(test)]
    pub(super) fn of(rule: Rule) -> ParsedRule {
        ParsedRule {
            location: String::new(),
            expr: parse_with(&rule.expr, Features::ALL).unwrap(),
            rule,
            interval_ms: 60_000,
            state: LoadedRule::default(),
        }
    }
}

fn location_of(loaded: &LoadedGroup) -> String {
    let group = quoted(&loaded.group.name);
    match loaded.namespace.strip_prefix(KUBERNETES_PREFIX) {
        Some(object) => format!("the group {group} of the PrometheusRule {}", quoted(object)),
        None => format!("the group {group} of the namespace {}", quoted(&loaded.namespace)),
    }
}

fn recordings(run: &AdviceRun<'_>, loaded: &LoadedGroup) -> Vec<Recording> {
    let alerting = &run.context.config.alerting;
    let usual = match loaded.group.language {
        Language::PromQl => alerting.query_offset,
        Language::LogQl => alerting.logql_query_offset,
    };
    let offset_ms = loaded
        .group
        .query_offset_ms
        .unwrap_or(i64::try_from(usual.as_millis()).unwrap_or(0));
    let cycle = Cycle::new(loaded.interval_ms, loaded.last_tick_ms.saturating_sub(offset_ms));
    let rules = loaded
        .group
        .rules
        .iter()
        .filter(|rule| rule.kind == RuleKind::Recording);
    let recording = |rule: &Rule| Recording {
        metric: rule.name.clone(),
        location: location_of(loaded),
        cycle: (loaded.last_tick_ms != 0).then_some(cycle),
    };
    rules.map(recording).collect()
}

fn parse(groups: Vec<LoadedGroup>) -> Result<Vec<ParsedRule>, ApiError> {
    let mut all = Vec::new();
    // Rules in LogQL are skipped, because they read no metric.
    for loaded in groups
        .into_iter()
        .filter(|loaded| loaded.group.language == Language::PromQl)
    {
        let location = location_of(&loaded);
        let mut states = loaded.rules.into_iter();
        for mut rule in loaded.group.rules {
            let expr = parse_with(&rule.expr, Features::ALL).map_err(|error| {
                let what = format!("this node can't tell what a rule in {location} reads: {error}");
                ApiError::new(ErrorCode::Internal, what)
            })?;
            for (name, value) in &loaded.group.labels {
                rule.labels.entry(name.clone()).or_insert_with(|| value.clone());
            }
            all.push(ParsedRule {
                location: location.clone(),
                rule,
                expr,
                interval_ms: loaded.interval_ms,
                state: states.next().unwrap_or_default(),
            });
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queries_of_templates_are_read_too() {
        let annotations = [
            ("a", r#"{{ query "sum(job:load)" | first | value }}"#),
            ("b", "plain words"),
        ];
        let rule = ParsedRule::of(Rule {
            expr: "up == 0".into(),
            annotations: annotations.map(|(name, text)| (name.into(), text.into())).into(),
            ..Rule::default()
        });
        let reads = |name: &str| rule.reads().contains(&Read::Metric(name.into()));
        assert!(reads("up") && reads("job:load") && !reads("plain"));
    }
}
