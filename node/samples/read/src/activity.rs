//! Metrics of waiting and running queries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::value::{Abort, EvalError, LimitKind};
use quorate_runtime::Permit;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    outcome: &'static str,
}

/// Counts queries. Clones share the same metrics.
#[derive(Clone, Default, Debug)]
pub(super) struct Activity {
    running: Gauge,
    waiting: Gauge,
    ended: Family<OutcomeLabels, Counter>,
}

impl Activity {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_queries_running",
            "Queries that are being evaluated, including canceled ones that have not stopped yet",
            self.running.clone(),
        );
        registry.register(
            "quorate_queries_waiting",
            "Queries that are queued because of read.max_concurrent or max_concurrent_queries",
            self.waiting.clone(),
        );
        registry.register(
            "quorate_queries",
            "Evaluated queries, by outcome: success, canceled, timeout, limit or error",
            self.ended.clone(),
        );
    }

    /// Counts a query as waiting until the returned guard is dropped.
    pub(super) fn wait(&self) -> Counted {
        Counted::new(&self.waiting)
    }

    /// Counts a query as running while it holds `permit`.
    pub(super) fn begin(&self, permit: Permit) -> QueryPermit {
        QueryPermit {
            _running: Counted::new(&self.running),
            ended: self.ended.clone(),
            outcome: "canceled",
            _permit: permit,
        }
    }

    /// Divides `threads` among the running queries, and returns the share of one query, which is at least 1. `ignored`
    /// is the number of running queries that are left out of the division.
    pub(super) fn share_of(&self, threads: usize, ignored: usize) -> usize {
        let running = usize::try_from(self.running.get()).unwrap_or(1);
        (threads / running.saturating_sub(ignored).max(1)).max(1)
    }
}

/// A guard that is counted in a gauge until it is dropped.
pub(super) struct Counted(Gauge);

impl Counted {
    fn new(gauge: &Gauge) -> Counted {
        gauge.inc();
        Counted(gauge.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// A permit among the concurrent queries. Dropping it frees the permit and counts the outcome.
pub(super) struct QueryPermit {
    // This field is dropped before the permit, so the query stops counting as running before another one may begin.
    _running: Counted,
    ended: Family<OutcomeLabels, Counter>,
    /// How the query ended. It stays `canceled` unless the query reports another outcome.
    outcome: &'static str,
    _permit: Permit,
}

impl QueryPermit {
    /// Counts the query as successful.
    pub(super) fn succeeded(&mut self) {
        self.outcome = "success";
    }

    /// Counts the query as failed with this error, and returns the error.
    pub(super) fn failed(&mut self, error: ApiError) -> ApiError {
        self.outcome = match error.code {
            ErrorCode::Canceled => "canceled",
            ErrorCode::Timeout => "timeout",
            ErrorCode::QueryLimit => "limit",
            _ => "error",
        };
        error
    }
}

impl Drop for QueryPermit {
    fn drop(&mut self) {
        let outcome = self.outcome;
        self.ended.get_or_create(&OutcomeLabels { outcome }).inc();
    }
}

/// The error for a query that stopped early.
pub(super) fn aborted(abort: Abort, doing: &str) -> ApiError {
    match abort {
        Abort::Canceled => ApiError::new(ErrorCode::Canceled, format!("query was canceled in {doing}")),
        Abort::Timeout => ApiError::new(ErrorCode::Timeout, format!("query timed out in {doing}")),
    }
}

/// Runs `work` on a blocking thread, which holds the permit. `work` is signalled to stop at the deadline, or when this
/// future is dropped. Frontends drop the future when the client disconnects.
pub(super) async fn run_blocking<T: Send + 'static>(
    permit: QueryPermit,
    deadline: Instant,
    work: impl FnOnce(&(dyn Fn() -> Option<Abort> + Sync)) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    until(deadline, move |abort| {
        // Move the whole permit into the closure, so that it is freed when the thread ends, and not when this future is
        // dropped.
        let mut permit = permit;
        let value = work(abort).map_err(|e| permit.failed(e))?;
        permit.succeeded();
        Ok(value)
    })
    .await
}

/// Like [`run_blocking`], for work whose caller already holds a permit.
pub(super) async fn until<T: Send + 'static>(
    deadline: Instant,
    work: impl FnOnce(&(dyn Fn() -> Option<Abort> + Sync)) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let abandoned = Arc::new(AtomicBool::new(false));
    let _guard = SetOnDrop(abandoned.clone());
    let work = tokio::task::spawn_blocking(move || {
        work(&|| match () {
            () if abandoned.load(Ordering::Relaxed) => Some(Abort::Canceled),
            () if Instant::now() >= deadline => Some(Abort::Timeout),
            () => None,
        })
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}

/// Sets a flag when it is dropped, which signals to a blocking thread that its client is gone.
struct SetOnDrop(Arc<AtomicBool>);

impl Drop for SetOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Converts an error of the engine to the error that a client sees.
pub(super) fn eval_error(error: EvalError) -> ApiError {
    let code = match &error {
        EvalError::Execution(_) => ErrorCode::Execution,
        EvalError::Limit {
            limit: LimitKind::MemoryBytes,
            ..
        } => {
            let key = "read.max_memory_bytes_per_query, by default a third of memory.budget_bytes";
            return ApiError::new(ErrorCode::QueryLimit, format!("{error} ({key}); ask for less"));
        }
        EvalError::Limit { .. } => ErrorCode::QueryLimit,
        EvalError::Aborted(Abort::Timeout) => ErrorCode::Timeout,
        EvalError::Aborted(Abort::Canceled) => ErrorCode::Canceled,
        EvalError::BadRequest(_) => ErrorCode::BadData,
        EvalError::Source(source) => match source.get::<ApiError>() {
            Some(known) => return known.clone(),
            None => ErrorCode::Internal,
        },
    };
    ApiError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use quorate_runtime::{Bound, FairQueue, QueueOptions};

    use super::*;

    fn one_permit() -> FairQueue {
        FairQueue::new(QueueOptions {
            max_running: Bound::fixed(1),
            ..QueueOptions::new("test", "queries")
        })
    }

    #[tokio::test]
    async fn a_query_that_never_began_is_counted() {
        let activity = Activity::default();
        let queue = one_permit();
        let begin = || activity.begin(queue.acquire("a", None).now_or_never().unwrap().unwrap());
        let outcomes = || {
            ["canceled", "limit", "success"]
                .map(|o| activity.ended.get_or_create(&OutcomeLabels { outcome: o }).get())
        };
        drop(begin());
        assert_eq!(outcomes(), [1, 0, 0]);
        begin().failed(ApiError::new(ErrorCode::QueryLimit, "too much"));
        assert_eq!(outcomes(), [1, 1, 0]);
        begin().succeeded();
        assert_eq!(outcomes(), [1, 1, 1]);
    }

    #[tokio::test]
    async fn an_abandoned_query_stops_and_is_counted() {
        let activity = Activity::default();
        let queue = one_permit();
        let permit = activity.begin(queue.acquire("a", None).await.unwrap());
        let deadline = Instant::now() + Duration::from_secs(600);
        let (started, running) = tokio::sync::oneshot::channel();
        let query = tokio::spawn(run_blocking(permit, deadline, |abort| {
            started.send(()).unwrap();
            loop {
                if let Some(abort) = abort() {
                    return Err::<(), _>(aborted(abort, "a test"));
                }
                std::thread::yield_now();
            }
        }));
        running.await.unwrap();
        assert_eq!((activity.running.get(), queue.stats().running), (1, 1));
        query.abort();
        // The permit becomes available when the thread has ended.
        let permit = queue.acquire("a", None).await.unwrap();
        assert_eq!(activity.running.get(), 0);
        let count = |outcome| activity.ended.get_or_create(&OutcomeLabels { outcome }).get();
        assert_eq!((count("canceled"), count("success")), (1, 0));

        let permit = activity.begin(permit);
        let late = run_blocking(permit, Instant::now(), |abort| match abort() {
            Some(abort) => Err(aborted(abort, "a test")),
            None => Ok(()),
        });
        let error = late.await.unwrap_err();
        assert_eq!(error.message, "query timed out in a test");
        assert_eq!(count("timeout"), 1);
    }
}
