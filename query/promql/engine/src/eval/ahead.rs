//! Computes the columns of selected series on several threads.
//!
//! Series don't depend on one another until they are aggregated or joined. Aggregations and joins take them in a fixed
//! order, whichever thread computed them, so an answer is the same with any number of threads.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use super::column::Column;
use super::context::Context;
use super::memory::Charge;
use super::selected::Selected;
use super::vector::Columns;
use crate::source::SeriesCursor;
use crate::threads::each_on_a_thread;
use crate::value::EvalError;

/// How much work a thread gets at a time, in samples read and steps computed. This much work takes a few milliseconds,
/// whereas starting a thread takes tens of microseconds.
const WORK_PER_THREAD: usize = 200_000;
/// The minimum amount of remaining work for which additional threads are started.
const WORK_FOR_THREADS: usize = 50_000;
/// The minimum work per series for which additional threads are used. For a cheaper series, the handover to another
/// thread costs more than the computation.
const WORK_OF_SERIES: usize = 64;
/// The work is divided into this many parts for each thread, so that no thread waits long for another.
const PARTS_PER_THREAD: usize = 4;

/// Computes the columns of series. Each column depends only on the cursor of its series.
pub(super) trait Worker<'q>: Send + Sized {
    /// Overwrites `out` with the column of the series with this number. Returns how many samples were read.
    fn compute(
        &mut self,
        series: usize,
        cursor: Box<dyn SeriesCursor>,
        out: &mut Column<'q>,
    ) -> Result<usize, EvalError>;

    /// A copy of this worker for another thread.
    fn another(&self) -> Self;
}

/// Yields the columns of the selected series in order. Some columns are computed in advance, on other threads.
pub(super) struct Ahead<'q, W> {
    ctx: &'q Context<'q>,
    cursors: std::vec::IntoIter<Box<dyn SeriesCursor>>,
    /// The number of the next series to compute.
    series: usize,
    /// One worker for each thread.
    workers: Vec<W>,
    /// The work that the last computed series took, in samples read plus steps computed.
    work: usize,
    /// The computed columns in reverse order, so that the next one is last.
    ready: Vec<Column<'q>>,
    /// Consumed columns, which are kept for reuse.
    spare: Vec<Column<'q>>,
    _charge: Charge<'q>,
}

/// Consecutive series that one thread computes.
struct SeriesBatch<'q> {
    series: usize,
    cursors: Vec<Box<dyn SeriesCursor>>,
    columns: Vec<Column<'q>>,
    result: Result<(), EvalError>,
}

impl<'q> SeriesBatch<'q> {
    fn compute(&mut self, worker: &mut impl Worker<'q>) {
        let series = (self.series..).zip(self.cursors.drain(..));
        for ((number, cursor), column) in series.zip(&mut self.columns) {
            if let Err(error) = worker.compute(number, cursor, column) {
                self.result = Err(error);
                return;
            }
        }
    }
}

impl<'q, W: Worker<'q>> Ahead<'q, W> {
    /// Creates a stream of the columns that `worker` computes from the selected series.
    pub(super) fn new(ctx: &'q Context<'q>, selected: Selected<'q>, worker: W) -> Ahead<'q, W> {
        let (cursors, charge) = selected.into_cursors();
        let mut workers = vec![worker];
        // Create the workers of all threads now. That is cheap, because a worker takes little memory until it is used.
        while workers.len() < ctx.options.threads.min(cursors.len()) {
            workers.push(workers[0].another());
        }
        Ahead {
            ctx,
            cursors,
            series: 0,
            workers,
            work: 0,
            ready: Vec::new(),
            spare: Vec::new(),
            _charge: charge,
        }
    }

    /// Computes the columns of the next several series on all threads, and puts them into `ready`. Does nothing if
    /// there is too little work or too little memory for that.
    fn compute_ahead(&mut self, steps: usize) -> Result<(), EvalError> {
        let threads = self.workers.len();
        let left = self.cursors.len();
        if threads < 2 || self.work < WORK_OF_SERIES || self.work.saturating_mul(left) < WORK_FOR_THREADS {
            return Ok(());
        }
        let affordable = self.ctx.memory.affordable_columns(steps);
        let mut count = (threads * WORK_PER_THREAD / self.work).max(threads).min(left);
        count = count.min(affordable);
        if count < threads {
            return Ok(());
        }
        let of_part = count.div_ceil(threads * PARTS_PER_THREAD);
        let mut parts = Vec::with_capacity(threads * PARTS_PER_THREAD);
        while count > 0 {
            let cursors: Vec<_> = self.cursors.by_ref().take(of_part.min(count)).collect();
            let mut columns = Vec::with_capacity(cursors.len());
            for _ in 0..cursors.len() {
                columns.push(match self.spare.pop() {
                    Some(column) => column,
                    None => Column::new(&self.ctx.memory, steps)?,
                });
            }
            let series = self.series;
            self.series += cursors.len();
            count -= cursors.len();
            parts.push(Mutex::new(SeriesBatch {
                series,
                cursors,
                columns,
                result: Ok(()),
            }));
        }
        share(&mut self.workers, &parts);
        for part in parts {
            let part = part.into_inner().unwrap_or_else(PoisonError::into_inner);
            // Return the error of the first series that fails, as a single thread would.
            part.result?;
            self.ready.extend(part.columns);
        }
        self.ready.reverse();
        Ok(())
    }
}

/// Computes all parts, each worker on a thread of its own.
fn share<'q, W: Worker<'q>>(workers: &mut [W], parts: &[Mutex<SeriesBatch<'q>>]) {
    let next = AtomicUsize::new(0);
    each_on_a_thread(workers, |worker| {
        while let Some(part) = parts.get(next.fetch_add(1, Relaxed)) {
            part.lock()
                .unwrap_or_else(PoisonError::into_inner)
                .compute(worker);
        }
    });
}

impl<'q, W: Worker<'q>> Columns<'q> for Ahead<'q, W> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        if self.ready.is_empty() {
            self.compute_ahead(out.len())?;
        }
        if let Some(mut column) = self.ready.pop() {
            std::mem::swap(out, &mut column);
            self.spare.push(column);
            return Ok(());
        }
        let Some(cursor) = self.cursors.next() else {
            out.clear();
            return Ok(());
        };
        let samples = self.workers[0].compute(self.series, cursor, out)?;
        self.series += 1;
        self.work = samples + out.len();
        Ok(())
    }
}
