//! Compiles the simple search of Jaeger's API: a set of conditions that a single span must all meet.

use quorate_attribute::{Comparison, Test, Value};
use quorate_span::{Field, Filter, Kind, Scope, Status};

use crate::error::{QueryError, within};
use crate::limits::{MAX_QUERY_BYTES, MAX_TAGS};
use crate::program::{Program, Stage};
use crate::property::Property;
use crate::request::SimpleQuery;

pub(crate) fn compile(query: &SimpleQuery) -> Result<Program, QueryError> {
    within(query.tags.len(), MAX_TAGS, "tags")?;
    let tag_texts = query.tags.iter().flat_map(|(key, value)| [key, value]);
    let texts = tag_texts.chain(&query.service).chain(&query.operation);
    within(texts.map(String::len).sum(), MAX_QUERY_BYTES, "bytes")?;

    let named = |field, name: &Option<String>| name.as_deref().map(|name| Filter::equal(field, name));
    let lasting = |comparison, duration_ns: Option<u64>| {
        let value = Value::Int(i64::try_from(duration_ns?).unwrap_or(i64::MAX));
        Some(Filter::Test(Field::Duration, Test::Compare(comparison, value)))
    };
    let fixed = [
        named(Field::Service, &query.service),
        named(Field::Name, &query.operation),
        lasting(Comparison::GreaterOrEqual, query.min_duration_ns),
        lasting(Comparison::LessOrEqual, query.max_duration_ns),
    ];
    let tags = query.tags.iter().map(|(key, text)| tag(key, text));
    let filter = Filter::all(fixed.into_iter().flatten().chain(tags));
    let shown = query.tags.iter().map(|(key, _)| {
        let property = Property::Stored(attributes(key).collect());
        (key.as_str().into(), property)
    });
    Ok(Program {
        stage: Stage::Spans(filter.into()),
        shown: shown.collect(),
    })
}

fn attributes(key: &str) -> impl Iterator<Item = Field> {
    let scopes = [
        Scope::Span,
        Scope::Resource,
        Scope::Instrumentation,
        Scope::Event,
        Scope::Link,
    ];
    scopes
        .into_iter()
        .map(move |scope| Field::Attribute(scope, key.into()))
}

fn tag(key: &str, text: &str) -> Filter {
    let float = || text.parse().ok().filter(|number: &f64| number.is_finite());
    let spelled = text
        .parse()
        .ok()
        .map(Value::Int)
        .or_else(|| float().map(Value::Float));
    let spelled = spelled.or_else(|| text.parse().ok().map(Value::Bool));
    let values: Vec<Value> = [text.into()].into_iter().chain(spelled).collect();
    let stored = attributes(key).flat_map(|field| {
        values
            .iter()
            .map(move |value| Filter::equal(field.clone(), value.clone()))
    });
    Filter::any(derived(key, text).into_iter().chain(stored))
}

/// Returns the filter on a field of OTLP that the tag `key` stands for, or `None` if the tag and its value stand for no
/// such field. Jaeger shows these fields as tags, so its users search for them as tags.
fn derived(key: &str, text: &str) -> Option<Filter> {
    let error = Status::Error.name();
    Some(match (key, text) {
        ("error", "true") => Filter::equal(Field::Status, error),
        ("error", "false") => Filter::Test(Field::Status, Test::Compare(Comparison::NotEqual, error.into())),
        ("span.kind", _) => Filter::equal(Field::Kind, Kind::from_name(&text.to_lowercase())?.name()),
        ("otel.status_code", _) => {
            Filter::equal(Field::Status, Status::from_name(&text.to_lowercase())?.name())
        }
        ("otel.status_description", _) => Filter::equal(Field::StatusMessage, text),
        ("otel.scope.name" | "otel.library.name", _) => Filter::equal(Field::ScopeName, text),
        ("otel.scope.version" | "otel.library.version", _) => Filter::equal(Field::ScopeVersion, text),
        ("event", _) => Filter::equal(Field::EventName, text),
        _ => return None,
    })
}
