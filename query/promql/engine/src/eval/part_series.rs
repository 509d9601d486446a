//! Series in the form in which parts of a query exchange them, and the errors that end the evaluation of a part.

use std::sync::Arc;

use quorate_series::Labels;

use super::column::{Column, samples_of};
use super::memory::Charge;
use crate::part::PartSeries;
use crate::source::SourceError;
use crate::value::EvalError;

/// A callback that receives the series of a part's result, one by one.
pub(super) type Emit<'e> = &'e mut dyn FnMut(PartSeries) -> Result<(), EvalError>;

/// The error of a source that can't evaluate a part from its own series alone. The querying node then *gathers* the
/// series: it reads their samples, and evaluates the part itself.
#[derive(Debug, thiserror::Error)]
#[error("the series have to be gathered")]
pub(super) struct Gather;

/// Returns the error that ends a part's evaluation because its series have to be gathered.
pub(super) fn gather() -> EvalError {
    EvalError::Source(SourceError::new(Gather))
}

/// The error for a request or an answer that doesn't match the query.
pub(super) fn unexpected() -> EvalError {
    EvalError::Execution("a part of a query doesn't fit the query".to_owned())
}

/// Accounts for the samples of a series.
pub(super) fn account_for(series: &PartSeries, charge: &mut Charge<'_>) -> Result<(), EvalError> {
    charge.grow(
        size_of::<PartSeries>() + series.steps.len() * 12,
        series.steps.len(),
    )?;
    for (_, histogram) in &series.histograms {
        charge.grow(histogram.memory_bytes(), samples_of(histogram))?;
    }
    Ok(())
}

/// Overwrites `out` with the samples of a series.
pub(super) fn unpack(series: &PartSeries, out: &mut Column<'_>) -> Result<(), EvalError> {
    out.clear();
    for (step, value) in series.steps.iter().zip(series.columns.iter().flatten()) {
        out.set(*step as usize, *value);
    }
    for (index, histogram) in &series.histograms {
        out.set_histogram(series.steps[*index as usize] as usize, Arc::clone(histogram))?;
    }
    out.set_loses_metadata(series.loses_metadata);
    Ok(())
}

/// A series with the samples of `column`.
pub(super) fn pack(labels: Labels, column: &Column<'_>) -> PartSeries {
    let count = column.present().count();
    let mut series = PartSeries {
        labels,
        loses_metadata: column.loses_metadata(),
        steps: Vec::with_capacity(count),
        ..PartSeries::default()
    };
    let mut values = Vec::with_capacity(count);
    for step in column.present().iter() {
        let value = match column.histogram(step) {
            None => column.number(step),
            Some(histogram) => {
                let index = series.steps.len() as u32;
                series.histograms.push((index, Arc::clone(histogram)));
                0.0
            }
        };
        series.steps.push(step as u32);
        values.push(value);
    }
    series.columns.push(values);
    series
}
