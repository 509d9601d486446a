//! Delivers notifications to receivers, one attempt at a time. The caller decides when and how often to retry.

mod mail;
mod transport;

use std::collections::HashMap;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
pub use quorate_alerting::notify::Outcome;
use quorate_alerting::notify::{Integration, Notification, NotifyConfig, Verdict};
use quorate_outgoing::{Client, HttpConfig};

use crate::transport::{NodeTransport, block_in_place};

/// A notification with more alerts than this is rendered in `block_in_place`, so that it blocks no other task.
const MAX_INLINE_ALERTS: usize = 100;
/// The extra time that an attempt waits for a request after the request's own timeout. This lets the request return its
/// own timeout error, which names the server, or the status that it has already received.
const GRACE: Duration = Duration::from_millis(100);
/// The longest timeout. Longer timeouts are capped, because they make no practical difference and could overflow an
/// `Instant`.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// One attempt to deliver a notification.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// The configuration that the integration is a part of.
    pub config: &'a NotifyConfig,
    /// Where the notification goes.
    pub integration: &'a Integration,
    /// The notification to send.
    pub notification: &'a Notification,
    /// How long the attempt may take, unless the integration's own `timeout` is shorter.
    pub timeout: Duration,
    /// The current time in Unix milliseconds, for signatures.
    pub now_ms: i64,
}

/// Sends notifications by HTTP and SMTP. It reuses connections and tokens.
pub struct NetworkNotifier {
    /// The base folder of relative paths in configurations.
    folder: PathBuf,
    clients: Mutex<HashMap<HttpConfig, Client>>,
    tokens: Mutex<HashMap<String, String>>,
}

impl NetworkNotifier {
    /// Creates a notifier that resolves relative paths in configurations against `folder`.
    pub fn new(folder: PathBuf) -> NetworkNotifier {
        NetworkNotifier {
            folder,
            clients: Mutex::default(),
            tokens: Mutex::default(),
        }
    }

    /// Renders a notification and tries once to deliver it.
    pub async fn attempt(&self, attempt: Attempt<'_>) -> Outcome {
        let Attempt {
            config,
            integration,
            notification,
            now_ms,
            ..
        } = attempt;
        let timeout = integration
            .timeout()
            .unwrap_or(MAX_TIMEOUT)
            .min(attempt.timeout)
            .min(MAX_TIMEOUT);
        let transport = NodeTransport::new(self, timeout);
        let mut sending = pin!(config.send(integration, notification, now_ms, &transport));
        let is_large = notification.alerts.len() > MAX_INLINE_ALERTS;
        let sending = std::future::poll_fn(|context| {
            if is_large {
                block_in_place(|| sending.as_mut().poll(context))
            } else {
                sending.as_mut().poll(context)
            }
        });
        let outcome = tokio::time::timeout(timeout + GRACE, sending).await;
        outcome.unwrap_or_else(|_| Outcome {
            verdict: Verdict::Unknown(format!("no answer within {timeout:?}")),
            receipt: None,
            warning: None,
        })
    }
}
