//! Questions and changes as they travel between nodes.

use quorate_alerting::notify::Fate;
use quorate_api::{ApiError, WatchAnswer, WatchRequest};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

/// What nodes ask each other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Ask {
    /// Of a user.
    Request { tenant: String, request: WatchRequest },
    /// What became of a notification.
    Outcome {
        tenant: String,
        intent: String,
        attempts: u32,
        /// `None`: it arrived.
        failure: Option<(Fate, String)>,
    },
    /// Of a new leader: succeeds if no notification is on its way from this node.
    IsQuiet,
}

impl Ask {
    /// Whether any replica can answer.
    pub(crate) fn is_question(&self) -> bool {
        use WatchRequest::{Alerts, Config, Events, Rules, Silences, Test};
        let Ask::Request { request, .. } = self else {
            return false;
        };
        matches!(request, Rules | Alerts | Silences | Config | Events | Test { .. })
    }
}

/// A change for the leader.
pub(crate) struct Call {
    pub(crate) ask: Ask,
    pub(crate) reply: oneshot::Sender<Result<WatchAnswer, ApiError>>,
}
