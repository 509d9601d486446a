//! Exemplars: single observations, mostly with the id of a trace.

use crate::Labels;

/// An observation behind a sample.
#[derive(Clone, Debug, PartialEq)]
pub struct Exemplar {
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// The value observed.
    pub value: f64,
    /// Mostly the id of a trace.
    pub labels: Labels,
}

/// The exemplars of one series.
#[derive(Clone, Debug, PartialEq)]
pub struct SeriesExemplars {
    /// The series' labels.
    pub labels: Labels,
    /// In order of time.
    pub exemplars: Vec<Exemplar>,
}
