//! Conditions on single records. [`Filter::matches`] defines their meaning, and a store's columns and index must agree with it.

use std::cmp::Ordering;

use quorate_series::GoRegex;
use serde::{Deserialize, Serialize};

use crate::value::{Text, Value};

/// One value of a field.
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
    /// Bytes, a map, a nested or empty array, or no value. Such a value passes `Test::Exists`, but every comparison
    /// with it is false.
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

    /// Compares two values. Returns `None` if the types differ, or for NaN. An integer is compared with a float as a
    /// float.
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

/// An operator that compares two values. Any comparison between values of different types is false.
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
    /// Whether the comparison holds between two values.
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
    /// The value passes if the comparison holds between it, on the left, and the given value, on the right.
    Compare(Comparison, Value),
    /// The value is a string that the expression matches as a whole.
    Matches(GoRegex),
    /// The value is a string that the expression doesn't match.
    DoesNotMatch(GoRegex),
    /// The value is a string that contains the given text. A deletion may use this test only from format level 7 on.
    Contains(Text),
    /// Like `Contains`, but ignores the case of ASCII letters.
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
            // If the text is no longer than `part`, it can contain `part` only by being equal to it. That test needs no
            // lower-case copies. This is the common case when an id is compared with many other ids.
            (Test::ContainsIgnoringCase(part), ValueRef::Text(text)) if text.len() <= part.len() => {
                text.eq_ignore_ascii_case(part)
            }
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

/// A condition on a record whose fields are named by `F`.
#[derive(Debug, Clone)]
pub enum Filter<F> {
    /// All of these conditions hold. Every record matches if the list is empty.
    All(Vec<Filter<F>>),
    /// At least one of these conditions holds.
    Any(Vec<Filter<F>>),
    /// A value of the field passes the test.
    Test(F, Test),
    /// The inner condition doesn't hold. A deletion may use a negation only from format level 7 on.
    Not(Box<Filter<F>>),
}

/// Names a field of one kind of record.
pub trait RecordField {
    /// The kind of record.
    type Record;

    /// Whether `holds` is true of any value of this field in `record`.
    fn any_value(&self, record: &Self::Record, holds: impl FnMut(ValueRef<'_>) -> bool) -> bool;
}

impl<F: RecordField> Filter<F> {
    /// Whether the condition holds for a record.
    pub fn matches(&self, record: &F::Record) -> bool {
        match self {
            Filter::All(filters) => filters.iter().all(|filter| filter.matches(record)),
            Filter::Any(filters) => filters.iter().any(|filter| filter.matches(record)),
            Filter::Test(field, test) => field.any_value(record, |value| test.passes(value)),
            Filter::Not(filter) => !filter.matches(record),
        }
    }
}

impl<F> Filter<F> {
    /// Matches every record.
    pub const EVERY_RECORD: Filter<F> = Filter::All(Vec::new());

    /// Builds a [`Filter::All`] without needless nesting.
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

    /// Builds a [`Filter::Any`] without needless nesting.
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

    /// Builds the condition that a value of `field` equals `value`.
    pub fn equal(field: F, value: impl Into<Value>) -> Filter<F> {
        Filter::Test(field, Test::Compare(Comparison::Equal, value.into()))
    }

    /// Returns a copy of the condition in which `rename` has converted each field.
    pub fn map<G>(&self, rename: fn(&F) -> G) -> Filter<G> {
        let each = |filters: &[Filter<F>]| filters.iter().map(|filter| filter.map(rename)).collect();
        match self {
            Filter::All(filters) => Filter::All(each(filters)),
            Filter::Any(filters) => Filter::Any(each(filters)),
            Filter::Test(field, test) => Filter::Test(rename(field), test.clone()),
            Filter::Not(filter) => Filter::Not(Box::new(filter.map(rename))),
        }
    }

    /// Whether the condition contains a [`Filter::Not`].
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

    /// Names an element of a list of numbers.
    #[derive(Debug, Clone)]
    struct Element(usize);

    impl RecordField for Element {
        type Record = Vec<i64>;

        fn any_value(&self, numbers: &Vec<i64>, mut holds: impl FnMut(ValueRef<'_>) -> bool) -> bool {
            let number = numbers.get(self.0);
            number.is_some_and(|number| holds(ValueRef::Int(*number)))
        }
    }

    #[test]
    fn a_filter_matches_any_kind_of_record() {
        let first_is_one = Filter::equal(Element(0), 1);
        let has_second = Filter::Test(Element(1), Test::Exists);
        let only_one = Filter::all([first_is_one, Filter::Not(Box::new(has_second))]);
        assert!(only_one.matches(&vec![1]));
        assert!(!only_one.matches(&vec![1, 2]));
        assert!(!only_one.matches(&vec![2]));
        assert!(Filter::<Element>::EVERY_RECORD.matches(&Vec::new()));
        assert!(!Filter::<Element>::any([]).matches(&vec![1]));
    }
}
