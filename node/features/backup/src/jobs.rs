//! Long work that a node does for the coordinator of a backup.
//!
//! The coordinator repeats its request until the job has ended. One that nobody asks about any more is stopped.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a request waits for the end of its job.
const POLL: Duration = Duration::from_secs(1);
const ABANDONED_AFTER: Duration = Duration::from_secs(15);

/// How far a job is.
pub(crate) trait Status: Clone + Send + Sync + 'static {
    const BEGUN: Self;

    fn has_ended(&self) -> bool;
}

struct Job<S> {
    status: watch::Sender<S>,
    polled: Notify,
}

/// Clones share the jobs.
#[derive(Clone)]
pub(crate) struct Jobs<S>(Arc<Mutex<HashMap<u64, Arc<Job<S>>>>>);

impl<S: Status> Jobs<S> {
    pub(crate) fn new() -> Jobs<S> {
        Jobs(Arc::default())
    }

    /// Begins the job with this number unless it is known. Returns when it has ended, or after a second.
    pub(crate) async fn poll<F>(&self, number: u64, work: impl FnOnce(watch::Sender<S>) -> F) -> S
    where
        F: Future<Output = S> + Send + 'static,
    {
        let job = self
            .0
            .lock()
            .entry(number)
            .or_insert_with(|| self.begin(number, work))
            .clone();
        job.polled.notify_one();
        let mut status = job.status.subscribe();
        let _still_running = timeout(POLL, async { drop(status.wait_for(S::has_ended).await) }).await;
        job.status.borrow().clone()
    }

    fn begin<F>(&self, number: u64, work: impl FnOnce(watch::Sender<S>) -> F) -> Arc<Job<S>>
    where
        F: Future<Output = S> + Send + 'static,
    {
        let job = Arc::new(Job {
            status: watch::Sender::new(S::BEGUN),
            polled: Notify::new(),
        });
        let (jobs, begun, work) = (self.clone(), job.clone(), work(job.status.clone()));
        tokio::spawn(async move {
            let work = async {
                job.status.send_replace(work.await);
                std::future::pending().await
            };
            let abandoned = async { while timeout(ABANDONED_AFTER, job.polled.notified()).await.is_ok() {} };
            tokio::select! {
                () = work => {}
                () = abandoned => {}
            }
            jobs.0.lock().remove(&number);
        });
        begun
    }
}
