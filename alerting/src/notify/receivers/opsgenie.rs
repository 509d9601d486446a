//! OpsGenie's Alert API.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::json::{with_optional, without_empty};
use super::keys::Secret;
use super::{Globals, Keys, Method, Receiver, Request, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Renderer, Text};

const MESSAGE: Limit = Limit::Chars(130);
const DESCRIPTION: Limit = Limit::Chars(15_000);
const NOTE: Limit = Limit::Chars(25_000);
const DETAIL: Limit = Limit::Chars(8_000);
const RESPONDER_TYPES: [&str; 5] = ["team", "teams", "user", "escalation", "schedule"];

pub(super) struct OpsGenie {
    http: Arc<HttpConfig>,
    api_url: String,
    api_key: Secret,
    message: Text,
    description: Text,
    source: Text,
    entity: Text,
    actions: Text,
    tags: Text,
    note: Text,
    priority: Text,
    details: BTreeMap<String, Text>,
    responders: Vec<Responder>,
    update_alerts: bool,
}

struct Responder {
    id: Text,
    name: Text,
    username: Text,
    kind: Text,
}

impl Receiver for OpsGenie {
    const KIND: &'static str = "opsgenie";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["api_key"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let api_key = keys
            .templated_secret("api_key")
            .or(globals.opsgenie_api_key.clone());
        OpsGenie {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.opsgenie_api_url.clone()),
            api_key: keys.require(api_key, "api_key", "opsgenie_api_key"),
            message: keys.template("message", r#"{{ template "opsgenie.default.message" . }}"#),
            description: keys.template(
                "description",
                r#"{{ template "opsgenie.default.description" . }}"#,
            ),
            source: keys.template("source", r#"{{ template "opsgenie.default.source" . }}"#),
            entity: keys.template("entity", ""),
            actions: keys.template("actions", ""),
            tags: keys.template("tags", ""),
            note: keys.template("note", ""),
            priority: keys.template("priority", ""),
            details: keys.template_map("details"),
            responders: keys.list("responders", Responder::read),
            update_alerts: keys.flag("update_alerts").unwrap_or_default(),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let login = format!("GenieKey {}", sending.templated_secret(&self.api_key).await?);
        for request in self.requests(sending) {
            sending
                .deliver(&self.http, request.header("Authorization", &login))
                .await?;
        }
        Ok(())
    }
}

impl OpsGenie {
    fn requests(&self, sending: &mut Sending<'_>) -> Vec<Request> {
        let alias = sending.group_hash();
        let of_alert = |action: &str| {
            let url = join_url(&self.api_url, &format!("v2/alerts/{alias}/{action}"));
            crate::notify::exchange::with_query(&url, "identifierType=alias")
        };
        if !sending.is_firing() {
            let body = json!({"source": sending.render.value(&self.source)});
            return vec![sending.post(of_alert("close"), &body)];
        }
        let alert = self.alert(&mut sending.render, &alias);
        let mut requests = vec![sending.post(join_url(&self.api_url, "v2/alerts"), &alert)];
        if self.update_alerts {
            requests.extend(["message", "description"].map(|part| {
                Request::json(
                    Method::Put,
                    of_alert(part),
                    &without_empty(json!({part: alert[part]})),
                )
            }));
        }
        requests
    }

    fn alert(&self, render: &mut Renderer<'_>, alias: &str) -> Json {
        let mut details = json!(render.message().common_labels());
        for (name, text) in &self.details {
            details[name] = render.fit(text, DETAIL).into();
        }
        let responders: Json = self
            .responders
            .iter()
            .flat_map(|responder| responder.render(render))
            .collect();
        with_optional(
            json!({
                "alias": alias,
                "message": render.cut(&self.message, MESSAGE),
                "details": details,
                "source": render.value(&self.source),
            }),
            json!({
                "description": render.fit(&self.description, DESCRIPTION),
                "responders": responders,
                "tags": split(&render.value(&self.tags)),
                "actions": split(&render.value(&self.actions)),
                "note": render.fit(&self.note, NOTE),
                "priority": render.value(&self.priority),
                "entity": render.value(&self.entity),
            }),
        )
    }
}

/// Splits a comma-separated list. As in Alertmanager, spaces next to a comma are kept.
fn split(list: &str) -> Vec<&str> {
    list.trim().split(',').filter(|item| !item.is_empty()).collect()
}

impl Responder {
    fn read(keys: &mut Keys<'_>) -> Responder {
        let [id, name, username, kind] =
            ["id", "name", "username", "type"].map(|name| keys.template(name, ""));
        if id.is_empty() && name.is_empty() && username.is_empty() {
            keys.error("a responder needs id, name or username");
        }
        if let Some(kind) = kind.literal()
            && !RESPONDER_TYPES.contains(&kind.to_lowercase().as_str())
        {
            keys.error(format!(
                "responder type {kind:?} is none of {}",
                RESPONDER_TYPES.join(", ")
            ));
        }
        Responder {
            id,
            name,
            username,
            kind,
        }
    }

    /// Renders a responder. The type `teams` is Alertmanager's shorthand for several responders of the type `team`.
    fn render(&self, render: &mut Renderer<'_>) -> Vec<Json> {
        let texts = [&self.id, &self.name, &self.username, &self.kind].map(|text| render.value(text));
        let [id, name, username, kind] = &texts;
        if texts.iter().all(String::is_empty) {
            return Vec::new();
        }
        if kind.eq_ignore_ascii_case("teams") {
            return split(name)
                .into_iter()
                .map(|team| json!({"name": team, "type": "team"}))
                .collect();
        }
        vec![with_optional(
            json!({"type": kind}),
            json!({"id": id, "name": name, "username": username}),
        )]
    }
}
