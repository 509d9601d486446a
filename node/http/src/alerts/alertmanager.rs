//! Alertmanager's API, version 2, and its configuration.

use std::collections::BTreeMap;

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use jiff::Timestamp;
use quorate_alerting::notify::{
    Alert, Silence, SilenceMatcher, SilenceState, TemplateFile, all_match, file_key, mask_secrets,
    parse_matchers, show_time,
};
use quorate_api::{ApiError, NotifySource, ToldAlert, WatchAnswer, WatchRequest};
use quorate_proto::ErrorCode;
use quorate_series::{Labels, Matcher};
use quorate_yaml::{Fields, Mistakes};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Answered, Asked, not_found, unexpected};
use crate::params::Params;
use crate::{App, heads, query};

/// Answers as Alertmanager does: an error is a text in JSON.
fn answer(result: Result<Value, ApiError>) -> Response {
    let json = [(CONTENT_TYPE, "application/json")];
    match result {
        Ok(Value::Null) => StatusCode::OK.into_response(),
        Ok(data) => (json, data.to_string()).into_response(),
        Err(error) => {
            let status = StatusCode::from_u16(error.code.http()).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
            let mut response = (status, json, json!(error.message).to_string()).into_response();
            if error.code.retryable() {
                response
                    .headers_mut()
                    .insert(RETRY_AFTER, http::HeaderValue::from_static("1"));
            }
            response
        }
    }
}

fn bad(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}

async fn source(app: &App, asked: &Asked) -> Result<Option<NotifySource>, ApiError> {
    match asked.ask(app, WatchRequest::Config).await? {
        WatchAnswer::Config(source) => Ok(source),
        other => Err(unexpected(&other)),
    }
}

pub(in crate::alerts) async fn status(State(app): State<App>, request: Request) -> Response {
    let status = async {
        let asked = Asked::read(&app, request).await?;
        let source = source(&app, &asked).await?.unwrap_or_default();
        Ok(json!({
            "cluster": {"name": "quorate", "status": "ready", "peers": []},
            "config": {"original": mask_secrets(&source.text)},
            "uptime": show_time(app.started_ms),
            "versionInfo": {
                "version": "0.34.0",
                "revision": concat!("quorate-", env!("CARGO_PKG_VERSION")),
                "branch": "", "buildDate": "", "buildUser": "", "goVersion": "",
            },
        }))
    };
    answer(status.await)
}

pub(in crate::alerts) async fn receivers(State(app): State<App>, request: Request) -> Response {
    let receivers = async {
        let asked = Asked::read(&app, request).await?;
        let source = source(&app, &asked).await?.unwrap_or_default();
        let config = quorate_alerting::notify::NotifyConfig::read(&source.text, &source.templates);
        let names = config.map(|config| config.receivers.into_keys().collect::<Vec<_>>());
        let names = names.unwrap_or_default().into_iter();
        Ok(names.map(|name| json!({"name": name})).collect())
    };
    answer(receivers.await)
}

/// Which alerts are wanted.
struct Filter {
    matchers: Vec<Matcher>,
    receiver: Option<String>,
    active: bool,
    silenced: bool,
    inhibited: bool,
}

impl Filter {
    fn of(asked: &Asked) -> Result<Filter, ApiError> {
        let params = Params::new(&[], heads::query(&asked.head))?;
        let flag = |name: &str| params.get(name) != Some("false");
        let mut matchers = Vec::new();
        for filter in params.all("filter") {
            matchers.extend(parse_matchers(&filter).map_err(bad)?);
        }
        Ok(Filter {
            matchers,
            receiver: params.get("receiver").map(str::to_owned),
            active: flag("active"),
            silenced: flag("silenced"),
            inhibited: flag("inhibited"),
        })
    }

    fn wants(&self, told: &ToldAlert) -> bool {
        let (silenced, inhibited) = (!told.silenced_by.is_empty(), told.inhibited_by.is_some());
        let is_receiver =
            |(name, _): &(String, _)| self.receiver.as_ref().is_none_or(|wanted| wanted == name);
        all_match(&self.matchers, &told.alert.labels)
            && (self.active || silenced || inhibited)
            && (self.silenced || !silenced)
            && (self.inhibited || !inhibited)
            && (self.receiver.is_none() || told.receivers.iter().any(is_receiver))
    }
}

async fn told(app: &App, asked: &Asked) -> Result<Vec<ToldAlert>, ApiError> {
    let filter = Filter::of(asked)?;
    match asked.ask(app, WatchRequest::Alerts).await? {
        WatchAnswer::Alerts(mut alerts) => {
            alerts.retain(|told| filter.wants(told));
            Ok(alerts)
        }
        other => Err(unexpected(&other)),
    }
}

fn show_alert(app: &App, told: &ToldAlert) -> Value {
    // An alert of a rule ends when the rule says so; clients want some time.
    const UNTIL_FURTHER_NOTICE_MS: i64 = 300_000;
    let alert = &told.alert;
    let ends_at_ms = match alert.ends_at_ms {
        0 => app.clock.now_ms() + UNTIL_FURTHER_NOTICE_MS,
        ends_at_ms => ends_at_ms,
    };
    let is_quiet = !told.silenced_by.is_empty() || told.inhibited_by.is_some();
    let inhibited_by = told.inhibited_by.iter().map(|print| format!("{print:016x}"));
    let receivers = told.receivers.iter().map(|(name, _)| json!({"name": name}));
    json!({
        "labels": alert.labels.iter().collect::<BTreeMap<_, _>>(),
        "annotations": alert.annotations,
        "startsAt": show_time(alert.starts_at_ms),
        "endsAt": show_time(ends_at_ms),
        "updatedAt": show_time(alert.updated_at_ms),
        "generatorURL": alert.generator_url,
        "fingerprint": format!("{:016x}", alert.fingerprint()),
        "receivers": receivers.collect::<Vec<_>>(),
        "status": {
            "state": if is_quiet { "suppressed" } else { "active" },
            "silencedBy": told.silenced_by,
            "inhibitedBy": inhibited_by.collect::<Vec<_>>(),
            "mutedBy": [],
        },
    })
}

pub(in crate::alerts) async fn alerts(State(app): State<App>, request: Request) -> Response {
    let alerts = async {
        let asked = Asked::read(&app, request).await?;
        let alerts = told(&app, &asked).await?;
        Ok(alerts.iter().map(|told| show_alert(&app, told)).collect())
    };
    answer(alerts.await)
}

pub(in crate::alerts) async fn groups(State(app): State<App>, request: Request) -> Response {
    let groups = async {
        let asked = Asked::read(&app, request).await?;
        let mut groups: BTreeMap<(BTreeMap<String, String>, String), Vec<Value>> = BTreeMap::new();
        for told in told(&app, &asked).await? {
            for (receiver, labels) in &told.receivers {
                let group = groups.entry((labels.clone(), receiver.clone())).or_default();
                group.push(show_alert(&app, &told));
            }
        }
        let groups = groups.into_iter().map(|((labels, receiver), alerts)| {
            json!({"labels": labels, "receiver": {"name": receiver}, "alerts": alerts})
        });
        Ok(groups.collect())
    };
    answer(groups.await)
}

/// An alert as Prometheus posts it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PostedAlert {
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    starts_at: String,
    #[serde(default)]
    ends_at: String,
    #[serde(default, rename = "generatorURL")]
    generator_url: String,
}

/// Unix milliseconds; 0 for nothing and for Go's zero time.
fn millis(name: &str, time: &str) -> Result<i64, ApiError> {
    if time.is_empty() {
        return Ok(0);
    }
    let time: Timestamp = time.parse().map_err(|error| bad(format!("{name}: {error}")))?;
    Ok(time.as_millisecond().max(0))
}

pub(in crate::alerts) async fn put_alerts(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let asked = Asked::read(&app, request).await?;
        let posted: Vec<PostedAlert> = serde_json::from_slice(&asked.body)
            .map_err(|error| bad(format!("expected a list of alerts: {error}")))?;
        let mut alerts = Vec::with_capacity(posted.len());
        for alert in posted {
            let labels = Labels::from_pairs(&alert.labels).map_err(|error| bad(error.to_string()))?;
            if labels.is_empty() {
                return Err(bad("at least one label pair required"));
            }
            alerts.push(Alert {
                labels,
                annotations: alert.annotations.into(),
                starts_at_ms: millis("startsAt", &alert.starts_at)?,
                ends_at_ms: millis("endsAt", &alert.ends_at)?,
                updated_at_ms: 0,
                generator_url: alert.generator_url.into(),
            });
        }
        asked.ask(&app, WatchRequest::PutAlerts(alerts)).await?;
        Ok(Value::Null)
    };
    answer(put.await)
}

async fn all_silences(app: &App, asked: &Asked) -> Result<BTreeMap<String, Silence>, ApiError> {
    match asked.ask(app, WatchRequest::Silences).await? {
        WatchAnswer::Silences(silences) => Ok(silences),
        other => Err(unexpected(&other)),
    }
}

fn show_silence(app: &App, id: &str, silence: &Silence) -> Value {
    json!({
        "id": id,
        "status": {"state": silence.state(app.clock.now_ms()).as_str()},
        "matchers": silence.matchers,
        "startsAt": show_time(silence.starts_at_ms),
        "endsAt": show_time(silence.ends_at_ms),
        "updatedAt": show_time(silence.updated_at_ms),
        "createdBy": silence.created_by,
        "comment": silence.comment,
    })
}

pub(in crate::alerts) async fn silences(State(app): State<App>, request: Request) -> Response {
    let silences = async {
        let asked = Asked::read(&app, request).await?;
        let filter = Filter::of(&asked)?;
        // A silence is shown for `a="b"` if it has a matcher on `a` with this value.
        let concerns = |silence: &Silence| {
            filter.matchers.iter().all(|wanted| {
                let mut own = silence
                    .matchers
                    .iter()
                    .filter(|matcher| matcher.name == wanted.name());
                own.any(|matcher| wanted.matches(&matcher.value))
            })
        };
        let mut all: Vec<_> = all_silences(&app, &asked).await?.into_iter().collect();
        let now_ms = app.clock.now_ms();
        // As in Alertmanager: what is in force first, and what ends first before the rest.
        all.sort_by_key(|(_, silence)| {
            let order = match silence.state(now_ms) {
                SilenceState::Active => 0,
                SilenceState::Pending => 1,
                SilenceState::Expired => 2,
            };
            (order, silence.ends_at_ms)
        });
        let shown = all.iter().filter(|(_, silence)| concerns(silence));
        Ok(shown
            .map(|(id, silence)| show_silence(&app, id, silence))
            .collect())
    };
    answer(silences.await)
}

pub(in crate::alerts) async fn silence(
    State(app): State<App>,
    Path(id): Path<String>,
    request: Request,
) -> Response {
    let silence = async {
        let asked = Asked::read(&app, request).await?;
        let all = all_silences(&app, &asked).await?;
        let silence = all
            .get(&id)
            .ok_or_else(|| not_found(format!("silence {id} not found")))?;
        Ok(show_silence(&app, &id, silence))
    };
    answer(silence.await)
}

/// A silence as clients post it. Old ones leave `isEqual` out.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PostedSilence {
    #[serde(default)]
    id: Option<String>,
    matchers: Vec<PostedMatcher>,
    starts_at: String,
    ends_at: String,
    created_by: String,
    comment: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PostedMatcher {
    name: String,
    value: String,
    is_regex: bool,
    #[serde(default)]
    is_equal: Option<bool>,
}

pub(in crate::alerts) async fn put_silence(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let asked = Asked::read(&app, request).await?;
        let posted: PostedSilence = serde_json::from_slice(&asked.body)
            .map_err(|error| bad(format!("expected a silence: {error}")))?;
        let matchers = posted.matchers.into_iter().map(|matcher| SilenceMatcher {
            name: matcher.name,
            value: matcher.value,
            is_regex: matcher.is_regex,
            is_equal: matcher.is_equal.unwrap_or(true),
        });
        let silence = Silence {
            matchers: matchers.collect(),
            starts_at_ms: millis("startsAt", &posted.starts_at)?,
            ends_at_ms: millis("endsAt", &posted.ends_at)?,
            updated_at_ms: 0,
            created_by: posted.created_by,
            comment: posted.comment,
        };
        let id = posted.id.filter(|id| !id.is_empty());
        let what = match &id {
            Some(id) => format!("change silence {id}"),
            None => format!("silence {}", words(&silence)),
        };
        match asked
            .change(&app, what, WatchRequest::PutSilence { id, silence })
            .await?
        {
            WatchAnswer::Silence(id) => Ok(json!({"silenceID": id})),
            other => Err(unexpected(&other)),
        }
    };
    answer(put.await)
}

fn words(silence: &Silence) -> String {
    let matchers = silence
        .matchers
        .iter()
        .filter_map(|matcher| matcher.compile().ok());
    let matchers: Vec<String> = matchers
        .map(|matcher| quorate_alerting::notify::show_matcher(&matcher))
        .collect();
    format!("{} until {}", matchers.join(","), show_time(silence.ends_at_ms))
}

pub(in crate::alerts) async fn expire_silence(
    State(app): State<App>,
    Path(id): Path<String>,
    request: Request,
) -> Response {
    let expired = async {
        let asked = Asked::read(&app, request).await?;
        let what = format!("end silence {id}");
        asked.change(&app, what, WatchRequest::ExpireSilence(id)).await?;
        Ok(Value::Null)
    };
    answer(expired.await)
}

/// The configuration and its templates, as Grafana and mimirtool exchange them.
pub(in crate::alerts) async fn config(State(app): State<App>, request: Request) -> Response {
    let shown = async {
        let asked = Asked::read(&app, request).await?;
        let source = source(&app, &asked).await?;
        let source = source.ok_or_else(|| not_found("there is no notification configuration"))?;
        let files = source.templates.iter().map(|file| (&file.name, &file.text));
        let files: BTreeMap<_, _> = files.collect();
        // JSON is YAML too.
        let text = json!({"template_files": files, "alertmanager_config": mask_secrets(&source.text)});
        Ok(([(CONTENT_TYPE, "application/yaml")], format!("{text}\n")).into_response())
    };
    answer_yaml(shown.await)
}

fn answer_yaml(result: Answered) -> Response {
    result.unwrap_or_else(|error| query::failure(&error))
}

pub(in crate::alerts) async fn put_config(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let asked = Asked::read(&app, request).await?;
        let read = Mistakes::gather(asked.text()?, |root, mistakes| {
            let mut fields = Fields::of(root, mistakes);
            let files = fields.map("template_files").into_iter();
            let source = NotifySource {
                text: fields.text("alertmanager_config"),
                templates: files.map(|(name, text)| TemplateFile { name, text }).collect(),
            };
            fields.finish();
            source
        });
        let source = read.map_err(|mistakes| {
            let first = mistakes.first().map(ToString::to_string).unwrap_or_default();
            bad(format!(
                "expected alertmanager_config and template_files: {first}"
            ))
        })?;
        if source.text.trim().is_empty() {
            return Err(bad(
                "alertmanager_config is empty; delete the configuration instead",
            ));
        }
        if source.text.contains("<secret>") {
            return Err(bad(
                "a secret reads <secret>: put the real one in its place, or its file",
            ));
        }
        asked.grant.check_file_key(file_key(&source.text))?;
        let what = "change the notification configuration".to_owned();
        asked.change(&app, what, WatchRequest::PutConfig(source)).await?;
        Ok((StatusCode::CREATED, query::constant("null")).into_response())
    };
    answer_yaml(put.await)
}

pub(in crate::alerts) async fn delete_config(State(app): State<App>, request: Request) -> Response {
    let deleted = async {
        let asked = Asked::read(&app, request).await?;
        let what = "delete the notification configuration".to_owned();
        let change = WatchRequest::PutConfig(NotifySource::default());
        asked.change(&app, what, change).await?;
        Ok(query::constant("null"))
    };
    answer_yaml(deleted.await)
}

pub(in crate::alerts) async fn test(
    State(app): State<App>,
    Path(receiver): Path<String>,
    request: Request,
) -> Response {
    let tested = async {
        let asked = Asked::read(&app, request).await?;
        let what = format!("send a test to receiver {receiver:?}");
        match asked.change(&app, what, WatchRequest::Test { receiver }).await? {
            WatchAnswer::Tested(tested) => {
                let tested = tested.iter().map(|tested| {
                    json!({"integration": tested.integration, "delivered": tested.error.is_none(), "error": tested.error})
                });
                Ok(query::constant(tested.collect::<Value>().to_string()))
            }
            other => Err(unexpected(&other)),
        }
    };
    answer_yaml(tested.await)
}
