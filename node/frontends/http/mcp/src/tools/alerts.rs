//! `list_alerts`, `list_rules` and `list_silences`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;

use futures_util::future::try_join;
use quorate_alerting::notify::{Silence, SilenceMatcher, SilenceState, all_match, parse_matchers};
use quorate_alerting::rules::{Rule, RuleKind};
use quorate_api::ApiError;
use quorate_api::parsing::{is_quick, parse};
use quorate_config::duration::format_ms;
use quorate_http_server::params::invalid;
use quorate_proto::ErrorCode;
use quorate_ruler_api::entries::{Entry, entries, most_urgent};
use quorate_ruler_api::{LoadedGroup, LoadedRule, RulerRequest, RulerResponse};
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Arguments;
use crate::call::{Call, Words};
use crate::report::{List, Report, exact, object, time};
use crate::schema::number;

/// The maximum number of alert names that are listed with their counts.
const MAX_NAMES: usize = 30;

async fn ask(call: &Call, request: RulerRequest) -> Result<RulerResponse, ApiError> {
    call.apis.ruler.ask(call.caller.tenant.clone(), request).await
}

fn unexpected() -> ApiError {
    ApiError::new(
        ErrorCode::Internal,
        "the ruler has sent a response of another kind",
    )
}

/// Formats a duration of a rule. Returns `None` if it is 0.
fn duration(duration_ms: i64) -> Option<String> {
    (duration_ms > 0).then(|| format_ms(duration_ms.unsigned_abs()))
}

#[derive(Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum AlertState {
    #[default]
    All,
    Firing,
    Pending,
    Unhandled,
}

/// Lists the alerts that fire or are pending now, the most urgent first, each with the query of its rule, and with who has
/// silenced or acknowledged it. Begin here when something is wrong, and pass an alert's name to diagnose.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListAlerts {
    /// Only the alerts with these labels, such as `{alertname="HighLatency", team=~"db|web"}`.
    r#match: Option<String>,
    /// Only those in this state. An unhandled alert fires, and is neither silenced, inhibited nor acknowledged.
    #[serde(default)]
    state: AlertState,
    /// The maximum number of alerts to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for ListAlerts {
    const ADVICE: &'static str = "`match` is a list of label matchers, such as {alertname=\"HighLatency\"}.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let text = self.r#match.unwrap_or_default();
        let matchers = parse(&call.caller.tenant, is_quick(&text), move || {
            parse_matchers(&text).map_err(|error| invalid("match", &error.to_string()))
        })
        .await?;
        // The request for the health may wait in a queue. Send it first, so that the large lists of rules and alerts
        // aren't held in memory during the wait.
        let health = ask(call, RulerRequest::Health).await?;
        let responses = try_join(ask(call, RulerRequest::Rules), ask(call, RulerRequest::Alerts)).await?;
        let (RulerResponse::Rules(groups), RulerResponse::Alerts(routed)) = responses else {
            return Err(unexpected());
        };
        Ok(off_worker(true, move || {
            let mut report = Report::default();
            if let RulerResponse::Health(Some(why)) = health {
                report.field("stoppage", why);
                report.note("Alerting has stopped, so these alerts may be out of date. `stoppage` says why.");
            }
            let mut found = entries(&groups, &routed);
            found.retain(|entry| {
                let has_state = match self.state {
                    AlertState::All => true,
                    AlertState::Firing => !entry.is_pending(),
                    AlertState::Pending => entry.is_pending(),
                    AlertState::Unhandled => entry.is_unhandled(),
                };
                has_state && all_match(&matchers, entry.labels)
            });
            alerts_report(report, call.now_ms, &groups, found, self.limit)
        }))
    }
}

fn alerts_report(
    mut report: Report,
    now_ms: i64,
    groups: &[LoadedGroup],
    found: Vec<Entry<'_>>,
    limit: usize,
) -> Report {
    report.field("time", time(now_ms));
    let pending = found.iter().filter(|entry| entry.is_pending()).count();
    report.field("firing", found.len() - pending);
    report.field("pending", pending);
    let states = groups.iter().flat_map(|group| &group.rules);
    if let failing @ 1.. = states.filter(|state| !state.last_error.is_empty()).count() {
        report.note(format!(
            "Alerts may be missing, because rules fail ({failing}). list_rules shows why."
        ));
    }
    if found.len() > limit {
        let mut counts = BTreeMap::<&str, usize>::new();
        for entry in &found {
            *counts
                .entry(entry.labels.get("alertname").unwrap_or_default())
                .or_default() += 1;
        }
        let mut counts = Vec::from_iter(counts);
        counts.order_by_key(|(_, count)| Reverse(*count));
        let list = List::new("count_by_name", MAX_NAMES, "They are the most frequent.");
        report.list(list.within_percent(20), counts.into_iter());
    }
    let list = List::new(
        "alerts",
        limit,
        "Narrow it with `match` or `state`, or raise `limit`.",
    );
    report.list(list, most_urgent(found, usize::MAX).iter().map(alert));
    report
}

#[derive(Serialize)]
struct ShownAlert<'a> {
    labels: Value,
    annotations: &'a BTreeMap<String, String>,
    state: &'static str,
    active_since: String,
    value: Option<Value>,
    rule: Option<RuleOfAlert<'a>>,
    silenced_by: Option<&'a [String]>,
    #[serde(skip_serializing_if = "Not::not")]
    inhibited: bool,
    acknowledged: Option<ShownAcknowledgement<'a>>,
    receivers: BTreeSet<&'a str>,
    #[serde(skip_serializing_if = "Not::not")]
    notification_fails: bool,
}

#[derive(Serialize)]
struct RuleOfAlert<'a> {
    query: &'a str,
    language: &'a str,
    r#for: Option<String>,
    group: &'a str,
}

#[derive(Serialize)]
struct ShownAcknowledgement<'a> {
    by: &'a str,
    at: String,
    comment: &'a str,
}

fn alert<'a>(entry: &'a Entry<'_>) -> ShownAlert<'a> {
    let rule = entry.rule.zip(entry.group).map(|((rule, _), group)| RuleOfAlert {
        query: rule.expr.trim(),
        language: group.language.as_str(),
        r#for: duration(rule.for_ms),
        group: &group.name,
    });
    let acknowledged = entry
        .acknowledgement()
        .map(|acknowledgement| ShownAcknowledgement {
            by: &acknowledgement.by,
            at: time(acknowledgement.at_ms),
            comment: &acknowledgement.comment,
        });
    ShownAlert {
        labels: object(entry.labels.iter()),
        annotations: entry.annotations,
        state: if entry.is_pending() { "pending" } else { "firing" },
        active_since: time(entry.since_ms),
        value: entry.rule.map(|(_, alert)| exact(alert.value)),
        rule,
        silenced_by: entry.routed.map(|routed| routed.silenced_by.as_slice()),
        inhibited: entry.routed.is_some_and(|routed| routed.inhibited_by.is_some()),
        acknowledged,
        receivers: entry.receivers().collect(),
        notification_fails: entry.is_retrying(),
    }
}

/// Lists alerting and recording rules with their queries, whether they fire or not. Those that fail come first, with their
/// errors. Use it to learn what is alerted on, or how a recorded metric is computed.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListRules {
    /// Words that must all occur in the rule's name, group, namespace or query. It is not a regular expression.
    search: Option<String>,
    /// The maximum number of rules to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for ListRules {
    const ADVICE: &'static str = "`search` takes a few plain words, such as the name of an alert.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let words = Words::of(self.search.as_deref())?;
        let RulerResponse::Rules(groups) = ask(call, RulerRequest::RuleGroups).await? else {
            return Err(unexpected());
        };
        Ok(off_worker(true, move || {
            let all = groups.iter().flat_map(|loaded| {
                let rules = loaded.group.rules.iter().zip(&loaded.rules);
                rules.map(move |(rule, state)| (loaded, rule, state))
            });
            let mut found = Vec::from_iter(all.filter(|(loaded, rule, _)| {
                words.are_in(
                    &[&rule.name, &loaded.group.name, &loaded.namespace, &rule.expr].map(String::as_str),
                )
            }));
            found.order_by_key(|(_, _, state)| state.last_error.is_empty());
            let mut report = Report::default();
            let list = List::new("rules", self.limit, "Narrow it with `search`, or raise `limit`.");
            report.list(
                list,
                found
                    .into_iter()
                    .map(|(loaded, one, state)| rule(loaded, one, state)),
            );
            report
        }))
    }
}

#[derive(Serialize)]
struct ShownRule<'a> {
    name: &'a str,
    r#type: &'static str,
    query: &'a str,
    language: &'a str,
    r#for: Option<String>,
    keep_firing_for: Option<String>,
    interval: Option<String>,
    labels: Value,
    annotations: &'a BTreeMap<String, String>,
    namespace: &'a str,
    group: &'a str,
    error: Option<&'a str>,
}

fn rule<'a>(loaded: &'a LoadedGroup, rule: &'a Rule, state: &'a LoadedRule) -> ShownRule<'a> {
    ShownRule {
        name: &rule.name,
        r#type: if rule.kind == RuleKind::Alerting {
            "alerting"
        } else {
            "recording"
        },
        query: rule.expr.trim(),
        language: loaded.group.language.as_str(),
        r#for: duration(rule.for_ms),
        keep_firing_for: duration(rule.keep_firing_for_ms),
        interval: duration(loaded.interval_ms),
        labels: object(loaded.group.labels.iter().chain(&rule.labels)),
        annotations: &rule.annotations,
        namespace: &loaded.namespace,
        group: &loaded.group.name,
        error: Some(state.last_error.as_str()).filter(|error| !error.is_empty()),
    }
}

/// Lists the silences that mute alerts, with their authors and comments: the active ones, then the future ones, then the
/// expired ones. Use it to learn why an alert notifies nobody.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListSilences {
    /// Words that must all occur in the silence's id, matchers, author or comment. It is not a regular expression.
    search: Option<String>,
    /// The maximum number of silences to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for ListSilences {
    const ADVICE: &'static str =
        "`search` takes a few plain words, such as an id from an alert's `silenced_by`.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let words = Words::of(self.search.as_deref())?;
        let RulerResponse::Silences(silences) = ask(call, RulerRequest::Silences).await? else {
            return Err(unexpected());
        };
        Ok(off_worker(true, move || {
            let mut found = Vec::from_iter(silences.iter().filter(|(id, silence)| {
                let matchers = silence
                    .matchers
                    .iter()
                    .flat_map(|matcher| [&matcher.name, &matcher.value]);
                let texts = matchers.chain([*id, &silence.created_by, &silence.comment]);
                words.are_in(&Vec::from_iter(texts.map(String::as_str)))
            }));
            found.order_by_key(|(_, silence)| {
                let state = silence.state(call.now_ms);
                (
                    state == SilenceState::Expired,
                    state == SilenceState::Pending,
                    Reverse(silence.updated_at_ms),
                )
            });
            let mut report = Report::default();
            let list = List::new(
                "silences",
                self.limit,
                "Narrow it with `search`, or raise `limit`.",
            );
            report.list(
                list,
                found.into_iter().map(|(id, one)| silence(id, one, call.now_ms)),
            );
            report
        }))
    }
}

#[derive(Serialize)]
struct ShownSilence<'a> {
    id: &'a str,
    state: &'static str,
    matchers: &'a [SilenceMatcher],
    start: String,
    end: String,
    created_by: &'a str,
    comment: &'a str,
}

fn silence<'a>(id: &'a str, silence: &'a Silence, now_ms: i64) -> ShownSilence<'a> {
    ShownSilence {
        id,
        state: silence.state(now_ms).as_str(),
        matchers: &silence.matchers,
        start: time(silence.starts_at_ms),
        end: time(silence.ends_at_ms),
        created_by: &silence.created_by,
        comment: &silence.comment,
    }
}
