//! `/api/v1/rules` and `/api/v1/alerts`, in Prometheus's form.
//!
//! With `limit_alerts`, each list of alerts is cut to that length, has the firing alerts first, and comes with
//! `totals`.

use std::collections::BTreeMap;

use axum::extract::{Request, State};
use quorate_alerting::notify::all_match;
use quorate_alerting::rules::{ActiveAlert, AlertState, Language, Rule, RuleKind};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_promql::{parse, parse_selectors};
use quorate_ruler_api::{LoadedGroup, LoadedRule};
use quorate_runtime::off_worker;
use quorate_series::Labels;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::call::RulerCall;
use crate::json::{LabelSet, Time, exponent};

pub(crate) async fn rules(State(app): State<App>, request: Request) -> JsonResult<RuleGroups<'static>> {
    respond(&app, request, Languages::ByDefault("promql"), show_rules).await
}

pub(crate) async fn alerts(State(app): State<App>, request: Request) -> JsonResult<RuleAlerts<'static>> {
    respond(&app, request, Languages::ByDefault("all"), show_alerts).await
}

pub(crate) async fn logql_rules(State(app): State<App>, request: Request) -> JsonResult<RuleGroups<'static>> {
    respond(&app, request, Languages::Only(Language::LogQl), show_rules).await
}

pub(crate) async fn logql_alerts(
    State(app): State<App>,
    request: Request,
) -> JsonResult<RuleAlerts<'static>> {
    respond(&app, request, Languages::Only(Language::LogQl), show_alerts).await
}

/// Which groups a route lists.
#[derive(Clone, Copy)]
enum Languages {
    Only(Language),
    /// The groups in the language that the parameter `language` names. The variant holds the parameter's default.
    ByDefault(&'static str),
}

impl Languages {
    /// Returns the language whose groups are listed, or `None` for all languages.
    fn chosen(self, params: &Params) -> Result<Option<Language>, ApiError> {
        let name = match self {
            Languages::Only(language) => return Ok(Some(language)),
            Languages::ByDefault(default) => params.get("language").unwrap_or(default),
        };
        let unknown = |_| {
            invalid(
                "language",
                &format!("expected promql, logql or all, found {name:?}"),
            )
        };
        (name != "all")
            .then(|| name.parse::<Language>().map_err(unknown))
            .transpose()
    }
}

async fn respond<T>(
    app: &App,
    request: Request,
    languages: Languages,
    show: fn(&Params, &[LoadedGroup]) -> JsonResult<T>,
) -> JsonResult<T> {
    let call = RulerCall::read_for_list(app, request).await?;
    let params = call.params()?;
    let language = languages.chosen(&params)?;
    let mut groups = call.rules(app).await?;
    groups.retain(|loaded| language.is_none_or(|language| language == loaded.group.language));
    let list = off_worker(true, move || show(&params, &groups))?;
    list.charged(app.metrics.responses(), &call.grant.tenant)
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleGroups<'a> {
    groups: Vec<RuleGroup<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_next_token: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleGroup<'a> {
    name: &'a str,
    file: &'a str,
    #[schemars(extend("enum" = ["promql", "logql"]))]
    language: &'static str,
    rules: Vec<RuleJson<'a>>,
    interval: f64,
    limit: u64,
    evaluation_time: f64,
    last_evaluation: Time,
}

/// A rule. Only an alerting rule has a `state` and `alerts`.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Rule")]
struct RuleJson<'a> {
    name: &'a str,
    query: String,
    labels: BTreeMap<&'a String, &'a String>,
    #[schemars(extend("enum" = ["ok", "err", "unknown"]))]
    health: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    last_error: &'a str,
    evaluation_time: f64,
    last_evaluation: Time,
    #[schemars(extend("enum" = ["alerting", "recording"]))]
    r#type: &'static str,
    #[serde(flatten)]
    alerting: Option<Alerting<'a>>,
}

/// The fields that only an alerting rule has.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Alerting<'a> {
    #[schemars(extend("enum" = ["unknown", "inactive", "pending", "firing"]))]
    state: &'static str,
    duration: f64,
    keep_firing_for: f64,
    annotations: &'a BTreeMap<String, String>,
    #[serde(flatten)]
    alerts: RuleAlerts<'a>,
}

#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct RuleAlerts<'a> {
    #[serde(serialize_with = "write_alerts")]
    #[schemars(with = "Vec<RuleAlert>")]
    alerts: Vec<(Language, &'a ActiveAlert)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    totals: Option<AlertTotals>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct AlertTotals {
    firing: usize,
    pending: usize,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleAlert<'a> {
    labels: LabelSet<'a>,
    annotations: &'a BTreeMap<String, String>,
    #[schemars(extend("enum" = ["pending", "firing"]))]
    state: &'static str,
    active_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    keep_firing_since: Option<Time>,
    value: String,
    /// The language of the alert's rule.
    #[schemars(extend("enum" = ["promql", "logql"]))]
    language: &'static str,
}

fn write_alerts<S: Serializer>(
    alerts: &[(Language, &ActiveAlert)],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(alerts.iter().map(|(language, alert)| RuleAlert {
        labels: LabelSet(&alert.labels),
        annotations: &alert.annotations,
        state: alert.state.as_str(),
        active_at: Time(alert.active_at_ms),
        keep_firing_since: Time::given(alert.keep_firing_since_ms),
        value: exponent(alert.value),
        language: language.as_str(),
    }))
}

impl<'a> RuleAlerts<'a> {
    fn of(
        all: impl Iterator<Item = (Language, &'a ActiveAlert)> + Clone,
        limit: Option<usize>,
    ) -> RuleAlerts<'a> {
        let Some(limit) = limit else {
            return RuleAlerts {
                alerts: all.collect(),
                totals: None,
            };
        };
        let firing = all.clone().filter(|(_, alert)| alert.state == AlertState::Firing);
        let pending = all.filter(|(_, alert)| alert.state == AlertState::Pending);
        RuleAlerts {
            totals: Some(AlertTotals {
                firing: firing.clone().count(),
                pending: pending.clone().count(),
            }),
            alerts: firing.chain(pending).take(limit).collect(),
        }
    }
}

fn alerts_of<'a>(
    group: &'a LoadedGroup,
    rule: &'a LoadedRule,
) -> impl Iterator<Item = (Language, &'a ActiveAlert)> + Clone {
    rule.alerts.iter().map(move |alert| (group.group.language, alert))
}

fn show_alerts(params: &Params, groups: &[LoadedGroup]) -> JsonResult<RuleAlerts<'static>> {
    let alerts = groups
        .iter()
        .flat_map(|group| group.rules.iter().flat_map(move |rule| alerts_of(group, rule)));
    Envelope::of(&RuleAlerts::of(alerts, params.count("limit_alerts")?))
}

fn show_rules(params: &Params, groups: &[LoadedGroup]) -> JsonResult<RuleGroups<'static>> {
    let kind = match params.get("type").map(str::to_ascii_lowercase).as_deref() {
        None => None,
        Some("alert") => Some(RuleKind::Alerting),
        Some("record") => Some(RuleKind::Recording),
        Some(other) => return Err(invalid("type", &format!("not supported value {other:?}")).into()),
    };
    let matches = parse_selectors(&params.all("match[]"));
    let matches = matches.map_err(|error| invalid("match[]", &error.to_string()))?;
    let names = |name: &str| {
        let names = params.all(name);
        move |given: &str| names.is_empty() || names.iter().any(|name| name == given)
    };
    let is_rule = names("rule_name[]");
    let is_group = names("rule_group[]");
    let is_file = names("file[]");
    let without_alerts = params.flag("exclude_alerts")?.unwrap_or(false);
    let limit = params.count("limit_alerts")?;
    let has_match = |group: &LoadedGroup, rule: &Rule| {
        let labels = Labels::from_pairs(labels_of(group, rule)).unwrap_or_else(|_| Labels::empty());
        matches.iter().any(|matchers| all_match(matchers, &labels))
    };
    let is_wanted = |group: &LoadedGroup, rule: &Rule| {
        is_rule(&rule.name)
            && kind.is_none_or(|kind| kind == rule.kind)
            && (matches.is_empty() || has_match(group, rule))
    };
    let mut shown = Vec::new();
    for group in groups {
        if !is_group(&group.group.name) || !is_file(&group.namespace) {
            continue;
        }
        let rules = group.group.rules.iter().zip(&group.rules);
        let rules = rules
            .filter(|(rule, _)| is_wanted(group, rule))
            .map(|(rule, state)| {
                let alerts = (!without_alerts).then(|| RuleAlerts::of(alerts_of(group, state), limit));
                show_rule(group, rule, state, alerts.unwrap_or_default())
            });
        let rules: Vec<RuleJson<'_>> = rules.collect();
        if rules.is_empty() && !group.group.rules.is_empty() {
            continue;
        }
        shown.push(RuleGroup {
            name: &group.group.name,
            file: &group.namespace,
            language: group.group.language.as_str(),
            rules,
            interval: seconds(group.interval_ms),
            limit: group.group.limit,
            evaluation_time: group.rules.iter().map(|rule| rule.evaluation_us).sum::<u64>() as f64 / 1e6,
            last_evaluation: Time(group.last_tick_ms),
        });
    }
    Envelope::of(&page(params, shown)?)
}

/// Returns one page of the groups, and the token of the next page, if the request has `group_limit`.
fn page<'a>(params: &Params, mut groups: Vec<RuleGroup<'a>>) -> Result<RuleGroups<'a>, ApiError> {
    let limit = params.count("group_limit")?;
    let token = params.get("group_next_token");
    if limit == Some(0) {
        return Err(invalid("group_limit", "expected a whole number from 1, found 0"));
    }
    if let Some(token) = token {
        if limit.is_none() {
            return Err(invalid("group_next_token", "it needs group_limit"));
        }
        let start = groups.iter().position(|group| token_of(group) == token);
        let unknown = || {
            invalid(
                "group_next_token",
                "its group is gone; start again without a token",
            )
        };
        groups.drain(..start.ok_or_else(unknown)?);
    }
    let limit = limit.unwrap_or(usize::MAX);
    let group_next_token = groups.get(limit).map(token_of);
    groups.truncate(limit);
    Ok(RuleGroups {
        groups,
        group_next_token,
    })
}

/// Returns the page token for a group. The token identifies the group by its file and name instead of its index, so
/// that no group is skipped if the list changes between the requests for two pages.
fn token_of(group: &RuleGroup<'_>) -> String {
    let file_hash = xxh3_64(group.file.as_bytes());
    format!("{:016x}", xxh3_64_with_seed(group.name.as_bytes(), file_hash))
}

fn labels_of<'a>(group: &'a LoadedGroup, rule: &'a Rule) -> BTreeMap<&'a String, &'a String> {
    group.group.labels.iter().chain(&rule.labels).collect()
}

fn seconds(millis: i64) -> f64 {
    millis as f64 / 1_000.0
}

fn show_rule<'a>(
    group: &'a LoadedGroup,
    rule: &'a Rule,
    state: &'a LoadedRule,
    alerts: RuleAlerts<'a>,
) -> RuleJson<'a> {
    let has = |wanted: &AlertState| state.alerts.iter().any(|alert| alert.state == *wanted);
    let without_alerts = if group.last_tick_ms == 0 {
        "unknown"
    } else {
        "inactive"
    };
    let alerting = (rule.kind == RuleKind::Alerting).then(|| Alerting {
        state: [AlertState::Firing, AlertState::Pending]
            .into_iter()
            .find(has)
            .map_or(without_alerts, AlertState::as_str),
        duration: seconds(rule.for_ms),
        keep_firing_for: seconds(rule.keep_firing_for_ms),
        annotations: &rule.annotations,
        alerts,
    });
    RuleJson {
        name: &rule.name,
        query: match group.group.language {
            Language::PromQl => parse(&rule.expr).map_or_else(|_| rule.expr.clone(), |expr| expr.to_string()),
            Language::LogQl => rule.expr.trim().to_owned(),
        },
        labels: labels_of(group, rule),
        // An error counts even without a finished evaluation, because a group can be suspended before its first
        // evaluation ends.
        health: match (group.last_tick_ms, state.last_error.as_str()) {
            (0, "") => "unknown",
            (_, "") => "ok",
            _ => "err",
        },
        last_error: &state.last_error,
        evaluation_time: state.evaluation_us as f64 / 1e6,
        last_evaluation: Time(group.last_tick_ms),
        r#type: if alerting.is_some() {
            "alerting"
        } else {
            "recording"
        },
        alerting,
    }
}
