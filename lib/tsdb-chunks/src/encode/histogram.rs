//! Encodes native histograms as Prometheus's chunks of float histograms, `tsdb/chunkenc/float_histogram.go`.

use std::sync::Arc;

use quorate_series::{CounterResetHint, Histogram, histogram::Span};

use super::bits::{BitWriter, ValueWriter};

/// The maximum number of samples in a chunk.
const SAMPLES_PER_CHUNK: usize = 120;
/// The size at which a chunk gets no more samples, in bytes before compression.
const CHUNK_BYTES: usize = 256 << 10;

/// Returns how many of the histograms, from the first one on, fit into one chunk. Besides the limits on samples and
/// bytes, a change of the buckets or a counter reset ends a chunk, because readers assume that neither happens within a
/// chunk.
pub fn chunk_length<'a>(mut histograms: impl Iterator<Item = &'a Arc<Histogram>>) -> usize {
    let Some(mut last) = histograms.next() else {
        return 0;
    };
    let mut count = 1;
    let mut bytes = last.memory_bytes();
    for histogram in histograms {
        bytes += histogram.memory_bytes();
        if count == SAMPLES_PER_CHUNK || bytes > CHUNK_BYTES || !continues(last, histogram) {
            break;
        }
        last = histogram;
        count += 1;
    }
    count
}

/// Whether a histogram has the same layout as the one before, and can follow it without a counter reset.
fn continues(before: &Histogram, now: &Histogram) -> bool {
    let is_gauge = |h: &Histogram| h.counter_reset_hint == CounterResetHint::Gauge;
    let grown = |before: &[f64], now: &[f64]| before.iter().zip(now).all(|(before, now)| now >= before);
    let same_layout = before.schema == now.schema
        && before.zero_threshold.to_bits() == now.zero_threshold.to_bits()
        && before.positive_spans == now.positive_spans
        && before.negative_spans == now.negative_spans
        && before.custom_values == now.custom_values;
    let is_counter_growing = now.counter_reset_hint != CounterResetHint::Reset
        && now.count >= before.count
        && now.zero_count >= before.zero_count
        && grown(&before.positive_buckets, &now.positive_buckets)
        && grown(&before.negative_buckets, &now.negative_buckets);
    same_layout
        && !before.is_stale()
        && !now.is_stale()
        && is_gauge(before) == is_gauge(now)
        && (is_gauge(now) || is_counter_growing)
}

/// Encodes histograms as one chunk. [`chunk_length`] must have found that they fit together.
pub fn encode(samples: &[(i64, &Arc<Histogram>)]) -> Vec<u8> {
    let Some((first_ms, first)) = samples.first() else {
        return Vec::new();
    };
    let count = u16::try_from(samples.len()).unwrap_or(u16::MAX);
    let flags = match first.counter_reset_hint {
        CounterResetHint::Unknown => 0,
        CounterResetHint::NotReset => 0b0100_0000,
        CounterResetHint::Reset => 0b1000_0000,
        CounterResetHint::Gauge => 0b1100_0000,
    };
    let [high, low] = count.to_be_bytes();
    let mut bits = BitWriter::after(vec![high, low, flags]);
    layout(&mut bits, first);
    bits.varbit_int(*first_ms);
    let mut values: Vec<ValueWriter> = Vec::new();
    for value in numbers(first) {
        let mut writer = ValueWriter::default();
        writer.first(&mut bits, value.to_bits());
        values.push(writer);
    }
    let mut last_ms = *first_ms;
    let mut last_delta = 0;
    for (time_ms, histogram) in samples.iter().take(usize::from(count)).skip(1) {
        let delta = time_ms.wrapping_sub(last_ms);
        bits.varbit_int(delta.wrapping_sub(last_delta));
        last_ms = *time_ms;
        last_delta = delta;
        for (writer, value) in values.iter_mut().zip(numbers(histogram)) {
            writer.write(&mut bits, value.to_bits());
        }
    }
    bits.bytes
}

/// Returns the numbers of a histogram that change from sample to sample.
fn numbers(histogram: &Histogram) -> impl Iterator<Item = f64> {
    let buckets = histogram
        .positive_buckets
        .iter()
        .chain(&histogram.negative_buckets);
    [histogram.count, histogram.zero_count, histogram.sum]
        .into_iter()
        .chain(buckets.copied())
}

fn layout(bits: &mut BitWriter, histogram: &Histogram) {
    let threshold = histogram.zero_threshold;
    let raw = threshold.to_bits();
    // Powers of two from 2^-243 to 2^10 take one byte. Negative and subnormal numbers need no separate check, because
    // `exponent` is outside that range for them.
    let exponent = (raw >> 52) as i64 - 1_023;
    match raw & ((1 << 52) - 1) {
        _ if threshold == 0.0 => bits.write(0, 8),
        0 if (-243..=10).contains(&exponent) => bits.write((exponent + 244) as u64, 8),
        _ => {
            bits.write(255, 8);
            bits.write(raw, 64);
        }
    }
    bits.varbit_int(histogram.schema.into());
    spans(bits, &histogram.positive_spans);
    spans(bits, &histogram.negative_spans);
    if histogram.uses_custom_buckets() {
        bits.varbit_uint(histogram.custom_values.len() as u64);
        for bound in &histogram.custom_values {
            custom_bound(bits, *bound);
        }
    }
}

fn spans(bits: &mut BitWriter, spans: &[Span]) {
    bits.varbit_uint(spans.len() as u64);
    for span in spans {
        bits.varbit_uint(span.length.into());
        bits.varbit_int(span.offset.into());
    }
}

/// Writes a custom bound: as an integer if it is a small number of thousandths, and otherwise as its raw bits.
fn custom_bound(bits: &mut BitWriter, bound: f64) {
    let thousandths = (bound * 1_000.0).round();
    let is_small = (0.0..=33_554_430.0).contains(&(bound * 1_000.0));
    if is_small && thousandths / 1_000.0 == bound {
        return bits.varbit_uint(thousandths as u64 + 1);
    }
    bits.write(0, 1);
    bits.write(bound.to_bits(), 64);
}
