//! Lowers the resolution of native histograms to what a job allows.

use quorate_ingest::{BucketSpan, ExpositionValue, HistogramRef, WireCount};
use quorate_scrape_discovery::Resolution;
use quorate_series::histogram::{CUSTOM_SCHEMA, FINEST_SCHEMA, Histogram, MAX_SCHEMA, MIN_SCHEMA, Span};

/// A histogram that exceeds `native_histogram_bucket_limit` at every resolution.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TooManyBuckets {
    #[error("more buckets than native_histogram_bucket_limit={limit}")]
    Custom { limit: usize },
    #[error("more buckets than native_histogram_bucket_limit={limit}, even at the lowest resolution")]
    Exponential { limit: usize },
}

/// Calls `store` with the value, at a lower resolution if necessary. Fails if the histogram has too many buckets even
/// at the lowest resolution.
pub(crate) fn fit(
    resolution: Resolution,
    value: ExpositionValue<'_>,
    store: impl FnOnce(ExpositionValue<'_>),
) -> Result<(), TooManyBuckets> {
    let limit = resolution.max_buckets.unwrap_or(usize::MAX);

    let limited = match value {
        // The resolution of custom buckets can't be lowered.
        ExpositionValue::Histogram(sent)
            if sent.schema == CUSTOM_SCHEMA && sent.positive_counts.len() > limit =>
        {
            return Err(TooManyBuckets::Custom { limit });
        }
        ExpositionValue::Histogram(sent) if resolution != Resolution::default() => {
            Some(sent).zip(checked(sent))
        }
        _ => None,
    };
    // An invalid histogram is passed on too, so that the write refuses it and says why.
    let Some((sent, mut histogram)) = limited else {
        store(value);
        return Ok(());
    };
    histogram.compact();
    histogram.reduce_resolution(resolution.max_schema.unwrap_or(MAX_SCHEMA));
    while histogram.positive_buckets.len() + histogram.negative_buckets.len() > limit {
        if histogram.schema <= MIN_SCHEMA {
            return Err(TooManyBuckets::Exponential { limit });
        }
        histogram.reduce_resolution(histogram.schema - 1);
    }
    histogram.zero_threshold = sent.zero_threshold;
    with_value(&histogram, sent.reset_hint, store);
    Ok(())
}

/// Calls `take` with a histogram as the value of a sample. `reset_hint` is explained at [`HistogramRef`].
pub(crate) fn with_value<T>(
    histogram: &Histogram,
    reset_hint: i32,
    take: impl FnOnce(ExpositionValue<'_>) -> T,
) -> T {
    let span = |&Span { offset, length }: &Span| BucketSpan { offset, length };
    let negative_spans: Vec<_> = histogram.negative_spans.iter().map(span).collect();
    let positive_spans: Vec<_> = histogram.positive_spans.iter().map(span).collect();
    // All counts are sent as floats. That loses nothing, because nodes store a whole-numbered count in the same way
    // whether it is sent as an integer or as a float.
    take(ExpositionValue::Histogram(&HistogramRef {
        timestamp_ms: 0,
        schema: histogram.schema,
        count: WireCount::Float(histogram.count),
        sum: histogram.sum,
        zero_threshold: histogram.zero_threshold,
        zero_count: WireCount::Float(histogram.zero_count),
        reset_hint,
        negative_spans: &negative_spans,
        negative_deltas: &[],
        negative_counts: &histogram.negative_buckets,
        positive_spans: &positive_spans,
        positive_deltas: &[],
        positive_counts: &histogram.positive_buckets,
        custom_values: &histogram.custom_values,
    }))
}

/// Converts a histogram, or returns `None` unless it is valid and has exponential buckets.
fn checked(sent: &HistogramRef<'_>) -> Option<Histogram> {
    let is_float = matches!(sent.count, WireCount::Float(_));
    let number = |count: WireCount| match count {
        WireCount::Int(count) => count as f64,
        WireCount::Float(count) => count,
    };
    let buckets = |deltas: &[i64], counts: &[f64]| -> Vec<f64> {
        let sums = deltas.iter().scan(0.0_f64, |sum, delta| {
            *sum += *delta as f64;
            Some(*sum)
        });
        if is_float { counts.to_vec() } else { sums.collect() }
    };
    let span = |&BucketSpan { offset, length }: &BucketSpan| Span { offset, length };
    let mut histogram = Histogram {
        // Validation accepts only schemas that can be stored, so a finer one is capped here and restored below.
        schema: sent.schema.min(MAX_SCHEMA),
        count: number(sent.count),
        zero_count: number(sent.zero_count),
        sum: sent.sum,
        negative_spans: sent.negative_spans.iter().map(span).collect(),
        negative_buckets: buckets(sent.negative_deltas, sent.negative_counts),
        positive_spans: sent.positive_spans.iter().map(span).collect(),
        positive_buckets: buckets(sent.positive_deltas, sent.positive_counts),
        ..Histogram::default()
    };
    if is_float {
        histogram.validate().ok()?
    } else {
        histogram.validate_integer().ok()?
    }
    histogram.schema = sent.schema;
    (MIN_SCHEMA..=FINEST_SCHEMA)
        .contains(&sent.schema)
        .then_some(histogram)
}
