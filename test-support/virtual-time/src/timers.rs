//! Sleeps and timeouts in virtual time.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use thiserror::Error;

use crate::executor::{Executor, TimerKey};
use crate::instant::SimInstant;

/// A future that ends at a point in virtual time.
pub struct SimSleep {
    executor: Weak<Executor>,
    key: TimerKey,
}

impl SimSleep {
    pub(crate) fn until(deadline: SimInstant) -> Self {
        let executor = Executor::current();
        Self {
            executor: Arc::downgrade(&executor),
            key: executor.new_timer_key(deadline),
        }
    }
}

impl Future for SimSleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let executor = Executor::current();
        let (deadline, _) = self.key;
        if executor.now() >= deadline {
            return Poll::Ready(());
        }
        executor.set_timer(self.key, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for SimSleep {
    fn drop(&mut self) {
        if let Some(executor) = self.executor.upgrade() {
            executor.cancel_timer(self.key);
        }
    }
}

/// The error of a [`SimTimeout`] whose deadline has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the deadline has passed")]
pub struct Elapsed;

/// A future with a deadline. A future that is ready at its deadline still gives its output, as in tokio.
pub struct SimTimeout<F> {
    future: Pin<Box<F>>,
    sleep: SimSleep,
}

impl<F> SimTimeout<F> {
    pub(crate) fn new(deadline: SimInstant, future: F) -> Self {
        Self {
            future: Box::pin(future),
            sleep: SimSleep::until(deadline),
        }
    }
}

impl<F: Future> Future for SimTimeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.poll_unpin(context) {
            return Poll::Ready(Ok(output));
        }
        self.sleep.poll_unpin(context).map(|()| Err(Elapsed))
    }
}
