//! The value of a sample, and how it is read back.

use quorate_series::{CounterResetHint, Histogram, histogram::Span};

/// The value of a sample: the bits of a float, or the bits from which a histogram is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value {
    Float(u64),
    Histogram(u64),
}

/// Makes a histogram from `bits`. There are a few layouts, and some bits give stale markers.
pub fn histogram(bits: u64) -> Histogram {
    if bits.is_multiple_of(7) {
        return Histogram::stale();
    }
    let width = bits % 3;
    let buckets = (0..width).map(|bucket| ((bits >> 32) % 100 + bucket) as f64);
    let hints = [
        CounterResetHint::Unknown,
        CounterResetHint::Reset,
        CounterResetHint::NotReset,
        CounterResetHint::Gauge,
    ];
    Histogram {
        counter_reset_hint: hints[bits as usize / 3 % 4],
        schema: (bits % 5) as i32,
        count: (bits % 1000) as f64,
        sum: f64::from_bits(bits),
        positive_spans: vec![Span {
            offset: -1,
            length: width as u32,
        }],
        positive_buckets: buckets.collect(),
        ..Histogram::default()
    }
}

/// A sample that was read: time, bits of the number or of the histogram's sum, and the histogram.
pub type Row = (i64, u64, Option<Histogram>);

pub fn row(t: i64, value: Value) -> Row {
    match value {
        Value::Float(bits) => (t, bits, None),
        Value::Histogram(bits) => {
            let histogram = histogram(bits);
            (t, histogram.sum.to_bits(), Some(histogram))
        }
    }
}

/// Whether two values are indistinguishable.
pub fn same(a: Value, b: Value) -> bool {
    row(0, a) == row(0, b)
}
