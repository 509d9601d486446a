//! A notification: the message that one integration of a receiver gets about one group of alerts.

use std::sync::Arc;

use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use super::alert::Alert;

/// Why a notification is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// The receiver knows of no firing alert of the group.
    #[default]
    First,
    /// More alerts fire.
    NewAlerts,
    /// Some alerts are resolved.
    SomeResolved,
    /// All alerts are resolved.
    AllResolved,
    /// Nothing has changed for `repeat_interval`.
    Repeat,
}

impl Reason {
    /// The value of Alertmanager's `notification_reason`.
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::First => "first notification",
            Reason::NewAlerts => "new alerts added",
            Reason::SomeResolved => "some alerts resolved",
            Reason::AllResolved => "all alerts resolved",
            Reason::Repeat => "repeat interval elapsed",
        }
    }
}

/// The content of a notification. Its texts are rendered for each attempt, and are never stored.
#[derive(Clone, Debug)]
pub struct Notification {
    /// The id of the notification, which is the same in every attempt and on every node.
    pub id: String,
    /// The name of the receiver.
    pub receiver: String,
    /// The index of the route in the configuration.
    pub route: usize,
    /// Alertmanager's key of the group.
    pub group_key: String,
    /// The labels by which the alerts are grouped.
    pub group_labels: Labels,
    /// The alerts, of which there is at least one. They are in Alertmanager's order, except that an alert with a
    /// diagnosis comes first.
    pub alerts: Vec<Arc<Alert>>,
    /// Why the notification is sent.
    pub reason: Reason,
    /// The external URL of the tenant's web UI.
    pub external_url: Arc<str>,
    /// When the notification was decided, in Unix milliseconds. An alert counts as resolved if it was resolved at this
    /// time.
    pub decided_at_ms: i64,
    /// The value that the integration saved at its last delivery for this group, such as the id of a chat message.
    pub receipt: Option<String>,
}
