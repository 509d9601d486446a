//! Gains, sums and means of windows of histograms.

use std::sync::Arc;

use quorate_series::{
    CounterResetHint, Histogram,
    histogram::{HistogramMean, HistogramSum, Reconciled},
};

use super::{Series, Window};
use crate::eval::annotate::{self, HistogramOperation};
use crate::eval::column::Cell;

/// Returns the gain from the first histogram to the last, as Prometheus's `histogramRate` does. After a reset, a
/// counter counts from zero. Returns `None` if there are fewer than two histograms. Also returns `None`, and adds a
/// warning, if their schemas are incompatible.
pub(super) fn gain(window: &Window<'_>, is_counter: bool, series: &Series<'_>) -> Option<Histogram> {
    let points = window.histograms();
    let is_reset = |(index, current): &(usize, Arc<Histogram>), previous: &Histogram| {
        window.samples.began_anew(*index) || current.detect_reset(previous)
    };
    let ([(_, first), .., (_, last)], Some(second)) = (points, points.get(1)) else {
        return None;
    };
    let is_gauge = |histogram: &Histogram| histogram.counter_reset_hint == CounterResetHint::Gauge;
    let is_any_gauge = points.iter().any(|(_, histogram)| is_gauge(histogram));
    // If the counter was reset right after the first sample, use an empty histogram instead, so that the first sample's
    // bucket layout doesn't matter.
    let empty;
    let first: &Histogram = if is_counter && is_reset(second, first) {
        empty = Histogram {
            schema: second.1.schema,
            custom_values: second.1.custom_values.clone(),
            ..Histogram::default()
        };
        &empty
    } else {
        first
    };
    let inner = &points[1..points.len() - 1];
    let is_custom = first.uses_custom_buckets();
    let is_mixed = last.uses_custom_buckets() != is_custom
        || (is_counter
            && inner
                .iter()
                .any(|(_, histogram)| histogram.uses_custom_buckets() != is_custom));
    if is_counter && is_any_gauge {
        annotate::not_a_counter(series.ctx, series.name, series.span);
    }
    if is_mixed {
        annotate::mixed_schemas(series.ctx, series.name, series.span);
        return None;
    }
    let mut coarsest = first.schema.min(last.schema);
    if is_counter {
        coarsest = inner
            .iter()
            .map(|(_, histogram)| histogram.schema)
            .fold(coarsest, i32::min);
    }
    let mut gain = Histogram::clone(last);
    gain.reduce_resolution(coarsest);
    subtract(&mut gain, first, series)?;
    if is_counter {
        let mut previous = first;
        for point in &points[1..] {
            if is_reset(point, previous) {
                add(&mut gain, previous, series)?;
            }
            previous = &point.1;
        }
    } else if !is_gauge(&points[0].1) || !is_gauge(last) {
        annotate::not_a_gauge(series.ctx, series.name, series.span);
    }
    gain.counter_reset_hint = CounterResetHint::Gauge;
    gain.compact();
    Some(gain)
}

/// Subtracts a histogram. Returns `None`, with a warning, if the schemas are incompatible. Conflicting counter reset
/// hints are ignored, because resets are detected separately.
pub(super) fn subtract(from: &mut Histogram, histogram: &Histogram, series: &Series<'_>) -> Option<()> {
    let Ok(reconciled) = from.sub(histogram) else {
        annotate::mixed_schemas(series.ctx, series.name, series.span);
        return None;
    };
    if reconciled.custom_bounds {
        annotate::custom_bounds_reconciled(series.ctx, HistogramOperation::Subtraction, series.span);
    }
    Some(())
}

/// Adds a histogram. Returns `None`, with a warning, if the schemas are incompatible. Conflicting counter reset hints
/// are ignored, as in `subtract`.
pub(super) fn add(to: &mut Histogram, histogram: &Histogram, series: &Series<'_>) -> Option<()> {
    let Ok(reconciled) = to.add(histogram) else {
        annotate::mixed_schemas(series.ctx, series.name, series.span);
        return None;
    };
    if reconciled.custom_bounds {
        annotate::custom_bounds_reconciled(series.ctx, HistogramOperation::Addition, series.span);
    }
    Some(())
}

/// Returns the gain from one histogram to the next. After a reset, a counter counts from zero. `is_reset` says that a
/// reset is already known.
pub(super) fn last_gain(
    before: &Histogram,
    last: &Histogram,
    (is_counter, is_reset): (bool, bool),
    series: &Series<'_>,
) -> Option<Histogram> {
    let is_gauge = |histogram: &Histogram| histogram.counter_reset_hint == CounterResetHint::Gauge;
    let gauges = usize::from(is_gauge(before)) + usize::from(is_gauge(last));
    if is_counter && gauges > 0 {
        annotate::not_a_counter(series.ctx, series.name, series.span);
    }
    if !is_counter && gauges < 2 {
        annotate::not_a_gauge(series.ctx, series.name, series.span);
    }
    let mut gain = last.clone();
    if !is_counter || !(is_reset || last.detect_reset(before)) {
        subtract(&mut gain, before, series)?;
    }
    gain.counter_reset_hint = CounterResetHint::Gauge;
    gain.compact();
    Some(gain)
}

/// The conflicts that are found while histograms are merged.
#[derive(Clone, Copy, Default, Debug)]
pub(in crate::eval) struct Conflicts {
    resets: bool,
    non_resets: bool,
    custom_bounds: bool,
}

impl Conflicts {
    /// Records a histogram's counter reset hint.
    pub(in crate::eval) fn hint(&mut self, histogram: &Histogram) {
        self.resets |= histogram.counter_reset_hint == CounterResetHint::Reset;
        self.non_resets |= histogram.counter_reset_hint == CounterResetHint::NotReset;
    }

    /// Records whether an addition had to reconcile different custom bucket bounds.
    pub(in crate::eval) fn reconciled(&mut self, reconciled: Reconciled) {
        self.custom_bounds |= reconciled.custom_bounds;
    }

    /// Whether the histograms had conflicting counter reset hints.
    pub(in crate::eval) fn counter_reset_collision(&self) -> bool {
        self.resets && self.non_resets
    }

    /// Whether custom bounds differed.
    pub(in crate::eval) fn custom_bounds(&self) -> bool {
        self.custom_bounds
    }
}

/// `sum_over_time` of a window with histograms.
pub(super) fn sum(window: &Window<'_>, series: &Series<'_>) -> Option<Cell> {
    over_time(
        window,
        series,
        HistogramSum::first,
        HistogramSum::add,
        HistogramSum::total,
    )
}

/// `avg_over_time` of a window with histograms.
pub(super) fn avg(window: &Window<'_>, series: &Series<'_>) -> Option<Cell> {
    over_time(
        window,
        series,
        HistogramMean::first,
        HistogramMean::add,
        HistogramMean::mean,
    )
}

fn over_time<S, E>(
    window: &Window<'_>,
    series: &Series<'_>,
    begin: fn(&Histogram) -> S,
    add: fn(&mut S, &Histogram) -> Result<Reconciled, E>,
    finish: fn(&S) -> Histogram,
) -> Option<Cell> {
    let points = window.histograms();
    if points.len() < window.len() {
        annotate::mixed_floats_histograms(series.ctx, series.name, series.span);
        return None;
    }
    let ((_, first), rest) = points.split_first()?;
    let mut conflicts = Conflicts::default();
    conflicts.hint(first);
    let mut state = begin(first);
    for (_, histogram) in rest {
        conflicts.hint(histogram);
        let Ok(reconciled) = add(&mut state, histogram) else {
            annotate::mixed_schemas(series.ctx, series.name, series.span);
            return None;
        };
        conflicts.reconciled(reconciled);
    }
    if conflicts.counter_reset_collision() {
        annotate::counter_reset_collision(series.ctx, HistogramOperation::Aggregation, series.span);
    }
    if conflicts.custom_bounds() {
        annotate::custom_bounds_reconciled(series.ctx, HistogramOperation::Aggregation, series.span);
    }
    Some(Cell::histogram(finish(&state)))
}

/// `first_over_time` of a window with histograms.
pub(super) fn first(window: &Window<'_>, _: &Series<'_>) -> Option<Cell> {
    Some(window.cell(0))
}

/// `last_over_time` of a window with histograms.
pub(super) fn last(window: &Window<'_>, _: &Series<'_>) -> Option<Cell> {
    Some(window.cell(window.len() - 1))
}
