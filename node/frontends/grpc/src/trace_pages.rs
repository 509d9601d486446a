//! The pages of traces and of their ids, and the tokens that say where the next page begins.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_proto::v1::ListTraceIdsResponse;
use quorate_records_api::{SearchPosition, SpanPosition};
use quorate_span::{Kind, Span, SpanId, TraceId};
use quorate_traceql::SearchResult;

/// Parses a page token, which either is empty or has two numbers.
fn numbers(token: &[u8]) -> Result<Option<(u64, u128)>, ApiError> {
    if token.is_empty() {
        return Ok(None);
    }
    let (first, second) = token.split_first_chunk().ok_or_else(wrong_token)?;
    let second = second.try_into().map_err(|_| wrong_token())?;
    Ok(Some((u64::from_be_bytes(*first), u128::from_be_bytes(second))))
}

fn token(first: u64, second: u128) -> Vec<u8> {
    [&first.to_be_bytes()[..], &second.to_be_bytes()].concat()
}

fn wrong_token() -> ApiError {
    let what = "page_token must be empty, or the next_page_token of the previous page";
    ApiError::new(ErrorCode::BadData, what)
}

/// Returns the token of the page that begins after this span.
pub(super) fn token_after(span: &Span) -> Vec<u8> {
    token(
        span.start_ns,
        (span.kind as u128) << 64 | u128::from(span.span_id.0),
    )
}

pub(super) fn span_position(token: &[u8]) -> Result<Option<SpanPosition>, ApiError> {
    let Some((start_ns, kind_and_id)) = numbers(token)? else {
        return Ok(None);
    };
    let kind = Kind::from_number((kind_and_id >> 64) as u64).ok_or_else(wrong_token)?;
    Ok(Some((start_ns, SpanId(kind_and_id as u64), kind)))
}

pub(super) fn search_position(token: &[u8]) -> Result<Option<SearchPosition>, ApiError> {
    Ok(numbers(token)?.map(|(time_ns, id)| (time_ns, TraceId(id))))
}

/// Builds a page from the result of a search. The search asked for `limit` traces, and began at the position `after`.
pub(super) fn id_page(
    mut result: SearchResult,
    limit: usize,
    after: Option<SearchPosition>,
) -> Result<ListTraceIdsResponse, ApiError> {
    let next = match result.searched_back_to_ns {
        // Only some of the traces at `reached_ns` were searched, so all of them are left to the next page.
        Some(reached_ns) => {
            result.traces.retain(|found| found.time_ns > reached_ns);
            let next = (reached_ns.saturating_add(1), TraceId(0));
            if next >= after.unwrap_or((u64::MAX, TraceId(0))) {
                let what = "the search ran out of time before it got any further; narrow its time range";
                return Err(ApiError::new(ErrorCode::QueryLimit, what));
            }
            Some(next)
        }
        None => {
            let last = result.traces.last().filter(|_| result.traces.len() == limit);
            last.map(|found| (found.time_ns, found.summary.trace_id))
        }
    };
    let ids = result
        .traces
        .iter()
        .map(|found| found.summary.trace_id.to_string());
    Ok(ListTraceIdsResponse {
        trace_ids: ids.collect(),
        next_page_token: next.map(|(time_ns, id)| token(time_ns, id.0)).unwrap_or_default(),
        truncated_traces: result.truncated_traces,
    })
}

#[cfg(test)]
mod tests {
    use quorate_traceql::{Found, TraceSummary};

    use super::*;

    #[test]
    fn a_token_has_the_position_of_a_span() {
        let span = Span {
            start_ns: 5,
            span_id: SpanId(u64::MAX),
            kind: Kind::Consumer,
            ..Span::default()
        };
        let position = span_position(&token_after(&span));
        assert_eq!(position, Ok(Some((5, span.span_id, span.kind))));
        assert_eq!(span_position(&[]), Ok(None));
        for wrong in [&[0; 7][..], &[0; 23], &[0; 25], &[9; 24]] {
            assert_eq!(span_position(wrong), Err(wrong_token()));
        }
    }

    #[test]
    fn a_search_that_ran_out_of_time_goes_on_without_a_gap_or_a_repeat() {
        let page = |limit, searched_back_to_ns, after| {
            let traces = [(30, 1), (20, 2)].map(|(time_ns, id)| Found {
                time_ns,
                summary: TraceSummary {
                    trace_id: TraceId(id),
                    ..TraceSummary::default()
                },
                span_sets: Vec::new(),
            });
            let result = SearchResult {
                traces: traces.into(),
                searched_back_to_ns,
                ..SearchResult::default()
            };
            let page = id_page(result, limit, after).map_err(|error| error.code)?;
            Ok((
                page.trace_ids.len(),
                search_position(&page.next_page_token).unwrap(),
            ))
        };
        assert_eq!(page(3, None, None), Ok((2, None)));
        assert_eq!(page(2, None, None), Ok((2, Some((20, TraceId(2))))));
        assert_eq!(page(3, Some(20), None), Ok((1, Some((21, TraceId(0))))));
        assert_eq!(
            page(3, Some(40), Some((41, TraceId(0)))),
            Err(ErrorCode::QueryLimit)
        );
        assert_eq!(page(3, Some(u64::MAX), None), Err(ErrorCode::QueryLimit));
    }
}
