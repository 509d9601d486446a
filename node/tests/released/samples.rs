//! Generates samples of every kind. Their values are derived from their timestamps.

use quorate_proto::v1::histogram::{Count, ZeroCount};
use quorate_proto::v1::{BucketSpan, Histogram, MetricMetadata, Sample, TimeSeries};

use crate::support::series;

pub(crate) const MINUTE_MS: i64 = 60_000;
pub(crate) const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
/// Special float values whose bits are easily altered by accident. The first one is the stale marker.
const ODD_BITS: [u64; 8] = [
    0x7ff0_0000_0000_0002,
    0x7ff8_0000_0000_0001,
    0xfff8_dead_beef_0001,
    0xfff0_0000_0000_0000,
    0x7ff0_0000_0000_0000,
    0x0000_0000_0000_0001,
    0x3fb9_9999_9999_999a,
    0x4340_0000_0000_0001,
];

/// Returns the number of samples in all series.
pub(crate) fn count(all: &[TimeSeries]) -> u64 {
    all.iter()
        .map(|series| (series.samples.len() + series.histograms.len()) as u64)
        .sum()
}

/// Returns the counters of a few jobs, and a series of special float values. Each series has a sample at each of
/// `times`.
pub(crate) fn numbers(times: &[i64]) -> Vec<TimeSeries> {
    let mut all = Vec::new();
    for (number, job) in ["a", "b", "c", "gone"].into_iter().enumerate() {
        for instance in ["one", "two"] {
            let labels = [
                ("__name__", "requests_total"),
                ("instance", instance),
                ("job", job),
            ];
            // The counter counts minutes, and resets once a day.
            let value = |ms: i64| (ms % DAY_MS / MINUTE_MS) as f64 * (number + 1) as f64 * 0.25;
            let sample = |ms: &i64| Sample {
                value: value(*ms),
                timestamp: *ms,
            };
            all.push(series(&labels, times.iter().map(sample).collect(), vec![]));
        }
    }
    let odd = |ms: &i64| Sample {
        value: f64::from_bits(ODD_BITS[((ms / MINUTE_MS + ms / MINUTE_MS / 60) % 8) as usize]),
        timestamp: *ms,
    };
    let labels = [("__name__", "odd"), ("job", "a"), ("zone", "süd \"1\"\n")];
    all.push(series(&labels, times.iter().map(odd).collect(), vec![]));
    all
}

/// Returns three native histogram series: a counter with exponential buckets, a gauge with float counts, and one with
/// custom buckets.
pub(crate) fn histograms(times: &[i64]) -> Vec<TimeSeries> {
    let spans = vec![
        BucketSpan {
            offset: -4,
            length: 2,
        },
        BucketSpan { offset: 3, length: 1 },
    ];
    let counter = |ms: &i64| {
        let step = ms % DAY_MS / MINUTE_MS;
        Histogram {
            count: Some(Count::CountInt(step as u64 * 4 + 3)),
            sum: Some(step as f64 * 0.7),
            schema: 3,
            zero_threshold: 0.001,
            zero_count: Some(ZeroCount::ZeroCountInt(3)),
            positive_spans: spans.clone(),
            positive_deltas: vec![step, step, -step],
            timestamp: *ms,
            ..Histogram::default()
        }
    };
    let gauge = |ms: &i64| Histogram {
        count: Some(Count::CountFloat(4.5)),
        sum: Some((ms / MINUTE_MS % 7) as f64),
        zero_threshold: 0.5,
        zero_count: Some(ZeroCount::ZeroCountFloat(1.5)),
        negative_spans: vec![BucketSpan { offset: 1, length: 1 }],
        negative_counts: vec![3.0],
        reset_hint: 3,
        timestamp: *ms,
        ..Histogram::default()
    };
    let custom = |ms: &i64| Histogram {
        count: Some(Count::CountFloat(2.0)),
        sum: Some(1.25),
        schema: -53,
        zero_count: Some(ZeroCount::ZeroCountFloat(0.0)),
        positive_spans: vec![BucketSpan { offset: 0, length: 2 }],
        positive_counts: vec![1.5, 0.5],
        custom_values: vec![0.005, 1.0],
        timestamp: *ms,
        ..Histogram::default()
    };
    let of = |name: &str, histograms: Vec<Histogram>| {
        series(&[("__name__", name), ("job", "a")], vec![], histograms)
    };
    let mut counters: Vec<Histogram> = times.iter().map(counter).collect();
    let last = counters.last_mut().unwrap();
    *last = Histogram {
        sum: Some(f64::from_bits(ODD_BITS[0])),
        timestamp: last.timestamp,
        ..Histogram::default()
    };
    vec![
        of("latency", counters),
        of("backlog", times.iter().map(gauge).collect()),
        of("sizes", times.iter().map(custom).collect()),
    ]
}

/// Returns the metadata of three metrics.
pub(crate) fn families() -> Vec<MetricMetadata> {
    let family = |(name, kind): (&str, i32)| MetricMetadata {
        r#type: kind,
        metric_family_name: name.into(),
        help: format!("What \"{name}\" is."),
        unit: "seconds".into(),
    };
    [("requests", 1), ("odd", 2), ("latency", 3)].map(family).into()
}
