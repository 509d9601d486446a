//! Narrows the suggested tags down by conditions that can be evaluated only on whole traces, such as conditions on the
//! root span.

use quorate_attribute::Window;
use quorate_records::StoreError;
use quorate_records_api::{MAX_SPANS_OF_TRACE, Selection};
use quorate_span::{Field, Filter};
use quorate_span_store::Reader;
use quorate_traceql::{TRACE_REACH_NS, TagTraces};

/// The maximum number of traces to read. It is low because a query editor is waiting for the suggestions. If a group
/// has more candidates, no trace is read, and the suggestions are not narrowed down.
pub(crate) const MAX_TAG_TRACES: usize = 100;

/// Restricts the `filter` of a selection to the traces that match its query. Returns it unchanged if the query has no
/// conditions on whole traces, or if there are more than `MAX_TAG_TRACES` candidates.
pub(crate) fn narrowed(
    reader: &Reader,
    selection: &Selection,
    filter: Filter,
    trace_bytes: usize,
) -> Result<Filter, StoreError> {
    let Some(Ok(Some(traces))) = selection.query.as_deref().map(TagTraces::new) else {
        return Ok(filter);
    };
    // Widen the window, because the span by which a trace is found, such as its root, may start outside of the window.
    let around = Window {
        start_ns: selection.window.start_ns.saturating_sub(TRACE_REACH_NS),
        end_ns: selection.window.end_ns.saturating_add(TRACE_REACH_NS),
    };
    let of_candidates = traces.filter();
    let candidates = reader.candidates(&of_candidates, around).take(MAX_TAG_TRACES + 1);
    let candidates = candidates.collect::<Result<Vec<_>, _>>()?;
    if candidates.len() > MAX_TAG_TRACES {
        return Ok(filter);
    }
    let mut matching = Vec::new();
    for (_, id) in candidates {
        let (spans, omitted) = reader.trace_with(id, MAX_SPANS_OF_TRACE, trace_bytes, None)?;
        if omitted > 0 || traces.matches(&spans) {
            matching.push(Filter::equal(Field::TraceId, id.to_string().as_str()));
        }
    }
    Ok(Filter::All(vec![filter, Filter::Any(matching)]))
}
