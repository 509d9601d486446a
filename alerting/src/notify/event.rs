//! The history of a tenant's alerts.

use serde::{Deserialize, Serialize};

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When, Unix milliseconds.
    pub at_ms: i64,
    /// What it was.
    pub kind: EventKind,
    /// The alert or the group.
    pub subject: String,
    /// The receiver, if it is about one.
    pub receiver: String,
    /// More, for people.
    pub detail: String,
}

/// Kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// An alert began to fire.
    Fired,
    /// An alert is over.
    Resolved,
    /// A receiver was told.
    Notified,
    /// A receiver couldn't be told.
    Failed,
    /// Nobody is told of an alert, for a reason.
    Quiet,
}

impl EventKind {
    /// The name for people and programs.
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
