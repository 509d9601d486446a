//! Aggregations that keep a fixed state for each group and step.

use super::Grouped;
use super::fold_histograms::{GroupHistograms, Kind};
use crate::ast::{AggregateOp, Span};
use crate::eval::annotate;
use crate::eval::bits::{has_step, mask_of};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::kahan::{Mean, Sum};
use crate::eval::labelset::metric_name;
use crate::eval::memory::Charge;
use crate::eval::sparse::{Sparse, SparseSet};
use crate::eval::vector::{Columns, Vector};
use crate::value::EvalError;

/// What an aggregation does with histograms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OnHistograms {
    /// The aggregation ignores histograms, and adds an info annotation that names this operator.
    Ignore(AggregateOp),
    /// The aggregation doesn't look at values, so histograms count like numbers.
    TakeAlike,
    /// The aggregation combines the histograms into one histogram.
    Gather(Kind),
}

/// How the values of one group at one step are combined.
pub(super) trait Fold {
    /// What the aggregation does with histograms.
    const ON_HISTOGRAMS: OnHistograms;
    /// The state of one group at one step. The default means that there is no value yet.
    type State: Copy + Default;
    /// The state after the first value.
    fn first(value: f64) -> Self::State;
    /// Adds another value.
    fn add(state: &mut Self::State, value: f64);
    /// The result.
    fn finish(state: &Self::State) -> f64;
}

/// `sum`.
pub(super) struct Summed;

impl Fold for Summed {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Gather(Kind::Sum);
    type State = Sum;

    fn first(value: f64) -> Sum {
        Sum::first(value)
    }

    fn add(state: &mut Sum, value: f64) {
        state.add(value);
    }

    fn finish(state: &Sum) -> f64 {
        state.total()
    }
}

/// `avg`.
pub(super) struct Averaged;

impl Fold for Averaged {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Gather(Kind::Mean);
    type State = Mean;

    fn first(value: f64) -> Mean {
        Mean::first(value)
    }

    fn add(state: &mut Mean, value: f64) {
        state.add(value);
    }

    fn finish(state: &Mean) -> f64 {
        state.mean()
    }
}

/// `count`.
pub(super) struct Counted;

impl Fold for Counted {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::TakeAlike;
    type State = u32;

    fn first(_: f64) -> u32 {
        1
    }

    fn add(state: &mut u32, _: f64) {
        *state += 1;
    }

    fn finish(state: &u32) -> f64 {
        f64::from(*state)
    }
}

/// `group`.
pub(super) struct Present;

impl Fold for Present {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::TakeAlike;
    type State = ();

    fn first(_: f64) {}

    fn add(_: &mut (), _: f64) {}

    fn finish(_: &()) -> f64 {
        1.0
    }
}

/// `min`: any number beats NaN.
pub(super) struct Smallest;

impl Fold for Smallest {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Ignore(AggregateOp::Min);
    type State = f64;

    fn first(value: f64) -> f64 {
        value
    }

    fn add(state: &mut f64, value: f64) {
        if *state > value || state.is_nan() {
            *state = value;
        }
    }

    fn finish(state: &f64) -> f64 {
        *state
    }
}

/// `max`: any number beats NaN.
pub(super) struct Largest;

impl Fold for Largest {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Ignore(AggregateOp::Max);
    type State = f64;

    fn first(value: f64) -> f64 {
        value
    }

    fn add(state: &mut f64, value: f64) {
        if *state < value || state.is_nan() {
            *state = value;
        }
    }

    fn finish(state: &f64) -> f64 {
        *state
    }
}

/// Welford's running mean and sum of squared distances. As in Prometheus, it doesn't use Kahan compensation.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Welford {
    count: f64,
    mean: f64,
    squares: f64,
}

impl Welford {
    fn first(value: f64) -> Welford {
        // The first value's distance from the mean is zero. But if the value isn't finite, the result must be NaN.
        Welford {
            count: 1.0,
            mean: value,
            squares: if value.is_finite() { 0.0 } else { f64::NAN },
        }
    }

    fn add(&mut self, value: f64) {
        self.count += 1.0;
        let delta = value - self.mean;
        self.mean += delta / self.count;
        self.squares += delta * (value - self.mean);
    }
}

/// `stdvar`.
pub(super) struct Variance;

impl Fold for Variance {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Ignore(AggregateOp::Stdvar);
    type State = Welford;

    fn first(value: f64) -> Welford {
        Welford::first(value)
    }

    fn add(state: &mut Welford, value: f64) {
        state.add(value);
    }

    fn finish(state: &Welford) -> f64 {
        state.squares / state.count
    }
}

/// `stddev`.
pub(super) struct Deviation;

impl Fold for Deviation {
    const ON_HISTOGRAMS: OnHistograms = OnHistograms::Ignore(AggregateOp::Stddev);
    type State = Welford;

    fn first(value: f64) -> Welford {
        Welford::first(value)
    }

    fn add(state: &mut Welford, value: f64) {
        state.add(value);
    }

    fn finish(state: &Welford) -> f64 {
        (state.squares / state.count).sqrt()
    }
}

/// Begins an aggregation. No series is read until the first group is requested. `span` is the position of the
/// aggregated vector in the query.
pub(super) fn evaluate<'q, F: Fold + 'q>(
    ctx: &'q Context<'q>,
    input: Grouped<'q>,
    grid: Grid,
    span: Span,
) -> Result<Vector<'q>, EvalError> {
    let labels = input.groups.clone();
    let folded: Folded<'q, F> = Folded {
        ctx,
        grid,
        span,
        input: Some(input),
        groups: Results(Vec::new().into_iter()),
    };
    Vector::new(&ctx.memory, labels, folded)
}

struct Folded<'q, F: Fold> {
    ctx: &'q Context<'q>,
    grid: Grid,
    span: Span,
    /// The input, until it has been aggregated.
    input: Option<Grouped<'q>>,
    groups: Results<'q, F>,
}

pub(super) struct Group<'q, F: Fold> {
    /// The state at each step at which the group has a float. For `TakeAlike`, a histogram counts as a float.
    pub(super) states: Sparse<F::State>,
    histograms: Option<Box<GroupHistograms<'q>>>,
    /// The steps at which one of the group's series loses the metric's name, type and unit.
    pub(super) nameless: SparseSet,
    charge: Charge<'q>,
}

impl<'q, F: Fold> Group<'q, F> {
    pub(super) fn new(ctx: &'q Context<'q>) -> Result<Group<'q, F>, EvalError> {
        Ok(Group {
            states: Sparse::default(),
            histograms: None,
            nameless: SparseSet::default(),
            charge: ctx.memory.charge(size_of::<Self>(), 0)?,
        })
    }

    fn add(&mut self, column: &Column<'_>) {
        self.states.reserve(column.present());
        column.for_each_run(|run, values| {
            let (states, had) = self.states.run_mut(&run);
            let states = states.iter_mut().zip(values);
            if had == mask_of(&run) {
                return states.for_each(|(state, value)| F::add(state, *value));
            }
            for (step, (state, value)) in run.zip(states) {
                Self::add_one(state, has_step(had, step), *value);
            }
        });
        if column.loses_metadata() {
            self.nameless.union(column.present());
        }
    }

    /// Charges the memory of the newly added steps to the query's budget.
    pub(super) fn account(&mut self) -> Result<(), EvalError> {
        self.nameless.account(&mut self.charge)?;
        self.states.account_as_samples(&mut self.charge)
    }

    /// Whether the result loses the metric's name, type and unit. This is decided by `last`, the last step at which the
    /// group has a result.
    pub(super) fn loses_metadata(&self, last: Option<usize>) -> bool {
        last.is_some_and(|last| self.nameless.get(last).is_some())
    }

    #[inline]
    fn add_one(state: &mut F::State, has_begun: bool, value: f64) {
        if has_begun {
            F::add(state, value);
        } else {
            *state = F::first(value);
        }
    }

    /// Adds the histograms of `column`, whose series has the metric name `name`. The column's numbers are added
    /// afterwards.
    fn add_histograms(
        &mut self,
        ctx: &'q Context<'q>,
        column: &Column<'_>,
        name: &str,
        span: Span,
    ) -> Result<(), EvalError> {
        let mut histograms = column.histograms().peekable();
        if histograms.peek().is_none() {
            return Ok(());
        }
        match F::ON_HISTOGRAMS {
            OnHistograms::Ignore(op) => annotate::ignored_in_aggregation(ctx, op, span),
            OnHistograms::TakeAlike => histograms.for_each(|(step, _)| {
                let (state, has_begun) = self.states.slot(step);
                Self::add_one(state, has_begun, 0.0);
            }),
            OnHistograms::Gather(kind) => {
                let gathered = self
                    .histograms
                    .get_or_insert_with(|| Box::new(GroupHistograms::new(ctx, kind, span)));
                for (step, histogram) in histograms {
                    gathered.add(step, histogram, self.states.get(step).is_some(), name)?;
                }
            }
        }
        Ok(())
    }

    /// Writes the results to `out`, which must be empty.
    fn finish(mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.states.for_each_run(|run, states| {
            for (result, state) in out.add_run(run).iter_mut().zip(states) {
                // Replace every NaN with the canonical NaN. When two NaNs are added, the compiler decides whose bits
                // the result has, and its choice differs between the loops of `add`.
                let value = F::finish(state);
                *result = if value.is_nan() { f64::NAN } else { value };
            }
        });
        if let Some(gathered) = self.histograms.take() {
            gathered.finish(|step| self.states.get(step).is_some(), out)?;
        }
        out.set_loses_metadata(self.loses_metadata(out.present().last()));
        Ok(())
    }
}

/// Reads the series and aggregates them by group. `span` is the position of the aggregated vector in the query.
pub(super) fn fold<'q, F: Fold>(
    ctx: &'q Context<'q>,
    input: Grouped<'q>,
    grid: Grid,
    span: Span,
) -> Result<Vec<Group<'q, F>>, EvalError> {
    let Grouped {
        mut vector,
        group_of,
        groups,
    } = input;
    let steps = grid.count;
    let mut groups: Vec<Group<'q, F>> = groups.iter().map(|_| Group::new(ctx)).collect::<Result<_, _>>()?;
    let mut column = Column::new(&ctx.memory, steps)?;
    for (series, group) in group_of.into_iter().enumerate() {
        vector.next(&mut column)?;
        ctx.work(steps)?;
        if column.may_hold_histograms() {
            let name = metric_name(&vector.labels[series]);
            groups[group].add_histograms(ctx, &column, name, span)?;
        }
        groups[group].add(&column);
        groups[group].account()?;
    }
    Ok(groups)
}

impl<'q, F: Fold> Columns<'q> for Folded<'q, F> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        if let Some(input) = self.input.take() {
            self.groups = Results(fold(self.ctx, input, self.grid, self.span)?.into_iter());
        }
        self.groups.next(out)
    }
}

/// Yields the result of each group, after all series have been aggregated.
pub(super) struct Results<'q, F: Fold>(pub(super) std::vec::IntoIter<Group<'q, F>>);

impl<'q, F: Fold> Columns<'q> for Results<'q, F> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        match self.0.next() {
            Some(group) => group.finish(out),
            None => Ok(()),
        }
    }
}
