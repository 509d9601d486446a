//! The names by which TraceQL refers to the properties of a span.

use quorate_attribute::{SERVICE_NAME, Text, Value};
use quorate_span::{Field, Scope, SpanId};

/// The intrinsics that queries may use.
pub const INTRINSICS: &[&str] = &[
    "duration",
    "event:name",
    "event:timeSinceStart",
    "instrumentation:name",
    "instrumentation:version",
    "kind",
    "link:spanID",
    "link:traceID",
    "name",
    "nestedSetLeft",
    "nestedSetParent",
    "nestedSetRight",
    "rootName",
    "rootServiceName",
    "span:childCount",
    "span:duration",
    "span:id",
    "span:kind",
    "span:name",
    "span:parentID",
    "span:status",
    "span:statusMessage",
    "status",
    "statusMessage",
    "trace:duration",
    "trace:id",
    "trace:rootName",
    "trace:rootService",
    "traceDuration",
];

/// A property that the store has no [`Field`] for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Derived {
    RootName,
    RootService,
    TraceDuration,
    ChildCount,
    NestedSetLeft,
    NestedSetRight,
    NestedSetParent,
    EventTimeSinceStart,
}

/// An attribute or an intrinsic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Property {
    /// A stored property. Its value comes from the first of these fields that a span has.
    Stored(Vec<Field>),
    Derived(Derived),
}

impl Property {
    /// Returns the property for an attribute. Without a scope, it is the span's attribute, or the resource's attribute
    /// if the span has none.
    pub(crate) fn attribute(scope: Option<Scope>, key: &Text) -> Property {
        let field = |scope| match scope {
            Scope::Resource if &**key == SERVICE_NAME => Field::Service,
            scope => Field::Attribute(scope, key.clone()),
        };
        Property::Stored(match scope {
            Some(scope) => vec![field(scope)],
            None => vec![field(Scope::Span), field(Scope::Resource)],
        })
    }

    /// Whether the property's values are nanoseconds.
    pub(crate) fn is_duration(&self) -> bool {
        match self {
            Property::Stored(fields) => fields[..] == [Field::Duration],
            Property::Derived(derived) => {
                matches!(derived, Derived::TraceDuration | Derived::EventTimeSinceStart)
            }
        }
    }

    pub(crate) fn intrinsic(name: &str) -> Option<Property> {
        let stored = |field| Property::Stored(vec![field]);
        Some(match name {
            "name" | "span:name" => stored(Field::Name),
            "kind" | "span:kind" => stored(Field::Kind),
            "status" | "span:status" => stored(Field::Status),
            "statusMessage" | "span:statusMessage" => stored(Field::StatusMessage),
            "duration" | "span:duration" => stored(Field::Duration),
            "span:id" => stored(Field::SpanId),
            "span:parentID" => stored(Field::ParentId),
            "trace:id" => stored(Field::TraceId),
            "event:name" => stored(Field::EventName),
            "link:traceID" => stored(Field::LinkTraceId),
            "link:spanID" => stored(Field::LinkSpanId),
            "instrumentation:name" => stored(Field::ScopeName),
            "instrumentation:version" => stored(Field::ScopeVersion),
            "rootName" | "trace:rootName" => Property::Derived(Derived::RootName),
            "rootServiceName" | "trace:rootService" => Property::Derived(Derived::RootService),
            "traceDuration" | "trace:duration" => Property::Derived(Derived::TraceDuration),
            "childCount" | "span:childCount" => Property::Derived(Derived::ChildCount),
            "nestedSetLeft" => Property::Derived(Derived::NestedSetLeft),
            "nestedSetRight" => Property::Derived(Derived::NestedSetRight),
            "nestedSetParent" => Property::Derived(Derived::NestedSetParent),
            "event:timeSinceStart" => Property::Derived(Derived::EventTimeSinceStart),
            _ => return None,
        })
    }

    /// Returns the value that Tempo uses in comparisons when the property is missing: an empty name if the trace has no
    /// root span, and an id of zeros if the span has no parent. Other properties have no placeholder.
    pub(crate) fn placeholder(&self) -> Option<Value> {
        match self {
            Property::Derived(Derived::RootName | Derived::RootService) => Some("".into()),
            Property::Stored(fields) if fields[..] == [Field::ParentId] => {
                Some(SpanId(0).to_string().as_str().into())
            }
            _ => None,
        }
    }

    /// Returns the property's key among the attributes of a matched span, as in Tempo. Returns `None` if every result
    /// already shows the property in a field of its own.
    pub(crate) fn key(&self) -> Option<&str> {
        Some(match self {
            Property::Stored(fields) => match fields.first()? {
                Field::Name | Field::Duration | Field::TraceId | Field::SpanId => return None,
                Field::Attribute(_, key) => key,
                Field::Service => SERVICE_NAME,
                Field::Kind => "kind",
                Field::Status => "status",
                Field::StatusMessage => "statusMessage",
                Field::ParentId => "span:parentID",
                Field::ScopeName => "instrumentation:name",
                Field::ScopeVersion => "instrumentation:version",
                Field::EventName => "event:name",
                Field::LinkTraceId => "link:traceID",
                Field::LinkSpanId => "link:spanID",
            },
            Property::Derived(derived) => match derived {
                Derived::RootName | Derived::RootService | Derived::TraceDuration => return None,
                Derived::ChildCount => "span:childCount",
                Derived::NestedSetLeft => "nestedSetLeft",
                Derived::NestedSetRight => "nestedSetRight",
                Derived::NestedSetParent => "nestedSetParent",
                Derived::EventTimeSinceStart => "event:timeSinceStart",
            },
        })
    }
}

/// Returns [`Scope::Event`] or [`Scope::Link`] if the field belongs to events or to links, and `None` otherwise.
pub(crate) fn item_scope(field: &Field) -> Option<Scope> {
    match field {
        Field::EventName | Field::Attribute(Scope::Event, _) => Some(Scope::Event),
        Field::LinkTraceId | Field::LinkSpanId | Field::Attribute(Scope::Link, _) => Some(Scope::Link),
        _ => None,
    }
}

/// Whether every span has exactly one value of the field.
pub(crate) fn has_one_value(field: &Field) -> bool {
    !matches!(
        field,
        Field::ParentId | Field::EventName | Field::LinkTraceId | Field::LinkSpanId | Field::Attribute(..)
    )
}
