//! Evaluation in parts: [`evaluate`] has a part evaluated by the source and puts the answers together, [`eval_part`]
//! answers for the series of one place.

mod one_metric;
mod plan;

use std::sync::Arc;

use quorate_series::Labels;

use self::one_metric::OneMetric;
use self::plan::parts;
pub(super) use self::plan::{Part, address, by_expression};
use super::aggregate;
use super::build;
use super::column::{Column, samples_of};
use super::context::{Context, Repeats};
use super::grid::Grid;
use super::memory::Charge;
use super::vector::{Columns, Vector, relabel};
use crate::ast::Expr;
use crate::part::{PartAnswer, PartEnd, PartRequest, PartSeries, PartSpec};
use crate::source::{Source, SourceError};
use crate::value::{Abort, EvalError, EvalOptions, LimitKind};

/// Takes the series of a part's result, one by one.
pub(super) type Emit<'e> = &'e mut dyn FnMut(PartSeries) -> Result<(), EvalError>;

/// Says that a place can't answer for its series alone, so that they have to be read instead.
#[derive(Debug, thiserror::Error)]
#[error("the series have to be gathered")]
struct Gather;

/// Ends a part's evaluation: its series have to be gathered.
pub(super) fn gather() -> EvalError {
    EvalError::Source(SourceError::new(Gather))
}

/// An answer, or a request, that this program would not have made.
pub(super) fn unexpected() -> EvalError {
    EvalError::Execution("a part of a query doesn't fit the query".to_owned())
}

/// Has an expression evaluated where its series are, if it is a part and the source does so. `None` if the expression has to
/// be evaluated here.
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
        matchers: &part.selector.matchers,
        abort: ctx.options.abort,
        spec: PartSpec {
            expression: part.number,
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

/// Whether the steps are within the grid, and each has its numbers.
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

/// The series of all places, in the order that they would have here.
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
        Answered {
            series: series.into_iter(),
            _charge: charge,
        },
    )
}

/// Accounts for the samples of a series.
pub(super) fn account_for(series: &PartSeries, charge: &mut Charge<'_>) -> Result<(), EvalError> {
    charge.grow(
        size_of::<PartSeries>() + series.steps.len() * 12,
        series.steps.len(),
    )?;
    for (_, histogram) in &series.histograms {
        charge.grow(histogram.memory_bytes(), samples_of(histogram))?;
    }
    Ok(())
}

struct Answered<'q> {
    series: std::vec::IntoIter<PartSeries>,
    _charge: Charge<'q>,
}

impl<'q> Columns<'q> for Answered<'q> {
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

/// Fills `out`, whatever it held, with the samples of a series.
pub(super) fn unpack(series: &PartSeries, out: &mut Column<'_>) -> Result<(), EvalError> {
    out.clear();
    for (step, value) in series.steps.iter().zip(series.columns.iter().flatten()) {
        out.set(*step as usize, *value);
    }
    for (index, histogram) in &series.histograms {
        out.set_histogram(series.steps[*index as usize] as usize, Arc::clone(histogram))?;
    }
    out.set_loses_metadata(series.loses_metadata);
    Ok(())
}

/// A series with the samples of `column`.
pub(super) fn pack(labels: Labels, column: &Column<'_>) -> PartSeries {
    let count = column.present().count();
    let mut series = PartSeries {
        labels,
        loses_metadata: column.loses_metadata(),
        steps: Vec::with_capacity(count),
        ..PartSeries::default()
    };
    let mut values = Vec::with_capacity(count);
    for step in column.present().iter() {
        let value = match column.histogram(step) {
            None => column.number(step),
            Some(histogram) => {
                let index = series.steps.len() as u32;
                series.histograms.push((index, Arc::clone(histogram)));
                0.0
            }
        };
        series.steps.push(step as u32);
        values.push(value);
    }
    series.columns.push(values);
    series
}

/// Evaluates a part of `query` over the series of one place, and gives its result series by series to `emit`. `None`
/// if the place can't answer alone; what was given out then means nothing.
pub fn eval_part(
    query: &Expr,
    spec: &PartSpec,
    source: &dyn Source,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    emit: &mut dyn FnMut(PartSeries) -> Result<(), EvalError>,
) -> Result<Option<PartEnd>, EvalError> {
    let (start_ms, end_ms, _) = spec.query_times;
    super::check(query, &[start_ms, end_ms, spec.start_ms])?;
    if u64::from(spec.steps) > spec.max_steps {
        return Err(EvalError::Limit {
            limit: LimitKind::Steps,
            max: spec.max_steps,
        });
    }
    let options = EvalOptions {
        lookback_ms: spec.lookback_ms,
        default_subquery_step_ms: spec.default_subquery_step_ms,
        max_samples: spec.max_samples,
        max_memory_bytes: spec.max_memory_bytes,
        delayed_name_removal: spec.delayed_name_removal,
        use_start_timestamps: spec.use_start_timestamps,
        max_steps: spec.max_steps,
        // Several places work at a time already.
        threads: 1,
        abort,
    };
    let parts = parts(query);
    let part = parts
        .iter()
        .find(|part| part.number == spec.expression)
        .ok_or_else(unexpected)?;
    let source = OneMetric::new(source, part.drops_names() && !spec.delayed_name_removal);
    let ctx = Context::new(&source, &options, query, spec.query_times, Repeats::Evaluate);
    let grid = Grid::of(spec.start_ms, spec.step_ms, spec.steps as usize).ok_or_else(unexpected)?;
    let done = match part.aggregate() {
        Some(expr) => aggregate::fold_part(&ctx, expr, grid, emit),
        None => each_series(&ctx, part.expr, grid, emit),
    };
    match done {
        Ok(()) => {}
        Err(EvalError::Source(error)) if error.get::<Gather>().is_some() => return Ok(None),
        Err(error) => return Err(error),
    }
    let (warnings, infos) = ctx.take_annotations();
    Ok(Some(PartEnd {
        metadata: source.metadata(),
        warnings,
        infos,
        stats: ctx.stats(),
    }))
}

fn each_series<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
    emit: Emit<'_>,
) -> Result<(), EvalError> {
    let mut vector = build::vector(ctx, expr, grid)?;
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        let series = pack(labels, &column);
        if !series.steps.is_empty() {
            emit(series)?;
        }
    }
    Ok(())
}
