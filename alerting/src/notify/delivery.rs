//! Whether a receiver has been notified of an alert.

use serde::{Deserialize, Serialize};

/// The delivery status of one alert at one integration of a receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The name of the receiver.
    pub receiver: String,
    /// The kind of the integration, such as `slack`; empty if the receiver has none.
    pub integration: String,
    /// The state of the delivery.
    pub state: DeliveryState,
    /// The last error, or why the alert is muted. Empty in all other cases.
    pub detail: String,
    /// When the alert was delivered, or when its first notification is due, in Unix milliseconds. 0 in all other cases.
    pub at_ms: i64,
    /// The time intervals that mute the route.
    pub muted_by: Vec<String>,
}

/// The states of a [`Delivery`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryState {
    /// The alert waits for `group_wait`, `group_interval` or the first attempt.
    Pending,
    /// The receiver has confirmed a notification that names the alert.
    Delivered,
    /// An attempt has failed, and another one follows.
    Retrying,
    /// Nothing is sent: the alert is silenced or inhibited, its route is muted, the receiver has no integration, or the
    /// alert was acknowledged before its escalation was delivered.
    Muted,
}

impl DeliveryState {
    /// The name in APIs.
    pub fn as_str(self) -> &'static str {
        match self {
            DeliveryState::Pending => "pending",
            DeliveryState::Delivered => "delivered",
            DeliveryState::Retrying => "retrying",
            DeliveryState::Muted => "muted",
        }
    }
}
