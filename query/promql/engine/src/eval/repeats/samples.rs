//! Caches the samples of a range selector that several functions use, as in `max_over_time(a[1h]) -
//! min_over_time(a[1h])`.

use std::sync::{Arc, OnceLock};

use quorate_series::{Labels, SampleColumns};

use crate::ast::{Expr, VectorSelector};
use crate::eval::ahead::{Ahead, Worker};
use crate::eval::column::{Column, samples_of};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::memory::Held;
use crate::eval::repeat_cache::{CachedSamples, Lookup};
use crate::eval::selected::{Selected, bytes_of_numbers};
use crate::eval::vector::Columns as _;
use crate::source::{SeriesCursor, SourceError};
use crate::value::EvalError;

/// Returns the series of the range selector `expr`, from the cache if possible. Otherwise `open` selects them from the
/// source.
pub(in crate::eval) fn samples<'q>(
    ctx: &'q Context<'q>,
    expr: &'q Expr,
    grid: Grid,
    selector: &VectorSelector,
    open: impl FnOnce() -> Result<Option<Selected<'q>>, EvalError>,
) -> Result<Option<Selected<'q>>, EvalError> {
    let Some(entry) = ctx.repeated.range(expr) else {
        return open();
    };
    let (cached, is_first) = match entry.look_up(grid) {
        Lookup::Bypass => return open(),
        Lookup::Miss => match open()? {
            Some(selected) => (entry.store(grid, read(ctx, selected)?), true),
            None => return Ok(None),
        },
        Lookup::Hit(cached) => (cached, false),
    };
    let cursor = |series| {
        let cached = Arc::clone(&cached);
        Box::new(CachedCursor { cached, series }) as Box<dyn SeriesCursor>
    };
    let cursors = (0..cached.labels.len()).map(cursor).collect();
    Selected::new(ctx, selector, cursors, is_first).map(Some)
}

/// Reads all series, on all threads.
fn read<'q>(ctx: &'q Context<'q>, selected: Selected<'q>) -> Result<CachedSamples, EvalError> {
    let labels = selected.labels();
    let samples = Arc::new(labels.iter().map(|_| OnceLock::new()).collect::<Vec<_>>());
    let filler = CacheFiller {
        ctx,
        into: Arc::clone(&samples),
    };
    let mut ahead = Ahead::new(ctx, selected, filler);
    let mut nothing = Column::new(&ctx.memory, 0)?;
    for _ in &labels {
        ahead.next(&mut nothing)?;
    }
    drop(ahead);
    let samples = Arc::into_inner(samples).unwrap_or_default();
    Ok(CachedSamples { labels, samples })
}

struct CacheFiller<'q> {
    ctx: &'q Context<'q>,
    into: Arc<Vec<OnceLock<(SampleColumns, Held)>>>,
}

impl<'q> Worker<'q> for CacheFiller<'q> {
    fn another(&self) -> Self {
        CacheFiller {
            ctx: self.ctx,
            into: Arc::clone(&self.into),
        }
    }

    fn compute(
        &mut self,
        series: usize,
        mut cursor: Box<dyn SeriesCursor>,
        _: &mut Column<'q>,
    ) -> Result<usize, EvalError> {
        let mut samples = SampleColumns::new();
        cursor.samples(&mut samples).map_err(EvalError::Source)?;
        let count = samples.len();
        let mut charge = self.ctx.memory.charge(bytes_of_numbers(&samples), count)?;
        for (_, histogram) in &samples.histograms {
            charge.grow(histogram.memory_bytes(), samples_of(histogram))?;
        }
        self.ctx.work(count)?;
        // `set` can't fail, because each series is computed only once.
        let _ = self.into[series].set((samples, charge.held(&self.ctx.memory)));
        Ok(count)
    }
}

/// A series whose samples were read already.
struct CachedCursor {
    cached: Arc<CachedSamples>,
    series: usize,
}

impl SeriesCursor for CachedCursor {
    fn labels(&self) -> &Labels {
        &self.cached.labels[self.series]
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        if let Some((samples, _)) = self.cached.samples[self.series].get() {
            out.timestamps.extend_from_slice(&samples.timestamps);
            out.values.extend_from_slice(&samples.values);
            out.histograms.extend_from_slice(&samples.histograms);
            out.lead.clone_from(&samples.lead);
            out.starts.extend_from_slice(&samples.starts);
        }
        Ok(())
    }
}
