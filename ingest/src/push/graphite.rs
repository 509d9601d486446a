//! Graphite's lines: `path;tag=value 1.5 1700000000`.

use super::labels::LabelSet;
use super::scan::{ms_of_seconds, number, split_once, words};
use super::sink::{PushError, Sink};
use crate::DecodeError;

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut labels = LabelSet::default();
    sink.lines(body, |sink, line| {
        let mut words = words(line);
        let (path, value, time) = match std::array::from_fn(|_| words.next()) {
            [Some(path), Some(value), time, None] => (path, value, time),
            _ => with_blanks(line).ok_or("expected a path, a value and a time in seconds")?,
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

/// Path, value and time.
type Fields<'a> = (&'a [u8], &'a [u8], Option<&'a [u8]>);

/// Splits a line whose path contains blanks, as the names of disks and services do.
#[cold]
fn with_blanks(line: &[u8]) -> Option<Fields<'_>> {
    fn last_word(text: &[u8]) -> Option<(&[u8], &[u8])> {
        memchr::memrchr2(b' ', b'\t', text).map(|at| (text[..at].trim_ascii_end(), &text[at + 1..]))
    }
    let (rest, time) = last_word(line)?;
    let (path, value) = last_word(rest)?;
    // Refuse the line if a later word of the path is a number. Such a number more likely belongs to the value, or to a
    // previous line whose line ending was lost.
    let is_clear = words(path).skip(1).all(|word| number(word).is_none());
    is_clear.then_some((path, value, Some(time)))
}

/// Adds a sample. The caller passes `None` for a time or a value that is not a number, which is an error.
#[inline]
pub(super) fn point(
    sink: &mut Sink<'_>,
    labels: &mut LabelSet,
    path: &[u8],
    seconds: Option<f64>,
    value: Option<f64>,
) -> Result<(), PushError> {
    let value = value.ok_or("the value is not a number")?;
    let timestamp_ms = match seconds
        .and_then(ms_of_seconds)
        .ok_or("the time is not a number")?
    {
        -1_000 | 0 => sink.context.now_ms,
        ms => ms,
    };
    if value.is_nan() {
        // Skip NaN, because senders use it to say that there is no value.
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
