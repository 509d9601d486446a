//! Acknowledges alerts, and takes that back.

use quorate_alerting::notify::{Alert, SilenceMatcher, all_match};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AcknowledgeChange, RulerResponse};

use super::worker::Worker;

impl Worker {
    pub(super) fn acknowledge(&mut self, change: &AcknowledgeChange) -> Result<RulerResponse, ApiError> {
        let AcknowledgeChange { alerts, by, comment } = change;
        let matchers: Result<Vec<_>, _> = alerts.matchers.iter().map(SilenceMatcher::compile).collect();
        let matchers = matchers.map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string()))?;
        let is_wanted = |alert: &Alert| {
            (alerts.fingerprints.is_empty() || alerts.fingerprints.contains(&alert.fingerprint()))
                && all_match(&matchers, &alert.labels)
        };
        let firing = self.tenant.notifications.firing(is_wanted, self.now_ms());
        if firing.is_empty() {
            let what = "no firing alert matches; it may have resolved, or may still be pending";
            return Err(ApiError::new(ErrorCode::NotFound, what));
        }
        let changed = self.with_notifications(|notifications, context| match comment {
            Some(comment) => notifications.acknowledge(&firing, by, comment, context),
            None => notifications.unacknowledge(&firing, by, context),
        });
        let notifications = &self.tenant.notifications;
        self.outbox.cancel(|id| notifications.is_needless(id));
        self.uncommitted.is_large |= changed > 1;
        Ok(RulerResponse::Acknowledged {
            matched: firing.len(),
            changed,
        })
    }
}
