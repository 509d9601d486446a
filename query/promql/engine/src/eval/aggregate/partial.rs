//! Aggregations over series on several shards. Each shard folds its own series, and the querying node merges the
//! states. `topk`, `quantile` and some others can't be split like this, because they need all series at once.

use std::collections::BTreeMap;

use quorate_series::Labels;

use super::Grouped;
use super::fold::{
    self, Averaged, Counted, Fold, Group, Largest, OnHistograms, Present, Results, Smallest, Summed,
};
use crate::ast::{AggregateExpr, AggregateOp};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::kahan::{Mean, Sum};
use crate::eval::part_series::{Emit, gather, unexpected};
use crate::eval::vector::{Mapped, Vector};
use crate::part::PartSeries;
use crate::value::EvalError;

/// The maximum number of floats in the serialized form of one state.
const MAX_NUMBERS: usize = 3;

/// A fold whose states can be merged, and can be serialized as floats for another node.
trait Additive: Fold {
    /// How many numbers a state has.
    const NUMBERS: usize;
    /// Converts a state to numbers. Only the first [`Additive::NUMBERS`] of them are meaningful.
    fn to_numbers(state: &Self::State) -> [f64; MAX_NUMBERS];
    /// The inverse of `to_numbers`.
    fn from_numbers(numbers: [f64; MAX_NUMBERS]) -> Self::State;
    /// Merges a state that another source folded.
    fn merge(state: &mut Self::State, other: Self::State);
}

impl Additive for Summed {
    const NUMBERS: usize = 2;

    fn to_numbers(state: &Sum) -> [f64; MAX_NUMBERS] {
        let [sum, compensation] = state.to_numbers();
        [sum, compensation, 0.0]
    }

    fn from_numbers([sum, compensation, _]: [f64; MAX_NUMBERS]) -> Sum {
        Sum::from_numbers([sum, compensation])
    }

    fn merge(state: &mut Sum, other: Sum) {
        state.merge(other);
    }
}

impl Additive for Averaged {
    const NUMBERS: usize = 3;

    fn to_numbers(state: &Mean) -> [f64; MAX_NUMBERS] {
        state.to_numbers()
    }

    fn from_numbers(numbers: [f64; MAX_NUMBERS]) -> Mean {
        Mean::from_numbers(numbers)
    }

    fn merge(state: &mut Mean, other: Mean) {
        state.merge(other);
    }
}

impl Additive for Counted {
    const NUMBERS: usize = 1;

    fn to_numbers(state: &u32) -> [f64; MAX_NUMBERS] {
        [f64::from(*state), 0.0, 0.0]
    }

    fn from_numbers([count, ..]: [f64; MAX_NUMBERS]) -> u32 {
        count as u32
    }

    fn merge(state: &mut u32, other: u32) {
        *state = state.saturating_add(other);
    }
}

impl Additive for Present {
    const NUMBERS: usize = 0;

    fn to_numbers(_: &()) -> [f64; MAX_NUMBERS] {
        [0.0; MAX_NUMBERS]
    }

    fn from_numbers(_: [f64; MAX_NUMBERS]) {}

    fn merge(_: &mut (), _: ()) {}
}

impl Additive for Smallest {
    const NUMBERS: usize = 1;

    fn to_numbers(state: &f64) -> [f64; MAX_NUMBERS] {
        [*state, 0.0, 0.0]
    }

    fn from_numbers([value, ..]: [f64; MAX_NUMBERS]) -> f64 {
        value
    }

    fn merge(state: &mut f64, other: f64) {
        Smallest::add(state, other);
    }
}

impl Additive for Largest {
    const NUMBERS: usize = 1;

    fn to_numbers(state: &f64) -> [f64; MAX_NUMBERS] {
        [*state, 0.0, 0.0]
    }

    fn from_numbers([value, ..]: [f64; MAX_NUMBERS]) -> f64 {
        value
    }

    fn merge(state: &mut f64, other: f64) {
        Largest::add(state, other);
    }
}

/// Folds the local series and emits the state of each group. If histograms would have to be added up, the evaluation of
/// the part stops, and the querying node reads the series instead.
pub(in crate::eval) fn fold_part<'q>(
    ctx: &'q Context<'q>,
    expr: &'q AggregateExpr,
    grid: Grid,
    emit: Emit<'_>,
) -> Result<(), EvalError> {
    match expr.op {
        AggregateOp::Sum => fold_as::<Summed>(ctx, expr, grid, emit),
        AggregateOp::Avg => fold_as::<Averaged>(ctx, expr, grid, emit),
        AggregateOp::Min => fold_as::<Smallest>(ctx, expr, grid, emit),
        AggregateOp::Max => fold_as::<Largest>(ctx, expr, grid, emit),
        AggregateOp::Group => fold_as::<Present>(ctx, expr, grid, emit),
        _ => Err(unexpected()),
    }
}

fn fold_as<'q, F: Additive>(
    ctx: &'q Context<'q>,
    expr: &'q AggregateExpr,
    grid: Grid,
    emit: Emit<'_>,
) -> Result<(), EvalError> {
    let mut vector = ctx.vector(&expr.expr, grid)?;
    if matches!(F::ON_HISTOGRAMS, OnHistograms::Gather(_)) {
        let (labels, columns) = vector.split();
        let numbers_only = |column: &mut Column<'q>| match column.histograms().next() {
            Some(_) => Err(gather()),
            None => Ok(()),
        };
        vector = Vector::new(&ctx.memory, labels, Mapped::new(columns, numbers_only))?;
    }
    let input = Grouped::new(vector, &expr.grouping);
    let labels = input.groups.clone();
    let groups = fold::fold::<F>(ctx, input, grid, expr.expr.without_parens().span())?;
    for (labels, group) in labels.into_iter().zip(groups) {
        let mut series = PartSeries {
            labels,
            // All series of a part go through the same functions, so this flag is the same at every step.
            loses_metadata: group.loses_metadata(group.states.last()),
            columns: vec![Vec::new(); F::NUMBERS],
            ..PartSeries::default()
        };
        for (step, state) in group.states.iter() {
            series.steps.push(step as u32);
            let numbers = F::to_numbers(state);
            for (column, number) in series.columns.iter_mut().zip(numbers) {
                column.push(number);
            }
        }
        if !series.steps.is_empty() {
            emit(series)?;
        }
    }
    Ok(())
}

/// Merges the states that the sources returned for an aggregation, in the order of the sources.
pub(in crate::eval) fn merge_parts<'q>(
    ctx: &'q Context<'q>,
    op: AggregateOp,
    series: Vec<PartSeries>,
) -> Result<Vector<'q>, EvalError> {
    match op {
        AggregateOp::Sum => merge_as::<Summed>(ctx, series),
        AggregateOp::Avg => merge_as::<Averaged>(ctx, series),
        AggregateOp::Count => merge_as::<Counted>(ctx, series),
        AggregateOp::Min => merge_as::<Smallest>(ctx, series),
        AggregateOp::Max => merge_as::<Largest>(ctx, series),
        AggregateOp::Group => merge_as::<Present>(ctx, series),
        _ => Err(unexpected()),
    }
}

fn merge_as<'q, F: Additive + 'q>(
    ctx: &'q Context<'q>,
    series: Vec<PartSeries>,
) -> Result<Vector<'q>, EvalError> {
    let mut groups: BTreeMap<Labels, Group<'q, F>> = BTreeMap::new();
    for series in series {
        ctx.work(series.steps.len())?;
        if series.columns.len() != F::NUMBERS || !series.histograms.is_empty() {
            return Err(unexpected());
        }
        let group = match groups.entry(series.labels) {
            std::collections::btree_map::Entry::Occupied(known) => known.into_mut(),
            std::collections::btree_map::Entry::Vacant(new) => new.insert(Group::new(ctx)?),
        };
        for (index, step) in series.steps.iter().enumerate() {
            let step = *step as usize;
            let mut numbers = [0.0; MAX_NUMBERS];
            for (number, column) in numbers.iter_mut().zip(&series.columns) {
                *number = column[index];
            }
            let state = F::from_numbers(numbers);
            match group.states.slot(step) {
                (so_far, true) => F::merge(so_far, state),
                (first, false) => *first = state,
            }
            if series.loses_metadata {
                group.nameless.slot(step);
            }
        }
        group.account()?;
    }
    let (labels, groups): (Vec<_>, Vec<_>) = groups.into_iter().unzip();
    Vector::new(&ctx.memory, labels, Results(groups.into_iter()))
}
