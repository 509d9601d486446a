//! The side of a join on which a match must be unique.

use std::collections::HashMap;

use quorate_series::Labels;

use super::signature;
use crate::ast::VectorMatching;
use crate::eval::bits::Bits;
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::labelset::{display, only};
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::part_series::gather;
use crate::eval::sparse::Sparse;
use crate::eval::vector::{Columns, Unlabelled, Vector};
use crate::value::EvalError;

/// The series of the "one" side, by match group. Within a group, series form one *variant* if they are equal in all
/// labels that the result takes from this side.
pub(super) struct OneSide<'q> {
    ctx: &'q Context<'q>,
    labels: Vec<Labels>,
    unread: Option<Unlabelled<'q>>,
    groups: HashMap<Labels, usize>,
    /// For each group, its variants.
    variants_of: Vec<Vec<usize>>,
    /// For each variant, one of its series.
    representatives: Vec<usize>,
    /// For each series, its group and its variant.
    position_of: Vec<(usize, usize)>,
    /// For each variant, its samples, once they are read.
    columns: Vec<Packed<'q>>,
    /// For groups of several series, the series that has the sample at each step.
    owners: HashMap<usize, Sparse<usize>>,
    conflict: Option<Conflict>,
    charge: Charge<'q>,
}

/// Steps at which a match group isn't unique, and two of the conflicting series.
struct Conflict {
    steps: Bits,
    series: (usize, usize),
}

impl<'q> OneSide<'q> {
    pub(super) fn new(
        ctx: &'q Context<'q>,
        vector: Vector<'q>,
        matching: &VectorMatching,
    ) -> Result<OneSide<'q>, EvalError> {
        let (labels, unread) = vector.split();
        let charge = ctx.memory.charge(2 * labels_bytes(&labels), 0)?;
        let mut groups: HashMap<Labels, usize> = HashMap::new();
        let mut variants: HashMap<(usize, Labels), usize> = HashMap::new();
        let mut variants_of: Vec<Vec<usize>> = Vec::new();
        let mut representatives = Vec::new();
        let mut position_of = Vec::with_capacity(labels.len());
        for (series, set) in labels.iter().enumerate() {
            let group = *groups.entry(signature(set, matching)).or_insert_with(|| {
                variants_of.push(Vec::new());
                variants_of.len() - 1
            });
            let taken = only(set, &matching.include);
            let variant = *variants.entry((group, taken)).or_insert_with(|| {
                representatives.push(series);
                variants_of[group].push(representatives.len() - 1);
                representatives.len() - 1
            });
            position_of.push((group, variant));
        }
        Ok(OneSide {
            ctx,
            labels,
            unread: Some(unread),
            groups,
            variants_of,
            representatives,
            position_of,
            columns: Vec::new(),
            owners: HashMap::new(),
            conflict: None,
            charge,
        })
    }

    /// The group that a series of the other side belongs to, if it has any match.
    pub(super) fn group_of(&self, labels: &Labels, matching: &VectorMatching) -> Option<usize> {
        self.groups.get(&signature(labels, matching)).copied()
    }

    /// The variants of a group.
    pub(super) fn variants(&self, group: usize) -> &[usize] {
        &self.variants_of[group]
    }

    /// Labels of a series of the variant.
    pub(super) fn variant_labels(&self, variant: usize) -> &Labels {
        &self.labels[self.representatives[variant]]
    }

    /// The samples of a variant, once they are read.
    pub(super) fn column(&self, variant: usize) -> &Packed<'q> {
        &self.columns[variant]
    }

    /// Returns the variant of `group` that has a sample at `step`, and that sample. At most one series of the group may
    /// have a sample at that step, which `check_unique` checks.
    pub(super) fn partner(&self, group: usize, step: usize) -> Option<(usize, Cell)> {
        let variant = match self.variants(group) {
            [only] => *only,
            _ => self.position_of[*self.owners.get(&group)?.get(step)?].1,
        };
        Some((variant, self.columns[variant].cell(step)?))
    }

    /// Returns the largest number of variants in any group.
    pub(super) fn max_variants(&self) -> usize {
        self.variants_of.iter().map(Vec::len).max().unwrap_or(0)
    }

    pub(super) fn group_count(&self) -> usize {
        self.variants_of.len()
    }

    /// Reads all samples, unless they have been read already.
    pub(super) fn read(&mut self, steps: usize) -> Result<(), EvalError> {
        let Some(mut unread) = self.unread.take() else {
            return Ok(());
        };
        for _ in 0..self.representatives.len() {
            self.columns.push(Packed::new(&self.ctx.memory, false)?);
        }
        let mut series_of = vec![0_u32; self.variants_of.len()];
        self.position_of
            .iter()
            .for_each(|(group, _)| series_of[*group] += 1);
        let mut column = Column::new(&self.ctx.memory, steps)?;
        for series in 0..self.labels.len() {
            unread.next(&mut column)?;
            self.ctx.work(steps)?;
            let (group, variant) = self.position_of[series];
            self.columns[variant].take_in(&column)?;
            if series_of[group] == 1 {
                continue;
            }
            let owners = self.owners.entry(group).or_default();
            for step in column.present().iter() {
                let (slot, is_owned) = owners.slot(step);
                let owner = std::mem::replace(slot, series);
                if is_owned {
                    // The conflict is an error only if the other side has a sample at this step, possibly on another
                    // shard. Only the querying node can know that, so give up the push-down.
                    if self.ctx.is_partial {
                        return Err(gather());
                    }
                    let conflict = self.conflict.get_or_insert_with(|| Conflict {
                        steps: Bits::new(steps),
                        series: (owner, series),
                    });
                    conflict.steps.set(step);
                }
            }
            owners.account(&mut self.charge)?;
        }
        Ok(())
    }

    /// Fails if this side isn't unique at a step at which the other side has samples.
    pub(super) fn check_unique(
        &self,
        present: &Bits,
        side: &str,
        matching: &VectorMatching,
    ) -> Result<(), EvalError> {
        let Some(conflict) = self
            .conflict
            .as_ref()
            .filter(|conflict| present.overlaps(|word| conflict.steps.word(word)))
        else {
            return Ok(());
        };
        let mut series = [&self.labels[conflict.series.0], &self.labels[conflict.series.1]];
        series.sort();
        Err(EvalError::Execution(format!(
            "found duplicate series for the match group {} on the {side} hand-side of the operation: [{}, {}];\
             many-to-many matching not allowed: matching labels must be unique on one side",
            display(&signature(series[0], matching)),
            display(series[0]),
            display(series[1]),
        )))
    }
}
