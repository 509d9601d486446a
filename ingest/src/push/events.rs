//! Events of Fluentd, Logstash and the like: JSON objects whose numbers become series.

use std::collections::HashSet;

use super::json::{self, Json, MAX_DEPTH};
use super::labels::LabelSet;
use super::scan::{date, ms_by_size, ms_of_seconds};
use super::sink::{PushError, Sink};
use crate::DecodeError;

/// The fields in which Logstash, Fluentd, Vector and Fluent Bit put the time. The first of them that an event has is
/// used.
const TIME_FIELDS: [&str; 4] = ["@timestamp", "time", "timestamp", "date"];

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let context = sink.context;
    let list = |name| {
        context
            .parameter(name)
            .map(|list| list.split(',').collect::<HashSet<_>>())
    };
    let label_fields = list("labels").unwrap_or_default();
    let value_fields = list("values");
    let time_fields = context
        .parameter("time")
        .map_or(TIME_FIELDS.to_vec(), |field| vec![field]);
    let prefix = context
        .parameter("name")
        .map(|name| format!("{name}_"))
        .unwrap_or_default();
    let mut labels = LabelSet::default();
    json::records(body, sink, |sink, event| {
        labels.clear();
        let mut times = [None; TIME_FIELDS.len()];
        let mut values = Vec::new();
        let mut skipped = 0;
        let mut has_quoted_number = false;
        leaves(event, &mut String::new(), 0, &mut |path, value| {
            sink.spend(path.len())?;
            if label_fields.contains(path) {
                return value.put_as_label(&path.replace('.', "_"), &mut labels);
            }
            if let Some(rank) = time_fields.iter().position(|field| *field == path) {
                times[rank] = Some(value);
                return Ok(());
            }
            let is_wanted = value_fields
                .as_ref()
                .map_or(!value.is_string(), |fields| fields.contains(path));
            // Fields that begin with `@` don't count as quoted numbers, because every event of Logstash has
            // `"@version": "1"`.
            has_quoted_number |= value.is_string() && !path.starts_with('@') && value.number().is_some();
            match number(value).filter(|_| is_wanted) {
                Some(value) => values.push((path.replace('.', "_"), value)),
                None => skipped += 1,
            }
            Ok(sink.has_room_for(values.len())?)
        })?;
        if has_quoted_number && values.is_empty() && value_fields.is_none() {
            return Err("all its numbers are in quotes; name their fields in the parameter `values`".into());
        }
        let timestamp_ms = match times.into_iter().flatten().next() {
            Some(time) => time_ms(time).ok_or("its time is no number and not like 2024-05-01T12:00:00Z")?,
            None => context.now_ms,
        };
        sink.decoded.skipped += skipped;
        values.into_iter().try_for_each(|(name, value)| {
            sink.series(&[prefix.as_bytes(), name.as_bytes()], &labels)?;
            sink.sample(timestamp_ms, value)
        })
    })
}

/// Visits every value that is not an object, with its path, such as `a.b` in `{"a": {"b": 1}}`.
fn leaves<'a>(
    object: Json<'a>,
    path: &mut String,
    depth: usize,
    each: &mut dyn FnMut(&str, Json<'a>) -> Result<(), PushError>,
) -> Result<(), PushError> {
    if depth == MAX_DEPTH {
        return Err("its objects are nested too deeply".into());
    }
    let length = path.len();
    object.fields(|name, value| {
        path.truncate(length);
        path.push_str(name);
        if !value.is_object() {
            return each(path, value);
        }
        path.push('.');
        leaves(value, path, depth + 1, each)
    })
}

fn number(value: Json<'_>) -> Option<f64> {
    match &*value.text()? {
        "true" => Some(1.0),
        "false" => Some(0.0),
        _ => value.number(),
    }
}

fn time_ms(time: Json<'_>) -> Option<i64> {
    match (time.integer(), time.number()) {
        (Some(whole), _) => Some(ms_by_size(whole)),
        (None, Some(seconds @ ..1e11)) => ms_of_seconds(seconds),
        (None, Some(finer)) => Some(ms_by_size(finer as i64)),
        (None, None) => Some(date(&time.text()?)?.as_millisecond()),
    }
}
