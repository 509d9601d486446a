//! Points in virtual time.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

/// A point in virtual time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SimInstant(pub(crate) Duration);

impl SimInstant {
    /// The time at which a runtime starts. It is far from zero, so that callers can compute times before the start.
    pub(crate) const START: Self = Self(Duration::from_secs(1 << 32));

    /// Returns the time from the start of the runtime to this instant.
    pub fn elapsed_since_start(self) -> Duration {
        self - Self::START
    }
}

impl fmt::Debug for SimInstant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self < Self::START {
            write!(formatter, "-{:?}", Self::START - *self)
        } else {
            write!(formatter, "{:?}", self.elapsed_since_start())
        }
    }
}

impl Add<Duration> for SimInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for SimInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for SimInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl SubAssign<Duration> for SimInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for SimInstant {
    type Output = Duration;

    /// Returns zero if `earlier` is later, as the standard library's instants do.
    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}
