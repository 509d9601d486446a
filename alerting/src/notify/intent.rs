//! Intents: notifications that the flush of an aggregation group has decided to send, but that are not yet known to be
//! delivered.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::alert::Alert;
use super::group::GroupId;
use super::notification::Reason;

/// A notification that is to be sent. It holds the fingerprints of its alerts, and its texts are rendered when it is
/// sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Intent {
    /// The group that the notification is about.
    pub group: GroupId,
    /// The position of the integration in its receiver.
    pub integration: u32,
    /// Fingerprints of alerts that fire.
    pub firing: BTreeSet<u64>,
    /// Fingerprints of alerts that are resolved.
    pub resolved: BTreeSet<u64>,
    /// When the notification was decided, in Unix milliseconds.
    pub created_at_ms: i64,
    /// Why the notification is sent.
    pub reason: Reason,
    /// Whether the notification is still being attempted.
    pub state: IntentState,
    /// Whether this notification, or an earlier notification that it replaces, may have arrived.
    pub is_in_doubt: bool,
    /// Why the last attempt for this group and integration failed; empty if none did.
    pub error: String,
    /// Whether the intent is claimed for a delivery attempt, which may be under way. A flush doesn't change a claimed
    /// intent.
    #[serde(skip)]
    pub is_claimed: bool,
    /// Whether an attempt has failed under this leader.
    #[serde(skip)]
    pub was_tried: bool,
    /// The alerts as they were when the notification was decided. This field is not stored, so a new leader uses the
    /// current state of the alerts instead.
    #[serde(skip)]
    pub alerts: Option<Arc<[Arc<Alert>]>>,
}

/// The state of a notification that is not known to be delivered. A notification that is sent again with the same
/// content keeps its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntentState {
    /// The notification is being sent.
    Open,
    /// The notification was refused. The next flush of its group decides what to send.
    Failed,
    /// The notification may have arrived. The next flush of its group decides what to send.
    Unknown,
}
