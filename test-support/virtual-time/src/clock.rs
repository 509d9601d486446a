//! Reads the clock of the runtime that runs on this thread.

use std::time::Duration;

use openraft_rt::Instant;

use crate::executor::Executor;
use crate::instant::SimInstant;

impl SimInstant {
    /// Returns the current time, or `None` outside a runtime.
    pub fn try_now() -> Option<Self> {
        Executor::try_current().map(|executor| executor.now())
    }
}

impl Instant for SimInstant {
    fn now() -> Self {
        Executor::current().now()
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}
