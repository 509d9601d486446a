//! Posts the queue of one Alertmanager, batch by batch.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_backoff::Backoff;
use quorate_runtime::Clock;
use quorate_scrape_discovery::AlertmanagerSet;
use quorate_series::show_time_ms;
use tokio::sync::Notify;

use crate::Shared;
use crate::alert::Alert;
use crate::queue::{Batch, MAX_BATCH_ALERTS, Queue};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));
/// How long after a drop the dropped alerts are still reported as a problem.
const DROP_SHOWN_MS: i64 = 15 * 60_000;
const FULL: &str = "its queue was full; it holds twice alerting.max_alerts, and 512 MiB";
const REDIRECTED: &str =
    "the server listed its alerts and took none, as after a redirect; check `scheme` and `path_prefix`";
const EXPIRED: &str = "they couldn't be sent before their end";

/// One Alertmanager of a tenant.
pub(crate) struct Sender {
    pub url: String,
    tenant: Arc<str>,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    has_alerts: Notify,
}

/// The counts of the alerts that a sender has handled.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Counts {
    pub queued: u64,
    pub sent: u64,
    /// The alerts in failed requests, counted for each attempt.
    pub failed: u64,
    pub dropped: u64,
}

struct State {
    queue: Queue,
    counts: Counts,
    /// Why the last request failed, if it did.
    error: Option<String>,
    /// The time and the reason of the last drop.
    last_drop: Option<(i64, String)>,
}

struct PostError {
    why: String,
    /// Whether the same request may succeed later.
    is_retryable: bool,
}

impl Sender {
    pub(crate) fn new(tenant: Arc<str>, url: String, shared: &Shared) -> Sender {
        let state = State {
            queue: Queue::new(shared.max_waiting),
            counts: Counts::default(),
            error: None,
            last_drop: None,
        };
        Sender {
            url,
            tenant,
            clock: shared.clock.clone(),
            state: Mutex::new(state),
            has_alerts: Notify::new(),
        }
    }

    pub(crate) fn push(&self, alerts: &[Arc<Alert>]) {
        // Alerts are queued in chunks, so that the lock is never held for long.
        for part in alerts.chunks(MAX_BATCH_ALERTS) {
            let mut state = self.state.lock();
            let dropped = part.iter().map(|alert| state.queue.push(alert.clone())).sum();
            self.note_dropped(&mut state, dropped, FULL);
            self.has_alerts.notify_one();
        }
    }

    /// Clears the queue, because the new leader sends from now on and may have newer states.
    pub(crate) fn lead_ended(&self) {
        let mut state = self.state.lock();
        state.queue.clear();
        state.error = None;
    }

    pub(crate) fn counts(&self) -> Counts {
        let state = self.state.lock();
        Counts {
            queued: state.queue.len() as u64,
            ..state.counts
        }
    }

    pub(crate) fn problems(&self, now_ms: i64) -> Vec<String> {
        let state = self.state.lock();
        let url = &self.url;
        let error = state
            .error
            .iter()
            .map(|error| format!("{url}: the last request failed: {error}"));
        let recent = state
            .last_drop
            .iter()
            .filter(|(time_ms, _)| now_ms - time_ms < DROP_SHOWN_MS);
        let drops = recent.map(|(time_ms, why)| {
            let count = state.counts.dropped;
            let time = show_time_ms(*time_ms);
            format!("{url}: alerts were dropped, {count} so far and the last at {time}: {why}")
        });
        error.chain(drops).collect()
    }

    pub(crate) async fn run(self: Arc<Self>, set: Arc<AlertmanagerSet>) {
        let mut retries = BACKOFF.retries();
        loop {
            let batch = self.next_batch().await;
            let outcome = self.post(&set, &batch).await;
            let is_retried = outcome.as_ref().is_err_and(|failure| failure.is_retryable);
            self.note(batch, outcome);
            if is_retried {
                tokio::time::sleep(retries.next_pause()).await;
            } else {
                retries.reset();
            }
        }
    }

    async fn next_batch(&self) -> Batch {
        loop {
            {
                let mut state = self.state.lock();
                let batch = state.queue.take_batch(self.clock.now_ms());
                self.note_dropped(&mut state, batch.expired, EXPIRED);
                if !batch.alerts.is_empty() {
                    return batch;
                }
            }
            self.has_alerts.notified().await;
        }
    }

    async fn post(&self, set: &AlertmanagerSet, batch: &Batch) -> Result<(), PostError> {
        let alerts: Vec<&Alert> = batch.alerts.iter().map(Arc::as_ref).collect();
        let body = serde_json::to_vec(&alerts).map_err(|error| PostError {
            why: error.to_string(),
            is_retryable: false,
        })?;
        let response = set.post(&self.url, body.into()).await;
        let response = response.map_err(|error| PostError {
            why: error.to_string(),
            is_retryable: true,
        })?;
        let status = response.status;
        if !status.is_success() {
            // The error doesn't include the body, because a user who sees the error may have no access to that server.
            return Err(PostError {
                why: format!("server returned HTTP status {status}"),
                is_retryable: status.is_server_error() || matches!(status.as_u16(), 408 | 429),
            });
        }
        // A 301 or 302 redirect, such as from http to https, turns the request into a GET. That succeeds with a list of
        // alerts but stores nothing, so it is reported as an error.
        if response.body.starts_with(b"[") {
            return Err(PostError {
                why: REDIRECTED.into(),
                is_retryable: false,
            });
        }
        Ok(())
    }

    fn note(&self, batch: Batch, outcome: Result<(), PostError>) {
        let mut state = self.state.lock();
        let count = batch.alerts.len() as u64;
        let tenant = &*self.tenant;
        let alertmanager = &self.url;
        let Err(PostError { why, is_retryable }) = outcome else {
            state.counts.sent += count;
            if state.error.take().is_some() {
                tracing::info!(tenant, alertmanager, "an Alertmanager takes alerts again");
            }
            return;
        };
        state.counts.failed += count;
        if state.error.is_none() {
            tracing::warn!(
                tenant,
                alertmanager,
                error = why,
                "can't send alerts to an Alertmanager"
            );
        }
        if is_retryable {
            let dropped = state.queue.put_back(batch);
            self.note_dropped(&mut state, dropped, FULL);
        } else {
            self.note_dropped(&mut state, count, &why);
        }
        state.error = Some(why);
    }

    fn note_dropped(&self, state: &mut State, count: u64, why: &str) {
        if count == 0 {
            return;
        }
        let now_ms = self.clock.now_ms();
        let before = state.last_drop.replace((now_ms, why.to_owned()));
        if before.is_none_or(|(time_ms, _)| now_ms - time_ms >= DROP_SHOWN_MS) {
            let tenant = &*self.tenant;
            let alertmanager = &self.url;
            tracing::warn!(
                tenant,
                alertmanager,
                why,
                "alerts for an Alertmanager are dropped"
            );
        }
        state.counts.dropped += count;
    }
}
