//! Pushdown: the source evaluates a part of the query where its series are stored, and the answers are merged here.

use quorate_series::Labels;

use super::aggregate;
use super::column::Column;
use super::context::Context;
use super::functions;
use super::grid::Grid;
use super::memory::Charge;
use super::part_series::{account_for, unexpected, unpack};
use super::relabel::relabel;
use super::vector::{Columns, Vector};
use crate::ast::Expr;
use crate::part::{PartAnswer, PartRequest, PartSeries, PartSpec};
use crate::value::EvalError;

/// Pushes an expression down to the source. Returns `None` if the expression has to be evaluated here instead, for
/// example because it is not a part, the source declines it, or the shards' answers belong to different metrics.
#[inline(never)] // keeps the stack frames of nested expressions small
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Option<Vector<'q>>, EvalError> {
    let Some(part) = ctx.part(expr) else {
        return Ok(None);
    };
    let Ok(steps) = u32::try_from(grid.count) else {
        return Ok(None);
    };
    ctx.check_abort()?;
    let request = PartRequest {
        query: ctx.query,
        expr: part.expr,
        has_join: part.has_join,
        is_absence: part.absent_range().is_some(),
        abort: ctx.options.abort,
        spec: PartSpec {
            expression: part.number,
            may_prune: part.picker.is_some() && !ctx.repeated.has_vector(part.expr),
            query_times: (ctx.start_ms, ctx.end_ms, ctx.step_ms),
            start_ms: grid.time_ms(0),
            step_ms: grid.step_ms(),
            steps,
            lookback_ms: ctx.options.lookback_ms,
            default_subquery_step_ms: ctx.options.default_subquery_step_ms,
            delayed_name_removal: ctx.options.delayed_name_removal,
            use_start_timestamps: ctx.options.use_start_timestamps,
            max_samples: ctx.options.max_samples,
            max_memory_bytes: ctx.options.max_memory_bytes,
            max_steps: ctx.options.max_steps,
        },
    };
    let answers = ctx.source.evaluate(&request).map_err(EvalError::Source)?;
    let Some(answers) = answers.filter(|answers| are_of_one_metric(answers)) else {
        return Ok(None);
    };
    let mut series = Vec::new();
    for answer in answers {
        ctx.count_read(
            answer.end.stats.series_read as usize,
            answer.end.stats.samples_read as usize,
        );
        if answer.end.stats.read_histograms {
            ctx.note_histograms();
        }
        ctx.adopt_annotations(answer.end.warnings, answer.end.infos);
        series.extend(answer.series);
    }
    if !series.iter().all(|series| is_consistent(series, grid)) {
        return Err(unexpected());
    }
    if let Some(range) = part.absent_range() {
        return functions::absent_from_parts(ctx, range, &series, grid).map(Some);
    }
    match part.aggregate() {
        Some(expr) => aggregate::merge_parts(ctx, expr.op, series).map(Some),
        None => joined(ctx, series).map(Some),
    }
}

fn are_of_one_metric(answers: &[PartAnswer]) -> bool {
    let mut metadata = answers.iter().filter_map(|answer| answer.end.metadata.as_ref());
    let first = metadata.next();
    metadata.all(|other| Some(other) == first)
}

/// Whether a received series is well-formed: its steps ascend and lie within the grid, each column has a value for each
/// step, and its histograms refer to those steps in order.
fn is_consistent(series: &PartSeries, grid: Grid) -> bool {
    series.steps.is_sorted_by(|a, b| a < b)
        && series
            .steps
            .last()
            .is_none_or(|last| (*last as usize) < grid.count)
        && series
            .columns
            .iter()
            .all(|column| column.len() == series.steps.len())
        && series.histograms.is_sorted_by(|a, b| a.0 < b.0)
        && series
            .histograms
            .last()
            .is_none_or(|(last, _)| (*last as usize) < series.steps.len())
}

/// The series of all answers, in the order that a local evaluation would give them.
fn joined<'q>(ctx: &'q Context<'q>, mut series: Vec<PartSeries>) -> Result<Vector<'q>, EvalError> {
    if series.iter().any(|series| series.columns.len() != 1) {
        return Err(unexpected());
    }
    series.sort_by(|a, b| a.labels.cmp(&b.labels));
    let labels: Vec<Labels> = series.iter().map(|series| series.labels.clone()).collect();
    let mut charge = ctx.memory.nothing();
    for series in &series {
        account_for(series, &mut charge)?;
    }
    relabel(
        ctx,
        labels,
        AnswerColumns {
            series: series.into_iter(),
            _charge: charge,
        },
    )
}

struct AnswerColumns<'q> {
    series: std::vec::IntoIter<PartSeries>,
    _charge: Charge<'q>,
}

impl<'q> Columns<'q> for AnswerColumns<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        match self.series.next() {
            Some(series) => unpack(&series, out),
            None => {
                out.clear();
                Ok(())
            }
        }
    }
}
