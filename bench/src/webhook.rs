//! A webhook on loopback that records which alerts it was notified of and when.

use std::borrow::Cow;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use anyhow::{Context as _, Result};
use quorate_mocks::{Incoming, Response};
use serde::Deserialize;

use crate::measure::now_ms;

/// The notifications of one firing alert.
#[derive(Debug, Clone, Copy)]
pub struct Notified {
    /// When the first notification had fully arrived, in Unix milliseconds.
    pub first_ms: i64,
    /// The number of notifications.
    pub times: u32,
}

/// The notified alerts, keyed by the first number in their label `instance`.
pub type NotifiedAlerts = HashMap<u64, Notified>;

#[derive(Debug, Default)]
struct State {
    by_path: HashMap<String, NotifiedAlerts>,
    held_path: Option<String>,
    is_holding: bool,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    released: Condvar,
}

/// The webhook's server, which listens until the process ends.
#[derive(Debug)]
pub struct Webhook {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Deserialize)]
struct Notification<'b> {
    #[serde(borrow)]
    alerts: Vec<Alert<'b>>,
}

#[derive(Deserialize)]
struct Alert<'b> {
    status: &'b str,
    #[serde(borrow)]
    labels: AlertLabels<'b>,
}

#[derive(Deserialize)]
struct AlertLabels<'b> {
    #[serde(borrow)]
    instance: Cow<'b, str>,
}

impl Webhook {
    /// Listens on a free port.
    pub fn start() -> Webhook {
        let shared = Arc::<Shared>::default();
        let served = shared.clone();
        let address = quorate_mocks::listen(move |incoming| {
            if let Err(error) = served.receive(incoming) {
                eprintln!("the webhook: {error:#}");
            }
            Response::ok()
        });
        Webhook { address, shared }
    }

    /// The URL of a path, which begins with `/`.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Calls `look` with the alerts that have arrived at a path. No request is answered meanwhile.
    pub fn notified<T>(&self, path: &str, look: impl FnOnce(&NotifiedAlerts) -> T) -> T {
        look(self.shared.lock().by_path.entry(path.to_owned()).or_default())
    }

    /// Leaves the bodies of requests to this path unread, until [`Webhook::release`].
    pub fn hold(&self, path: &str) {
        self.shared.lock().held_path = Some(path.to_owned());
    }

    /// Whether a request has been held.
    pub fn is_holding(&self) -> bool {
        self.shared.lock().is_holding
    }

    /// Ends a `hold`, so that all requests are read and answered again.
    pub fn release(&self) {
        self.shared.lock().held_path = None;
        self.shared.released.notify_all();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn receive(&self, incoming: Incoming) -> Result<()> {
        let path = incoming.head.path().to_owned();
        let held = self.released.wait_while(self.lock(), |state| {
            let is_held = state.held_path.as_ref() == Some(&path);
            state.is_holding |= is_held;
            is_held
        });
        drop(held);
        // An incomplete request is ignored. It happens when the sending node is killed.
        let Some(request) = incoming.blocking_read() else {
            return Ok(());
        };
        let first_ms = now_ms();
        let notification: Notification<'_> = serde_json::from_slice(&request.body)?;
        let mut state = self.lock();
        let notified = state.by_path.entry(path).or_default();
        for alert in notification
            .alerts
            .iter()
            .filter(|alert| alert.status == "firing")
        {
            let number = instance_number(&alert.labels.instance)?;
            notified
                .entry(number)
                .or_insert(Notified { first_ms, times: 0 })
                .times += 1;
        }
        Ok(())
    }
}

/// The number by which the benchmarks know an alert: 17 for `host-17.example.net:9100`.
pub fn instance_number(instance: &str) -> Result<u64> {
    let mut parts = instance.split(|letter: char| !letter.is_ascii_digit());
    let number = parts.find_map(|digits| digits.parse().ok());
    number.with_context(|| format!("the instance {instance:?} has no number"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn firing_alerts_are_counted_by_path() {
        let webhook = Webhook::start();
        let alert = |status, instance| json!({"status": status, "labels": {"instance": instance}});
        let body = json!({"alerts": [alert("firing", "host-07:9100"), alert("resolved", "host-08:9100")]});
        for path in ["/a", "/b", "/a"] {
            ureq::post(webhook.url(path)).send(body.to_string()).unwrap();
        }
        let times = |path| webhook.notified(path, |all| (all.len(), all.get(&7).map(|one| one.times)));
        assert_eq!([times("/a"), times("/b")], [(1, Some(2)), (1, Some(1))]);
    }
}
