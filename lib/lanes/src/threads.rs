//! Threads of the low lane.

use std::cell::Cell;

use rustix::process::{getpid, getpriority_process, setpriority_process};
use rustix::thread::gettid;

use crate::Lane;

/// The niceness that a thread of the low lane has in addition to that of the process. It gives the thread a tenth of a
/// contended core. `SCHED_IDLE` isn't used because it could starve the thread, and with it every thread that waits for
/// a lock that the starved thread holds.
const NICENESS: i32 = 10;

thread_local! {
    static LANE: Cell<Lane> = const { Cell::new(Lane::High) };
}

/// The lane of this thread.
pub fn thread_lane() -> Lane {
    LANE.get()
}

/// Moves this thread to the low lane. This is permanent, because a process without privileges can't raise its priority
/// again.
pub fn lower_priority() {
    LANE.set(Lane::Low);
    let lower = |usual| setpriority_process(Some(gettid()), usual + NICENESS);
    if let Err(error) = getpriority_process(Some(getpid())).and_then(lower) {
        tracing::debug!(%error, "a thread for background work keeps the usual priority");
    }
}

/// Runs `work` on a new thread of the low lane, and blocks until it has ended. The calling thread does the work itself
/// if it is already in that lane, or if no thread can be started.
pub fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if thread_lane() == Lane::Low {
        return work();
    }
    let mut work = Some(work);
    let mut run = || work.take().expect("only one of the two threads runs it")();
    let ended = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("background".into());
        let started = thread.spawn_scoped(scope, || {
            lower_priority();
            run()
        });
        started.map(|thread| thread.join())
    });
    match ended {
        Ok(joined) => joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => run(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_new_thread_has_the_lower_priority() {
        let niceness = || getpriority_process(Some(gettid())).unwrap();
        let before = niceness();
        assert_eq!(at_low_priority(niceness), (before + NICENESS).min(19));
        assert_eq!(at_low_priority(thread_lane), Lane::Low);
        assert_eq!((niceness(), thread_lane()), (before, Lane::High));
    }

    #[test]
    fn a_thread_of_the_low_lane_starts_no_other() {
        let id = || std::thread::current().id();
        at_low_priority(|| assert_eq!(at_low_priority(id), id()));
    }
}
