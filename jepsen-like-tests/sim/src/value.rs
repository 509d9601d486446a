//! Sample values, as they are sent and compared: floats by their bits, native histograms by their seeds.

use quorate_series::{CounterResetHint, Histogram, histogram::Span};
use xxhash_rust::xxh3::xxh3_64;

/// A sample's value. Two values are equal only if all their bits are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// A number, by its bits.
    Float(u64),
    /// The histogram that [`histogram_of`] generates from this seed.
    Histogram(u64),
    /// A histogram that no seed generates, identified by the digest of its bytes.
    Strange(u64),
}

impl Value {
    /// Converts a value that was read from a shard.
    pub fn read(number: f64, histogram: Option<&Histogram>) -> Self {
        let Some(read) = histogram else {
            return Self::Float(number.to_bits());
        };
        let seed = if read.is_stale() { 0 } else { read.sum.to_bits() };
        if histogram_of(seed) == *read {
            return Self::Histogram(seed);
        }
        let mut bytes = Vec::new();
        read.encode(&mut bytes);
        Self::Strange(xxh3_64(&bytes))
    }

    /// Whether it is a native histogram.
    pub fn is_histogram(self) -> bool {
        !matches!(self, Self::Float(_))
    }
}

/// Returns a different histogram for each seed, in a few layouts and with every reset hint. Seed 0 gives the stale
/// marker.
pub fn histogram_of(seed: u64) -> Histogram {
    if seed == 0 {
        return Histogram::stale();
    }
    let hints = [
        CounterResetHint::Unknown,
        CounterResetHint::Reset,
        CounterResetHint::NotReset,
        CounterResetHint::Gauge,
    ];
    let length = (seed % 4) as u32;
    let buckets = (0..length).map(|bucket| (seed % 1_000) as f64 + f64::from(bucket) / 4.0);
    Histogram {
        counter_reset_hint: hints[(seed / 4 % 4) as usize],
        schema: (seed / 16 % 3) as i32,
        zero_threshold: 0.001,
        zero_count: (seed % 5) as f64,
        count: (seed % 100_000) as f64,
        sum: f64::from_bits(seed),
        positive_spans: vec![Span { offset: -1, length }],
        positive_buckets: buckets.collect(),
        ..Histogram::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bit_distinguishes_histograms() {
        for seed in [0, 1, 15, 77_777, (-0.5f64).to_bits()] {
            let made = histogram_of(seed);
            assert_eq!(Value::read(0.0, Some(&made)), Value::Histogram(seed));
            let other = Histogram {
                count: made.count + 1.0,
                ..made
            };
            assert!(matches!(Value::read(0.0, Some(&other)), Value::Strange(_)));
        }
        assert_eq!(Value::read(-0.0, None), Value::Float(1 << 63));
    }
}
