//! Exemplars: single observations, usually with the id of a trace.

use crate::Labels;

/// An example of the observations that a sample summarizes.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// The value observed.
    pub value: f64,
    /// The exemplar's labels, which usually hold the id of a trace.
    pub labels: Labels,
}

/// The exemplars of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct SeriesExemplars {
    /// The series' labels.
    pub labels: Labels,
    /// The exemplars, in order of time.
    pub exemplars: Vec<Exemplar>,
}
