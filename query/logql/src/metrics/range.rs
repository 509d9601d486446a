//! A range aggregation: what each Raft group has to compute, and how the groups' responses are merged into series.

use std::sync::Arc;

use hashbrown::HashMap;
use quorate_attribute::Window;
use quorate_line::{LineFilter, Needs};
use quorate_promql::value::MatrixSeries;
use quorate_series::{Labels, LabelsBuilder, MatchOp};
use quorate_sorting::Order as _;

use super::aggregator::Aggregator;
use super::operators::{Evaluation, POINT_BYTES, empty_series, series_bytes};
use super::partial::Partial;
use super::sampling::{Enclosing, Sampling};
use super::times::{Slices, Steps};
use super::windows;
use crate::error::QueryError;
use crate::push_down;
use crate::syntax::tree::{Range, RangeOp};

/// A range aggregation.
#[derive(Debug)]
pub struct RangePlan {
    range: Arc<Range>,
    filter: LineFilter,
    sampling: Arc<Sampling>,
    slices: Slices,
}

impl RangePlan {
    /// Plans a range aggregation, together with the aggregation that encloses it.
    pub(super) fn new(
        range: &Arc<Range>,
        enclosing: Enclosing<'_>,
        steps: Steps,
    ) -> Result<RangePlan, QueryError> {
        let (filter, stages) = push_down::split(&range.selection)?;
        Ok(RangePlan {
            range: range.clone(),
            filter,
            sampling: Arc::new(Sampling::new(range, stages, enclosing)),
            slices: Slices::new(steps, range.range_ms, range.offset_ns)?,
        })
    }

    /// Returns the time window of the lines that the aggregation needs.
    pub fn window(&self) -> Window {
        self.slices.window()
    }

    /// Returns the filter that the store has to check.
    pub fn filter(&self) -> LineFilter {
        self.filter.clone()
    }

    /// Returns the columns that the aggregation reads.
    pub fn needs(&self) -> Needs {
        self.sampling.needs()
    }

    /// Returns an aggregator for this plan that uses at most `max_bytes` of memory.
    pub fn aggregator(&self, max_bytes: usize) -> Aggregator {
        Aggregator::new(self.sampling.clone(), self.range.op, self.slices, max_bytes)
    }

    /// Merges the partial results into series, sorted by labels. `held_bytes` is the memory that is in use elsewhere.
    pub(super) fn evaluate(
        &self,
        partials: Vec<Partial>,
        evaluation: &Evaluation<'_>,
        held_bytes: usize,
    ) -> Result<Vec<MatrixSeries>, QueryError> {
        let mut merged = merge(partials)?;
        let mut bytes = held_bytes + merged.memory_bytes();
        let mut matrix = Vec::with_capacity(merged.series.len());
        for labels in merged.series {
            let labels = Labels::from_canonical(&labels);
            let too_large =
                |error| QueryError::TooLarge(format!("{error}; group the series by fewer labels"));
            matrix.push(empty_series(labels.map_err(too_large)?));
        }
        bytes += series_bytes(&matrix);
        let mut add = |series: u32, step, value| {
            let series = &mut matrix[series as usize];
            series.timestamps_ms.push(evaluation.steps.time_ms(step));
            series.values.push(value);
            bytes += POINT_BYTES;
            evaluation.check_memory(bytes)
        };
        for cells in merged.cells.chunk_by_mut(|one, next| one.series == next.series) {
            let series = cells[0].series;
            evaluation.check_abort()?;
            windows::of_cells(&self.range, &self.slices, cells, |step, value| {
                add(series, step, value)
            })?;
        }
        for samples in merged.samples.chunk_by(|one, next| one.series == next.series) {
            windows::of_samples(
                &self.range,
                &self.slices,
                samples,
                evaluation.engine,
                |step, value| {
                    evaluation.check_abort()?;
                    add(samples[0].series, step, value)
                },
            )?;
        }
        if self.range.op == RangeOp::Absent {
            let present = matrix.first().map_or(&[][..], |series| &series.timestamps_ms);
            let is_absent = |time_ms| present.binary_search(&time_ms).is_err();
            matrix = vec![evaluation.constant(self.absent_labels(), 1.0, is_absent, bytes)?];
        }
        matrix.retain(|series| !series.values.is_empty());
        matrix.order_by(|one, other| one.labels.cmp(&other.labels));
        Ok(matrix)
    }

    /// Returns the labels of the result of `absent_over_time`. A label is included if the selector has exactly one
    /// matcher for it, and that matcher is `=`.
    fn absent_labels(&self) -> Labels {
        let matchers = &self.range.selection.matchers;
        let mut labels = LabelsBuilder::new();
        for matcher in matchers.iter().filter(|matcher| matcher.op() == MatchOp::Eq) {
            if matchers
                .iter()
                .filter(|other| other.name() == matcher.name())
                .count()
                == 1
            {
                labels.set(matcher.name(), matcher.value());
            }
        }
        labels.build()
    }
}

/// Merges partial results. Series with equal labels get the same number, and cells and samples are sorted by series and
/// time.
fn merge(partials: Vec<Partial>) -> Result<Partial, QueryError> {
    let mut merged = Partial::default();
    let mut numbers: HashMap<Vec<u8>, u32> = HashMap::new();
    for mut partial in partials {
        let number_of = |labels| {
            let next = numbers.len() as u32;
            *numbers.entry(labels).or_insert(next)
        };
        let renumbered: Vec<u32> = partial.series.into_iter().map(number_of).collect();
        let of_cells = partial.cells.iter_mut().map(|cell| &mut cell.series);
        for series in of_cells.chain(partial.samples.iter_mut().map(|sample| &mut sample.series)) {
            let unknown =
                || QueryError::Invalid("a group has responded with values of an unknown series".to_owned());
            *series = *renumbered.get(*series as usize).ok_or_else(unknown)?;
        }
        merged.cells.append(&mut partial.cells);
        merged.samples.append(&mut partial.samples);
    }
    merged.series = vec![Vec::new(); numbers.len()];
    for (labels, number) in numbers {
        merged.series[number as usize] = labels;
    }
    merged
        .cells
        .sort_unstable_by_key(|cell| (cell.series, cell.slice));
    merged.samples.sort_unstable_by(|one, other| {
        let by_time = (one.series, one.position).cmp(&(other.series, other.position));
        by_time.then(one.value.total_cmp(&other.value))
    });
    Ok(merged)
}
