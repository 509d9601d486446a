//! Native histograms in the form that remote write, remote read and gRPC share.

use quorate_proto::v1::{self, histogram};
use quorate_series::{CounterResetHint, Histogram, histogram::Span};

/// Converts a histogram to its protobuf message. The message is always a float histogram, because the counts of all
/// stored histograms are floats.
pub fn message(timestamp_ms: i64, histogram: &Histogram) -> v1::Histogram {
    let spans = |spans: &[Span]| {
        let span = |span: &Span| v1::BucketSpan {
            offset: span.offset,
            length: span.length,
        };
        spans.iter().map(span).collect()
    };
    v1::Histogram {
        count: Some(histogram::Count::CountFloat(histogram.count)),
        sum: Some(histogram.sum),
        schema: histogram.schema,
        zero_threshold: histogram.zero_threshold,
        zero_count: Some(histogram::ZeroCount::ZeroCountFloat(histogram.zero_count)),
        negative_spans: spans(&histogram.negative_spans),
        negative_deltas: Vec::new(),
        negative_counts: histogram.negative_buckets.clone(),
        positive_spans: spans(&histogram.positive_spans),
        positive_deltas: Vec::new(),
        positive_counts: histogram.positive_buckets.clone(),
        reset_hint: histogram.counter_reset_hint.code().into(),
        timestamp: timestamp_ms,
        custom_values: histogram.custom_values.clone(),
    }
}

/// Converts a protobuf message that a node has sent to a histogram. Nodes send only float histograms, so the bucket
/// deltas of an integer histogram are ignored.
pub fn histogram(sent: &v1::Histogram) -> Histogram {
    let spans = |spans: &[v1::BucketSpan]| {
        let span = |span: &v1::BucketSpan| Span {
            offset: span.offset,
            length: span.length,
        };
        spans.iter().map(span).collect()
    };
    let hint = u8::try_from(sent.reset_hint)
        .ok()
        .and_then(CounterResetHint::of_code);
    Histogram {
        counter_reset_hint: hint.unwrap_or_default(),
        schema: sent.schema,
        zero_threshold: sent.zero_threshold,
        zero_count: match sent.zero_count {
            Some(histogram::ZeroCount::ZeroCountFloat(count)) => count,
            Some(histogram::ZeroCount::ZeroCountInt(count)) => count as f64,
            None => 0.0,
        },
        count: match sent.count {
            Some(histogram::Count::CountFloat(count)) => count,
            Some(histogram::Count::CountInt(count)) => count as f64,
            None => 0.0,
        },
        sum: sent.sum.unwrap_or_default(),
        positive_spans: spans(&sent.positive_spans),
        negative_spans: spans(&sent.negative_spans),
        positive_buckets: sent.positive_counts.clone(),
        negative_buckets: sent.negative_counts.clone(),
        custom_values: sent.custom_values.clone(),
    }
}
