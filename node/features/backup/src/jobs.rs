//! Long work that a node does for the coordinator of a backup.
//!
//! The coordinator repeats its request until the job has ended. If the requests stop coming, the job is stopped.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_cluster::groups::{CallError, GroupClient, GroupRequest};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// How long a request waits for the end of its job.
const POLL: Duration = Duration::from_secs(1);
/// How long the coordinator waits for the response to one request.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const ABANDONED_AFTER: Duration = Duration::from_secs(15);

/// The progress of a job.
pub(crate) trait Status: Clone + Send + Sync + 'static {
    /// The result of a job.
    type End: Clone;
    const BEGUN: Self;

    /// Returns the result of the job, or `None` while it runs.
    fn end(&self) -> Option<&Self::End>;
}

struct Job<S> {
    status: watch::Sender<S>,
    polled: Notify,
}

/// The jobs that run on this node. Clones share them.
#[derive(Clone)]
pub(crate) struct Jobs<S>(Arc<Mutex<HashMap<u64, Arc<Job<S>>>>>);

impl<S: Status> Jobs<S> {
    pub(crate) fn new() -> Jobs<S> {
        Jobs(Arc::default())
    }

    /// Starts the job with this number, unless it was already started. Returns its status when the job has ended, or
    /// after a second.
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
        let ended = async { drop(status.wait_for(|status| status.end().is_some()).await) };
        let _still_running = timeout(POLL, ended).await;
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
        let jobs = self.clone();
        let begun = job.clone();
        let work = work(job.status.clone());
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

/// Repeats the request for a job on `node` until the job has ended. If `node` is this node, `local` handles the
/// request. `report` is called with each status.
pub(crate) async fn run_at<R, F>(
    (client, node): (&GroupClient, u64),
    request: &R,
    local: impl Fn() -> F,
    report: impl Fn(&R::Response),
) -> Result<<R::Response as Status>::End, ApiError>
where
    R: GroupRequest<Response: Status>,
    F: Future<Output = Result<R::Response, CallError>>,
{
    loop {
        let status = if node == client.network().own() {
            local().await
        } else {
            client
                .call_node(node, request, Instant::now() + CALL_TIMEOUT)
                .await
        };
        let status = status.map_err(|failure| failure.error)?;
        report(&status);
        if let Some(end) = status.end() {
            return Ok(end.clone());
        }
    }
}
