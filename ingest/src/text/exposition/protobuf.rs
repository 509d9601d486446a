//! Scrape bodies in protobuf.

use std::borrow::Cow;

use super::fields::{
    COUNT, COUNT_FLOAT, LABELS, bucket, counter, exemplar, family, histogram, label, metric, quantile, span,
    summary, timestamp,
};
use super::{ExpositionError, ExpositionReader, ExpositionSample, ExpositionValue, show_bound};
use crate::message::Checked;
use crate::text::line::{NORMAL_NAN_BITS, TextLabel};
use crate::text::{MAX_TEXT_LABELS, MetadataField, TextDescription, TextExemplar, metric_type};
use crate::{BucketSpan, DecodeError, HistogramRef, WireCount};

/// For each family type, indexed by its number: the type's name, and the field of `Metric` that holds the values.
const TYPES: [(&str, u32); 6] = [
    ("counter", metric::COUNTER),
    ("gauge", metric::GAUGE),
    ("summary", metric::SUMMARY),
    ("untyped", metric::UNTYPED),
    ("histogram", metric::HISTOGRAM),
    ("gaugehistogram", metric::HISTOGRAM),
];
/// The maximum number of exemplars that are read for a native histogram. Client libraries keep ten.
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
        let name = family.text(family::NAME)?;
        if name.is_empty() {
            return Err(family.wrong("a metric without a name").into());
        }
        let known = usize::try_from(family.integer(family::TYPE))
            .ok()
            .and_then(|number| TYPES.get(number));
        let &(kind, field) = known.ok_or_else(|| family.wrong("an unknown type of metric"))?;
        for says in [
            MetadataField::Type(metric_type(kind).unwrap_or_default()),
            MetadataField::Help(family.text(family::HELP)?.into()),
            MetadataField::Unit(family.text(family::UNIT)?.into()),
        ] {
            reader.description(TextDescription {
                family: name.into(),
                says,
            });
        }
        for message in family.messages(family::METRICS) {
            let message = message?;
            let values = message.message(field)?.unwrap_or_default();
            let mut metric = Metric {
                name,
                labels: labels(message)?,
                timestamp_ms: Some(message.integer(metric::TIMESTAMP_MS).cast_signed()).filter(|ms| *ms != 0),
                series: &mut series,
                reader,
            };
            match kind {
                "summary" => metric.summary(values)?,
                "histogram" | "gaugehistogram" => {
                    let is_native = native_histograms && metric.native(values, kind != "histogram")?;
                    if !is_native || (classic_too && values.message(histogram::BUCKETS)?.is_some()) {
                        metric.classic(values)?;
                    }
                }
                _ => metric.float(
                    "",
                    None,
                    values.double(counter::VALUE),
                    values.message(counter::EXEMPLAR)?,
                )?,
            }
        }
    }
    Ok(())
}

/// One `Metric` message, which may produce many series.
struct Metric<'a> {
    name: &'a str,
    labels: Vec<TextLabel<'a>>,
    timestamp_ms: Option<i64>,
    series: &'a mut String,
    reader: &'a mut dyn ExpositionReader,
}

/// The name and value of the label `le` or `quantile`, if the series has such a label.
type Bound = Option<(&'static str, f64)>;

impl Metric<'_> {
    fn summary(&mut self, summary: Checked<'_>) -> Result<(), ExpositionError> {
        self.float("_count", None, summary.integer(summary::COUNT) as f64, None)?;
        self.float("_sum", None, summary.double(summary::SUM), None)?;
        for quantile in summary.messages(summary::QUANTILES) {
            let quantile = quantile?;
            self.float(
                "",
                Some(("quantile", quantile.double(quantile::QUANTILE))),
                quantile.double(quantile::VALUE),
                None,
            )?;
        }
        Ok(())
    }

    fn classic(&mut self, histogram: Checked<'_>) -> Result<(), ExpositionError> {
        let count = |of: Checked<'_>| {
            if of.double(COUNT_FLOAT) > 0.0 {
                of.double(COUNT_FLOAT)
            } else {
                of.integer(COUNT) as f64
            }
        };
        self.float("_count", None, count(histogram), None)?;
        self.float("_sum", None, histogram.double(histogram::SUM), None)?;
        for bucket in histogram.messages(histogram::BUCKETS) {
            let bucket = bucket?;
            let bound = bucket.double(bucket::UPPER_BOUND);
            self.float(
                "_bucket",
                Some(("le", bound)),
                count(bucket),
                bucket.message(bucket::EXEMPLAR)?,
            )?;
            if bound == f64::INFINITY {
                return Ok(());
            }
        }
        self.float("_bucket", Some(("le", f64::INFINITY)), count(histogram), None)
    }

    /// Reads the native part of a histogram. Returns `false` if it has none.
    fn native(&mut self, histogram: Checked<'_>, is_gauge: bool) -> Result<bool, ExpositionError> {
        let negative_spans = spans(histogram, histogram::NEGATIVE_SPANS)?;
        let positive_spans = spans(histogram, histogram::POSITIVE_SPANS)?;
        let has_zero_bucket = histogram.double(histogram::ZERO_THRESHOLD) > 0.0
            || histogram.integer(histogram::ZERO_COUNT) > 0
            || histogram.double(histogram::ZERO_COUNT_FLOAT) > 0.0;
        if negative_spans.is_empty() && positive_spans.is_empty() && !has_zero_bucket {
            return Ok(false);
        }
        let is_float =
            histogram.double(COUNT_FLOAT) > 0.0 || histogram.double(histogram::ZERO_COUNT_FLOAT) > 0.0;
        let count = |integer, float| {
            if is_float {
                WireCount::Float(histogram.double(float))
            } else {
                WireCount::Int(histogram.integer(integer))
            }
        };
        let value = HistogramRef {
            timestamp_ms: 0,
            count: count(COUNT, COUNT_FLOAT),
            sum: no_marker(histogram.double(histogram::SUM)),
            schema: histogram.sint32(histogram::SCHEMA),
            zero_threshold: histogram.double(histogram::ZERO_THRESHOLD),
            zero_count: count(histogram::ZERO_COUNT, histogram::ZERO_COUNT_FLOAT),
            reset_hint: if is_gauge { GAUGE_HINT } else { 0 },
            negative_spans: &negative_spans,
            negative_deltas: &histogram.sint64s(histogram::NEGATIVE_DELTAS)?,
            negative_counts: &histogram.doubles(histogram::NEGATIVE_COUNTS)?,
            positive_spans: &positive_spans,
            positive_deltas: &histogram.sint64s(histogram::POSITIVE_DELTAS)?,
            positive_counts: &histogram.doubles(histogram::POSITIVE_COUNTS)?,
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

/// Replaces any NaN with the NaN of `NORMAL_NAN_BITS`, so that a target can't send a stale marker. Only the scraper may
/// say that a series has ended.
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
    for pair in of.messages(LABELS) {
        let pair = pair?;
        if labels.len() >= MAX_TEXT_LABELS {
            return Err(pair.wrong("too many labels"));
        }
        labels.push((pair.text(label::NAME)?.into(), pair.text(label::VALUE)?.into()));
    }
    Ok(labels)
}

fn spans(histogram: Checked<'_>, field: u32) -> Result<Vec<BucketSpan>, DecodeError> {
    let span = |span: Checked<'_>| BucketSpan {
        offset: span.sint32(span::OFFSET),
        length: span.integer(span::LENGTH) as u32,
    };
    histogram
        .messages(field)
        .map(|message| message.map(span))
        .collect()
}

fn exemplar(message: Checked<'_>) -> Result<TextExemplar<'_>, DecodeError> {
    let millis = |time: Checked<'_>| {
        let whole = time
            .integer(timestamp::SECONDS)
            .cast_signed()
            .saturating_mul(1_000);
        whole.saturating_add(time.integer(timestamp::NANOS).cast_signed() / 1_000_000)
    };
    Ok(TextExemplar {
        labels: labels(message)?,
        value: message.double(exemplar::VALUE),
        timestamp_ms: message.message(exemplar::TIMESTAMP)?.map(millis),
    })
}

/// Returns the histogram's exemplars, or those of its classic buckets if it has none. The exemplars all belong to one
/// series, in which only their times distinguish them. So exemplars without a time are dropped, and the rest are sorted
/// by time.
fn native_exemplars(histogram: Checked<'_>) -> Result<Vec<TextExemplar<'_>>, DecodeError> {
    let mut messages: Vec<_> = histogram
        .messages(histogram::EXEMPLARS)
        .take(MAX_EXEMPLARS)
        .collect::<Result<_, _>>()?;
    if messages.is_empty() {
        for bucket in histogram.messages(histogram::BUCKETS).take(MAX_EXEMPLARS) {
            messages.extend(bucket?.message(bucket::EXEMPLAR)?);
        }
    }
    let mut exemplars: Vec<_> = messages.into_iter().map(exemplar).collect::<Result<_, _>>()?;
    exemplars.retain(|exemplar| exemplar.timestamp_ms.is_some());
    exemplars.sort_by_key(|exemplar| exemplar.timestamp_ms);
    Ok(exemplars)
}
