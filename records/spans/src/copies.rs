//! Finds the copies of spans that a scan has to skip, because another copy of the same span supersedes them.
//!
//! Copies have the same trace and start. So a scan in order of start time only has to track the traces in the
//! *sources*, which are parts and row groups, near its position. It compares spans only in the few traces that occur in
//! several of these sources.

use std::collections::BTreeMap;
use std::ops::Range;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use quorate_records::{Bounds, Reader, Result, Source, StoreError, Table};
use quorate_sorting::Order as _;

use crate::fields::{SPAN_IDS, property};

/// The threshold for a cleanup. When this many traces and spans are tracked, those that lie before the scan's current
/// position are forgotten. The threshold for the next cleanup is twice the number that remain, but at least this
/// number.
const MIN_FORGOTTEN: usize = 4_096;

/// The trace, start, id and kind of a span.
type Key = (u128, u64, u64, Option<u8>);

/// The location and the duration of a copy.
#[derive(Clone, Copy)]
struct Row {
    duration_ns: u64,
    source: u32,
    row: u32,
}

pub(crate) struct Copies<'a> {
    reader: &'a Reader,
    /// The parts and row groups of the scan, oldest first.
    sources: &'a [Source],
    /// The indexes of the sources that are still to be read, sorted in descending order of their earliest start time.
    unread: Vec<usize>,
    /// Two values for each trace: the latest start time in the sources that contain the trace, and the source and run
    /// that hold all of its spans. The second value is `None` once the trace's spans have been added to `finals`.
    traces: HashMap<u128, (u64, Option<(u32, u32)>)>,
    finals: HashMap<Key, Row>,
    /// The rows that are superseded by another copy, keyed by the index of their source.
    superseded: HashMap<u32, Vec<u32>>,
    superseded_rows: usize,
    forget_at: usize,
}

impl<'a> Copies<'a> {
    pub(crate) fn new(reader: &'a Reader, sources: &'a [Source]) -> Copies<'a> {
        let mut unread: Vec<usize> = (0..sources.len()).collect();
        unread.order_by_key(|index| std::cmp::Reverse(sources[*index].extent().start_ns.min));
        Copies {
            reader,
            sources,
            unread,
            traces: HashMap::new(),
            finals: HashMap::new(),
            superseded: HashMap::new(),
            superseded_rows: 0,
            forget_at: MIN_FORGOTTEN,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let maps = self.traces.allocation_size() + self.finals.allocation_size();
        maps + size_of_val(self.sources) + self.superseded_rows * size_of::<u32>()
    }

    /// Deselects the rows of the source at index `index` that are not final copies. Must be called for the sources in
    /// ascending order of their earliest start time.
    pub(crate) fn keep_final(&mut self, index: usize, selection: &mut [bool]) -> Result<()> {
        let starts = self.sources[index].extent().start_ns;
        if self.traces.len() + self.finals.len() >= self.forget_at {
            self.traces.retain(|_, (last_ns, _)| *last_ns >= starts.min);
            self.finals.retain(|key, _| key.1 >= starts.min);
            self.forget_at = MIN_FORGOTTEN.max(2 * (self.traces.len() + self.finals.len()));
        }
        self.read_through(starts)?;
        for row in self.superseded.remove(&(index as u32)).unwrap_or_default() {
            selection[row as usize] = false;
            self.superseded_rows -= 1;
        }
        Ok(())
    }

    /// Reads the unread sources whose range of starts overlaps `starts`.
    fn read_through(&mut self, starts: Bounds<u64>) -> Result<()> {
        let sources = self.sources;
        let scanner = &self.reader.scanner;
        let bounds = |index: usize| sources[index].extent().start_ns;
        // The runs of earlier sources whose traces turn out to occur in another source too, keyed by source.
        let mut shared: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
        while let Some(index) = self.unread.pop_if(|index| bounds(*index).min <= starts.max) {
            if bounds(index).max < starts.min {
                continue;
            }
            StoreError::unless(&|| self.reader.must_stop(self.memory_bytes()))?;
            let unread = self.unread.iter().rev();
            scanner.read_ahead([&index].into_iter().chain(unread).map(|index| &sources[*index]))?;
            let table = scanner.table(&sources[index])?;
            let mut own = Vec::new();
            for (number, run) in table.runs()?.iter().enumerate() {
                // A run is plain if it is in a row group and has no copies within itself. Its spans are compared only
                // if the trace turns up in another source. The runs of a part are always compared, because its rows are
                // not sorted, and most of its traces continue in other parts.
                let is_plain =
                    matches!(sources[index], Source::RowGroup(..)) && !has_copies(&table, &run.rows)?;
                let only = is_plain.then_some((index as u32, number as u32));
                match self.traces.entry(run.key) {
                    Entry::Vacant(entry) => {
                        entry.insert((bounds(index).max, only));
                        own.extend(only.is_none().then_some(number));
                    }
                    Entry::Occupied(entry) => {
                        let (last_ns, earlier) = entry.into_mut();
                        *last_ns = bounds(index).max.max(*last_ns);
                        if let Some((source, run)) = earlier.take() {
                            shared.entry(source).or_default().push(run as usize);
                        }
                        own.push(number);
                    }
                }
            }
            self.compare(index, &table, &own)?;
        }
        for (index, runs) in shared {
            StoreError::unless(&|| self.reader.must_stop(self.memory_bytes()))?;
            self.compare(index as usize, &*scanner.table(&sources[index as usize])?, &runs)?;
        }
        Ok(())
    }

    /// Compares the visible rows of some runs with the copies in `finals`. Of two copies, the final one is kept there,
    /// and the other is recorded as superseded.
    fn compare(&mut self, index: usize, table: &Table, runs: &[usize]) -> Result<()> {
        if runs.is_empty() {
            return Ok(());
        }
        let mut visible = vec![true; table.rows];
        let all = table.runs()?;
        let mask = self.reader.scanner.mask(&self.sources[index]);
        mask.keep_visible(table, &mut visible)?;
        let starts = table.starts()?;
        let durations = table.durations()?;
        let ids = table.ids(SPAN_IDS)?;
        let kinds = table.property(property::KIND)?;
        for run in runs.iter().map(|run| &all[*run]) {
            for row in run.rows.clone().filter(|row| visible[*row]) {
                let key = (run.key, starts[row], ids[row], kinds.of_row(row).first().copied());
                let mut copy = Row {
                    duration_ns: durations[row],
                    source: index as u32,
                    row: row as u32,
                };
                let Err(mut known) = self.finals.try_insert(key, copy) else {
                    continue;
                };
                let best = known.entry.get_mut();
                if (copy.duration_ns, best.source, best.row) > (best.duration_ns, copy.source, copy.row) {
                    std::mem::swap(best, &mut copy);
                }
                self.superseded.entry(copy.source).or_default().push(copy.row);
                self.superseded_rows += 1;
            }
        }
        Ok(())
    }
}

/// Returns whether a run may have two rows with the same start and id. The run must be sorted by start.
fn has_copies(table: &Table, rows: &Range<usize>) -> Result<bool> {
    /// The maximum number of rows with the same start that are compared pairwise. If there are more, the run is assumed
    /// to have copies, and `Copies::compare` finds out whether it does.
    const MAX_COMPARED: usize = 32;
    let mut first = rows.start;
    for same in table.starts()?[rows.clone()].chunk_by(|one, next| one == next) {
        if same.len() > 1 {
            let ids = &table.ids(SPAN_IDS)?[first..first + same.len()];
            if ids.len() > MAX_COMPARED || (1..ids.len()).any(|at| ids[..at].contains(&ids[at])) {
                return Ok(true);
            }
        }
        first += same.len();
    }
    Ok(false)
}
