//! The backend of the frontends. It holds the *core*, which is the part of the node that provides `Apis`. The core is
//! unavailable while the node starts or stops. Frontends listen the whole time, so that readiness can be probed and
//! senders get a `Retry-After` instead of a closed port.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_api::{ApiError, Readiness};
use quorate_backend::Apis;
use quorate_proto::ErrorCode;
use tokio::sync::Notify;

/// How long clients are asked to wait for a node that starts or stops, in milliseconds.
const RETRY_AFTER_MS: u64 = 1_000;
/// The reason that a node gives for being unready when all shards have lost their quorum.
pub const NO_QUORUM: &str = "no shard has a leader that is followed by a majority";
/// The reason why a node isn't ready if only some shards have lost their quorum. The ids of those shards are appended
/// to it.
pub const SHARDS_WITHOUT_QUORUM: &str = "these shards have no leader that is followed by a majority";

/// The core once it has started, and the requests that are running in it.
#[derive(Default)]
pub struct Backend {
    starting: Arc<Readiness>,
    apis: OnceLock<Apis>,
    stopping: AtomicBool,
    running: Mutex<BTreeMap<&'static str, usize>>,
    finished: Notify,
}

impl Backend {
    /// A backend without a core.
    pub fn new() -> Arc<Backend> {
        Arc::new(Backend::default())
    }

    /// A backend without a core. `readiness` knows what the node waits for.
    pub fn starting(readiness: Arc<Readiness>) -> Arc<Backend> {
        Arc::new(Backend {
            starting: readiness,
            ..Backend::default()
        })
    }

    /// Gives the frontends access to the core. Only the first call has an effect.
    pub fn open(&self, apis: Apis) {
        if self.apis.set(apis).is_err() {
            tracing::warn!("the backend was opened twice");
        }
    }

    /// Refuses new requests from now on, and marks the node as not ready. Running requests continue.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.finished.notify_waiters();
    }

    /// Whether [`Backend::stop`] was called.
    pub fn stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Waits until [`Backend::stop`] is called.
    pub async fn stopped(&self) {
        loop {
            let changed = self.finished.notified();
            if self.stopping() {
                return;
            }
            changed.await;
        }
    }

    /// What the node waits for; empty when it is ready.
    pub fn pending(&self) -> Vec<String> {
        match self.apis.get() {
            _ if self.stopping() => vec!["shutting down".into()],
            None => {
                let starting = std::iter::once("starting".into());
                starting.chain(self.starting.pending()).collect()
            }
            Some(apis) => (apis.pending)(),
        }
    }

    /// Returns the core's interfaces. Fails with [`ErrorCode::Starting`] or [`ErrorCode::ShuttingDown`] if there is no
    /// core.
    pub fn apis(&self) -> Result<&Apis, ApiError> {
        if self.stopping() {
            let error = ApiError::new(ErrorCode::ShuttingDown, "the node is stopping, use another");
            return Err(error.retry_after(RETRY_AFTER_MS));
        }
        self.apis.get().ok_or_else(|| {
            ApiError::new(ErrorCode::Starting, "the node is starting").retry_after(RETRY_AFTER_MS)
        })
    }

    /// Counts a request as running until the guard is dropped.
    pub fn running(self: &Arc<Self>, name: &'static str) -> Running {
        *self.running.lock().entry(name).or_default() += 1;
        Running {
            backend: self.clone(),
            name,
        }
    }

    /// Returns the number of running requests for each name.
    pub fn still_running(&self) -> BTreeMap<&'static str, usize> {
        self.running.lock().clone()
    }

    /// Waits until no request is running. Call [`Backend::stop`] first, or new requests may keep arriving.
    pub async fn drained(&self) {
        loop {
            let finished = self.finished.notified();
            if self.running.lock().is_empty() {
                return;
            }
            finished.await;
        }
    }
}

/// A running request.
pub struct Running {
    backend: Arc<Backend>,
    name: &'static str,
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut running = self.backend.running.lock();
        if let Some(count) = running.get_mut(self.name) {
            *count -= 1;
            if *count == 0 {
                running.remove(self.name);
            }
        }
        if running.is_empty() {
            self.backend.finished.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn says_what_is_missing_and_waits_for_running_requests() {
        let readiness = Arc::new(Readiness::default());
        let backend = Backend::starting(readiness.clone());
        assert_eq!(backend.pending(), ["starting"]);
        readiness.wait_for("cluster", "node 2");
        assert_eq!(backend.pending(), ["starting", "cluster: node 2"]);
        assert_eq!(
            backend.apis().err().map(|error| error.code),
            Some(ErrorCode::Starting)
        );
        let first = backend.running("write");
        let second = backend.running("write");
        backend.stop();
        assert_eq!(backend.pending(), ["shutting down"]);
        assert_eq!(
            backend.apis().err().map(|error| error.code),
            Some(ErrorCode::ShuttingDown)
        );
        let waiting = tokio::spawn({
            let backend = backend.clone();
            async move { backend.drained().await }
        });
        drop(first);
        assert_eq!(backend.still_running().get("write"), Some(&1));
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        drop(second);
        waiting.await.unwrap();
    }
}
