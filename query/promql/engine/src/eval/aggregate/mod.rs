//! Evaluates aggregations, which combine the series that have equal grouping labels.

mod candidates;
mod count_values;
mod fold;
mod fold_histograms;
mod limit_ratio;
mod partial;
mod quantile;
mod select;

use std::collections::HashMap;

use quorate_series::Labels;

use super::context::Context;
use super::grid::Grid;
use super::labelset::{only, without_and_nameless};
use super::scalar::{self, Scalar};
use super::select::{Take, instant};
use super::vector::Vector;
use crate::ast::{AggregateExpr, AggregateOp, Expr, GroupInput, Grouping};
use crate::parse::format_number;
use crate::value::EvalError;

pub(super) use candidates::Candidates;
pub(super) use partial::{fold_part, merge_parts};

/// Begins the evaluation of an aggregation.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q AggregateExpr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    use AggregateOp as Op;
    match expr.op {
        Op::CountValues => return count_values::evaluate(ctx, expr, grid),
        Op::LimitRatio => {
            let ratio = expr
                .param
                .as_ref()
                .map(|param| scalar::evaluate(ctx, param, grid));
            let (ratio, _) = required(expr, ratio.transpose()?)?;
            return limit_ratio::evaluate(ctx, expr, ratio, grid);
        }
        // For a single step, it is cheaper for a source to count its series than to return each.
        Op::Count if grid.count == 1 => {
            if let Expr::VectorSelector(selector) = expr.expr.without_parens()
                && ctx.labels_used(selector).is_some()
                && ctx.part(&expr.expr).is_none()
            {
                let counts = instant(ctx, selector, grid, Take::Count, None)?;
                let counts = Grouped::new(counts, &expr.grouping);
                return fold::evaluate::<fold::Summed>(ctx, counts, grid, selector.span);
            }
        }
        _ => {}
    }
    let parameter = expr
        .param
        .as_ref()
        .map(|param| scalar::evaluate(ctx, param, grid))
        .transpose()?;
    let span = expr.expr.without_parens().span();
    let mut input = ctx.vector(&expr.expr, grid)?;
    if ctx.fixed_order && expr.op.spec().input != GroupInput::AnyOrder {
        input = input.sorted(&ctx.memory, grid.count)?;
    }
    let input = Grouped::new(input, &expr.grouping);
    match expr.op {
        Op::Sum => fold::evaluate::<fold::Summed>(ctx, input, grid, span),
        Op::Avg => fold::evaluate::<fold::Averaged>(ctx, input, grid, span),
        Op::Count => fold::evaluate::<fold::Counted>(ctx, input, grid, span),
        Op::Min => fold::evaluate::<fold::Smallest>(ctx, input, grid, span),
        Op::Max => fold::evaluate::<fold::Largest>(ctx, input, grid, span),
        Op::Group => fold::evaluate::<fold::Present>(ctx, input, grid, span),
        Op::Stddev => fold::evaluate::<fold::Deviation>(ctx, input, grid, span),
        Op::Stdvar => fold::evaluate::<fold::Variance>(ctx, input, grid, span),
        Op::Quantile => {
            let (phi, param) = required(expr, parameter)?;
            quantile::evaluate(ctx, input, phi, param.without_parens().span(), span)
        }
        op @ (Op::Topk | Op::Bottomk | Op::Limitk) => {
            let (k, _) = required(expr, parameter)?;
            select::evaluate(ctx, input, grid, Limits::new(&k, grid)?, op, span)
        }
        Op::CountValues | Op::LimitRatio => Err(EvalError::Execution("unexpected aggregation".to_owned())),
    }
}

fn required<'q>(
    expr: &'q AggregateExpr,
    parameter: Option<Scalar<'q>>,
) -> Result<(Scalar<'q>, &'q Expr), EvalError> {
    parameter
        .zip(expr.param.as_ref())
        .ok_or_else(|| EvalError::Execution("aggregation lacks its parameter".to_owned()))
}

/// A vector, and to which group each of its series belongs.
struct Grouped<'q> {
    vector: Vector<'q>,
    /// For each series, the index of its group.
    group_of: Vec<usize>,
    /// The labels of the groups. They are sorted, so that results come in the same order wherever series are
    /// aggregated.
    groups: Vec<Labels>,
}

impl<'q> Grouped<'q> {
    fn new(vector: Vector<'q>, grouping: &Grouping) -> Grouped<'q> {
        let mut index: HashMap<Labels, usize> = HashMap::new();
        let mut groups = Vec::new();
        let mut group_of: Vec<usize> = Vec::with_capacity(vector.labels.len());
        let is_one = matches!(grouping, Grouping::By(names) if names.is_empty());
        for (series, labels) in vector.labels.iter().enumerate() {
            // Reuse the previous series' group if the labels are equal. That is common, because a source may omit the
            // labels that aren't grouped by.
            if series > 0 && (is_one || *labels == vector.labels[series - 1]) {
                group_of.push(group_of[series - 1]);
                continue;
            }
            let key = group_labels(labels, grouping);
            // Try the previous series' group first, because the series of a group are usually adjacent.
            let last = group_of.last().copied().filter(|last| groups[*last] == key);
            group_of.push(last.unwrap_or_else(|| {
                *index.entry(key).or_insert_with_key(|key| {
                    groups.push(key.clone());
                    groups.len() - 1
                })
            }));
        }
        let mut grouped = Grouped {
            vector,
            group_of,
            groups,
        };
        if !grouped.groups.is_sorted() {
            grouped.sort();
        }
        grouped
    }

    fn sort(&mut self) {
        let mut order: Vec<usize> = (0..self.groups.len()).collect();
        order.sort_unstable_by(|a, b| self.groups[*a].cmp(&self.groups[*b]));
        let mut position_of = vec![0; order.len()];
        for (position, group) in order.iter().enumerate() {
            position_of[*group] = position;
        }
        self.groups = order.iter().map(|group| self.groups[*group].clone()).collect();
        for group in &mut self.group_of {
            *group = position_of[*group];
        }
    }
}

/// The labels of the group that a series belongs to.
fn group_labels(labels: &Labels, grouping: &Grouping) -> Labels {
    match grouping {
        Grouping::By(names) => only(labels, names),
        Grouping::Without(names) => without_and_nameless(labels, names),
    }
}

/// The maximum number of samples that are selected from a group, at each step. This is the `k` of `topk`, `bottomk` and
/// `limitk`.
enum Limits {
    Same(usize),
    Steps(Vec<usize>),
}

impl Limits {
    /// Converts `topk`'s parameter as Prometheus does.
    fn new(k: &Scalar<'_>, grid: Grid) -> Result<Limits, EvalError> {
        let convert = |k: f64| {
            if k.is_nan() {
                return Err(EvalError::Execution("Parameter value is NaN".to_owned()));
            }
            if k >= i64::MAX as f64 {
                let k = format_number(k);
                return Err(EvalError::Execution(format!("Scalar value {k} overflows int64")));
            }
            if k <= i64::MIN as f64 {
                let k = format_number(k);
                return Err(EvalError::Execution(format!("Scalar value {k} underflows int64")));
            }
            Ok(usize::try_from(k as i64).unwrap_or(0))
        };
        match k {
            Scalar::Constant(k) => convert(*k).map(Limits::Same),
            Scalar::Steps(..) => (0..grid.count)
                .map(|step| convert(k.get(step)))
                .collect::<Result<_, _>>()
                .map(Limits::Steps),
        }
    }

    fn at(&self, step: usize) -> usize {
        match self {
            Limits::Same(k) => *k,
            Limits::Steps(steps) => steps[step],
        }
    }
}
