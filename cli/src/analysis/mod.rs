//! The commands `advise`, `diagnose` and `explain`.

pub mod advise;
pub mod diagnose;
pub mod explain;
