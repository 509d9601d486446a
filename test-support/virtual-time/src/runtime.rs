//! The runtime, as openraft sees it.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use openraft_rt::{AsyncRuntime, Instant};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioWatch};
use rand::rngs::SmallRng;

use crate::executor::Executor;
use crate::instant::SimInstant;
use crate::join::{SimJoinError, SimJoinHandle};
use crate::timers::{Elapsed, SimSleep, SimTimeout};

/// A runtime with one thread and virtual time. `block_on` panics if its tasks deadlock.
pub struct SimRuntime {
    executor: Arc<Executor>,
}

impl SimRuntime {
    /// Creates a runtime. Two runtimes with the same seed run the same tasks in the same way.
    pub fn with_seed(seed: u64) -> Self {
        Self {
            executor: Executor::new(seed),
        }
    }

    /// Starts or stops recording every poll and random number.
    pub fn record_trace(&mut self, is_on: bool) {
        self.executor.record_trace(is_on);
    }

    /// Returns the events that were recorded since the last call.
    pub fn take_trace(&mut self) -> Vec<String> {
        self.executor.take_trace()
    }
}

impl fmt::Debug for SimRuntime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "SimRuntime at {:?}", self.executor.now())
    }
}

impl Drop for SimRuntime {
    fn drop(&mut self) {
        self.executor.drop_tasks();
    }
}

impl AsyncRuntime for SimRuntime {
    type JoinError = SimJoinError;
    type JoinHandle<T: Send + 'static> = SimJoinHandle<T>;
    type Sleep = SimSleep;
    type Instant = SimInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + Send> = SimTimeout<T>;
    type ThreadLocalRng = SmallRng;
    // tokio's channels and locks need no tokio runtime.
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: Send + 'static> = TokioMutex<T>;

    fn new(_threads: usize) -> Self {
        Self::with_seed(0)
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.executor.block_on(future)
    }

    fn spawn<T>(future: T) -> SimJoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        SimJoinHandle::spawn(future)
    }

    /// Runs `work` as an ordinary task, because a separate thread would make runs nondeterministic.
    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = io::Result<T>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Self::spawn(async { work() }).map_err(io::Error::other)
    }

    fn sleep(duration: Duration) -> SimSleep {
        SimSleep::until(SimInstant::now() + duration)
    }

    fn sleep_until(deadline: SimInstant) -> SimSleep {
        SimSleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> SimTimeout<F> {
        SimTimeout::new(SimInstant::now() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: SimInstant, future: F) -> SimTimeout<F> {
        SimTimeout::new(deadline, future)
    }

    fn is_panic(error: &SimJoinError) -> bool {
        *error == SimJoinError::Panicked
    }

    fn thread_rng() -> SmallRng {
        Executor::current().fork_random()
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use tokio::sync::watch;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn passes_the_conformance_suite_of_openraft() {
        openraft_rt::testing::Suite::<SimRuntime>::test_all();
    }

    #[test]
    fn the_clock_jumps_to_the_next_timer_that_is_still_awaited() {
        SimRuntime::with_seed(1).block_on(async {
            let timed_out = SimRuntime::timeout(HOUR, SimRuntime::sleep(HOUR * 2)).await;
            assert_eq!(timed_out, Err(Elapsed));
            assert_eq!(SimInstant::now().elapsed_since_start(), HOUR);
        });
    }

    #[test]
    #[should_panic(expected = "deadlock at 3600s")]
    fn a_deadlock_panics() {
        SimRuntime::with_seed(1).block_on(async {
            let finished = SimRuntime::timeout(HOUR * 2, SimRuntime::sleep(HOUR)).await;
            assert_eq!(finished, Ok(()));
            std::future::pending::<()>().await;
        });
    }

    /// Returns the order in which twenty receivers of one channel see its change.
    fn order_of_receivers(seed: u64) -> Vec<u32> {
        let order = Arc::new(Mutex::new(Vec::new()));
        SimRuntime::with_seed(seed).block_on(async {
            let (sender, receiver) = watch::channel(());
            for number in 0..20 {
                let mut receiver = receiver.clone();
                let order = order.clone();
                drop(SimRuntime::spawn(async move {
                    receiver.changed().await.unwrap();
                    order.lock().push(number);
                }));
            }
            SimRuntime::sleep(HOUR).await;
            sender.send(()).unwrap();
            SimRuntime::sleep(HOUR).await;
        });
        order.lock().clone()
    }

    #[test]
    fn the_order_of_woken_tasks_depends_only_on_the_seed() {
        assert_eq!(order_of_receivers(1).len(), 20);
        assert_eq!(order_of_receivers(1), order_of_receivers(1));
        assert_ne!(order_of_receivers(1), order_of_receivers(2));
    }
}
