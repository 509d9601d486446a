//! Rewrites conditions so that event tests which are joined by `&&` must all hold for the same event. Link tests are
//! treated likewise.

use quorate_attribute::Test;
use quorate_span::{Field, Scope};

use crate::program::{Condition, Expression, Stage};
use crate::property::{Derived, Property, item_scope};

/// The *items* of a span (its events or its links) on which a condition depends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Items {
    None,
    Only(Scope),
    /// The condition depends on both events and links, or it already iterates over items itself. It isn't evaluated
    /// once per item, because the nested loops would take too long.
    Several,
}

impl Items {
    fn and(self, other: Items) -> Items {
        match (self, other) {
            (Items::None, items) | (items, Items::None) => items,
            _ if self == other => self,
            _ => Items::Several,
        }
    }

    fn of(condition: &Condition) -> Items {
        match condition {
            Condition::All(conditions) | Condition::Any(conditions) => {
                conditions.iter().map(Items::of).fold(Items::None, Items::and)
            }
            Condition::Not(condition) => Items::of(condition),
            Condition::OneItem(..) => Items::Several,
            Condition::Stored(field, _) => item_scope(field).map_or(Items::None, Items::Only),
            Condition::Computed(expression, _) => Items::of_expression(expression),
            Condition::Compare(left, _, right) => Items::of_expression(left).and(Items::of_expression(right)),
        }
    }

    fn of_expression(expression: &Expression) -> Items {
        match expression {
            Expression::Property(Property::Stored(fields)) => fields
                .iter()
                .find_map(item_scope)
                .map_or(Items::None, Items::Only),
            Expression::Property(Property::Derived(Derived::EventTimeSinceStart)) => {
                Items::Only(Scope::Event)
            }
            Expression::Property(_) | Expression::Constant(_) => Items::None,
            Expression::Arithmetic(left, _, right) => {
                Items::of_expression(left).and(Items::of_expression(right))
            }
            Expression::Condition(condition) => Items::of(condition),
        }
    }
}

/// Wraps in [`Condition::OneItem`] the smallest subconditions that must hold for the same event or link. Keeping them
/// small means that the rest is tested only once per span, and that a single test keeps a form that the store can
/// evaluate.
pub(crate) fn joined(condition: Condition) -> Condition {
    match (Items::of(&condition), condition) {
        (Items::None, condition) => condition,
        (_, Condition::Any(conditions)) => Condition::Any(conditions.into_iter().map(joined).collect()),
        (_, Condition::All(conditions)) => joined_operands(conditions),
        (Items::Only(scope), condition) => Condition::OneItem(scope, Box::new(condition)),
        (Items::Several, condition) => condition,
    }
}

fn joined_operands(conditions: Vec<Condition>) -> Condition {
    let mut operands = Vec::new();
    let mut all = Vec::new();
    flatten(conditions, &mut operands);
    for scope in [Scope::Event, Scope::Link] {
        let same: Vec<_> = operands
            .extract_if(.., |one| Items::of(one) == Items::Only(scope))
            .collect();
        if same.len() > 1 {
            all.push(Condition::OneItem(scope, Box::new(Condition::All(same))));
        } else {
            all.extend(same.into_iter().map(joined));
        }
    }
    Condition::All(operands.into_iter().map(joined).chain(all).collect())
}

/// Whether `property` belongs to events or links, and a filter in `stage` compares it with a value. A metrics function
/// then reads the property from the event or link that passed the filter.
pub(crate) fn selects_item_by(stage: &Stage, property: &Property) -> bool {
    match (stage, property) {
        (Stage::Spans(condition), Property::Stored(fields)) => fields
            .iter()
            .any(|field| item_scope(field).is_some() && compares(condition, field)),
        (Stage::Pipeline(stages), _) => stages.iter().any(|stage| selects_item_by(stage, property)),
        _ => false,
    }
}

fn compares(condition: &Condition, wanted: &Field) -> bool {
    match condition {
        Condition::All(conditions) | Condition::Any(conditions) => {
            conditions.iter().any(|one| compares(one, wanted))
        }
        Condition::OneItem(_, condition) => compares(condition, wanted),
        Condition::Stored(field, test) => field == wanted && !matches!(test, Test::Exists),
        _ => false,
    }
}

fn flatten(conditions: Vec<Condition>, operands: &mut Vec<Condition>) {
    for condition in conditions {
        match condition {
            Condition::All(inner) => flatten(inner, operands),
            other => operands.push(other),
        }
    }
}
