//! The `quantile` aggregation.

use super::Grouped;
use crate::ast::{AggregateOp, Span};
use crate::eval::annotate;
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::packed::Packed;
use crate::eval::quantile::quantile;
use crate::eval::scalar::Scalar;
use crate::eval::sparse::across;
use crate::eval::vector::{Columns, Vector};
use crate::value::EvalError;

/// Begins the evaluation. `span` is the position of φ in the query, and `vector_span` is the position of the vector.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    input: Grouped<'q>,
    phi: Scalar<'q>,
    span: Span,
    vector_span: Span,
) -> Result<Vector<'q>, EvalError> {
    // If φ has several invalid values over the steps, only NaN, the largest value and the smallest value get a warning.
    let (smallest, largest) = phi.extremes();
    if phi.has_nan() {
        annotate::invalid_quantile(ctx, f64::NAN, span);
    }
    if largest > 1.0 {
        annotate::invalid_quantile(ctx, largest, span);
    }
    if smallest < 0.0 {
        annotate::invalid_quantile(ctx, smallest, span);
    }
    let labels = input.groups.clone();
    Vector::new(
        &ctx.memory,
        labels,
        Quantiles {
            ctx,
            phi,
            span: vector_span,
            input: Some(input),
            groups: Vec::new().into_iter(),
        },
    )
}

/// The state of the aggregation. A quantile needs all values at once, so all series are kept until their group is done.
struct Quantiles<'q> {
    ctx: &'q Context<'q>,
    phi: Scalar<'q>,
    /// The position of the vector in the query.
    span: Span,
    input: Option<Grouped<'q>>,
    groups: std::vec::IntoIter<Vec<Packed<'q>>>,
}

impl<'q> Quantiles<'q> {
    /// Reads all series, with `column` as a buffer.
    fn collect(&mut self, input: Grouped<'q>, column: &mut Column<'q>) -> Result<(), EvalError> {
        let Grouped {
            mut vector,
            group_of,
            groups,
        } = input;
        let mut columns: Vec<Vec<Packed<'q>>> = groups.iter().map(|_| Vec::new()).collect();
        for group in group_of {
            vector.next(column)?;
            if column.drop_histograms() {
                annotate::ignored_in_aggregation(self.ctx, AggregateOp::Quantile, self.span);
            }
            // Reserve room for just one series at first, because most groups have only one series if the query groups
            // by a label that identifies a series.
            if columns[group].is_empty() {
                columns[group].reserve_exact(1);
            }
            columns[group].push(Packed::of(&self.ctx.memory, column)?);
        }
        self.groups = columns.into_iter();
        Ok(())
    }
}

impl<'q> Columns<'q> for Quantiles<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        if let Some(input) = self.input.take() {
            self.collect(input, out)?;
        }
        out.clear();
        let columns = self.groups.next().unwrap_or_default();
        let _charge = self.ctx.memory.charge(columns.len() * size_of::<f64>(), 0)?;
        across(
            columns.iter().map(Packed::numbers),
            |_, value| value,
            |step, values| {
                out.set(step, quantile(self.phi.get(step), values));
                self.ctx.work(values.len())
            },
        )?;
        // The last step decides whether the result loses the metric's name, type and unit.
        if let Some(last) = out.present().last() {
            let nameless = |series: &Packed<'_>| series.loses_metadata && series.cell(last).is_some();
            out.set_loses_metadata(columns.iter().any(nameless));
        }
        Ok(())
    }
}
