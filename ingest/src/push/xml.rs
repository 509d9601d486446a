//! Our XML form. Entities that a document declares are never expanded or fetched.
//!
//! ```xml
//! <metrics>
//!   <series name="up"><label name="job" value="a"/><sample value="1" timestamp="1700000000000"/></series>
//! </metrics>
//! ```

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use super::labels::LabelSet;
use super::scan::{integer, number};
use super::sink::{PushError, Sink};
use crate::DecodeError;

const SHAPE: &str = "expected <metrics> of <series> of <label> and <sample>, with all values in attributes";

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let wrong = |at: u64, what: &str| {
        let line = 1 + body
            .iter()
            .take(at as usize)
            .filter(|byte| **byte == b'\n')
            .count();
        DecodeError::Unreadable(format!("invalid XML in line {line}: {what:.200}"))
    };
    let text =
        std::str::from_utf8(body).map_err(|error| wrong(error.valid_up_to() as u64, "it is not UTF-8"))?;
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let mut depth = 0;
    let mut position = 0;
    let mut series = Series::default();
    loop {
        let event = reader
            .read_event()
            .map_err(|error| wrong(reader.error_position(), &error.to_string()))?;
        match event {
            Event::Start(element) => {
                let read = match (depth, element.local_name().into_inner()) {
                    (0, "metrics") => Ok(()),
                    (1, "series") => attributes(&element, ["name"]).map(|[name]| series.name = name),
                    (2, "label") => series.label(&element),
                    (2, "sample") => series.sample(&element, sink.context.now_ms),
                    _ => return Err(wrong(reader.buffer_position(), SHAPE)),
                };
                sink.has_room_for(series.samples.len())?;
                series.error = series.error.or(read.err());
                depth += 1;
            }
            Event::End(_) => {
                depth -= 1;
                if depth == 1 {
                    position += 1;
                    let series = std::mem::take(&mut series);
                    let outcome = series.finish(sink);
                    sink.settle(outcome, ("series", position, series.name.as_bytes()))?;
                }
            }
            Event::Text(text) if text.trim().is_empty() => {}
            Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {}
            Event::Eof if depth == 0 => return Ok(()),
            Event::Eof => return Err(wrong(reader.buffer_position(), "it is cut short")),
            _ => return Err(wrong(reader.buffer_position(), SHAPE)),
        }
    }
}

#[derive(Default)]
struct Series {
    name: String,
    labels: LabelSet,
    samples: Vec<(i64, f64)>,
    /// The first error that was found.
    error: Option<&'static str>,
}

impl Series {
    fn label(&mut self, element: &BytesStart<'_>) -> Result<(), &'static str> {
        let [name, value] = attributes(element, ["name", "value"])?;
        self.labels.push(&name, value);
        if name.is_empty() {
            Err("a label has no name")
        } else {
            Ok(())
        }
    }

    fn sample(&mut self, element: &BytesStart<'_>, now_ms: i64) -> Result<(), &'static str> {
        let [value, time] = attributes(element, ["value", "timestamp"])?;
        let timestamp_ms = match time.trim() {
            "" => now_ms,
            time => integer(time.as_bytes()).ok_or("a timestamp is not a whole number of milliseconds")?,
        };
        self.samples.push((
            timestamp_ms,
            number(value.trim().as_bytes()).ok_or("a value is not a number")?,
        ));
        Ok(())
    }

    fn finish(&self, sink: &mut Sink<'_>) -> Result<(), PushError> {
        self.error.map_or(Ok(()), Err)?;
        sink.series(&[self.name.as_bytes()], &self.labels)?;
        self.samples
            .iter()
            .try_for_each(|(timestamp_ms, value)| sink.sample(*timestamp_ms, *value))
    }
}

/// Returns the values of the attributes with these names. Missing ones are empty. Any other attribute is an error,
/// since it may be a misspelling.
fn attributes<const N: usize>(
    element: &BytesStart<'_>,
    names: [&str; N],
) -> Result<[String; N], &'static str> {
    let mut values = names.map(|_| String::new());
    for attribute in element.attributes() {
        let attribute = attribute.map_err(|_| "an attribute is malformed or repeated")?;
        let at = names.iter().position(|name| *name == attribute.key.0);
        let at = at.ok_or(
            "an attribute is unknown: series have name, labels name and value, samples value and timestamp",
        )?;
        let value = attribute.normalized_value(XmlVersion::Implicit1_0);
        values[at] = value
            .map_err(|_| "an attribute has an unknown entity")?
            .into_owned();
    }
    Ok(values)
}
