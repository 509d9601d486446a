//! Joins the parts of a trace that is spread over several groups, because groups were added while the trace was
//! running.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_attribute::Window;
use quorate_cluster::table::Blob;
use quorate_raft_log::GroupId;
use quorate_record_groups::{Placement, mismatch, replies};
use quorate_records_api::{MAX_SPANS_OF_TRACE, SearchPosition, SpanPosition, Trace};
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use quorate_span::{Filter, Span, Status, TraceId};
use quorate_span_store::MAX_FURTHER_FAILED_SPANS;
use quorate_traceql::{Found, Plan, Search, SearchResult, Source, TRACE_REACH_NS};

use crate::execute::{MAX_PAGE_BYTES, plan};
use crate::message::{ReadQuery, Response};
use crate::node::Node;
use crate::read::{SMALL_TRACES_BYTES, decode_trace};
use crate::signal::SPAN_GROUPS;

fn position(span: &Span) -> SpanPosition {
    (span.start_ns, span.span_id, span.kind)
}

/// Sorts spans in the order of a trace, and keeps only the final copy of each.
fn ordered(mut spans: Vec<Span>) -> Vec<Span> {
    spans.order_by_key(|span| (position(span), Reverse(span.duration_ns)));
    spans.dedup_by_key(|span| position(span));
    spans
}

/// Joins the parts of a trace, within the limits on the number of spans.
pub(crate) fn join(mut parts: Vec<Trace>) -> Trace {
    parts.retain(|part| !part.spans.is_empty());
    if parts.len() <= 1 {
        return parts.pop().unwrap_or_default();
    }
    let omitted: u64 = parts.iter().map(|part| part.omitted).sum();
    let lacks_archive = parts.iter().any(|part| part.lacks_archive);
    let mut spans = ordered(parts.into_iter().flat_map(|part| part.spans).collect());
    let count = spans.len();
    let further = spans.split_off(count.min(MAX_SPANS_OF_TRACE)).into_iter();
    let failed = further.filter(|span| span.status == Status::Error);
    spans.extend(failed.take(MAX_FURTHER_FAILED_SPANS));
    Trace {
        omitted: omitted + (count - spans.len()) as u64,
        spans,
        lacks_archive,
    }
}

/// Joins the pages of a trace's parts into one page. Each page comes with a flag that says whether more spans follow.
pub(crate) fn join_pages(mut pages: Vec<(Vec<Span>, bool)>) -> (Vec<Span>, bool) {
    pages.retain(|(spans, _)| !spans.is_empty());
    if pages.len() <= 1 {
        return pages.pop().unwrap_or_default();
    }
    // Among the pages that have more spans to follow, find the one that ends first, and end the joined page there. The
    // spans that follow that page may sort before the remaining spans of the other pages.
    let cut = pages.iter().filter(|(_, has_more)| *has_more);
    let last = cut.filter_map(|(spans, _)| spans.last().map(position)).min();
    let mut spans = ordered(pages.into_iter().flat_map(|(spans, _)| spans).collect());
    let mut bytes = 0;
    let mut stream = None;
    let fitting = spans.iter().take(MAX_SPANS_OF_TRACE).take_while(|span| {
        let is_first = bytes == 0;
        let is_shared = stream.replace(Arc::as_ptr(&span.stream)) == Some(Arc::as_ptr(&span.stream));
        bytes += span.memory_bytes() + if is_shared { 0 } else { span.stream.memory_bytes() };
        last.is_none_or(|last| position(span) <= last) && (is_first || bytes <= MAX_PAGE_BYTES)
    });
    let count = fitting.count();
    let has_more = last.is_some() || count < spans.len();
    spans.truncate(count);
    (spans, has_more)
}

/// The spans of one trace, sorted by start and id.
struct OneTrace<'a>(&'a [Span]);

impl Source for OneTrace<'_> {
    type Error = !;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), !>> + 'a> {
        let matches = |span: &&Span| window.contains(span.start_ns) && filter.matches(span);
        let newest = self.0.iter().rfind(matches);
        Box::new(newest.map(|span| Ok((span.start_ns, span.trace_id))).into_iter())
    }

    fn trace(&self, _: TraceId) -> Result<(Vec<Span>, u64), !> {
        Ok((self.0.to_vec(), 0))
    }

    fn is_timeout(&self, _: &!) -> bool {
        false
    }
}

/// Which of a search's results are requested: all of them, or one page.
#[derive(Clone, Copy)]
pub(crate) enum Extent {
    Whole,
    /// The page after a position.
    Page(Option<SearchPosition>),
}

/// The result of evaluating a whole trace after a search has found parts of it.
enum Verdict {
    /// The trace matches as a whole.
    Matches(Box<Found>),
    /// The trace is too large to be evaluated here, so the results for its parts are kept.
    Unknown,
    /// The trace doesn't match as a whole, or an earlier page has returned it.
    Absent,
}

fn judge(search: &Search, plan: &Plan, extent: Extent, parts: Vec<Trace>) -> Verdict {
    let find = |spans: &[Span]| {
        let Ok(mut result) = match extent {
            Extent::Whole => quorate_traceql::run(search, plan, &OneTrace(spans)),
            Extent::Page(_) => quorate_traceql::run_page(search, plan, &OneTrace(spans), None),
        };
        result.traces.pop()
    };
    if let Extent::Page(Some(after)) = extent {
        let mut found = parts.iter().filter_map(|part| find(&part.spans));
        if found.any(|found| (found.time_ns, found.summary.trace_id) >= after) {
            return Verdict::Absent;
        }
    }
    let whole = join(parts);
    if whole.omitted > 0 {
        return Verdict::Unknown;
    }
    find(&whole.spans).map_or(Verdict::Absent, |found| Verdict::Matches(Box::new(found)))
}

/// Applies a verdict, so that the trace is in the results at most once, at the position of its newest part.
fn apply(results: &mut [SearchResult], limit: usize, id: TraceId, verdict: Verdict) {
    let positions = results.iter().enumerate().filter_map(|(number, result)| {
        let at = result
            .traces
            .iter()
            .position(|found| found.summary.trace_id == id)?;
        Some((result.traces[at].time_ns, number, at))
    });
    let mut positions: Vec<(u64, usize, usize)> = positions.collect();
    positions.sort_unstable();
    if !matches!(verdict, Verdict::Absent)
        && let Some((time_ns, number, at)) = positions.pop()
        && let Verdict::Matches(whole) = verdict
    {
        results[number].traces[at] = Found { time_ns, ..*whole };
    }
    for (_, number, at) in positions {
        let result = &mut results[number];
        // If the group stopped at the limit, record how far it searched. Otherwise the result would look complete after
        // the trace is removed.
        if result.traces.len() >= limit {
            let last_ns = result.traces.last().map(|found| found.time_ns);
            result.searched_back_to_ns = result.searched_back_to_ns.max(last_ns);
        }
        result.traces.remove(at);
    }
}

/// Whether the trace is within `TRACE_REACH_NS` of a switch, the time from which added groups take spans. A search
/// looks that far for further spans of a trace, so it has to look on the other side of the switch too.
fn is_near_switch(placement: &Placement, found: &Found) -> bool {
    let summary = &found.summary;
    let end_ns = found
        .time_ns
        .max(summary.start_ns.saturating_add(summary.duration_ns));
    // A search that asks only for ids leaves the start of the trace at 0, so use the time at which the trace was found.
    let start_ns = if summary.start_ns == 0 {
        found.time_ns
    } else {
        found.time_ns.min(summary.start_ns)
    };
    let reach = start_ns.saturating_sub(TRACE_REACH_NS)..=end_ns.saturating_add(TRACE_REACH_NS);
    placement
        .switches_ns()
        .any(|switch_ns| reach.contains(&switch_ns))
}

impl Node {
    /// Merges the results of all groups, which are in the order of the groups' ids. A trace that is in several groups
    /// is evaluated again as a whole. A trace is missed if none of its parts matches on its own.
    pub(crate) async fn merge_results(
        &self,
        caller: &Caller,
        (search, extent): (&Search, Extent),
        mut results: Vec<SearchResult>,
        read: ReadOptions,
    ) -> Result<SearchResult, ApiError> {
        let straddling = self.straddling(caller, &results, read).await?;
        if !straddling.is_empty() {
            let plan = plan(&search.query)?;
            for id in straddling {
                let parts = self.parts(caller, id, read).await?;
                let verdict = off_worker(true, || judge(search, &plan, extent, parts));
                apply(&mut results, search.limit, id, verdict);
            }
        }
        Ok(quorate_traceql::merge(results, search.limit))
    }

    /// Returns the traces in the results that also have spans in another group. A trace that is too large to be checked
    /// is included.
    async fn straddling(
        &self,
        caller: &Caller,
        results: &[SearchResult],
        read: ReadOptions,
    ) -> Result<Vec<TraceId>, ApiError> {
        let placement = Placement::read(&SPAN_GROUPS, &self.groups.services().view.known()?.documents)?;
        let Some(placement) = placement.filter(|placement| placement.switches_ns().next().is_some()) else {
            return Ok(Vec::new());
        };
        let mut finds: HashMap<TraceId, u32> = HashMap::new();
        let mut others: HashMap<GroupId, Vec<TraceId>> = HashMap::new();
        for (group, result) in placement.groups().zip(results) {
            for found in &result.traces {
                let id = found.summary.trace_id;
                *finds.entry(id).or_default() += 1;
                if is_near_switch(&placement, found) {
                    let groups = placement.groups_of(&caller.tenant, id.0);
                    groups
                        .filter(|other| *other != group)
                        .for_each(|other| others.entry(other).or_default().push(id));
                }
            }
        }
        let twice = finds.into_iter().filter(|(_, count)| *count > 1);
        let mut straddling: Vec<TraceId> = twice.map(|(id, _)| id).collect();
        // Ask the other groups for these traces. Most of the traces have no span there. A response stops at the first
        // trace that doesn't fit, so the traces after that one are requested again.
        let mut others = Vec::from_iter(others);
        while !others.is_empty() {
            let share = SMALL_TRACES_BYTES / others.len();
            let query =
                |(group, ids): &(GroupId, Vec<TraceId>)| (*group, ReadQuery::SmallTraces(ids.clone(), share));
            let queries = Vec::from_iter(others.iter().map(query));
            let responses = self.groups.read(caller, read, |_| queries).await?;
            let responses: Vec<Vec<(TraceId, Blob)>> = replies!(responses, Response::SmallTraces);
            if responses.len() != others.len() {
                return Err(mismatch());
            }
            for ((_, ids), parts) in others.iter_mut().zip(responses) {
                let count = parts.len();
                for (id, Blob(spans)) in parts {
                    if !decode_trace(&spans, 0)?.spans.is_empty() {
                        straddling.push(id);
                    }
                }
                straddling.extend(ids.get(count));
                ids.drain(..ids.len().min(count + 1));
            }
            others.retain(|(_, ids)| !ids.is_empty());
        }
        straddling.sort_unstable();
        straddling.dedup();
        Ok(straddling)
    }
}

#[cfg(test)]
mod tests {
    use quorate_span::SpanId;
    use quorate_traceql::TraceSummary;

    use super::*;

    fn spans(starts: impl IntoIterator<Item = u64>) -> Vec<Span> {
        let span = |start_ns: u64| Span {
            span_id: SpanId(start_ns),
            start_ns,
            ..Span::default()
        };
        starts.into_iter().map(span).collect()
    }

    #[test]
    fn a_joined_trace_has_the_final_copies_of_its_first_spans_and_further_failed_ones() {
        let most = MAX_SPANS_OF_TRACE as u64;
        let early = spans(0..most);
        let mut late = spans(most - 1..most + 5);
        late[0].duration_ns = 7;
        late[3].status = Status::Error;
        let expected = [&early[..early.len() - 1], &late[..1], &late[3..4]].concat();
        let parts = [(late, 2), (early, 0)].map(|(spans, omitted)| Trace {
            spans,
            omitted,
            ..Trace::default()
        });
        let joined = join(parts.into());
        assert!(joined.spans == expected);
        assert_eq!(joined.omitted, 6);
    }

    #[test]
    fn a_joined_page_ends_where_a_part_may_have_further_spans() {
        let joined = |has_more| join_pages(vec![(spans([2, 3, 9]), false), (spans([1, 3, 4]), has_more)]);
        assert_eq!(joined(true), (spans([1, 2, 3, 4]), true));
        assert_eq!(joined(false), (spans([1, 2, 3, 4, 9]), false));
        let most = MAX_SPANS_OF_TRACE as u64;
        let (page, has_more) = join_pages(vec![(spans(0..most), false), (spans([most]), false)]);
        assert_eq!((page.len(), has_more), (MAX_SPANS_OF_TRACE, true));
    }

    #[test]
    fn a_full_result_that_loses_a_trace_says_how_far_it_reaches() {
        let result = |ids: &[u64]| {
            let found = |id: &u64| Found {
                time_ns: *id,
                summary: TraceSummary {
                    trace_id: TraceId((*id).into()),
                    ..TraceSummary::default()
                },
                span_sets: Vec::new(),
            };
            SearchResult {
                traces: ids.iter().map(found).collect(),
                ..SearchResult::default()
            }
        };
        let mut results = vec![result(&[9, 8]), result(&[2])];
        apply(&mut results, 2, TraceId(9), Verdict::Absent);
        let merged = quorate_traceql::merge(results, 2);
        assert_eq!(
            (merged.traces, merged.searched_back_to_ns),
            (result(&[8]).traces, Some(8))
        );
    }
}
