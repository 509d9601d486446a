//! Arithmetic and comparisons between the matching series of two vectors.
//!
//! A *group* is all series that have the same values for the matching labels. An *output* is a series of the result.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use quorate_series::{Labels, LabelsBuilder};

use super::one_side::OneSide;
use super::operation::Operation;
use crate::ast::{BinaryExpr, Cardinality, Expr, VectorMatching};
use crate::eval::bits::{has_step, steps_in};
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::labelset::{drop_metadata, only};
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::sparse::SparseSet;
use crate::eval::vector::{Columns, Unlabelled, Vector, duplicate_labels};
use crate::value::EvalError;

/// Returns the "many" side, the "one" side, and whether the "one" side is on the left.
pub(super) fn sides<'q>(expr: &'q BinaryExpr, matching: &VectorMatching) -> (&'q Expr, &'q Expr, bool) {
    if matching.cardinality == Cardinality::OneToMany {
        (&expr.rhs, &expr.lhs, true)
    } else {
        (&expr.lhs, &expr.rhs, false)
    }
}

/// Begins the evaluation. The "one" side is read first and kept in memory, and the other side is streamed.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    matching: &'q VectorMatching,
    grid: Grid,
    (many, one): (Vector<'q>, OneSide<'q>),
) -> Result<Vector<'q>, EvalError> {
    let operation = Operation::of(ctx, expr)?;
    let (_, _, swapped) = sides(expr, matching);
    let (many_labels, many) = many.split();
    let group_of: Vec<Option<usize>> = many_labels
        .iter()
        .map(|labels| one.group_of(labels, matching))
        .collect();

    let pairs = Pairs::new(ctx, &many_labels, &one, &group_of, operation, matching)?;
    let (matched, charge) = matched_steps(ctx, &group_of, &one, matching)?;
    let labels = pairs.labels.clone();
    let mut join = Join {
        ctx,
        operation,
        matching,
        swapped,
        many,
        one,
        group_of,
        pairs,
        matched,
        pending: HashMap::new(),
        next_many: 0,
        next_output: 0,
        scratch: None,
        charge,
    };
    if labels.is_empty() {
        // The result is empty, so nobody will read a column. Read both sides anyway, because duplicate matches are
        // still an error.
        join.take_until(join.group_of.len(), &mut Column::new(&ctx.memory, grid.count)?)?;
        return Ok(Vector::empty(&ctx.memory));
    }
    Vector::new(&ctx.memory, labels, join)
}

/// Returns the sets that record at which steps a group has been matched. They are needed only for one-to-one matching,
/// and only for groups that several series could match.
fn matched_steps<'q>(
    ctx: &'q Context<'q>,
    group_of: &[Option<usize>],
    one: &OneSide<'q>,
    matching: &VectorMatching,
) -> Result<(HashMap<usize, SparseSet>, Charge<'q>), EvalError> {
    let mut charge = ctx.memory.nothing();
    let mut matched = HashMap::new();
    if matching.cardinality == Cardinality::OneToOne {
        let mut seen = vec![false; one.group_count()];
        for group in group_of.iter().copied().flatten() {
            if seen[group] && !matched.contains_key(&group) {
                charge.grow(size_of::<SparseSet>(), 0)?;
                matched.insert(group, SparseSet::default());
            }
            seen[group] = true;
        }
    }
    Ok((matched, charge))
}

/// The pairs of matching series, and the output of each. An output may get samples from several pairs, at different
/// steps.
struct Pairs<'q> {
    /// The labels of the outputs. The outputs are ordered by the last "many" series that contributes to them, so they
    /// become complete in this order.
    labels: Vec<Labels>,
    /// For each output, the last "many" series that adds to it.
    last_many: Vec<usize>,
    /// For each "many" series, the outputs of its pairs. The series forms one pair with each variant (see `OneSide`) of
    /// its group, in the order of the variants.
    outputs: Vec<Vec<usize>>,
    _charge: Charge<'q>,
}

impl<'q> Pairs<'q> {
    fn new(
        ctx: &'q Context<'q>,
        many_labels: &[Labels],
        one: &OneSide<'q>,
        group_of: &[Option<usize>],
        operation: Operation<'_>,
        matching: &VectorMatching,
    ) -> Result<Pairs<'q>, EvalError> {
        let mut charge = ctx
            .memory
            .charge(many_labels.len() * size_of::<Vec<usize>>(), 0)?;
        let mut ids: HashMap<Labels, usize> = HashMap::new();
        let mut labels: Vec<Labels> = Vec::new();
        let mut last_many: Vec<usize> = Vec::new();
        let mut outputs: Vec<Vec<usize>> = Vec::with_capacity(many_labels.len());
        for (many, group) in group_of.iter().enumerate() {
            let variants = group.map_or(&[][..], |group| one.variants(group));
            ctx.work(variants.len())?;
            charge.grow(size_of_val(variants), 0)?;
            let mut of_many = Vec::with_capacity(variants.len());
            for variant in variants {
                let result = result_labels(
                    &many_labels[many],
                    one.variant_labels(*variant),
                    operation,
                    matching,
                );
                let id = match ids.get(&result) {
                    Some(id) => *id,
                    None => {
                        charge.grow(labels_bytes(std::slice::from_ref(&result)), 0)?;
                        labels.push(result.clone());
                        last_many.push(many);
                        ids.insert(result, labels.len() - 1);
                        labels.len() - 1
                    }
                };
                last_many[id] = many;
                of_many.push(id);
            }
            outputs.push(of_many);
        }
        // Renumber the outputs in the order in which they are complete.
        let mut order: Vec<usize> = (0..labels.len()).collect();
        order.sort_by_key(|id| last_many[*id]);
        let mut renumbered = vec![0; order.len()];
        order
            .iter()
            .enumerate()
            .for_each(|(new, old)| renumbered[*old] = new);
        outputs.iter_mut().flatten().for_each(|id| *id = renumbered[*id]);
        Ok(Pairs {
            labels: order.iter().map(|id| labels[*id].clone()).collect(),
            last_many: order.iter().map(|id| last_many[*id]).collect(),
            outputs,
            _charge: charge,
        })
    }
}

/// Returns the labels of the output for a series of the "many" side and a series of the "one" side.
pub(super) fn result_labels(
    many: &Labels,
    one: &Labels,
    operation: Operation<'_>,
    matching: &VectorMatching,
) -> Labels {
    let mut labels = if operation.is_arithmetic() {
        drop_metadata(many)
    } else {
        many.clone()
    };
    if matching.cardinality == Cardinality::OneToOne {
        labels = if matching.on {
            only(&labels, &matching.labels)
        } else {
            labels.filter(|name| matching.labels.iter().all(|ignored| ignored.as_bytes() != name))
        };
    }
    if !matching.include.is_empty() {
        let mut builder = LabelsBuilder::from(&labels);
        for name in &matching.include {
            // An empty value deletes the label.
            builder.set(name, one.get(name).unwrap_or(""));
        }
        labels = builder.build();
    }
    operation.result_labels(labels)
}

struct Join<'q> {
    ctx: &'q Context<'q>,
    operation: Operation<'q>,
    matching: &'q VectorMatching,
    /// Whether the "many" side is the right one.
    swapped: bool,
    many: Unlabelled<'q>,
    one: OneSide<'q>,
    /// For each "many" series, its group, if it has a match.
    group_of: Vec<Option<usize>>,
    pairs: Pairs<'q>,
    /// The steps at which each group was matched. This is tracked only in one-to-one matching, for groups that several
    /// series could match.
    matched: HashMap<usize, SparseSet>,
    /// The outputs that a pair has added to, and that `next` hasn't returned yet.
    pending: HashMap<usize, Output<'q>>,
    next_many: usize,
    next_output: usize,
    /// The working columns, which exist from the first output to the last.
    scratch: Option<Box<Scratch<'q>>>,
    charge: Charge<'q>,
}

/// The working columns for one pair of series.
struct Scratch<'q> {
    many: Column<'q>,
    /// The "one" side at the steps of `many`.
    one: Column<'q>,
    /// The result of the pair, if it belongs to an output that hasn't been requested yet.
    result: Column<'q>,
}

impl<'q> Scratch<'q> {
    #[inline(never)]
    fn new(ctx: &'q Context<'q>, steps: usize) -> Result<Box<Scratch<'q>>, EvalError> {
        Ok(Box::new(Scratch {
            many: Column::new(&ctx.memory, steps)?,
            one: Column::new(&ctx.memory, steps)?,
            result: Column::new(&ctx.memory, steps)?,
        }))
    }
}

impl<'q> Columns<'q> for Join<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        let Some(last) = self.pairs.last_many.get(self.next_output).copied() else {
            return Ok(());
        };
        self.take_until(last + 1, out)?;
        self.complete(out)?;
        if self.next_output == self.pairs.labels.len() {
            // The series after the last matching one add nothing to the result. Read them anyway, because they may
            // cause an error.
            self.take_until(self.group_of.len(), out)?;
            self.scratch = None;
        }
        Ok(())
    }
}

impl<'q> Join<'q> {
    /// Reads the "many" series up to the number `end`, exclusive. Their results for the next output go to `out`. A
    /// chain of operators recurses through this function, so all other work is in separate functions to keep this stack
    /// frame small.
    fn take_until(&mut self, end: usize, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.one.read(out.len())?;
        let mut scratch = match self.scratch.take() {
            Some(scratch) => scratch,
            None => Scratch::new(self.ctx, out.len())?,
        };
        while self.next_many < end {
            self.many.next(&mut scratch.many)?;
            self.take_many(&mut scratch, out)?;
        }
        self.scratch = Some(scratch);
        Ok(())
    }

    /// Completes the next output, by adding to `out` the samples that were buffered for it before it was requested.
    #[inline(never)]
    fn complete(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let earlier = self
            .pending
            .remove(&self.next_output)
            .and_then(|output| output.samples);
        self.next_output += 1;
        out.set_loses_metadata(self.operation.loses_metadata());
        earlier.map_or(Ok(()), |earlier| earlier.add_to(out))
    }

    /// Adds the results of the "many" series that was just read to its outputs.
    #[inline(never)]
    fn take_many(&mut self, scratch: &mut Scratch<'q>, out: &mut Column<'q>) -> Result<(), EvalError> {
        let Scratch { many, one, result } = scratch;
        let series = self.next_many;
        self.next_many += 1;
        self.ctx.work(many.len())?;
        let side = if self.swapped { "left" } else { "right" };
        self.one.check_unique(many.present(), side, self.matching)?;
        let Some(group) = self.group_of[series] else {
            return Ok(());
        };
        for (variant, output) in self.one.variants(group).iter().zip(&self.pairs.outputs[series]) {
            let held = match self.pending.entry(*output) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(Output::new(self.ctx, group)?),
            };
            self.one.column(*variant).unpack_within(many.present(), one)?;
            let is_next = *output == self.next_output;
            result.clear();
            let into = if is_next { &mut *out } else { &mut *result };
            let sides = if self.swapped {
                (&*one, &*many)
            } else {
                (&*many, &*one)
            };
            let mut matched = self.matched.get_mut(&group);
            if held.began_by == group {
                held.matched.reserve(one.present());
            }
            for (word, met) in one.present().words() {
                // A match counts even if a comparison filters it out.
                let duplicates = Duplicates {
                    group: matched.as_mut().map_or(0, |matched| matched.mark(word, met)),
                    output: if held.began_by == group {
                        held.matched.mark(word, met)
                    } else {
                        0
                    },
                    sample: into.present().word(word)
                        | held.samples.as_ref().map_or(0, |held| held.word(word)),
                };
                apply(self.operation, sides, (word, met), duplicates, into)?;
            }
            matched.map_or(Ok(()), |matched| matched.account(&mut self.charge))?;
            held.matched.account(&mut held.charge)?;
            match &mut held.samples {
                _ if is_next => {}
                Some(samples) => samples.take_in(result)?,
                None => held.samples = Some(Packed::of(&self.ctx.memory, result)?),
            }
        }
        Ok(())
    }
}

/// For one word of 64 steps, masks of the steps at which a pair would be a duplicate. A duplicate is an error.
#[derive(Clone, Copy)]
struct Duplicates {
    /// The steps at which the pair's group was already matched, if it may be matched only once.
    group: u64,
    /// The steps at which another pair of the group matched for the same output.
    output: u64,
    /// The steps at which the pair's output already has a sample.
    sample: u64,
}

/// Applies the operator at the steps of a word at which both sides have a sample.
fn apply(
    operation: Operation<'_>,
    (lhs, rhs): (&Column<'_>, &Column<'_>),
    (word, met): (usize, u64),
    duplicates: Duplicates,
    out: &mut Column<'_>,
) -> Result<(), EvalError> {
    let may_hold_histograms = lhs.may_hold_histograms() || rhs.may_hold_histograms();
    for step in steps_in(word, met) {
        if has_step(duplicates.group, step) {
            return Err(ambiguous(
                "many-to-one matching must be explicit (group_left/group_right)",
            ));
        }
        if has_step(duplicates.output, step) {
            return Err(ambiguous("grouping labels must ensure unique matches"));
        }
        let result = if may_hold_histograms {
            let sides = lhs.cell(step).zip(rhs.cell(step));
            sides.and_then(|(lhs, rhs)| operation.apply_cells(&lhs, &rhs))
        } else {
            operation
                .apply(lhs.number(step), rhs.number(step))
                .map(Cell::Number)
        };
        let Some(result) = result else { continue };
        if has_step(duplicates.sample, step) {
            return Err(duplicate_labels());
        }
        out.set_cell(step, result)?;
    }
    Ok(())
}

/// A result that may get samples of several pairs.
struct Output<'q> {
    /// The samples that were computed for the output before it was requested.
    samples: Option<Packed<'q>>,
    /// The group of the first pair that contributed to the output. The output's other pairs usually belong to the same
    /// group.
    began_by: usize,
    /// The steps at which a pair of that group matched.
    matched: SparseSet,
    charge: Charge<'q>,
}

impl<'q> Output<'q> {
    fn new(ctx: &'q Context<'q>, began_by: usize) -> Result<Output<'q>, EvalError> {
        Ok(Output {
            samples: None,
            began_by,
            matched: SparseSet::default(),
            charge: ctx.memory.charge(size_of::<Output<'_>>(), 0)?,
        })
    }
}

pub(super) fn ambiguous(what: &str) -> EvalError {
    EvalError::Execution(format!("multiple matches for labels: {what}"))
}
