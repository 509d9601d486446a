//! Sends text messages through Twilio.

use std::sync::Arc;

use quorate_http_config::HttpConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Request, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Text};
use crate::text::{base64, escape_path};

const MESSAGE: Limit = Limit::Chars(1_600);

pub(super) struct Twilio {
    http: Arc<HttpConfig>,
    api_url: String,
    account_sid: String,
    auth_token: Secret,
    to: Text,
    from: Option<String>,
    messaging_service_sid: Option<String>,
    message: Text,
    drops_on_doubt: bool,
}

impl Receiver for Twilio {
    const KIND: &'static str = "twilio";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["auth_token"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let auth_token = keys.secret("auth_token");
        let from = keys.string("from");
        let messaging_service_sid = keys.string("messaging_service_sid");
        if from.is_none() && messaging_service_sid.is_none() {
            keys.error("missing from or messaging_service_sid");
        }
        Twilio {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| "https://api.twilio.com/".to_owned()),
            account_sid: keys.required_string("account_sid"),
            auth_token: keys.require(auth_token, "auth_token", ""),
            to: keys.required_template("to"),
            message: keys.template(
                "message",
                r#"{{ __askToAcknowledge }}{{ template "__subject" . }}"#,
            ),
            drops_on_doubt: keys.drops_on_doubt(),
            from,
            messaging_service_sid,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let path = format!(
            "2010-04-01/Accounts/{}/Messages.json",
            escape_path(&self.account_sid)
        );
        let login = format!("{}:{}", self.account_sid, sending.secret(&self.auth_token).await?);
        let to = sending.required(&self.to)?;
        let message = sending.render.fit(&self.message, MESSAGE);
        let mut fields = vec![("To", to.as_str())];
        fields.extend(self.from.as_deref().map(|from| ("From", from)));
        fields.extend(
            self.messaging_service_sid
                .as_deref()
                .map(|sid| ("MessagingServiceSid", sid)),
        );
        fields.push(("Body", &message));
        let request = Request::form(join_url(&self.api_url, &path), &fields);
        let request = request.header("Authorization", format!("Basic {}", base64(login.as_bytes())));
        sending.deliver(&self.http, request).await.map(drop)
    }

    fn drops_on_doubt(&self) -> bool {
        self.drops_on_doubt
    }
}
