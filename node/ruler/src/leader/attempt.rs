//! One attempt to deliver a notification, while this node is sure to lead.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_alerting::notify::{Notification, NotifyConfig, Verdict};
use quorate_notifier::Outcome;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::Lead;
use super::outbox::Ticket;
use crate::Ruler;
use crate::ask::Ask;
use crate::send::once;

/// An attempt goes on for so long after the lead was last confirmed. A new leader waits at most as long for the old one.
pub(super) const LEASE: Duration = Duration::from_secs(10);
/// How long it may take to find out whether this node still leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// Without a `timeout`, an attempt may take `group_interval`, as in Alertmanager, but within these bounds.
const ATTEMPT: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));

/// The right to send a notification from this node.
pub(super) struct Turn {
    watch: Arc<Ruler>,
    /// Tenant and id.
    key: (Arc<str>, String),
}

impl Turn {
    /// `None`: the notification is on its way already, even if this node has begun anew since.
    pub(super) fn take(watch: &Arc<Ruler>, tenant: &Arc<str>, id: &str) -> Option<Turn> {
        let key = (tenant.clone(), id.to_owned());
        let is_free = watch.sending.lock().insert(key.clone());
        watch.metrics.sending.inc_by(is_free.into());
        is_free.then(|| Turn {
            watch: watch.clone(),
            key,
        })
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.watch.sending.lock().remove(&self.key);
        self.watch.metrics.sending.dec();
    }
}

/// An attempt that is about to begin.
pub(super) struct Sending {
    pub(super) turn: Turn,
    pub(super) ticket: Ticket,
    pub(super) threads: [Arc<Semaphore>; 2],
    pub(super) config: Arc<NotifyConfig>,
    pub(super) notification: Notification,
}

/// What came of an attempt, for the tenant's worker.
pub(super) struct Attempted {
    pub(super) ticket: Ticket,
    /// `None`: nothing was sent, since the lead wasn't confirmed.
    pub(super) outcome: Option<Outcome>,
    /// Is told when the outcome is committed.
    pub(super) noted: oneshot::Sender<()>,
}

/// Begins attempts. The lead is confirmed after their turns were taken, so that a new leader which has found this node
/// quiet is never wrong.
pub(super) fn begin_all(
    lead: &Arc<Lead>,
    attempts: Vec<Sending>,
    results: &mpsc::UnboundedSender<Attempted>,
) {
    let confirming = lead.clone();
    let confirmed = async move { confirm(&confirming).await }.shared();
    for sending in attempts {
        let (lead, confirmed, results) = (lead.clone(), confirmed.clone(), results.clone());
        tokio::spawn(async move {
            let outcome = match confirmed.await {
                Some(at) => sending.attempt(&lead, at).await,
                None => None,
            };
            sending.report(outcome, &results).await;
        });
    }
}

/// A moment at which this node is sure to have led.
async fn confirm(lead: &Lead) -> Option<Instant> {
    let asked = Instant::now();
    let is_current = lead.log.catch_up(CONFIRM_TIMEOUT).await.is_ok();
    (is_current && lead.log.lead_term() == Some(lead.term)).then_some(asked)
}

/// Renews the lease for as long as that works.
async fn lease_ends(lead: &Lead, mut confirmed: Instant) {
    loop {
        sleep_until(confirmed + LEASE / 2).await;
        match timeout_at(confirmed + LEASE, confirm(lead)).await {
            Ok(Some(at)) => confirmed = at,
            _ if Instant::now() >= confirmed + LEASE => return,
            _ => sleep(CONFIRM_TIMEOUT.min(confirmed + LEASE - Instant::now())).await,
        }
    }
}

/// Holds the permits while `work` computes, but not while it waits.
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
    async fn attempt(&self, lead: &Lead, confirmed: Instant) -> Option<Outcome> {
        let (receiver, place) = &self.ticket.place;
        let integration = self.config.receivers.get(&**receiver)?.get(*place as usize)?;
        let interval_ms = self.config.routes.get(self.notification.route)?.group_interval_ms;
        let usual = Duration::from_millis(interval_ms.unsigned_abs()).clamp(ATTEMPT.0, ATTEMPT.1);
        let timeout = integration.timeout().unwrap_or(usual);
        let attempt = once(
            &lead.watch,
            &self.config,
            integration,
            &self.notification,
            timeout,
        );
        tokio::select! {
            biased;
            () = lease_ends(lead, confirmed) => Some(Outcome {
                verdict: Verdict::Unknown("the node lost the lead before the receiver answered".to_owned()),
                receipt: None,
                warning: None,
            }),
            outcome = with_permits(&self.threads, attempt) => Some(outcome),
        }
    }

    /// Tells the worker or, if that has ended, whoever leads now. The turn is held until then.
    async fn report(self, outcome: Option<Outcome>, results: &mpsc::UnboundedSender<Attempted>) {
        let Sending { turn, ticket, .. } = self;
        let is_delivered = outcome
            .as_ref()
            .is_some_and(|outcome| outcome.verdict == Verdict::Delivered);
        let delivered = Ask::Outcome {
            tenant: turn.key.0.to_string(),
            intent: ticket.id.clone(),
            attempts: ticket.attempts + 1,
            failure: None,
        };
        let (noted, committed) = oneshot::channel();
        // If the worker has ended, `noted` is dropped.
        let _ = results.send(Attempted {
            ticket,
            outcome,
            noted,
        });
        // What has failed, the next leader finds open, and sends.
        if committed.await.is_err() && is_delivered {
            turn.watch.report(delivered).await;
        }
    }
}
