//! InfluxDB's line protocol: `measurement,tag=value field=1.5,other=2i 1700000000000000000`.

use std::borrow::Cow;

use super::labels::LabelSet;
use super::scan::{integer, ms_by_size, number};
use super::sink::{PushError, Sink};
use crate::DecodeError;
use crate::canonical::shown;
use crate::text::check_line_ends;

pub(super) fn decode(body: &[u8], pairs_backslashes: bool, sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    check_line_ends(body).map_err(|what| DecodeError::Unreadable(what.into()))?;
    let context = sink.context;
    let mut reader = Reader {
        rest: body,
        to_ms: precision(context.parameter("precision"))?,
        database: context.parameter("db").unwrap_or_default(),
        labels: LabelSet::default(),
        fields: Vec::new(),
        pairs_backslashes,
    };
    let mut number = 0;
    while !reader.rest.is_empty() {
        number += 1;
        let start = reader.rest;
        let length = memchr::memchr(b'\n', start).map_or(start.len(), |end| end + 1);
        let line = start[..length].trim_ascii();
        if !line.is_empty() && !line.starts_with(b"#") {
            // Returns the bytes that the reader has consumed beyond this line. There may be some, because a quoted text
            // can span several lines.
            let beyond = |rest: &[u8]| start.get(length..start.len() - rest.len()).unwrap_or_default();
            let mut outcome = reader.point(sink);
            if matches!(outcome, Err(PushError::Item(_)))
                && !pairs_backslashes
                && memchr::memmem::find(line, br"\\").is_some()
            {
                sink.spend(beyond(reader.rest).len())?;
                reader.rest = start;
                reader.pairs_backslashes = true;
                outcome = reader.point(sink);
                reader.pairs_backslashes = false;
            }
            let beyond = beyond(reader.rest);
            if outcome.is_ok() {
                number += beyond.iter().filter(|byte| **byte == b'\n').count();
                continue;
            }
            sink.spend(beyond.len())?;
            sink.settle(outcome, ("line", number, line))?;
        }
        reader.rest = &start[length..];
    }
    Ok(())
}

fn precision(name: Option<&str>) -> Result<fn(i64) -> i64, DecodeError> {
    Ok(match name {
        None | Some("auto") => ms_by_size,
        Some("n" | "ns" | "nanosecond") => |time| time / 1_000_000,
        Some("u" | "us" | "µ" | "microsecond") => |time| time / 1_000,
        Some("ms" | "millisecond") => |time| time,
        Some("s" | "second") => |time| time.saturating_mul(1_000),
        Some("m") => |time| time.saturating_mul(60_000),
        Some("h") => |time| time.saturating_mul(3_600_000),
        Some(other) => {
            let found = shown(other.as_bytes());
            return Err(DecodeError::Unreadable(format!(
                "expected the precision ns, us, ms, s, m, h or auto, found {found}"
            )));
        }
    })
}

struct Reader<'a> {
    rest: &'a [u8],
    to_ms: fn(i64) -> i64,
    database: &'a str,
    labels: LabelSet,
    /// The fields of the current point. They are buffered until the timestamp has been read, because it comes last. A
    /// string field has the value `None`.
    fields: Vec<(Cow<'a, [u8]>, Option<f64>)>,
    /// Whether `\\` is read as one backslash. InfluxDB 3 always reads it that way. InfluxDB 1 and 2 read it as two
    /// backslashes, which makes it impossible to end a tag with a backslash. If a line is invalid under the rule of
    /// versions 1 and 2, it is parsed again with this flag set, because the sender must have meant one backslash.
    pairs_backslashes: bool,
}

/// The characters that a backslash escapes in tags. `ESCAPED_IN_NAMES` lists them for measurements and field names.
/// Before any other character, a backslash stands for itself.
const ESCAPED_IN_TAGS: &[u8] = b", =";
const ESCAPED_IN_NAMES: &[u8] = b", =\"";

impl<'a> Reader<'a> {
    /// Reads a point, including the end of its line.
    fn point(&mut self, sink: &mut Sink<'_>) -> Result<(), PushError> {
        let measurement = self.measurement();
        self.labels.clear();
        while self.take(b',') {
            let name = self.key(ESCAPED_IN_TAGS).ok_or("expected a tag as name=value")?;
            let value = self.tag_value()?;
            self.labels.push(name, value);
        }
        if !self.database.is_empty() && !self.labels.has(b"db") {
            self.labels.push("db", self.database);
        }
        while self.take(b' ') {}
        self.fields.clear();
        while self.fields.is_empty() || self.take(b',') {
            let name = self.key(ESCAPED_IN_NAMES).filter(|name| !name.is_empty());
            let field = (name.ok_or("expected a field as name=value")?, self.value()?);
            self.fields.push(field);
            sink.has_room_for(self.fields.len())?;
        }
        let timestamp_ms = match self.until(|byte| byte == b'\n').trim_ascii() {
            [] => sink.context.now_ms,
            time => (self.to_ms)(integer(time).ok_or("the timestamp is not a whole number")?),
        };
        self.take(b'\n');
        let joint: &[u8] = if measurement.is_empty() { b"" } else { b"_" };
        for (name, value) in &self.fields {
            match value {
                Some(value) => {
                    sink.series(&[&measurement, joint, name], &self.labels)?;
                    sink.sample(timestamp_ms, *value)?;
                }
                None => sink.decoded.skipped += 1,
            }
        }
        Ok(())
    }

    /// Reads the measurement. Leading blanks are indentation, unless a field follows them, in which case the line has
    /// no measurement.
    fn measurement(&mut self) -> Cow<'a, [u8]> {
        let is_indented = !self.until(|byte| byte != b' ' && byte != b'\t').is_empty();
        let start = self.rest;
        let has_none = is_indented && self.key(ESCAPED_IN_NAMES).is_some();
        self.rest = start;
        if has_none {
            Cow::default()
        } else {
            self.text(b',', ESCAPED_IN_NAMES)
        }
    }

    /// Reads a name and the `=` after it.
    #[inline]
    fn key(&mut self, escaped: &[u8]) -> Option<Cow<'a, [u8]>> {
        let name = self.text(b'=', escaped);
        self.take(b'=').then_some(name)
    }

    /// Reads the value of a tag. The value may contain an unescaped `=`. But if that `=` comes after `\\,` or `\\ `,
    /// this is an error unless `pairs_backslashes` is set. The sender then meant the value to end with a backslash, and
    /// the `=` belongs to the next tag or to a field.
    #[inline]
    fn tag_value(&mut self) -> Result<Cow<'a, [u8]>, &'static str> {
        let start = self.rest;
        let value = self.text(b',', ESCAPED_IN_TAGS);
        if matches!(value, Cow::Owned(_)) && !self.pairs_backslashes {
            let written = &start[..start.len() - self.rest.len()];
            let mut behind = written
                .windows(3)
                .skip_while(|three| !matches!(three, [b'\\', b'\\', b',' | b' ']));
            if behind.any(|three| three[1] != b'\\' && three[2] == b'=') {
                return Err("a tag ends with a backslash");
            }
        }
        Ok(value)
    }

    /// Reads text up to the first unescaped comma, space or `end`, or to the end of the line.
    #[inline]
    fn text(&mut self, end: u8, escaped: &[u8]) -> Cow<'a, [u8]> {
        let stops = |byte| matches!(byte, b',' | b' ' | b'\n' | b'\\') || byte == end;
        let mut text = Cow::Borrowed(self.until(stops));
        while self.take(b'\\') {
            let is_pair = self.pairs_backslashes && self.take(b'\\');
            let sign = escaped.iter().find(|byte| !is_pair && self.take(**byte));
            text.to_mut().push(*sign.unwrap_or(&b'\\'));
            text.to_mut().extend_from_slice(self.until(stops));
        }
        text
    }

    #[inline]
    fn value(&mut self) -> Result<Option<f64>, &'static str> {
        if self.take(b'"') {
            // A quoted text that is a finite number counts as that number, because devices often put numbers in quotes.
            return Ok(number(self.quoted()?).filter(|value| value.is_finite()));
        }
        let value = match self.until(|byte| matches!(byte, b',' | b' ' | b'\n' | b'\r' | b'\t')) {
            b"t" | b"T" | b"true" | b"True" | b"TRUE" => Some(1.0),
            b"f" | b"F" | b"false" | b"False" | b"FALSE" => Some(0.0),
            [whole @ .., b'i'] => integer(whole).map(|whole| whole as f64),
            [whole @ .., b'u'] if whole.iter().all(u8::is_ascii_digit) => number(whole),
            text => number(text),
        };
        value
            .map(Some)
            .ok_or("a field is no number, boolean or text in quotes")
    }

    /// Reads the rest of a quoted text, after its opening quote.
    fn quoted(&mut self) -> Result<&'a [u8], &'static str> {
        let start = self.rest;
        loop {
            self.until(|byte| byte == b'"' || byte == b'\\');
            if self.take(b'"') {
                let ends = self
                    .rest
                    .first()
                    .is_none_or(|next| *next == b',' || next.is_ascii_whitespace());
                let text = &start[..start.len() - self.rest.len() - 1];
                return ends.then_some(text).ok_or("a text goes on behind its quotes");
            }
            self.rest = self.rest.get(2..).ok_or("a text lacks its closing quote")?;
        }
    }

    #[inline]
    fn until(&mut self, stops: impl Fn(u8) -> bool) -> &'a [u8] {
        let end = self.rest.iter().position(|byte| stops(*byte));
        let text;
        (text, self.rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        text
    }

    #[inline]
    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.rest.first() == Some(&byte);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }
}
