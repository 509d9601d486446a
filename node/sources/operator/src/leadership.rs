//! Tracks whether this node leads the rules group. That leader does the work that only one node should do.

use std::sync::Arc;

use tokio::sync::watch;

/// Tells whether this node leads the rules group.
#[derive(Clone)]
pub struct Leadership {
    /// Whether this node leads.
    pub leads: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Signals when the result of `leads` may have changed.
    pub changes: watch::Receiver<()>,
}

impl Leadership {
    pub(crate) fn is_held(&self) -> bool {
        (self.leads)()
    }

    async fn until(&mut self, is_held: bool) {
        while self.is_held() != is_held {
            if self.changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until this node leads, and then runs `work` until the node loses the leadership.
    pub(crate) async fn during_next_term(&mut self, work: impl Future<Output = ()>) {
        self.until(true).await;
        tokio::select! {
            () = work => {}
            () = self.until(false) => {}
        }
    }
}
