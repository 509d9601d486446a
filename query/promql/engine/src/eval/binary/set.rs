//! `and`, `or` and `unless`.

use std::collections::HashMap;

use quorate_series::Labels;

use super::signature;
use crate::ast::{BinaryExpr, BinaryOp, VectorMatching};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::memory::Charge;
use crate::eval::relabel::relabel;
use crate::eval::sparse::SparseSet;
use crate::eval::vector::{Columns, Unlabelled, Vector};
use crate::value::EvalError;

/// Begins the evaluation.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    matching: &VectorMatching,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let (lhs_labels, lhs) = ctx.vector(&expr.lhs, grid)?.split();
    let (rhs_labels, mut rhs) = ctx.vector(&expr.rhs, grid)?.split();
    if lhs_labels.is_empty() && expr.op != BinaryOp::Or {
        // The result is empty, so nobody will read a column. Read the right side anyway, because its errors must still
        // be reported.
        let mut scratch = Column::new(&ctx.memory, grid.count)?;
        for _ in &rhs_labels {
            rhs.next(&mut scratch)?;
            ctx.work(scratch.len())?;
        }
        return Ok(Vector::empty(&ctx.memory));
    }
    let mut ids: HashMap<Labels, usize> = HashMap::new();
    let mut signatures = |labels: &[Labels]| -> Vec<usize> {
        let id = |labels| {
            let next = ids.len();
            *ids.entry(signature(labels, matching)).or_insert(next)
        };
        labels.iter().map(id).collect()
    };
    let lhs_signatures = signatures(&lhs_labels);
    let rhs_signatures = signatures(&rhs_labels);
    let present = Presence::new(ctx, ids.len())?;
    let sides = Sides {
        ctx,
        lhs,
        rhs,
        lhs_signatures,
        rhs_signatures,
        present,
        next: 0,
    };
    match expr.op {
        BinaryOp::Or => {
            let labels: Vec<Labels> = lhs_labels.into_iter().chain(rhs_labels).collect();
            relabel(ctx, labels, Union(sides))
        }
        op => {
            let keep_matched = op == BinaryOp::And;
            Vector::new(
                &ctx.memory,
                lhs_labels,
                Filter {
                    sides,
                    keep_matched,
                    rhs_is_read: false,
                },
            )
        }
    }
}

/// For each signature (the values of the matching labels), the steps at which a series with that signature has a
/// sample.
struct Presence<'q> {
    steps_of: Vec<SparseSet>,
    charge: Charge<'q>,
}

impl<'q> Presence<'q> {
    fn new(ctx: &'q Context<'q>, signatures: usize) -> Result<Presence<'q>, EvalError> {
        let charge = ctx.memory.charge(signatures * size_of::<SparseSet>(), 0)?;
        Ok(Presence {
            steps_of: (0..signatures).map(|_| SparseSet::default()).collect(),
            charge,
        })
    }

    /// Records the steps of a series.
    fn add(&mut self, signature: usize, column: &Column<'_>) -> Result<(), EvalError> {
        self.steps_of[signature].union(column.present());
        self.steps_of[signature].account(&mut self.charge)
    }
}

struct Sides<'q> {
    ctx: &'q Context<'q>,
    lhs: Unlabelled<'q>,
    rhs: Unlabelled<'q>,
    lhs_signatures: Vec<usize>,
    rhs_signatures: Vec<usize>,
    present: Presence<'q>,
    /// The number of the next series to return.
    next: usize,
}

/// Evaluates `and` and `unless`. Keeps the left side's samples at the steps where the right side has a match (`and`) or
/// has no match (`unless`).
struct Filter<'q> {
    sides: Sides<'q>,
    keep_matched: bool,
    rhs_is_read: bool,
}

impl<'q> Columns<'q> for Filter<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let sides = &mut self.sides;
        if !self.rhs_is_read {
            for signature in &sides.rhs_signatures {
                sides.rhs.next(out)?;
                sides.ctx.work(out.len())?;
                sides.present.add(*signature, out)?;
            }
            self.rhs_is_read = true;
        }
        sides.lhs.next(out)?;
        let matched = &sides.present.steps_of[sides.lhs_signatures[sides.next]];
        sides.next += 1;
        if self.keep_matched {
            out.present_mut().retain(|word| matched.word(word));
        } else {
            out.present_mut().retain(|word| !matched.word(word));
        }
        Ok(())
    }
}

/// `or`: all of the left side, then the right side's samples at steps where the left side has no match.
struct Union<'q>(Sides<'q>);

impl<'q> Columns<'q> for Union<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let sides = &mut self.0;
        sides.ctx.work(out.len())?;
        let index = sides.next;
        sides.next += 1;
        match sides.lhs_signatures.get(index) {
            Some(signature) => {
                sides.lhs.next(out)?;
                sides.present.add(*signature, out)?;
            }
            None => {
                sides.rhs.next(out)?;
                let signature = sides.rhs_signatures[index - sides.lhs_signatures.len()];
                let matched = &sides.present.steps_of[signature];
                out.present_mut().retain(|word| !matched.word(word));
            }
        }
        Ok(())
    }
}
