//! Finds alerts that always or never fire. Only an alert's owner knows what it should do, so the advice only says what
//! to check.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_alerting::rules::{AlertState, RuleKind};
use quorate_analysis_api::advise::{Advice, Kind};
use quorate_api::{ApiError, RangeParams};
use quorate_query::Value;
use quorate_query::ast::ValueType;
use quorate_read::Read;
use quorate_sorting::Order as _;

use super::rules::{ParsedRule, Rules};
use super::run::{AdviceRun, COMPLETE, DAY_MS, NAME, show_second};

/// The usual names of alerts that are meant to fire always.
const HEARTBEATS: [&str; 3] = ["Watchdog", "DeadMansSwitch", "InfoInhibitor"];
/// The number of points in the examined period at which a rule's expression is evaluated. For a week, that is one per
/// hour. The evaluation is needed because the rule may not have existed for the whole period.
const STEPS: i64 = 168;
/// How many rules that never fired are examined for each requested line of advice.
const RULES_PER_LINE: usize = 3;

/// The prefixes of the runbook links in the standard rules. The links point to a node, or, in releases up to 0.7.0, to
/// the files of the package.
const STANDARD_RUNBOOKS: [&str; 2] = [
    "{{ $externalURL }}/runbooks?page=",
    "file:///usr/share/doc/quorate/",
];

/// Returns the alerting rules that the tenant has written. The standard rules are left out, because they are tested and
/// meant for rare failures.
fn own_alerts(rules: &Rules) -> impl Iterator<Item = &ParsedRule> {
    rules
        .of_kind(RuleKind::Alerting)
        .filter(|parsed| !is_standard(parsed))
}

fn is_standard(parsed: &ParsedRule) -> bool {
    let runbook = parsed.rule.annotations.get("runbook_url");
    runbook.is_some_and(|url| STANDARD_RUNBOOKS.iter().any(|start| url.starts_with(start)))
}

fn is_heartbeat(parsed: &ParsedRule) -> bool {
    HEARTBEATS.contains(&parsed.rule.name.as_str())
        || parsed
            .rule
            .labels
            .get("severity")
            .is_some_and(|severity| severity == "none")
        || parsed.expr.selectors().next().is_none()
}

pub(super) fn check_firing(run: &mut AdviceRun<'_>, rules: &Rules) {
    let mut found = Vec::new();
    for parsed in own_alerts(rules).filter(|parsed| !is_heartbeat(parsed)) {
        let firing = parsed
            .state
            .alerts
            .iter()
            .filter(|alert| alert.state == AlertState::Firing);
        let times_ms = firing.map(|alert| alert.fired_at_ms);
        let old_ms: Vec<i64> = times_ms
            .filter(|time_ms| *time_ms <= run.history_start_ms())
            .collect();
        found.extend(
            old_ms
                .iter()
                .max()
                .map(|newest_ms| (parsed, old_ms.len(), *newest_ms)),
        );
    }
    found.order_by_key(|(_, alerts, _)| Reverse(*alerts));
    for (parsed, alerts, since_ms) in found.into_iter().take(run.params.limit) {
        let action = format!(
            "# Fix the cause, or change the threshold in {}. This shows what fires:\n{}",
            parsed.location,
            run.query_command(&parsed.expr.to_string())
        );
        let plural = if alerts == 1 { "" } else { "s" };
        run.add(Advice {
            kind: Kind::AlwaysFiring,
            subject: parsed.rule.name.clone(),
            evidence: format!(
                "It has had {alerts} alert{plural} firing without a break since {} or earlier.",
                show_second(since_ms)
            ),
            saving: format!("{alerts} firing alert{plural}"),
            amount: alerts as u64,
            action,
        });
    }
}

pub(super) async fn check_never_firing(run: &mut AdviceRun<'_>, rules: &Rules) -> Result<(), ApiError> {
    let start_ms = run.history_start_ms();
    let active = run
        .values("alertname", vec!["ALERTS".to_owned()], start_ms)
        .await?;
    let names = run.values(NAME, Vec::new(), start_ms).await?;
    let mut unfired = Vec::new();
    for parsed in own_alerts(rules) {
        let works = parsed.state.last_error.is_empty() && parsed.expr.value_type() == ValueType::Vector;
        if works && parsed.state.alerts.is_empty() && !active.contains(&parsed.rule.name) {
            let (present, missing) = metrics(parsed).into_iter().partition(|name| names.contains(name));
            unfired.push((parsed, present, missing));
        }
    }
    // Rules whose metrics are missing come first, because they probably can't fire.
    unfired.order_by_key(|(parsed, _, missing): &(_, Vec<String>, Vec<String>)| {
        (missing.is_empty(), Reverse(evaluations_per_day(parsed)))
    });
    if !unfired.is_empty() && run.old_metrics().await?.is_empty() {
        run.warn(format!(
            "Alerts that never or always fire can't be judged yet: the tenant has less than the history of {}.",
            run.history()
        ));
        return Ok(());
    }
    let mut too_new = Vec::new();
    let examined = RULES_PER_LINE * run.params.limit;
    let left_out = unfired.len().saturating_sub(examined);
    'rules: for (parsed, present, missing) in unfired.into_iter().take(examined) {
        if run.is_full(Kind::NeverFiring) {
            break;
        }
        for metric in &present {
            if !run.is_old(metric, None).await? {
                too_new.push(parsed.rule.name.clone());
                continue 'rules;
            }
        }
        if !ever_holds(run, parsed).await? {
            let advice = never_firing(run, parsed, &missing);
            run.add(advice);
        }
    }
    run.warn_of(
        "These alerts read metrics with too little history to judge them",
        &too_new,
    );
    if left_out > 0 && !run.is_full(Kind::NeverFiring) {
        run.warn(format!(
            "{left_out} more alerts have not fired, and were not examined. A higher limit examines more."
        ));
    }
    Ok(())
}

/// Returns the metrics that a rule's expression selects by name.
fn metrics(parsed: &ParsedRule) -> BTreeSet<String> {
    let names = Read::of_expr(&parsed.expr)
        .into_iter()
        .filter_map(|read| match read {
            Read::Metric(name) => Some(name),
            _ => None,
        });
    names.collect()
}

fn evaluations_per_day(parsed: &ParsedRule) -> u64 {
    (DAY_MS / parsed.interval_ms.max(1)) as u64
}

async fn ever_holds(run: &AdviceRun<'_>, parsed: &ParsedRule) -> Result<bool, ApiError> {
    let params = RangeParams {
        query: format!("count({})", parsed.expr),
        start_ms: run.history_start_ms(),
        end_ms: run.now_ms,
        step_ms: run.params.history_ms / STEPS,
        lookback_ms: None,
        read: COMPLETE,
    };
    let found = run.context.query.range(run.caller.clone(), params).await?;
    Ok(!matches!(found.value, Value::Matrix(series) if series.is_empty()))
}

fn never_firing(run: &AdviceRun<'_>, parsed: &ParsedRule, missing: &[String]) -> Advice {
    let history = run.history();
    let location = &parsed.location;
    // The evidence refers to the expression and not to the alert, because the rule may not have existed for the whole
    // examined period.
    let mut evidence = format!("Its expression holds at none of {STEPS} steps in the last {history}.");
    let action = if missing.is_empty() {
        let first = parsed.expr.selectors().next();
        let shown = first.map_or_else(|| parsed.expr.to_string(), ToString::to_string);
        format!(
            "# That is right for a rare failure. Otherwise check its labels and threshold in {location} against the data:\n{}",
            run.query_command(&shown)
        )
    } else {
        evidence += &format!(" There was no series of {}.", missing.join(" or "));
        format!(
            "# Unless the metric appears only in a failure, correct its name in {location}. These metrics exist:\n{}",
            run.command("labels __name__")
        )
    };
    Advice {
        kind: Kind::NeverFiring,
        subject: parsed.rule.name.clone(),
        evidence,
        saving: format!(
            "{} evaluations a day, if it is obsolete",
            evaluations_per_day(parsed)
        ),
        amount: evaluations_per_day(parsed),
        action,
    }
}

#[cfg(test)]
mod tests {
    use quorate_alerting::rules::Rule;

    use super::*;

    #[test]
    fn the_standard_rules_are_not_judged() {
        let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/rules")).unwrap();
        let texts = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
        let lines = String::from_iter(texts.filter(|text| !text.contains("rule_files:")));
        let urls = lines
            .lines()
            .filter_map(|line| line.trim().strip_prefix("runbook_url: "));
        let has_standard_url = |url: &str| {
            is_standard(&ParsedRule::of(Rule {
                expr: "up".into(),
                annotations: [("runbook_url".into(), url.trim_matches('"').into())].into(),
                ..Rule::default()
            }))
        };
        assert_eq!(
            urls.filter(|url| has_standard_url(url)).count(),
            lines.matches("- alert: ").count()
        );
        assert!(!has_standard_url("https://wiki.example.org/runbooks/Down"));
    }

    #[test]
    fn heartbeats_are_meant_to_fire() {
        for (name, expr, severity, expected) in [
            ("Watchdog", "up", "page", true),
            ("Alive", "vector(1)", "page", true),
            ("Alive", "up", "none", true),
            ("Down", "up == 0", "page", false),
        ] {
            let rule = ParsedRule::of(Rule {
                name: name.into(),
                expr: expr.into(),
                labels: [("severity".into(), severity.into())].into(),
                ..Rule::default()
            });
            assert_eq!(is_heartbeat(&rule), expected, "{name} {expr}");
        }
    }
}
