//! Hands a notification to the notifier.

use std::time::Duration;

use quorate_alerting::notify::{Integration, Notification, NotifyConfig, Verdict};
use quorate_notifier::{Attempt, Outcome};

use crate::Ruler;

/// Returns a new random id for a notification.
pub(crate) fn new_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Makes one attempt to deliver a notification, and counts the attempt in the metrics.
pub(crate) async fn once(
    ruler: &Ruler,
    config: &NotifyConfig,
    integration: &Integration,
    notification: &Notification,
    timeout: Duration,
) -> Outcome {
    let attempt = Attempt {
        config,
        integration,
        notification,
        timeout,
        now_ms: ruler.clock.now_ms(),
    };
    let outcome = ruler.notifier.attempt(attempt).await;
    ruler
        .metrics
        .attempt(integration.kind(), outcome.verdict == Verdict::Delivered);
    outcome
}
