//! Data points as samples.

use super::attributes::{PointLabels, Shared, sorted};
use super::fields;
use super::histograms::{Explicit, Native};
use super::kind::{Kind, PointFields};
use crate::DecodeError;
use crate::message::Message;
use crate::push::datadog::NEGATIVE_COUNT;
use crate::push::labels::LabelSet;
use crate::push::sink::{PushError, Sink};

/// The stale marker, which ends a series.
const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);
/// The maximum total number of characters in an exemplar's labels. If the labels have more, only the trace and span ids
/// are kept.
const MAX_EXEMPLAR_CHARS: usize = 128;
/// The maximum number of exemplars of a point. Further exemplars are left out. SDKs send at most one for each bucket.
const MAX_EXEMPLARS: usize = 1_024;

/// What the points of a metric have in common.
#[derive(Clone, Copy)]
pub(super) struct Metric<'a> {
    pub(super) name: &'a [u8],
    pub(super) kind: Kind,
    pub(super) is_delta: bool,
    pub(super) shared: &'a Shared,
}

/// A reader of data points, which keeps its buffers from one point to the next.
#[derive(Default)]
pub(super) struct Points {
    labels: PointLabels,
    /// The earliest and the latest time of the resource's points that were accepted so far.
    pub(super) times_ms: Option<(i64, i64)>,
}

impl Points {
    pub(super) fn add(
        &mut self,
        metric: &Metric<'_>,
        message: Message<'_>,
        sink: &mut Sink<'_>,
    ) -> Result<(), PushError> {
        let PointFields {
            attributes,
            flags,
            exemplars,
        } = metric.kind.fields();
        let numbers = message.numbers::<10>()?;
        let [_, start, time, value_or_count, sum, whole, ..] = numbers;
        let timestamp_ms = time.filter(|ns| *ns > 0).map(ms_of_ns).ok_or("it has no time")?;
        let is_stale = numbers[flags as usize - 1].is_some_and(|flags| flags & 1 != 0);
        if is_stale && metric.is_delta {
            sink.decoded.skipped += 1;
            return Ok(());
        }
        let translation = &sink.context.naming.otlp;
        let reserved: &[u8] = match metric.kind {
            Kind::Histogram if !translation.custom_buckets => b"le",
            Kind::Summary => b"quantile",
            _ => b"",
        };
        let max = sink.context.limits.max_labels_per_series;
        sink.spend(metric.shared.bytes())?;
        self.labels
            .read((message, attributes), metric.shared, reserved, translation, max)?;
        let mut point = Point {
            metric,
            labels: &mut self.labels.labels,
            exemplars: read_exemplars(message, exemplars)?,
            start_ms: start.map_or(0, ms_of_ns),
            timestamp_ms,
            is_stale,
            sink,
        };
        let count = value_or_count.unwrap_or(0);
        let sum = sum.map(f64::from_bits);
        point.check(sum)?;
        match metric.kind {
            Kind::Gauge | Kind::Counter | Kind::UpDownCounter => {
                point.number(value_of(value_or_count, whole))?
            }
            Kind::Histogram if translation.custom_buckets => {
                point.native(Native::custom(Explicit::read(message)?)?, count, sum)?
            }
            Kind::Histogram => point.classic(&Explicit::read(message)?, count, sum)?,
            Kind::Exponential => point.native(Native::exponential(message)?, count, sum)?,
            Kind::Summary => point.summary(message, count, sum)?,
        }
        point.exemplars_up_to(f64::INFINITY)?;
        let (first_ms, last_ms) = self.times_ms.unwrap_or((timestamp_ms, timestamp_ms));
        self.times_ms = Some((first_ms.min(timestamp_ms), last_ms.max(timestamp_ms)));
        Ok(())
    }
}

struct Point<'a, 's> {
    metric: &'a Metric<'a>,
    labels: &'a mut LabelSet,
    /// The exemplars that are not attached to a series yet, in descending order of value.
    exemplars: Vec<Exemplar>,
    start_ms: i64,
    timestamp_ms: i64,
    is_stale: bool,
    sink: &'a mut Sink<'s>,
}

impl Point<'_, '_> {
    fn number(&mut self, value: Option<f64>) -> Result<(), PushError> {
        self.check(value)?;
        if self.metric.is_delta && self.metric.kind == Kind::Counter && value.is_some_and(|delta| delta < 0.0)
        {
            return Err(NEGATIVE_COUNT.into());
        }
        self.sample(
            b"",
            value
                .or(self.is_stale.then_some(STALE))
                .ok_or("it has no value")?,
        )
    }

    fn classic(&mut self, buckets: &Explicit, count: u64, sum: Option<f64>) -> Result<(), PushError> {
        if let Some(sum) = sum {
            self.sample(b"_sum", sum)?;
        }
        self.sample(b"_count", count as f64)?;
        let mut so_far = 0u64;
        for (bound, count) in buckets.bounds.iter().zip(&buckets.counts) {
            so_far = so_far.saturating_add(*count);
            self.labelled(b"_bucket", ("le", *bound), so_far as f64)?;
            self.exemplars_up_to(*bound)?;
        }
        self.labelled(b"_bucket", ("le", f64::INFINITY), count as f64)
    }

    fn summary(&mut self, mut message: Message<'_>, count: u64, sum: Option<f64>) -> Result<(), PushError> {
        self.sample(b"_sum", sum.unwrap_or(0.0))?;
        self.sample(b"_count", count as f64)?;
        while let Some(pair) = message.next_of(fields::SUMMARY_QUANTILE_VALUES)? {
            let [quantile, value] = pair.numbers()?.map(|bits| f64::from_bits(bits.unwrap_or(0)));
            self.labelled(b"", ("quantile", quantile), value)?;
        }
        Ok(())
    }

    fn native(&mut self, buckets: Native, count: u64, sum: Option<f64>) -> Result<(), PushError> {
        self.series(b"")?;
        if self.is_stale {
            self.sink
                .histogram(&Native::default().at(self.timestamp_ms, 0, STALE))
        } else {
            self.sink
                .histogram(&buckets.at(self.timestamp_ms, count, sum.unwrap_or(0.0)))
        }
    }

    /// Fails if the value is a delta that isn't finite, because that would ruin the running sum.
    fn check(&self, value: Option<f64>) -> Result<(), &'static str> {
        match value {
            Some(value) if self.metric.is_delta && !value.is_finite() => Err("a delta is not finite"),
            _ => Ok(()),
        }
    }

    /// Adds a sample to a series that has one additional label.
    fn labelled(&mut self, suffix: &[u8], (name, number): (&str, f64), value: f64) -> Result<(), PushError> {
        let before = self.labels.len();
        match number {
            f64::INFINITY => self.labels.push(name, "+Inf"),
            f64::NEG_INFINITY => self.labels.push(name, "-Inf"),
            _ => self.labels.push(name, number.to_string()),
        }
        self.sample(suffix, value)?;
        self.labels.truncate(before);
        Ok(())
    }

    fn sample(&mut self, suffix: &[u8], value: f64) -> Result<(), PushError> {
        self.series(suffix)?;
        self.sink
            .sample(self.timestamp_ms, if self.is_stale { STALE } else { value })
    }

    fn series(&mut self, suffix: &[u8]) -> Result<(), PushError> {
        self.sink.series(&[self.metric.name, suffix], self.labels)?;
        if self.metric.is_delta {
            self.sink.mark_deltas();
        }
        if self.metric.is_delta || !matches!(self.metric.kind, Kind::Gauge | Kind::UpDownCounter) {
            self.sink.start(self.timestamp_ms, self.start_ms);
        }
        Ok(())
    }

    /// Attaches the remaining exemplars whose values are at most `bound` to the last series.
    fn exemplars_up_to(&mut self, bound: f64) -> Result<(), DecodeError> {
        while let Some(exemplar) = self.exemplars.pop_if(|exemplar| exemplar.value <= bound) {
            let timestamp_ms = exemplar.timestamp_ms.unwrap_or(self.timestamp_ms);
            self.sink
                .exemplar(&exemplar.labels, (timestamp_ms, exemplar.value))?;
        }
        Ok(())
    }
}

struct Exemplar {
    labels: Vec<(String, String)>,
    timestamp_ms: Option<i64>,
    value: f64,
}

fn read_exemplars(mut point: Message<'_>, field: u32) -> Result<Vec<Exemplar>, DecodeError> {
    let mut exemplars = Vec::new();
    while let Some(message) = point.next_of(field)?.filter(|_| exemplars.len() < MAX_EXEMPLARS) {
        let [_, time, double, _, _, whole] = message.numbers()?;
        let Some(value) = value_of(double, whole).filter(|value| !value.is_nan()) else {
            continue;
        };
        let [_, _, _, span, trace] = message.parts()?.map(Message::bytes);
        let ids = [("trace_id", trace), ("span_id", span)].into_iter();
        let ids = ids.filter(|(_, id)| id.len() <= 16 && id.iter().any(|byte| *byte != 0));
        let hex = |id: &[u8]| id.iter().map(|byte| format!("{byte:02x}")).collect();
        let mut labels: Vec<(String, String)> = ids.map(|(name, id)| (name.into(), hex(id))).collect();
        let ids = labels.len();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        labels.extend(
            sorted(message, fields::EXEMPLAR_FILTERED_ATTRIBUTES)?
                .iter()
                .filter(|(key, _)| !key.is_empty())
                .map(|(key, value)| (text(key), text(value))),
        );
        if labels
            .iter()
            .flat_map(|(name, value)| name.chars().chain(value.chars()))
            .count()
            > MAX_EXEMPLAR_CHARS
        {
            labels = labels[..ids].to_vec();
        }
        exemplars.push(Exemplar {
            labels,
            timestamp_ms: time.map(ms_of_ns),
            value,
        });
    }
    exemplars.sort_by(|one, other| other.value.total_cmp(&one.value));
    Ok(exemplars)
}

fn value_of(double: Option<u64>, whole: Option<u64>) -> Option<f64> {
    double
        .map(f64::from_bits)
        .or(whole.map(|whole| whole.cast_signed() as f64))
}

fn ms_of_ns(ns: u64) -> i64 {
    (ns / 1_000_000).cast_signed()
}
