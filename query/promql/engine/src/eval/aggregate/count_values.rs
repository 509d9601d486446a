//! The `count_values` aggregation.

use std::collections::HashMap;

use quorate_series::number::format_decimal;
use quorate_series::{Labels, LabelsBuilder};

use super::group_labels;
use crate::ast::{AggregateExpr, Expr, Grouping};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::memory::{Charge, labels_bytes};
use crate::eval::packed::Packed;
use crate::eval::vector::{Ready, Vector};
use crate::parse::quote;
use crate::value::EvalError;

/// Evaluates `count_values("label", vector)`. The whole input is read first, because its values decide which series the
/// result has.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q AggregateExpr,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    let label = label_name(expr)?;
    // Also group by the label that holds the value.
    let grouping = match &expr.grouping {
        Grouping::By(names) => Grouping::By(names.iter().cloned().chain([label.to_owned()]).collect()),
        without => without.clone(),
    };
    let mut vector = ctx.vector(&expr.expr, grid)?;
    let mut groups = Groups {
        ctx,
        charge: ctx.memory.nothing(),
        index: HashMap::new(),
        labels: Vec::new(),
        counts: Vec::new(),
    };
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for series in std::mem::take(&mut vector.labels) {
        vector.next(&mut column)?;
        // A series rarely has many distinct values, so cache the group of each value, by its bits.
        let mut known: HashMap<u64, usize> = HashMap::new();
        let mut builder = LabelsBuilder::from(&series);
        for (step, value) in column.iter() {
            ctx.work(1)?;
            let group = match known.get(&value.to_bits()) {
                Some(group) => *group,
                None => {
                    let key = group_labels(&builder.set(label, &format_decimal(value)).build(), &grouping);
                    let group = groups.of(key)?;
                    known.insert(value.to_bits(), group);
                    group
                }
            };
            groups.counts[group].count(step)?;
        }
        for (step, histogram) in column.histograms() {
            ctx.work(histogram.positive_buckets.len() + histogram.negative_buckets.len())?;
            let text = histogram.to_string();
            let group = groups.of(group_labels(&builder.set(label, &text).build(), &grouping))?;
            groups.counts[group].count(step)?;
        }
    }
    drop(groups.charge);
    Vector::new(&ctx.memory, groups.labels, Ready::new(groups.counts))
}

/// The groups found so far, and how many samples each has.
struct Groups<'q> {
    ctx: &'q Context<'q>,
    /// Accounts for the memory of the labels.
    charge: Charge<'q>,
    index: HashMap<Labels, usize>,
    labels: Vec<Labels>,
    counts: Vec<Packed<'q>>,
}

impl Groups<'_> {
    /// Returns the index of the group with these labels, and adds the group if it is new.
    fn of(&mut self, key: Labels) -> Result<usize, EvalError> {
        if let Some(group) = self.index.get(&key) {
            return Ok(*group);
        }
        self.charge.grow(labels_bytes(std::slice::from_ref(&key)), 0)?;
        self.counts.push(Packed::new(&self.ctx.memory, false)?);
        self.labels.push(key.clone());
        self.index.insert(key, self.counts.len() - 1);
        Ok(self.counts.len() - 1)
    }
}

/// The name of the label that holds the value.
fn label_name(expr: &AggregateExpr) -> Result<&str, EvalError> {
    let Some(Expr::String(literal)) = expr.param.as_ref().map(Expr::without_parens) else {
        return Err(EvalError::Execution("count_values expects a string".to_owned()));
    };
    match literal.as_str() {
        Some(name) if !name.is_empty() => Ok(name),
        _ => Err(EvalError::Execution(format!(
            "invalid label name {}",
            quote(&literal.value)
        ))),
    }
}
