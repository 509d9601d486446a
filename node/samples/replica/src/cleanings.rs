//! Requests to remove deleted samples from this node's disk immediately. Requests that wait at the same time share one
//! *pass* over the replicas (see the module `passes`).

use tokio::sync::{Notify, watch};

/// Why deleted samples may still be on the disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CleaningError {
    /// The node began to stop before the pass ended.
    #[error("it is stopping")]
    Stopping,
    /// A step failed. The other steps were carried out.
    #[error("{0}")]
    Failed(String),
}

#[derive(Debug, Default)]
struct Progress {
    /// The number of the last request.
    asked: u64,
    /// All requests up to this number have been answered.
    answered: u64,
    error: Option<CleaningError>,
}

/// Passes the requests for cleaning to the compaction task, and its results back to the callers.
#[derive(Debug, Default)]
pub(crate) struct Cleanings {
    progress: watch::Sender<Progress>,
    news: Notify,
}

impl Cleanings {
    /// Waits for the end of a pass that begins after this call. The pass continues if the caller gives up.
    pub(crate) async fn request(&self) -> Result<(), CleaningError> {
        let mut request = 0;
        self.progress.send_modify(|progress| {
            progress.asked += 1;
            request = progress.asked;
        });
        self.news.notify_one();
        let mut progress = self.progress.subscribe();
        let answered = progress.wait_for(|progress| progress.answered >= request).await;
        let error = answered.map_or(Some(CleaningError::Stopping), |progress| progress.error.clone());
        error.map_or(Ok(()), Err)
    }

    /// Waits for a request that has arrived since this method last returned.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    /// Returns the number of the last request, unless it is answered already.
    pub(crate) fn waiting(&self) -> Option<u64> {
        let progress = self.progress.borrow();
        (progress.asked > progress.answered).then_some(progress.asked)
    }

    /// Answers all requests up to the number `request`.
    pub(crate) fn complete(&self, request: u64, error: Option<CleaningError>) {
        self.progress
            .send_modify(|progress| (progress.answered, progress.error) = (request, error));
    }
}
