//! Tests of the statistics, on series whose right answer is known.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod band;
mod correlation;
mod outliers;
mod support;
mod trend;
