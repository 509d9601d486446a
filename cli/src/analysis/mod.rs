//! The commands of the analyzer.

pub mod advise;
pub mod diagnose;
pub mod explain;
