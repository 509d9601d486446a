//! Native histograms in gRPC messages.

use quorate_api::histogram_message::message;
use quorate_promql::value::MatrixSeries;
use quorate_proto::v1;
use quorate_series::SampleColumns;

/// Removes the histograms from the columns and returns them. The columns hold only floats afterwards.
pub(super) fn take(columns: &mut SampleColumns) -> Vec<v1::Histogram> {
    let taken = columns.take_histograms();
    taken
        .iter()
        .map(|(t, histogram)| message(*t, histogram))
        .collect()
}

/// Converts a series for a response, with its floats in columns and its histograms in a separate list.
pub(super) fn split(series: MatrixSeries) -> v1::MatrixSeries {
    let mut columns = SampleColumns {
        timestamps: series.timestamps_ms,
        values: series.values,
        histograms: series.histograms,
        ..SampleColumns::new()
    };
    let histograms = take(&mut columns);
    v1::MatrixSeries {
        labels: super::labels::labels(&series.labels),
        timestamps: columns.timestamps,
        value_bits: columns.values.into_iter().map(f64::to_bits).collect(),
        histograms,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use prost::Message as _;
    use quorate_ingest::{Batch, DecodeLimits, WireCount, grpc};
    use quorate_series::histogram::Span;
    use quorate_series::{CounterResetHint, Histogram};

    use super::*;

    #[test]
    fn histograms_are_distinguished_from_numbers_and_can_be_sent_again() {
        let histogram = Histogram {
            counter_reset_hint: CounterResetHint::Gauge,
            schema: 1,
            count: 4.5,
            sum: -0.0,
            positive_spans: vec![Span { offset: 2, length: 2 }],
            positive_buckets: vec![1.5, 3.0],
            ..Histogram::default()
        };
        let mut columns = SampleColumns::new();
        columns.push(1, 10.0);
        columns.push_histogram(2, Arc::new(histogram.clone()));
        columns.push(3, 30.0);
        let messages = take(&mut columns);
        assert_eq!(
            (columns.timestamps, columns.values),
            (vec![1, 3], vec![10.0, 30.0])
        );
        let limits = DecodeLimits::DEFAULT;
        let mut batch = Batch::new();
        let series = v1::TimeSeries {
            histograms: messages,
            ..Default::default()
        };
        let request = v1::WriteRequest {
            timeseries: vec![series],
            ..Default::default()
        };
        grpc::decode(&request.encode_to_vec(), &limits, &mut batch).unwrap();
        let sent = batch.get(0).unwrap().histograms().next().unwrap();
        assert_eq!((sent.timestamp_ms, sent.count), (2, WireCount::Float(4.5)));
        assert_eq!((sent.reset_hint, sent.sum.to_bits()), (3, (-0.0f64).to_bits()));
        assert_eq!(sent.positive_counts, [1.5, 3.0]);
    }
}
