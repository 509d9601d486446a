//! Sends notifications, again and again until they arrive or somebody decides anew.

use std::sync::Arc;
use std::time::Duration;

use quorate_alerting::notify::{
    Alert, Context, Fate, Integration, Intent, Notification, Notifications, NotifyConfig, Verdict,
};
use quorate_api::{ApiError, Tested};
use quorate_notifier::Attempt;
use quorate_proto::ErrorCode;
use quorate_series::Labels;
use tokio::time::Instant;

use crate::Watch;
use crate::ask::Ask;
use crate::ground::Log;

/// After this, an attempt is given up. A new leader waits at most as long for the old one.
pub(crate) const LONGEST_ATTEMPT: Duration = Duration::from_secs(10);
/// First and longest wait between two attempts.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// `Retry-After` is obeyed up to this: a wrong header must not keep people from being told for hours.
const LONGEST_REST: Duration = Duration::from_secs(600);
/// How long after its end a notification may still be said to have arrived.
const REPORT_MS: i64 = 60_000;
/// How long it may take to find out whether this node still leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// An id for a notification.
pub(crate) fn new_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// The right to send a notification from this node.
pub(crate) struct Turn {
    watch: Arc<Watch>,
    /// Tenant and id.
    key: (String, String),
}

impl Turn {
    /// `None`: the notification is on its way already, even if this node has begun anew since.
    pub(crate) fn take(watch: &Arc<Watch>, key: (String, String)) -> Option<Turn> {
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

/// A notification on its way.
pub(crate) struct Sending {
    pub(crate) turn: Turn,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) term: u64,
    pub(crate) intent: Intent,
    pub(crate) config: Arc<NotifyConfig>,
    /// `None`: the configuration has changed, and has none in this place.
    pub(crate) integration: Option<Integration>,
}

impl Sending {
    pub(crate) async fn run(self) {
        let watch = &self.turn.watch;
        let Some(integration) = &self.integration else {
            return self
                .report(0, Some((Fate::Failed, "its integration is gone".to_owned())))
                .await;
        };
        let (receiver, kind) = (&self.intent.group.receiver, integration.kind());
        let place = (self.turn.key.0.clone(), receiver.clone(), self.intent.integration);
        let (mut attempts, mut backoff) = (0, Duration::ZERO);
        let (mut fate, mut why) = (Fate::Failed, "the receiver asked for a pause".to_owned());
        loop {
            let rest = watch
                .resting
                .lock()
                .get(&place)
                .map(|until| *until - Instant::now());
            let wait = backoff.max(rest.unwrap_or_default());
            if !wait.is_zero() {
                let wait_ms = i64::try_from(wait.as_millis()).unwrap_or_default();
                if watch.clock.now_ms() + wait_ms >= self.intent.expires_at_ms {
                    return self
                        .report(attempts, Some((fate, format!("{why}; {attempts} tries"))))
                        .await;
                }
                // A new leader waits until this node has let go.
                if tokio::time::timeout(wait, self.log.changed(Some(self.term)))
                    .await
                    .is_ok()
                {
                    return;
                }
            }
            let latest = Instant::now() + LONGEST_ATTEMPT;
            // Who was deposed finds out here, and leaves it to the new leader.
            if self.log.catch_up(CONFIRM_TIMEOUT).await.is_err() || self.log.lead_term() != Some(self.term) {
                return;
            }
            attempts += 1;
            let Ok(mut notification) = serde_json::from_str::<Notification>(&self.intent.texts) else {
                return self.report(0, Some((fate, "it can't be read".to_owned()))).await;
            };
            notification.id.clone_from(&self.turn.key.1);
            let attempt = once(watch, &self.config, integration, &notification);
            let verdict = tokio::time::timeout_at(latest, attempt).await;
            let verdict =
                verdict.unwrap_or_else(|_| Verdict::Unknown(format!("no answer within {LONGEST_ATTEMPT:?}")));
            watch.metrics.attempt(kind, verdict == Verdict::Delivered);
            why = match verdict {
                Verdict::Delivered => return self.report(attempts, None).await,
                Verdict::Never(why) => return self.report(attempts, Some((fate, why))).await,
                Verdict::Later(why) => why,
                Verdict::RetryAfter(why, rest) => {
                    let (mut resting, now) = (watch.resting.lock(), Instant::now());
                    resting.retain(|_, until| *until > now);
                    resting.insert(place.clone(), now + rest.min(LONGEST_REST));
                    why
                }
                Verdict::Unknown(why) => {
                    fate = Fate::Unknown;
                    why
                }
            };
            tracing::warn!(receiver, kind, attempts, why, "a notification waits");
            backoff = (backoff * 2).clamp(BACKOFF.0, BACKOFF.1);
        }
    }

    /// Tells whoever leads now.
    async fn report(&self, attempts: u32, failure: Option<(Fate, String)>) {
        let watch = &self.turn.watch;
        let (tenant, intent) = self.turn.key.clone();
        let ask = Ask::Outcome {
            tenant,
            intent,
            attempts,
            failure,
        };
        while watch.clock.now_ms() < self.intent.expires_at_ms + REPORT_MS {
            match watch.call(ask.clone()).await {
                Ok(_) => return,
                Err(error) => tracing::warn!(%error, "the outcome of a notification isn't noted yet"),
            }
            tokio::time::sleep(BACKOFF.0).await;
        }
    }
}

/// Sends a harmless notification to each integration of a receiver.
pub(crate) async fn test(
    watch: &Watch,
    config: &NotifyConfig,
    receiver: &str,
) -> Result<Vec<Tested>, ApiError> {
    let Some(integrations) = config.receivers.get(receiver) else {
        let known: Vec<&str> = config.receivers.keys().map(String::as_str).collect();
        let what = format!(
            "there is no receiver {receiver:?}; there are {}",
            known.join(", ")
        );
        return Err(ApiError::new(ErrorCode::NotFound, what));
    };
    let now_ms = watch.clock.now_ms();
    let labels = Labels::from_pairs([("alertname", "QuorateTest"), ("severity", "none")]);
    let alert = Alert {
        labels: labels.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?,
        annotations: Arc::new(
            [(
                "summary".to_owned(),
                "This is a test. Nothing is wrong.".to_owned(),
            )]
            .into(),
        ),
        starts_at_ms: now_ms,
        ends_at_ms: 0,
        updated_at_ms: now_ms,
        generator_url: watch.options.external_url.clone(),
    };
    let context: Context<'_> = watch.context(config, now_ms);
    let mut tested = Vec::new();
    for integration in integrations {
        let notification = Notifications::single(new_id(), receiver, alert.clone(), context);
        let error = match once(watch, config, integration, &notification).await {
            Verdict::Delivered => None,
            Verdict::Later(why)
            | Verdict::RetryAfter(why, _)
            | Verdict::Unknown(why)
            | Verdict::Never(why) => Some(why),
        };
        tested.push(Tested {
            integration: integration.kind().to_owned(),
            error,
        });
    }
    Ok(tested)
}

/// One attempt.
pub(crate) async fn once(
    watch: &Watch,
    config: &NotifyConfig,
    integration: &Integration,
    notification: &Notification,
) -> Verdict {
    let attempt = Attempt {
        config,
        integration,
        notification,
        timeout: LONGEST_ATTEMPT,
        now_ms: watch.clock.now_ms(),
    };
    watch.post.attempt(attempt).await.verdict
}
