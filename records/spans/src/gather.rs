//! Reads many traces together, in the order in which their spans are stored. A trace may be split over any number of
//! parts and row groups.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_attribute::Window;
use quorate_records::select::{Selection, keep_matching};
use quorate_records::{Result, Source, StoreError, Table, field};
use quorate_sorting::Order as _;
use quorate_span::{Filter, Span, TraceId};

use crate::fields::{PARENT_IDS, stored_filter};
use crate::reader::Reader;
use crate::rows::SpanDecoder;

/// How much of each trace [`Reader::traces`] reads. The fields are the arguments of [`Reader::trace_with`].
#[derive(Debug, Clone, Copy)]
pub struct TraceLimits<'a> {
    /// The maximum number of spans of a trace.
    pub max_spans: usize,
    /// The memory limit of one trace. It also limits the total memory of the traces that are only partly read.
    pub max_bytes: usize,
    /// If set, spans have only the attributes with these keys, and no events, links, trace state or status message.
    pub only: Option<&'a [&'a str]>,
}

/// Summaries of some traces, computed from the columns without decoding spans. The traces are in the order in which
/// they were requested. Copies of a span are counted separately.
pub struct Outlines {
    /// For each trace, the time from the first start to the last end of a span, or `None` if it has no span.
    pub times: Vec<Option<Window>>,
    /// For each trace, an upper bound on the number of children of any of its spans.
    pub max_children: Vec<u32>,
    /// The number of spans that match each filter. The counts of the first trace come first, one for each filter, then
    /// those of the second trace, and so on.
    pub counts: Vec<u32>,
}

/// The index of each trace among the requested ones, keyed by trace id.
type TraceIndexes = HashMap<u128, usize>;

/// The rows of the requested traces in one part or row group.
struct Pieces {
    table: Arc<Table>,
    /// The rows of each run, with the index of its trace.
    runs: Vec<(usize, Range<usize>)>,
    /// The visible rows of the runs.
    selection: Selection,
}

/// A trace that is only partly read.
#[derive(Default)]
struct Partial {
    spans: Vec<Span>,
    bytes: usize,
}

impl Reader {
    /// Returns the outlines of the traces in `ids`, which must be distinct. Spans that lie wholly outside of `around`
    /// may be missing.
    pub fn outlines(
        &self,
        ids: &[TraceId],
        around: Window,
        filters: &[Filter],
        counts_children: bool,
    ) -> Result<Outlines, StoreError> {
        let indexes: TraceIndexes = ids.iter().map(|id| id.0).zip(0..).collect();
        let filters = Vec::from_iter(filters.iter().map(stored_filter));
        let mut outlines = Outlines {
            times: vec![None; ids.len()],
            max_children: vec![0; ids.len()],
            counts: vec![0; ids.len() * filters.len()],
        };
        let bytes =
            indexes.allocation_size() + size_of_val(&outlines.times[..]) + size_of_val(&outlines.counts[..]);
        let sources = self.sources_of(ids, around)?;
        for (done, source) in sources.iter().enumerate() {
            StoreError::unless(&|| self.must_stop(bytes))?;
            self.scanner.read_ahead(&sources[done..])?;
            if let Some(pieces) = self.pieces(source, &indexes)? {
                outlines.add(&pieces, &filters, counts_children)?;
            }
        }
        Ok(outlines)
    }

    /// Visits each trace in `ids` that has spans, with its index in `ids` and what [`Reader::trace_with`] returns for
    /// it. The ids must be distinct. Spans that lie wholly outside of `around` may be missing.
    pub fn traces(
        &self,
        ids: &[TraceId],
        around: Window,
        limits: TraceLimits<'_>,
        visit: &mut impl FnMut(usize, &[Span], u64) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let indexes: TraceIndexes = ids.iter().map(|id| id.0).zip(0..).collect();
        let mut sources = Vec::new();
        let mut unread_runs = vec![0u32; ids.len()];
        let candidates = self.sources_of(ids, around)?;
        for (done, source) in candidates.iter().enumerate() {
            StoreError::unless(&|| self.must_stop(indexes.allocation_size()))?;
            self.scanner.read_ahead(&candidates[done..])?;
            if let Some(pieces) = self.pieces(source, &indexes)? {
                pieces.runs.iter().for_each(|(index, _)| unread_runs[*index] += 1);
                sources.push(source);
            }
        }
        let mut partials = HashMap::<usize, Partial>::new();
        let mut held_bytes = 0;
        // The traces that didn't fit into memory together with the others. They are read one by one afterwards.
        let mut deferred = BTreeSet::new();
        for source in sources {
            let Some(pieces) = self.pieces(source, &indexes)? else {
                continue;
            };
            let mut decoder = SpanDecoder::new(&pieces.table, limits.only, &pieces.selection)?;
            for (index, rows) in &pieces.runs {
                if deferred.contains(index) {
                    continue;
                }
                let mut trace = partials.remove(index).unwrap_or_default();
                held_bytes -= trace.bytes;
                for row in rows.clone().filter(|row| pieces.selection[*row]) {
                    trace.push(decoder.span(row)?);
                    if trace.spans.len() > limits.max_spans || held_bytes + trace.bytes > limits.max_bytes {
                        deferred.insert(*index);
                        break;
                    }
                }
                unread_runs[*index] -= 1;
                if deferred.contains(index) {
                    continue;
                }
                if unread_runs[*index] > 0 {
                    held_bytes += trace.bytes;
                    partials.insert(*index, trace);
                } else if !trace.spans.is_empty() {
                    visit(*index, &trace.finish(), 0)?;
                }
            }
            StoreError::unless(&|| self.must_stop(indexes.allocation_size() + held_bytes))?;
        }
        for index in deferred {
            let (spans, omitted) =
                self.trace_with(ids[index], limits.max_spans, limits.max_bytes, limits.only)?;
            visit(index, &spans, omitted)?;
        }
        Ok(())
    }

    fn sources_of(&self, ids: &[TraceId], around: Window) -> Result<Vec<Source>> {
        self.sources_of_runs(&Vec::from_iter(ids.iter().map(|id| id.0)), around)
    }

    /// Returns the rows of `source` that belong to the traces in `indexes`, or `None` if none of these rows is visible.
    fn pieces(&self, source: &Source, indexes: &TraceIndexes) -> Result<Option<Pieces>> {
        let table = self.scanner.table(source)?;
        let runs = table.runs()?.iter();
        let runs = Vec::from_iter(runs.filter_map(|run| Some((*indexes.get(&run.key)?, run.rows.clone()))));
        if runs.is_empty() {
            return Ok(None);
        }
        let mut selection = vec![false; table.rows];
        runs.iter()
            .for_each(|(_, rows)| selection[rows.clone()].fill(true));
        self.scanner.mask(source).keep_visible(&table, &mut selection)?;
        Ok(selection.contains(&true).then_some(Pieces {
            table,
            runs,
            selection,
        }))
    }
}

impl Outlines {
    fn add(&mut self, pieces: &Pieces, filters: &[field::Filter], counts_children: bool) -> Result<()> {
        let Pieces {
            table,
            runs,
            selection,
        } = pieces;
        let visible = |rows: &Range<usize>| rows.clone().filter(|row| selection[*row]);
        let starts = table.starts()?;
        let durations = table.durations()?;
        for (index, rows) in runs {
            let (mut start_ns, mut end_ns) =
                self.times[*index].map_or((u64::MAX, 0), |so_far| (so_far.start_ns, so_far.end_ns));
            for row in visible(rows) {
                start_ns = start_ns.min(starts[row]);
                end_ns = end_ns.max(starts[row].saturating_add(durations[row]));
            }
            self.times[*index] = (start_ns <= end_ns).then_some(Window { start_ns, end_ns });
        }
        for (number, filter) in filters.iter().enumerate() {
            let mut matching = selection.clone();
            keep_matching(table, filter, &mut matching)?;
            for (index, rows) in runs {
                let count = &mut self.counts[index * filters.len() + number];
                *count = count.saturating_add(matching[rows.clone()].iter().filter(|is| **is).count() as u32);
            }
        }
        if counts_children {
            let all = table.ids(PARENT_IDS)?;
            let mut parents = Vec::new();
            for (index, rows) in runs {
                parents.clear();
                parents.extend(visible(rows).map(|row| all[row]).filter(|id| *id != 0));
                parents.sort_unstable();
                let most = parents.chunk_by(|one, next| one == next).map(<[_]>::len).max();
                self.max_children[*index] =
                    self.max_children[*index].saturating_add(most.unwrap_or(0) as u32);
            }
        }
        Ok(())
    }
}

impl Partial {
    fn push(&mut self, span: Span) {
        let is_shared = self
            .spans
            .last()
            .is_some_and(|last| Arc::ptr_eq(&last.stream, &span.stream));
        self.bytes += span.memory_bytes() + if is_shared { 0 } else { span.stream.memory_bytes() };
        self.spans.push(span);
    }

    /// Returns the final copy of each span, ordered by start and id.
    fn finish(mut self) -> Vec<Span> {
        let key = |span: &Span| (span.start_ns, span.span_id, span.kind);
        self.spans
            .order_by_key(|span| (key(span), std::cmp::Reverse(span.duration_ns)));
        self.spans.dedup_by_key(|span| key(span));
        self.spans
    }
}
