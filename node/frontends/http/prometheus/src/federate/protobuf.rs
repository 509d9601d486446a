//! Delimited `io.prometheus.client.MetricFamily` messages.

use prost::Message;
use quorate_http_server::escape::Escaping;
use quorate_series::histogram::Span;
use quorate_series::{CounterResetHint, Histogram};

use super::newest::{Newest, classic_buckets, name_of};

const UNTYPED: i32 = 3;
const HISTOGRAM: i32 = 4;
const GAUGE_HISTOGRAM: i32 = 5;

#[derive(Clone, PartialEq, Message)]
struct MetricFamily {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(int32, optional, tag = "3")]
    kind: Option<i32>,
    #[prost(message, repeated, tag = "4")]
    metrics: Vec<Metric>,
}

#[derive(Clone, PartialEq, Message)]
struct Metric {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<LabelPair>,
    #[prost(message, optional, tag = "5")]
    untyped: Option<Untyped>,
    #[prost(int64, optional, tag = "6")]
    timestamp_ms: Option<i64>,
    #[prost(message, optional, tag = "7")]
    histogram: Option<HistogramMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct LabelPair {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(string, optional, tag = "2")]
    value: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct Untyped {
    #[prost(double, optional, tag = "1")]
    value: Option<f64>,
}

#[derive(Clone, PartialEq, Message)]
struct HistogramMessage {
    #[prost(double, optional, tag = "2")]
    sum: Option<f64>,
    #[prost(message, repeated, tag = "3")]
    classic_buckets: Vec<ClassicBucket>,
    #[prost(double, optional, tag = "4")]
    count: Option<f64>,
    #[prost(sint32, optional, tag = "5")]
    schema: Option<i32>,
    #[prost(double, optional, tag = "6")]
    zero_threshold: Option<f64>,
    #[prost(double, optional, tag = "8")]
    zero_count: Option<f64>,
    #[prost(message, repeated, tag = "9")]
    negative_spans: Vec<BucketSpan>,
    #[prost(double, repeated, packed = "false", tag = "11")]
    negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "12")]
    positive_spans: Vec<BucketSpan>,
    #[prost(double, repeated, packed = "false", tag = "14")]
    positive_counts: Vec<f64>,
}

#[derive(Clone, PartialEq, Message)]
struct ClassicBucket {
    #[prost(double, optional, tag = "2")]
    upper_bound: Option<f64>,
    #[prost(double, optional, tag = "4")]
    cumulative_count: Option<f64>,
}

#[derive(Clone, PartialEq, Message)]
struct BucketSpan {
    #[prost(sint32, optional, tag = "1")]
    offset: Option<i32>,
    #[prost(uint32, optional, tag = "2")]
    length: Option<u32>,
}

/// Returns one message for each sequence of adjacent series with the same name and type. A name whose series differ in
/// type appears several times. Prometheus writes such series in the same way, and can read them.
pub(super) fn families(series: &[Newest], escaping: Escaping) -> Vec<Vec<u8>> {
    series
        .chunk_by(|a, b| (name_of(&a.labels), kind(a)) == (name_of(&b.labels), kind(b)))
        .map(|all| family(all, escaping))
        .collect()
}

fn kind(one: &Newest) -> i32 {
    match &one.histogram {
        None => UNTYPED,
        Some(histogram) if histogram.counter_reset_hint == CounterResetHint::Gauge => GAUGE_HISTOGRAM,
        Some(_) => HISTOGRAM,
    }
}

fn family(all: &[Newest], escaping: Escaping) -> Vec<u8> {
    let family = MetricFamily {
        name: all
            .first()
            .map(|first| escaping.escape(name_of(&first.labels), true).into_owned()),
        kind: all.first().map(kind),
        metrics: all.iter().map(|one| metric(one, escaping)).collect(),
    };
    family.encode_length_delimited_to_vec()
}

/// Converts a series. As in the text format, a series without an `instance` label gets an empty one.
fn metric(one: &Newest, escaping: Escaping) -> Metric {
    let pair = |(name, value): (&str, &str)| LabelPair {
        name: Some(escaping.escape(name, false).into_owned()),
        value: Some(value.to_owned()),
    };
    let others = one.labels.iter().filter(|(label, _)| *label != "__name__");
    let mut labels: Vec<LabelPair> = others.map(pair).collect();
    if one.labels.get("instance").is_none() {
        labels.push(pair(("instance", "")));
    }
    Metric {
        labels,
        untyped: one.histogram.is_none().then_some(Untyped {
            value: Some(one.value),
        }),
        timestamp_ms: Some(one.time_ms),
        histogram: one.histogram.as_deref().map(histogram),
    }
}

fn histogram(histogram: &Histogram) -> HistogramMessage {
    let totals = HistogramMessage {
        sum: Some(histogram.sum),
        count: Some(histogram.count),
        ..HistogramMessage::default()
    };
    if histogram.uses_custom_buckets() {
        let bucket = |(bound, count): (f64, f64)| ClassicBucket {
            upper_bound: Some(bound),
            cumulative_count: Some(count),
        };
        return HistogramMessage {
            classic_buckets: classic_buckets(histogram).into_iter().map(bucket).collect(),
            ..totals
        };
    }
    let spans = |spans: &[Span]| {
        let span = |span: &Span| BucketSpan {
            offset: Some(span.offset),
            length: Some(span.length),
        };
        spans.iter().map(span).collect()
    };
    HistogramMessage {
        schema: Some(histogram.schema),
        zero_threshold: Some(histogram.zero_threshold),
        zero_count: Some(histogram.zero_count),
        negative_spans: spans(&histogram.negative_spans),
        negative_counts: histogram.negative_buckets.clone(),
        positive_spans: spans(&histogram.positive_spans),
        positive_counts: histogram.positive_buckets.clone(),
        ..totals
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_series::Labels;

    use super::*;

    #[test]
    fn families_are_split_where_the_type_changes() {
        let one = |name: &str, job: &str, histogram: Option<Histogram>| Newest {
            labels: Labels::from_pairs([("__name__", name), ("job", job)]).unwrap(),
            time_ms: 5,
            value: -0.0,
            histogram: histogram.map(Arc::new),
        };
        let counter = Histogram {
            count: 2.0,
            positive_spans: vec![Span {
                offset: -3,
                length: 1,
            }],
            positive_buckets: vec![2.0],
            ..Histogram::default()
        };
        let gauge = Histogram {
            counter_reset_hint: CounterResetHint::Gauge,
            ..counter.clone()
        };
        let custom = Histogram {
            schema: -53,
            custom_values: vec![0.5],
            positive_spans: vec![Span { offset: 0, length: 1 }],
            ..counter.clone()
        };
        let all = [
            one("a", "1", None),
            one("b", "1", None),
            one("b", "2", Some(counter.clone())),
            one("b", "3", Some(counter)),
            one("b", "4", Some(custom)),
            one("b", "5", Some(gauge)),
        ];
        let read: Vec<MetricFamily> = families(&all, Escaping::Underscores)
            .iter()
            .map(|bytes| MetricFamily::decode_length_delimited(bytes.as_slice()).unwrap())
            .collect();
        let shape: Vec<_> = read
            .iter()
            .map(|family| {
                (
                    family.name.as_deref().unwrap(),
                    family.kind.unwrap(),
                    family.metrics.len(),
                )
            })
            .collect();
        assert_eq!(shape, [("a", 3, 1), ("b", 3, 1), ("b", 4, 3), ("b", 5, 1)]);
        let classic = read[2].metrics[2].histogram.as_ref().unwrap();
        let bucket = &classic.classic_buckets[0];
        assert_eq!(
            (classic.schema, bucket.upper_bound, bucket.cumulative_count),
            (None, Some(0.5), Some(2.0))
        );
        let metric = &read[2].metrics[0];
        assert_eq!((metric.timestamp_ms, &metric.untyped), (Some(5), &None));
        let names: Vec<_> = metric
            .labels
            .iter()
            .map(|pair| pair.name.as_deref().unwrap())
            .collect();
        assert_eq!(names, ["job", "instance"]);
        let histogram = metric.histogram.as_ref().unwrap();
        assert_eq!(
            (histogram.count, histogram.positive_spans[0].offset),
            (Some(2.0), Some(-3))
        );
        assert_eq!(histogram.positive_counts, [2.0]);
        assert_eq!(
            read[0].metrics[0]
                .untyped
                .as_ref()
                .unwrap()
                .value
                .unwrap()
                .to_bits(),
            (-0.0f64).to_bits()
        );
    }
}
