//! Finds the alert that a request refers to. It may be an active alert of a rule, an alert that was sent to the
//! Alertmanager API, or a resolved alert.

use std::cmp::Reverse;

use quorate_alerting::rules::Language;
use quorate_api::{ApiError, InstantParams, parsing};
use quorate_proto::ErrorCode;
use quorate_query::Value;
use quorate_ruler_api::{LoadedGroup, RulerApi, RulerRequest, RulerResponse};
use quorate_series::{Labels, LabelsBuilder, MatchOp, Matcher};
use quorate_sorting::Order as _;

use super::meaning::NAME;
use super::request::{Request, blocking};
use super::signal::{matcher, selector, selector_of};

const ALERT_NAME: &str = "alertname";
/// How long after its end an alert is still found.
const HISTORY_HOURS: i64 = 24;
/// The maximum number of other alerts that a message names.
const MAX_NAMED: usize = 3;

/// Identifies the alert that a request refers to.
#[derive(Clone)]
pub(super) enum Sought {
    /// The alert that these matchers select.
    Matching(Vec<Matcher>),
    /// The alert that has these labels in a notification. Relabeling may have added and removed some.
    Notified(Labels),
}

/// An alert, and where it comes from.
pub(super) struct Alert {
    pub(super) labels: AlertLabels,
    pub(super) active_at_ms: i64,
    /// The expression of the alert's rule. `None` if no PromQL rule of the tenant produces the alert.
    pub(super) expr: Option<String>,
}

/// The labels of an alert, without its name.
#[derive(Clone)]
pub(super) struct AlertLabels {
    pub(super) all: Labels,
    /// The names of the labels that the alert's rule sets. The rule's template may keep the series' value for such a
    /// label, or replace it.
    of_rule: Vec<String>,
}

impl AlertLabels {
    /// Rates how well a series fits the alert. Returns `None` if the alert can't have come from the series. The best
    /// fit is the series in which the rule must have replaced the fewest labels. A tie goes to the series that has the
    /// most labels in common with the alert.
    ///
    /// The series may have labels that the alert lacks, because `on` or `ignoring` in a comparison drops labels.
    pub(super) fn fit(&self, series: &Labels) -> Option<(Reverse<usize>, usize)> {
        let mut replaced = 0;
        let mut shared = 0;
        for (name, value) in series.iter() {
            match self.all.get(name) {
                None => {}
                Some(own) if own == value => shared += 1,
                Some(_) if self.of_rule.iter().any(|set| set == name) => replaced += 1,
                Some(_) => return None,
            }
        }
        Some((Reverse(replaced), shared))
    }
}

/// An alert that the request may refer to. Of several such alerts, the one that sorts first is chosen.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Choice {
    order: (bool, i64),
    labels: Labels,
    active_at_ms: i64,
    /// The indexes of the alert's group and of its rule.
    rule: Option<(usize, usize)>,
}

impl Sought {
    /// Reads an alert's name, or a selector over its labels.
    pub(super) async fn parse(tenant: &str, text: String) -> Result<Sought, ApiError> {
        if !text.contains('{') {
            return Ok(Sought::Matching(vec![matcher(MatchOp::Eq, ALERT_NAME, &text)]));
        }
        let sets = parsing::parse_matches(tenant, vec![text])
            .await
            .map_err(|error| {
                let message = format!(
                    "the alert is neither a name nor a selector such as DiskFull{{job=\"db\"}}: {}",
                    error.message
                );
                ApiError::new(error.code, message)
            })?;
        let rename = |old: Matcher| match (old.name(), old.op()) {
            (NAME, MatchOp::Eq) => matcher(MatchOp::Eq, ALERT_NAME, old.value()),
            _ => old,
        };
        Ok(Sought::Matching(sets.into_iter().flatten().map(rename).collect()))
    }

    fn selects(&self, labels: &Labels) -> bool {
        match self {
            Sought::Matching(matchers) => matchers
                .iter()
                .all(|matcher| matcher.matches(labels.get(matcher.name()).unwrap_or_default())),
            Sought::Notified(notified) => labels
                .iter()
                .all(|(name, value)| notified.get(name).is_none_or(|other| other == value)),
        }
    }
}

/// Finds the alert that the request refers to. Among several active alerts, it prefers firing to pending, and then
/// picks the alert that began first. If no alert is active, it picks the resolved alert that began last.
pub(super) async fn find(
    request: &Request,
    ruler: &dyn RulerApi,
    sought: Sought,
    warnings: &mut Vec<String>,
) -> Result<Alert, ApiError> {
    let groups = match ruler
        .ask(request.caller.tenant.clone(), RulerRequest::Rules)
        .await?
    {
        RulerResponse::Rules(groups) => groups,
        _ => Vec::new(),
    };
    let for_thread = sought.clone();
    let (mut choices, groups) = blocking(move || (active(&groups, &for_thread), groups)).await?;
    if choices.is_empty() {
        choices = received(request, ruler, &sought).await?;
    }
    if let (true, Sought::Matching(matchers)) = (choices.is_empty(), &sought) {
        choices = resolved(request, matchers, &groups).await?;
        warnings.push("the alert has resolved; this is its last occurrence".to_owned());
    }
    let count = choices.len();
    if count > MAX_NAMED {
        choices.select_nth_unstable(MAX_NAMED);
        choices.truncate(MAX_NAMED + 1);
    }
    choices.order();
    let Some((chosen, others)) = choices.split_first() else {
        return Err(not_found(&groups));
    };
    if count > 1 {
        let others: Vec<String> = others.iter().map(|other| alert_selector(&other.labels)).collect();
        let chosen = alert_selector(&chosen.labels);
        let others = others.join(" or ");
        warnings.push(format!(
            "{count} alerts match, and this is {chosen}; for another one, give its labels, such as {others}"
        ));
    }
    let mut of_rule = Vec::new();
    let expr = chosen.rule.and_then(|(group, rule)| {
        let group = &groups[group].group;
        of_rule.extend(
            group
                .labels
                .keys()
                .chain(group.rules[rule].labels.keys())
                .cloned(),
        );
        if group.language == Language::LogQl {
            warnings.push(
                "the alert's rule is in LogQL, so series are compared by the alert's time and labels only"
                    .to_owned(),
            );
            return None;
        }
        Some(group.rules[rule].expr.clone())
    });
    Ok(Alert {
        labels: AlertLabels {
            all: LabelsBuilder::from(&chosen.labels).del(ALERT_NAME).build(),
            of_rule,
        },
        active_at_ms: chosen.active_at_ms,
        expr,
    })
}

fn active(groups: &[LoadedGroup], sought: &Sought) -> Vec<Choice> {
    let mut choices = Vec::new();
    for (group_at, group) in groups.iter().enumerate() {
        for (rule_at, rule) in group.rules.iter().enumerate().take(group.group.rules.len()) {
            let selected = rule.alerts.iter().filter(|alert| sought.selects(&alert.labels));
            choices.extend(selected.map(|alert| Choice {
                order: (alert.fired_at_ms == 0, alert.active_at_ms),
                labels: alert.labels.clone(),
                active_at_ms: alert.active_at_ms,
                rule: Some((group_at, rule_at)),
            }));
        }
    }
    choices
}

/// The firing alerts that were sent to the Alertmanager API.
async fn received(request: &Request, ruler: &dyn RulerApi, sought: &Sought) -> Result<Vec<Choice>, ApiError> {
    let RulerResponse::Alerts(alerts) = ruler
        .ask(request.caller.tenant.clone(), RulerRequest::Alerts)
        .await?
    else {
        return Ok(Vec::new());
    };
    let alerts = alerts.into_iter().map(|routed| routed.alert);
    let firing = alerts.filter(|alert| !alert.is_resolved(request.now_ms) && sought.selects(&alert.labels));
    let choices = firing.map(|alert| Choice {
        order: (false, alert.starts_at_ms),
        labels: alert.labels,
        active_at_ms: alert.starts_at_ms,
        rule: None,
    });
    Ok(choices.collect())
}

/// Finds past alerts in the metric `ALERTS_FOR_STATE`. Its value is the time at which an alert became active.
async fn resolved(
    request: &Request,
    matchers: &[Matcher],
    groups: &[LoadedGroup],
) -> Result<Vec<Choice>, ApiError> {
    /// The maximum number of resolved alerts that are examined. The alerts that began last are chosen.
    const MAX_RESOLVED: usize = 10_000;
    let matchers = [matchers, &[matcher(MatchOp::Eq, NAME, "ALERTS_FOR_STATE")]].concat();
    let states = selector_of(None, matchers);
    let params = InstantParams {
        query: format!("topk({MAX_RESOLVED}, last_over_time({states}[{HISTORY_HOURS}h]))"),
        time_ms: request.now_ms,
        lookback_ms: None,
        read: request.read,
    };
    let response = request.query.instant(request.caller.clone(), params).await?;
    let Value::Vector(samples) = response.value else {
        return Err(ApiError::new(
            ErrorCode::Internal,
            "the query returned no instant vector",
        ));
    };
    let mut choices = Vec::new();
    for sample in samples.iter().filter(|sample| !sample.value.is_nan()) {
        let active_at_ms = ((sample.value * 1e3) as i64).clamp(0, request.now_ms);
        choices.push(Choice {
            order: (false, -active_at_ms),
            labels: LabelsBuilder::from(&sample.labels).del(NAME).build(),
            active_at_ms,
            rule: None,
        });
    }
    if let Some(chosen) = choices.iter_mut().min() {
        chosen.rule = rule_of(&chosen.labels, groups);
    }
    Ok(choices)
}

/// Returns the indexes of the group and the rule that produce an alert. Rules with the same name are distinguished by
/// their labels, such as `severity`.
fn rule_of(labels: &Labels, groups: &[LoadedGroup]) -> Option<(usize, usize)> {
    groups.iter().enumerate().find_map(|(group_at, group)| {
        let rule_at = group.group.rules.iter().position(|rule| {
            let agrees = |(name, value): (&String, &String)| {
                value.contains("{{") || labels.get(name).unwrap_or_default() == value
            };
            labels.get(ALERT_NAME) == Some(&rule.name) && rule.labels.iter().all(agrees)
        });
        Some((group_at, rule_at?))
    })
}

/// Returns the selector that a user would write to name this alert.
fn alert_selector(labels: &Labels) -> String {
    let name = labels.get(ALERT_NAME).unwrap_or_default();
    selector(
        &LabelsBuilder::from(labels)
            .set(NAME, name)
            .del(ALERT_NAME)
            .build(),
    )
}

fn not_found(groups: &[LoadedGroup]) -> ApiError {
    let rules = groups
        .iter()
        .flat_map(|group| group.group.rules.iter().zip(&group.rules));
    let active = rules.filter(|(_, state)| !state.alerts.is_empty());
    let names: Vec<String> = active
        .map(|(rule, _)| format!("{:?}", rule.name))
        .take(MAX_NAMED)
        .collect();
    let advice = if names.is_empty() {
        "diagnose an expression or a time instead".to_owned()
    } else {
        format!("among the active alerts are {}", names.join(", "))
    };
    let message = format!("no such alert is active or was so in the last {HISTORY_HOURS} hours; {advice}");
    ApiError::new(ErrorCode::NotFound, message)
}
