//! Pushover's Message API.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Request, Sending, Verdict};
use crate::notify::render::{Limit, Text};
use crate::text::cut;

const API_URL: &str = "https://api.pushover.net/1/messages.json";
const TITLE: Limit = Limit::Chars(250);
const MESSAGE: Limit = Limit::Chars(1_024);
const MAX_URL_CHARS: usize = 512;
const URL_TITLE: Limit = Limit::Chars(100);

pub(super) struct Pushover {
    http: Arc<HttpConfig>,
    user_key: Secret,
    token: Secret,
    title: Text,
    message: Text,
    url: Text,
    url_title: Text,
    device: Text,
    sound: Text,
    priority: Text,
    retry: Duration,
    expire: Duration,
    ttl: Duration,
    html: bool,
    monospace: bool,
}

impl Receiver for Pushover {
    const KIND: &'static str = "pushover";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["token", "user_key"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let user_key = keys.templated_secret("user_key");
        let token = keys.templated_secret("token");
        let [html, monospace] = ["html", "monospace"].map(|name| keys.flag(name).unwrap_or_default());
        if html && monospace {
            keys.error("at most one of monospace & html must be configured");
        }
        Pushover {
            http: keys.http_config(globals),
            user_key: keys.require(user_key, "user_key", ""),
            token: keys.require(token, "token", ""),
            title: keys.template("title", r#"{{ template "pushover.default.title" . }}"#),
            message: keys.template("message", r#"{{ template "pushover.default.message" . }}"#),
            url: keys.template("url", r#"{{ template "pushover.default.url" . }}"#),
            url_title: keys.template("url_title", ""),
            device: keys.template("device", ""),
            sound: keys.template("sound", ""),
            priority: keys.template("priority", r#"{{ if eq .Status "firing" }}2{{ else }}0{{ end }}"#),
            retry: keys.duration("retry").unwrap_or(Duration::from_secs(60)),
            expire: keys.duration("expire").unwrap_or(Duration::from_secs(3_600)),
            ttl: keys.duration("ttl").unwrap_or_default(),
            html,
            monospace,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let token = sending.templated_secret(&self.token).await?;
        let user = sending.templated_secret(&self.user_key).await?;
        let render = &mut sending.render;
        let message = if self.html {
            render.fit_html(&self.message, MESSAGE)
        } else {
            render.cut(&self.message, MESSAGE)
        };
        // An empty message is replaced, because Pushover refuses it.
        let message = Some(message.trim()).filter(|message| !message.is_empty());
        let mut fields = vec![
            ("token", token),
            ("user", user),
            ("title", render.cut(&self.title, TITLE)),
            ("message", message.unwrap_or("(no details)").to_owned()),
            ("url", cut(&render.value(&self.url), MAX_URL_CHARS)),
            ("url_title", render.cut(&self.url_title, URL_TITLE)),
            ("priority", render.value(&self.priority)),
            ("retry", self.retry.as_secs().to_string()),
            ("expire", self.expire.as_secs().to_string()),
            ("device", render.value(&self.device)),
            ("sound", render.value(&self.sound)),
        ];
        let optional = [
            ("ttl", self.ttl.as_secs()),
            ("html", self.html.into()),
            ("monospace", self.monospace.into()),
        ];
        let given = optional.into_iter().filter(|(_, number)| *number > 0);
        fields.extend(given.map(|(name, number)| (name, number.to_string())));
        let fields: Vec<_> = fields
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        sending
            .deliver(&self.http, Request::form(API_URL, &fields))
            .await
            .map(drop)
    }
}
