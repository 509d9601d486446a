//! JSON that is read in place. Parsing a hostile body into a tree could take thirty times the body's size in memory.

use std::borrow::Cow;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::json_repair::repaired;
use super::labels::LabelSet;
use super::scan;
use super::sink::{PushError, Sink};
use crate::DecodeError;

/// How deep a decoder follows objects and lists.
pub(super) const MAX_DEPTH: usize = 32;

/// The raw text of one JSON value. A missing value is represented as `null`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Json<'a> {
    raw: &'a str,
    /// Whether the text may be invalid JSON that has to be [`repaired`] before it can be parsed.
    may_need_repair: bool,
}

const NULL: Json<'static> = Json {
    raw: "null",
    may_need_repair: false,
};

impl<'a> Json<'a> {
    pub(crate) fn parse(body: &'a [u8]) -> Result<Json<'a>, DecodeError> {
        Json::read(body).map_err(|error| not_json(body, &error))
    }

    pub(crate) fn read(text: &'a [u8]) -> serde_json::Result<Json<'a>> {
        serde_json::from_slice(text).map(Json::of)
    }

    pub(crate) fn of(value: &'a RawValue) -> Json<'a> {
        Json {
            raw: value.get(),
            may_need_repair: false,
        }
    }

    /// Parses JSON that a logger wrote. Unlike valid JSON, it may contain `NaN`, `Infinity` and trailing commas, and
    /// may end with NUL.
    pub(crate) fn read_leniently(text: &'a str) -> Option<Json<'a>> {
        let text = text.trim_end_matches('\0');
        if let Ok(valid) = Json::read(text.as_bytes()) {
            return Some(valid);
        }
        Json::read(&repaired(text.as_bytes())?).ok()?;
        Some(Json {
            raw: text.trim_ascii(),
            may_need_repair: true,
        })
    }

    /// The value as it is written.
    pub(crate) fn raw(self) -> &'a str {
        self.raw
    }

    /// Returns the content of a string, an empty slice for `null`, and the raw text of any other value. Invalid escapes
    /// are not an error.
    #[inline]
    pub(crate) fn loose_text<'b>(self, buffer: &'b mut Vec<u8>) -> &'b [u8]
    where
        'a: 'b,
    {
        match self.raw.as_bytes() {
            [b'"', content @ .., b'"'] => quorate_line::quoted::unescaped(content, buffer),
            b"null" => b"",
            other => other,
        }
    }

    pub(crate) fn is_null(self) -> bool {
        self.raw == "null"
    }

    pub(crate) fn is_object(self) -> bool {
        self.raw.starts_with('{')
    }

    pub(crate) fn is_list(self) -> bool {
        self.raw.starts_with('[')
    }

    pub(crate) fn is_string(self) -> bool {
        self.raw.starts_with('"')
    }

    /// Returns the content of a string, or the raw text of a number or boolean.
    pub(crate) fn text(self) -> Option<Cow<'a, str>> {
        match self.raw.as_bytes() {
            [b'{' | b'[' | b'n', ..] => None,
            [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => Some(self.raw[1..=inner.len()].into()),
            [b'"', ..] => serde_json::from_str::<String>(self.raw).ok().map(Cow::Owned),
            _ => Some(self.raw.into()),
        }
    }

    /// Returns the bytes of a string that [`Json::text`] refuses because the string has half of a surrogate pair. The
    /// bytes are not valid UTF-8.
    pub(crate) fn broken_text(self) -> Option<Vec<u8>> {
        let mut parser = serde_json::Deserializer::from_str(self.raw);
        parser.deserialize_bytes(StringBytes).ok()
    }

    /// Returns the value as a number. It may be in quotes.
    pub(crate) fn number(self) -> Option<f64> {
        scan::number(self.text()?.as_bytes().trim_ascii())
    }

    /// Returns the value as a whole number. It may be in quotes, or be written like `1.0` or `1e3`.
    pub(crate) fn integer(self) -> Option<i64> {
        let whole = || {
            self.number()
                .filter(|number| number.fract() == 0.0 && number.abs() < 9e18)
        };
        scan::integer(self.text()?.as_bytes()).or_else(|| whole().map(|number| number as i64))
    }

    /// Visits the items of a list; `null` has none.
    pub(crate) fn items(
        self,
        mut each: impl FnMut(Json<'a>) -> Result<(), PushError>,
    ) -> Result<(), PushError> {
        if self.is_list() || self.is_null() {
            self.walk(&mut |_, item| each(item))
        } else {
            Err("expected a list".into())
        }
    }

    /// Visits the fields of an object; `null` has none.
    pub(crate) fn fields(
        self,
        mut each: impl FnMut(&str, Json<'a>) -> Result<(), PushError>,
    ) -> Result<(), PushError> {
        if self.is_object() || self.is_null() {
            self.walk(&mut |name, value| each(&name.text().ok_or("a name is not Unicode")?, value))
        } else {
            Err("expected an object".into())
        }
    }

    /// Returns the values of the fields with these names. A missing field is `null`.
    pub(crate) fn get<const N: usize>(self, names: [&str; N]) -> Result<[Json<'a>; N], PushError> {
        let mut found = [NULL; N];
        self.fields(|name, value| {
            if let Some(at) = names.iter().position(|wanted| *wanted == name) {
                found[at] = value;
            }
            Ok(())
        })?;
        Ok(found)
    }

    /// Returns the items of a list that has one item for each sample. Fails if the request has no room for that many
    /// samples.
    pub(super) fn column(self, sink: &Sink<'_>) -> Result<Vec<Json<'a>>, PushError> {
        let mut items = Vec::new();
        self.items(|item| {
            items.push(item);
            Ok(sink.has_room_for(items.len())?)
        })?;
        Ok(items)
    }

    /// Adds the value as a label, unless it is `null`.
    pub(super) fn put_as_label(self, name: &str, labels: &mut LabelSet) -> Result<(), PushError> {
        if !self.is_null() {
            labels.push(name, &*self.text().ok_or("the value of a label is no text")?);
        }
        Ok(())
    }

    /// Calls `read` for each item of a list, or for the value itself if it is not a list. An unreadable item is
    /// recorded in `sink`, and doesn't affect the other items.
    pub(super) fn records<'s>(
        self,
        sink: &mut Sink<'s>,
        mut read: impl FnMut(&mut Sink<'s>, Json<'a>) -> Result<(), PushError>,
    ) -> Result<(), DecodeError> {
        let mut number = 0;
        let mut each = |item: Json<'a>| {
            number += 1;
            let outcome = read(sink, item);
            Ok(sink.settle(outcome, ("item", number, item.raw.as_bytes()))?)
        };
        if self.is_list() {
            self.items(each)
        } else {
            each(self)
        }
        .map_err(of_request)
    }

    /// Visits the items of a list, or the fields of an object. The name of a field is passed as raw JSON, with its
    /// quotes and escapes.
    pub(crate) fn walk(self, each: Each<'_, 'a>) -> Result<(), PushError> {
        if self.is_null() {
            return Ok(());
        }
        if self.may_need_repair
            && let Some(copy) = repaired(self.raw.as_bytes())
        {
            return self.walk_repaired(&copy, each);
        }
        let mut walk = Walk {
            each,
            error: "it is not JSON".into(),
        };
        let walked = serde_json::Deserializer::from_str(self.raw).deserialize_any(&mut walk);
        walked.map_err(|_| walk.error)
    }

    /// Walks the repaired `copy` of the text, but visits the original values at the same positions.
    #[cold]
    fn walk_repaired(self, copy: &[u8], each: Each<'_, 'a>) -> Result<(), PushError> {
        let original = |value: Json<'_>| {
            if value.is_null() {
                return NULL;
            }
            let start = value.raw.as_ptr().addr() - copy.as_ptr().addr();
            Json {
                raw: &self.raw[start..start + value.raw.len()],
                may_need_repair: true,
            }
        };
        let valid = Json::read(copy).map_err(|_| "it is not JSON")?;
        valid.walk(&mut |name, value| each(original(name), original(value)))
    }
}

fn not_json(body: &[u8], error: &serde_json::Error) -> DecodeError {
    DecodeError::Unreadable(match bare_word(body, error) {
        Some(what) => format!("line {}, column {}: {what}", error.line(), error.column()),
        None => format!("the body is not JSON: {error}"),
    })
}

/// Returns a helpful message if the parser stopped at an unquoted `NaN` or `Infinity`, as Python and others write them.
/// Returns `None` for any other error.
fn bare_word(text: &[u8], error: &serde_json::Error) -> Option<&'static str> {
    let line = text
        .split(|byte| *byte == b'\n')
        .nth(error.line().checked_sub(1)?)?;
    let before = line.get(..error.column())?;
    let start = before.iter().rposition(|byte| !byte.is_ascii_alphabetic());
    let word = line[start.map_or(0, |at| at + 1)..]
        .split(|byte| !byte.is_ascii_alphabetic())
        .next()?;
    let value = scan::number(word)?;
    Some(if value.is_nan() {
        r#"a bare NaN is not JSON; write null, or "NaN" in quotes"#
    } else {
        r#"a bare Infinity is not JSON; write null, or "Infinity" in quotes"#
    })
}

/// Converts an error that occurred outside of any item into an error of the whole request.
pub(crate) fn of_request(error: PushError) -> DecodeError {
    match error {
        PushError::Item(what) => DecodeError::Unreadable(format!("the body can't be read: {what}")),
        PushError::Request(error) => error,
    }
}

/// Calls `read` for each record of a body. The body is a list of records, a single record, or has a record on each
/// line.
pub(super) fn records<'a, 's>(
    body: &'a [u8],
    sink: &mut Sink<'s>,
    mut read: impl FnMut(&mut Sink<'s>, Json<'a>) -> Result<(), PushError>,
) -> Result<(), DecodeError> {
    let error = match Json::read(body) {
        Ok(all) => return all.records(sink, read),
        Err(error) => error,
    };
    let trimmed = body.trim_ascii_start();
    let first_line = trimmed.split(|byte| *byte == b'\n').next().unwrap_or_default();
    // The body isn't one valid value, so it may have a record on each line. But if the parser stopped at an unquoted
    // `NaN` or `Infinity`, and the first line is an incomplete value, then the body is one value that spans several
    // lines. Such a body must not be read line by line.
    let is_spread =
        bare_word(body, &error).is_some() && Json::read(first_line).is_err_and(|error| error.is_eof());
    if trimmed.starts_with(b"[") || is_spread {
        return Err(not_json(body, &error));
    }
    sink.lines(body, |sink, line| {
        let record = Json::read(line).map_err(|error| bare_word(line, &error).unwrap_or("it is not JSON"))?;
        read(sink, record)
    })
}

struct StringBytes;

impl Visitor<'_> for StringBytes {
    type Value = Vec<u8>;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a string")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }
}

/// A callback that takes a name and a value. For an item of a list, the name is `null`.
type Each<'f, 'a> = &'f mut dyn FnMut(Json<'a>, Json<'a>) -> Result<(), PushError>;

struct Walk<'f, 'a> {
    each: Each<'f, 'a>,
    /// The error that stopped the walk. It is kept here because serde's error type can't carry it.
    error: PushError,
}

impl<'a> Walk<'_, 'a> {
    fn visit(&mut self, name: Json<'a>, value: &'a RawValue) -> Result<(), &'static str> {
        (self.each)(name, Json::of(value)).map_err(|error| {
            self.error = error;
            "stopped"
        })
    }
}

impl<'a> Visitor<'a> for &mut Walk<'_, 'a> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a list or an object")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element()? {
            self.visit(NULL, item).map_err(A::Error::custom)?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'a>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some((name, value)) = fields.next_entry::<&RawValue, _>()? {
            self.visit(Json::of(name), value).map_err(A::Error::custom)?;
        }
        Ok(())
    }
}
