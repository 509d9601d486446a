//! A native histogram as a group keeps it.

use quorate_ingest::{BucketSpan, HistogramRef, WireCount};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Histogram {
    #[serde(with = "Count")]
    count: WireCount,
    #[serde(with = "Count")]
    zero_count: WireCount,
    sum: f64,
    zero_threshold: f64,
    schema: i32,
    reset_hint: i32,
    /// In `spans`, `deltas` and `counts`, index 0 has the negative buckets and index 1 the positive buckets.
    spans: [Vec<(i32, u32)>; 2],
    deltas: [Vec<i64>; 2],
    counts: [Vec<f64>; 2],
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "WireCount")]
enum Count {
    Int(u64),
    Float(f64),
}

impl Histogram {
    pub(crate) fn new(sent: &HistogramRef<'_>) -> Histogram {
        let spans = |spans: &[BucketSpan]| spans.iter().map(|span| (span.offset, span.length)).collect();
        Histogram {
            count: sent.count,
            zero_count: sent.zero_count,
            sum: sent.sum,
            zero_threshold: sent.zero_threshold,
            schema: sent.schema,
            reset_hint: sent.reset_hint,
            spans: [sent.negative_spans, sent.positive_spans].map(spans),
            deltas: [sent.negative_deltas, sent.positive_deltas].map(Vec::from),
            counts: [sent.negative_counts, sent.positive_counts].map(Vec::from),
        }
    }

    /// Returns how many spans and buckets the histogram has.
    pub(crate) fn numbers(&self) -> usize {
        (0..2)
            .map(|side| self.spans[side].len() + self.deltas[side].len() + self.counts[side].len())
            .sum()
    }

    /// Calls `take` with the histogram as a sample at this timestamp.
    pub(crate) fn at<T>(&self, timestamp_ms: i64, take: impl FnOnce(&HistogramRef<'_>) -> T) -> T {
        let spans = |side: usize| {
            Vec::from_iter(
                self.spans[side]
                    .iter()
                    .map(|&(offset, length)| BucketSpan { offset, length }),
            )
        };
        take(&HistogramRef {
            timestamp_ms,
            count: self.count,
            zero_count: self.zero_count,
            sum: self.sum,
            zero_threshold: self.zero_threshold,
            schema: self.schema,
            reset_hint: self.reset_hint,
            negative_spans: &spans(0),
            positive_spans: &spans(1),
            negative_deltas: &self.deltas[0],
            positive_deltas: &self.deltas[1],
            negative_counts: &self.counts[0],
            positive_counts: &self.counts[1],
            custom_values: &[],
        })
    }
}
