//! What every frontend checks and records when a client deletes spans or lines.

use quorate_api::ApiError;
use quorate_attribute::Window;
use quorate_proto::ErrorCode;
use quorate_records_api::Deletion;

/// The maximum number of traces that one deletion may name.
const MAX_DELETED_TRACES: usize = 1_000;
/// The maximum number of trace ids that an audit record lists. A query in an audit record is truncated to
/// `MAX_RECORDED_CHARS` characters.
const MAX_RECORDED_IDS: usize = 10;
const MAX_RECORDED_CHARS: usize = 1_000;

fn refuse(message: String) -> Result<String, ApiError> {
    Err(ApiError::new(ErrorCode::BadData, message))
}

/// Checks a deletion of spans, and describes it for the audit log.
pub(crate) fn spans_in_words(deletion: &Deletion, tenant: &str) -> Result<String, ApiError> {
    match deletion {
        Deletion::Traces(ids) if ids.is_empty() => refuse("expected a trace id or a query".to_owned()),
        Deletion::Traces(ids) if ids.len() > MAX_DELETED_TRACES => refuse(format!(
            "a deletion may name {MAX_DELETED_TRACES} traces, and this one names {}; split it",
            ids.len()
        )),
        Deletion::Traces(ids) => {
            let mut named: Vec<_> = ids
                .iter()
                .take(MAX_RECORDED_IDS)
                .map(ToString::to_string)
                .collect();
            if ids.len() > MAX_RECORDED_IDS {
                named.push(format!("and {} more", ids.len() - MAX_RECORDED_IDS));
            }
            Ok(format!("delete traces of tenant {tenant}: {}", named.join(" ")))
        }
        Deletion::Matching(query, window) => match quorate_traceql::span_filter(query) {
            Ok(_) => query_in_words("spans", tenant, query, *window),
            Err(error) => refuse(error.to_string()),
        },
    }
}

/// Checks a deletion of lines, and describes it for the audit log.
pub(crate) fn lines_in_words(query: &str, window: Window, tenant: &str) -> Result<String, ApiError> {
    match quorate_logql::parse_lines(query, false).and_then(|query| query.exact_filter()) {
        Ok(_) => query_in_words("lines", tenant, query, window),
        Err(error) => refuse(error.to_string()),
    }
}

fn query_in_words(records: &str, tenant: &str, query: &str, window: Window) -> Result<String, ApiError> {
    if window.start_ns > window.end_ns {
        return refuse("the start is after the end".to_owned());
    }
    let start = window.start_ns / 1_000_000;
    let end = window.end_ns / 1_000_000;
    let range = match (window.start_ns, window.end_ns) {
        (0, u64::MAX) => String::new(),
        (0, _) => format!(" up to {end} ms"),
        (_, u64::MAX) => format!(" from {start} ms on"),
        _ => format!(" from {start} to {end} ms"),
    };
    Ok(format!(
        "delete {records} of tenant {tenant}{range}: {query:.MAX_RECORDED_CHARS$}"
    ))
}
