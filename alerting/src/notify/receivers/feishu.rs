//! Sends messages to a Feishu or Lark group through its bot.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::keys::Secret;
use super::signature::hmac_base64;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Text};

const TITLE: Limit = Limit::Chars(300);
/// The limit for the message. It leaves room for the rest of the body, which Feishu limits to 20 KB in total.
const MESSAGE: Limit = Limit::JsonBytes(18_000);
/// The default of `message`. The link comes first, so that it stays when a long message is cut.
const DEFAULT_MESSAGE: &str = r#"{{ with acknowledgeURL }}Acknowledge: {{ . }}
{{ end }}{{ template "__text_alert_list" .Alerts }}"#;
/// The error codes for too many messages.
const BUSY: [i64; 2] = [9_499, 11_232];

pub(super) struct Feishu {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    secret: Option<Secret>,
    title: Text,
    message: Text,
}

impl Receiver for Feishu {
    const KIND: &'static str = "feishu";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["secret", "webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        Feishu {
            http: keys.http_config(globals),
            webhook_url: keys.webhook_url(),
            secret: keys.secret("secret"),
            title: keys.template("title", r#"{{ template "__subject" . }}"#),
            message: keys.template("message", DEFAULT_MESSAGE),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let url = sending.secret_url(&self.webhook_url).await?;
        let title = sending.render.cut(&self.title, TITLE);
        let text = format!("{title}\n{}", sending.render.fit(&self.message, MESSAGE));
        let mut body = json!({"msg_type": "text", "content": {"text": text}});
        if let Some(secret) = &self.secret {
            let seconds = sending.now_ms / 1_000;
            let key = format!("{seconds}\n{}", sending.secret(secret).await?);
            body["timestamp"] = seconds.to_string().into();
            body["sign"] = hmac_base64(key.as_bytes(), b"").into();
        }
        let response = sending.deliver(&self.http, sending.post(url, &body)).await?;
        match response.json()["code"].as_i64().unwrap_or_default() {
            0 => Ok(()),
            code if BUSY.contains(&code) => Err(response.later(sending.now_ms)),
            _ => Err(response.never()),
        }
    }
}
