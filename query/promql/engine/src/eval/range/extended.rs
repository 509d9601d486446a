//! Evaluates windows with the modifiers `anchored` and `smoothed`, which give a window a value at each bound.
//! `anchored` takes the last sample at or before the bound, and `smoothed` interpolates.
//!
//! `anchored` also sees samples up to the lookback before the window, and `smoothed` up to the lookback on both sides.
//! `Window` then holds those samples too, while its `start_ms` and `end_ms` are the bounds as written. Only `resets`
//! uses start timestamps, as in Prometheus.

use std::sync::Arc;

use quorate_series::{CounterResetHint, Histogram};

use super::counter::Transition;
use super::{Kernel, OnHistograms, Series, Window, histograms};
use crate::ast::functions::{FUNCTIONS, FunctionSpec};
use crate::ast::{Boundary, Call, Expr};
use crate::eval::annotate;
use crate::eval::column::Cell;
use crate::value::EvalError;

/// Returns the modifier `anchored` or `smoothed` of an argument, if the argument is a range selector that has one.
pub(super) fn boundary_of(argument: &Expr) -> Option<Boundary> {
    match argument.without_parens() {
        Expr::MatrixSelector(matrix) => matrix.selector.boundary,
        _ => None,
    }
}

/// Fails if an argument of the call is `anchored` or `smoothed`, and the function doesn't support that modifier.
pub(in crate::eval) fn check_call(call: &Call) -> Result<(), EvalError> {
    for boundary in call.args.iter().filter_map(boundary_of) {
        let has_form = |func: &&FunctionSpec| func.facts.boundaries.contains(&boundary);
        if !has_form(&call.func) {
            let allowed: Vec<&str> = FUNCTIONS.iter().filter(has_form).map(|func| func.name).collect();
            return Err(EvalError::Execution(format!(
                "{} modifier can only be used with: {} - not with {}",
                boundary.as_str(),
                allowed.join(", "),
                call.func.name
            )));
        }
    }
    Ok(())
}

/// `rate`, `increase` and `delta` between the values at the window's bounds: nothing is extrapolated.
#[derive(Clone)]
pub(super) struct Extended {
    pub(super) boundary: Boundary,
    /// Whether a falling value is a reset to zero.
    pub(super) is_counter: bool,
    /// The length of the range, by which `rate` divides its result. It is `None` for `increase` and `delta`.
    pub(super) range_seconds: Option<f64>,
}

impl Extended {
    /// Returns the indexes of the two samples that determine the values at the window's bounds, or `None` if all
    /// samples are on one side of the window.
    ///
    /// The first is the last sample at or before the start, or the earliest sample if there is none. The second is the
    /// window's last sample or, with `smoothed`, the first sample at or after the end, if there is one.
    fn ends(&self, window: &Window<'_>) -> Option<(usize, usize)> {
        let times = window.timestamps();
        let first = anchor(times, window.start_ms);
        let mut last = times.len() - 1;
        if self.boundary == Boundary::Smoothed {
            last = times[..last].partition_point(|time_ms| *time_ms < window.end_ms);
        }
        (times[last] > window.start_ms && times[first] <= window.end_ms).then_some((first, last))
    }

    /// Like [`Kernel::evaluate`], but for histograms. `points` are the samples from the first to the second index that
    /// `ends` returns.
    fn gain(&self, window: &Window<'_>, points: &[Arc<Histogram>], series: &Series<'_>) -> Option<Histogram> {
        let (first, last) = self.ends(window)?;
        let times = &window.timestamps()[first..=last];
        let smoothed = self.boundary == Boundary::Smoothed;
        let end = points.len() - 1;
        let between = |from: usize, time_ms: i64| {
            let from_ms = times[from];
            let to_ms = times[from + 1];
            let share = (time_ms - from_ms) as f64 / (to_ms - from_ms) as f64;
            let between = interpolate_histograms(&points[from], &points[from + 1], share, self.is_counter);
            if between.is_none() {
                annotate::mixed_schemas(series.ctx, series.name, series.span);
            }
            between
        };
        let starts_between = smoothed && times[0] < window.start_ms;
        let left = if starts_between {
            between(0, window.start_ms)?
        } else {
            Histogram::clone(&points[0])
        };
        let ends_between = smoothed && end > 0 && times[end] > window.end_ms;
        let right = if ends_between {
            between(end - 1, window.end_ms)?
        } else {
            Histogram::clone(&points[end])
        };
        let mut gain = right.clone();
        histograms::subtract(&mut gain, &left, series)?;
        if self.is_counter {
            // If the start lies between two samples, skip that pair, because `left` already accounts for a reset
            // between them.
            let begin = usize::from(starts_between);
            let inner_end = if ends_between { end } else { end + 1 };
            for (before, current) in (begin..inner_end).zip(begin + 1..inner_end) {
                if points[current].detect_reset(&points[before]) {
                    gain.add(&points[before]).ok()?;
                }
            }
            if ends_between && begin < inner_end && right.detect_reset(&points[inner_end - 1]) {
                gain.add(&points[inner_end - 1]).ok()?;
            }
        }
        if let Some(seconds) = self.range_seconds {
            gain.divide(seconds);
        }
        gain.counter_reset_hint = CounterResetHint::Gauge;
        gain.compact();
        Some(gain)
    }
}

/// Interpolates between two histograms. `share` is the fraction of the way from `from` to `to`. If a counter was reset
/// between them, the interpolation starts from zero. Returns `None` if only one of them has custom buckets.
pub(in crate::eval) fn interpolate_histograms(
    from: &Histogram,
    to: &Histogram,
    share: f64,
    is_counter: bool,
) -> Option<Histogram> {
    let mut way = to.clone();
    if is_counter && from.uses_custom_buckets() == to.uses_custom_buckets() && to.detect_reset(from) {
        way.scale(share);
        way.counter_reset_hint = CounterResetHint::Reset;
        return Some(way);
    }
    way.sub(from).ok()?;
    way.scale(share);
    way.add(from).ok()?;
    let is_gauge = |histogram: &Histogram| histogram.counter_reset_hint == CounterResetHint::Gauge;
    way.counter_reset_hint = if is_gauge(from) && is_gauge(to) {
        CounterResetHint::Gauge
    } else {
        CounterResetHint::Unknown
    };
    Some(way)
}

impl Kernel for Extended {
    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::EvaluateApart
    }

    fn evaluate_histograms(
        &mut self,
        window: &Window<'_>,
        series: &Series<'_>,
    ) -> Result<Option<Cell>, EvalError> {
        let Some((first, last)) = self.ends(window) else {
            return Ok(None);
        };
        let all = window.first + first..window.first + last + 1;
        let points: Vec<Arc<Histogram>> = window
            .histograms()
            .iter()
            .filter(|(index, _)| all.contains(index))
            .map(|(_, histogram)| Arc::clone(histogram))
            .collect();
        if points.is_empty() {
            return Ok(self.evaluate(window).map(Cell::Number));
        }
        if points.len() < all.len() {
            annotate::mixed_floats_histograms(series.ctx, series.name, series.span);
            return Ok(None);
        }
        let is_gauge = |histogram: &Arc<Histogram>| histogram.counter_reset_hint == CounterResetHint::Gauge;
        if self.is_counter && points.iter().any(is_gauge) {
            annotate::not_a_counter(series.ctx, series.name, series.span);
        }
        if !self.is_counter && !points.first().into_iter().chain(points.last()).all(is_gauge) {
            annotate::not_a_gauge(series.ctx, series.name, series.span);
        }
        let is_custom = points[0].uses_custom_buckets();
        if points
            .iter()
            .any(|histogram| histogram.uses_custom_buckets() != is_custom)
        {
            annotate::mixed_schemas(series.ctx, series.name, series.span);
            return Ok(None);
        }
        Ok(self.gain(window, &points, series).map(Cell::histogram))
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        let times = window.timestamps();
        let values = window.values();
        let smoothed = self.boundary == Boundary::Smoothed;
        let (first, last) = self.ends(window)?;
        let at = |index: usize| (times[index], values[index]);
        let between =
            |index: usize, time_ms: i64| interpolate(at(index), at(index + 1), time_ms, self.is_counter);
        let starts_between = smoothed && times[first] < window.start_ms;
        let left = if starts_between {
            between(first, window.start_ms)
        } else {
            values[first]
        };
        let right = if smoothed && last > 0 && times[last] > window.end_ms {
            between(last - 1, window.end_ms)
        } else {
            values[last]
        };
        let mut gain = right - left;
        if self.is_counter {
            let mut before = left;
            for index in first + 1..=last {
                let value = if index == last { right } else { at(index).1 };
                if value < before {
                    gain += before;
                }
                before = value;
            }
        }
        Some(self.range_seconds.map_or(gain, |seconds| gain / seconds))
    }
}

/// `changes` and `resets` of an anchored window.
#[derive(Clone)]
pub(super) struct AnchoredCount {
    pub(super) transition: Transition,
}

impl Kernel for AnchoredCount {
    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::EvaluateAlike
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        let times = window.timestamps();
        if times[times.len() - 1] <= window.start_ms {
            return None;
        }
        let anchor = window.first + anchor(times, window.start_ms);
        let count = (anchor + 1..window.end)
            .filter(|index| self.transition.counts(window.samples, *index))
            .count();
        Some(count as f64)
    }
}

/// Returns the index of the last sample at or before the window's start, or 0 if there is no such sample.
fn anchor(times: &[i64], start_ms: i64) -> usize {
    times[..times.len() - 1]
        .partition_point(|time_ms| *time_ms <= start_ms)
        .saturating_sub(1)
}

/// Interpolates the value at a time between two samples. If a counter was reset between them, the interpolation starts
/// from zero.
pub(in crate::eval) fn interpolate(from: (i64, f64), to: (i64, f64), time_ms: i64, is_counter: bool) -> f64 {
    let start = if is_counter && to.1 < from.1 { 0.0 } else { from.1 };
    start + (to.1 - start) * (time_ms - from.0) as f64 / (to.0 - from.0) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_series::SampleColumns;

    fn value(mut kernel: impl Kernel, samples: &[(i64, f64)], (start_ms, end_ms): (i64, i64)) -> Option<f64> {
        let mut columns = SampleColumns::default();
        samples
            .iter()
            .for_each(|(time_ms, value)| columns.push(*time_ms, *value));
        kernel.begin(&columns);
        kernel.evaluate(&Window {
            samples: &columns,
            first: 0,
            end: samples.len(),
            start_ms,
            end_ms,
            time_ms: end_ms,
            step: 0,
        })
    }

    fn increase(boundary: Boundary) -> Extended {
        Extended {
            boundary,
            is_counter: true,
            range_seconds: None,
        }
    }

    #[test]
    fn a_counter_s_resets_are_added_once() {
        let samples = [(0, 10.0), (10_000, 5.0), (20_000, 2.0), (30_000, 4.0)];
        let got = value(increase(Boundary::Smoothed), &samples, (1_000, 15_000));
        assert_eq!(got, Some(5.5));
        let got = value(increase(Boundary::Anchored), &samples[..3], (1_000, 20_000));
        assert_eq!(got, Some(2.0 - 10.0 + 10.0 + 5.0));
    }

    #[test]
    fn samples_on_one_side_alone_give_nothing() {
        let after = [(10_000, 5.0), (20_000, 6.0)];
        assert_eq!(value(increase(Boundary::Smoothed), &after, (0, 5_000)), None);
        let before = [(0, 5.0), (10_000, 6.0)];
        assert_eq!(
            value(increase(Boundary::Smoothed), &before, (10_000, 15_000)),
            None
        );
        assert_eq!(
            value(increase(Boundary::Anchored), &before, (10_000, 15_000)),
            None
        );
    }

    #[test]
    fn the_anchor_counts() {
        let changes = || AnchoredCount {
            transition: Transition::CHANGE,
        };
        let samples = [(0, 2.0), (60_000, 1.0), (120_000, 1.0)];
        assert_eq!(value(changes(), &samples, (30_000, 120_000)), Some(1.0));
        assert_eq!(value(changes(), &samples, (60_000, 120_000)), Some(0.0));
    }
}
