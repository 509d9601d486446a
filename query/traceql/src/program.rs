//! A checked query, in the form that is evaluated.

use quorate_attribute::{Comparison, Test, Text, Value, ValueRef};
use quorate_span::{Field, Filter, Scope};

use crate::property::{Derived, Property, has_one_value};

#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) stage: Stage,
    /// The properties that the result shows for each matched span, with their keys.
    pub(crate) shown: Vec<(Text, Property)>,
}

/// A stage, which makes span sets from span sets. It never adds a span, and drops the sets that become empty.
#[derive(Debug)]
pub(crate) enum Stage {
    /// `{ … }`
    Spans(Condition),
    /// `|`. The empty pipeline changes nothing.
    Pipeline(Vec<Stage>),
    /// `&&`
    All(Vec<Stage>),
    /// `||`
    Any(Vec<Stage>),
    Structural(Box<Stage>, Relation, Form, Box<Stage>),
    By(Label, Expression),
    Coalesce,
    /// Computes an aggregate for each set, and keeps the sets for which it passes the comparison with the value.
    Having(Label, Aggregate, Comparison, Value),
}

/// The key and the format with which the result shows a value that was computed for a span set.
#[derive(Debug)]
pub(crate) struct Label {
    pub(crate) key: Text,
    pub(crate) is_duration: bool,
}

/// How a span on the right of an operator is related to one on the left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Descendant,
    Ancestor,
    Child,
    Parent,
    Sibling,
}

impl Relation {
    pub(crate) fn inverse(self) -> Relation {
        match self {
            Relation::Descendant => Relation::Ancestor,
            Relation::Ancestor => Relation::Descendant,
            Relation::Child => Relation::Parent,
            Relation::Parent => Relation::Child,
            Relation::Sibling => Relation::Sibling,
        }
    }
}

/// Which spans a structural operator returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// The spans on the right that are related to a span on the left.
    Plain,
    /// The spans on the right that aren't related to any span on the left.
    Negated,
    /// The related spans of both sides.
    Union,
}

#[derive(Debug)]
pub(crate) enum Aggregate {
    Count,
    Min(Expression),
    Max(Expression),
    Sum(Expression),
    Avg(Expression),
}

/// A condition on a span within its trace.
#[derive(Debug)]
pub(crate) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    /// The condition holds for one item: one event or one link. If the span has no such item, the condition is tested
    /// once, with the item's values missing. The inner condition contains no other `OneItem`.
    OneItem(Scope, Box<Condition>),
    /// A test of a stored field, with the same meaning as [`Filter::Test`].
    Stored(Field, Test),
    /// A test of a computed value, which no [`Field`] holds.
    Computed(Expression, Test),
    /// A comparison without a constant.
    Compare(Expression, Comparison, Expression),
}

impl Condition {
    pub(crate) fn constant(holds: bool) -> Condition {
        if holds {
            Condition::All(Vec::new())
        } else {
            Condition::Any(Vec::new())
        }
    }

    /// Builds the condition that the value of the expression passes the test.
    pub(crate) fn test(expression: Expression, test: Test) -> Condition {
        let property = match expression {
            Expression::Constant(value) => return Condition::constant(test.passes((&value).into())),
            Expression::Property(property) => property,
            expression => return Condition::Computed(expression, test),
        };
        // Most queries of Grafana's Traces Drilldown select root spans with `nestedSetParent < 0`. That becomes "has no
        // parent id", which the store can test.
        if property == Property::Derived(Derived::NestedSetParent)
            && matches!(test, Test::Compare(Comparison::Less, Value::Int(0)))
        {
            return Condition::Stored(Field::ParentId, Test::Exists).negated();
        }
        let passes = Condition::of_property(&property, &test);
        match property.placeholder() {
            Some(value) if !matches!(test, Test::Exists) && test.passes((&value).into()) => {
                Condition::Any(vec![
                    passes,
                    Condition::of_property(&property, &Test::Exists).negated(),
                ])
            }
            _ => passes,
        }
    }

    fn of_property(property: &Property, test: &Test) -> Condition {
        let Property::Stored(fields) = property else {
            return Condition::Computed(Expression::Property(property.clone()), test.clone());
        };
        let mut fields = fields.iter().rev();
        let last = fields.next().map_or(Condition::constant(false), |field| {
            Condition::of_field(field, test)
        });
        fields.fold(last, |later, field| {
            let later = match test {
                Test::Exists => later,
                _ => Condition::All(vec![later, Condition::of_field(field, &Test::Exists).negated()]),
            };
            Condition::Any(vec![Condition::of_field(field, test), later])
        })
    }

    /// Builds the condition that a field passes a test. An array passes `!=` and `!~` only if no element is equal or
    /// matches.
    fn of_field(field: &Field, test: &Test) -> Condition {
        let stored = |test| Condition::Stored(field.clone(), test);
        let excluded = match (field, test) {
            (Field::Attribute(..), Test::Compare(Comparison::NotEqual, value)) => {
                Test::Compare(Comparison::Equal, value.clone())
            }
            (Field::Attribute(..), Test::DoesNotMatch(regex)) => Test::Matches(regex.clone()),
            _ => return stored(test.clone()),
        };
        Condition::All(vec![stored(test.clone()), stored(excluded).negated()])
    }

    /// Returns the opposite condition. It avoids [`Condition::Not`] where it can, because the store's index can't look
    /// up a negation.
    pub(crate) fn negated(self) -> Condition {
        let each = |conditions: Vec<Condition>| conditions.into_iter().map(Condition::negated).collect();
        match self {
            Condition::All(conditions) => Condition::Any(each(conditions)),
            Condition::Any(conditions) => Condition::All(each(conditions)),
            Condition::Not(condition) => *condition,
            Condition::Stored(field, Test::Exists) if has_one_value(&field) => Condition::constant(false),
            Condition::Stored(field, test) => match opposite(&field, &test) {
                Some(test) => Condition::Stored(field, test),
                None => Condition::Not(Box::new(Condition::Stored(field, test))),
            },
            other => Condition::Not(Box::new(other)),
        }
    }
}

impl From<Filter> for Condition {
    fn from(filter: Filter) -> Condition {
        match filter {
            Filter::All(filters) => Condition::All(filters.into_iter().map(Condition::from).collect()),
            Filter::Any(filters) => Condition::Any(filters.into_iter().map(Condition::from).collect()),
            Filter::Test(field, test) => Condition::Stored(field, test),
            Filter::Not(filter) => Condition::from(*filter).negated(),
        }
    }
}

/// Returns the test that passes exactly when `test` fails. Such a test exists only for the few fields that always have
/// one value of a known type, and only for comparisons with a value of that type and for regular expressions. For other
/// fields, both a test and its opposite fail if the value is missing or has another type.
fn opposite(field: &Field, test: &Test) -> Option<Test> {
    if !has_one_value(field) {
        return None;
    }
    let is_text = *field != Field::Duration;
    match test {
        Test::Matches(regex) if is_text => Some(Test::DoesNotMatch(regex.clone())),
        Test::DoesNotMatch(regex) if is_text => Some(Test::Matches(regex.clone())),
        Test::Compare(comparison, value) => {
            let is_comparable = match value {
                Value::Text(_) => is_text,
                Value::Int(_) => !is_text,
                Value::Float(number) => !is_text && !number.is_nan(),
                _ => false,
            };
            let opposite = match comparison {
                Comparison::Equal => Comparison::NotEqual,
                Comparison::NotEqual => Comparison::Equal,
                Comparison::Less => Comparison::GreaterOrEqual,
                Comparison::LessOrEqual => Comparison::Greater,
                Comparison::Greater => Comparison::LessOrEqual,
                Comparison::GreaterOrEqual => Comparison::Less,
            };
            is_comparable.then(|| Test::Compare(opposite, value.clone()))
        }
        _ => None,
    }
}

#[derive(Debug)]
pub(crate) enum Expression {
    Constant(Value),
    Property(Property),
    Arithmetic(Box<Expression>, Arithmetic, Box<Expression>),
    Condition(Box<Condition>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    /// A division with a duration, which keeps the fraction although durations are integers.
    DivideAsFloats,
    Remainder,
    Power,
}

impl Arithmetic {
    /// Applies the operator. Returns `None` if a value is not a number, or if `Divide` or `Remainder` divides an
    /// integer by the integer 0. The result is an integer if both values are integers and integer arithmetic can
    /// compute it, and a float otherwise. `DivideAsFloats` always gives a float.
    pub(crate) fn apply(self, left: &Value, right: &Value) -> Option<Value> {
        if let (&Value::Int(left), &Value::Int(right)) = (left, right) {
            let exact = match self {
                Arithmetic::Divide | Arithmetic::Remainder if right == 0 => return None,
                Arithmetic::Add => left.checked_add(right),
                Arithmetic::Subtract => left.checked_sub(right),
                Arithmetic::Multiply => left.checked_mul(right),
                Arithmetic::Divide => left.checked_div(right),
                Arithmetic::DivideAsFloats => None,
                Arithmetic::Remainder => left.checked_rem(right),
                Arithmetic::Power => u32::try_from(right)
                    .ok()
                    .and_then(|power| left.checked_pow(power)),
            };
            if let Some(exact) = exact {
                return Some(Value::Int(exact));
            }
        }
        let left = as_float(left)?;
        let right = as_float(right)?;
        Some(Value::Float(match self {
            Arithmetic::Add => left + right,
            Arithmetic::Subtract => left - right,
            Arithmetic::Multiply => left * right,
            Arithmetic::Divide | Arithmetic::DivideAsFloats => left / right,
            Arithmetic::Remainder => left % right,
            Arithmetic::Power => left.powf(right),
        }))
    }
}

/// Unwraps an array of one string, number or boolean, as Tempo does.
pub(crate) fn scalar(value: &Value) -> &Value {
    match value {
        Value::Array(values) if values.len() == 1 && ValueRef::from(&values[0]) != ValueRef::Other => {
            &values[0]
        }
        _ => value,
    }
}

pub(crate) fn as_float(value: &Value) -> Option<f64> {
    match *value {
        Value::Int(number) => Some(number as f64),
        Value::Float(number) => Some(number),
        _ => None,
    }
}
