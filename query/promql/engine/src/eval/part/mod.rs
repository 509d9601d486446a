//! The answering side of pushdown: [`eval_part`] evaluates a part of a query over the series of one source.

mod one_metric;
mod with_targets;

use self::one_metric::OneMetric;
use self::with_targets::WithTargets;
use super::aggregate::{self, Candidates};
use super::column::Column;
use super::context::{Context, Repeats};
use super::dispatch;
use super::grid::Grid;
use super::part_series::{Emit, Gather, pack, unexpected};
use super::plan::parts::{Picker, parts};
use super::validate::check;
use crate::ast::{AggregateOp, Expr};
use crate::part::{PartEnd, PartSeries, PartSpec};
use crate::source::Source;
use crate::value::{Abort, EvalError, EvalOptions, LimitKind};

/// Evaluates a part of `query` over the series of one source, and passes the result to `emit`, series by series.
/// Returns `None` if the part can't be evaluated from this source's series alone, or if a part with a join fails with
/// an execution error. The emitted series must then be discarded.
pub fn eval_part(
    query: &Expr,
    spec: &PartSpec,
    source: &dyn Source,
    abort: &(dyn Fn() -> Option<Abort> + Sync),
    emit: &mut dyn FnMut(PartSeries) -> Result<(), EvalError>,
) -> Result<Option<PartEnd>, EvalError> {
    let (start_ms, end_ms, _) = spec.query_times;
    check(query, &[start_ms, end_ms, spec.start_ms])?;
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
        fixed_order: false,
        max_steps: spec.max_steps,
        // Use one thread, because the sources already run in parallel with each other.
        threads: 1,
        abort,
    };
    let parts = parts(query);
    let part = parts
        .iter()
        .find(|part| part.number == spec.expression)
        .ok_or_else(unexpected)?;
    let with_targets = WithTargets(source);
    let source = if part.has_join {
        // A join needs no check of the metric names: series that become equal without their names belong to one target,
        // so they are all on this shard.
        OneMetric::new(&with_targets, false)
    } else {
        OneMetric::new(source, part.drops_names() && !spec.delayed_name_removal)
    };
    let mut ctx = Context::new(
        dispatch::vector,
        &source,
        &options,
        query,
        spec.query_times,
        Repeats::Evaluate,
    );
    ctx.is_partial = true;
    let grid = Grid::of(spec.start_ms, spec.step_ms, spec.steps as usize).ok_or_else(unexpected)?;
    let done = match part.aggregate() {
        // `count` isn't folded here. Its state is just its result, so it is evaluated normally, which lets the source
        // count without returning each series.
        Some(expr) if expr.op != AggregateOp::Count => aggregate::fold_part(&ctx, expr, grid, emit),
        _ if part.absent_range().is_some() => present_steps(&ctx, part.expr, grid, emit),
        _ => each_series(
            &ctx,
            part.expr,
            grid,
            part.picker.filter(|_| spec.may_prune),
            emit,
        ),
    };
    match done {
        Ok(()) => {}
        Err(EvalError::Source(error)) if error.get::<Gather>().is_some() => return Ok(None),
        // Shards may run into different errors in a join. So give up the push-down, and let the querying node evaluate
        // the join and find the error that comes first.
        Err(EvalError::Execution(_)) if part.has_join => return Ok(None),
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

/// Emits one series with the steps at which `absence`, a call of `absent_over_time`, finds a sample.
fn present_steps<'q>(
    ctx: &'q Context<'q>,
    absence: &'q Expr,
    grid: Grid,
    emit: Emit<'_>,
) -> Result<(), EvalError> {
    let mut absent = Column::new(&ctx.memory, grid.count)?;
    ctx.vector(absence, grid)?.next(&mut absent)?;
    let present = (0..grid.count).filter(|step| !absent.present().get(*step));
    let steps = Vec::from_iter(present.map(|step| step as u32));
    if steps.is_empty() {
        return Ok(());
    }
    emit(PartSeries {
        columns: vec![vec![1.0; steps.len()]],
        steps,
        ..PartSeries::default()
    })
}

/// Emits the series of an expression. If there is a `picker`, the samples that it would never select are left out.
fn each_series<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
    picker: Option<Picker<'q>>,
    emit: Emit<'_>,
) -> Result<(), EvalError> {
    let mut vector = ctx.vector(expr, grid)?;
    let mut column = Column::new(&ctx.memory, grid.count)?;
    // The picker reads the series of all shards in label order, so pruning is only valid for sorted series.
    let picker = picker.filter(|_| vector.labels.is_sorted());
    let mut candidates = picker.map(|picker| Candidates::new(ctx, picker));
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        if let Some(candidates) = &mut candidates {
            candidates.prune(&labels, &mut column)?;
        }
        let series = pack(labels, &column);
        if !series.steps.is_empty() {
            emit(series)?;
        }
    }
    Ok(())
}
