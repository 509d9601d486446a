//! The data model of series: their labels, their matchers, and their samples in memory.
//!
//! Storage, queries and protocols share these types. A type that only one of them needs belongs in that crate instead.

pub mod columns;
mod exemplar;
pub mod go_duration;
pub mod histogram;
pub mod labels;
pub mod matcher;
mod metadata;
mod needs;
pub mod number;
pub mod quote;
pub mod regex;
mod time_text;
pub mod varint;

#[cfg(test)]
extern crate self as quorate_series;
#[cfg(test)]
use quorate_golden as golden;
#[cfg(test)]
quorate_histogram_strategies::define!();

pub use columns::SampleColumns;
pub use exemplar::{Exemplar, SeriesExemplars};
pub use histogram::{CounterResetHint, Histogram, HistogramError};
pub use labels::{LabelError, Labels, LabelsBuilder};
pub use matcher::{MatchOp, Matcher, MatcherError, Values};
pub use metadata::{COUNTER_SUFFIXES, Metadata, MetricType};
pub use needs::Needs;
pub use regex::{GoRegex, GoRegexError};
pub use time_text::{DAY_MS, HOUR_MS, MAX_CLOCK_LAG_MS, show_duration_ms, show_time_ms};

/// The bits of the stale marker, a particular NaN that ends a series.
pub const STALE_NAN_BITS: u64 = 0x7ff0_0000_0000_0002;
