//! Parsers for the formats that occur in log lines and in label values.

pub(crate) mod ip;
pub(crate) mod json;
pub(crate) mod pattern;
pub(crate) mod units;
