//! The resolution that a job allows for native histograms.

use quorate_series::histogram::{MAX_SCHEMA, MIN_SCHEMA};

/// What a job allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Resolution {
    /// The finest schema.
    pub max_schema: Option<i32>,
    /// Empty buckets and the zero bucket don't count.
    pub max_buckets: Option<usize>,
}

/// The finest schema whose buckets grow at least by this factor, else the coarsest. `None`: any will do.
pub(super) fn schema_of_factor(factor: f64) -> Option<i32> {
    let is_wide_enough = |schema: &i32| f64::from(-*schema).exp2().exp2() >= factor;
    let finest = (MIN_SCHEMA..=MAX_SCHEMA).rfind(is_wide_enough);
    (factor > 1.0).then_some(finest.unwrap_or(MIN_SCHEMA))
}
