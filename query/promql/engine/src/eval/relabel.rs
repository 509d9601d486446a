//! New labels for the series of a vector. Series whose labels become equal are merged.

use std::collections::HashMap;

use quorate_series::Labels;

use super::column::Column;
use super::context::Context;
use super::packed::Packed;
use super::vector::{Columns, Vector, duplicate_labels};
use crate::value::EvalError;

/// Drops the metric's name, type and unit from the series of `columns`, either now or, with delayed name removal, from
/// the final result.
pub(super) fn nameless<'q>(
    ctx: &'q Context<'q>,
    labels: Vec<Labels>,
    columns: impl Columns<'q> + 'q,
) -> Result<Vector<'q>, EvalError> {
    let labels = labels.iter().map(|labels| ctx.drop_metadata(labels)).collect();
    relabel(ctx, labels, Nameless { ctx, columns })
}

/// Columns of series that have lost their names, or lose them in the final result.
pub(super) struct Nameless<'q, C> {
    pub(super) ctx: &'q Context<'q>,
    pub(super) columns: C,
}

impl<'q, C: Columns<'q>> Columns<'q> for Nameless<'q, C> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.columns.next(out)?;
        out.set_loses_metadata(self.ctx.options.delayed_name_removal);
        Ok(())
    }
}

/// Gives the series of `columns` new labels, one set for each. Series whose labels have become equal are merged. It is
/// an error if two of them have a sample at the same step.
pub(super) fn relabel<'q>(
    ctx: &'q Context<'q>,
    labels: Vec<Labels>,
    columns: impl Columns<'q> + 'q,
) -> Result<Vector<'q>, EvalError> {
    // Strictly ascending labels are distinct, so nothing has to be hashed. This is the usual case when all series
    // belong to one metric, and only the metric name is dropped.
    if labels.is_sorted_by(|one, next| one < next) {
        return Vector::new(&ctx.memory, labels, columns);
    }
    let mut last_of: HashMap<&Labels, usize> = HashMap::with_capacity(labels.len());
    for (series, set) in labels.iter().enumerate() {
        last_of.insert(set, series);
    }
    if last_of.len() == labels.len() {
        drop(last_of);
        return Vector::new(&ctx.memory, labels, columns);
    }
    let last: Vec<usize> = labels.iter().map(|set| last_of[set]).collect();
    drop(last_of);
    let joined = labels
        .iter()
        .enumerate()
        .filter(|(series, _)| last[*series] == *series);
    let joined: Vec<Labels> = joined.map(|(_, set)| set.clone()).collect();
    Vector::new(
        &ctx.memory,
        joined,
        Joined {
            ctx,
            columns,
            last,
            next: 0,
            pending: HashMap::new(),
        },
    )
}

/// Merges input series with equal labels, which are the *parts* of the merged series. A merged series is returned when
/// its last part has been read. The part with the earliest sample decides whether the merged series keeps its metric
/// name.
struct Joined<'q, C> {
    ctx: &'q Context<'q>,
    columns: C,
    /// For each part, the last part with the same labels.
    last: Vec<usize>,
    /// The next part.
    next: usize,
    /// The samples that have been merged so far for each merged series, keyed by the index of its last part.
    pending: HashMap<usize, Packed<'q>>,
}

impl<'q, C: Columns<'q>> Columns<'q> for Joined<'q, C> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        while let Some(last) = self.last.get(self.next).copied() {
            self.columns.next(out)?;
            self.next += 1;
            let is_last = last == self.next - 1;
            match (self.pending.remove(&last), is_last) {
                (None, true) => return Ok(()),
                (None, false) => {
                    self.pending.insert(last, Packed::of(&self.ctx.memory, out)?);
                }
                (Some(mut held), _) => {
                    join(&mut held, out)?;
                    if is_last {
                        return held.unpack(out);
                    }
                    self.pending.insert(last, held);
                }
            }
        }
        out.clear();
        Ok(())
    }
}

/// Adds the samples of `part` to `held`.
fn join(held: &mut Packed<'_>, part: &Column<'_>) -> Result<(), EvalError> {
    if part.present().overlaps(|word| held.word(word)) {
        return Err(duplicate_labels());
    }
    if part.loses_metadata() != held.loses_metadata
        && let Some(first) = part.present().iter().next()
        && held.first().is_none_or(|held| first < held)
    {
        held.loses_metadata = part.loses_metadata();
    }
    held.take_in(part)
}
