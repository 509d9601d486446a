//! Rocket.Chat's REST API.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::json::{with_optional, without_empty};
use super::keys::Secret;
use super::slack::Field;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Renderer, Text};

const TITLE: Limit = Limit::Chars(1_024);
/// Keys of an action that Alertmanager reads but doesn't send, each spelled both as in Alertmanager's source code and
/// as in its manual.
const UNUSED_IN_ACTION: [&str; 10] = [
    "imageurl",
    "image_url",
    "iswebview",
    "is_webview",
    "webviewheightratio",
    "webview_height_ratio",
    "msginchatwindow",
    "msg_in_chat_window",
    "msgprocessingtype",
    "msg_processing_type",
];

pub(super) struct RocketChat {
    http: Arc<HttpConfig>,
    api_url: String,
    token: Secret,
    token_id: Secret,
    channel: Text,
    emoji: Text,
    icon_url: Text,
    color: Text,
    title: Text,
    title_link: Text,
    text: Text,
    image_url: Text,
    thumb_url: Text,
    fields: Vec<Field>,
    buttons: Vec<Button>,
}

struct Button {
    text: Text,
    url: Text,
    msg: Text,
}

impl Receiver for RocketChat {
    const KIND: &'static str = "rocketchat";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["token", "token_id"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let token = keys.secret("token").or(globals.rocketchat_token.clone());
        let token_id = keys.secret("token_id").or(globals.rocketchat_token_id.clone());
        let short = keys.flag("short_fields").unwrap_or_default();
        if keys.flag("link_names") == Some(true) {
            keys.warn("`link_names` has no effect: Rocket.Chat has no such option");
        }
        RocketChat {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.rocketchat_api_url.clone()),
            token: keys.require(token, "token", "rocketchat_token"),
            token_id: keys.require(token_id, "token_id", "rocketchat_token_id"),
            channel: keys.template("channel", ""),
            emoji: keys.template("emoji", r#"{{ template "rocketchat.default.emoji" . }}"#),
            icon_url: keys.template("icon_url", r#"{{ template "rocketchat.default.iconurl" . }}"#),
            color: keys.template(
                "color",
                r#"{{ if eq .Status "firing" }}red{{ else }}green{{ end }}"#,
            ),
            title: keys.template("title", r#"{{ template "rocketchat.default.title" . }}"#),
            title_link: keys.template("title_link", r#"{{ template "rocketchat.default.titlelink" . }}"#),
            text: keys.template("text", r#"{{ template "rocketchat.default.text" . }}"#),
            image_url: keys.template("image_url", ""),
            thumb_url: keys.template("thumb_url", ""),
            fields: keys.list("fields", |keys| Field::read(keys, Some(short))),
            buttons: keys.list("actions", Button::read),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let token = sending.secret(&self.token).await?;
        let user = sending.secret(&self.token_id).await?;
        let body = self.body(&mut sending.render);
        let request = sending.post(join_url(&self.api_url, "api/v1/chat.postMessage"), &body);
        let request = request.header("X-Auth-Token", token).header("X-User-Id", user);
        let response = sending.deliver(&self.http, request).await?;
        match response.json() {
            json if response.is_cut || json["success"] == true => Ok(()),
            Json::Object(_) => Err(response.never()),
            // The response isn't a JSON object, so it doesn't come from Rocket.Chat but perhaps from the login page of
            // a proxy. Retry later.
            _ => Err(response.later(sending.now_ms)),
        }
    }
}

impl RocketChat {
    fn body(&self, render: &mut Renderer<'_>) -> Json {
        let attachment = without_empty(json!({
            "title": render.cut(&self.title, TITLE),
            "title_link": render.value(&self.title_link),
            "text": render.text(&self.text),
            "image_url": render.value(&self.image_url),
            "thumb_url": render.value(&self.thumb_url),
            "color": render.value(&self.color),
            "fields": Field::render_all(&self.fields, render),
            "actions": self.buttons.iter().map(|button| button.render(render)).collect::<Json>(),
        }));
        without_empty(json!({
            "channel": render.value(&self.channel),
            "emoji": render.value(&self.emoji),
            "avatar": render.value(&self.icon_url),
            "attachments": [attachment],
        }))
    }
}

impl Button {
    fn read(keys: &mut Keys<'_>) -> Button {
        if keys.string("type").is_some_and(|kind| kind != "button") {
            keys.warn("`type` has no effect: each action is a button");
        }
        for name in UNUSED_IN_ACTION {
            keys.unused(name, "a button has text, url and msg");
        }
        let [text, url, msg] = ["text", "url", "msg"].map(|name| keys.template(name, ""));
        Button { text, url, msg }
    }

    fn render(&self, render: &mut Renderer<'_>) -> Json {
        with_optional(
            json!({"type": "button", "is_webview": false, "msg_in_chat_window": false}),
            json!({"text": render.value(&self.text), "url": render.value(&self.url), "msg": render.value(&self.msg)}),
        )
    }
}
