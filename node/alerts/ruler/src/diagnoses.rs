//! Fills in the annotation `diagnosis: auto` just before a notification is sent.
//!
//! Like a rendered template, the text exists only for the attempt to deliver. It is neither stored nor replicated.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use quorate_alerting::notify::{Alert, Notification};
use quorate_api::Caller;
use quorate_ruler_api::AlertDiagnoser;
use quorate_series::Labels;
use tokio::time::{Instant, timeout_at};

use crate::metrics::RulerMetrics;

/// The annotation and the value with which a rule asks for a diagnosis.
const ANNOTATION: &str = "diagnosis";
const AUTO: &str = "auto";
/// The longest time that a notification waits for its diagnosis.
const MAX_WAIT: Duration = Duration::from_secs(3);
/// How long a diagnosis is kept. During that time it is reused for retries and other integrations, and it counts
/// against the limits below.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// The maximum number of diagnoses for one tenant within `KEPT_FOR`.
const MAX_OF_TENANT: usize = 6;
/// The maximum number of diagnoses for alerts of one name within `KEPT_FOR`. This keeps an alert storm of one rule from
/// using up the tenant's whole limit.
const MAX_OF_NAME: usize = 2;

/// The text of a diagnosis, or `None` if it failed.
type Text = Shared<BoxFuture<'static, Option<Arc<str>>>>;

struct Recent {
    began: Instant,
    alert: Labels,
    text: Text,
}

/// The diagnoses of the last minute.
#[derive(Default)]
pub(crate) struct Diagnoses {
    diagnoser: Mutex<Option<Weak<dyn AlertDiagnoser>>>,
    by_tenant: Mutex<HashMap<Arc<str>, Vec<Recent>>>,
}

fn asks(alert: &Alert) -> bool {
    alert
        .annotations
        .get(ANNOTATION)
        .is_some_and(|value| value == AUTO)
}

impl Diagnoses {
    pub(crate) fn set_diagnoser(&self, diagnoser: Weak<dyn AlertDiagnoser>) {
        *self.diagnoser.lock() = Some(diagnoser);
    }

    /// Returns a copy of the notification in which the annotations `diagnosis: auto` are removed. If possible, the
    /// oldest firing alert that had this annotation gets the text of a diagnosis instead, and is moved to the front.
    /// Returns `None` if no alert asks for a diagnosis.
    pub(crate) async fn fill_in(
        &self,
        tenant: &Arc<str>,
        notification: &Notification,
        metrics: &RulerMetrics,
    ) -> Option<Notification> {
        notification.alerts.iter().find(|alert| asks(alert))?;
        let wanting = notification
            .alerts
            .iter()
            .enumerate()
            .filter(|(_, alert)| asks(alert));
        let firing = wanting.filter(|(_, alert)| !alert.is_resolved(notification.decided_at_ms));
        let mut diagnosed = None;
        if let Some((at, first)) = firing.min_by_key(|(_, alert)| alert.starts_at_ms) {
            let (text, outcome) = match self.text_of(tenant, &first.labels) {
                Some(text) => text
                    .await
                    .map_or((None, "failed"), |text| (Some(text), "included")),
                None => (None, "skipped"),
            };
            metrics.diagnosis(outcome);
            diagnosed = text.map(|text| (at, text));
        }
        let mut filled = notification.clone();
        for alert in filled.alerts.iter_mut().filter(|alert| asks(alert)) {
            Arc::make_mut(&mut Arc::make_mut(alert).annotations).remove(ANNOTATION);
        }
        if let Some((at, text)) = diagnosed {
            // Receivers limit the length of messages. So the diagnosis appears only once, and its alert comes first,
            // where it isn't cut off.
            filled.alerts[..=at].rotate_right(1);
            let annotations = Arc::make_mut(&mut Arc::make_mut(&mut filled.alerts[0]).annotations);
            annotations.insert(ANNOTATION.to_owned(), text.to_string());
        }
        Some(filled)
    }

    /// Returns the recent diagnosis of an alert, or starts a new one. Returns `None` if that would exceed the limits,
    /// or if there is no diagnoser.
    fn text_of(&self, tenant: &Arc<str>, alert: &Labels) -> Option<Text> {
        let diagnoser = self.diagnoser.lock().as_ref()?.upgrade()?;
        let mut by_tenant = self.by_tenant.lock();
        let now = Instant::now();
        by_tenant.retain(|_, recent| {
            recent.retain(|recent| now < recent.began + KEPT_FOR);
            !recent.is_empty()
        });
        let recent = by_tenant.entry(tenant.clone()).or_default();
        if let Some(known) = recent.iter().find(|recent| recent.alert == *alert) {
            return Some(known.text.clone());
        }
        let of_name = recent
            .iter()
            .filter(|recent| recent.alert.get("alertname") == alert.get("alertname"));
        if recent.len() >= MAX_OF_TENANT || of_name.count() >= MAX_OF_NAME {
            return None;
        }
        // The diagnosis runs in its own task, because the delivery attempt that awaits it is polled only while that
        // attempt holds the permits that limit its CPU use (see `with_permits`).
        let task = tokio::spawn(diagnose(diagnoser, tenant.clone(), alert.clone(), now + MAX_WAIT));
        let text = task.map(|done| done.ok().flatten()).boxed().shared();
        recent.push(Recent {
            began: now,
            alert: alert.clone(),
            text: text.clone(),
        });
        Some(text)
    }
}

async fn diagnose(
    diagnoser: Arc<dyn AlertDiagnoser>,
    tenant: Arc<str>,
    alert: Labels,
    deadline: Instant,
) -> Option<Arc<str>> {
    let caller = Caller {
        tenant: tenant.clone(),
        deadline: deadline.into_std(),
    };
    let error = match timeout_at(deadline, diagnoser.summarize(caller, alert.clone())).await {
        Ok(Ok(text)) => return Some(text.into()),
        Ok(Err(error)) => error.message,
        Err(_) => format!("it took more than {MAX_WAIT:?}"),
    };
    tracing::warn!(%tenant, %alert, error, "a notification is sent without its diagnosis");
    None
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use quorate_alerting::notify::Reason;
    use quorate_api::ApiError;
    use quorate_proto::ErrorCode;

    use super::*;

    /// A diagnoser that counts its calls. It hangs for alerts named `Hangs`, and fails for alerts named `Fails`.
    #[derive(Default)]
    struct Counting(AtomicUsize);

    impl AlertDiagnoser for Counting {
        fn summarize(&self, _: Caller, labels: Labels) -> BoxFuture<'_, Result<String, ApiError>> {
            self.0.fetch_add(1, Ordering::Relaxed);
            Box::pin(async move {
                match labels.get("alertname") {
                    Some("Hangs") => std::future::pending().await,
                    Some("Fails") => Err(ApiError::new(ErrorCode::NoLeader, "no leader")),
                    _ => Ok(format!("the disk of {}", labels.get("host").unwrap())),
                }
            })
        }
    }

    struct Fixture {
        diagnoses: Diagnoses,
        diagnoser: Arc<Counting>,
    }

    fn alert(name: &str, host: usize, annotation: &str) -> Alert {
        Alert {
            labels: Labels::from_pairs([("alertname", name), ("host", &host.to_string())]).unwrap(),
            annotations: Arc::new([(ANNOTATION.to_owned(), annotation.to_owned())].into()),
            starts_at_ms: 100 - host as i64,
            ends_at_ms: 0,
            updated_at_ms: 0,
            generator_url: "".into(),
        }
    }

    impl Fixture {
        fn new() -> Fixture {
            let diagnoses = Diagnoses::default();
            let diagnoser = Arc::<Counting>::default();
            diagnoses.set_diagnoser(Arc::<Counting>::downgrade(&diagnoser));
            Fixture { diagnoses, diagnoser }
        }

        /// Returns each alert's `diagnosis` annotation as it would be sent.
        async fn send(&self, tenant: &str, alerts: &[Alert]) -> Vec<Option<String>> {
            let notification = Notification {
                id: String::new(),
                receiver: String::new(),
                route: 0,
                group_key: String::new(),
                group_labels: Labels::empty(),
                alerts: alerts.iter().cloned().map(Arc::new).collect(),
                reason: Reason::First,
                external_url: "".into(),
                decided_at_ms: 1_000,
                receipt: None,
            };
            let filled = self
                .diagnoses
                .fill_in(&tenant.into(), &notification, &RulerMetrics::default())
                .await;
            let sent = filled.unwrap_or(notification).alerts;
            sent.iter()
                .map(|alert| alert.annotations.get(ANNOTATION).cloned())
                .collect()
        }

        async fn is_included(&self, tenant: &str, name: &str, host: usize) -> bool {
            self.send(tenant, &[alert(name, host, AUTO)]).await == [Some(format!("the disk of {host}"))]
        }

        fn runs(&self) -> usize {
            self.diagnoser.0.load(Ordering::Relaxed)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_gets_one_diagnosis_of_its_first_firing_alert() {
        let fixture = Fixture::new();
        let resolved = Alert {
            ends_at_ms: 500,
            ..alert("Slow", 3, AUTO)
        };
        assert_eq!(fixture.send("a", std::slice::from_ref(&resolved)).await, [None]);
        assert_eq!(fixture.runs(), 0);
        let alerts = [
            alert("Slow", 1, AUTO),
            alert("Slow", 2, AUTO),
            resolved,
            alert("Slow", 4, "ask Kim"),
        ];
        let text = Some("the disk of 2".to_owned());
        for _retry in 0..3 {
            assert_eq!(
                fixture.send("a", &alerts).await,
                [text.clone(), None, None, Some("ask Kim".into())]
            );
        }
        assert_eq!(fixture.runs(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_notification_goes_without_a_diagnosis_that_fails_or_hangs() {
        let fixture = Fixture::new();
        let began = Instant::now();
        assert_eq!(fixture.send("a", &[alert("Fails", 1, AUTO)]).await, [None]);
        for _retry in 0..2 {
            assert_eq!(fixture.send("a", &[alert("Hangs", 1, AUTO)]).await, [None]);
            assert_eq!(began.elapsed(), MAX_WAIT);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_storm_takes_few_diagnoses_and_none_of_other_rules_or_tenants() {
        let fixture = Fixture::new();
        for host in 0..100 {
            assert_eq!(fixture.is_included("a", "Storm", host).await, host < MAX_OF_NAME);
        }
        for rule in MAX_OF_NAME..100 {
            assert_eq!(
                fixture.is_included("a", &format!("Rule{rule}"), 0).await,
                rule < MAX_OF_TENANT
            );
        }
        assert_eq!(fixture.runs(), MAX_OF_TENANT);
        assert!(fixture.is_included("b", "Storm", 50).await);
        tokio::time::advance(KEPT_FOR).await;
        assert!(fixture.is_included("a", "Storm", 50).await);
    }
}
