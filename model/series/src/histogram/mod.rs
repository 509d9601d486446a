//! Native histograms: samples that hold a whole distribution.
//!
//! A histogram has either exponential or custom buckets. The resolution of exponential buckets is called the *schema*.
//! Exponential buckets are mirrored for negative numbers, with a zero bucket in between. Custom buckets lie between
//! explicit bounds. Only runs of populated buckets, called *spans*, are stored.
//!
//! Operations give the same results as in Prometheus. Judging by Prometheus's source code, the results are equal bit
//! for bit.

mod add;
mod bounds;
mod bytes;
mod iter;
mod json;
mod reset;
mod side;
mod text;
mod total;
mod trim;
mod validate;

pub use add::{IncompatibleSchemas, Reconciled};
pub use bounds::{bound, exponential_bound};
pub use bytes::HistogramDecodeError;
pub use iter::Bucket;
pub use json::push_point;
pub use total::{HistogramMean, HistogramSum};
pub use trim::Keep;
pub use validate::HistogramError;

/// The schema of custom buckets.
pub const CUSTOM_SCHEMA: i32 = -53;

/// The coarsest exponential schema.
pub const MIN_SCHEMA: i32 = -4;

/// The finest exponential schema.
pub const MAX_SCHEMA: i32 = 8;
/// The finest schema that is reserved for exponential buckets. A histogram whose schema is above [`MAX_SCHEMA`] but not
/// above this one is reduced to `MAX_SCHEMA`.
pub const FINEST_SCHEMA: i32 = 52;

/// What is known about a counter reset between a histogram and the previous histogram of its series.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash)]
pub enum CounterResetHint {
    /// Nothing is known, so the two histograms have to be compared.
    #[default]
    Unknown,
    /// There was a reset.
    Reset,
    /// There was no reset.
    NotReset,
    /// The series is a gauge: counts may fall.
    Gauge,
}

impl CounterResetHint {
    /// Returns the hint's number, from 0 to 3, as used in stored formats and in Prometheus's messages.
    pub fn code(self) -> u8 {
        match self {
            CounterResetHint::Unknown => 0,
            CounterResetHint::Reset => 1,
            CounterResetHint::NotReset => 2,
            CounterResetHint::Gauge => 3,
        }
    }

    /// Returns the hint whose number is `code`.
    pub fn of_code(code: u8) -> Option<CounterResetHint> {
        Some(match code {
            0 => CounterResetHint::Unknown,
            1 => CounterResetHint::Reset,
            2 => CounterResetHint::NotReset,
            3 => CounterResetHint::Gauge,
            _ => return None,
        })
    }
}

/// A stretch of buckets without a gap.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Hash)]
pub struct Span {
    /// For the first span, the index of its first bucket. For any later span, the number of buckets between it and the
    /// previous span.
    pub offset: i32,
    /// The number of buckets in the span.
    pub length: u32,
}

/// A native histogram. Its counts are absolute, not deltas, and are stored as floats. The counts of an integer
/// histogram are exact below 2^53.
///
/// Operations expect a layout that [`Histogram::check_layout`] accepts, and their results have such a layout too.
#[derive(Clone, Debug, Default)]
pub struct Histogram {
    /// Whether the counter was reset since the previous sample.
    pub counter_reset_hint: CounterResetHint,
    /// The resolution: each bucket is 2^(2^-schema) times as wide as the previous one. It is [`CUSTOM_SCHEMA`] for
    /// custom buckets.
    pub schema: i32,
    /// Half the width of the zero bucket.
    pub zero_threshold: f64,
    /// The number of observations in the zero bucket.
    pub zero_count: f64,
    /// The total number of observations.
    pub count: f64,
    /// The sum of all observations. In a stale marker, it is the stale NaN.
    pub sum: f64,
    /// Where the positive buckets, or the custom ones, are.
    pub positive_spans: Vec<Span>,
    /// Where the negative buckets are.
    pub negative_spans: Vec<Span>,
    /// One count for each bucket of the positive spans.
    pub positive_buckets: Vec<f64>,
    /// One count for each bucket of the negative spans.
    pub negative_buckets: Vec<f64>,
    /// The upper bounds of the custom buckets, in ascending order. The last bound, +Inf, is implied.
    pub custom_values: Vec<f64>,
}

impl Histogram {
    /// The marker that ends a series.
    pub fn stale() -> Histogram {
        Histogram {
            sum: f64::from_bits(crate::STALE_NAN_BITS),
            ..Histogram::default()
        }
    }

    /// Whether the histogram is a stale marker.
    pub fn is_stale(&self) -> bool {
        self.sum.to_bits() == crate::STALE_NAN_BITS
    }

    /// Whether the buckets have explicit bounds.
    pub fn uses_custom_buckets(&self) -> bool {
        self.schema == CUSTOM_SCHEMA
    }

    /// Whether the two histograms are equal, bit for bit, in everything but their counts, sums and hints.
    pub fn has_layout_of(&self, other: &Histogram) -> bool {
        self.schema == other.schema
            && self.zero_threshold.to_bits() == other.zero_threshold.to_bits()
            && self.positive_spans == other.positive_spans
            && self.negative_spans == other.negative_spans
            && self.positive_buckets.len() == other.positive_buckets.len()
            && self.negative_buckets.len() == other.negative_buckets.len()
            && same_bits(&self.custom_values, &other.custom_values)
    }

    /// Returns the memory that the histogram takes, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let spans = self.positive_spans.len() + self.negative_spans.len();
        let floats = self.positive_buckets.len() + self.negative_buckets.len() + self.custom_values.len();
        size_of::<Histogram>() + spans * size_of::<Span>() + floats * size_of::<f64>()
    }
}

/// Compares the bits of all numbers, so a NaN equals itself, and zero does not equal minus zero.
impl PartialEq for Histogram {
    fn eq(&self, other: &Histogram) -> bool {
        self.counter_reset_hint == other.counter_reset_hint
            && self.has_layout_of(other)
            && same_bits(
                &[self.zero_count, self.count, self.sum],
                &[other.zero_count, other.count, other.sum],
            )
            && same_bits(&self.positive_buckets, &other.positive_buckets)
            && same_bits(&self.negative_buckets, &other.negative_buckets)
    }
}

impl Eq for Histogram {}

fn same_bits(a: &[f64], b: &[f64]) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.to_bits() == b.to_bits())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_marker_is_known_by_its_sum() {
        assert!(Histogram::stale().is_stale());
        let nan = Histogram {
            sum: f64::NAN,
            ..Histogram::default()
        };
        assert!(!nan.is_stale());
        assert_eq!(nan, nan.clone());
        assert_ne!(nan, Histogram::stale());
    }
}
