//! A webhook of Discord.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::json::with_optional;
use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Text};

const CONTENT: Limit = Limit::Chars(2_000);
const TITLE: Limit = Limit::Chars(256);
const DESCRIPTION: Limit = Limit::Chars(4_096);
const RED: u32 = 0x0099_2d22;
const GREEN: u32 = 0x002e_cc71;

pub(super) struct Discord {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    content: Text,
    title: Text,
    message: Text,
    username: Text,
    avatar_url: Text,
}

impl Receiver for Discord {
    const KIND: &'static str = "discord";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        Discord {
            http: keys.http_config(globals),
            webhook_url: keys.webhook_url(),
            content: keys.template("content", ""),
            title: keys.template("title", r#"{{ template "discord.default.title" . }}"#),
            message: keys.template("message", r#"{{ template "discord.default.message" . }}"#),
            username: keys.template("username", ""),
            avatar_url: keys.template("avatar_url", ""),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let url = sending.secret_url(&self.webhook_url).await?;
        let color = sending.by_status(RED, GREEN);
        let render = &mut sending.render;
        let embed = json!({
            "title": render.cut(&self.title, TITLE),
            "description": render.cut(&self.message, DESCRIPTION),
            "color": color,
        });
        let body = with_optional(
            json!({"content": render.cut(&self.content, CONTENT), "embeds": [embed]}),
            json!({"username": render.value(&self.username), "avatar_url": render.value(&self.avatar_url)}),
        );
        sending
            .deliver(&self.http, sending.post(url, &body))
            .await
            .map(drop)
    }
}
