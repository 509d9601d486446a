//! Arithmetic and comparisons with `fill`, `fill_left` or `fill_right`. If one side has no sample at a step, the fill
//! value is used instead.
//!
//! This module also evaluates joins without fill values, if they have very many pairs of series and few of the pairs
//! have samples at the same step.

use std::collections::HashMap;

use quorate_series::Labels;

use super::join::{ambiguous, result_labels, sides};
use super::one_side::OneSide;
use super::operation::Operation;
use super::signature;
use crate::ast::{BinaryExpr, Cardinality, VectorMatching};
use crate::eval::bits::has_step;
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::sparse::SparseSet;
use crate::eval::vector::{Columns as _, Ready, Vector, duplicate_labels};
use crate::value::EvalError;

/// Evaluates the whole join at once, because both sides must be read to know which samples lack a partner.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q BinaryExpr,
    matching: &'q VectorMatching,
    grid: Grid,
    (many, mut one): (Vector<'q>, OneSide<'q>),
) -> Result<Vector<'q>, EvalError> {
    let (_, _, swapped) = sides(expr, matching);
    // Prometheus swaps the sides of `group_right` before it fills, but doesn't swap the fill values. So `fill_left`
    // always applies to the "many" side.
    let many_fill = matching.fill_left;
    let one_fill = matching.fill_right;
    let (many_labels, mut many) = many.split();
    one.read(grid.count)?;
    let mut groups = Groups::new(ctx, &one)?;
    let mut outputs = Outputs {
        ctx,
        operation: Operation::of(ctx, expr)?,
        matching,
        swapped,
        ids: HashMap::new(),
        labels: Vec::new(),
        columns: Vec::new(),
        matched: Vec::new(),
        charge: ctx.memory.nothing(),
    };
    let side = if swapped { "left" } else { "right" };
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for labels in &many_labels {
        many.next(&mut column)?;
        ctx.work(grid.count)?;
        one.check_unique(column.present(), side, matching)?;
        let group = groups.of(labels, &one, matching)?;
        let filled_labels = signature(labels, matching);
        // The variant of the "one" side (see `OneSide`) that the previous step used, and the output that its result
        // went to. That output is reused while the variant stays the same.
        let mut last: Option<(Option<usize>, usize)> = None;
        for step in column.present().iter() {
            let Some(value) = column.cell(step) else { continue };
            if matching.cardinality == Cardinality::OneToOne && groups.met[group].get(step).is_some() {
                return Err(ambiguous(
                    "many-to-one matching must be explicit (group_left/group_right)",
                ));
            }
            let partner = (group < one.group_count()).then(|| one.partner(group, step));
            let (variant, one_value) = partner.flatten().unzip();
            let Some(one_value) = one_value.or(one_fill.map(Cell::Number)) else {
                continue;
            };
            groups.met[group].slot(step);
            let id = match last {
                Some((same, id)) if same == variant => id,
                _ => {
                    let one_labels = variant.map_or(&filled_labels, |variant| one.variant_labels(variant));
                    outputs.of(group, labels, one_labels)?
                }
            };
            last = Some((variant, id));
            outputs.add(id, step, group, (&value, &one_value))?;
        }
        groups.met[group].account(&mut groups.charge)?;
    }
    if let Some(fill) = many_fill {
        for (group, met) in groups.met.iter().enumerate() {
            for variant in one.variants(group) {
                ctx.work(grid.count)?;
                let one_labels = one.variant_labels(*variant);
                let filled_labels = signature(one_labels, matching);
                one.column(*variant).unpack(&mut column)?;
                column.present_mut().retain(|word| !met.word(word));
                if column.present().last().is_none() {
                    continue;
                }
                let id = outputs.of(group, &filled_labels, one_labels)?;
                for step in column.present().iter() {
                    let Some(value) = column.cell(step) else { continue };
                    outputs.add(id, step, group, (&Cell::Number(fill), &value))?;
                }
            }
        }
    }
    Vector::new(&ctx.memory, outputs.labels, Ready::new(outputs.columns))
}

/// The match groups of both sides. The groups of the "one" side come first. For each group, this records the steps at
/// which one of its "many" samples found a partner: either a sample of the "one" side or a fill value.
struct Groups<'q> {
    met: Vec<SparseSet>,
    of_many_alone: HashMap<Labels, usize>,
    charge: Charge<'q>,
}

impl<'q> Groups<'q> {
    fn new(ctx: &'q Context<'q>, one: &OneSide<'q>) -> Result<Groups<'q>, EvalError> {
        let count = one.group_count();
        Ok(Groups {
            charge: ctx.memory.charge(count * size_of::<SparseSet>(), 0)?,
            met: (0..count).map(|_| SparseSet::default()).collect(),
            of_many_alone: HashMap::new(),
        })
    }

    fn of(
        &mut self,
        labels: &Labels,
        one: &OneSide<'q>,
        matching: &VectorMatching,
    ) -> Result<usize, EvalError> {
        if let Some(group) = one.group_of(labels, matching) {
            return Ok(group);
        }
        let new = self.met.len();
        let group = *self
            .of_many_alone
            .entry(signature(labels, matching))
            .or_insert(new);
        if group == new {
            self.charge.grow(size_of::<SparseSet>(), 0)?;
            self.met.push(SparseSet::default());
        }
        Ok(group)
    }
}

/// The *outputs*, which are the series of the result, as computed so far.
struct Outputs<'q> {
    ctx: &'q Context<'q>,
    operation: Operation<'q>,
    matching: &'q VectorMatching,
    swapped: bool,
    ids: HashMap<Labels, usize>,
    labels: Vec<Labels>,
    columns: Vec<Packed<'q>>,
    /// For each output, the match group of its first pair of series, and the steps at which a pair of that group
    /// matched.
    matched: Vec<(usize, SparseSet)>,
    charge: Charge<'q>,
}

impl Outputs<'_> {
    /// Returns the number of the output to which a pair of series contributes. Adds the output if it is new.
    fn of(&mut self, group: usize, many: &Labels, one: &Labels) -> Result<usize, EvalError> {
        let labels = result_labels(many, one, self.operation, self.matching);
        if let Some(id) = self.ids.get(&labels) {
            return Ok(*id);
        }
        let bytes = labels_bytes(std::slice::from_ref(&labels)) + size_of::<SparseSet>();
        self.charge.grow(bytes, 0)?;
        self.columns
            .push(Packed::new(&self.ctx.memory, self.operation.loses_metadata())?);
        self.matched.push((group, SparseSet::default()));
        self.labels.push(labels.clone());
        self.ids.insert(labels, self.labels.len() - 1);
        Ok(self.labels.len() - 1)
    }

    /// Applies the operator to a sample of each side, and adds the result to the output with this number.
    fn add(
        &mut self,
        id: usize,
        step: usize,
        group: usize,
        (many, one): (&Cell, &Cell),
    ) -> Result<(), EvalError> {
        let (began_by, matched) = &mut self.matched[id];
        if *began_by == group {
            if matched.slot(step).1 {
                return Err(ambiguous("grouping labels must ensure unique matches"));
            }
            matched.account(&mut self.charge)?;
        }
        let (lhs, rhs) = if self.swapped { (one, many) } else { (many, one) };
        if let Some(value) = self.operation.apply_cells(lhs, rhs) {
            if has_step(self.columns[id].word(step / 64), step) {
                return Err(duplicate_labels());
            }
            self.columns[id].set_cell(step, value)?;
        }
        Ok(())
    }
}
