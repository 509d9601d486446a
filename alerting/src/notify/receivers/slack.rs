//! Sends messages to Slack, through an incoming webhook or with the token of an app.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::json::{with_optional, without_empty};
use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::Reason;
use crate::notify::exchange::ServiceResponse;
use crate::notify::render::{Limit, Renderer, Text};

const TITLE: Limit = Limit::Chars(1_024);
/// The limit for each text. Slack silently drops text beyond this length.
const TEXT: Limit = Limit::Chars(40_000);

pub(super) struct Slack {
    http: Arc<HttpConfig>,
    endpoint: Endpoint,
    channel: Text,
    username: Text,
    icon_emoji: Text,
    icon_url: Text,
    link_names: bool,
    message_text: Text,
    color: Text,
    title: Text,
    title_link: Text,
    pretext: Text,
    text: Text,
    footer: Text,
    fallback: Text,
    callback_id: Text,
    image_url: Text,
    thumb_url: Text,
    fields: Vec<Field>,
    actions: Vec<Action>,
    mrkdwn_in: Vec<String>,
    update_message: bool,
    timeout: Option<Duration>,
}

enum Endpoint {
    Url(Secret),
    App { url: String, token: Secret },
}

/// A field of an attachment. Mattermost and Rocket.Chat use the same format.
pub(super) struct Field {
    title: Text,
    value: Text,
    short: Option<bool>,
}

struct Action {
    kind: Text,
    text: Text,
    url: Text,
    style: Text,
    name: Text,
    value: Text,
    confirm: Option<Confirmation>,
}

struct Confirmation {
    text: Text,
    title: Text,
    ok_text: Text,
    dismiss_text: Text,
}

/// Identifies the message that was posted for a group. It is stored in the receipt, so that `update_message` can edit
/// the message.
#[derive(Serialize, Deserialize)]
struct Posted {
    channel: String,
    ts: String,
}

impl Receiver for Slack {
    const KIND: &'static str = "slack";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["app_token"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let (endpoint, http) = read_endpoint(keys, globals);
        let update_message = keys.flag("update_message").unwrap_or_default();
        if let Endpoint::Url(url) = &endpoint
            && update_message
            && url
                .inline()
                .is_some_and(|url| !url.ends_with("/chat.postMessage") && url != "<secret>")
        {
            keys.error(
                "update_message needs app_token, or https://slack.com/api/chat.postMessage as api_url",
            );
        }
        let short = keys.flag("short_fields").unwrap_or_default();
        let mut mrkdwn_in = keys.fields.strings("mrkdwn_in");
        if mrkdwn_in.is_empty() {
            mrkdwn_in = ["fallback", "pretext", "text"].map(str::to_owned).into();
        }
        Slack {
            channel: keys.template("channel", ""),
            username: keys.template("username", r#"{{ template "slack.default.username" . }}"#),
            icon_emoji: keys.template("icon_emoji", r#"{{ template "slack.default.iconemoji" . }}"#),
            icon_url: keys.template("icon_url", r#"{{ template "slack.default.iconurl" . }}"#),
            link_names: keys.flag("link_names").unwrap_or_default(),
            message_text: keys.template("message_text", ""),
            color: keys.template("color", r#"{{ template "slack.default.color" . }}"#),
            title: keys.template("title", r#"{{ template "slack.default.title" . }}"#),
            title_link: keys.template("title_link", r#"{{ template "slack.default.titlelink" . }}"#),
            pretext: keys.template("pretext", r#"{{ template "slack.default.pretext" . }}"#),
            text: keys.template("text", r#"{{ template "slack.default.text" . }}"#),
            footer: keys.template("footer", r#"{{ template "slack.default.footer" . }}"#),
            fallback: keys.template("fallback", r#"{{ template "slack.default.fallback" . }}"#),
            callback_id: keys.template("callback_id", r#"{{ template "slack.default.callbackid" . }}"#),
            image_url: keys.template("image_url", ""),
            thumb_url: keys.template("thumb_url", ""),
            fields: keys.list("fields", |keys| Field::read_complete(keys, Some(short))),
            actions: keys.list("actions", Action::read),
            timeout: keys.duration("timeout"),
            http,
            endpoint,
            mrkdwn_in,
            update_message,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let body = self.body(&mut sending.render);
        let notification = sending.notification;
        let is_update = self.update_message && notification.reason != Reason::First;
        let receipt = notification.receipt.as_deref().filter(|_| is_update);
        if let Some(posted) = receipt.and_then(|receipt| serde_json::from_str::<Posted>(receipt).ok()) {
            let update = with_optional(body.clone(), json!(posted));
            let response = self.call(sending, Some("chat.update"), &update).await?;
            // If the message can't be updated, for example because a user deleted it, fall through and post a new
            // message.
            let error = &response.json()["error"];
            if !matches!(
                error.as_str(),
                Some("message_not_found" | "cant_update_message" | "edit_window_closed")
            ) {
                check_response(&response, sending.now_ms)?;
                sending.receipt.clone_from(&notification.receipt);
                return Ok(());
            }
        }
        let response = self.call(sending, None, &body).await?;
        check_response(&response, sending.now_ms)?;
        if self.update_message {
            let posted = serde_json::from_str::<Posted>(&response.body).ok();
            sending.receipt = posted.map(|posted| json!(posted).to_string());
        }
        Ok(())
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }
}

/// Reads where messages go and with which credentials. An integration's own credentials take precedence over those of
/// `global`.
fn read_endpoint(keys: &mut Keys<'_>, globals: &Globals) -> (Endpoint, Arc<HttpConfig>) {
    let url = keys.secret_url("api_url");
    let mut token = keys.secret("app_token");
    let app_url = keys.url("app_url");
    let own_http = keys.own_http_config();
    if url.is_some() && token.is_some() {
        keys.reject("at most one of api_url & app_token must be configured");
    }
    let has_own_login = own_http.as_ref().is_some_and(|http| http.authorization.is_some());
    if url.is_none() && !(has_own_login && globals.slack_api_url.is_some()) {
        token = token.or(globals.slack_app_token.clone());
    }
    let http = own_http.map_or_else(|| keys.inherit("http_config", &globals.http_config), Arc::new);
    let Some(token) = token else {
        if app_url.is_some() {
            keys.warn("`app_url` has no effect without app_token");
        }
        let url = url.or(globals.slack_api_url.clone());
        let url = keys.require(url, "api_url or app_token", "slack_api_url or slack_app_token");
        return (Endpoint::Url(url), http);
    };
    if http.authorization.is_some() {
        keys.reject("at most one of app_token & http_config.authorization must be configured");
    }
    let url = app_url.unwrap_or_else(|| globals.slack_app_url.clone());
    (Endpoint::App { url, token }, http)
}

impl Slack {
    fn body(&self, render: &mut Renderer<'_>) -> Json {
        let attachment = with_optional(
            json!({
                "text": render.fit(&self.text, TEXT),
                "fallback": render.fit(&self.fallback, TEXT),
                "callback_id": render.value(&self.callback_id),
                "footer": render.fit(&self.footer, TEXT),
            }),
            json!({
                "title": render.cut(&self.title, TITLE),
                "title_link": render.value(&self.title_link),
                "pretext": render.fit(&self.pretext, TEXT),
                "fields": Field::render_all(&self.fields, render),
                "actions": self.actions.iter().map(|action| action.render(render)).collect::<Json>(),
                "image_url": render.value(&self.image_url),
                "thumb_url": render.value(&self.thumb_url),
                "color": render.value(&self.color),
                "mrkdwn_in": self.mrkdwn_in,
            }),
        );
        without_empty(json!({
            "channel": render.value(&self.channel),
            "username": render.value(&self.username),
            "icon_emoji": render.value(&self.icon_emoji),
            "icon_url": render.value(&self.icon_url),
            "link_names": self.link_names,
            "text": render.fit(&self.message_text, TEXT),
            "attachments": [attachment],
        }))
    }

    /// Posts to the configured URL. If `method` is given, it calls that API method instead of `chat.postMessage`.
    async fn call(
        &self,
        sending: &mut Sending<'_>,
        method: Option<&str>,
        body: &Json,
    ) -> Result<ServiceResponse, Verdict> {
        let (mut url, token) = match &self.endpoint {
            Endpoint::Url(url) => (sending.secret_url(url).await?, None),
            Endpoint::App { url, token } => (url.clone(), Some(sending.secret(token).await?)),
        };
        if let Some(method) = method {
            url = crate::notify::exchange::join_url(url.trim_end_matches("chat.postMessage"), method);
        }
        let mut request = sending.post(url, body);
        if let Some(token) = token {
            request = request.header("Authorization", format!("Bearer {token}"));
        }
        sending.deliver(&self.http, request).await
    }
}

/// Checks the body of a response, because Slack reports errors with status 200. The body may also come from another
/// chat server that accepts Slack's requests, and such servers respond with other JSON.
fn check_response(response: &ServiceResponse, now_ms: i64) -> Result<(), Verdict> {
    let json = response.json();
    match json["error"].as_str() {
        _ if response.is_cut || response.body.trim() == "ok" || (json.is_object() && json["ok"] != false) => {
            Ok(())
        }
        Some("ratelimited" | "rate_limited" | "service_unavailable" | "internal_error") => {
            Err(response.later(now_ms))
        }
        _ => Err(response.never()),
    }
}

impl Field {
    /// Reads a field. The argument `short` is used if the field has no key `short`.
    pub(super) fn read(keys: &mut Keys<'_>, short: Option<bool>) -> Field {
        Field {
            title: keys.template("title", ""),
            value: keys.template("value", ""),
            short: keys.flag("short").or(short),
        }
    }

    /// Reads a field that must have both a title and a value.
    pub(super) fn read_complete(keys: &mut Keys<'_>, short: Option<bool>) -> Field {
        let field = Field::read(keys, short);
        if field.title.is_empty() || field.value.is_empty() {
            keys.reject("a field needs title and value");
        }
        field
    }

    pub(super) fn render_all(fields: &[Field], render: &mut Renderer<'_>) -> Json {
        let rendered = fields.iter().map(|field| {
            with_optional(
                field.short.map_or(json!({}), |short| json!({"short": short})),
                json!({"title": render.fit(&field.title, TEXT), "value": render.fit(&field.value, TEXT)}),
            )
        });
        rendered.collect()
    }
}

impl Action {
    fn read(keys: &mut Keys<'_>) -> Action {
        let url = keys.template("url", "");
        if !url.is_empty() {
            for name in ["name", "value", "confirm"] {
                keys.unused(name, "an action with `url` is a link");
            }
        }
        let action = Action {
            kind: keys.required_template("type"),
            text: keys.required_template("text"),
            style: keys.template("style", ""),
            name: keys.template("name", ""),
            value: keys.template("value", ""),
            confirm: keys.section("confirm", Confirmation::read),
            url,
        };
        if action.url.is_empty() && action.name.is_empty() {
            keys.error("missing url or name");
        }
        action
    }

    fn render(&self, render: &mut Renderer<'_>) -> Json {
        let confirm = self.confirm.as_ref().map(|confirm| {
            without_empty(json!({
                "text": render.fit(&confirm.text, TEXT),
                "title": render.value(&confirm.title),
                "ok_text": render.value(&confirm.ok_text),
                "dismiss_text": render.value(&confirm.dismiss_text),
            }))
        });
        without_empty(json!({
            "type": render.value(&self.kind),
            "text": render.fit(&self.text, TEXT),
            "url": render.value(&self.url),
            "style": render.value(&self.style),
            "name": render.value(&self.name),
            "value": render.value(&self.value),
            "confirm": confirm,
        }))
    }
}

impl Confirmation {
    fn read(keys: &mut Keys<'_>) -> Confirmation {
        let text = keys.template("text", "");
        if text.is_empty() {
            keys.reject("missing text");
        }
        Confirmation {
            text,
            title: keys.template("title", ""),
            ok_text: keys.template("ok_text", ""),
            dismiss_text: keys.template("dismiss_text", ""),
        }
    }
}
