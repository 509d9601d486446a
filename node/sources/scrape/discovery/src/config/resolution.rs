//! The resolution that a job allows for native histograms.

use quorate_series::histogram::{MAX_SCHEMA, MIN_SCHEMA};

/// The limits that a job sets on native histograms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Resolution {
    /// The finest schema.
    pub max_schema: Option<i32>,
    /// The maximum number of buckets. Empty buckets and the zero bucket don't count.
    pub max_buckets: Option<usize>,
}

/// Returns the finest schema whose buckets grow at least by this factor, or the coarsest schema if there is no such
/// schema. Returns `None`, which allows any schema, if the factor isn't above 1.
pub(super) fn schema_of_factor(factor: f64) -> Option<i32> {
    let is_wide_enough = |schema: &i32| f64::from(-*schema).exp2().exp2() >= factor;
    let finest = (MIN_SCHEMA..=MAX_SCHEMA).rfind(is_wide_enough);
    (factor > 1.0).then_some(finest.unwrap_or(MIN_SCHEMA))
}
