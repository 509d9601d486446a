//! Finds a [`Filter`] that at least one span of each matching trace matches.

use quorate_attribute::{Comparison, Test};
use quorate_span::{Field, Filter, Status};

use crate::program::{Aggregate, Condition, Expression, Form, Stage};
use crate::property::{Derived, Property, has_one_value};

pub(crate) fn filter(stage: &Stage) -> Filter {
    bounds(stage).some
}

/// Returns a filter that matches every span that the first stage selects. Unless that stage is a single `{ … }`, the
/// filter matches all spans.
pub(crate) fn of_first_stage(stage: &Stage) -> Filter {
    match stage {
        Stage::Spans(condition) => of_span(condition, Subject::Span),
        Stage::Pipeline(stages) => stages.first().map_or(Filter::EVERY_RECORD, of_first_stage),
        _ => Filter::EVERY_RECORD,
    }
}

/// Returns the filter that matches exactly the same spans as the condition, or the reason why no filter can.
pub(crate) fn exact(condition: &Condition) -> Result<Filter, &'static str> {
    let each = |conditions: &[Condition]| conditions.iter().map(exact).collect::<Result<Vec<_>, _>>();
    match condition {
        Condition::All(conditions) => Ok(Filter::all(each(conditions)?)),
        Condition::Any(conditions) => Ok(Filter::any(each(conditions)?)),
        Condition::Stored(field, test) => Ok(Filter::Test(field.clone(), test.clone())),
        Condition::Not(condition) => Ok(Filter::Not(Box::new(exact(condition)?))),
        Condition::OneItem(_, condition) => match **condition {
            Condition::All(_) | Condition::Not(_) => Err(
                "`&&` between conditions on events or on links, and `!=`, `!~` and `= nil` on their attributes, \
                 test each event or link on its own; use one other comparison, or `span:id`",
            ),
            _ => exact(condition),
        },
        Condition::Computed(Expression::Property(_), _) => {
            Err("it uses an intrinsic that is computed from the trace; use attributes, or `trace:id`")
        }
        Condition::Computed(..) | Condition::Compare(..) => {
            Err("each condition must compare one attribute or intrinsic with a constant")
        }
    }
}

/// Necessary conditions that hold whenever a stage returns at least one span.
pub(crate) struct Bounds {
    /// Each span that the stage returns matches this filter.
    pub(crate) each: Filter,
    /// Some span of the trace matches this filter.
    pub(crate) some: Filter,
}

pub(crate) fn bounds(stage: &Stage) -> Bounds {
    let apart = |stages: &[Stage]| -> (Vec<Filter>, Vec<Filter>) {
        stages.iter().map(bounds).map(|one| (one.each, one.some)).unzip()
    };
    let (each, some) = match stage {
        Stage::Spans(condition) => (of_span(condition, Subject::Span), of_trace(condition)),
        Stage::Pipeline(stages) => return of_pipeline(stages),
        Stage::All(stages) => {
            let (each, some) = apart(stages);
            (Filter::any(each), rarest(some))
        }
        Stage::Any(stages) => {
            let (each, some) = apart(stages);
            (Filter::any(each), Filter::any(some))
        }
        Stage::Structural(_, _, Form::Negated, right) => return bounds(right),
        Stage::Structural(left, _, form, right) => {
            let left = bounds(left);
            let right = bounds(right);
            let each = match form {
                Form::Union => Filter::any([left.each, right.each]),
                _ => right.each,
            };
            (each, rarest([right.some, left.some]))
        }
        Stage::By(..) | Stage::Coalesce => (Filter::EVERY_RECORD, Filter::EVERY_RECORD),
        Stage::Having(_, aggregate, comparison, value) => {
            let some = match aggregate {
                Aggregate::Count => Filter::EVERY_RECORD,
                // A minimum or a maximum is the value of some span, so that span must pass the comparison itself.
                Aggregate::Min(expression) | Aggregate::Max(expression) => {
                    passing(expression, &Test::Compare(*comparison, value.clone()))
                }
                Aggregate::Sum(expression) | Aggregate::Avg(expression) => passing(expression, &Test::Exists),
            };
            (Filter::EVERY_RECORD, some)
        }
    };
    Bounds { each, some }
}

fn of_pipeline(stages: &[Stage]) -> Bounds {
    let mut each = Vec::new();
    let mut some = Vec::new();
    for stage in stages {
        let next = bounds(stage);
        some.push(match stage {
            // The span that gives an aggregate its value has passed the earlier stages, so it matches their filters
            // too.
            Stage::Having(..) => Filter::all(each.iter().cloned().chain([next.some])),
            _ => next.some,
        });
        each.push(next.each);
    }
    let each = Filter::all(each);
    let some = rarest([each.clone()].into_iter().chain(some));
    Bounds { each, some }
}

/// Returns a necessary condition on a trace: if `condition` holds for any span of the trace, at least one of its spans
/// matches the returned filter.
fn of_trace(condition: &Condition) -> Filter {
    let whole = [Subject::Span, Subject::Root].map(|subject| of_span(condition, subject));
    match condition {
        Condition::Any(conditions) => Filter::any(conditions.iter().map(of_trace)),
        Condition::All(conditions) => rarest(whole.into_iter().chain(conditions.iter().map(of_trace))),
        _ => rarest(whole),
    }
}

#[derive(Clone, Copy)]
enum Subject {
    /// The span for which a condition holds.
    Span,
    /// The span that has an event or link for which a condition holds. An attribute that this item lacks may still
    /// exist on another item of the span.
    SpanOfItem,
    /// The root of the span's trace.
    Root,
}

fn of_span(condition: &Condition, subject: Subject) -> Filter {
    match (condition, subject) {
        (Condition::All(conditions), _) => Filter::all(conditions.iter().map(|one| of_span(one, subject))),
        (Condition::Any(conditions), _) => Filter::any(conditions.iter().map(|one| of_span(one, subject))),
        (Condition::Not(_), Subject::Span) => exact(condition).unwrap_or(Filter::EVERY_RECORD),
        (Condition::OneItem(_, condition), Subject::Span) => of_span(condition, Subject::SpanOfItem),
        (Condition::Stored(field, test), Subject::Span | Subject::SpanOfItem) => {
            Filter::Test(field.clone(), test.clone())
        }
        (Condition::Computed(expression, test), Subject::Span | Subject::SpanOfItem) => {
            passing(expression, test)
        }
        (Condition::Compare(left, _, right), Subject::Span | Subject::SpanOfItem) => {
            Filter::all([passing(left, &Test::Exists), passing(right, &Test::Exists)])
        }
        (Condition::Computed(Expression::Property(Property::Derived(derived)), test), Subject::Root) => {
            match derived {
                Derived::RootName => Filter::Test(Field::Name, test.clone()),
                Derived::RootService => Filter::Test(Field::Service, test.clone()),
                _ => Filter::EVERY_RECORD,
            }
        }
        _ => Filter::EVERY_RECORD,
    }
}

/// Returns a filter that matches at least the spans for which a value of the expression passes the test. It may match
/// other spans too.
fn passing(expression: &Expression, test: &Test) -> Filter {
    match expression {
        Expression::Property(property) if property.placeholder().is_some() => Filter::EVERY_RECORD,
        Expression::Property(Property::Stored(fields)) => {
            Filter::any(fields.iter().map(|field| match test {
                Test::Exists if has_one_value(field) => Filter::EVERY_RECORD,
                _ => Filter::Test(field.clone(), test.clone()),
            }))
        }
        Expression::Property(Property::Derived(Derived::EventTimeSinceStart)) => {
            Filter::Test(Field::EventName, Test::Exists)
        }
        Expression::Arithmetic(left, _, right) => {
            Filter::all([passing(left, &Test::Exists), passing(right, &Test::Exists)])
        }
        _ => Filter::EVERY_RECORD,
    }
}

/// Returns a filter that matches every span that a stage returns.
pub(crate) fn each(stage: &Stage) -> Filter {
    bounds(stage).each
}

pub(crate) fn is_same(one: &Filter, other: &Filter) -> bool {
    text(one) == text(other)
}

/// Returns a text by which filters can be compared and ordered. `Filter` itself has no order, because it may hold
/// regular expressions.
fn text(filter: &Filter) -> String {
    format!("{filter:?}")
}

/// Returns the filter that seems to match the fewest spans. The choice doesn't depend on the order of `filters`, so
/// that order can't change a result.
fn rarest(filters: impl IntoIterator<Item = Filter>) -> Filter {
    let shares = filters.into_iter().map(|filter| (share(&filter), filter));
    let rarest = shares.min_by(|left, right| {
        left.0
            .total_cmp(&right.0)
            .then_with(|| text(&left.1).cmp(&text(&right.1)))
    });
    rarest.map_or(Filter::EVERY_RECORD, |(_, filter)| filter)
}

/// Guesses the fraction of spans that match. The guess uses no data, so that all nodes choose the same filter.
fn share(filter: &Filter) -> f64 {
    match filter {
        Filter::All(filters) => filters.iter().map(share).product(),
        Filter::Any(filters) => filters.iter().map(share).sum::<f64>().min(0.99),
        Filter::Test(field, Test::Compare(Comparison::Equal, value)) => match field {
            Field::TraceId | Field::SpanId | Field::ParentId | Field::LinkTraceId | Field::LinkSpanId => 1e-6,
            Field::Status if value.as_text() == Some(Status::Error.name()) => 0.02,
            Field::Status | Field::Kind => 0.4,
            Field::Service | Field::ScopeName | Field::ScopeVersion => 0.1,
            Field::Name => 0.05,
            _ => 0.01,
        },
        Filter::Test(_, Test::Matches(_) | Test::Contains(_) | Test::ContainsIgnoringCase(_)) => 0.15,
        Filter::Test(_, Test::Compare(Comparison::NotEqual, _) | Test::DoesNotMatch(_)) => 0.9,
        Filter::Test(_, Test::Compare(..)) => 0.2,
        Filter::Test(_, Test::Exists) => 0.5,
        Filter::Not(filter) => 1.0 - share(filter),
    }
}
