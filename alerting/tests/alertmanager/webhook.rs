//! What a webhook gets.

use quorate_alerting::notify::{Integration, Message, Notification, NotifyConfig, TextWriter};
use serde_json::Value;

pub(crate) fn body(config: &NotifyConfig, integration: &Integration, notification: &Notification) -> Value {
    let message = Message {
        receiver: &notification.receiver,
        group_key: &notification.group_key,
        group_labels: &notification.group_labels,
        alerts: notification.alerts.iter().map(|alert| &**alert).collect(),
        external_url: &notification.external_url,
        now_ms: notification.decided_at_ms,
    };
    TextWriter::new(&message, &config.templates).write(integration).0["message"].take()
}
