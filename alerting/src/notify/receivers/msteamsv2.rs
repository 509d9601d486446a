//! A workflow of Microsoft Teams, which takes adaptive cards.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::keys::Secret;
use super::msteams::{TITLE, post_card};
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::Text;

pub(super) struct TeamsV2 {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    title: Text,
    text: Text,
}

impl Receiver for TeamsV2 {
    const KIND: &'static str = "msteamsv2";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let mut http = keys.http_config(globals);
        // Inherit the proxy of `global` even if the integration has an `http_config` of its own. Alertmanager does that
        // for this kind of receiver only.
        if let Ok(global) = &globals.http_config
            && let Some(proxy) = &global.proxy_url
            && http.proxy_url.is_none()
            && http.proxy_from_environment != Some(true)
        {
            Arc::make_mut(&mut http).proxy_url = Some(proxy.clone());
        }
        TeamsV2 {
            http,
            webhook_url: keys.webhook_url(),
            title: keys.template("title", r#"{{ template "msteamsv2.default.title" . }}"#),
            text: keys.template("text", r#"{{ template "msteamsv2.default.text" . }}"#),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let title = json!({
            "type": "TextBlock",
            "text": sending.render.cut(&self.title, TITLE),
            "weight": "Bolder",
            "size": "Medium",
            "wrap": true,
            "style": "heading",
            "color": sending.by_status("Attention", "Good"),
        });
        let card = |text: &str| {
            let content = json!({
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.2",
                "body": [title, {"type": "TextBlock", "text": text, "wrap": true}],
                "msteams": {"width": "full"},
            });
            let kind = "application/vnd.microsoft.card.adaptive";
            json!({"type": "message", "attachments": [{"contentType": kind, "contentUrl": null, "content": content}]})
        };
        post_card(sending, &self.http, &self.webhook_url, &self.text, card).await
    }
}
