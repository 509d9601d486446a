//! Sends messages to a WeCom group through its robot.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict, wechat};
use crate::notify::render::{Limit, Text};

const MESSAGE: Limit = Limit::Bytes(4_096);
/// The error codes for a busy system and for too many messages in a minute.
const BUSY: [i64; 3] = [-1, 45_009, 45_033];

pub(super) struct WeComRobot {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    message: Text,
}

impl Receiver for WeComRobot {
    const KIND: &'static str = "wecom_robot";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        WeComRobot {
            http: keys.http_config(globals),
            webhook_url: keys.webhook_url(),
            message: keys.template("message", r#"{{ template "__chat_markdown" . }}"#),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let url = sending.secret_url(&self.webhook_url).await?;
        let body = json!({"msgtype": "markdown", "markdown": {"content": sending.render.fit(&self.message, MESSAGE)}});
        let response = sending.deliver(&self.http, sending.post(url, &body)).await?;
        wechat::check_response(&response, &BUSY, sending.now_ms)
    }
}
