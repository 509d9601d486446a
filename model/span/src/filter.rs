//! The fields of a span that a filter can test.

use quorate_attribute::{Attribute, RecordField, Text, ValueRef, find};
use serde::{Deserialize, Serialize};

use crate::span::Span;

/// A condition on a span.
pub type Filter = quorate_attribute::Filter<Field>;

/// What an attribute belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    /// The resource.
    Resource,
    /// The instrumentation scope.
    Instrumentation,
    /// The span.
    Span,
    /// Any event of the span.
    Event,
    /// Any link of the span.
    Link,
}

impl Scope {
    /// All scopes.
    pub const ALL: [Scope; 5] = [
        Scope::Resource,
        Scope::Instrumentation,
        Scope::Span,
        Scope::Event,
        Scope::Link,
    ];

    /// Returns the scope's keyword in TraceQL.
    pub const fn name(self) -> &'static str {
        match self {
            Scope::Resource => "resource",
            Scope::Instrumentation => "instrumentation",
            Scope::Span => "span",
            Scope::Event => "event",
            Scope::Link => "link",
        }
    }

    /// Returns whether `holds` returns true for any of the span's attribute lists in this scope.
    pub fn any_list<'a>(self, span: &'a Span, mut holds: impl FnMut(&'a [Attribute]) -> bool) -> bool {
        match self {
            Scope::Resource => holds(&span.stream.resource),
            Scope::Instrumentation => holds(&span.stream.scope_attributes),
            Scope::Span => holds(&span.attributes),
            Scope::Event => span.events.iter().any(|event| holds(&event.attributes)),
            Scope::Link => span.links.iter().any(|link| holds(&link.attributes)),
        }
    }
}

/// A property of a span. A property can have several values if it belongs to events or links, or if it is an array.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Field {
    /// The name of the operation.
    Name,
    /// The [service](Span::service), which every span has.
    Service,
    /// The [name](crate::Kind::name) of the span's kind.
    Kind,
    /// The [name](crate::Status::name) of the span's status.
    Status,
    /// The message of the status.
    StatusMessage,
    /// The duration, as an integer of nanoseconds.
    Duration,
    /// The id of the trace, as 32 digits.
    TraceId,
    /// The id of the span, as 16 digits.
    SpanId,
    /// The id of the parent, as 16 digits. A root has none.
    ParentId,
    /// The name of the instrumentation scope.
    ScopeName,
    /// The version of the instrumentation scope.
    ScopeVersion,
    /// The name of an event.
    EventName,
    /// The trace id of a link, as 32 digits.
    LinkTraceId,
    /// The span id of a link, as 16 digits.
    LinkSpanId,
    /// An attribute, or an element of it if it is an array.
    Attribute(Scope, Text),
}

impl RecordField for Field {
    type Record = Span;

    fn any_value(&self, span: &Span, mut holds: impl FnMut(ValueRef<'_>) -> bool) -> bool {
        let mut text = |text: &str| holds(ValueRef::Text(text));
        match self {
            Field::Name => text(&span.name),
            Field::Service => text(span.service()),
            Field::Kind => text(span.kind.name()),
            Field::Status => text(span.status.name()),
            Field::StatusMessage => text(&span.status_message),
            Field::TraceId => text(&span.trace_id.to_string()),
            Field::SpanId => text(&span.span_id.to_string()),
            Field::ParentId => span.parent_id.is_some_and(|id| text(&id.to_string())),
            Field::ScopeName => text(&span.stream.scope_name),
            Field::ScopeVersion => text(&span.stream.scope_version),
            Field::EventName => span.events.iter().any(|event| text(&event.name)),
            Field::LinkTraceId => span.links.iter().any(|link| text(&link.trace_id.to_string())),
            Field::LinkSpanId => span.links.iter().any(|link| text(&link.span_id.to_string())),
            Field::Duration => holds(ValueRef::Int(i64::try_from(span.duration_ns).unwrap_or(i64::MAX))),
            Field::Attribute(scope, key) => scope.any_list(span, |list| {
                find(list, key).is_some_and(|value| ValueRef::any_of(value, &mut holds))
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_attribute::{Comparison, Test, Value};

    use super::*;

    #[test]
    fn numbers_compare_across_types_and_arrays_by_element() {
        let tags = Value::Array(["a".into(), "b".into()].into());
        let attributes = vec![Attribute::new("code", 500), Attribute::new("tags", tags)];
        let span = Span {
            attributes,
            ..Span::default()
        };
        let holds = |key: &str, comparison, value: Value| {
            let field = Field::Attribute(Scope::Span, key.into());
            Filter::Test(field, Test::Compare(comparison, value)).matches(&span)
        };
        assert!(holds("code", Comparison::Equal, Value::Float(500.0)));
        assert!(holds("tags", Comparison::Equal, "b".into()));
        assert!(!holds("code", Comparison::Equal, "500".into()));
        assert!(!holds("code", Comparison::NotEqual, "500".into()));
        assert!(!holds("missing", Comparison::NotEqual, "x".into()));
    }
}
