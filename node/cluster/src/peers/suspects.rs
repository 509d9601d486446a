//! The peers whose links may have broken.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The peers to which a connection or a probe has failed since their links were last checked.
#[derive(Debug, Default)]
pub struct Suspects {
    nodes: Mutex<BTreeSet<u64>>,
    added: Notify,
}

impl Suspects {
    /// Schedules a check of the link to `node`.
    pub fn add(&self, node: u64) {
        if self.nodes.lock().insert(node) {
            self.added.notify_one();
        }
    }

    /// Waits until a new peer is added to the suspects. A peer stays a suspect until it is [cleared](Self::clear).
    pub(crate) async fn added(&self) {
        self.added.notified().await;
    }

    pub(crate) fn all(&self) -> Vec<u64> {
        self.nodes.lock().iter().copied().collect()
    }

    pub(crate) fn clear(&self, node: u64) {
        self.nodes.lock().remove(&node);
    }
}
