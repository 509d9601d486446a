//! Webhooks, which get Alertmanager's JSON or a user-defined `payload`.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;

use super::json::JsonTemplate;
use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::Limit;

/// The limit for each text of a `payload`.
const PAYLOAD_TEXT: Limit = Limit::Bytes(8 << 20);

pub(super) struct Webhook {
    http: Arc<HttpConfig>,
    url: Secret,
    max_alerts: Option<usize>,
    timeout: Option<Duration>,
    payload: Option<JsonTemplate>,
}

impl Receiver for Webhook {
    const KIND: &'static str = "webhook";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &[];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let url = keys.templated_url("url");
        Webhook {
            http: keys.http_config(globals),
            url: keys.require(url, "url", ""),
            max_alerts: keys.count("max_alerts"),
            timeout: keys.duration("timeout"),
            payload: keys.json("payload"),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        if let Some(count) = self.max_alerts {
            sending.render.keep_first(count);
        }
        let url = sending.templated_url(&self.url).await?;
        let request = match &self.payload {
            Some(payload) => {
                let body = payload.render(&mut sending.render, PAYLOAD_TEXT);
                sending.post(url, &body)
            }
            None => {
                let route_labels = sending.render.route_labels();
                let body = sending.render.message().webhook(route_labels);
                sending.post(
                    url,
                    &body.with_acknowledge_url(sending.render.wanted_acknowledge_url()),
                )
            }
        };
        sending.deliver(&self.http, request).await.map(drop)
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }
}
