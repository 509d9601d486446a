//! Instant selectors: each series' latest sample at each step.

use std::sync::Arc;

use quorate_series::{CounterResetHint, Histogram, Labels, Needs, STALE_NAN_BITS, SampleColumns};

use super::ahead::{Ahead, Worker};
use super::column::{Column, samples_of};
use super::context::Context;
use super::even::Even;
use super::grid::{Grid, Times};
use super::memory::Charge;
use super::smoothed;
use super::vector::Vector;
use crate::ast::VectorSelector;
use crate::source::{SelectHints, SelectRequest, SeriesCursor, cursors_bytes};
use crate::value::EvalError;

#[inline]
pub(super) fn is_stale(value: f64) -> bool {
    value.to_bits() == STALE_NAN_BITS
}

/// The first sample from `at` on that is after a time.
#[inline(always)]
pub(super) fn advance(timestamps: &[i64], mut at: usize, time_ms: i64) -> usize {
    while timestamps.get(at).is_some_and(|t| *t <= time_ms) {
        at += 1;
    }
    at
}

/// What an instant selector gives for a sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Take {
    /// Its value.
    Value,
    /// Its time in seconds.
    Timestamp,
    /// Since when its counter counts, in seconds; 0 if that isn't known.
    Start,
    /// How many series have it: the source may give several as one.
    Count,
}

/// Evaluates an instant selector.
pub(super) fn instant<'q>(
    ctx: &'q Context<'q>,
    selector: &'q VectorSelector,
    grid: Grid,
    take: Take,
    function: Option<&'q str>,
) -> Result<Vector<'q>, EvalError> {
    let times = Times::new(ctx, selector.at, ctx.offset_ms(selector.offset.as_ref())?);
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
        return Ok(Vector::empty(ctx));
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
    Vector::new(ctx, labels, Ahead::new(ctx, selected, instants))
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
        // How many samples are not after the step.
        let mut past = 0;
        let near = self
            .grid
            .steps_near(self.times, timestamps, (self.lookback_ms, 0));
        if self.take == Take::Value && samples.histograms.is_empty() {
            let (grid, times, lookback_ms) = (self.grid, self.times, self.lookback_ms);
            let values = &samples.values[..timestamps.len()];
            let (mut even, mut is_recent) = (Even::new(grid.shift_ms(times)), false);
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
            let (timestamp_ms, value) = (timestamps[latest], samples.values[latest]);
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

/// The series a selector found, read one after the other.
pub(super) struct Selected<'q> {
    cursors: std::vec::IntoIter<Box<dyn SeriesCursor>>,
    reader: Reader<'q>,
    cursors_charge: Charge<'q>,
}

/// Reads the samples of one series after the other.
pub(super) struct Reader<'q> {
    ctx: &'q Context<'q>,
    /// Whether nothing but count and sum of histograms is used.
    totals_only: bool,
    /// Whether the samples have yet to be counted.
    is_first: bool,
    samples: SampleColumns,
    charge: Charge<'q>,
}

impl<'q> Selected<'q> {
    /// Asks the source for the series with samples that may be looked at when the times of `span` are, each with all
    /// that is less than `depth_ms` older. `None` if no time is looked at.
    pub(super) fn open(
        ctx: &'q Context<'q>,
        selector: &VectorSelector,
        span: Option<(i64, i64)>,
        depth_ms: i64,
        hints: SelectHints<'_>,
    ) -> Result<Option<Selected<'q>>, EvalError> {
        let Some((first_ms, last_ms)) = span else {
            return Ok(None);
        };
        ctx.check_abort()?;
        let request = SelectRequest {
            // Windows are open on the left.
            start_ms: first_ms.saturating_sub(depth_ms).saturating_add(1),
            end_ms: last_ms,
            matchers: &selector.matchers,
            hints,
        };
        let cursors = ctx.source.select(&request).map_err(EvalError::Source)?;
        ctx.count_read(cursors.len(), 0);
        Self::new(ctx, selector, cursors, true).map(Some)
    }

    /// Series of a selector, `is_first` unless their samples have been counted already.
    pub(super) fn new(
        ctx: &'q Context<'q>,
        selector: &VectorSelector,
        cursors: Vec<Box<dyn SeriesCursor>>,
        is_first: bool,
    ) -> Result<Selected<'q>, EvalError> {
        let cursors_charge = ctx.memory.charge(cursors_bytes(&cursors), 0)?;
        Ok(Selected {
            cursors: cursors.into_iter(),
            reader: Reader {
                ctx,
                totals_only: ctx.uses_totals_only(selector),
                is_first,
                samples: SampleColumns::default(),
                charge: ctx.memory.nothing(),
            },
            cursors_charge,
        })
    }

    /// The labels of the series that were not read yet.
    pub(super) fn labels(&self) -> Vec<Labels> {
        self.cursors
            .as_slice()
            .iter()
            .map(|cursor| cursor.labels().clone())
            .collect()
    }

    /// The next series' samples, stale markers included.
    pub(super) fn next(&mut self) -> Result<&mut SampleColumns, EvalError> {
        match self.cursors.next() {
            Some(cursor) => self.reader.read(cursor),
            None => Err(EvalError::Execution("read beyond the last series".to_owned())),
        }
    }

    /// Reads series of this selector, apart from this one.
    pub(super) fn reader(&self) -> Reader<'q> {
        self.reader.another()
    }

    /// The series that were not read yet, and what is accounted for them.
    pub(super) fn into_cursors(self) -> (std::vec::IntoIter<Box<dyn SeriesCursor>>, Charge<'q>) {
        (self.cursors, self.cursors_charge)
    }
}

impl<'q> Reader<'q> {
    /// The same with a buffer of its own.
    pub(super) fn another(&self) -> Reader<'q> {
        Reader {
            ctx: self.ctx,
            totals_only: self.totals_only,
            is_first: self.is_first,
            samples: SampleColumns::default(),
            charge: self.ctx.memory.nothing(),
        }
    }

    /// A series' samples, stale markers included.
    pub(super) fn read(
        &mut self,
        mut cursor: Box<dyn SeriesCursor>,
    ) -> Result<&mut SampleColumns, EvalError> {
        self.samples.clear();
        cursor.samples(&mut self.samples).map_err(EvalError::Source)?;
        // A source may give them unasked.
        if !self.ctx.options.use_start_timestamps {
            self.samples.starts.clear();
        }
        let count = self.samples.timestamps.len();
        if count != self.samples.values.len() {
            return Err(EvalError::Execution(
                "a series has more timestamps than values".to_owned(),
            ));
        }
        self.charge.replace(bytes_of_numbers(&self.samples), count)?;
        if !self.samples.histograms.is_empty() {
            self.ctx.note_histograms();
            self.samples.settle_hints();
            if self.totals_only {
                reduce_to_totals(&mut self.samples);
            }
            for (_, histogram) in &self.samples.histograms {
                self.charge
                    .grow(histogram.memory_bytes(), samples_of(histogram))?;
            }
        }
        if self.is_first {
            self.ctx.count_read(0, count);
        }
        self.ctx.work(count)?;
        Ok(&mut self.samples)
    }
}

/// Memory that times, values and starts take.
pub(super) fn bytes_of_numbers(samples: &SampleColumns) -> usize {
    samples.timestamps.capacity() * 16 + samples.starts.capacity() * 8
}

/// Drops the buckets, after having looked at them for what they tell of counter resets.
fn reduce_to_totals(samples: &mut SampleColumns) {
    let mut previous: Option<Arc<Histogram>> = None;
    for (_, slot) in &mut samples.histograms {
        let whole = Arc::clone(slot);
        let before = previous.as_deref().filter(|before| !before.is_stale());
        let counter_reset_hint = match (whole.counter_reset_hint, before) {
            (CounterResetHint::Unknown, Some(before)) if whole.detect_reset(before) => {
                CounterResetHint::Reset
            }
            (CounterResetHint::Unknown, Some(_)) => CounterResetHint::NotReset,
            (known, _) => known,
        };
        *slot = Arc::new(Histogram {
            counter_reset_hint,
            schema: whole.schema,
            count: whole.count,
            sum: whole.sum,
            ..Histogram::default()
        });
        previous = Some(whole);
    }
}
