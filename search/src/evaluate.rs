//! Evaluates a query on the spans of one trace.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use quorate_span::{Attribute, Comparison, Field, Span, Text, Value, ValueRef, find};

use crate::program::{Aggregate, Arithmetic, Condition, Expression, Form, Label, Relation, Stage, as_float};
use crate::property::{Derived, Property};
use crate::summary::TraceSummary;
use crate::tree::Tree;

/// A span set. The sets that a stage returns are not empty and share no span.
#[derive(Clone)]
pub(crate) struct Set {
    /// Indexes into the trace, ascending.
    pub(crate) spans: Vec<usize>,
    pub(crate) attributes: Vec<Attribute>,
}

pub(crate) struct Trace<'a> {
    pub(crate) spans: &'a [Span],
    summary: &'a TraceSummary,
    tree: OnceCell<Tree<'a>>,
}

impl<'a> Trace<'a> {
    pub(crate) fn new(spans: &'a [Span], summary: &'a TraceSummary) -> Trace<'a> {
        let tree = OnceCell::new();
        Trace { spans, summary, tree }
    }

    fn tree(&self) -> &Tree<'a> {
        self.tree.get_or_init(|| Tree::new(self.spans))
    }

    pub(crate) fn evaluate(&self, stage: &Stage) -> Vec<Set> {
        let whole = Set {
            spans: (0..self.spans.len()).collect(),
            attributes: Vec::new(),
        };
        self.apply(stage, vec![whole])
    }

    fn apply(&self, stage: &Stage, mut sets: Vec<Set>) -> Vec<Set> {
        match stage {
            Stage::Pipeline(stages) => sets = stages.iter().fold(sets, |sets, stage| self.apply(stage, sets)),
            Stage::By(label, expression) => {
                sets = sets
                    .iter()
                    .flat_map(|set| self.groups(set, label, expression))
                    .collect();
            }
            Stage::Coalesce => {
                let spans = union(sets.into_iter().map(|set| set.spans));
                let attributes = Vec::new();
                sets = vec![Set { spans, attributes }];
            }
            Stage::Spans(condition) => {
                for set in &mut sets {
                    set.spans.retain(|&at| self.holds(condition, at));
                }
            }
            Stage::All(stages) | Stage::Any(stages) => {
                for set in &mut sets {
                    set.spans = self.combined(stages, matches!(stage, Stage::All(_)), set);
                }
            }
            Stage::Structural(left, relation, form, right) => {
                for set in &mut sets {
                    set.spans = self.related(
                        self.operand(left, set),
                        *relation,
                        *form,
                        self.operand(right, set),
                    );
                }
            }
            Stage::Having(label, aggregate, comparison, bound) => sets.retain_mut(|set| {
                let value = self.aggregate(aggregate, &set.spans);
                let value = value.filter(|value| comparison.holds(value.into(), bound.into()));
                value
                    .map(|value| set.attributes.push(labelled(label, value)))
                    .is_some()
            }),
        }
        sets.retain(|set| !set.spans.is_empty());
        sets
    }

    /// The spans that one side of an operator selects from a set.
    fn operand(&self, stage: &Stage, set: &Set) -> Vec<usize> {
        union(
            self.apply(stage, vec![set.clone()])
                .into_iter()
                .map(|set| set.spans),
        )
    }

    fn combined(&self, stages: &[Stage], needs_all: bool, set: &Set) -> Vec<usize> {
        let mut spans = Vec::new();
        for stage in stages {
            let selected = self.operand(stage, set);
            if needs_all && selected.is_empty() {
                return selected;
            }
            spans = union([spans, selected]);
        }
        spans
    }

    fn related(&self, left: Vec<usize>, relation: Relation, form: Form, right: Vec<usize>) -> Vec<usize> {
        let select = |spans: &[usize], relation, others: &[usize]| -> Vec<usize> {
            let is_related = self.tree().relative_of(relation, others);
            let selected = spans
                .iter()
                .filter(|&&at| is_related(at) != (form == Form::Negated));
            selected.copied().collect()
        };
        let on_the_right = select(&right, relation, &left);
        match form {
            Form::Plain | Form::Negated => on_the_right,
            Form::Union => union([on_the_right, select(&left, relation.inverse(), &right)]),
        }
    }

    /// The groups are in the order of their first spans. Spans without a value form one too.
    fn groups(&self, set: &Set, label: &Label, expression: &Expression) -> Vec<Set> {
        let mut groups: Vec<Set> = Vec::new();
        let mut places: HashMap<(Discriminant<Value>, Text), usize> = HashMap::new();
        for &at in &set.spans {
            let value = self.value(expression, at).unwrap_or(Value::Empty);
            let text = match &value {
                Value::Text(text) => text.clone(),
                other => other.to_string().into(),
            };
            let place = *places.entry((discriminant(&value), text)).or_insert(groups.len());
            if place == groups.len() {
                let attributes = set.attributes.iter().cloned().chain([labelled(label, value)]);
                groups.push(Set {
                    spans: Vec::new(),
                    attributes: attributes.collect(),
                });
            }
            groups[place].spans.push(at);
        }
        groups
    }

    /// Values that are no numbers are left out. `None` if none remains.
    fn aggregate(&self, aggregate: &Aggregate, spans: &[usize]) -> Option<Value> {
        let expression = match aggregate {
            Aggregate::Count => return Some(integer(spans.len())),
            Aggregate::Min(of) | Aggregate::Max(of) | Aggregate::Sum(of) | Aggregate::Avg(of) => of,
        };
        let values = spans.iter().filter_map(|&at| self.value(expression, at));
        let mut numbers = values.filter(|value| as_float(value).is_some_and(|number| !number.is_nan()));
        let (mut result, mut count) = (numbers.next()?, 1);
        for number in numbers {
            let is = |comparison: Comparison| comparison.holds((&number).into(), (&result).into());
            result = match aggregate {
                Aggregate::Min(_) if is(Comparison::Less) => number,
                Aggregate::Max(_) if is(Comparison::Greater) => number,
                Aggregate::Sum(_) | Aggregate::Avg(_) => Arithmetic::Add.apply(&result, &number)?,
                _ => result,
            };
            count += 1;
        }
        match aggregate {
            Aggregate::Avg(_) => Arithmetic::DivideAsFloats.apply(&result, &Value::Int(count)),
            _ => Some(result),
        }
    }

    fn holds(&self, condition: &Condition, at: usize) -> bool {
        match condition {
            Condition::All(conditions) => conditions.iter().all(|one| self.holds(one, at)),
            Condition::Any(conditions) => conditions.iter().any(|one| self.holds(one, at)),
            Condition::Not(condition) => !self.holds(condition, at),
            Condition::Stored(field, test) => field.any_value(&self.spans[at], |value| test.passes(value)),
            Condition::Computed(expression, test) => {
                let value = self.value(expression, at);
                self.any_value(expression, value.as_ref(), at, |value| test.passes(value))
            }
            // Each side is compared with the first value of the other, since all pairs would take quadratic time.
            Condition::Compare(left, comparison, right) => {
                let (Some(first), Some(second)) = (self.value(left, at), self.value(right, at)) else {
                    return false;
                };
                self.any_value(left, Some(&first), at, |value| {
                    comparison.holds(value, (&second).into())
                }) || self.any_value(right, Some(&second), at, |value| {
                    comparison.holds((&first).into(), value)
                })
            }
        }
    }

    /// Whether `holds` is true of any value of the expression, whose first value is given.
    fn any_value(
        &self,
        expression: &Expression,
        first: Option<&Value>,
        at: usize,
        holds: impl Fn(ValueRef<'_>) -> bool,
    ) -> bool {
        let span = &self.spans[at];
        match expression {
            Expression::Property(Property::Stored(fields)) => {
                fields.iter().any(|field| field.any_value(span, &holds))
            }
            Expression::Property(Property::Derived(Derived::EventTimeSinceStart)) => {
                event_times_ns(span).any(|time_ns| holds(ValueRef::Int(time_ns)))
            }
            _ => first.is_some_and(|value| holds(value.into())),
        }
    }

    /// The first value of the expression.
    fn value(&self, expression: &Expression, at: usize) -> Option<Value> {
        match expression {
            Expression::Constant(value) => Some(value.clone()),
            Expression::Property(property) => self.property(property, at),
            Expression::Arithmetic(left, operation, right) => {
                operation.apply(&self.value(left, at)?, &self.value(right, at)?)
            }
            Expression::Condition(condition) => Some(Value::Bool(self.holds(condition, at))),
        }
    }

    /// The first value of the property. An array is one value.
    pub(crate) fn property(&self, property: &Property, at: usize) -> Option<Value> {
        let span = &self.spans[at];
        let derived = match property {
            Property::Stored(fields) => return fields.iter().find_map(|field| first_value(field, span)),
            Property::Derived(derived) => derived,
        };
        let node = |at| self.tree().node(at);
        Some(match derived {
            Derived::RootService => Value::Text(self.summary.root.as_ref()?.0.clone()),
            Derived::RootName => Value::Text(self.summary.root.as_ref()?.1.clone()),
            Derived::TraceDuration => integer(self.summary.duration_ns),
            Derived::ChildCount => integer(node(at).children),
            Derived::NestedSetLeft => Value::Int(node(at).left),
            Derived::NestedSetRight => Value::Int(node(at).right),
            Derived::NestedSetParent if span.parent_id.is_none() => Value::Int(-1),
            Derived::NestedSetParent => Value::Int(node(at).parent.map_or(0, |parent| node(parent).left)),
            Derived::EventTimeSinceStart => Value::Int(event_times_ns(span).next()?),
        })
    }
}

fn first_value(field: &Field, span: &Span) -> Option<Value> {
    let mut first = None;
    match field {
        Field::Attribute(scope, key) => scope.any_list(span, |list| {
            first = find(list, key).cloned();
            first.is_some()
        }),
        intrinsic => intrinsic.any_value(span, |value| {
            first = match value {
                ValueRef::Text(text) => Some(text.into()),
                ValueRef::Int(number) => Some(number.into()),
                _ => None,
            };
            true
        }),
    };
    first
}

fn event_times_ns(span: &Span) -> impl Iterator<Item = i64> {
    let since_start = span
        .events
        .iter()
        .map(|event| i128::from(event.time_ns) - i128::from(span.start_ns));
    since_start.map(|time_ns| time_ns.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
}

fn integer(number: impl TryInto<i64>) -> Value {
    Value::Int(number.try_into().unwrap_or(i64::MAX))
}

fn union(lists: impl IntoIterator<Item = Vec<usize>>) -> Vec<usize> {
    let mut spans: Vec<usize> = lists.into_iter().flatten().collect();
    // The stable sort merges lists that are sorted already in linear time.
    spans.sort();
    spans.dedup();
    spans
}

/// As in Tempo, a duration is shown as a text with its unit.
fn labelled(label: &Label, value: Value) -> Attribute {
    let value = match as_float(&value) {
        Some(time_ns) if label.is_duration && time_ns.abs() < u64::MAX as f64 => {
            let sign = if time_ns < 0.0 { "-" } else { "" };
            Value::Text(format!("{sign}{:?}", Duration::from_nanos(time_ns.abs() as u64)).into())
        }
        _ => value,
    };
    Attribute::new(label.key.clone(), value)
}
