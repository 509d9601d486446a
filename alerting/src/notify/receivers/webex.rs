//! A room of Webex.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Text};

const MESSAGE: Limit = Limit::Bytes(7_439);

pub(super) struct Webex {
    http: Arc<HttpConfig>,
    api_url: String,
    room_id: Text,
    message: Text,
}

impl Receiver for Webex {
    const KIND: &'static str = "webex";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &[];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let http = keys.http_config(globals);
        let has_token = http.bearer_token.is_some() || http.bearer_token_file.is_some();
        if !has_token && http.authorization.is_none() && http.oauth2.is_none() {
            keys.reject("missing http_config.authorization, with the token of the bot");
        }
        Webex {
            http,
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.webex_api_url.clone()),
            room_id: keys.required_template("room_id"),
            message: keys.template("message", r#"{{ template "webex.default.message" . }}"#),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let room = sending.required(&self.room_id)?;
        let body = json!({"roomId": room, "markdown": sending.render.cut(&self.message, MESSAGE)});
        sending
            .deliver(&self.http, sending.post(&self.api_url, &body))
            .await
            .map(drop)
    }
}
