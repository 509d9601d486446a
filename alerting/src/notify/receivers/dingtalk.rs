//! Sends messages to a DingTalk group through its robot.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::keys::Secret;
use super::signature::hmac_base64;
use super::{Globals, Keys, Receiver, Sending, Verdict, wechat};
use crate::notify::exchange::with_query;
use crate::notify::render::{Limit, Text};
use crate::text::escape_query;

const TITLE: Limit = Limit::Chars(200);
/// The limit for the message. It leaves room for the rest of the body, which DingTalk limits to 20,000 bytes in total.
const MESSAGE: Limit = Limit::JsonBytes(18_000);
/// The error codes for a busy system and for too many messages in a minute.
const BUSY: [i64; 3] = [-1, 130_101, 410_100];

pub(super) struct DingTalk {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    secret: Option<Secret>,
    title: Text,
    message: Text,
    at_mobiles: Vec<Text>,
    at_all: bool,
}

impl Receiver for DingTalk {
    const KIND: &'static str = "dingtalk";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["secret", "webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        DingTalk {
            http: keys.http_config(globals),
            webhook_url: keys.webhook_url(),
            secret: keys.secret("secret"),
            title: keys.template("title", r#"{{ template "__subject" . }}"#),
            message: keys.template("message", r#"{{ template "__chat_markdown" . }}"#),
            at_mobiles: keys.templates("at_mobiles"),
            at_all: keys.flag("at_all").unwrap_or_default(),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let mut url = sending.secret_url(&self.webhook_url).await?;
        if let Some(secret) = &self.secret {
            let secret = sending.secret(secret).await?;
            let now_ms = sending.now_ms;
            let signature = hmac_base64(secret.as_bytes(), format!("{now_ms}\n{secret}").as_bytes());
            url = with_query(
                &url,
                &format!("timestamp={now_ms}&sign={}", escape_query(&signature)),
            );
        }
        let render = &mut sending.render;
        let mobiles: Vec<String> = self
            .at_mobiles
            .iter()
            .map(|mobile| render.value(mobile))
            .collect();
        let body = json!({
            "msgtype": "markdown",
            "markdown": {"title": render.cut(&self.title, TITLE), "text": render.fit(&self.message, MESSAGE)},
            "at": {"atMobiles": mobiles, "isAtAll": self.at_all},
        });
        let response = sending.deliver(&self.http, sending.post(url, &body)).await?;
        wechat::check_response(&response, &BUSY, sending.now_ms)
    }
}
