//! Runs long CPU-bound work from async code without delaying other tasks.

use quorate_lanes::at_low_priority;
use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs `work` on this thread. If `long` is set, another thread takes over the other tasks of this Tokio worker thread,
/// so that heartbeats are not delayed.
pub fn off_worker<T>(long: bool, work: impl FnOnce() -> T) -> T {
    let many = |handle: Handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread;
    if long && Handle::try_current().is_ok_and(many) {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Runs `work` from async code. If `long` is set, the work runs [at low priority](at_low_priority), and the worker's
/// other tasks keep running meanwhile.
pub fn off_worker_at_low_priority<T: Send>(long: bool, work: impl FnOnce() -> T + Send) -> T {
    if long {
        off_worker(true, || at_low_priority(work))
    } else {
        work()
    }
}
