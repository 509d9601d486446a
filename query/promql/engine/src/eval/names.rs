//! The feature `promql-delayed-name-removal`: metric names are removed from the final result, instead of from the
//! result of each function.
//!
//! Until then, series keep all their labels, and each series' column says whether it loses the metric's name, type and
//! unit. After the removal, two series may have the same labels. They are then merged. If they have samples at the same
//! time, the query fails.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_series::{Histogram, Labels};

use super::labelset::drop_metadata;
use super::vector::duplicate_labels;
use crate::value::{EvalError, MatrixSeries, VectorSample};

/// The labels that a series has in the final result.
pub(super) fn cleaned(labels: Labels, loses_metadata: bool) -> Labels {
    if loses_metadata {
        drop_metadata(&labels)
    } else {
        labels
    }
}

/// Fails if two samples have the same labels.
pub(super) fn check_distinct(samples: &[VectorSample]) -> Result<(), EvalError> {
    let mut seen = HashSet::with_capacity(samples.len());
    if samples.iter().all(|sample| seen.insert(&sample.labels)) {
        Ok(())
    } else {
        Err(duplicate_labels())
    }
}

/// Sorts the series by their labels, and merges those with the same labels.
pub(super) fn in_order(mut matrix: Vec<MatrixSeries>) -> Result<Vec<MatrixSeries>, EvalError> {
    matrix.sort_by(|a, b| a.labels.cmp(&b.labels));
    if matrix.is_sorted_by(|a, b| a.labels < b.labels) {
        return Ok(matrix);
    }
    let mut joined = Vec::with_capacity(matrix.len());
    let mut left = matrix.into_iter().peekable();
    while let Some(first) = left.next() {
        let mut same = vec![first];
        while let Some(next) = left.next_if(|next| next.labels == same[0].labels) {
            same.push(next);
        }
        joined.push(merged(same)?);
    }
    Ok(joined)
}

/// Merges series that have the same labels into one. Fails if two of them have a sample at the same time.
fn merged(mut same: Vec<MatrixSeries>) -> Result<MatrixSeries, EvalError> {
    if same.len() == 1 {
        return Ok(same.remove(0));
    }
    let labels = same[0].labels.clone();
    let mut samples: Vec<(i64, f64, Option<Arc<Histogram>>)> = Vec::new();
    for series in same {
        let mut histograms = series.histograms.into_iter().peekable();
        let numbers = series.timestamps_ms.into_iter().zip(series.values);
        for (index, (time_ms, value)) in numbers.enumerate() {
            let histogram = histograms.next_if(|(at, _)| *at == index);
            samples.push((time_ms, value, histogram.map(|(_, histogram)| histogram)));
        }
    }
    samples.sort_by_key(|(time_ms, ..)| *time_ms);
    if !samples.is_sorted_by(|a, b| a.0 < b.0) {
        return Err(duplicate_labels());
    }
    let mut merged = MatrixSeries {
        labels,
        timestamps_ms: Vec::with_capacity(samples.len()),
        values: Vec::with_capacity(samples.len()),
        histograms: Vec::new(),
    };
    for (index, (time_ms, value, histogram)) in samples.into_iter().enumerate() {
        merged.timestamps_ms.push(time_ms);
        merged.values.push(value);
        merged
            .histograms
            .extend(histogram.map(|histogram| (index, histogram)));
    }
    Ok(merged)
}
