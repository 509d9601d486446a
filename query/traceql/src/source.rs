//! What queries need from a store of spans.

use std::collections::HashMap;

use quorate_attribute::{Column, Window};
use quorate_span::{Field, Filter, Span, SpanId, TraceId};

use crate::evaluate::Trace;
use crate::limits::{MAX_TRACES_AT_ONCE, TRACE_REACH_NS};
use crate::property::Property;
use crate::summary::TraceSummary;

/// Some spans of a [scan](Source::scan), as columns of equal length. A batch is not empty.
pub struct Batch<'a, E> {
    /// The start of each span.
    pub starts_ns: &'a [u64],
    /// The duration of each span.
    pub durations_ns: &'a [u64],
    /// A column for each field that was asked for.
    pub columns: Vec<Column>,
    /// Reads the ids of the span in a row.
    pub ids: &'a dyn Fn(usize) -> Result<(TraceId, SpanId), E>,
}

/// A callback for each batch of a scan. Returning an error ends the scan.
pub type VisitBatch<'a, E> = dyn FnMut(&Batch<'_, E>) -> Result<(), E> + 'a;

/// A callback for each trace. It gets the trace's index among the requested traces, and what [`Source::trace`] returns
/// for that trace. Returning an error ends the read.
pub type VisitTrace<'a, E> = dyn FnMut(usize, &[Span], u64) -> Result<(), E> + 'a;

/// A summary of a trace that is computed from the columns, without building its spans. Its counts may include several
/// copies of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outline<'a> {
    /// The time from the earliest start of a span to the latest end of a span.
    pub times: Window,
    /// An upper bound of the number of children of any span.
    pub max_children: u32,
    /// How many spans match each of the filters that were asked for.
    pub counts: &'a [u32],
}

/// The spans that a query reads. If a span was stored several times, a source returns only its final copy.
///
/// The default implementations read one trace at a time, and define what the methods must return. A store overrides
/// them with reads of its columns.
pub trait Source {
    /// Why a read fails.
    type Error;

    /// Yields each trace that has a matching span in the window, once, with the start of its newest matching span. The
    /// order is by descending (start, id). Unlike in the other methods, the matching span may be an early copy instead
    /// of the final one.
    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a>;

    /// Returns the spans of a trace, sorted by start and id, and how many were omitted. The source limits them to about
    /// 100,000.
    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error>;

    /// Whether the error is a timeout.
    fn is_timeout(&self, error: &Self::Error) -> bool;

    /// Visits each span that starts in the window and matches, once and in no order.
    fn scan(
        &self,
        filter: &Filter,
        window: Window,
        fields: &[Field],
        visit: &mut VisitBatch<'_, Self::Error>,
    ) -> Result<(), Self::Error> {
        for candidate in self.candidates(filter, window) {
            let mut spans = self.trace(candidate?.1)?.0;
            let summary = TraceSummary::default();
            spans.retain(|span| window.contains(span.start_ns) && filter.matches(span));
            if spans.is_empty() {
                continue;
            }
            let trace = Trace::new(&spans, &summary);
            let codes = Vec::from_iter(0..spans.len() as u32);
            let values_of = |field: &Field| {
                let property = Property::Stored(vec![field.clone()]);
                Vec::from_iter((0..spans.len()).map(|at| trace.property(&property, at)))
            };
            let values = Vec::from_iter(fields.iter().map(values_of));
            let codes = &codes[..];
            visit(&Batch {
                starts_ns: &Vec::from_iter(spans.iter().map(|span| span.start_ns)),
                durations_ns: &Vec::from_iter(spans.iter().map(|span| span.duration_ns)),
                columns: values
                    .into_iter()
                    .map(|values| Column {
                        values,
                        codes: codes.to_vec(),
                    })
                    .collect(),
                ids: &|row| Ok((spans[row].trace_id, spans[row].span_id)),
            })?;
        }
        Ok(())
    }

    /// Visits each of the given traces that has spans, in any order. The `ids` must be distinct.
    ///
    /// Spans that lie wholly outside of `around` may be missing. If `only` is set, the source may omit the attributes
    /// of spans and resources whose keys it doesn't list, as well as the scope, events, links, trace state and status
    /// message.
    fn traces(
        &self,
        ids: &[TraceId],
        _around: Window,
        _only: Option<&[&str]>,
        visit: &mut VisitTrace<'_, Self::Error>,
    ) -> Result<(), Self::Error> {
        for (index, id) in ids.iter().enumerate() {
            let (spans, omitted) = self.trace(*id)?;
            if !spans.is_empty() {
                visit(index, &spans, omitted)?;
            }
        }
        Ok(())
    }

    /// Like [`Source::traces`], but it builds no spans. Unless `counts_children` is set, [`Outline::max_children`] has no meaning.
    fn outlines(
        &self,
        ids: &[TraceId],
        around: Window,
        filters: &[Filter],
        _counts_children: bool,
        visit: &mut dyn FnMut(usize, Outline<'_>),
    ) -> Result<(), Self::Error> {
        self.traces(ids, around, None, &mut |index, spans, _| {
            let mut children: HashMap<SpanId, u32> = HashMap::new();
            for parent in spans.iter().filter_map(|span| span.parent_id) {
                *children.entry(parent).or_default() += 1;
            }
            let count = |filter: &Filter| spans.iter().filter(|span| filter.matches(span)).count() as u32;
            let outline = Outline {
                times: Window {
                    start_ns: spans[0].start_ns,
                    end_ns: spans.iter().map(Span::end_ns).fold(0, u64::max),
                },
                max_children: children.into_values().fold(0, u32::max),
                counts: &Vec::from_iter(filters.iter().map(count)),
            };
            visit(index, outline);
            Ok(())
        })
    }

    /// Like [`Source::traces`], visits each trace that has a matching span in the window, once. A visit gets at least
    /// the trace's spans within [`TRACE_REACH_NS`] of those matching spans, and the number of omitted spans.
    fn each_trace(
        &self,
        filter: &Filter,
        window: Window,
        only: Option<&[&str]>,
        visit: &mut impl FnMut(&[Span], u64) -> Result<(), Self::Error>,
    ) -> Result<(), Self::Error> {
        let mut candidates = self.candidates(filter, window);
        loop {
            let chunk = candidates.by_ref().take(MAX_TRACES_AT_ONCE);
            let (times_ns, ids): (Vec<u64>, Vec<TraceId>) = chunk.collect::<Result<_, _>>()?;
            let Some(newest_ns) = times_ns.first() else {
                return Ok(());
            };
            let around = within_reach(window.start_ns, *newest_ns);
            self.traces(&ids, around, only, &mut |_, spans, omitted| visit(spans, omitted))?;
        }
    }
}

/// Returns the window in which to look for the remaining spans of some traces, given that the traces were found by
/// spans that start between `oldest_ns` and `newest_ns`.
pub(crate) fn within_reach(oldest_ns: u64, newest_ns: u64) -> Window {
    Window {
        start_ns: oldest_ns.saturating_sub(TRACE_REACH_NS),
        end_ns: newest_ns.saturating_add(TRACE_REACH_NS),
    }
}
