//! Decides which alerts of a tenant's rules are due for sending after an evaluation. A *tick* is the time for which an
//! evaluation is scheduled.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_alerting::Annotations;
use quorate_alerting::rules::AlertState;
use quorate_fault::mutant;
use quorate_ruler_api::RuleAlerts;
use quorate_series::Labels;
use quorate_sorting::Order as _;

use crate::alert::{Alert, RESOLVED_RETENTION_MS, text_bytes};

/// Prometheus's `--rules.alert.resend-delay`.
const RESEND_MS: i64 = 60_000;
/// A firing alert expires this many intervals after its tick. An interval here is the rule's evaluation interval, but
/// at least `RESEND_MS`. This lets some evaluations or requests fail without the alert resolving.
const VALID_INTERVALS: i64 = 4;
/// A tick counts as late if the following tick has already been due for this long.
const LATE_MS: i64 = 2_000;
/// The longest time for which resolved alerts are held back while a leader catches up.
const MAX_HOLD_MS: i64 = 60_000;
/// The maximum size of a tenant's resolved alerts that are kept for resending. Any further resolved alerts are sent
/// only once.
pub(crate) const MAX_RESOLVED_BYTES: usize = 64 << 20;

/// The firing and resolved alerts of a tenant, by rule.
#[derive(Default)]
pub(crate) struct Rules {
    rules: HashMap<Arc<str>, Rule>,
    resolved_bytes: usize,
}

#[derive(Default)]
struct Rule {
    alerts: HashMap<Labels, Tracked>,
    generator_url: Arc<str>,
    /// The end time of the rule's firing alerts, as set by its last evaluation.
    valid_until_ms: i64,
    /// The wall-clock time since which all of the rule's ticks have been late. `None` if the last tick was on time.
    late_since_ms: Option<i64>,
    resolved_bytes: usize,
}

struct Tracked {
    annotations: Annotations,
    fired_ms: i64,
    resolved_ms: Option<i64>,
    /// The tick at which the alert was last sent. It is reset to `None` when the alert resolves or fires anew.
    sent_ms: Option<i64>,
}

impl Rules {
    /// Takes an evaluation and returns the alerts to send, the resolved ones first.
    pub(crate) fn evaluated(&mut self, evaluation: &RuleAlerts, now_ms: i64) -> Vec<Alert> {
        let mut rule = self.rules.remove(&evaluation.rule).unwrap_or_default();
        self.resolved_bytes -= rule.resolved_bytes;
        rule.update(evaluation, now_ms);
        // A late tick may resolve an alert that fires again at a later tick. Alertmanager must not see that as the end
        // of the alert, so resolved alerts are held back while the leader catches up.
        let is_catching_up = rule
            .late_since_ms
            .is_some_and(|since_ms| now_ms - since_ms < MAX_HOLD_MS);
        let holds_resolved = is_catching_up && !evaluation.is_deleted;
        let due = rule.take_due(
            evaluation.tick_ms,
            holds_resolved,
            MAX_RESOLVED_BYTES - self.resolved_bytes,
        );
        // The resolved alerts of a deleted rule aren't repeated. The rule may have moved, and may now fire the same
        // alerts under another identifier.
        if !evaluation.is_deleted && !rule.alerts.is_empty() {
            self.resolved_bytes += rule.resolved_bytes;
            self.rules.insert(evaluation.rule.clone(), rule);
        }
        resolved_first(due)
    }

    /// Returns how many alerts of a rule are known.
    pub(crate) fn alerts_of(&self, rule: &str) -> usize {
        self.rules.get(rule).map_or(0, |rule| rule.alerts.len())
    }

    /// Returns all alerts that were sent before and haven't expired, so that they can be sent to an Alertmanager that
    /// lacks them.
    pub(crate) fn sent(&self, now_ms: i64) -> Vec<Alert> {
        let alerts = self.rules.values().flat_map(|rule| {
            let sent = rule
                .alerts
                .iter()
                .filter(|(_, tracked)| tracked.sent_ms.is_some());
            sent.map(|(labels, tracked)| tracked.alert(labels, &rule.generator_url, rule.valid_until_ms))
        });
        resolved_first(alerts.filter(|alert| !alert.has_expired(now_ms)).collect())
    }
}

/// Sorts resolved alerts before firing ones. If relabelling gives two alerts the same labels, the later alert wins, and
/// that should be the firing one.
fn resolved_first(mut alerts: Vec<Alert>) -> Vec<Alert> {
    alerts.order_by_key(|alert| !alert.is_resolved);
    alerts
}

impl Rule {
    fn update(&mut self, evaluation: &RuleAlerts, now_ms: i64) {
        let RuleAlerts {
            tick_ms, interval_ms, ..
        } = *evaluation;
        let period_ms = interval_ms.max(RESEND_MS);
        // If the tick is more than `period_ms` in the past, the alerts' end time is counted from `period_ms` before
        // now. Otherwise the end time could be in the past too, and Alertmanager would resolve the alerts.
        let from_ms = tick_ms.max(now_ms.saturating_sub(period_ms));
        self.valid_until_ms = from_ms.saturating_add(period_ms.saturating_mul(VALID_INTERVALS));
        let is_late = now_ms.saturating_sub(tick_ms) > interval_ms.saturating_add(LATE_MS);
        self.late_since_ms = is_late.then(|| self.late_since_ms.unwrap_or(now_ms));
        self.generator_url = evaluation.generator_url.clone();

        let mut before = std::mem::take(&mut self.alerts);
        self.alerts.reserve(evaluation.alerts.len());
        for alert in evaluation
            .alerts
            .iter()
            .filter(|alert| alert.state == AlertState::Firing)
        {
            let goes_on =
                |known: &Tracked| known.resolved_ms.is_none() && known.fired_ms == alert.fired_at_ms;
            let tracked = Tracked {
                annotations: alert.annotations.clone(),
                fired_ms: alert.fired_at_ms,
                resolved_ms: None,
                sent_ms: before
                    .remove(&alert.labels)
                    .filter(goes_on)
                    .and_then(|known| known.sent_ms),
            };
            self.alerts.insert(alert.labels.clone(), tracked);
        }
        // As in Prometheus, a pending alert replaces a resolved one with the same labels. A resolved alert that was
        // held back is kept, because it still has to be sent.
        for alert in evaluation
            .alerts
            .iter()
            .filter(|_| !mutant!("resolved_sent_while_pending"))
        {
            let is_sent = |known: &Tracked| known.resolved_ms.is_some() && known.sent_ms.is_some();
            if before.get(&alert.labels).is_some_and(is_sent) {
                before.remove(&alert.labels);
            }
        }
        for (labels, mut tracked) in before {
            if tracked.resolved_ms.is_none() {
                // The end is never earlier than the start, because Alertmanager would refuse that.
                tracked.resolved_ms = Some(tick_ms.max(tracked.fired_ms));
                tracked.sent_ms = None;
            }
            self.alerts.insert(labels, tracked);
        }
    }

    /// Returns the alerts that are due for sending. Also forgets the resolved alerts that are old, or don't fit into
    /// `room_bytes`.
    fn take_due(&mut self, tick_ms: i64, holds_resolved: bool, room_bytes: usize) -> Vec<Alert> {
        let mut due = Vec::new();
        self.resolved_bytes = 0;
        self.alerts.retain(|labels, tracked| {
            let mut stays = true;
            let mut is_held = false;
            if let Some(resolved_ms) = tracked.resolved_ms {
                let grace_ms = i64::from(mutant!("resolved_sent_too_long"));
                let is_old = tick_ms.saturating_sub(resolved_ms) >= RESOLVED_RETENTION_MS + grace_ms;
                if is_old && tracked.sent_ms.is_some() {
                    return false;
                }
                let bytes = self.resolved_bytes + text_bytes(labels, &tracked.annotations);
                stays = bytes <= room_bytes;
                if stays {
                    self.resolved_bytes = bytes;
                    is_held = holds_resolved;
                }
            }
            let is_due = tracked
                .sent_ms
                .is_none_or(|sent_ms| tick_ms.saturating_sub(sent_ms) >= RESEND_MS);
            if is_due && !is_held {
                tracked.sent_ms = Some(tick_ms);
                due.push(tracked.alert(labels, &self.generator_url, self.valid_until_ms));
            }
            stays
        });
        due
    }
}

impl Tracked {
    fn alert(&self, labels: &Labels, generator_url: &Arc<str>, valid_until_ms: i64) -> Alert {
        Alert {
            labels: labels.clone(),
            annotations: self.annotations.clone(),
            starts_ms: self.fired_ms,
            ends_ms: self.resolved_ms.unwrap_or(valid_until_ms),
            generator_url: generator_url.clone(),
            is_resolved: self.resolved_ms.is_some(),
        }
    }
}
