//! Graphite's lines: `path;tag=value 1.5 1700000000`.

use super::labels::LabelSet;
use super::scan::{ms_of_seconds, number, split_once, words};
use super::sink::{Flaw, Sink};
use crate::DecodeError;

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    sink.lines(body, |sink, line| {
        let mut words = words(line);
        let [Some(path), Some(value), time, None] = std::array::from_fn(|_| words.next()) else {
            return Err("expected a path, a value and a time in seconds".into());
        };
        point(
            sink,
            &mut labels,
            path,
            time.map_or(Some(-1.0), number),
            number(value),
        )
    })
}

/// Adds a sample. Time and value are `None` if they are no numbers.
#[inline]
pub(super) fn point(
    sink: &mut Sink<'_>,
    labels: &mut LabelSet,
    path: &[u8],
    seconds: Option<f64>,
    value: Option<f64>,
) -> Result<(), Flaw> {
    let value = value.ok_or("the value is not a number")?;
    let timestamp_ms = match seconds
        .and_then(ms_of_seconds)
        .ok_or("the time is not a number")?
    {
        -1_000 | 0 => sink.context.now_ms,
        ms => ms,
    };
    if value.is_nan() {
        // That is how senders say that there is no value.
        sink.decoded.skipped += 1;
        return Ok(());
    }
    labels.clear();
    let (name, mut tags) = split_once(path, b';').unwrap_or((path, b""));
    while !tags.is_empty() {
        let tag;
        (tag, tags) = split_once(tags, b';').unwrap_or((tags, b""));
        // A tag without a value is left out, as in VictoriaMetrics.
        let (name, value) = split_once(tag, b'=').unwrap_or_default();
        labels.push(name, value);
    }
    sink.series(&[name], labels)?;
    sink.sample(timestamp_ms, value)
}
