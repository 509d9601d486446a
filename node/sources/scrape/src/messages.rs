//! Encodes samples as requests of remote write 1.0. A node decodes this format fastest, and an agent can send the
//! requests unchanged.

use std::ops::Range;

use prost::Message as _;
use prost::encoding::{WireType, double, encode_key, encode_varint, int64, message};
use quorate_ingest::{BucketSpan, ExpositionValue, HistogramRef, TextExemplar, WireCount, put_label};
use quorate_proto::v1::{self, histogram};
use quorate_series::labels::canonical_pairs;
use quorate_series::{Labels, STALE_NAN_BITS};

use crate::values::Values;

/// A new request is begun once the current one has reached this size. It is far below what nodes accept, and few
/// scrapes need a second request.
const REQUEST_BYTES: usize = 4 << 20;

// The field numbers of `WriteRequest`, `TimeSeries` and `Sample`.
const REQUEST_SERIES: u32 = 1;
const REQUEST_METADATA: u32 = 3;
const SERIES_SAMPLES: u32 = 2;
const SERIES_EXEMPLARS: u32 = 3;
const SERIES_HISTOGRAMS: u32 = 4;
const SAMPLE_VALUE: u32 = 1;
const SAMPLE_TIMESTAMP: u32 = 2;

/// Encoded remote write requests, which must be stored in order.
#[derive(Debug, Default)]
pub struct Requests {
    requests: Vec<Vec<u8>>,
    bytes: usize,
    /// The capacity of the next request.
    capacity: usize,
    /// Buffers that are reused.
    series: Vec<u8>,
    sample: Vec<u8>,
}

impl Requests {
    /// Creates an empty list of requests, with capacity for about the given number of [bytes](Requests::bytes).
    pub(crate) fn expecting(bytes: usize) -> Requests {
        Requests {
            capacity: (bytes + bytes / 8).min(REQUEST_BYTES),
            ..Requests::default()
        }
    }

    /// Adds a float sample. `time_ms` counts from the Unix epoch.
    pub fn float(&mut self, labels: &Labels, time_ms: i64, value: f64) {
        self.sample(labels, time_ms, ExpositionValue::Float(value), &[]);
    }

    /// Adds a stale marker.
    pub(crate) fn stale_marker(&mut self, labels: &Labels, time_ms: i64) {
        self.float(labels, time_ms, f64::from_bits(STALE_NAN_BITS));
    }

    pub(crate) fn sample(
        &mut self,
        labels: &Labels,
        time_ms: i64,
        value: ExpositionValue<'_>,
        exemplars: &[TextExemplar<'_>],
    ) {
        let mut series = std::mem::take(&mut self.series);
        series.clear();
        for pair in canonical_pairs(labels.as_bytes()) {
            put_label(&mut series, pair.name, &[pair.value]);
        }
        match value {
            ExpositionValue::Float(value) => {
                // The sample is encoded by hand, because the generated protobuf code would omit the value -0, which
                // would then be read as 0.
                self.sample.clear();
                double::encode(SAMPLE_VALUE, &value, &mut self.sample);
                int64::encode(SAMPLE_TIMESTAMP, &time_ms, &mut self.sample);
                put(&mut series, SERIES_SAMPLES, &self.sample);
            }
            ExpositionValue::Histogram(value) => {
                message::encode(SERIES_HISTOGRAMS, &histogram(value, time_ms), &mut series)
            }
        }
        for exemplar in exemplars {
            let labels = exemplar.labels.iter().map(|(name, value)| v1::Label {
                name: name.to_string(),
                value: value.to_string(),
            });
            let exemplar = v1::Exemplar {
                labels: labels.collect(),
                value: exemplar.value,
                timestamp: exemplar.timestamp_ms.unwrap_or(time_ms),
            };
            message::encode(SERIES_EXEMPLARS, &exemplar, &mut series);
        }
        self.add(REQUEST_SERIES, &series, &[]);
        self.series = series;
    }

    /// Adds each value as [`Requests::float`] would.
    pub(crate) fn values(&mut self, values: &Values) {
        let mut sample = FloatSample::at(values.time_ms);
        for (labels, value) in values.series.iter().zip(&values.values) {
            sample.0[FloatSample::VALUE].copy_from_slice(&value.to_le_bytes());
            self.add(REQUEST_SERIES, labels, &sample.0);
        }
    }

    pub(crate) fn metadata(&mut self, metadata: &v1::MetricMetadata) {
        self.add(REQUEST_METADATA, &metadata.encode_to_vec(), &[]);
    }

    /// Begins a new request, which is stored only after all earlier ones.
    pub(crate) fn begin_request(&mut self) {
        self.requests
            .push(Vec::with_capacity(std::mem::take(&mut self.capacity)));
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The encoded `prometheus.WriteRequest`s.
    pub fn all(&self) -> &[Vec<u8>] {
        &self.requests
    }

    /// Appends an embedded message to the current request, as field `field`. The message's bytes are `head` followed by
    /// `tail`.
    fn add(&mut self, field: u32, head: &[u8], tail: &[u8]) {
        let length = head.len() + tail.len();
        if self
            .requests
            .last()
            .is_none_or(|last| last.len() >= REQUEST_BYTES)
        {
            self.begin_request();
        }
        if let Some(last) = self.requests.last_mut() {
            begin(last, field, length);
            last.extend_from_slice(head);
            last.extend_from_slice(tail);
        }
        self.bytes += length;
    }
}

impl From<&Values> for Requests {
    fn from(values: &Values) -> Requests {
        let mut requests = Requests::default();
        requests.values(values);
        requests
    }
}

/// An encoded float sample with a fixed timestamp. It is reused for many series by overwriting its value.
struct FloatSample(Vec<u8>);

impl FloatSample {
    /// The position of the value's bytes. Three bytes precede them: the sample's field key, the sample's length, and
    /// the value's field key.
    const VALUE: Range<usize> = 3..11;

    fn at(time_ms: i64) -> FloatSample {
        let mut sample = Vec::new();
        let mut field = Vec::new();
        double::encode(SAMPLE_VALUE, &0.0, &mut sample);
        int64::encode(SAMPLE_TIMESTAMP, &time_ms, &mut sample);
        put(&mut field, SERIES_SAMPLES, &sample);
        FloatSample(field)
    }
}

fn begin(out: &mut Vec<u8>, field: u32, length: usize) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

fn put(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    begin(out, field, bytes.len());
    out.extend_from_slice(bytes);
}

fn histogram(value: &HistogramRef<'_>, timestamp: i64) -> v1::Histogram {
    let span = |&BucketSpan { offset, length }: &BucketSpan| v1::BucketSpan { offset, length };
    v1::Histogram {
        count: Some(match value.count {
            WireCount::Int(count) => histogram::Count::CountInt(count),
            WireCount::Float(count) => histogram::Count::CountFloat(count),
        }),
        zero_count: Some(match value.zero_count {
            WireCount::Int(count) => histogram::ZeroCount::ZeroCountInt(count),
            WireCount::Float(count) => histogram::ZeroCount::ZeroCountFloat(count),
        }),
        sum: Some(value.sum),
        schema: value.schema,
        zero_threshold: value.zero_threshold,
        negative_spans: value.negative_spans.iter().map(span).collect(),
        negative_deltas: value.negative_deltas.into(),
        negative_counts: value.negative_counts.into(),
        positive_spans: value.positive_spans.iter().map(span).collect(),
        positive_deltas: value.positive_deltas.into(),
        positive_counts: value.positive_counts.into(),
        reset_hint: value.reset_hint.cast_unsigned(),
        custom_values: value.custom_values.into(),
        timestamp,
    }
}
