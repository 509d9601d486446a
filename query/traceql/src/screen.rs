//! Rules out traces by their [`Outline`], so that their spans need not be read in full.

use quorate_attribute::{Comparison, Test, ValueRef};
use quorate_span::{Field, Filter};

use crate::necessary::each;
use crate::program::{Aggregate, Condition, Expression, Form, Stage, as_float};
use crate::property::{Derived, Property};
use crate::source::Outline;

/// The maximum number of filters for which spans are counted. Each filter takes memory for every trace.
const MAX_FILTERS: usize = 8;

/// A condition that the outline of every matching trace meets.
#[derive(Debug, Default)]
pub(crate) struct Screen {
    pub(crate) filters: Vec<Filter>,
    pub(crate) counts_children: bool,
    /// `None` if any trace may match.
    need: Option<Need>,
}

#[derive(Debug)]
enum Need {
    All(Vec<Need>),
    Any(Vec<Need>),
    /// At least the given number of spans match the filter with the given index in `Screen::filters`. Upper bounds
    /// can't be checked here, because a span that was stored several times may be counted several times.
    Spans(usize, f64),
    /// A span has at least this many children.
    Children(f64),
    Duration(Test),
}

impl Screen {
    pub(crate) fn new(stage: &Stage) -> Screen {
        let mut screen = Screen::default();
        screen.need = screen.of_stage(stage);
        screen
    }

    pub(crate) fn passes_all(&self) -> bool {
        self.need.is_none()
    }

    pub(crate) fn passes(&self, outline: Outline<'_>) -> bool {
        self.need.as_ref().is_none_or(|need| need.holds(outline))
    }

    fn of_stage(&mut self, stage: &Stage) -> Option<Need> {
        match stage {
            Stage::Spans(condition) => all_of([self.spans(each(stage), 1.0), self.of_condition(condition)]),
            Stage::Pipeline(stages) => all_of(stages.iter().enumerate().map(|(at, stage)| match stage {
                Stage::Having(_, Aggregate::Count, comparison, value) => {
                    let least = least(&Test::Compare(*comparison, value.clone()))?;
                    self.spans(Filter::all(stages[..at].iter().map(each)), least)
                }
                _ => self.of_stage(stage),
            })),
            Stage::All(stages) => all_of(stages.iter().map(|stage| self.of_stage(stage))),
            Stage::Any(stages) => any_of(stages.iter().map(|stage| self.of_stage(stage))),
            Stage::Structural(_, _, Form::Negated, right) => self.of_stage(right),
            Stage::Structural(left, _, _, right) => all_of([self.of_stage(left), self.of_stage(right)]),
            Stage::By(..) | Stage::Coalesce | Stage::Having(..) => None,
        }
    }

    fn of_condition(&mut self, condition: &Condition) -> Option<Need> {
        let (derived, test) = match condition {
            Condition::All(conditions) => return all_of(conditions.iter().map(|one| self.of_condition(one))),
            Condition::Any(conditions) => return any_of(conditions.iter().map(|one| self.of_condition(one))),
            Condition::Computed(Expression::Property(Property::Derived(derived)), test) => (derived, test),
            _ => return None,
        };
        let field = match derived {
            Derived::TraceDuration => return Some(Need::Duration(test.clone())),
            Derived::ChildCount => {
                let least = least(test)?;
                self.counts_children = true;
                return Some(Need::Children(least));
            }
            Derived::RootName => Field::Name,
            Derived::RootService => Field::Service,
            _ => return None,
        };
        let is_root = Filter::Not(Box::new(Filter::Test(Field::ParentId, Test::Exists)));
        self.spans(Filter::all([Filter::Test(field, test.clone()), is_root]), 1.0)
    }

    fn spans(&mut self, filter: Filter, least: f64) -> Option<Need> {
        let is_certain = least <= 1.0 && matches!(&filter, Filter::All(filters) if filters.is_empty());
        (!is_certain && self.filters.len() < MAX_FILTERS).then(|| {
            self.filters.push(filter);
            Need::Spans(self.filters.len() - 1, least)
        })
    }
}

/// Returns the smallest count that passes a test, or `None` if the test has no lower bound.
fn least(test: &Test) -> Option<f64> {
    match test {
        Test::Compare(Comparison::Greater, value) => Some(as_float(value)?.floor() + 1.0),
        Test::Compare(Comparison::GreaterOrEqual | Comparison::Equal, value) => as_float(value),
        _ => None,
    }
}

fn all_of(needs: impl IntoIterator<Item = Option<Need>>) -> Option<Need> {
    let needs: Vec<Need> = needs.into_iter().flatten().collect();
    (!needs.is_empty()).then_some(Need::All(needs))
}

fn any_of(needs: impl Iterator<Item = Option<Need>>) -> Option<Need> {
    needs.collect::<Option<_>>().map(Need::Any)
}

impl Need {
    fn holds(&self, outline: Outline<'_>) -> bool {
        match self {
            Need::All(needs) => needs.iter().all(|need| need.holds(outline)),
            Need::Any(needs) => needs.iter().any(|need| need.holds(outline)),
            Need::Spans(filter, least) => f64::from(outline.counts[*filter]) >= *least,
            Need::Children(least) => f64::from(outline.max_children) >= *least,
            Need::Duration(test) => {
                let duration_ns = outline.times.end_ns - outline.times.start_ns;
                test.passes(ValueRef::Int(duration_ns.try_into().unwrap_or(i64::MAX)))
            }
        }
    }
}
