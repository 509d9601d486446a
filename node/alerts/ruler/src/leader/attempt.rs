//! One attempt to deliver a notification, made only while this node is confirmed to be the leader.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_alerting::notify::{Notification, NotifyConfig, Verdict};
use quorate_notifier::Outcome;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use super::Leadership;
use super::outbox::{AttemptResult, QueuedNotification};
use crate::Ruler;
use crate::group::LEASE;
use crate::message::Message;
use crate::send::once;

/// How long it may take to find out whether this node still leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// The lower and upper bound of an attempt's default timeout. If the integration has no `timeout`, the route's
/// `group_interval` is used, as in Alertmanager, and is clamped to these bounds.
const ATTEMPT: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));

/// A guard that marks a notification as being sent by this node, so that it isn't sent twice at once.
pub(super) struct SendGuard {
    ruler: Arc<Ruler>,
    /// The tenant, and the id of the notification.
    key: (Arc<str>, String),
}

impl SendGuard {
    /// Takes the guard, or returns `None` if this node is already sending the notification. That earlier attempt may
    /// have begun before the tenant's worker restarted.
    pub(super) fn take(ruler: &Arc<Ruler>, tenant: &Arc<str>, id: &str) -> Option<SendGuard> {
        let key = (tenant.clone(), id.to_owned());
        let is_free = ruler.sending.lock().insert(key.clone());
        ruler.metrics.sending.inc_by(is_free.into());
        is_free.then(|| SendGuard {
            ruler: ruler.clone(),
            key,
        })
    }
}

impl Drop for SendGuard {
    fn drop(&mut self) {
        self.ruler.sending.lock().remove(&self.key);
        self.ruler.metrics.sending.dec();
    }
}

/// An attempt that is about to begin.
pub(super) struct Sending {
    pub(super) turn: SendGuard,
    pub(super) ticket: QueuedNotification,
    pub(super) threads: [Arc<Semaphore>; 2],
    pub(super) config: Arc<NotifyConfig>,
    pub(super) notification: Notification,
    /// Cancelled when an acknowledgement or an override makes the notification unnecessary. For an escalation, it is
    /// also cancelled when the worker ends, because after that no acknowledgement could cancel it.
    pub(super) needless: CancellationToken,
}

/// Starts the attempts. Their guards are taken before the leadership is confirmed, which prevents a race with a new
/// leader that asks whether this node is sending. If the new leader sees a guard, it waits. If it sees none, any later
/// confirmation of this node's leadership fails.
pub(super) fn begin_all(
    leadership: &Arc<Leadership>,
    attempts: Vec<Sending>,
    results: &mpsc::UnboundedSender<AttemptResult>,
) {
    let confirming = leadership.clone();
    let confirmed = async move { confirm(&confirming).await }.shared();
    for sending in attempts {
        let leadership = leadership.clone();
        let confirmed = confirmed.clone();
        let results = results.clone();
        tokio::spawn(async move {
            let outcome = match confirmed.await {
                Some(at) => sending.attempt(&leadership, at).await,
                None => None,
            };
            sending.report(outcome, &results).await;
        });
    }
}

/// Confirms the leadership, and returns a moment at which this node was certainly the leader. Returns `None` if the
/// leadership can't be confirmed.
async fn confirm(leadership: &Leadership) -> Option<Instant> {
    let began = Instant::now();
    let is_current = leadership.log.catch_up(CONFIRM_TIMEOUT).await.is_ok();
    (is_current && leadership.log.lead_term() == Some(leadership.term)).then_some(began)
}

/// Keeps renewing the lease by confirming the leadership. Returns when `LEASE` has passed without a confirmation.
async fn lease_ends(leadership: &Leadership, mut confirmed: Instant) {
    loop {
        sleep_until(confirmed + LEASE / 2).await;
        match timeout_at(confirmed + LEASE, confirm(leadership)).await {
            Ok(Some(at)) => confirmed = at,
            _ if Instant::now() >= confirmed + LEASE => return,
            _ => sleep(CONFIRM_TIMEOUT.min(confirmed + LEASE - Instant::now())).await,
        }
    }
}

/// Runs `work`. Holds a permit of each semaphore while `work` is being polled, and releases them while it waits.
async fn with_permits<T>([first, second]: &[Arc<Semaphore>; 2], work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    loop {
        let permits = (first.acquire().await, second.acquire().await);
        if let Poll::Ready(done) = futures_util::poll!(work.as_mut()) {
            return done;
        }
        drop(permits);
        futures_util::pending!();
    }
}

impl Sending {
    async fn attempt(&self, leadership: &Leadership, confirmed: Instant) -> Option<Outcome> {
        let (receiver, position) = &self.ticket.integration_id;
        let integration = self.config.integrations(receiver).get(*position as usize)?;
        let interval_ms = self.config.routes.get(self.notification.route)?.group_interval_ms;
        let usual = Duration::from_millis(interval_ms.unsigned_abs()).clamp(ATTEMPT.0, ATTEMPT.1);
        let timeout = integration.timeout().unwrap_or(usual);
        let attempt = async {
            let ruler = &leadership.ruler;
            let tenant = &self.turn.key.0;
            let diagnosed = ruler
                .diagnoses
                .fill_in(tenant, &self.notification, &ruler.metrics)
                .await;
            let notification = diagnosed.as_ref().unwrap_or(&self.notification);
            // Check for a cancellation here, because somebody may have acknowledged the alert while the leadership was
            // being confirmed or the diagnosis was computed.
            if self.needless.is_cancelled() {
                return None;
            }
            Some(once(ruler, &self.config, integration, notification, timeout).await)
        };
        tokio::select! {
            biased;
            () = lease_ends(leadership, confirmed) => Some(Outcome {
                verdict: Verdict::Unknown("the node lost the leadership before the receiver answered".to_owned()),
                receipt: None,
                warning: None,
            }),
            outcome = with_permits(&self.threads, attempt) => outcome,
        }
    }

    /// Reports the outcome to the worker. If the worker ends before it has committed the outcome, a successful delivery
    /// is reported to the current leader instead. The guard is held until the report is complete.
    async fn report(self, outcome: Option<Outcome>, results: &mpsc::UnboundedSender<AttemptResult>) {
        let Sending { turn, ticket, .. } = self;
        let is_delivered = outcome
            .as_ref()
            .is_some_and(|outcome| outcome.verdict == Verdict::Delivered);
        let delivered = Message::Outcome {
            tenant: turn.key.0.to_string(),
            intent: ticket.id.clone(),
            attempts: ticket.attempts + 1,
            failure: None,
        };
        let (noted, committed) = oneshot::channel();
        // If the worker has ended, the send fails and `noted` is dropped. That makes `committed` fail below.
        let _ = results.send(AttemptResult {
            ticket,
            outcome,
            noted,
        });
        // A failure needs no report: the next leader finds the notification still stored as unsent, and sends it.
        if committed.await.is_err() && is_delivered {
            turn.ruler.report(delivered).await;
        }
    }
}
