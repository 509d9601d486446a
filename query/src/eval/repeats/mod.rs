//! Expressions that a query contains several times, like the rate in `rate(a[5m]) / (rate(a[5m]) + rate(b[5m]))`,
//! are evaluated once. The result is kept until its last use.

mod plan;
mod samples;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_series::Labels;

use self::samples::KeptSamples;
use super::build;
use super::column::Column;
use super::context::Context;
use super::grid::Grid;
use super::memory::Held;
use super::part::{self, Part, address};
use super::vector::{Columns, Vector};
use crate::ast::{Expr, ValueType};
use crate::part::PartSeries;
use crate::value::{Annotation, EvalError};

pub(super) use samples::samples;

/// The expressions that are evaluated once and asked for several times.
#[derive(Default)]
pub(super) struct Repeated<'q> {
    /// By the address of an expression, what is the same as itself.
    number_of: HashMap<usize, usize>,
    vectors: HashMap<usize, Shared<'q, KeptVector>>,
    ranges: HashMap<usize, Shared<'q, KeptSamples>>,
}

impl<'q> Repeated<'q> {
    /// Those of a query of which the source evaluates `parts`.
    pub(super) fn of(query: &'q Expr, parts: &HashMap<usize, Part<'q>>) -> Repeated<'q> {
        let (number_of, repeats) = plan::repeats(query, parts);
        let mut repeated = Repeated::default();
        if repeats.is_empty() {
            return repeated;
        }
        repeated.number_of = number_of;
        for (number, repeat) in repeats {
            match repeat.first.value_type() {
                ValueType::Matrix => {
                    repeated.ranges.insert(number, Shared::new(repeat));
                }
                _ => {
                    repeated.vectors.insert(number, Shared::new(repeat));
                }
            }
        }
        repeated
    }

    /// Whether there is anything.
    pub(super) fn has_any(&self) -> bool {
        !self.number_of.is_empty()
    }

    /// Whether an instant vector is written in several places.
    pub(super) fn has_vector(&self, expr: &Expr) -> bool {
        self.vector(expr).is_some()
    }

    /// Whether the samples of a range selector serve several functions.
    pub(super) fn has_range(&self, expr: &Expr) -> bool {
        self.range(expr).is_some()
    }

    fn vector(&self, expr: &Expr) -> Option<&Shared<'q, KeptVector>> {
        self.vectors
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }

    fn range(&self, expr: &Expr) -> Option<&Shared<'q, KeptSamples>> {
        self.ranges
            .get(self.number_of.get(&address(expr.without_parens()))?)
    }
}

/// What one evaluation gives to several that ask.
struct Shared<'q, K> {
    /// The one that is evaluated for all.
    first: &'q Expr,
    state: Mutex<State<K>>,
}

struct State<K> {
    /// How many have yet to ask.
    left: usize,
    /// What the first got, at these steps.
    kept: Option<(Grid, Arc<K>)>,
}

/// What one that asks is to do.
enum Turn<K> {
    /// Evaluate: nobody else needs it.
    Evaluate,
    /// Evaluate, and keep it for others.
    Keep,
    /// Take what is there.
    Take(Arc<K>),
}

impl<'q, K> Shared<'q, K> {
    fn new(repeat: plan::Repeat<'q>) -> Shared<'q, K> {
        Shared {
            first: repeat.first,
            state: Mutex::new(State {
                left: repeat.count,
                kept: None,
            }),
        }
    }

    fn ask(&self, grid: Grid) -> Turn<K> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.left = state.left.saturating_sub(1);
        let kept = match state.left {
            0 => state.kept.take(),
            _ => state.kept.clone(),
        };
        match kept {
            Some((of, kept)) if of == grid => Turn::Take(kept),
            None if state.left > 0 => Turn::Keep,
            _ => Turn::Evaluate,
        }
    }

    fn keep(&self, grid: Grid, kept: K) -> Arc<K> {
        let kept = Arc::new(kept);
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.kept = Some((grid, Arc::clone(&kept)));
        kept
    }
}

/// The whole of an instant vector.
struct KeptVector {
    series: Vec<PartSeries>,
    warnings: Vec<Annotation>,
    infos: Vec<Annotation>,
    _held: Held,
}

/// An instant vector that is written several times. `None` if the expression isn't.
pub(super) fn vector<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
) -> Result<Option<Vector<'q>>, EvalError> {
    let Some(shared) = ctx.repeated.vector(expr) else {
        return Ok(None);
    };
    let kept = match shared.ask(grid) {
        Turn::Evaluate => return Ok(None),
        Turn::Keep => shared.keep(grid, evaluate(ctx, shared.first, grid)?),
        Turn::Take(kept) => kept,
    };
    replay(ctx, kept, shared.first, expr.without_parens()).map(Some)
}

#[inline(never)]
fn evaluate<'q>(ctx: &'q Context<'q>, expr: &'q Expr, grid: Grid) -> Result<KeptVector, EvalError> {
    // Nothing else is evaluated meanwhile, so what is told is told of this.
    let (warnings, infos) = ctx.take_annotations();
    let mut vector = build::alone(ctx, expr, grid)?;
    let mut charge = ctx.memory.charge(Context::labels_bytes(&vector.labels), 0)?;
    let mut series = Vec::with_capacity(vector.labels.len());
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for labels in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        let one = part::pack(labels, &column);
        part::account_for(&one, &mut charge)?;
        series.push(one);
    }
    let (own_warnings, own_infos) = ctx.take_annotations();
    ctx.adopt_annotations(warnings, infos);
    Ok(KeptVector {
        series,
        warnings: own_warnings,
        infos: own_infos,
        _held: charge.held(&ctx.memory),
    })
}

/// What `first` gave, for `expr`, which is the same in another place of the query.
#[inline(never)]
fn replay<'q>(
    ctx: &'q Context<'q>,
    kept: Arc<KeptVector>,
    first: &Expr,
    expr: &Expr,
) -> Result<Vector<'q>, EvalError> {
    if !kept.warnings.is_empty() || !kept.infos.is_empty() {
        let places: HashMap<u32, u32> = starts(first).into_iter().zip(starts(expr)).collect();
        let moved = |annotations: &[Annotation]| {
            let moved = annotations.iter().map(|annotation| {
                let start = annotation.start();
                annotation.moved(start.map(|start| places.get(&start).copied().unwrap_or(start)))
            });
            moved.collect()
        };
        ctx.adopt_annotations(moved(&kept.warnings), moved(&kept.infos));
    }
    let labels: Vec<Labels> = kept.series.iter().map(|series| series.labels.clone()).collect();
    Vector::new(ctx, labels, Replay { kept, next: 0 })
}

/// Where an expression and all in it begin, in the same order for expressions that are the same.
fn starts(expr: &Expr) -> Vec<u32> {
    let (mut starts, mut open) = (Vec::new(), vec![expr]);
    while let Some(expr) = open.pop() {
        starts.push(expr.span().start);
        open.extend(expr.children());
    }
    starts
}

struct Replay {
    kept: Arc<KeptVector>,
    next: usize,
}

impl<'q> Columns<'q> for Replay {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let Some(series) = self.kept.series.get(self.next) else {
            out.clear();
            return Ok(());
        };
        self.next += 1;
        part::unpack(series, out)
    }
}
