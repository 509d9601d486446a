//! Tracks what the node is still waiting for. The reasons appear at `/-/ready`, in logs and in error messages.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// The reasons that keep a node from being ready. Each is keyed by its *subject*, the part of the node that is waiting.
#[derive(Debug, Default)]
pub struct Readiness {
    waits: Mutex<BTreeMap<&'static str, String>>,
}

impl Readiness {
    /// Records that `subject` is waiting, and why. Logs the reason if it has changed.
    pub fn wait_for(&self, subject: &'static str, reason: impl Into<String>) {
        let reason = reason.into();
        let mut waits = self.waits.lock();
        if waits.get(subject) != Some(&reason) {
            tracing::info!(subject, reason, "waiting");
            waits.insert(subject, reason);
        }
    }

    /// Notes that `subject` waits no longer.
    pub fn done(&self, subject: &'static str) {
        if self.waits.lock().remove(subject).is_some() {
            tracing::info!(subject, "done waiting");
        }
    }

    /// Returns every reason for which the node is still waiting, one per item. The list is empty if the node is ready.
    pub fn pending(&self) -> Vec<String> {
        self.waits
            .lock()
            .iter()
            .map(|(subject, reason)| format!("{subject}: {reason}"))
            .collect()
    }
}
