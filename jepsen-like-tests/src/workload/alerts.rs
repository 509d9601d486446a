//! A workload of alerts that keep firing and resolving, and a webhook that records their notifications.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_client::{Client, Series};
use quorate_mocks::{Incoming, Request, Response};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::now_ms;
use crate::checker::{AlertEvent, Notification};
use crate::report::say;
use crate::wait;

const RULES: &str = "groups: [{name: g, interval: 1s, rules: [{alert: Broken, expr: broken == 1}]}]";
/// How long a write and its notification may take. This is shorter than the lookback, so the rule still sees the
/// sample.
const LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);
const MAX_BODY_BYTES: usize = 1 << 20;

/// Every event that the workload has caused, with its notifications. An event is the firing or the resolving of an
/// alert.
type Events = Arc<Mutex<BTreeMap<AlertEvent, Vec<Notification>>>>;

/// The running workload of alerts. The webhook stops when this is dropped.
#[derive(Debug)]
pub struct Alerts {
    events: Events,
    stop: watch::Sender<bool>,
    causes: JoinSet<Result<()>>,
    _webhook: JoinSet<()>,
}

impl Alerts {
    /// Configures a rule and a receiver for the client's tenant, and makes `concurrent` alerts at a time fire and
    /// resolve. The webhook listens at `host`.
    pub async fn start(client: &Client, host: &str, concurrent: u64) -> Result<Alerts> {
        let listener = TcpListener::bind((host, 0)).await?;
        let config = format!(
            "route: {{receiver: nobody, routes: [{{matchers: [alertname=Broken], receiver: hook, group_by: [alert], \
             group_wait: 0s, group_interval: 1s}}]}}\n\
             receivers: [{{name: nobody}}, {{name: hook, webhook_configs: [{{url: 'http://{}/'}}]}}]",
            listener.local_addr()?
        );
        wait::until_async("the rules group", LIMIT, async || {
            client.set_notify_config(&config, HashMap::new()).await?;
            Ok(client.set_rules("rules.yml", RULES).await?)
        })
        .await?;
        let events = Events::default();
        let (stop, stopped) = watch::channel(false);
        let mut webhook = JoinSet::new();
        let mut causes = JoinSet::new();
        let noted = events.clone();
        webhook.spawn(quorate_mocks::serve(listener, move |incoming| {
            receive(incoming, noted.clone())
        }));
        for first in 0..concurrent {
            causes.spawn(cause(
                client.clone(),
                first,
                concurrent,
                events.clone(),
                stopped.clone(),
            ));
        }
        Ok(Alerts {
            events,
            stop,
            causes,
            _webhook: webhook,
        })
    }

    /// Stops causing new alerts, and waits until the current alerts have resolved.
    pub async fn stop(&mut self) -> Result<()> {
        self.stop.send_replace(true);
        while let Some(ended) = self.causes.join_next().await {
            ended??;
        }
        Ok(())
    }

    /// Every event that was caused, with its notifications so far.
    pub fn events(&self) -> BTreeMap<AlertEvent, Vec<Notification>> {
        self.events.lock().clone()
    }
}

/// Makes one alert after another fire and resolve. It waits for the notification of each change, because the next
/// change would replace a pending notification.
async fn cause(
    client: Client,
    first: u64,
    step: u64,
    events: Events,
    stopped: watch::Receiver<bool>,
) -> Result<()> {
    let mut alert = first;
    while !*stopped.borrow() {
        for is_firing in [true, false] {
            let event = AlertEvent { alert, is_firing };
            events.lock().entry(event).or_default();
            let series = Series::new("broken").label("alert", alert.to_string());
            let series = series.sample(now_ms(), f64::from(u8::from(is_firing)));
            let deadline = tokio::time::Instant::now() + LIMIT;
            while let Err(error) = client.write(vec![series.clone()]).await {
                ensure!(
                    tokio::time::Instant::now() < deadline,
                    "the sample for {event:?}: {error}"
                );
                tokio::time::sleep(POLL).await;
            }
            // A timeout is no error here, because the checker reports a missing notification.
            while tokio::time::Instant::now() < deadline
                && events.lock().get(&event).is_some_and(Vec::is_empty)
            {
                tokio::time::sleep(POLL).await;
            }
        }
        alert += step;
    }
    Ok(())
}

async fn receive(incoming: Incoming, events: Events) -> Response {
    // A read can fail because the connections of a killed node break. That is expected.
    let Some(request) = incoming.read().await else {
        return Response::hang_up();
    };
    match event_of(&request) {
        Ok(event) => {
            let id = request.header("idempotency-key").to_owned();
            let at_ms = now_ms();
            events
                .lock()
                .entry(event)
                .or_default()
                .push(Notification { id, at_ms });
            Response::ok()
        }
        Err(error) => {
            say(format_args!("the webhook can't read a notification: {error:#}"));
            Response::hang_up()
        }
    }
}

fn event_of(request: &Request) -> Result<AlertEvent> {
    let length = request.body.len();
    ensure!(length <= MAX_BODY_BYTES, "its body has {length} bytes");
    ensure!(
        !request.header("idempotency-key").is_empty(),
        "it has no Idempotency-Key"
    );
    let message: Value = serde_json::from_slice(&request.body)?;
    let alert = message["groupLabels"]["alert"]
        .as_str()
        .context("it has no label `alert`")?;
    Ok(AlertEvent {
        alert: alert.parse()?,
        is_firing: message["status"] == "firing",
    })
}
