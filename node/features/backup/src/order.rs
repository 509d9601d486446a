//! The parameters of one backup.

use std::time::Duration;

use quorate_backup_store::{Reason, Recheck};

use crate::outage::MAX_OUTAGE;

/// A backup that is to be made.
#[derive(Debug, Clone)]
pub(crate) struct Order {
    pub(crate) store: String,
    pub(crate) reason: Reason,
    /// Whether the cluster takes the store over from its owner, and accepts it even if it lacks archived data.
    pub(crate) take_over: bool,
    /// Whether the cluster has had a backup in this store.
    pub(crate) was_used: bool,
    pub(crate) recheck: Recheck,
}

impl Order {
    /// Whether a client is waiting for this backup, because it must be made before the client's change (such as a
    /// deletion).
    pub(crate) fn is_urgent(&self) -> bool {
        matches!(self.reason, Reason::Before(_))
    }

    /// For how long the backup waits for a store that is unavailable.
    pub(crate) fn max_outage(&self) -> Duration {
        if self.is_urgent() {
            Duration::ZERO
        } else {
            MAX_OUTAGE
        }
    }
}
