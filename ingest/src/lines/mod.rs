//! Reads log lines.

mod decoded;

pub use decoded::{DecodedLines, LineLimits};
