//! Scrape bodies in protobuf. The fields of `io.prometheus.client` that are read:
//!
//! ```text
//! MetricFamily  1 name, 2 help, 3 type, 4 metrics, 5 unit
//! Metric        1 labels, 2 gauge, 3 counter, 4 summary, 5 untyped, 6 timestamp_ms, 7 histogram
//! LabelPair     1 name, 2 value
//! Counter       1 value, 2 exemplar; Gauge and Untyped have only the value
//! Summary       1 count, 2 sum, 3 quantiles (1 quantile, 2 value)
//! Histogram     1 count, 2 sum, 3 buckets, 4 count_float, 5 schema, 6 zero_threshold, 7 zero_count,
//!               8 zero_count_float, 9 to 11 negative spans, deltas and counts, 12 to 14 positive ones, 16 exemplars
//! Bucket        1 count, 2 upper_bound, 3 exemplar, 4 count_float
//! BucketSpan    1 offset, 2 length
//! Exemplar      1 labels, 2 value, 3 timestamp (1 seconds, 2 nanos)
//! ```

use std::borrow::Cow;

use super::{ExpositionError, ExpositionReader, ExpositionSample, ExpositionValue, show_bound};
use crate::message::Checked;
use crate::text::line::{NORMAL_NAN_BITS, TextLabel};
use crate::text::{MAX_TEXT_LABELS, MetadataField, TextDescription, TextExemplar, metric_type};
use crate::{BucketSpan, DecodeError, HistogramRef, WireCount};

/// For each family type, indexed by its number: the type's name, and the field of `Metric` that holds the values.
const TYPES: [(&str, u32); 6] = [
    ("counter", 3),
    ("gauge", 2),
    ("summary", 4),
    ("untyped", 5),
    ("histogram", 7),
    ("gaugehistogram", 7),
];
/// The limit on the exemplars of a native histogram. Client libraries keep ten.
const MAX_EXEMPLARS: usize = 128;
/// See [`HistogramRef::reset_hint`].
const GAUGE_HINT: i32 = 3;

pub(super) fn read(
    body: &[u8],
    native_histograms: bool,
    classic_too: bool,
    reader: &mut dyn ExpositionReader,
) -> Result<(), ExpositionError> {
    let mut pos = 0;
    let mut series = String::new();
    while pos < body.len() {
        let family = Checked::delimited(body, &mut pos)?;
        let name = family.text(1)?;
        if name.is_empty() {
            return Err(family.wrong("a metric without a name").into());
        }
        let known = usize::try_from(family.integer(3))
            .ok()
            .and_then(|number| TYPES.get(number));
        let &(kind, field) = known.ok_or_else(|| family.wrong("an unknown type of metric"))?;
        for says in [
            MetadataField::Type(metric_type(kind).unwrap_or_default()),
            MetadataField::Help(family.text(2)?.into()),
            MetadataField::Unit(family.text(5)?.into()),
        ] {
            reader.description(TextDescription {
                family: name.into(),
                says,
            });
        }
        for message in family.messages(4) {
            let message = message?;
            let values = message.message(field)?.unwrap_or_default();
            let mut metric = Metric {
                name,
                labels: labels(message)?,
                timestamp_ms: Some(message.integer(6).cast_signed()).filter(|ms| *ms != 0),
                series: &mut series,
                reader,
            };
            match kind {
                "summary" => metric.summary(values)?,
                "histogram" | "gaugehistogram" => {
                    let is_native = native_histograms && metric.native(values, kind != "histogram")?;
                    if !is_native || (classic_too && values.message(3)?.is_some()) {
                        metric.classic(values)?;
                    }
                }
                _ => metric.float("", None, values.double(1), values.message(2)?)?,
            }
        }
    }
    Ok(())
}

/// One `Metric`, which may be many series.
struct Metric<'a> {
    name: &'a str,
    labels: Vec<TextLabel<'a>>,
    timestamp_ms: Option<i64>,
    series: &'a mut String,
    reader: &'a mut dyn ExpositionReader,
}

/// The label `le` or `quantile`.
type Bound = Option<(&'static str, f64)>;

impl Metric<'_> {
    fn summary(&mut self, summary: Checked<'_>) -> Result<(), ExpositionError> {
        self.float("_count", None, summary.integer(1) as f64, None)?;
        self.float("_sum", None, summary.double(2), None)?;
        for quantile in summary.messages(3) {
            let quantile = quantile?;
            self.float(
                "",
                Some(("quantile", quantile.double(1))),
                quantile.double(2),
                None,
            )?;
        }
        Ok(())
    }

    fn classic(&mut self, histogram: Checked<'_>) -> Result<(), ExpositionError> {
        let count = |of: Checked<'_>| {
            if of.double(4) > 0.0 {
                of.double(4)
            } else {
                of.integer(1) as f64
            }
        };
        self.float("_count", None, count(histogram), None)?;
        self.float("_sum", None, histogram.double(2), None)?;
        for bucket in histogram.messages(3) {
            let bucket = bucket?;
            let bound = bucket.double(2);
            self.float("_bucket", Some(("le", bound)), count(bucket), bucket.message(3)?)?;
            if bound == f64::INFINITY {
                return Ok(());
            }
        }
        self.float("_bucket", Some(("le", f64::INFINITY)), count(histogram), None)
    }

    /// Reads the native part of a histogram. Returns `false` if it has none.
    fn native(&mut self, histogram: Checked<'_>, is_gauge: bool) -> Result<bool, ExpositionError> {
        let negative_spans = spans(histogram, 9)?;
        let positive_spans = spans(histogram, 12)?;
        let has_zero_bucket =
            histogram.double(6) > 0.0 || histogram.integer(7) > 0 || histogram.double(8) > 0.0;
        if negative_spans.is_empty() && positive_spans.is_empty() && !has_zero_bucket {
            return Ok(false);
        }
        let is_float = histogram.double(4) > 0.0 || histogram.double(8) > 0.0;
        let count = |integer, float| {
            if is_float {
                WireCount::Float(histogram.double(float))
            } else {
                WireCount::Int(histogram.integer(integer))
            }
        };
        let value = HistogramRef {
            timestamp_ms: 0,
            count: count(1, 4),
            sum: no_marker(histogram.double(2)),
            schema: histogram.sint32(5),
            zero_threshold: histogram.double(6),
            zero_count: count(7, 8),
            reset_hint: if is_gauge { GAUGE_HINT } else { 0 },
            negative_spans: &negative_spans,
            negative_deltas: &histogram.sint64s(10)?,
            negative_counts: &histogram.doubles(11)?,
            positive_spans: &positive_spans,
            positive_deltas: &histogram.sint64s(13)?,
            positive_counts: &histogram.doubles(14)?,
            custom_values: &[],
        };
        self.sample(
            "",
            None,
            ExpositionValue::Histogram(&value),
            &native_exemplars(histogram)?,
        )?;
        Ok(true)
    }

    fn float(
        &mut self,
        suffix: &str,
        bound: Bound,
        value: f64,
        observed: Option<Checked<'_>>,
    ) -> Result<(), ExpositionError> {
        let observed = observed.map(exemplar).transpose()?;
        self.sample(
            suffix,
            bound,
            ExpositionValue::Float(no_marker(value)),
            observed.as_slice(),
        )
    }

    fn sample(
        &mut self,
        suffix: &str,
        bound: Bound,
        value: ExpositionValue<'_>,
        exemplars: &[TextExemplar<'_>],
    ) -> Result<(), ExpositionError> {
        let bound = bound.map(|(name, number)| (Cow::from(name), Cow::from(show_bound(number))));
        self.series.clear();
        push_escaped(self.series, "{\"", self.name);
        self.series.push_str(suffix);
        for (name, value) in self.labels.iter().chain(&bound) {
            push_escaped(self.series, "\",\"", name);
            push_escaped(self.series, "\"=\"", value);
        }
        self.series.push_str("\"}");
        self.reader.sample(&ExpositionSample {
            series: self.series,
            value,
            timestamp_ms: self.timestamp_ms,
            exemplars,
            line: 1,
            bound_label: None,
        })
    }
}

/// Replaces any NaN with the normal one, so that a target can't send a stale marker. Only the scraper may say that a
/// series has ended.
fn no_marker(value: f64) -> f64 {
    if value.is_nan() {
        f64::from_bits(NORMAL_NAN_BITS)
    } else {
        value
    }
}

fn push_escaped(out: &mut String, before: &str, text: &str) {
    out.push_str(before);
    for character in text.chars() {
        if matches!(character, '\\' | '"') {
            out.push('\\');
        }
        out.push(character);
    }
}

fn labels(of: Checked<'_>) -> Result<Vec<TextLabel<'_>>, DecodeError> {
    let mut labels = Vec::new();
    for pair in of.messages(1) {
        let pair = pair?;
        if labels.len() >= MAX_TEXT_LABELS {
            return Err(pair.wrong("too many labels"));
        }
        labels.push((pair.text(1)?.into(), pair.text(2)?.into()));
    }
    Ok(labels)
}

fn spans(histogram: Checked<'_>, field: u32) -> Result<Vec<BucketSpan>, DecodeError> {
    let span = |span: Checked<'_>| BucketSpan {
        offset: span.sint32(1),
        length: span.integer(2) as u32,
    };
    histogram
        .messages(field)
        .map(|message| message.map(span))
        .collect()
}

fn exemplar(message: Checked<'_>) -> Result<TextExemplar<'_>, DecodeError> {
    let millis = |time: Checked<'_>| {
        let whole = time.integer(1).cast_signed().saturating_mul(1_000);
        whole.saturating_add(time.integer(2).cast_signed() / 1_000_000)
    };
    Ok(TextExemplar {
        labels: labels(message)?,
        value: message.double(2),
        timestamp_ms: message.message(3)?.map(millis),
    })
}

/// Returns the histogram's exemplars, or those of its classic buckets if it has none. They all belong to one series,
/// where only their times distinguish them. So exemplars without a time are dropped, and the rest are sorted by time.
fn native_exemplars(histogram: Checked<'_>) -> Result<Vec<TextExemplar<'_>>, DecodeError> {
    let mut messages: Vec<_> = histogram
        .messages(16)
        .take(MAX_EXEMPLARS)
        .collect::<Result<_, _>>()?;
    if messages.is_empty() {
        for bucket in histogram.messages(3).take(MAX_EXEMPLARS) {
            messages.extend(bucket?.message(3)?);
        }
    }
    let mut exemplars: Vec<_> = messages.into_iter().map(exemplar).collect::<Result<_, _>>()?;
    exemplars.retain(|exemplar| exemplar.timestamp_ms.is_some());
    exemplars.sort_by_key(|exemplar| exemplar.timestamp_ms);
    Ok(exemplars)
}
