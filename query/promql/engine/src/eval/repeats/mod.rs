//! Expressions that a query contains several times, like the rate in `rate(a[5m]) / (rate(a[5m]) + rate(b[5m]))`, are
//! evaluated once. The result is cached until its last use.

mod samples;

use std::collections::HashMap;
use std::sync::Arc;

use quorate_series::Labels;

use super::column::Column;
use super::context::{Context, Dispatcher};
use super::grid::Grid;
use super::memory::labels_bytes;
use super::part_series;
use super::repeat_cache::{CachedVector, Lookup};
use super::vector::{Columns, Vector};
use crate::ast::Expr;
use crate::value::{Annotation, EvalError};

pub(super) use samples::samples;

/// Returns the result of an instant vector that occurs several times in the query. `uncached` evaluates the first
/// occurrence. Returns `None` if the expression isn't repeated, or if the cache can't be used, for example because the
/// cached result is for other steps.
pub(super) fn vector<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
    uncached: Dispatcher,
) -> Result<Option<Vector<'q>>, EvalError> {
    let Some(entry) = ctx.repeated.vector(expr) else {
        return Ok(None);
    };
    let cached = match entry.look_up(grid) {
        Lookup::Bypass => return Ok(None),
        Lookup::Miss => entry.store(grid, evaluate(ctx, entry.first, grid, uncached)?),
        Lookup::Hit(cached) => cached,
    };
    replay(ctx, cached, entry.first, expr.without_parens()).map(Some)
}

#[inline(never)]
fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
    uncached: Dispatcher,
) -> Result<CachedVector, EvalError> {
    // Nothing else is evaluated meanwhile, so all new annotations belong to this expression.
    let (warnings, infos) = ctx.take_annotations();
    let mut vector = uncached(ctx, expr, grid)?;
    let mut charge = ctx.memory.charge(labels_bytes(&vector.labels), 0)?;
    let mut series = Vec::with_capacity(vector.labels.len());
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        let one = part_series::pack(labels, &column);
        part_series::account_for(&one, &mut charge)?;
        series.push(one);
    }
    let (own_warnings, own_infos) = ctx.take_annotations();
    ctx.adopt_annotations(warnings, infos);
    Ok(CachedVector {
        series,
        warnings: own_warnings,
        infos: own_infos,
        _held: charge.held(&ctx.memory),
    })
}

/// Returns the cached result of `first` as the result of `expr`, which is an equal expression. The cached annotations
/// are added again, with their positions moved to `expr`.
#[inline(never)]
fn replay<'q>(
    ctx: &'q Context<'q>,
    cached: Arc<CachedVector>,
    first: &Expr,
    expr: &Expr,
) -> Result<Vector<'q>, EvalError> {
    if !cached.warnings.is_empty() || !cached.infos.is_empty() {
        let moved_starts: HashMap<u32, u32> = starts(first).into_iter().zip(starts(expr)).collect();
        let moved = |annotations: &[Annotation]| {
            let moved = annotations.iter().map(|annotation| {
                let start = annotation.start();
                annotation.moved(start.map(|start| moved_starts.get(&start).copied().unwrap_or(start)))
            });
            moved.collect()
        };
        ctx.adopt_annotations(moved(&cached.warnings), moved(&cached.infos));
    }
    let labels: Vec<Labels> = cached.series.iter().map(|series| series.labels.clone()).collect();
    Vector::new(&ctx.memory, labels, Replay { cached, next: 0 })
}

/// Returns the positions at which an expression and its descendants begin. Equal expressions list them in the same
/// order.
fn starts(expr: &Expr) -> Vec<u32> {
    let mut starts = Vec::new();
    let mut open = vec![expr];
    while let Some(expr) = open.pop() {
        starts.push(expr.span().start);
        open.extend(expr.children());
    }
    starts
}

struct Replay {
    cached: Arc<CachedVector>,
    next: usize,
}

impl<'q> Columns<'q> for Replay {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let Some(series) = self.cached.series.get(self.next) else {
            out.clear();
            return Ok(());
        };
        self.next += 1;
        part_series::unpack(series, out)
    }
}
