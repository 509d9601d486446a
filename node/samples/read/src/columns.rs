//! Columns as they are sent between nodes: packed by the codecs of storage, at a few bytes per sample.

use std::sync::Arc;

use quorate_series::{Histogram, SampleColumns};
use quorate_storage::codec::ints::{self, IntsEncoder};
use quorate_storage::codec::values::{ValuesDecoder, ValuesEncoder};

/// Returns the memory that unpacked samples take.
pub(super) fn samples_bytes(samples: &SampleColumns) -> usize {
    let histograms = samples
        .histograms
        .iter()
        .map(|(_, histogram)| histogram.memory_bytes());
    samples.len() * 16 + histograms.sum::<usize>()
}

/// Removes all samples but the newest. If the second newest sample is a histogram, it is kept in `samples.lead`, so
/// that a counter reset can still be detected.
pub(super) fn keep_newest(samples: &mut SampleColumns) {
    let Some(previous) = samples.len().checked_sub(2) else {
        return;
    };
    let newest = previous + 1;
    samples.lead = samples.histogram(previous).cloned();
    samples.histograms = Vec::from_iter(samples.histogram(newest).map(|histogram| (0, histogram.clone())));
    samples.timestamps.drain(..newest);
    samples.values.drain(..newest);
    if !samples.starts.is_empty() {
        samples.starts.drain(..newest);
    }
}

/// Packs columns, and reuses its buffers between calls.
#[derive(Default)]
pub(super) struct Packer {
    ints: IntsEncoder,
    values: ValuesEncoder,
    bits: Vec<u64>,
}

impl Packer {
    /// Packs a column of times or steps.
    pub(super) fn ints(&mut self, column: &[i64]) -> bytes::Bytes {
        let mut packed = Vec::new();
        self.ints.encode(column, &mut packed);
        packed.into()
    }

    /// Packs a column of values without loss.
    pub(super) fn values(&mut self, column: &[f64]) -> bytes::Bytes {
        self.bits.clear();
        self.bits.extend(column.iter().map(|value| value.to_bits()));
        let mut packed = Vec::new();
        if !column.is_empty() {
            self.values.encode(&self.bits, &mut packed);
        }
        packed.into()
    }
}

/// Packs a native histogram for sending.
pub(super) fn pack_histogram(histogram: &Histogram) -> bytes::Bytes {
    let mut encoded = Vec::new();
    histogram.encode(&mut encoded);
    encoded.into()
}

/// Unpacks columns, and reuses its buffers between calls. Errors say what is malformed.
#[derive(Default)]
pub(super) struct Unpacker {
    values: ValuesDecoder,
}

impl Unpacker {
    /// Unpacks a column of `count` integers. The memory for all of them is allocated at once.
    pub(super) fn ints(&self, packed: &[u8], count: usize) -> Result<Vec<i64>, String> {
        let mut column = Vec::new();
        ints::decode_all(packed, count, &mut column).map_err(|e| e.to_string())?;
        Ok(column)
    }

    /// The `count` values of a column.
    pub(super) fn values(&mut self, packed: &[u8], count: usize) -> Result<Vec<f64>, String> {
        let mut column = Vec::new();
        if count > 0 || !packed.is_empty() {
            let decoded = self.values.decode(packed, count, &mut column);
            decoded.map_err(|e| e.to_string())?;
        }
        Ok(column)
    }
}

/// Unpacks a native histogram that another node has sent.
pub(super) fn unpack_histogram(packed: &[u8]) -> Result<Arc<Histogram>, String> {
    Histogram::decode(packed).map(Arc::new).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_newest_sample_means_the_same_without_the_others(
            samples in proptest::collection::vec((any::<bool>(), 0..4_u8), 1..6),
            has_starts in any::<bool>(),
        ) {
            let mut all = SampleColumns::new();
            for (time_ms, (is_histogram, count)) in (1..).zip(samples) {
                let count = f64::from(count);
                if is_histogram {
                    all.push_histogram(time_ms, Arc::new(Histogram { count, ..Histogram::default() }));
                } else {
                    all.push(time_ms, count);
                }
                all.starts.extend(has_starts.then_some(-time_ms));
            }
            let mut newest = all.clone();
            keep_newest(&mut newest);
            all.settle_hints();
            newest.settle_hints();
            let last = all.len() - 1;
            prop_assert_eq!(&newest.timestamps[..], &all.timestamps[last..]);
            prop_assert_eq!(&newest.values[..], &all.values[last..]);
            prop_assert_eq!(newest.starts.first(), all.starts.last());
            let hint = |histogram: &Arc<Histogram>| (histogram.count, histogram.counter_reset_hint);
            prop_assert_eq!(newest.histogram(0).map(hint), all.histogram(last).map(hint));
        }

        #[test]
        fn columns_come_back_to_the_bit(
            times in proptest::collection::vec(any::<i64>(), 0..300),
            bits in proptest::collection::vec(any::<u64>(), 0..300),
        ) {
            let mut packer = Packer::default();
            let mut unpacker = Unpacker::default();
            let packed = packer.ints(&times);
            prop_assert_eq!(unpacker.ints(&packed, times.len()).unwrap(), times);
            let values: Vec<f64> = bits.iter().map(|bits| f64::from_bits(*bits)).collect();
            let packed = packer.values(&values);
            let back = unpacker.values(&packed, values.len()).unwrap();
            prop_assert_eq!(back.iter().map(|value| value.to_bits()).collect::<Vec<_>>(), bits);
        }

        #[test]
        fn damage_is_no_panic(packed in proptest::collection::vec(any::<u8>(), 0..60), count in 0usize..500) {
            let mut unpacker = Unpacker::default();
            let _ = (unpacker.ints(&packed, count), unpacker.values(&packed, count));
        }
    }
}
