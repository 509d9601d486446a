//! Reads Loki's push as JSON: `{"streams": [{"stream": {…}, "values": [["TIME", "TEXT", {…}]]}]}`.
//!
//! The body is read in one pass. Walking a [`Json`] would scan each line's text once for each of the five levels of
//! nesting around it.

use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::value::RawValue;

use super::builder::{Builder, Source};
use super::time::{Time, unit_of_nanoseconds};
use crate::DecodeError;
use crate::canonical::shown;
use crate::push::json::{Json, of_request};
use crate::push::sink::PushError;

pub(super) fn decode(body: &str, builder: &mut Builder) -> Result<(), DecodeError> {
    let mut reader = Reader {
        builder,
        of_name: Vec::new(),
        of_value: Vec::new(),
        error: None,
    };
    reader.parse(Part::Request, body).map_err(|error| {
        let not_a_push = || DecodeError::Unreadable(format!("the body is not Loki's push in JSON: {error}"));
        reader.error.map_or_else(not_a_push, of_request)
    })
}

struct Reader<'a> {
    builder: &'a mut Builder,
    of_name: Vec<u8>,
    of_value: Vec<u8>,
    /// The error that stopped the reader. It is kept here because serde's error type can't carry it.
    error: Option<PushError>,
}

impl Reader<'_> {
    fn parse(&mut self, part: Part<'_>, json: &str) -> serde_json::Result<()> {
        let mut parser = serde_json::Deserializer::from_str(json);
        Walk(self, part).deserialize(&mut parser)?;
        parser.end()
    }

    fn stop<E: de::Error>(&mut self, error: PushError) -> E {
        self.error = Some(error);
        E::custom("stopped")
    }

    fn source(&mut self, object: Option<&RawValue>) -> Result<Source, PushError> {
        let mut labels = Vec::with_capacity(8);
        match object.map(Json::of) {
            Some(object) if object.is_object() => object.walk(&mut |name, value| {
                let name = name.loose_text(&mut self.of_name);
                labels.push(self.builder.label(name, value.loose_text(&mut self.of_value))?);
                Ok(())
            })?,
            Some(other) if !other.is_null() => {
                labels.push(self.builder.label(b"invalid_labels", other.raw().as_bytes())?)
            }
            _ => {}
        }
        Ok(self.builder.source(labels, Vec::new())?)
    }

    /// Adds the structured metadata that follows the text of an entry. A value that isn't an object is kept as the
    /// field `invalid_metadata`.
    fn metadata(&mut self, object: Json<'_>) -> Result<(), PushError> {
        match object.raw() {
            // PHP and Lua write an empty object as `[]`.
            "null" | "[]" => Ok(()),
            other if !object.is_object() => Ok(self.builder.field(b"invalid_metadata", other.as_bytes())?),
            _ => object.walk(&mut |name, value| {
                let name = name.loose_text(&mut self.of_name);
                Ok(self.builder.field(name, value.loose_text(&mut self.of_value))?)
            }),
        }
    }

    fn entry<'a, A: SeqAccess<'a>>(&mut self, mut items: A, source: &Source) -> Result<(), A::Error> {
        let mut next = || Ok(items.next_element()?.map(Json::of));
        let (Some(time), Some(text)) = (next()?, next()?) else {
            return Err(de::Error::custom("expected a time and a text in an entry"));
        };
        while let Some(metadata) = next()? {
            self.metadata(metadata).map_err(|error| self.stop(error))?;
        }
        let time = Time::parse(time.loose_text(&mut self.of_value), unit_of_nanoseconds);
        let text = text.loose_text(&mut self.of_value);
        let added = self
            .builder
            .add(source, time, self.builder.text(text, text.len()), 0);
        added.map_err(|error| self.stop(error.into()))
    }

    fn request<'a, A: MapAccess<'a>>(&mut self, mut fields: A) -> Result<(), A::Error> {
        let mut has_streams = false;
        let mut unknown = None;
        while let Some(name) = fields.next_key()?.map(Json::of) {
            if name
                .loose_text(&mut self.of_name)
                .eq_ignore_ascii_case(b"streams")
            {
                has_streams = true;
                fields.next_value_seed(Walk(self, Part::Streams))?;
            } else {
                unknown = Some(name);
                fields.next_value::<IgnoredAny>()?;
            }
        }
        check_field("streams", has_streams, unknown)
    }

    fn stream<'a, A: MapAccess<'a>>(&mut self, mut fields: A) -> Result<(), A::Error> {
        let mut source = None;
        let mut early_values = None;
        let mut has_values = false;
        let mut unknown = None;
        while let Some(name) = fields.next_key()?.map(Json::of) {
            match (name.loose_text(&mut self.of_name), &source) {
                (b"stream", _) => {
                    let made = self.source(Some(fields.next_value()?));
                    source = Some(made.map_err(|error| self.stop(error))?);
                }
                (b"values", _) if has_values => return Err(de::Error::duplicate_field("values")),
                (b"values", Some(source)) => {
                    has_values = true;
                    fields.next_value_seed(Walk(self, Part::Values(source)))?;
                }
                (b"values", None) => {
                    (has_values, early_values) = (true, Some(fields.next_value::<&RawValue>()?))
                }
                _ => {
                    unknown = Some(name);
                    fields.next_value::<IgnoredAny>()?;
                }
            }
        }
        if let Some(values) = early_values {
            let source = source
                .map_or_else(|| self.source(None), Ok)
                .map_err(|error| self.stop(error))?;
            let parsed = self.parse(Part::Values(&source), values.get());
            parsed.map_err(|error| de::Error::custom(format_args!("{error} of the values that end")))?;
        }
        check_field("values", has_values, unknown)
    }
}

/// Fails if the `wanted` field is missing and an unknown field is present. The unknown field may hold lines, as in
/// Loki's first API, and ignoring it would acknowledge those lines without storing them.
fn check_field<E: de::Error>(wanted: &str, is_there: bool, unknown: Option<Json<'_>>) -> Result<(), E> {
    match unknown.filter(|_| !is_there) {
        Some(name) => {
            let found = shown(name.loose_text(&mut Vec::new()));
            Err(E::custom(format_args!(
                "expected the field \"{wanted}\", found {found}"
            )))
        }
        None => Ok(()),
    }
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Request,
    Streams,
    Stream,
    Values(&'a Source),
    Entry(&'a Source),
}

/// Reads one part of the request. Any part may be `null`.
struct Walk<'a, 'b>(&'a mut Reader<'b>, Part<'a>);

impl<'de> DeserializeSeed<'de> for Walk<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Walk<'_, '_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self.1 {
            Part::Request => "an object with \"streams\"",
            Part::Streams => "a list of streams",
            Part::Stream => "an object with \"stream\" and \"values\"",
            Part::Values(_) => "a list of entries",
            Part::Entry(_) => "a list with a time and a text",
        })
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    /// Rejects a string without including it in the error. Serde's default error would contain the whole string,
    /// however long it is.
    fn visit_str<E: de::Error>(self, _: &str) -> Result<(), E> {
        Err(E::invalid_type(Unexpected::Other("string"), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let item = match self.1 {
            Part::Streams => Part::Stream,
            Part::Values(source) => Part::Entry(source),
            Part::Entry(source) => return self.0.entry(items, source),
            _ => return Err(de::Error::invalid_type(Unexpected::Other("list"), &self)),
        };
        while items.next_element_seed(Walk(self.0, item))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<(), A::Error> {
        match self.1 {
            Part::Request => self.0.request(fields),
            Part::Stream => self.0.stream(fields),
            _ => Err(de::Error::invalid_type(Unexpected::Other("object"), &self)),
        }
    }
}
