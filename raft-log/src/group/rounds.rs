//! Batches concurrent reads into rounds of leadership confirmation.
//!
//! A caller joins the round that has not started yet, because a running round may have determined its read index before
//! the call.
//!
//! A round belongs to all its callers, and keeps running while any of them waits. Suppose instead that it were
//! cancelled when the caller that started it gives up. Then each new round would be started by the caller with the
//! least time left, and on a slow link no round would ever finish.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use parking_lot::Mutex;
use quorate_fault::mutant;

type ReadRound<T> = BoxFuture<'static, T>;

/// The rounds of one group. One runs at a time.
pub(super) struct ReadRounds<T>(Arc<Inner<T>>);

struct Inner<T> {
    /// The round that callers can still join. The reference is weak, because a round holds a reference to its group,
    /// which would make a cycle.
    next: Mutex<Option<WeakShared<ReadRound<T>>>>,
    running: tokio::sync::Mutex<()>,
}

impl<T> Default for ReadRounds<T> {
    fn default() -> Self {
        ReadRounds(Arc::new(Inner {
            next: Mutex::default(),
            running: tokio::sync::Mutex::default(),
        }))
    }
}

impl<T: Clone + Send + Sync + 'static> ReadRounds<T> {
    /// Returns the result of a round that starts after this call. If no such round exists yet, `confirm` creates it.
    pub(super) fn join<F>(&self, confirm: impl FnOnce() -> F) -> Shared<ReadRound<T>>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let mut next = self.0.next.lock();
        let joined = next.as_ref().filter(|_| !mutant!("read_round_ends_with_caller"));
        if let Some(round) = joined.and_then(WeakShared::upgrade) {
            return round;
        }
        let inner = self.0.clone();
        let confirm = confirm();
        let round = async move {
            let _running = inner.running.lock().await;
            *inner.next.lock() = None;
            confirm.await
        };
        let round = round.boxed().shared();
        *next = round.downgrade();
        round
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::future::join_all;
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(400);

    /// A round whose result is the time of its start.
    async fn confirm() -> Instant {
        let started = Instant::now();
        sleep(ROUND_TRIP).await;
        started
    }

    #[tokio::test(start_paused = true)]
    async fn callers_that_give_up_take_no_round_from_the_others() {
        let rounds = &ReadRounds::default();
        let call = |number: u32| async move {
            sleep(Duration::from_millis(30) * number).await;
            let began = Instant::now();
            let has_long_timeout = number % 2 == 1;
            let limit = ROUND_TRIP.mul_f64(if has_long_timeout { 2.1 } else { 0.9 });
            let started = timeout(limit, rounds.join(confirm)).await.ok();
            assert_eq!(started.is_some(), has_long_timeout, "caller {number}");
            assert!(started.is_none_or(|started| started >= began), "caller {number}");
        };
        join_all((0..200).map(call)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_without_callers_is_dropped() {
        let rounds = ReadRounds::default();
        let group = Arc::new(());
        let holding = || {
            let group = group.clone();
            confirm().inspect(move |_| drop(group))
        };
        let calls = [(); 2].map(|()| timeout(ROUND_TRIP / 2, async { rounds.join(holding).await }));
        assert!(join_all(calls).await.iter().all(Result::is_err));
        assert_eq!(Arc::strong_count(&group), 1);
        let began = Instant::now();
        assert_eq!(rounds.join(confirm).await, began);
    }
}
