//! The cluster's removal time: data is removed from disk by elapsed time, not by the wall clock (CLK-2).

mod clock;
mod document;

pub use clock::{REMOVAL_HOLD_MS, RemovalClock};
pub(crate) use document::{StoredClock, replacement};
