//! Runs blocking work outside of the runtime's worker threads.

use std::io;
use std::sync::LazyLock;

use quorate_lanes::{Lane, lower_priority};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinError;

/// Runs `work` on tokio's blocking pool. Outside of a tokio runtime, `work` runs on the calling thread, because the
/// simulator has one thread and must stay deterministic.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    match Handle::try_current() {
        Ok(handle) => handle.spawn_blocking(work).await.map_err(failed),
        Err(_) => Ok(work()),
    }
}

/// As [`run_blocking`], on a thread of `lane`. The runtime's shutdown doesn't wait for work in the low lane.
pub async fn run_in_lane<T: Send + 'static>(
    lane: Lane,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    // This runtime exists only for its blocking pool. A thread can't regain its normal priority after it has lowered
    // it, so the lanes can't share a pool.
    static LOW_LANE: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
        Builder::new_current_thread()
            .thread_name("low-lane")
            .on_thread_start(lower_priority)
            .build()
    });
    if lane == Lane::Low
        && let Ok(caller) = Handle::try_current()
        && let Ok(pool) = &*LOW_LANE
    {
        let work = move || {
            // Enter the caller's runtime, because the pool's own runtime never runs tasks or timers.
            let _entered = caller.enter();
            work()
        };
        return pool.spawn_blocking(work).await.map_err(failed);
    }
    run_blocking(work).await
}

fn failed(error: JoinError) -> io::Error {
    io::Error::other(format!("blocking work failed: {error}"))
}
