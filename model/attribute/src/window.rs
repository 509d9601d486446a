//! Windows of time.

use serde::{Deserialize, Serialize};

/// The times from `start_ns` to `end_ns`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// Nanoseconds since the Unix epoch.
    pub start_ns: u64,
    /// Nanoseconds since the Unix epoch.
    pub end_ns: u64,
}

impl Window {
    /// All times.
    pub const ALL: Window = Window {
        start_ns: 0,
        end_ns: u64::MAX,
    };

    /// Whether the window includes this time.
    pub fn contains(self, time_ns: u64) -> bool {
        (self.start_ns..=self.end_ns).contains(&time_ns)
    }
}
