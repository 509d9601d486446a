//! Instant selectors: each series' latest sample at each step.

use std::sync::Arc;

use quorate_series::Needs;

use super::ahead::{Ahead, Worker};
use super::column::Column;
use super::context::Context;
use super::even::Even;
use super::grid::{Grid, Times};
use super::selected::{Reader, Selected, advance, is_stale};
use super::smoothed;
use super::vector::Vector;
use crate::ast::VectorSelector;
use crate::source::{SelectHints, SeriesCursor};
use crate::value::EvalError;

/// What an instant selector gives for a sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Take {
    /// The sample's value.
    Value,
    /// The sample's time in seconds.
    Timestamp,
    /// The sample's start timestamp in seconds, or 0 if that isn't known.
    Start,
    /// The number of series that the sample stands for, because the source may return several series as one.
    Count,
}

/// Evaluates an instant selector.
#[inline(never)] // keeps the stack frames of nested expressions small
pub(super) fn instant<'q>(
    ctx: &'q Context<'q>,
    selector: &'q VectorSelector,
    grid: Grid,
    take: Take,
    function: Option<&'q str>,
) -> Result<Vector<'q>, EvalError> {
    let times = ctx.times(selector.at, selector.offset.as_ref())?;
    let lookback_ms = ctx.options.lookback_ms;
    let smoothed = selector.boundary.is_some();
    let hints = SelectHints {
        step_ms: grid.step_ms(),
        range_ms: 0,
        function,
        needs: Needs {
            newest_only: grid.count == 1 && !smoothed,
            labels: ctx.labels_used(selector),
            count_only: take == Take::Count,
            without_starts: take != Take::Start,
        },
    };
    let ahead_ms = if smoothed { lookback_ms } else { 0 };
    let span = grid
        .span(times)
        .map(|(first, last)| (first, last.saturating_add(ahead_ms)));
    let Some(selected) = Selected::open(ctx, selector, span, lookback_ms, hints)? else {
        return Ok(Vector::empty(&ctx.memory));
    };
    let labels = selected.labels();
    if smoothed && take == Take::Value {
        return smoothed::between(ctx, labels, selected, grid, times, selector.span);
    }
    let instants = Instants {
        ctx,
        reader: selected.reader(),
        grid,
        times,
        lookback_ms,
        take,
    };
    Vector::new(&ctx.memory, labels, Ahead::new(ctx, selected, instants))
}

/// Takes the latest sample at each step.
struct Instants<'q> {
    ctx: &'q Context<'q>,
    reader: Reader<'q>,
    grid: Grid,
    times: Times,
    lookback_ms: i64,
    take: Take,
}

impl<'q> Worker<'q> for Instants<'q> {
    fn another(&self) -> Self {
        Instants {
            reader: self.reader.another(),
            ..*self
        }
    }

    fn compute(
        &mut self,
        _: usize,
        cursor: Box<dyn SeriesCursor>,
        out: &mut Column<'q>,
    ) -> Result<usize, EvalError> {
        out.clear();
        let series = cursor.stands_for();
        if series > 1 {
            self.ctx.count_read(series as usize - 1, series as usize - 1);
        }
        let samples = self.reader.read(cursor)?;
        let timestamps = samples.timestamps.as_slice();
        self.ctx.work(self.grid.count)?;
        // The number of samples at or before the current step.
        let mut past = 0;
        let near = self
            .grid
            .steps_near(self.times, timestamps, (self.lookback_ms, 0));
        if self.take == Take::Value && samples.histograms.is_empty() {
            let grid = self.grid;
            let times = self.times;
            let lookback_ms = self.lookback_ms;
            let values = &samples.values[..timestamps.len()];
            let mut even = Even::new(grid.shift_ms(times));
            let mut is_recent = false;
            for steps in near {
                even.skip();
                out.fill(steps, |step| {
                    if let Some(samples_on) = even.shift() {
                        past += samples_on;
                    } else {
                        let reference_ms = times.reference_ms(grid.time_ms(step));
                        past = advance(timestamps, past, reference_ms);
                        is_recent =
                            *timestamps.get(past.wrapping_sub(1))? > reference_ms.saturating_sub(lookback_ms);
                        even.found(timestamps, past, past);
                    }
                    Some(values[past - 1]).filter(|value| is_recent && !is_stale(*value))
                });
            }
            return Ok(timestamps.len());
        }
        for step in near.flatten() {
            let reference_ms = self.times.reference_ms(self.grid.time_ms(step));
            past = advance(timestamps, past, reference_ms);
            let Some(latest) = past.checked_sub(1) else {
                continue;
            };
            let timestamp_ms = timestamps[latest];
            let value = samples.values[latest];
            if timestamp_ms <= reference_ms.saturating_sub(self.lookback_ms) || is_stale(value) {
                continue;
            }
            match (self.take, samples.histogram(latest)) {
                (Take::Value, None) => out.set(step, value),
                (Take::Value, Some(histogram)) => out.set_histogram(step, Arc::clone(histogram))?,
                (Take::Count, _) => out.set(step, f64::from(series)),
                (Take::Timestamp, _) => out.set(step, timestamp_ms as f64 / 1000.0),
                (Take::Start, _) => {
                    let start_ms = samples.starts.get(latest).copied().unwrap_or_default();
                    out.set(step, start_ms as f64 / 1000.0);
                }
            }
        }
        Ok(timestamps.len())
    }
}
