//! Prometheus's chunks of native histograms, as `tsdb/chunkenc/histogram.go` and `float_histogram.go` write them.

use quorate_proto::v1::histogram::{Count, ZeroCount};
use quorate_proto::v1::{BucketSpan, Histogram};
use quorate_series::STALE_NAN_BITS;

use super::bits::BitReader;
use super::xor::Value;
use crate::ChunkError;

/// Chunks of histograms whose counts are whole numbers.
pub const ENCODING_INTEGER: u8 = 2;
/// Chunks of histograms whose counts are floats.
pub const ENCODING_FLOAT: u8 = 3;
/// The size of the header, which has the number of samples and the flags.
const HEADER_BYTES: usize = 3;
/// The limit on a histogram's number of spans, buckets or custom bounds. It is far above what any real histogram has.
const MAX_CELLS: u64 = 1 << 16;
const CUSTOM_SCHEMA: i32 = -53;

/// The numeric values of the counter reset hints.
const RESET: u32 = 1;
const NOT_RESET: u32 = 2;
const GAUGE: u32 = 3;

/// The layout that all histograms of a chunk share.
struct Layout {
    schema: i32,
    zero_threshold: f64,
    positive: Vec<BucketSpan>,
    negative: Vec<BucketSpan>,
    custom_values: Vec<f64>,
}

/// Appends the histograms of a chunk, in time order.
pub fn decode(encoding: u8, data: &[u8], out: &mut Vec<Histogram>) -> Result<(), ChunkError> {
    let (header, body) = data
        .split_first_chunk::<HEADER_BYTES>()
        .ok_or(ChunkError::Truncated)?;
    let count = u16::from_be_bytes([header[0], header[1]]);
    if count == 0 {
        return Ok(());
    }
    let mut bits = BitReader::new(body);
    let layout = Layout::read(&mut bits)?;
    // `hints` has the counter reset hint of the first histogram, and that of all later histograms. No counter is reset
    // within a chunk. For the first histogram, the header is trusted if it reports a reset. If it reports no reset, the
    // hint is "unknown", because the preceding chunk may have been deleted.
    let hints = match header[2] >> 6 {
        0b11 => (GAUGE, GAUGE),
        0b10 => (RESET, NOT_RESET),
        _ => (0, NOT_RESET),
    };
    match encoding {
        ENCODING_INTEGER => integers(&mut bits, &layout, count, hints, out),
        ENCODING_FLOAT => floats(&mut bits, &layout, count, hints, out),
        other => Err(ChunkError::UnknownEncoding(other)),
    }
}

impl Layout {
    fn read(bits: &mut BitReader<'_>) -> Result<Layout, ChunkError> {
        let zero_threshold = match bits.read(8)? {
            0 => 0.0,
            255 => f64::from_bits(bits.read(64)?),
            // Any other byte encodes a power of two.
            exponent => 2f64.powi(exponent as i32 - 244),
        };
        let schema = i32::try_from(bits.varbit_int()?)
            .map_err(|_| ChunkError::OutOfRange("its schema is no number of 32 bits"))?;
        let positive = spans(bits)?;
        let negative = spans(bits)?;
        let mut custom_values = Vec::new();
        if schema == CUSTOM_SCHEMA {
            let count = bits.varbit_uint()?;
            check_count(count, "custom bounds")?;
            for _ in 0..count {
                custom_values.push(match bits.varbit_uint()? {
                    0 => f64::from_bits(bits.read(64)?),
                    // Any other number is the bound in thousandths, plus one.
                    thousandths => (thousandths - 1) as f64 / 1_000.0,
                });
            }
        }
        Ok(Layout {
            schema,
            zero_threshold,
            positive,
            negative,
            custom_values,
        })
    }

    /// Returns a histogram with this layout, whose counts the caller fills in. If the sum is a stale marker, the
    /// histogram has no layout.
    fn empty(&self, timestamp: i64, sum_bits: u64, reset_hint: u32) -> Histogram {
        let sum = Some(f64::from_bits(sum_bits));
        if sum_bits == STALE_NAN_BITS {
            return Histogram {
                sum,
                timestamp,
                ..Histogram::default()
            };
        }
        Histogram {
            sum,
            schema: self.schema,
            zero_threshold: self.zero_threshold,
            positive_spans: self.positive.clone(),
            negative_spans: self.negative.clone(),
            custom_values: self.custom_values.clone(),
            reset_hint,
            timestamp,
            ..Histogram::default()
        }
    }
}

fn spans(bits: &mut BitReader<'_>) -> Result<Vec<BucketSpan>, ChunkError> {
    let count = bits.varbit_uint()?;
    check_count(count, "spans")?;
    let mut spans = Vec::new();
    for _ in 0..count {
        let length =
            u32::try_from(bits.varbit_uint()?).map_err(|_| ChunkError::OutOfRange("a span is too long"))?;
        let offset =
            i32::try_from(bits.varbit_int()?).map_err(|_| ChunkError::OutOfRange("a span is too far"))?;
        spans.push(BucketSpan { offset, length });
    }
    let buckets: u64 = spans.iter().map(|span| u64::from(span.length)).sum();
    check_count(buckets, "buckets")?;
    Ok(spans)
}

fn check_count(count: u64, of: &'static str) -> Result<(), ChunkError> {
    if count > MAX_CELLS {
        return Err(ChunkError::TooMany { count, of });
    }
    Ok(())
}

fn buckets(spans: &[BucketSpan]) -> usize {
    spans.iter().map(|span| span.length as usize).sum()
}

/// An integer in delta-of-delta encoding.
#[derive(Clone, Copy, Default)]
struct Accelerated {
    value: i64,
    delta: i64,
}

impl Accelerated {
    /// Reads the change of the delta, and advances the value.
    fn next(&mut self, bits: &mut BitReader<'_>) -> Result<(), ChunkError> {
        self.delta = self.delta.wrapping_add(bits.varbit_int()?);
        self.value = self.value.wrapping_add(self.delta);
        Ok(())
    }
}

fn integers(
    bits: &mut BitReader<'_>,
    layout: &Layout,
    count: u16,
    hints: (u32, u32),
    out: &mut Vec<Histogram>,
) -> Result<(), ChunkError> {
    let first = |value: i64| Accelerated { value, delta: 0 };
    let mut time = first(bits.varbit_int()?);
    let mut total = first(bits.varbit_uint()? as i64);
    let mut zeros = first(bits.varbit_uint()? as i64);
    let mut sum = Value::new(bits.read(64)?);
    let positive = buckets(&layout.positive);
    // Each bucket is stored as its difference from the bucket before it.
    let mut deltas = Vec::new();
    for _ in 0..positive + buckets(&layout.negative) {
        deltas.push(first(bits.varbit_int()?));
    }
    for number in 0..count {
        if number > 0 {
            match number {
                1 => {
                    time.delta = bits.varbit_uint()? as i64;
                    time.value = time.value.wrapping_add(time.delta);
                }
                _ => time.next(bits)?,
            }
            total.next(bits)?;
            zeros.next(bits)?;
            sum.next(bits)?;
            if sum.bits != STALE_NAN_BITS {
                deltas.iter_mut().try_for_each(|delta| delta.next(bits))?;
            }
        }
        let hint = if number == 0 { hints.0 } else { hints.1 };
        let mut histogram = layout.empty(time.value, sum.bits, hint);
        if sum.bits != STALE_NAN_BITS {
            histogram.count = Some(Count::CountInt(total.value as u64));
            histogram.zero_count = Some(ZeroCount::ZeroCountInt(zeros.value as u64));
            let values: Vec<i64> = deltas.iter().map(|delta| delta.value).collect();
            let (one, other) = values.split_at(positive);
            histogram.positive_deltas = one.to_vec();
            histogram.negative_deltas = other.to_vec();
        }
        out.push(histogram);
    }
    Ok(())
}

fn floats(
    bits: &mut BitReader<'_>,
    layout: &Layout,
    count: u16,
    hints: (u32, u32),
    out: &mut Vec<Histogram>,
) -> Result<(), ChunkError> {
    let mut time = Accelerated {
        value: bits.varbit_int()?,
        delta: 0,
    };
    let positive = buckets(&layout.positive);
    // The values are stored in this order: the count, the zero count, the sum, and then the buckets.
    let mut values = Vec::new();
    for _ in 0..3 + positive + buckets(&layout.negative) {
        values.push(Value::new(bits.read(64)?));
    }
    for number in 0..count {
        let (heads, cells) = values.split_at_mut(3);
        if number > 0 {
            time.next(bits)?;
            heads.iter_mut().try_for_each(|value| value.next(bits))?;
            if heads[2].bits != STALE_NAN_BITS {
                cells.iter_mut().try_for_each(|value| value.next(bits))?;
            }
        }
        let hint = if number == 0 { hints.0 } else { hints.1 };
        let mut histogram = layout.empty(time.value, heads[2].bits, hint);
        if heads[2].bits != STALE_NAN_BITS {
            histogram.count = Some(Count::CountFloat(f64::from_bits(heads[0].bits)));
            histogram.zero_count = Some(ZeroCount::ZeroCountFloat(f64::from_bits(heads[1].bits)));
            let cells: Vec<f64> = cells.iter().map(|value| f64::from_bits(value.bits)).collect();
            let (one, other) = cells.split_at(positive);
            histogram.positive_counts = one.to_vec();
            histogram.negative_counts = other.to_vec();
        }
        out.push(histogram);
    }
    Ok(())
}
