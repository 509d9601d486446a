//! A read at one replica.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use quorate_ring::balance::Pick;
use tokio::time::Instant;

/// The node that a read is sent to.
#[derive(Debug, Clone)]
pub struct Target {
    /// The id of the node.
    pub node: u64,
    responded: Arc<OnceLock<Instant>>,
}

impl Target {
    /// Signals that the first message of the response has arrived. If the read was hedged, the first attempt to signal
    /// this wins, and the other attempt is dropped. Call this before allocating memory for the message, so that a read
    /// never holds two responses in memory.
    pub fn responds(&self) {
        self.responded.get_or_init(Instant::now);
    }
}

pub(super) struct Attempt<F> {
    pub(super) target: Target,
    /// The balancer's pick, or `None` if the node was chosen without the balancer.
    pub(super) pick: Option<Pick<u64>>,
    pub(super) read: Pin<Box<F>>,
    started: Instant,
}

impl<F: Future> Attempt<F> {
    pub(super) fn new(node: u64, pick: Option<Pick<u64>>, read_at: impl FnOnce(Target) -> F) -> Self {
        let target = Target {
            node,
            responded: Arc::default(),
        };
        Attempt {
            read: Box::pin(read_at(target.clone())),
            target,
            pick,
            started: Instant::now(),
        }
    }

    /// Waits until the response begins, and then returns `None`. If the read has ended by then, returns its result
    /// instead.
    pub(super) async fn response(&mut self) -> Option<F::Output> {
        poll_fn(|context| match self.read.as_mut().poll(context) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending if self.target.responded.get().is_some() => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        })
        .await
    }

    /// Returns the time until the response began. This measure depends little on the size of the response, unlike the
    /// time until the response ended.
    pub(super) fn latency(&self) -> Duration {
        let responded = self.target.responded.get().copied();
        responded.unwrap_or_else(Instant::now) - self.started
    }
}
