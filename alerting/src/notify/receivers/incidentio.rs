//! An alert source of incident.io, which takes the JSON of a webhook.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Request, Sending, Verdict};

/// The largest body that incident.io accepts.
const MAX_BODY_BYTES: usize = 512 << 10;

pub(super) struct IncidentIo {
    http: Arc<HttpConfig>,
    url: Secret,
    token: Option<Secret>,
    max_alerts: Option<usize>,
    timeout: Option<Duration>,
}

impl Receiver for IncidentIo {
    const KIND: &'static str = "incidentio";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["alert_source_token"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let url = keys.secret_url("url");
        let token = keys.secret("alert_source_token");
        let own = keys.own_http_config();
        if own
            .as_ref()
            .is_some_and(|own| own.authorization.is_some() == token.is_some())
        {
            keys.error("give exactly one of alert_source_token and http_config.authorization");
        }
        keys.unused("metadata", "Alertmanager 0.34 has no such key");
        IncidentIo {
            http: own.map_or_else(|| keys.inherit("http_config", &globals.http_config), Arc::new),
            url: keys.require(url, "url", ""),
            max_alerts: keys.count("max_alerts"),
            timeout: keys.duration("timeout"),
            token,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        if let Some(count) = self.max_alerts {
            sending.render.keep_first(count);
        }
        let url = sending.secret_url(&self.url).await?;
        let mut request = request(sending, &url, usize::MAX);
        if request.body.len() > MAX_BODY_BYTES {
            // incident.io creates a single alert for the whole group, so sending the group's first alert is enough.
            // Alertmanager does the same.
            let what = format!("only the first alert was sent, to stay within {MAX_BODY_BYTES} bytes");
            sending.render.warn(what);
            request = self::request(sending, &url, 1);
        }
        if let Some(token) = &self.token {
            request = request.header(
                "Authorization",
                format!("Bearer {}", sending.secret(token).await?),
            );
        }
        sending.deliver(&self.http, request).await.map(drop)
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }
}

/// Builds a request that lists at most `max_listed` alerts. The status and the common labels still describe all alerts.
fn request(sending: &mut Sending<'_>, url: &str, max_listed: usize) -> Request {
    let route_labels = sending.render.route_labels();
    let body = sending.render.message().webhook(route_labels);
    sending.post(url, &body.with_version("1").listing(max_listed))
}
