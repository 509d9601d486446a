//! Another Alertmanager, as the receiver of a route.

use std::sync::Arc;

use quorate_http_config::HttpConfig;

use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::message::AlertJson;

/// How long an alert keeps firing in the other Alertmanager without an update. This is long, because updates are sent
/// only once per `repeat_interval`.
const FIRES_FOR_MS: i64 = 24 * 3_600_000;

pub(super) struct Alertmanager {
    http: Arc<HttpConfig>,
    url: Secret,
}

impl Receiver for Alertmanager {
    const KIND: &'static str = "alertmanager";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &[];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let url = keys.secret_url("url");
        Alertmanager {
            http: keys.http_config(globals),
            url: keys.require(url, "url", ""),
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let url = join_url(&sending.secret_url(&self.url).await?, "api/v2/alerts");
        let message = sending.render.message();
        let ahead_ms = sending.now_ms.saturating_add(FIRES_FOR_MS);
        let alerts = message.alerts.iter().map(|alert| {
            AlertJson::new(
                alert,
                if message.is_resolved(alert) {
                    alert.ends_at_ms
                } else {
                    ahead_ms
                },
            )
        });
        let request = sending.post(url, &alerts.collect::<Vec<_>>());
        sending.deliver(&self.http, request).await.map(drop)
    }
}
