//! Evaluates a query on the spans of one trace.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use quorate_attribute::{Attribute, Comparison, RecordField, Text, Value, ValueRef, find};
use quorate_span::{Field, Scope, Span};

use crate::program::{
    Aggregate, Arithmetic, Condition, Expression, Form, Label, Relation, Stage, as_float, scalar,
};
use crate::property::{Derived, Property, item_scope};
use crate::summary::TraceSummary;
use crate::tree::Tree;

/// A span set. The sets that a stage returns are not empty and share no span.
#[derive(Clone)]
pub(crate) struct Set {
    /// Indexes into the trace, ascending.
    pub(crate) spans: Vec<usize>,
    pub(crate) attributes: Vec<Attribute>,
}

/// A span, and optionally one of its events or links. If no event or link is set, a property of events or links is read
/// from the first event or link that has it.
#[derive(Clone, Copy)]
pub(crate) struct SpanItem {
    span: usize,
    event: Option<usize>,
    link: Option<usize>,
}

impl From<usize> for SpanItem {
    fn from(span: usize) -> SpanItem {
        let event = None;
        let link = None;
        SpanItem { span, event, link }
    }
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

    /// Groups a set by the value of an expression. The groups are in the order of their first spans. Spans without a
    /// value form a group too.
    fn groups(&self, set: &Set, label: &Label, expression: &Expression) -> Vec<Set> {
        let mut groups: Vec<Set> = Vec::new();
        let mut group_indexes: HashMap<(Discriminant<Value>, Text), usize> = HashMap::new();
        for &at in &set.spans {
            let value = self.value(expression, at).unwrap_or(Value::Empty);
            let text = match &value {
                Value::Text(text) => text.clone(),
                other => other.to_string().into(),
            };
            let group_index = *group_indexes
                .entry((discriminant(&value), text))
                .or_insert(groups.len());
            if group_index == groups.len() {
                let value = if value == Value::Empty {
                    "nil".into()
                } else {
                    value
                };
                let attributes = set.attributes.iter().cloned().chain([labelled(label, value)]);
                groups.push(Set {
                    spans: Vec::new(),
                    attributes: attributes.collect(),
                });
            }
            groups[group_index].spans.push(at);
        }
        groups
    }

    /// Computes an aggregate over spans. Values that are not numbers are left out. Returns `None` if none remains.
    fn aggregate(&self, aggregate: &Aggregate, spans: &[usize]) -> Option<Value> {
        let expression = match aggregate {
            Aggregate::Count => return Some(integer(spans.len())),
            Aggregate::Min(of) | Aggregate::Max(of) | Aggregate::Sum(of) | Aggregate::Avg(of) => of,
        };
        let values = spans.iter().filter_map(|&at| self.value(expression, at));
        let mut numbers = values.filter(|value| as_float(value).is_some_and(|number| !number.is_nan()));
        let mut result = numbers.next()?;
        let mut count = 1;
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

    fn holds(&self, condition: &Condition, at: impl Into<SpanItem>) -> bool {
        let at: SpanItem = at.into();
        let span = &self.spans[at.span];
        match condition {
            Condition::All(conditions) => conditions.iter().all(|one| self.holds(one, at)),
            Condition::Any(conditions) => conditions.iter().any(|one| self.holds(one, at)),
            Condition::Not(condition) => !self.holds(condition, at),
            Condition::OneItem(scope, condition) => self.find_item(*scope, condition, at).is_some(),
            Condition::Stored(field, test)
                if at.event.or(at.link).is_some() && item_scope(field).is_some() =>
            {
                first_value(field, span, at)
                    .is_some_and(|value| ValueRef::any_of(&value, |value| test.passes(value)))
            }
            Condition::Stored(field, test) => field.any_value(span, |value| test.passes(value)),
            // A missing value fails the test here. For some properties, Tempo tests a placeholder value instead. For
            // those, `Condition::test` has already added a separate condition that covers the missing value.
            Condition::Computed(Expression::Property(property), test) => self
                .property(property, at)
                .is_some_and(|value| test.passes((&value).into())),
            Condition::Computed(expression, test) => self
                .value(expression, at)
                .is_some_and(|value| test.passes((&value).into())),
            Condition::Compare(left, comparison, right) => {
                let values = self.value(left, at).zip(self.value(right, at));
                values.is_some_and(|(left, right)| compares(&left, *comparison, &right))
            }
        }
    }

    /// Returns the first event or link for which the condition holds. If the span has none in this scope, the condition
    /// is tested once without an event or link.
    fn find_item(&self, scope: Scope, condition: &Condition, at: SpanItem) -> Option<SpanItem> {
        let span = &self.spans[at.span];
        let is_event = scope == Scope::Event;
        let count = if is_event {
            span.events.len()
        } else {
            span.links.len()
        };
        let items = (0..count).map(Some).chain((count == 0).then_some(None));
        let mut candidates = items.map(|item| {
            if is_event {
                SpanItem { event: item, ..at }
            } else {
                SpanItem { link: item, ..at }
            }
        });
        candidates.find(|candidate| self.holds(condition, *candidate))
    }

    /// Returns the span, together with its first event and first link that meet a condition of the stage. The search
    /// result shows the values of that event and link.
    pub(crate) fn matched_item(&self, stage: &Stage, at: impl Into<SpanItem>) -> SpanItem {
        let at: SpanItem = at.into();
        match stage {
            Stage::Spans(condition) => self.item_in(condition, at),
            Stage::Pipeline(stages) | Stage::All(stages) | Stage::Any(stages) => {
                stages.iter().fold(at, |at, stage| self.matched_item(stage, at))
            }
            Stage::Structural(left, _, _, right) => self.matched_item(left, self.matched_item(right, at)),
            _ => at,
        }
    }

    fn item_in(&self, condition: &Condition, at: SpanItem) -> SpanItem {
        match condition {
            Condition::All(conditions) | Condition::Any(conditions) => {
                conditions.iter().fold(at, |at, one| self.item_in(one, at))
            }
            Condition::OneItem(scope, condition) => {
                let found = self.find_item(*scope, condition, at.span.into()).unwrap_or(at);
                let event = at.event.or(found.event);
                let link = at.link.or(found.link);
                SpanItem { event, link, ..at }
            }
            _ => at,
        }
    }

    /// The value of the expression.
    fn value(&self, expression: &Expression, at: impl Into<SpanItem>) -> Option<Value> {
        let at: SpanItem = at.into();
        match expression {
            Expression::Constant(value) => Some(value.clone()),
            Expression::Property(property) => self.property(property, at).or_else(|| property.placeholder()),
            Expression::Arithmetic(left, operation, right) => {
                operation.apply(&self.value(left, at)?, &self.value(right, at)?)
            }
            Expression::Condition(condition) => Some(Value::Bool(self.holds(condition, at))),
        }
    }

    /// Returns the value of a property of a span, or `None` if the span lacks it. An array is returned as a single
    /// value.
    pub(crate) fn property(&self, property: &Property, at: impl Into<SpanItem>) -> Option<Value> {
        let item: SpanItem = at.into();
        let at = item.span;
        let span = &self.spans[item.span];
        let derived = match property {
            Property::Stored(fields) => {
                return fields.iter().find_map(|field| first_value(field, span, item));
            }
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
            Derived::EventTimeSinceStart => {
                let event = looked_at(&span.events, item.event).next()?;
                let time_ns = i128::from(event.time_ns) - i128::from(span.start_ns);
                Value::Int(time_ns.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
            }
        })
    }
}

fn looked_at<T>(items: &[T], only: Option<usize>) -> impl Iterator<Item = &T> {
    only.map_or(items, |at| &items[at..=at]).iter()
}

fn first_value(field: &Field, span: &Span, at: SpanItem) -> Option<Value> {
    let mut events = looked_at(&span.events, at.event);
    let mut links = looked_at(&span.links, at.link);
    let mut first = None;
    match field {
        Field::EventName => return Some(Value::Text(events.next()?.name.clone())),
        Field::LinkTraceId => return Some(links.next()?.trace_id.to_string().as_str().into()),
        Field::LinkSpanId => return Some(links.next()?.span_id.to_string().as_str().into()),
        Field::Attribute(Scope::Event, key) => {
            first = events
                .find_map(|event| find(&event.attributes, key))
                .map(scalar)
                .cloned()
        }
        Field::Attribute(Scope::Link, key) => {
            first = links
                .find_map(|link| find(&link.attributes, key))
                .map(scalar)
                .cloned()
        }
        Field::Attribute(scope, key) => {
            scope.any_list(span, |list| {
                first = find(list, key).map(scalar).cloned();
                true
            });
        }
        intrinsic => {
            intrinsic.any_value(span, |value| {
                first = match value {
                    ValueRef::Text(text) => Some(text.into()),
                    ValueRef::Int(number) => Some(number.into()),
                    _ => None,
                };
                true
            });
        }
    }
    first
}

/// Whether a comparison holds. If one side is an array, the comparison must hold for at least one element, and `!=`
/// also requires that no element is equal. Two arrays never match. Booleans can only be tested for equality.
fn compares(left: &Value, comparison: Comparison, right: &Value) -> bool {
    let any = |comparison: Comparison| {
        let is_equality = matches!(comparison, Comparison::Equal | Comparison::NotEqual);
        ValueRef::any_of(left, |left| {
            (is_equality || !matches!(left, ValueRef::Bool(_)))
                && ValueRef::any_of(right, |right| comparison.holds(left, right))
        })
    };
    match (left, right) {
        (Value::Array(_), Value::Array(_)) => false,
        _ => any(comparison) && !(comparison == Comparison::NotEqual && any(Comparison::Equal)),
    }
}

fn integer(number: impl TryInto<i64>) -> Value {
    Value::Int(number.try_into().unwrap_or(i64::MAX))
}

fn union(lists: impl IntoIterator<Item = Vec<usize>>) -> Vec<usize> {
    let mut spans: Vec<usize> = lists.into_iter().flatten().collect();
    // The stable sort takes linear time to merge lists that are already sorted.
    spans.sort();
    spans.dedup();
    spans
}

/// A duration as Go writes it, such as `1.5ms` or `1h0m5s`.
pub(crate) fn duration_text(time_ns: u64) -> String {
    const MINUTE_NS: u64 = 60_000_000_000;
    let minutes = time_ns / MINUTE_NS;
    let rest = Duration::from_nanos(time_ns % MINUTE_NS);
    let seconds = rest.as_nanos() as f64 / 1e9;
    match minutes {
        0 if time_ns > 0 => format!("{rest:?}"),
        0 => "0s".to_owned(),
        1..60 => format!("{minutes}m{seconds}s"),
        _ => format!("{}h{}m{seconds}s", minutes / 60, minutes % 60),
    }
}

/// Makes an attribute for a computed value. As in Tempo, a duration is shown as a text with its unit.
fn labelled(label: &Label, value: Value) -> Attribute {
    let value = match as_float(&value) {
        Some(time_ns) if label.is_duration && time_ns.abs() < u64::MAX as f64 => {
            let sign = if time_ns < 0.0 { "-" } else { "" };
            Value::Text(format!("{sign}{}", duration_text(time_ns.abs() as u64)).into())
        }
        _ => value,
    };
    Attribute::new(label.key.clone(), value)
}
