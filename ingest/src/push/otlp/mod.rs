//! OpenTelemetry's metrics, translated as Prometheus does it. The function `field` in `json.rs` lists the names and
//! numbers of the fields that are read.

mod attributes;
pub(crate) mod fields;
mod histograms;
mod json;
mod kind;
mod names;
mod points;
mod reply;

pub(crate) use self::attributes::text as value_text;
use self::attributes::{Resource, Shared};
use self::fields::metric::{DESCRIPTION, EXPONENTIAL_HISTOGRAM, GAUGE, HISTOGRAM, NAME, SUM, SUMMARY, UNIT};
pub(crate) use self::json::{MAX_LINE_VALUE_DEPTH, lines_to_protobuf, spans_to_protobuf};
use self::kind::Kind;
use self::points::{Metric, Points};
pub use self::reply::{lines_response, response, spans_response, status};
use super::sink::{PushError, Sink};
use crate::message::{Field, Message};
use crate::{DecodeError, MetadataRef};

/// The values of `AggregationTemporality`.
const DELTA: u64 = 1;
const CUMULATIVE: u64 = 2;

/// The interval between samples of `target_info`, which is half of the default lookback delta of queries.
const TARGET_INFO_STEP_MS: i64 = 150_000;
/// The longest time range that is filled with samples of `target_info`. Without this limit, one wrong timestamp could
/// produce millions of samples.
const TARGET_INFO_SPAN_MS: i64 = 86_400_000;

/// The settings for translating OpenTelemetry's metrics to metric names and labels. The defaults are those of
/// Prometheus.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Translation {
    /// Whether names keep their dots and other special characters, instead of getting `_` in their place.
    pub keep_utf8: bool,
    /// Whether metric names get no suffixes, such as the unit and `_total`.
    pub without_suffixes: bool,
    /// The resource attributes that are promoted, which means that every series of the resource gets them as labels.
    pub promote: Vec<String>,
    /// Whether all resource attributes are promoted, except those in `ignore`.
    pub promote_all: bool,
    /// The resource attributes that `promote_all` doesn't promote.
    pub ignore: Vec<String>,
    /// Whether `target_info` also has the attributes that `job` and `instance` are made of.
    pub keep_identifying: bool,
    /// Whether every series gets the name, the version, the schema URL and the attributes of its scope as labels.
    pub promote_scope: bool,
    /// Whether histograms with explicit bounds become native histograms with custom buckets.
    pub custom_buckets: bool,
}

pub(super) fn decode_json(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    decode(
        &json::metrics_to_protobuf(body, sink.context.limits.request_bytes())?,
        sink,
    )
}

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let translation = &sink.context.naming.otlp;
    let mut request = Message::new(body);
    let mut position = 0;
    let mut points = Points::default();
    let mut name = names::MetricName::default();
    while let Some(mut of_resource) = request.next_of(fields::REQUEST_RESOURCE_METRICS)? {
        position += 1;
        let [resource] = of_resource.parts()?;
        let resource = Resource::read(resource, translation)?;
        points.times_ms = None;
        while let Some(mut of_scope) = of_resource.next_of(fields::RESOURCE_SCOPE_METRICS)? {
            let shared = resource.shared(of_scope, translation)?;
            sink.spend(resource.bytes())?;
            while let Some(metric) = of_scope.next_of(fields::SCOPE_METRICS)? {
                walk_metric(metric, &shared, &mut name, &mut points, sink)?;
            }
        }
        if let Some(times_ms) = points.times_ms {
            let outcome = target_info(&resource, times_ms, sink);
            sink.settle(outcome, ("resource", position, b"target_info"))?;
        }
    }
    Ok(())
}

fn walk_metric(
    mut message: Message<'_>,
    shared: &Shared,
    name: &mut names::MetricName,
    points: &mut Points,
    sink: &mut Sink<'_>,
) -> Result<(), DecodeError> {
    let mut texts = [&b""[..]; 3];
    let mut data = None;
    while let Some(field) = message.field()? {
        match field {
            (number @ (NAME | DESCRIPTION | UNIT), Field::Bytes(text)) => {
                texts[number as usize - 1] = text.bytes()
            }
            (number @ (GAUGE | SUM | HISTOGRAM | EXPONENTIAL_HISTOGRAM | SUMMARY), Field::Bytes(message)) => {
                data = Some((number, message))
            }
            _ => {}
        }
    }
    let ([sent_name, help, unit], Some((number, mut data))) = (texts, data) else {
        return Ok(());
    };
    let [_, temporality, monotonic] = data.numbers()?.map(Option::unwrap_or_default);
    let kind = match number {
        GAUGE => Kind::Gauge,
        SUM if monotonic != 0 => Kind::Counter,
        SUM => Kind::UpDownCounter,
        HISTOGRAM => Kind::Histogram,
        EXPONENTIAL_HISTOGRAM => Kind::Exponential,
        _ => Kind::Summary,
    };
    name.translate(sent_name, unit, kind, &sink.context.naming.otlp);
    let is_delta = match (kind, temporality) {
        _ if name.name.is_empty() => Err("the metric has no name"),
        (Kind::Gauge | Kind::Summary, _) | (_, CUMULATIVE) => Ok(false),
        (_, DELTA) => Ok(true),
        _ => Err("its aggregation temporality is neither delta nor cumulative"),
    };
    let metric = is_delta.map(|is_delta| Metric {
        name: &name.name,
        kind,
        is_delta,
        shared,
    });
    let mut position = 0;
    while let Some(point) = data.next_of(fields::DATA_POINTS)? {
        position += 1;
        sink.decoded.points += 1;
        let outcome = metric
            .map_err(PushError::from)
            .and_then(|metric| points.add(&metric, point, sink));
        sink.settle(outcome, ("data point", position, sent_name))?;
    }
    if metric.is_ok() && position > 0 {
        sink.metadata(&MetadataRef {
            kind: kind.metadata(),
            family: &name.name,
            help,
            unit: &name.unit,
        })?;
    }
    Ok(())
}

/// Adds the series that holds the attributes of a resource, with samples over the time range of the resource's points.
fn target_info(
    resource: &Resource,
    (first_ms, last_ms): (i64, i64),
    sink: &mut Sink<'_>,
) -> Result<(), PushError> {
    let Some(labels) = &resource.target_info else {
        return Ok(());
    };
    sink.series(&[b"target_info"], labels)?;
    let filled = first_ms..last_ms.min(first_ms + TARGET_INFO_SPAN_MS);
    for timestamp_ms in filled.step_by(TARGET_INFO_STEP_MS as usize).chain([last_ms]) {
        sink.sample(timestamp_ms, 1.0)?;
    }
    Ok(sink.metadata(&MetadataRef {
        kind: Kind::Gauge.metadata(),
        family: b"target_info",
        help: b"Target metadata",
        unit: b"",
    })?)
}
