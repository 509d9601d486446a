//! OpenTSDB: lines like `put name 1700000000 1.5 tag=value`, and the same as JSON.

use super::json::Json;
use super::labels::LabelSet;
use super::scan::{ms_of_seconds, number, split_once, words};
use super::sink::{PushError, Sink};
use crate::DecodeError;

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    sink.lines(body, |sink, line| {
        let mut words = words(line);
        let (name, time, value) = match std::array::from_fn(|_| words.next()) {
            [Some(b"put"), Some(name), Some(time), Some(value)] => (name, time, value),
            // Skip `version`, which clients send to check that the connection is alive. The listener responds to it.
            [Some(b"version"), None, ..] => return Ok(()),
            _ => return Err("expected put, a name, a time, a value and tags".into()),
        };
        labels.clear();
        for tag in words {
            let (name, value) = split_once(tag, b'=').ok_or("expected a tag as name=value")?;
            labels.push(name, value);
        }
        point(sink, name, &labels, number(time), number(value))
    })
}

pub(super) fn decode_json(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    Json::parse(body)?.records(sink, |sink, item| {
        let [name, time, value, tags] = item.get(["metric", "timestamp", "value", "tags"])?;
        labels.clear();
        tags.fields(|name, value| value.put_as_label(name, &mut labels))?;
        let name = name.text().ok_or("`metric` is missing")?;
        let time = if time.is_null() { Some(0.0) } else { time.number() };
        point(sink, name.as_bytes(), &labels, time, value.number())
    })
}

fn point(
    sink: &mut Sink<'_>,
    name: &[u8],
    labels: &LabelSet,
    time: Option<f64>,
    value: Option<f64>,
) -> Result<(), PushError> {
    let timestamp_ms = time.and_then(|time| match time {
        0.0 => Some(sink.context.now_ms),
        // A time that doesn't fit into 32 bits is in milliseconds.
        4_294_967_296.0.. => Some(time as i64),
        _ => ms_of_seconds(time),
    });
    let timestamp_ms = timestamp_ms.ok_or("the time is not a number")?;
    let value = value.ok_or("the value is not a number")?;
    sink.series(&[name], labels)?;
    sink.sample(timestamp_ms, value)
}
