//! Reads and finds the traces of one tenant.

use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Deref;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use quorate_attribute::{Stream, Window};
use quorate_records::select::selected;
use quorate_records::{ByTime, Found, Result, Source, StoreError};
use quorate_span::{Filter, Kind, Span, SpanId, Status, TraceId};

use crate::fields::{SPAN_IDS, property, stored_filter};
use crate::rows::SpanDecoder;
use crate::sources::{FarSpans, each_source_of_trace, needs_archive, rows_of_trace};

/// The maximum number of failed spans that [`Reader::trace`] adds to a result that has reached its limits.
pub const MAX_FURTHER_FAILED_SPANS: usize = 1_000;
/// The maximum memory of the failed spans that are added to a result that has reached its limits.
const MAX_FURTHER_FAILED_BYTES: usize = 16 << 20;

/// The spans of one tenant, as they were when the reader was made.
pub struct Reader(pub(crate) quorate_records::Reader);

impl Deref for Reader {
    type Target = quorate_records::Reader;

    fn deref(&self) -> &quorate_records::Reader {
        &self.0
    }
}

/// The start, id and kind of a span. Spans that agree in these are copies.
type SpanKey = (u64, u64, Option<u8>);

/// Collects the longest prefix of a trace that fits the limits, in whatever order its spans are offered.
struct FirstSpans {
    max_spans: usize,
    max_bytes: usize,
    /// The spans so far, each with the number of its copies.
    spans: BTreeMap<SpanKey, (Span, u64)>,
    /// The number of spans that share each stream. The memory of a stream is counted only once.
    streams: HashMap<*const Stream, usize>,
    bytes: usize,
    /// The first span that is known not to fit.
    end: Option<SpanKey>,
    /// The spans up to this one were on earlier pages.
    after: Option<SpanKey>,
}

impl FirstSpans {
    fn new(max_spans: usize, max_bytes: usize) -> FirstSpans {
        FirstSpans {
            max_spans,
            max_bytes,
            spans: BTreeMap::new(),
            streams: HashMap::new(),
            bytes: 0,
            end: None,
            after: None,
        }
    }

    fn offer(&mut self, key: SpanKey, duration_ns: u64, decode: impl FnOnce() -> Result<Span>) -> Result<()> {
        let mut copies = 1;
        if let Some((known, earlier)) = self.spans.get_mut(&key) {
            *earlier += 1;
            if duration_ns <= known.duration_ns {
                return Ok(());
            }
            copies = *earlier;
            self.remove(key);
        }
        if self.after < Some(key) && self.end.is_none_or(|end| key < end) {
            let span = decode()?;
            let uses = self.streams.entry(Arc::as_ptr(&span.stream)).or_default();
            self.bytes += span.memory_bytes() + if *uses == 0 { span.stream.memory_bytes() } else { 0 };
            *uses += 1;
            self.spans.insert(key, (span, copies));
        }
        while (self.spans.len() > self.max_spans || self.bytes > self.max_bytes && self.spans.len() > 1)
            && let Some(&key) = self.spans.keys().next_back()
        {
            self.remove(key);
            self.end = Some(key);
        }
        Ok(())
    }

    fn remove(&mut self, key: SpanKey) {
        let Some((span, _)) = self.spans.remove(&key) else {
            return;
        };
        self.bytes -= span.memory_bytes();
        let stream = Arc::as_ptr(&span.stream);
        match self.streams.get_mut(&stream) {
            Some(uses) if *uses > 1 => *uses -= 1,
            _ => {
                self.streams.remove(&stream);
                self.bytes -= span.stream.memory_bytes();
            }
        }
    }
}

impl Reader {
    /// Wraps `reader`, which must belong to a store of [`SPANS`](crate::SPANS).
    pub fn new(reader: quorate_records::Reader) -> Reader {
        Reader(reader)
    }

    /// Returns the spans of a trace, ordered by start and id, and how many were omitted. If several spans have the same
    /// id, kind and start, only the final copy is returned: the longest one, or on a tie the one that arrived first.
    ///
    /// If the trace exceeds `max_spans`, or `max_bytes` of memory including streams, the result has its first spans and
    /// up to [`MAX_FURTHER_FAILED_SPANS`] further failed ones. The very first span is returned even if it exceeds
    /// `max_bytes`. Each copy of an omitted span counts as omitted, because recognizing copies would take unbounded
    /// memory.
    ///
    /// The archive is searched if no span is local, if the archive has spans within an hour of the local ones, or if
    /// the parent of a local span is missing. In the last case, it is searched only if the reader may read the archive.
    /// The reader [reports](quorate_records::Reader::has_skipped_archive) whether the tenant has archived spans that
    /// were not searched.
    pub fn trace(
        &self,
        id: TraceId,
        max_spans: usize,
        max_bytes: usize,
    ) -> Result<(Vec<Span>, u64), StoreError> {
        self.read_trace(id, max_spans, max_bytes, None, FarSpans::Wanted)
    }

    /// Like [`Reader::trace`], but for a search, so a missing parent is not looked up in the archive. If `only` is set,
    /// spans have only the attributes with those keys, and no events, links, trace state or status message, as in
    /// [`Spans::visit_arrivals`](crate::Spans::visit_arrivals).
    pub fn trace_with(
        &self,
        id: TraceId,
        max_spans: usize,
        max_bytes: usize,
        only: Option<&[&str]>,
    ) -> Result<(Vec<Span>, u64), StoreError> {
        self.read_trace(id, max_spans, max_bytes, only, FarSpans::Ignored)
    }

    /// Prefetches in one batch what [`Reader::trace_with`] will read from the archive for these traces.
    pub fn prefetch_traces(&self, ids: &[TraceId]) -> Result<(), StoreError> {
        if !self.archive_may_touch(Window::ALL) {
            return Ok(());
        }
        let mut keys = Vec::new();
        for id in ids {
            if needs_archive(self, *id, &self.local_sources_of_run(id.0)?, FarSpans::Ignored)? {
                keys.push(id.0);
            }
        }
        self.scanner
            .read_ahead(&self.archived_sources_of_runs(&keys, Window::ALL)?)
    }

    fn read_trace(
        &self,
        id: TraceId,
        max_spans: usize,
        max_bytes: usize,
        only: Option<&[&str]>,
        far: FarSpans,
    ) -> Result<(Vec<Span>, u64), StoreError> {
        let mut first = FirstSpans::new(max_spans, max_bytes);
        let mut failed = FirstSpans::new(
            max_spans.saturating_add(MAX_FURTHER_FAILED_SPANS),
            max_bytes.saturating_add(MAX_FURTHER_FAILED_BYTES),
        );
        let mut stored = 0;
        each_source_of_trace(self, id, far, |source| {
            stored += self.offer_spans(source, id, only, &mut first, &mut failed)?;
            StoreError::unless(&|| self.must_stop(first.bytes + failed.bytes))
        })?;
        let further = first
            .end
            .map(|end| failed.spans.split_off(&end))
            .unwrap_or_default();
        let further = further.into_values().take(MAX_FURTHER_FAILED_SPANS);
        let (spans, copies): (Vec<Span>, Vec<u64>) = first.spans.into_values().chain(further).unzip();
        Ok((spans, stored - copies.iter().sum::<u64>()))
    }

    /// Like [`Reader::trace`], but returns one page of the trace, and whether more spans follow. `after` is the start,
    /// id and kind of the last span of the previous page. No further failed spans are added, and the archive is always
    /// searched.
    pub fn trace_page(
        &self,
        id: TraceId,
        after: Option<(u64, SpanId, Kind)>,
        max_spans: usize,
        max_bytes: usize,
    ) -> Result<(Vec<Span>, bool), StoreError> {
        let mut page = FirstSpans::new(max_spans, max_bytes);
        let mut failed = FirstSpans::new(0, 0);
        page.after = after.map(|(start_ns, id, kind)| (start_ns, id.0, Some(kind as u8)));
        each_source_of_trace(self, id, FarSpans::Required, |source| {
            self.offer_spans(source, id, None, &mut page, &mut failed)?;
            StoreError::unless(&|| self.must_stop(page.bytes))
        })?;
        let spans = page.spans.into_values().map(|(span, _)| span);
        Ok((spans.collect(), page.end.is_some()))
    }

    /// Offers a source's spans of the trace to `first`, and the failed ones also to `failed`. Returns the number of
    /// spans.
    fn offer_spans(
        &self,
        source: &Source,
        id: TraceId,
        only: Option<&[&str]>,
        first: &mut FirstSpans,
        failed: &mut FirstSpans,
    ) -> Result<u64> {
        let table = self.scanner.table(source)?;
        let selection = rows_of_trace(self, source, &table, id)?;
        if !selection.contains(&true) {
            return Ok(0);
        }
        let starts = table.starts()?;
        let durations = table.durations()?;
        let ids = table.ids(SPAN_IDS)?;
        let kinds = table.property(property::KIND)?;
        let statuses = table.property(property::STATUS)?;
        // Create the decoder lazily, because most row groups of a huge trace have no span that is needed.
        let mut decoder = None;
        let mut decode = |row| match &mut decoder {
            Some(decoder) => SpanDecoder::span(decoder, row),
            None => decoder
                .insert(SpanDecoder::new(&table, only, &selection)?)
                .span(row),
        };
        for row in selected(&selection) {
            let key = (starts[row], ids[row], kinds.of_row(row).first().copied());
            first.offer(key, durations[row], || decode(row))?;
            if statuses.of_row(row).first() == Some(&(Status::Error as u8)) {
                failed.offer(key, durations[row], || decode(row))?;
            }
        }
        Ok(selected(&selection).count() as u64)
    }

    /// Returns each trace that has a matching span in the window, together with the start of its latest such span. Each
    /// trace appears once, by descending start and id.
    ///
    /// Row groups are read only as the iterator advances. The iterator ends after an error.
    pub fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> impl Iterator<Item = Result<(u64, TraceId), StoreError>> + 'a {
        let mut candidates = Some(Candidates {
            walk: self.newest_first(stored_filter(filter), window),
            found: BinaryHeap::new(),
            returned: HashSet::new(),
        });
        std::iter::from_fn(move || {
            let next = candidates.as_mut()?.next(&|bytes| self.must_stop(bytes));
            if next.is_err() {
                candidates = None;
            }
            next.transpose()
        })
    }
}

struct Candidates<'a> {
    walk: ByTime<'a>,
    found: BinaryHeap<(u64, TraceId)>,
    returned: HashSet<TraceId>,
}

impl Candidates<'_> {
    fn next(&mut self, stop: &dyn Fn(usize) -> bool) -> Result<Option<(u64, TraceId)>> {
        loop {
            let unread_ns = self.walk.next_ns();
            if let Some(&(start_ns, id)) = self.found.peek()
                && unread_ns.is_none_or(|unread_ns| unread_ns < start_ns)
            {
                self.found.pop();
                if self.returned.insert(id) {
                    return Ok(Some((start_ns, id)));
                }
                continue;
            }
            if unread_ns.is_none() {
                return Ok(None);
            }
            let bytes = (self.found.len() + self.returned.len()) * size_of::<(u64, TraceId)>();
            StoreError::unless(&|| stop(bytes))?;
            if let Some(Found { table, selection, .. }) = self.walk.step()? {
                let starts = table.starts()?;
                for run in table.runs()? {
                    let latest_ns = run
                        .rows
                        .clone()
                        .filter(|row| selection[*row])
                        .map(|row| starts[row])
                        .max();
                    self.found
                        .extend(latest_ns.map(|start_ns| (start_ns, TraceId(run.key))));
                }
            }
        }
    }
}
