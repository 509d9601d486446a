//! The aggregations that select some samples of each group: `topk`, `bottomk` and `limitk`.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_series::{Histogram, Labels};

use super::{Grouped, Limits};
use crate::ast::{AggregateOp, Span};
use crate::eval::annotate;
use crate::eval::column::{Cell, Column, samples_of};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::memory::Charge;
use crate::eval::packed::Packed;
use crate::eval::sparse::{self, Sparse};
use crate::eval::vector::{Columns, Ready, Vector};
use crate::value::EvalError;

/// A sample that was selected.
#[derive(Clone, Copy, Debug)]
pub(super) struct Picked {
    /// The value, which is arbitrary if the sample is a histogram.
    pub(super) value: f64,
    pub(super) series: usize,
}

/// The selected samples that are histograms, by series and step. Only `limitk` selects any.
type Histograms = HashMap<(usize, usize), Arc<Histogram>>;

/// The selected samples of one group at one step.
pub(super) type Heap = Vec<Picked>;

/// The series from which samples are selected.
struct Series {
    labels: Vec<Labels>,
    /// For each series, whether it loses the metric's name, type and unit in the final result.
    nameless: Vec<bool>,
}

/// Evaluates the selection. The whole input is read first, because its values decide which series the result has.
/// `span` is the position of the vector in the query.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    input: Grouped<'q>,
    grid: Grid,
    limits: Limits,
    op: AggregateOp,
    span: Span,
) -> Result<Vector<'q>, EvalError> {
    let Grouped {
        mut vector,
        group_of,
        groups,
    } = input;
    let is_less = order_of(op);
    let mut charge = ctx.memory.charge(groups.len() * size_of::<Sparse<Heap>>(), 0)?;
    let mut heaps: Vec<Sparse<Heap>> = groups.iter().map(|_| Sparse::default()).collect();
    let mut histograms = Histograms::new();
    let mut nameless = Vec::with_capacity(group_of.len());
    let mut column = Column::new(&ctx.memory, grid.count)?;
    for (series, group) in group_of.iter().enumerate() {
        vector.next(&mut column)?;
        nameless.push(column.loses_metadata());
        if op != AggregateOp::Limitk && column.drop_histograms() {
            annotate::ignored_in_aggregation(ctx, op, span);
        }
        let heaps = &mut heaps[*group];
        for (step, histogram) in column.histograms() {
            ctx.work(1)?;
            let (heap, _) = heaps.slot(step);
            if heap.len() < limits.at(step) {
                charge.grow(
                    size_of::<Picked>() + histogram.memory_bytes(),
                    samples_of(histogram),
                )?;
                heap.push(Picked {
                    value: f64::NAN,
                    series,
                });
                histograms.insert((series, step), Arc::clone(histogram));
            }
        }
        let mut bytes = 0;
        let mut samples = 0;
        column.for_each_run(|run, values| {
            for (step, (heap, value)) in run.clone().zip(heaps.run_mut(&run).0.iter_mut().zip(values)) {
                let picked = Picked {
                    value: *value,
                    series,
                };
                let limit = limits.at(step);
                if heap.len() < limit {
                    bytes += sparse::grow(heap, 1);
                    samples += 1;
                }
                offer(heap, picked, limit, op, is_less);
            }
        });
        charge.grow(bytes, samples)?;
        heaps.account(&mut charge)?;
        ctx.work(grid.count)?;
    }
    let series = Series {
        labels: std::mem::take(&mut vector.labels),
        nameless,
    };
    if grid.count == 1 {
        return ranked(ctx, series, heaps, histograms, op, is_less);
    }
    by_series(ctx, series, heaps, histograms, charge)
}

/// Returns a function that says whether its first argument ranks worse than its second. NaN ranks worst.
pub(super) fn order_of(op: AggregateOp) -> fn(f64, f64) -> bool {
    match op {
        AggregateOp::Topk => |a, b| a.is_nan() || a < b,
        _ => |a, b| a.is_nan() || a > b,
    }
}

/// Adds a sample to a heap if the heap has fewer than `limit` samples. Otherwise, for `topk` and `bottomk`, the new
/// sample replaces the heap's worst sample if the new sample ranks better. Returns whether the heap has changed.
#[inline]
pub(super) fn offer(
    heap: &mut Heap,
    picked: Picked,
    limit: usize,
    op: AggregateOp,
    is_less: fn(f64, f64) -> bool,
) -> bool {
    let is_ranked = op != AggregateOp::Limitk;
    if heap.len() < limit {
        heap.push(picked);
        if is_ranked {
            sift_up(heap, is_less);
        }
        return true;
    }
    let Some(worst) = heap.first_mut().filter(|_| is_ranked) else {
        return false;
    };
    if picked.value.is_nan() || !is_less(worst.value, picked.value) {
        return false;
    }
    *worst = picked;
    sift_down(heap, is_less);
    true
}

/// Moves the last element up to its place, like `up` in Go's `container/heap`. The algorithm must be the same as Go's,
/// because it decides which of several equal samples is evicted.
fn sift_up(heap: &mut Heap, is_less: fn(f64, f64) -> bool) {
    let mut child = heap.len() - 1;
    while child > 0 {
        let parent = (child - 1) / 2;
        if !is_less(heap[child].value, heap[parent].value) {
            break;
        }
        heap.swap(parent, child);
        child = parent;
    }
}

/// Moves the first element down to its place, like `down` in Go's `container/heap`.
fn sift_down(heap: &mut Heap, is_less: fn(f64, f64) -> bool) {
    let mut parent = 0;
    loop {
        let left = 2 * parent + 1;
        if left >= heap.len() {
            return;
        }
        let right = left + 1;
        let child = if right < heap.len() && is_less(heap[right].value, heap[left].value) {
            right
        } else {
            left
        };
        if !is_less(heap[child].value, heap[parent].value) {
            return;
        }
        heap.swap(parent, child);
        parent = child;
    }
}

/// Builds the result of a query with a single step. For `topk` and `bottomk`, the samples of each group are ordered
/// from best to worst.
fn ranked<'q>(
    ctx: &'q Context<'q>,
    series: Series,
    mut heaps: Vec<Sparse<Heap>>,
    mut histograms: Histograms,
    op: AggregateOp,
    is_less: fn(f64, f64) -> bool,
) -> Result<Vector<'q>, EvalError> {
    let mut out_labels = Vec::new();
    let mut columns = Vec::new();
    for heap in heaps.iter_mut().filter_map(|heaps| heaps.get_mut(0)) {
        if op != AggregateOp::Limitk {
            heap.sort_by(|a, b| match (a.value.is_nan(), b.value.is_nan()) {
                (false, false) => is_less(a.value, b.value).cmp(&is_less(b.value, a.value)),
                (a_is_nan, b_is_nan) => a_is_nan.cmp(&b_is_nan),
            });
        }
        for picked in heap {
            let mut column = Packed::new(&ctx.memory, series.nameless[picked.series])?;
            let histogram = histograms.remove(&(picked.series, 0));
            column.set_cell(0, histogram.map_or(Cell::Number(picked.value), Cell::Histogram))?;
            columns.push(column);
            out_labels.push(series.labels[picked.series].clone());
        }
    }
    Vector::new(&ctx.memory, out_labels, Ready::new(columns))
}

/// Builds the result of a query with several steps, by collecting the selected samples of each series.
fn by_series<'q>(
    ctx: &'q Context<'q>,
    series: Series,
    heaps: Vec<Sparse<Heap>>,
    histograms: Histograms,
    mut charge: Charge<'q>,
) -> Result<Vector<'q>, EvalError> {
    let each = || heaps.iter().flat_map(Sparse::iter);
    let count = each().map(|(_, heap)| heap.len()).sum::<usize>();
    charge.grow(count * size_of::<(usize, usize, f64)>(), 0)?;
    let mut samples: Vec<(usize, usize, f64)> = Vec::with_capacity(count);
    for (step, heap) in each() {
        samples.extend(heap.iter().map(|picked| (picked.series, step, picked.value)));
    }
    drop(heaps);
    samples.sort_unstable_by_key(|(series, step, _)| (*series, *step));
    let out_labels = samples
        .chunk_by(|a, b| a.0 == b.0)
        .map(|chunk| series.labels[chunk[0].0].clone())
        .collect();
    Vector::new(
        &ctx.memory,
        out_labels,
        Selection {
            samples,
            histograms,
            nameless: series.nameless,
            next: 0,
            _charge: charge,
        },
    )
}

struct Selection<'q> {
    /// The selected samples as sorted tuples of series, step and value.
    samples: Vec<(usize, usize, f64)>,
    histograms: Histograms,
    /// For each input series, whether it loses the metric's name, type and unit.
    nameless: Vec<bool>,
    next: usize,
    _charge: Charge<'q>,
}

impl<'q> Columns<'q> for Selection<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        let rest = &self.samples[self.next..];
        let Some((series, ..)) = rest.first() else {
            return Ok(());
        };
        out.set_loses_metadata(self.nameless[*series]);
        let samples = rest.iter().take_while(|sample| sample.0 == *series);
        for (series, step, value) in samples {
            out.set(*step, *value);
            if !self.histograms.is_empty()
                && let Some(histogram) = self.histograms.remove(&(*series, *step))
            {
                out.set_histogram(*step, histogram)?;
            }
            self.next += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heap_keeps_the_worst_on_top() {
        let is_less: fn(f64, f64) -> bool = |a, b| a.is_nan() || a < b;
        let mut heap = Heap::new();
        for (series, value) in [5.0, 1.0, f64::NAN, 3.0].into_iter().enumerate() {
            heap.push(Picked { value, series });
            sift_up(&mut heap, is_less);
        }
        assert!(heap[0].value.is_nan());
        heap[0] = Picked {
            value: 4.0,
            series: 9,
        };
        sift_down(&mut heap, is_less);
        assert_eq!(heap[0].value, 1.0);
    }
}
