//! Conditions on single spans. [`Filter::matches`] defines their meaning, and the store's columns and index must agree with it.

use std::cmp::Ordering;

use quorate_series::GoRegex;
use serde::{Deserialize, Serialize};

use crate::span::Span;
use crate::value::{Attribute, Text, Value, find};

/// The spans that start from `start_ns` to `end_ns`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// Nanoseconds since the Unix epoch.
    pub start_ns: u64,
    /// Nanoseconds since the Unix epoch.
    pub end_ns: u64,
}

impl Window {
    /// All times.
    pub const ALL: Window = Window {
        start_ns: 0,
        end_ns: u64::MAX,
    };

    /// Whether it includes this time.
    pub fn contains(self, time_ns: u64) -> bool {
        (self.start_ns..=self.end_ns).contains(&time_ns)
    }
}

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

    /// Its word in TraceQL.
    pub const fn name(self) -> &'static str {
        match self {
            Scope::Resource => "resource",
            Scope::Instrumentation => "instrumentation",
            Scope::Span => "span",
            Scope::Event => "event",
            Scope::Link => "link",
        }
    }

    /// Whether `holds` is true of any list of attributes that the span has in this scope.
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

/// A property of a span. Those of events and links, and arrays, have several values.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Field {
    /// The name of the operation.
    Name,
    /// The [service](Span::service), which every span has.
    Service,
    /// The [word](crate::Kind::name) of the kind.
    Kind,
    /// The [word](crate::Status::name) of the status.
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
    /// Its version.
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

/// One value of a [`Field`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ValueRef<'a> {
    /// A string.
    Text(&'a str),
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A floating-point number.
    Float(f64),
    /// Bytes, a map, a nested or empty array, or no value. It exists, and compares with nothing.
    Other,
}

impl<'a> From<&'a Value> for ValueRef<'a> {
    fn from(value: &'a Value) -> ValueRef<'a> {
        match value {
            Value::Text(text) => ValueRef::Text(text),
            Value::Bool(value) => ValueRef::Bool(*value),
            Value::Int(value) => ValueRef::Int(*value),
            Value::Float(value) => ValueRef::Float(*value),
            Value::Empty | Value::Bytes(_) | Value::Array(_) | Value::Map(_) => ValueRef::Other,
        }
    }
}

impl ValueRef<'_> {
    /// Whether `holds` is true of `value`, or of any element if it is an array.
    pub fn any_of(value: &Value, mut holds: impl FnMut(ValueRef<'_>) -> bool) -> bool {
        match value {
            Value::Array(values) if !values.is_empty() => values.iter().any(|value| holds(value.into())),
            value => holds(value.into()),
        }
    }

    /// `None` if the types differ, or for NaN. An integer is compared with a float as a float.
    pub fn compare(self, other: ValueRef<'_>) -> Option<Ordering> {
        match (self, other) {
            (ValueRef::Text(left), ValueRef::Text(right)) => Some(left.cmp(right)),
            (ValueRef::Bool(left), ValueRef::Bool(right)) => Some(left.cmp(&right)),
            (ValueRef::Int(left), ValueRef::Int(right)) => Some(left.cmp(&right)),
            (ValueRef::Int(left), ValueRef::Float(right)) => (left as f64).partial_cmp(&right),
            (ValueRef::Float(left), ValueRef::Int(right)) => left.partial_cmp(&(right as f64)),
            (ValueRef::Float(left), ValueRef::Float(right)) => left.partial_cmp(&right),
            _ => None,
        }
    }
}

impl Field {
    /// Whether `holds` is true of any of its values in `span`.
    pub fn any_value(&self, span: &Span, mut holds: impl FnMut(ValueRef<'_>) -> bool) -> bool {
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

/// How a value is compared with another. Each comparison of values of different types is false.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
}

impl Comparison {
    /// Whether it holds between two values.
    pub fn holds(self, left: ValueRef<'_>, right: ValueRef<'_>) -> bool {
        left.compare(right).is_some_and(|order| match self {
            Comparison::Equal => order.is_eq(),
            Comparison::NotEqual => order.is_ne(),
            Comparison::Less => order.is_lt(),
            Comparison::LessOrEqual => order.is_le(),
            Comparison::Greater => order.is_gt(),
            Comparison::GreaterOrEqual => order.is_ge(),
        })
    }
}

/// A condition on one value.
#[derive(Debug, Clone)]
pub enum Test {
    /// Any value passes.
    Exists,
    /// The value is on the left of the comparison.
    Compare(Comparison, Value),
    /// It is a string that the whole expression matches.
    Matches(GoRegex),
    /// It is a string that the expression doesn't match.
    DoesNotMatch(GoRegex),
    /// It is a string that contains this one. A deletion may have it only from format level 7 on.
    Contains(Text),
    /// The same, without regard to the case of ASCII letters.
    ContainsIgnoringCase(Text),
}

impl Test {
    /// Whether a value passes.
    pub fn passes(&self, value: ValueRef<'_>) -> bool {
        match (self, value) {
            (Test::Exists, _) => true,
            (Test::Compare(comparison, right), _) => comparison.holds(value, right.into()),
            (Test::Matches(regex), ValueRef::Text(text)) => regex.is_match(text),
            (Test::DoesNotMatch(regex), ValueRef::Text(text)) => !regex.is_match(text),
            (Test::Contains(part), ValueRef::Text(text)) => text.contains(&**part),
            (Test::ContainsIgnoringCase(part), ValueRef::Text(text)) => {
                text.to_ascii_lowercase().contains(&part.to_ascii_lowercase())
            }
            (
                Test::Matches(_) | Test::DoesNotMatch(_) | Test::Contains(_) | Test::ContainsIgnoringCase(_),
                _,
            ) => false,
        }
    }
}

/// A condition on a span, or on any record whose fields are named by `F`.
#[derive(Debug, Clone)]
pub enum Filter<F = Field> {
    /// All of these hold. Every span matches the empty list.
    All(Vec<Filter<F>>),
    /// One of these holds.
    Any(Vec<Filter<F>>),
    /// A value of the field passes the test.
    Test(F, Test),
    /// This doesn't hold. A deletion may have it only from format level 7 on.
    Not(Box<Filter<F>>),
}

impl Filter {
    /// Matches every span.
    pub const EVERY_SPAN: Filter = Filter::All(Vec::new());

    /// Whether it holds for a span.
    pub fn matches(&self, span: &Span) -> bool {
        match self {
            Filter::All(filters) => filters.iter().all(|filter| filter.matches(span)),
            Filter::Any(filters) => filters.iter().any(|filter| filter.matches(span)),
            Filter::Test(field, test) => field.any_value(span, |value| test.passes(value)),
            Filter::Not(filter) => !filter.matches(span),
        }
    }
}

impl<F> Filter<F> {
    /// [`Filter::All`] without needless nesting.
    pub fn all(filters: impl IntoIterator<Item = Filter<F>>) -> Filter<F> {
        let mut flat = Vec::new();
        for filter in filters {
            match filter {
                Filter::All(inner) => flat.extend(inner),
                Filter::Any(inner) if inner.is_empty() => return Filter::Any(inner),
                other => flat.push(other),
            }
        }
        <[_; 1]>::try_from(flat).map_or_else(Filter::All, |[only]| only)
    }

    /// [`Filter::Any`] without needless nesting.
    pub fn any(filters: impl IntoIterator<Item = Filter<F>>) -> Filter<F> {
        let mut flat = Vec::new();
        for filter in filters {
            match filter {
                Filter::Any(inner) => flat.extend(inner),
                Filter::All(inner) if inner.is_empty() => return Filter::All(inner),
                other => flat.push(other),
            }
        }
        <[_; 1]>::try_from(flat).map_or_else(Filter::Any, |[only]| only)
    }

    /// A value of `field` equals `value`.
    pub fn equal(field: F, value: impl Into<Value>) -> Filter<F> {
        Filter::Test(field, Test::Compare(Comparison::Equal, value.into()))
    }

    /// The same condition, with its fields named in another way.
    pub fn map<G>(&self, rename: fn(&F) -> G) -> Filter<G> {
        let each = |filters: &[Filter<F>]| filters.iter().map(|filter| filter.map(rename)).collect();
        match self {
            Filter::All(filters) => Filter::All(each(filters)),
            Filter::Any(filters) => Filter::Any(each(filters)),
            Filter::Test(field, test) => Filter::Test(rename(field), test.clone()),
            Filter::Not(filter) => Filter::Not(Box::new(filter.map(rename))),
        }
    }

    /// Whether it has a [`Filter::Not`].
    pub fn has_negation(&self) -> bool {
        match self {
            Filter::All(filters) | Filter::Any(filters) => filters.iter().any(Filter::has_negation),
            Filter::Test(..) => false,
            Filter::Not(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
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
