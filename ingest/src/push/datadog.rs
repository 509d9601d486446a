//! Datadog's series: version 1 and 2 as JSON, and version 2 as protobuf.
//!
//! ```proto
//! message MetricPayload { repeated MetricSeries series = 1; }
//! message MetricSeries  { repeated Resource resources = 1; string metric = 2; repeated string tags = 3;
//!                         repeated MetricPoint points = 4; MetricType type = 5; string source_type_name = 7; }
//! message Resource      { string type = 1; string name = 2; }
//! message MetricPoint   { double value = 1; int64 timestamp = 2; }
//! ```

use super::json::{Json, of_request};
use super::labels::{LabelSet, MAX_LABELS};
use super::scan::{ms_of_seconds, split_once};
use super::sink::{PushError, Sink, TOO_MANY_LABELS};
use crate::DecodeError;
use crate::message::{Field, Message};

const PAYLOAD_SERIES: u32 = 1;
const SERIES_RESOURCES: u32 = 1;
const SERIES_TAGS: u32 = 3;
const SERIES_POINTS: u32 = 4;
const SERIES_TYPE: u32 = 5;
const SERIES_SOURCE_TYPE_NAME: u32 = 7;

/// The error for a negative count. Such a count is refused because it would make the counter fall. PromQL would read
/// that as a counter reset, and take the counter's whole value as an increase.
pub(super) const NEGATIVE_COUNT: &str = "a count is negative; send what can fall as a gauge";
/// The label value for a tag without a value.
pub(super) const NO_VALUE: &[u8] = b"no_label_value";

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut payload = Message::new(body);
    let mut position = 0;
    while let Some(message) = payload.next_of(PAYLOAD_SERIES)? {
        position += 1;
        let [_, name] = message.parts()?;
        let outcome = Series::of_message(message, sink).and_then(|series| series.finish(name.bytes(), sink));
        sink.settle(outcome, ("series", position, name.bytes()))?;
    }
    Ok(())
}

pub(super) fn decode_json(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let [all] = Json::parse(body)?.get(["series"]).map_err(of_request)?;
    if !all.is_list() {
        return Err(of_request("expected a list `series`".into()));
    }
    all.records(sink, |sink, item| {
        let [name, kind, points, tags, resources, host, device, source] = item.get([
            "metric",
            "type",
            "points",
            "tags",
            "resources",
            "host",
            "device",
            "source_type_name",
        ])?;
        let mut series = Series {
            is_count: kind.integer() == Some(1) || kind.text().as_deref() == Some("count"),
            ..Series::default()
        };
        for (name, value) in [("host", host), ("device", device), ("source_type_name", source)] {
            value.put_as_label(name, &mut series.tags)?;
        }
        resources.items(|resource| {
            let [kind, name] = resource.get(["type", "name"])?;
            name.put_as_label(&kind.text().unwrap_or_default(), &mut series.tags)
        })?;
        tags.items(|tag| {
            series.tag(tag.text().ok_or("a tag is no text")?.as_bytes());
            Ok(())
        })?;
        for point in points.column(sink)? {
            let [time, value] = if point.is_list() {
                point
                    .column(sink)?
                    .try_into()
                    .map_err(|_| "expected a point as [time, value]")?
            } else {
                point.get(["timestamp", "value"])?
            };
            let timestamp_ms = time
                .number()
                .and_then(ms_of_seconds)
                .ok_or("a time is not a number")?;
            if value.is_null() {
                sink.decoded.skipped += 1
            } else {
                series
                    .points
                    .push((timestamp_ms, value.number().ok_or("a value is not a number")?))
            }
        }
        series.finish(name.text().unwrap_or_default().as_bytes(), sink)
    })
}

#[derive(Default)]
struct Series {
    is_count: bool,
    tags: LabelSet,
    points: Vec<(i64, f64)>,
}

impl Series {
    fn of_message(mut message: Message<'_>, sink: &Sink<'_>) -> Result<Series, PushError> {
        let mut series = Series::default();
        while let Some(field) = message.field()? {
            match field {
                (SERIES_RESOURCES, Field::Bytes(resource)) => {
                    let [kind, name] = resource.parts()?;
                    series.tags.push(kind.bytes(), name.bytes());
                }
                (SERIES_TAGS, Field::Bytes(tag)) => series.tag(tag.bytes()),
                (SERIES_POINTS, Field::Bytes(point)) => {
                    let [value, seconds] = point.numbers()?.map(Option::unwrap_or_default);
                    series
                        .points
                        .push((seconds.cast_signed().saturating_mul(1_000), f64::from_bits(value)));
                    sink.has_room_for(series.points.len())?;
                }
                (SERIES_TYPE, Field::Varint(kind)) => series.is_count = kind == 1,
                (SERIES_SOURCE_TYPE_NAME, Field::Bytes(source)) => {
                    series.tags.push("source_type_name", source.bytes())
                }
                _ => {}
            }
        }
        Ok(series)
    }

    fn tag(&mut self, tag: &[u8]) {
        match split_tag(tag) {
            (b"host", value) => self.tags.push("exported_host", value),
            (name, value) => self.tags.push(name, value),
        }
    }

    fn finish(mut self, name: &[u8], sink: &mut Sink<'_>) -> Result<(), PushError> {
        if name.is_empty() {
            return Err("`metric` is missing".into());
        }
        if self.is_count && self.points.iter().any(|(_, value)| !value.is_finite()) {
            return Err("a count is not finite".into());
        }
        let labels = joined(&self.tags)?;
        if self.is_count {
            for (position, _) in (1..).zip(&self.points).filter(|(_, point)| point.1 < 0.0) {
                sink.settle(Err(NEGATIVE_COUNT.into()), ("point", position, name))?;
            }
            self.points.retain(|(_, count)| *count >= 0.0);
            if self.points.is_empty() {
                return Ok(());
            }
        }
        if self.is_count {
            counter(sink, name, &labels)?
        } else {
            sink.series(&[name], &labels)?
        }
        self.points
            .into_iter()
            .try_for_each(|(timestamp_ms, value)| sink.sample(timestamp_ms, value))
    }
}

/// Begins a counter series, whose name ends in `_total`. Its samples are deltas, which the shard sums.
pub(super) fn counter(sink: &mut Sink<'_>, name: &[u8], labels: &LabelSet) -> Result<(), PushError> {
    sink.series(&[name.strip_suffix(b"_total").unwrap_or(name), b"_total"], labels)?;
    sink.mark_deltas();
    Ok(())
}

/// Splits a tag of the form `name:value`. A tag with only a name gets the value `NO_VALUE`.
pub(super) fn split_tag(tag: &[u8]) -> (&[u8], &[u8]) {
    split_once(tag, b':').unwrap_or((tag, NO_VALUE))
}

/// Converts tags to labels, sorted by name. The values of a repeated name are joined: `role:a` and `role:b` become
/// `role="a,b"`.
pub(super) fn joined(tags: &LabelSet) -> Result<LabelSet, &'static str> {
    if tags.len() > MAX_LABELS {
        return Err(TOO_MANY_LABELS);
    }
    let mut sorted: Vec<_> = tags.iter().collect();
    sorted.sort_unstable();
    sorted.dedup();
    let mut labels = LabelSet::default();
    for same in sorted.chunk_by(|one, next| one.0 == next.0) {
        match same {
            [(name, value)] => labels.push(name, value),
            _ => labels.push(
                same[0].0,
                same.iter().map(|tag| tag.1).collect::<Vec<_>>().join(&b','),
            ),
        }
    }
    Ok(labels)
}
