//! Aggregates the lines of one Raft group by series and slice of time.

use std::sync::Arc;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quorate_line::LineBatch;

use super::partial::{Cell, Partial, Sample, Summary};
use super::sampling::Sampling;
use super::times::Slices;
use crate::error::QueryError;
use crate::stages::{Runner, Stop};
use crate::syntax::tree::RangeOp;

/// The maximum number of entries in the cache of outcomes (`Aggregator::known`). This must be a power of two.
const MAX_KNOWN: usize = 4096;
/// The allocator's overhead for the labels of one series.
const ALLOCATION_BYTES: usize = 16;

/// The series number and the value that a line yields, or `None` if the line doesn't pass the stages.
type Outcome = Option<(u32, f64)>;

/// An earlier line of the batch, and its outcome.
#[derive(Clone, Copy)]
struct Known {
    line: usize,
    stream: u32,
    /// The number of the line's metadata pairs, and a hash of their codes. For a single pair, the hash is the code
    /// itself.
    metadata: (usize, u32),
    outcome: Outcome,
}

/// Aggregates the lines of one Raft group.
pub struct Aggregator {
    sampling: Arc<Sampling>,
    op: RangeOp,
    slices: Slices,
    max_bytes: usize,
    runner: Runner,
    labels: Vec<u8>,
    series: HashMap<Vec<u8>, u32>,
    label_bytes: usize,
    /// For each series, the slice and the index of its most recently used cell.
    recent: Vec<Option<(u64, u32)>>,
    cell_indexes: HashMap<(u32, u64), u32>,
    cells: Vec<Cell>,
    samples: Vec<Sample>,
    /// A cache of outcomes, indexed by a hash of a line's stream and metadata. It is empty if the query's outcomes also
    /// depend on other parts of a line.
    known: Vec<Option<Known>>,
}

#[inline]
fn hash(codes: &[u32]) -> u32 {
    match codes {
        [] => 0,
        [only] => *only,
        _ => codes
            .iter()
            .fold(0, |hash, code| hash.wrapping_mul(31).wrapping_add(*code)),
    }
}

impl Aggregator {
    pub(super) fn new(sampling: Arc<Sampling>, op: RangeOp, slices: Slices, max_bytes: usize) -> Aggregator {
        Aggregator {
            runner: Runner::new(sampling.wanted.clone()),
            sampling,
            op,
            slices,
            // Cap the memory so that the indexes of series and cells fit in 32 bits.
            max_bytes: max_bytes.min((u32::MAX as usize).saturating_mul(size_of::<Cell>())),
            labels: Vec::new(),
            series: HashMap::new(),
            label_bytes: 0,
            recent: Vec::new(),
            cell_indexes: HashMap::new(),
            cells: Vec::new(),
            samples: Vec::new(),
            known: Vec::new(),
        }
    }

    /// Sets the callback for cancellation. Once `stop` returns true, slow stages skip their lines, so the caller has to
    /// discard the result.
    #[must_use]
    pub fn stopping(mut self, stop: Stop) -> Self {
        self.runner.stop = Some(stop);
        self
    }

    /// Adds lines that are in the window and match the filter.
    pub fn add(&mut self, batch: &LineBatch) -> Result<(), QueryError> {
        self.known.clear();
        if self.sampling.depends_only_on_labels() {
            self.known
                .resize(batch.times_ns.len().next_power_of_two().min(MAX_KNOWN), None);
        }
        let op = self.op;
        let slices = self.slices;
        let counts_bytes = self.sampling.counts_bytes;
        let mut slice = 0;
        let mut positions = 0..0;
        // Lines are mostly sorted by stream and time. So if the query only counts lines, consecutive lines of the same
        // stream and slice can be added at once.
        let counts_runs =
            !self.known.is_empty() && !counts_bytes && op.is_additive() && batch.metadata_codes.is_empty();
        let mut lines = batch.times_ns.iter().zip(&batch.stream_codes).enumerate();
        while let Some((line, (time_ns, stream))) = lines.next() {
            let Some(position) = slices.position(*time_ns) else {
                continue;
            };
            if !positions.contains(&position) {
                (slice, positions) = slices.slice(position);
            }
            if !slices.is_in_a_range(slice) {
                continue;
            }
            let codes = batch.metadata_of(line);
            let metadata = (codes.len(), hash(codes));
            let at =
                stream.wrapping_mul(31).wrapping_add(metadata.1) as usize & self.known.len().wrapping_sub(1);
            let outcome = match self.known.get(at) {
                Some(Some(known))
                    if (known.stream, known.metadata) == (*stream, metadata)
                        && (codes.len() < 2 || batch.metadata_of(known.line) == codes) =>
                {
                    match known.outcome {
                        Some((series, _)) if counts_bytes => Some((series, batch.text(line).len() as f64)),
                        outcome => outcome,
                    }
                }
                _ => {
                    let outcome = self.outcome(batch, line)?;
                    if let Some(known) = self.known.get_mut(at) {
                        *known = Some(Known {
                            line,
                            stream: *stream,
                            metadata,
                            outcome,
                        });
                    }
                    outcome
                }
            };
            let Some((series, value)) = outcome else {
                continue;
            };
            match self.recent[series as usize] {
                Some((recent, cell_index)) if recent == slice => {
                    let mut summary = Summary::of(position, value);
                    if counts_runs && value == 1.0 {
                        let left_ns = positions.end.min(slices.length_ns) - position;
                        let is_alike = |(_, (later_ns, other)): &(_, (&u64, &u32))| {
                            *other == stream && later_ns.checked_sub(*time_ns).is_some_and(|ns| ns < left_ns)
                        };
                        let more = lines.clone().take_while(is_alike).count();
                        more.checked_sub(1).and_then(|last| lines.nth(last));
                        summary.count = 1 + more as u64;
                        summary.value = (1 + more) as f64;
                    }
                    self.cells[cell_index as usize].summary.add(summary, op);
                }
                _ => self.add_elsewhere(
                    slice,
                    Sample {
                        series,
                        position,
                        value,
                    },
                )?,
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn outcome(&mut self, batch: &LineBatch, line: usize) -> Result<Outcome, QueryError> {
        let Some(value) = self
            .sampling
            .sample(&mut self.runner, (batch, line), &mut self.labels)?
        else {
            return Ok(None);
        };
        if let Some(series) = self.series.get(&self.labels) {
            return Ok(Some((*series, value)));
        }
        let series = self.series.len() as u32;
        self.series.insert(self.labels.clone(), series);
        self.label_bytes += self.labels.len() + ALLOCATION_BYTES;
        self.recent.push(None);
        Ok(Some((series, value)))
    }

    /// Adds a value that doesn't belong to the most recently used cell of its series. This includes the first value of
    /// a series.
    #[inline(never)]
    fn add_elsewhere(&mut self, slice: u64, sample: Sample) -> Result<(), QueryError> {
        let series = sample.series;
        let summary = Summary::of(sample.position, sample.value);
        if matches!(self.op, RangeOp::Quantile | RangeOp::RateCounter) {
            self.samples.push(sample);
        } else {
            match self.cell_indexes.entry((series, slice)) {
                Entry::Occupied(cell_index) => {
                    self.cells[*cell_index.get() as usize]
                        .summary
                        .add(summary, self.op);
                    self.recent[series as usize] = Some((slice, *cell_index.get()));
                    return Ok(());
                }
                Entry::Vacant(cell_index) => {
                    self.recent[series as usize] = Some((slice, *cell_index.insert(self.cells.len() as u32)));
                    self.cells.push(Cell {
                        series,
                        slice,
                        summary,
                    });
                }
            }
        }
        if self.memory_bytes() > self.max_bytes {
            return Err(QueryError::out_of_memory(self.max_bytes as u64));
        }
        Ok(())
    }

    /// Estimates the memory that the aggregator holds, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let tables = self.series.allocation_size() + self.cell_indexes.allocation_size();
        let lists = size_of_val(&*self.recent) + size_of_val(&*self.cells) + size_of_val(&*self.samples);
        tables + lists + self.label_bytes
    }

    /// Returns the group's partial result.
    pub fn finish(self) -> Partial {
        let mut series = vec![Vec::new(); self.series.len()];
        for (labels, number) in self.series {
            series[number as usize] = labels;
        }
        Partial {
            series,
            cells: self.cells,
            samples: self.samples,
        }
    }
}
