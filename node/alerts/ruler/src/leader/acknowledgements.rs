//! Acknowledges alerts, and removes acknowledgements.

use quorate_alerting::notify::{Alert, SilenceMatcher, all_match};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AcknowledgeChange, RulerResponse, Severity};
use quorate_series::{DAY_MS, Labels};

use super::changes::{refuse, too_large};
use super::worker::Worker;

const MAX_DAYS: i64 = 366;

impl Worker {
    pub(super) fn acknowledge(
        &mut self,
        change: &AcknowledgeChange,
        duration_ms: Option<i64>,
    ) -> Result<RulerResponse, ApiError> {
        if duration_ms.is_some_and(|duration_ms| !(1..=MAX_DAYS * DAY_MS).contains(&duration_ms)) {
            return Err(refuse(format!(
                "the duration of an acknowledgement must be above zero, and at most {MAX_DAYS} days"
            )));
        }
        let AcknowledgeChange {
            alerts,
            by,
            comment,
            if_unacknowledged,
        } = change;
        let matchers: Result<Vec<_>, _> = alerts.matchers.iter().map(SilenceMatcher::compile).collect();
        let matchers = matchers.map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string()))?;
        let is_wanted = |alert: &Alert| {
            let is_selected = if alerts.fingerprints.is_empty() {
                // An alert that is expected to fire, such as Watchdog, can be acknowledged only by its fingerprint, not
                // by matchers. Such an alert never resolves, so an accidental acknowledgement would stop its heartbeat
                // notifications for ever.
                comment.is_none() || Severity::of(&alert.labels) != Severity::Expected
            } else {
                alerts.fingerprints.contains(&alert.fingerprint())
            };
            is_selected && all_match(&matchers, &alert.labels)
        };
        let notifications = &self.tenant.notifications;
        let mut firing = notifications.firing(is_wanted, self.now_ms());
        let matched = firing.len();
        if matched == 0 {
            let what = "no firing alert matches; it may have resolved, may still be pending, or may have the severity \
                        none, which is acknowledged only by its fingerprint";
            return Err(ApiError::new(ErrorCode::NotFound, what));
        }
        if *if_unacknowledged {
            firing.retain(|labels| notifications.acknowledgement(labels).is_none());
        }
        self.check_comment(&firing, comment.as_deref().unwrap_or_default())?;
        let changed = self.with_notifications(|notifications, context| match comment {
            Some(comment) => notifications.acknowledge(&firing, by, comment, duration_ms, context),
            None => notifications.unacknowledge(&firing, by, context),
        });
        self.cancel_needless();
        self.uncommitted.is_large |= changed > 1;
        Ok(RulerResponse::Acknowledged { matched, changed })
    }

    /// Fails if storing the comment with each alert would exceed the tenant's memory limit. An acknowledgement without
    /// a comment is never refused.
    fn check_comment(&self, alerts: &[Labels], comment: &str) -> Result<(), ApiError> {
        let notifications = &self.tenant.notifications;
        let known = |labels| {
            notifications
                .acknowledgement(labels)
                .map_or(0, |known| known.comment.len())
        };
        let more: usize = alerts
            .iter()
            .map(|labels| comment.len().saturating_sub(known(labels)))
            .sum();
        self.count_alerts();
        if self.accounts.alerts.grow(more).is_err() {
            let limit = self.accounts.alerts.limit_bytes();
            return Err(too_large(format!(
                "the comment is stored with each of {} alerts, which would take more than {limit} bytes \
                 (alerting.max_alerts_bytes, or the tenant's share of memory.budget_bytes); shorten it or leave it out",
                alerts.len()
            )));
        }
        Ok(())
    }
}
