//! Turns off openraft's histograms, by replacing the crate that it takes them from.
//!
//! openraft fills them even without its feature `runtime-stats`, which is the only way to read them. The first histogram
//! of `base2histogram` builds tables for all 16 precisions: 26 MiB that stay resident. This crate has only the items that
//! openraft names, and they keep nothing. Remove it once openraft makes that dependency optional.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that is always empty.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// An empty histogram.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a value.
    pub fn record(&mut self, _value: u64) {}

    /// Discards several equal values.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns the percentiles, which are all zero.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The number of samples and their percentiles, all zero.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart of empty histograms.
#[derive(Debug, Default, Clone)]
pub struct AsciiChart;

impl AsciiChart {
    /// An empty chart.
    pub fn new() -> Self {
        Self
    }

    /// Returns the chart unchanged, because a histogram has nothing to draw.
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }

    /// The chart as text.
    pub fn detailed(&self) -> impl fmt::Display {
        PercentileStats::default()
    }
}
