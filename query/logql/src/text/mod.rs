//! Readers of the formats that lines and the values of labels have.

pub(crate) mod ip;
pub(crate) mod json;
pub(crate) mod pattern;
pub(crate) mod units;
