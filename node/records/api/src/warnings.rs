//! The warnings that say what a read of traces has left out.

use quorate_traceql::{MAX_RESULT_BYTES, SearchResult};

use crate::reply::{Listed, MAX_LISTED};
use crate::traces::Trace;

/// Returns a warning if a trace lacks spans, or may lack some.
pub fn trace_warning(trace: &Trace) -> Option<String> {
    let id = trace.spans.first()?.trace_id;
    let returned = trace.spans.len() as u64;
    let all = returned.saturating_add(trace.omitted);
    if trace.omitted > 0 {
        return Some(format!(
            "trace {id} is too large: only {returned} of its {all} spans are returned"
        ));
    }
    if trace.is_partial() {
        return Some(format!(
            "trace {id} may lack older spans: a parent is missing, and the archive can't be read"
        ));
    }
    trace.lacks_archive.then(|| {
        format!(
            "the archive was not searched for older spans of this trace; `quorate traces export {id}` does so"
        )
    })
}

/// Returns warnings about what a search has left out.
pub fn search_warnings(result: &SearchResult) -> Vec<String> {
    let truncation = (result.truncated_traces > 0).then(|| {
        let traces = result.truncated_traces;
        format!("{traces} of the traces were too large: only their first spans were evaluated, so matches may be missing")
    });
    gap_warning(result).into_iter().chain(truncation).collect()
}

/// Returns a warning if a search has covered its time range, but may have missed traces that match only by spans far
/// outside of that range.
pub fn reach_warning(result: &SearchResult) -> Option<String> {
    let reach_s = result.outside_reach_ns? / 1_000_000_000;
    Some(format!(
        "traces that match only by spans more than {reach_s} s outside of the time range may be missing; widen it or narrow the query"
    ))
}

/// Returns a warning if a search has not covered its time range.
fn gap_warning(result: &SearchResult) -> Option<String> {
    let time_ns = result.searched_back_to_ns?;
    let time = jiff::Timestamp::from_nanosecond(time_ns.into()).unwrap_or_default();
    // A result doesn't say which limit ended the search, but an empty result can't have reached the size limit.
    let why = if result.traces.is_empty() {
        "ran out of time".to_owned()
    } else {
        format!("reached its timeout or {} MiB of results", MAX_RESULT_BYTES >> 20)
    };
    let gap = match time_ns {
        u64::MAX => " before it covered any of its time range".to_owned(),
        _ => format!(", and spans that start before {time} were not searched"),
    };
    Some(format!(
        "the search {why}{gap}; narrow the query or the time range"
    ))
}

/// Returns a warning if a list may lack entries.
pub fn list_warning<T>(listed: &Listed<T>) -> Option<String> {
    let warning =
        || format!("the list may be incomplete: it reached {MAX_LISTED} entries, or the time ran out");
    listed.is_incomplete.then(warning)
}
