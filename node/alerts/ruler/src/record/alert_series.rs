//! Writes `ALERTS` and `ALERTS_FOR_STATE` in the background, because alerting must keep working even if storage is full
//! (ALR-3).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::{is_out_of_capacity, write_each};
use crate::backend::{Recorder, Sample};

/// The number of a tenant's waiting samples at which further writes are dropped. It is enough for two rules that each
/// have `alerting.max_alerts` alerts.
const MAX_WAITING: usize = 400_000;
/// Waiting writes are merged into one until it has this many samples. While more samples than this are queued,
/// evaluations don't wait for their writes, unless a later rule reads the samples.
const JOINED: usize = 10_000;
/// How long a write is retried while a shard has no leader.
const RETRY_FOR: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_millis(250);

/// Why the last samples of a rule were not stored; empty if they were.
pub(crate) type Problem = Arc<Mutex<String>>;

struct Write {
    samples: Vec<Sample>,
    problem: Problem,
    /// A sender that is dropped when the write has ended.
    _ended: oneshot::Sender<()>,
}

#[derive(Default)]
struct Shared {
    waiting: AtomicUsize,
    is_failing: AtomicBool,
    not_stored: Counter,
}

/// A tenant's queue of samples to write. Samples are written in order. The task that writes them ends once the last
/// clone is dropped and the queue is empty.
#[derive(Clone)]
pub(crate) struct AlertSeries {
    writes: mpsc::UnboundedSender<Write>,
    shared: Arc<Shared>,
}

impl AlertSeries {
    pub(crate) fn new(recorder: Arc<dyn Recorder>, tenant: Arc<str>, not_stored: Counter) -> AlertSeries {
        let (writes, waiting) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            not_stored,
            ..Shared::default()
        });
        tokio::spawn(write_all(recorder, tenant, shared.clone(), waiting));
        AlertSeries { writes, shared }
    }

    /// Queues samples. The returned channel is closed when the samples have been written, or when the write is
    /// abandoned.
    pub(crate) fn write(&self, samples: Vec<Sample>, problem: Problem) -> oneshot::Receiver<()> {
        let (_ended, ended) = oneshot::channel();
        if samples.is_empty() {
            problem.lock().clear();
        } else if self.shared.waiting.load(Ordering::Relaxed) >= MAX_WAITING {
            self.shared.not_stored.inc_by(samples.len() as u64);
            *problem.lock() = format!("more than {MAX_WAITING} earlier samples still wait to be written");
        } else {
            self.shared.waiting.fetch_add(samples.len(), Ordering::Relaxed);
            // The send can't fail, because the writing task lives as long as this sender.
            let _ = self.writes.send(Write {
                samples,
                problem,
                _ended,
            });
        }
        ended
    }

    /// Whether samples that are queued now are likely to be written at once.
    pub(crate) fn is_prompt(&self) -> bool {
        self.shared.waiting.load(Ordering::Relaxed) <= JOINED
            && !self.shared.is_failing.load(Ordering::Relaxed)
    }
}

async fn write_all(
    recorder: Arc<dyn Recorder>,
    tenant: Arc<str>,
    shared: Arc<Shared>,
    mut waiting: mpsc::UnboundedReceiver<Write>,
) {
    while let Some(first) = waiting.recv().await {
        let mut count = first.samples.len();
        let mut writes = vec![first];
        while count < JOINED
            && let Ok(write) = waiting.try_recv()
        {
            count += write.samples.len();
            writes.push(write);
        }
        let rules: Vec<&[Sample]> = writes.iter().map(|write| write.samples.as_slice()).collect();
        let until = Instant::now() + RETRY_FOR;
        let written = loop {
            let written = write_each(&*recorder, &tenant, &rules).await;
            let was_failing = shared.is_failing.swap(written.is_err(), Ordering::Relaxed);
            let Err(error) = &written else { break written };
            if !was_failing {
                tracing::warn!(%tenant, %error, "the series ALERTS can't be written; alerts are sent all the same");
            }
            if is_out_of_capacity(error) || Instant::now() >= until {
                break written;
            }
            tokio::time::sleep(RETRY).await;
        };
        for (at, write) in writes.iter().enumerate() {
            let (samples, problem) = match written.as_ref().map(|refusals| &refusals[at]) {
                Ok(Some(refusal)) if !refusal.are_duplicates => (refusal.samples, refusal.text.clone()),
                Ok(_) => (0, String::new()),
                Err(error) => (write.samples.len() as u64, error.message.clone()),
            };
            shared.not_stored.inc_by(samples);
            *write.problem.lock() = problem;
        }
        shared.waiting.fetch_sub(count, Ordering::Relaxed);
    }
}
