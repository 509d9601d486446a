//! Telegram's Bot API.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::json::with_optional;
use super::keys::{Secret, Source, without_exponent};
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Text};
use crate::text::escape_path;

const MESSAGE: Limit = Limit::Chars(4_096);

pub(super) struct Telegram {
    http: Arc<HttpConfig>,
    api_url: String,
    bot_token: Secret,
    chat_id: Secret,
    message_thread_id: Option<String>,
    message: Text,
    disable_notifications: bool,
    /// The markup of the message. It is empty for plain text.
    parse_mode: String,
}

impl Receiver for Telegram {
    const KIND: &'static str = "telegram";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["bot_token"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let bot_token = keys.secret("bot_token").or(globals.telegram_bot_token.clone());
        let chat_id = keys
            .secret("chat_id")
            .map(|id| match id.inline().and_then(without_exponent) {
                Some(whole) => Secret {
                    source: Source::Inline(whole.into()),
                    ..id
                },
                None => id,
            });
        let is_chat = |id: &str| id.starts_with('@') || id.parse::<i64>().is_ok_and(|id| id != 0);
        if chat_id
            .as_ref()
            .and_then(Secret::inline)
            .is_some_and(|id| !is_chat(id))
        {
            keys.reject("`chat_id` takes the number of a chat, or the @name of a channel");
        }
        let message_thread_id = keys.string("message_thread_id").filter(|id| id != "0");
        let message_thread_id = message_thread_id.map(|id| without_exponent(&id).unwrap_or(id));
        if message_thread_id
            .as_ref()
            .is_some_and(|id| id.parse::<i64>().is_err())
        {
            keys.reject("`message_thread_id` takes a number");
        }
        let parse_mode = keys.fields.text_or("parse_mode", "HTML");
        if !matches!(parse_mode.as_str(), "" | "HTML" | "Markdown" | "MarkdownV2") {
            keys.reject("`parse_mode` takes HTML, Markdown, MarkdownV2, or '' for plain text");
        }
        Telegram {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.telegram_api_url.clone()),
            bot_token: keys.require(bot_token, "bot_token", "telegram_bot_token"),
            chat_id: keys.require(chat_id, "chat_id", ""),
            message: keys.template("message", r#"{{ template "telegram.default.message" . }}"#),
            disable_notifications: keys.flag("disable_notifications").unwrap_or_default(),
            message_thread_id,
            parse_mode,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let token = escape_path(&sending.secret(&self.bot_token).await?).replace("%3A", ":");
        let url = join_url(&self.api_url, &format!("bot{token}/sendMessage"));
        let chat_id = sending.secret(&self.chat_id).await?;
        let text = if self.parse_mode.eq_ignore_ascii_case("HTML") {
            sending.render.fit_html(&self.message, MESSAGE)
        } else {
            sending.render.cut(&self.message, MESSAGE)
        };
        // Every parameter is sent as a string, as Alertmanager's Telegram library does.
        let body = |text: &str, parse_mode: &str| {
            with_optional(
                json!({"chat_id": chat_id, "text": text, "disable_web_page_preview": "true"}),
                json!({
                    "parse_mode": parse_mode,
                    "disable_notification": self.disable_notifications.then_some("true"),
                    "message_thread_id": self.message_thread_id,
                }),
            )
        };
        let request = sending.post(&url, &body(&text, &self.parse_mode));
        let mut response = sending.request(&self.http, request).await?;
        if response.status == 400 && response.body.contains("parse entities") && !self.parse_mode.is_empty() {
            let mode = &self.parse_mode;
            sending.render.warn(format!(
                "`message` is sent as plain text, since Telegram can't parse it as {mode}"
            ));
            let plain = sending.render.cut(&self.message, MESSAGE);
            response = sending
                .request(&self.http, sending.post(&url, &body(&plain, "")))
                .await?;
        }
        let json = response.json();
        if (200..300).contains(&response.status) && json["ok"] != false {
            return Ok(());
        }
        if let Some(seconds) = json["parameters"]["retry_after"].as_u64() {
            response.retry_after = seconds.to_string();
        }
        // Every refusal by Telegram is retried, as in Alertmanager.
        Err(response.later(sending.now_ms))
    }
}
