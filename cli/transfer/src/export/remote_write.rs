//! Requests of remote write 1.0, with the exact bits of every value.

use std::ops::Range;

use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use quorate_client::histogram::Count;
use quorate_client::{Exemplar, Histogram, LabelSet, MetricMetadata, SeriesData};

/// The number of samples at which a request is sent.
const REQUEST_SAMPLES: u64 = 10_000;
/// The size at which a request is sent, no matter how few samples it has.
const REQUEST_BYTES: usize = 1 << 20;
/// The maximum number of floats in a `Run`. Runs of native histograms are shorter, because a histogram may have
/// thousands of buckets.
const RUN_NUMBERS: usize = 5_000;
const RUN_HISTOGRAMS: usize = 50;

// The field numbers of `WriteRequest`, `TimeSeries`, `Label` and `Sample`.
const REQUEST_SERIES: u32 = 1;
const REQUEST_METADATA: u32 = 3;
const SERIES_LABELS: u32 = 1;
const SERIES_SAMPLES: u32 = 2;
const SERIES_EXEMPLARS: u32 = 3;
const SERIES_HISTOGRAMS: u32 = 4;
const LABEL_NAME: u32 = 1;
const LABEL_VALUE: u32 = 2;
const SAMPLE_VALUE: u32 = 1;
const SAMPLE_TIMESTAMP: u32 = 2;

/// A `prometheus.WriteRequest` that is being built.
#[derive(Default)]
pub(super) struct Body {
    pub(super) bytes: Vec<u8>,
    pub(super) samples: u64,
    /// The ranges in `bytes` of the series that have several samples. `probes` sends such a series again to test
    /// whether the request has arrived. A series with one sample is useless for this test, because Prometheus accepts a
    /// repeat of its newest sample.
    long_series: Vec<Range<usize>>,
}

impl Body {
    /// Adds a `prometheus.TimeSeries`.
    pub(super) fn push(&mut self, labels: &LabelSet, run: Option<&Run<'_>>, exemplars: &[Exemplar]) {
        // Prometheus processes the exemplars of a `TimeSeries` before its histograms, and drops the exemplars of a
        // series that it doesn't know yet. So the exemplars are sent after the histograms, in a separate `TimeSeries`.
        if matches!(run, Some(Run::Histograms(_))) && !exemplars.is_empty() {
            self.push(labels, run, &[]);
            return self.push(labels, None, exemplars);
        }
        let from = self.bytes.len();
        let samples = self.samples;
        let mut series = Vec::with_capacity(256);
        let mut field = Vec::new();
        for (name, value) in labels.iter() {
            field.clear();
            push_bytes(&mut field, LABEL_NAME, name.as_bytes());
            push_bytes(&mut field, LABEL_VALUE, value.as_bytes());
            push_bytes(&mut series, SERIES_LABELS, &field);
        }
        match run {
            Some(Run::Numbers(timestamps_ms, values)) => {
                for (timestamp_ms, value) in timestamps_ms.iter().zip(*values) {
                    field.clear();
                    encode_key(SAMPLE_VALUE, WireType::SixtyFourBit, &mut field);
                    field.extend_from_slice(&value.to_bits().to_le_bytes());
                    encode_key(SAMPLE_TIMESTAMP, WireType::Varint, &mut field);
                    encode_varint(*timestamp_ms as u64, &mut field);
                    push_bytes(&mut series, SERIES_SAMPLES, &field);
                }
                self.samples += values.len() as u64;
            }
            Some(Run::Histograms(histograms)) => {
                for histogram in *histograms {
                    push_bytes(&mut series, SERIES_HISTOGRAMS, &histogram.encode_to_vec());
                }
                self.samples += histograms.len() as u64;
            }
            None => {}
        }
        for exemplar in exemplars {
            push_bytes(&mut series, SERIES_EXEMPLARS, &exemplar.encode_to_vec());
        }
        push_bytes(&mut self.bytes, REQUEST_SERIES, &series);
        if self.samples > samples + 1 {
            self.long_series.push(from..self.bytes.len());
        }
    }

    /// Returns up to two probe requests: one with the first series that has several samples, and one with the last.
    /// Prometheus rejects them if it has already accepted the whole request.
    pub(super) fn probes(&self) -> impl Iterator<Item = &[u8]> {
        let mut series = self.long_series.iter();
        let ends = series.next().into_iter().chain(series.next_back());
        ends.map(|series| &self.bytes[series.clone()])
    }

    pub(super) fn push_metadata(&mut self, metadata: &MetricMetadata) {
        push_bytes(&mut self.bytes, REQUEST_METADATA, &metadata.encode_to_vec());
    }

    /// Whether the request has enough samples or bytes to be sent.
    pub(super) fn is_full(&self) -> bool {
        self.samples >= REQUEST_SAMPLES || self.bytes.len() >= REQUEST_BYTES
    }
}

/// Samples of one kind that follow each other in time.
#[derive(Debug, PartialEq)]
pub(super) enum Run<'a> {
    Numbers(&'a [i64], &'a [f64]),
    Histograms(&'a [Histogram]),
}

impl Run<'_> {
    /// Returns the time of the run's last sample.
    pub(super) fn last_ms(&self) -> i64 {
        let last_ms = match self {
            Run::Numbers(timestamps_ms, _) => timestamps_ms.last(),
            Run::Histograms(histograms) => histograms.last().map(|last| &last.timestamp),
        };
        last_ms.copied().unwrap_or(i64::MIN)
    }
}

/// Splits a series into runs of one sample type, in time order.
///
/// This is needed because Prometheus 2 stores a request's samples type by type, and drops samples that end up out of
/// order that way. Prometheus 2 also treats an empty float histogram, such as a stale marker, as an integer histogram.
/// So empty histograms form separate runs.
pub(super) fn runs(series: &SeriesData) -> impl Iterator<Item = Run<'_>> {
    let mut timestamps_ms = &series.timestamps_ms[..];
    let mut values = &series.values[..];
    let mut histograms = &series.histograms[..];
    let is_empty =
        |histogram: &Histogram| !matches!(histogram.count, Some(Count::CountFloat(count)) if count > 0.0);
    std::iter::from_fn(move || {
        let until_ms = histograms.first().map_or(i64::MAX, |first| first.timestamp);
        let count = timestamps_ms
            .partition_point(|time_ms| *time_ms <= until_ms)
            .min(RUN_NUMBERS);
        if count > 0 {
            return Some(Run::Numbers(
                timestamps_ms.split_off(..count)?,
                values.split_off(..count)?,
            ));
        }
        let first = histograms.first()?;
        let until_ms = timestamps_ms.first().unwrap_or(&i64::MAX);
        let belongs = |next: &&Histogram| next.timestamp <= *until_ms && is_empty(next) == is_empty(first);
        let count = histograms.iter().take(RUN_HISTOGRAMS).take_while(belongs).count();
        histograms.split_off(..count).map(Run::Histograms)
    })
}

fn push_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_by_our_own_decoder_bit_for_bit() {
        let mut body = Body::default();
        let odd = f64::from_bits(0x7ff0_0000_0000_0002);
        let labels = [("__name__", "up"), ("job", "ü")];
        let values = [1.5, odd];
        let run = Run::Numbers(&[-5, 1_700_000_000_000], &values);
        body.push(&labels.into_iter().collect(), Some(&run), &[]);
        let body = snap::raw::Encoder::new().compress_vec(&body.bytes).unwrap();
        let mut batch = quorate_ingest::Batch::default();
        let limits = quorate_ingest::DecodeLimits::DEFAULT;
        quorate_ingest::decode_snappy_write_request(&body, &limits, &mut batch).unwrap();
        let series = batch.get(0).unwrap();
        assert_eq!(series.timestamps(), [-5, 1_700_000_000_000]);
        let bits: Vec<u64> = series.values().iter().map(|value| value.to_bits()).collect();
        assert_eq!(bits, [1.5f64.to_bits(), odd.to_bits()]);
    }

    #[test]
    fn numbers_and_histograms_of_a_series_go_out_in_time_order() {
        let histogram = |timestamp| Histogram {
            timestamp,
            ..Histogram::default()
        };
        let series = |numbers: &[i64], histograms: &[i64]| SeriesData {
            timestamps_ms: numbers.to_vec(),
            values: vec![0.5; numbers.len()],
            histograms: histograms.iter().copied().map(histogram).collect(),
            ..SeriesData::default()
        };
        let shape = |series: &SeriesData| -> Vec<(char, Vec<i64>)> {
            let run = |run: Run<'_>| match run {
                Run::Numbers(times, _) => ('n', times.to_vec()),
                Run::Histograms(run) => ('h', run.iter().map(|h| h.timestamp).collect()),
            };
            runs(series).map(run).collect()
        };
        assert_eq!(
            shape(&series(&[1, 4, 5, 9], &[2, 3, 7])),
            [
                ('n', vec![1]),
                ('h', vec![2, 3]),
                ('n', vec![4, 5]),
                ('h', vec![7]),
                ('n', vec![9])
            ]
        );
        assert_eq!(shape(&series(&[], &[2])), [('h', vec![2])]);
        assert_eq!(shape(&series(&[2], &[])), [('n', vec![2])]);
        assert_eq!(shape(&series(&[], &[])), []);
    }

    #[test]
    fn histograms_are_read_by_our_own_decoder() {
        let sent = Histogram {
            count: Some(quorate_client::histogram::Count::CountFloat(4.5)),
            sum: Some(-0.0),
            schema: 2,
            positive_spans: vec![quorate_client::BucketSpan {
                offset: -3,
                length: 2,
            }],
            positive_counts: vec![1.5, 3.0],
            reset_hint: 3,
            timestamp: 1_700_000_000_000,
            ..Histogram::default()
        };
        let mut body = Body::default();
        let labels = [("__name__", "up")].into_iter().collect();
        body.push(&labels, Some(&Run::Histograms(&[sent])), &[]);
        let body = snap::raw::Encoder::new().compress_vec(&body.bytes).unwrap();
        let mut batch = quorate_ingest::Batch::default();
        let limits = quorate_ingest::DecodeLimits::DEFAULT;
        quorate_ingest::decode_snappy_write_request(&body, &limits, &mut batch).unwrap();
        let series = batch.get(0).unwrap();
        let read = series.histograms().next().unwrap();
        assert_eq!((read.timestamp_ms, read.schema), (1_700_000_000_000, 2));
        assert_eq!(read.count, quorate_ingest::WireCount::Float(4.5));
        assert_eq!((read.reset_hint, read.sum.to_bits()), (3, (-0.0f64).to_bits()));
        assert_eq!(read.positive_counts, [1.5, 3.0]);
    }
}
