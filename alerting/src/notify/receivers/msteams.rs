//! A connector of Microsoft Teams, which takes message cards.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::exchange::ServiceResponse;
use crate::notify::render::{Limit, Text};

/// The maximum size of a request's body. Teams refuses a message of more than 28 KB.
const MAX_BODY_BYTES: usize = 28_000;
pub(super) const TITLE: Limit = Limit::JsonBytes(4_000);

pub(super) struct Teams {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    title: Text,
    summary: Text,
    text: Text,
}

impl Receiver for Teams {
    const KIND: &'static str = "msteams";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        Teams {
            http: keys.http_config(globals),
            webhook_url: keys.webhook_url(),
            title: keys.template("title", r#"{{ template "msteams.default.title" . }}"#),
            summary: keys.template("summary", r#"{{ template "msteams.default.summary" . }}"#),
            text: keys.template("text", r#"{{ template "msteams.default.text" . }}"#),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let title = sending.render.cut(&self.title, TITLE);
        let summary = sending.render.cut(&self.summary, TITLE);
        let color = sending.by_status("8C1A1A", "2DC72D");
        let card = |text: &str| {
            json!({
                "@context": "http://schema.org/extensions",
                "type": "MessageCard",
                "title": title,
                "summary": summary,
                "text": text,
                "themeColor": color,
            })
        };
        post_card(sending, &self.http, &self.webhook_url, &self.text, card).await
    }
}

/// Posts a card. Its text is shortened to the space that the rest of the card leaves.
pub(super) async fn post_card(
    sending: &mut Sending<'_>,
    http: &HttpConfig,
    url: &Secret,
    text: &Text,
    card: impl Fn(&str) -> Json,
) -> Result<(), Verdict> {
    let url = sending.secret_url(url).await?;
    let room = MAX_BODY_BYTES.saturating_sub(card("").to_string().len());
    let body = card(&sending.render.fit(text, Limit::JsonBytes(room)));
    let response = sending.deliver(http, sending.post(url, &body)).await?;
    // If Teams refuses the message, the connector still responds with 200, and names the real status in its body.
    let inner = response.body.split_once("endpoint returned HTTP error ");
    match inner.and_then(|(_, rest)| rest.get(..3)?.parse().ok()) {
        Some(status) => ServiceResponse { status, ..response }
            .accepted(sending.now_ms)
            .map(drop),
        None if response.body.starts_with("Webhook message delivery failed") => {
            Err(response.later(sending.now_ms))
        }
        None => Ok(()),
    }
}
