//! Spawns a task, and waits for its output.

use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use thiserror::Error;
use tokio::sync::oneshot;

use crate::executor::Executor;

/// Why a task has no output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SimJoinError {
    /// The task panicked.
    #[error("the task panicked")]
    Panicked,
    /// The task was dropped before it had finished.
    #[error("the task was cancelled")]
    Cancelled,
}

/// Gives the output of a task. The task keeps running if its handle is dropped.
pub struct SimJoinHandle<T>(oneshot::Receiver<Result<T, SimJoinError>>);

impl<T: Send + 'static> SimJoinHandle<T> {
    pub(crate) fn spawn(future: impl Future<Output = T> + Send + 'static) -> Self {
        let (sender, receiver) = oneshot::channel();
        let task = AssertUnwindSafe(future).catch_unwind().map(|outcome| {
            // Sending fails if the handle was dropped, and then nobody needs the output.
            let _ = sender.send(outcome.map_err(|_| SimJoinError::Panicked));
        });
        Executor::current().spawn(task.boxed());
        Self(receiver)
    }
}

impl<T> Future for SimJoinHandle<T> {
    type Output = Result<T, SimJoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0
            .poll_unpin(context)
            .map(|received| received.unwrap_or(Err(SimJoinError::Cancelled)))
    }
}
