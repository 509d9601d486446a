//! Computes a function over the range of each step, for one series.

use std::ops::Range;

use super::engine::Engine;
use super::partial::{Cell, Sample, Summary};
use super::times::Slices;
use crate::syntax::tree::{self, RangeOp};
use crate::text::units::seconds;

fn range_seconds(range: &tree::Range) -> f64 {
    seconds(range.range_ms * 1_000_000)
}

/// Summarizes a sliding range of cells in amortized constant time per cell. The range may only move forward.
///
/// Each cell before `middle` holds the summary of itself and all later cells up to `middle`. `rest` summarizes the
/// cells from `middle` on.
#[derive(Default)]
struct Sliding {
    middle: usize,
    end: usize,
    rest: Option<Summary>,
}

impl Sliding {
    fn summary(&mut self, cells: &mut [Cell], indexes: Range<usize>, op: RangeOp) -> Summary {
        if indexes.start >= self.middle {
            for index in (indexes.start + 1..indexes.end).rev() {
                let later = cells[index].summary;
                cells[index - 1].summary.add(later, op);
            }
            self.middle = indexes.end;
            self.end = indexes.end;
            self.rest = None;
        }
        for cell in &cells[self.end..indexes.end] {
            match &mut self.rest {
                Some(rest) => rest.add(cell.summary, op),
                None => self.rest = Some(cell.summary),
            }
        }
        self.end = indexes.end;
        let mut summary = cells[indexes.start].summary;
        if let Some(rest) = self.rest {
            summary.add(rest, op);
        }
        summary
    }
}

/// Computes the function from the cells of one series, and calls `visit` with each step that has a value, and that
/// value. The cells must be sorted by slice.
pub(super) fn of_cells<E>(
    range: &tree::Range,
    slices: &Slices,
    cells: &mut [Cell],
    mut visit: impl FnMut(u64, f64) -> Result<(), E>,
) -> Result<(), E> {
    let numbers: Vec<u64> = cells.iter().map(|cell| cell.slice).collect();
    let mut sliding = Sliding::default();
    slices.ranges(&numbers).try_for_each(|(step, indexes)| {
        let Summary {
            count,
            value,
            squares,
            ..
        } = sliding.summary(cells, indexes, range.op);
        let value = match range.op {
            RangeOp::Rate | RangeOp::BytesRate => value / range_seconds(range),
            RangeOp::Avg => value / count as f64,
            RangeOp::Stdvar => squares / count as f64,
            RangeOp::Stddev => (squares / count as f64).sqrt(),
            _ => value,
        };
        visit(step, value)
    })
}

/// Computes a quantile or a counter's rate from the samples of one series, and calls `visit` with each step that has a
/// value, and that value. The samples must be sorted by time.
pub(super) fn of_samples<E>(
    range: &tree::Range,
    slices: &Slices,
    samples: &[Sample],
    engine: &dyn Engine,
    mut visit: impl FnMut(u64, f64) -> Result<(), E>,
) -> Result<(), E> {
    let numbers: Vec<u64> = samples
        .iter()
        .map(|sample| slices.slice(sample.position).0)
        .collect();
    let mut values = Vec::new();
    slices.ranges(&numbers).try_for_each(|(step, indexes)| {
        let Some(phi) = range.quantile else {
            let increase = counter_increase(&samples[indexes], slices.start_of(step), range.range_ms);
            return visit(step, increase / range_seconds(range));
        };
        values.clear();
        values.extend(samples[indexes].iter().map(|sample| sample.value));
        visit(step, engine.quantile(phi, &mut values))
    })
}

/// Returns the increase over a range that begins at the position `start`. As in PromQL's `rate`, the increase is
/// extrapolated to an end of the range if a sample is close to that end. Otherwise it is extrapolated by half the
/// average distance between samples.
fn counter_increase(samples: &[Sample], start: u64, range_ms: i64) -> f64 {
    let [first, .., last] = samples else {
        return 0.0;
    };
    let resets = samples.windows(2).filter(|pair| pair[1].value < pair[0].value);
    let increase = resets.fold(last.value - first.value, |sum, pair| sum + pair[0].value);
    let covered_ns = (last.position - first.position) as f64;
    if covered_ns == 0.0 {
        return 0.0;
    }
    let spacing_ns = covered_ns / (samples.len() - 1) as f64;
    let reach = |gap_ns: f64| {
        if gap_ns < spacing_ns * 1.1 {
            gap_ns
        } else {
            spacing_ns / 2.0
        }
    };
    // A range is open at its start, which is a nanosecond before its first position.
    let leading_ns = (first.position - start + 1) as f64;
    let trailing_ns = range_ms as f64 * 1e6 - leading_ns - covered_ns;
    let mut before_ns = reach(leading_ns);
    if increase > 0.0 && first.value >= 0.0 {
        // Don't extrapolate to before the time at which the counter would have been zero.
        before_ns = before_ns.min(covered_ns * first.value / increase);
    }
    let added_ns = before_ns + reach(trailing_ns);
    increase * ((covered_ns + added_ns) / covered_ns)
}
