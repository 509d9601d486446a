//! How a line is stored as a record. The line's labels become the resource of the record's stream. The metadata of the
//! line's stream become the attributes of the scope, and the line's own metadata become the record's attributes.

use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Test, Value};
use quorate_line::{Label, Line, LineField, LineFilter, LineStream};
use quorate_records::field::{
    ATTRIBUTE, Field, FieldLocation, Filter, RESOURCE_ATTRIBUTE, SCOPE_ATTRIBUTE, VisitField,
};
use quorate_records::{Items, Numbers, Order, Signal, TableBuilder, decode_stream};

/// The field number of a line's text.
const TEXT: u8 = 2;

/// The signal of log lines.
pub static LINES: Signal = Signal {
    id: 2,
    records: "lines",
    properties: &[],
    ids: &[],
    has_text: true,
    hides_copies: false,
    order: Order::RunKey,
    fields: &[(TEXT, FieldLocation::Text)],
    items: &NoProperties,
};

struct NoProperties;

impl Items for NoProperties {
    fn walk(&self, _: usize, _: &[u8], _: &mut VisitField<'_>) -> Option<()> {
        None
    }
}

fn stored_stream(stream: &LineStream) -> Arc<Stream> {
    let attribute = |(name, value): &Label| Attribute::new(name.clone(), Value::Text(value.clone()));
    Arc::new(Stream {
        resource: stream.labels().iter().map(attribute).collect(),
        scope_attributes: stream.metadata().iter().map(attribute).collect(),
        ..Stream::default()
    })
}

/// Decodes a stream from an item of a table's dictionary of streams. Returns `None` if the item is malformed.
pub(crate) fn line_stream(item: &[u8]) -> Option<LineStream> {
    let label = |attribute: Attribute| match attribute.value {
        Value::Text(value) => Some((attribute.key, value)),
        _ => None,
    };
    let labels = |attributes: Vec<Attribute>| attributes.into_iter().map(label).collect::<Option<Vec<_>>>();
    let stream = decode_stream(item)?;
    Some(LineStream::new(
        labels(stream.resource)?,
        labels(stream.scope_attributes)?,
    ))
}

/// Builds a table with one row for each line.
pub fn line_table(lines: &[&Line]) -> TableBuilder {
    let mut table = TableBuilder::new(&LINES);
    for lines in lines.chunk_by(|one, next| Arc::ptr_eq(&one.stream, &next.stream)) {
        let stream = stored_stream(&lines[0].stream);
        for line in lines {
            table.push_stream(&stream);
            table.push_text(&line.text);
            for (name, value) in &line.metadata {
                table.push_text_attribute(name, value);
            }
            let numbers = Numbers {
                run_key: line.stream.key().into(),
                start_ns: line.time_ns,
                duration_ns: 0,
            };
            table.end_row(numbers, []);
        }
    }
    table
}

fn field(number: u8, key: &str) -> Field {
    LINES.field(number, key).expect("lines have this field")
}

/// Translates a filter on lines into one on the fields of the store.
pub fn stored_filter(filter: &LineFilter) -> Filter {
    let each = |filters: &[LineFilter]| filters.iter().map(stored_filter).collect();
    match filter {
        LineFilter::All(filters) => Filter::All(each(filters)),
        LineFilter::Any(filters) => Filter::Any(each(filters)),
        LineFilter::Not(filter) => Filter::Not(Box::new(stored_filter(filter))),
        LineFilter::Test(of, condition) => {
            let test = |number, key| Filter::Test(field(number, key), condition.clone());
            match of {
                LineField::Text => test(TEXT, ""),
                LineField::AnyValue => Filter::Test(Field::any_attribute(), condition.clone()),
                LineField::Label(name) => test(RESOURCE_ATTRIBUTE, name),
                LineField::Metadata(name) => {
                    let has_own = Filter::Test(field(ATTRIBUTE, name), Test::Exists);
                    let shared = vec![test(SCOPE_ATTRIBUTE, name), Filter::Not(Box::new(has_own))];
                    Filter::Any(vec![test(ATTRIBUTE, name), Filter::All(shared)])
                }
            }
        }
    }
}
