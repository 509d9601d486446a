//! The series that a selector matches, and the reading of their samples from the source.

use std::sync::Arc;

use quorate_series::{CounterResetHint, Histogram, Labels, STALE_NAN_BITS, SampleColumns};

use super::column::samples_of;
use super::context::Context;
use super::memory::Charge;
use crate::ast::VectorSelector;
use crate::source::{SelectHints, SelectRequest, SeriesCursor, cursors_bytes};
use crate::value::EvalError;

#[inline]
pub(super) fn is_stale(value: f64) -> bool {
    value.to_bits() == STALE_NAN_BITS
}

/// Returns the index of the first sample from `at` on that is after `time_ms`.
#[inline(always)]
pub(super) fn advance(timestamps: &[i64], mut at: usize, time_ms: i64) -> usize {
    while timestamps.get(at).is_some_and(|t| *t <= time_ms) {
        at += 1;
    }
    at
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
    /// Whether only the count and the sum of histograms are used.
    totals_only: bool,
    /// Whether the samples have yet to be counted in the query's statistics. It is false when cached samples are
    /// reused.
    is_first: bool,
    samples: SampleColumns,
    charge: Charge<'q>,
}

impl<'q> Selected<'q> {
    /// Selects the series and samples that are needed to evaluate a selector at the times in `span`, which has the
    /// first and the last time. Each of these times needs the samples that are less than `depth_ms` before it. Returns
    /// `None` if `span` is `None`, which means that there is no time to read.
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
            // Add 1 ms, because a window excludes its start, whereas the request includes it.
            start_ms: first_ms.saturating_sub(depth_ms).saturating_add(1),
            end_ms: last_ms,
            matchers: &selector.matchers,
            hints,
        };
        let cursors = ctx.source.select(&request).map_err(EvalError::Source)?;
        ctx.count_read(cursors.len(), 0);
        Self::new(ctx, selector, cursors, true).map(Some)
    }

    /// Wraps the series of a selector. `is_first` is false if their samples have been counted already.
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

    /// A separate reader for the series of this selector.
    pub(super) fn reader(&self) -> Reader<'q> {
        self.reader.another()
    }

    /// Returns the series that were not read yet, and the charge for their memory.
    pub(super) fn into_cursors(self) -> (std::vec::IntoIter<Box<dyn SeriesCursor>>, Charge<'q>) {
        (self.cursors, self.cursors_charge)
    }
}

impl<'q> Reader<'q> {
    /// A copy of this reader with a buffer of its own.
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
        // A source may return start timestamps although they were not requested.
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

/// Returns the memory that the timestamps, values and start timestamps take, in bytes.
pub(super) fn bytes_of_numbers(samples: &SampleColumns) -> usize {
    samples.timestamps.capacity() * 16 + samples.starts.capacity() * 8
}

/// Drops the buckets of the histograms, and keeps their counts and sums. Before that, the buckets are used to detect
/// counter resets, which are recorded in the hints.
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
