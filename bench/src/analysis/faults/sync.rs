//! The synchronisation primitives that the threads of a service use.

use std::io::{Error, Result};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A mutex that ignores poisoning.
#[derive(Debug, Default)]
pub(super) struct Shared<T>(Mutex<T>);

impl<T> Shared<T> {
    pub(super) fn new(value: T) -> Shared<T> {
        Shared(Mutex::new(value))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A limited number of slots: the connections of a pool, workers, or the places in a queue.
#[derive(Debug)]
pub(super) struct Slots {
    size: usize,
    used: Shared<usize>,
    freed: Condvar,
}

impl Slots {
    pub(super) fn new(size: usize) -> Slots {
        Slots {
            size,
            used: Shared::default(),
            freed: Condvar::new(),
        }
    }

    pub(super) fn used(&self) -> usize {
        *self.used.lock()
    }

    pub(super) fn take(&self, timeout: Duration) -> Result<()> {
        let waited = self
            .freed
            .wait_timeout_while(self.used.lock(), timeout, |used| *used == self.size);
        let (mut used, waited) = waited.unwrap_or_else(PoisonError::into_inner);
        if waited.timed_out() {
            return Err(Error::other("no slot became free"));
        }
        *used += 1;
        Ok(())
    }

    pub(super) fn give_back(&self) {
        *self.used.lock() -= 1;
        self.freed.notify_one();
    }
}
