//! The history of a tenant's alerts.

use serde::{Deserialize, Serialize};

/// The maximum length, in characters, of each text in an event. The limit also applies to the error of a pending
/// notification (an `Intent`).
pub(super) const MAX_TEXT: usize = 1_000;

/// An entry of the alert history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When the event happened, in Unix milliseconds.
    pub at_ms: i64,
    /// The kind of the event.
    pub kind: EventKind,
    /// The alert or the group that the event is about.
    pub subject: String,
    /// The receiver, if the event is about one.
    pub receiver: String,
    /// Details, such as an error message.
    pub detail: String,
}

impl Event {
    /// Returns the approximate memory of the event. Its texts count twice, because the event is held both decoded and
    /// as a stored row.
    pub(super) fn bytes(&self) -> usize {
        /// The memory of the structures that hold an event's texts.
        const OVERHEAD_BYTES: usize = 384;
        OVERHEAD_BYTES + 2 * (self.subject.len() + self.receiver.len() + self.detail.len())
    }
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
    /// Somebody acknowledged an alert. This variant and the following ones exist from format level 6 on.
    Acknowledged,
    /// Somebody took an acknowledgement back.
    Unacknowledged,
    /// An alert was escalated to a receiver.
    Escalated,
}

impl EventKind {
    /// All kinds.
    pub const ALL: [EventKind; 8] = [
        EventKind::Fired,
        EventKind::Resolved,
        EventKind::Notified,
        EventKind::Failed,
        EventKind::Quiet,
        EventKind::Acknowledged,
        EventKind::Unacknowledged,
        EventKind::Escalated,
    ];

    /// The name in APIs and in the output of commands.
    pub fn as_str(self) -> &'static str {
        match self {
            EventKind::Fired => "fired",
            EventKind::Resolved => "resolved",
            EventKind::Notified => "notified",
            EventKind::Failed => "failed",
            EventKind::Quiet => "quiet",
            EventKind::Acknowledged => "acknowledged",
            EventKind::Unacknowledged => "unacknowledged",
            EventKind::Escalated => "escalated",
        }
    }
}
