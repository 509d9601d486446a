//! The history of a tenant's alerts.

use serde::{Deserialize, Serialize};

/// An entry of the alert history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When, Unix milliseconds.
    pub at_ms: i64,
    /// The kind of the event.
    pub kind: EventKind,
    /// The alert or the group.
    pub subject: String,
    /// The receiver, if it is about one.
    pub receiver: String,
    /// Details, such as an error message.
    pub detail: String,
}

/// Kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// An alert began to fire.
    Fired,
    /// An alert was resolved.
    Resolved,
    /// A receiver was notified.
    Notified,
    /// A notification failed.
    Failed,
    /// An alert is muted.
    Quiet,
}

impl EventKind {
    /// The name in APIs and in the output of commands.
    pub fn as_str(self) -> &'static str {
        match self {
            EventKind::Fired => "fired",
            EventKind::Resolved => "resolved",
            EventKind::Notified => "notified",
            EventKind::Failed => "failed",
            EventKind::Quiet => "quiet",
        }
    }
}
