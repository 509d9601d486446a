//! A source of spans in memory, and short ways to search it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_attribute::{Attribute, SERVICE_NAME, Stream, Window};
use quorate_span::{Filter, Span, SpanId, TraceId};
use quorate_traceql::{Found, Plan, Query, QueryError, Search, SearchResult, Source, run};

pub(crate) struct Memory<'a>(pub(crate) &'a [Span]);

impl Source for Memory<'_> {
    type Error = &'static str;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
        let mut newest = BTreeMap::new();
        for span in self
            .0
            .iter()
            .filter(|span| window.contains(span.start_ns) && filter.matches(span))
        {
            let time_ns = newest.entry(span.trace_id).or_insert(0);
            *time_ns = span.start_ns.max(*time_ns);
        }
        let mut candidates: Vec<_> = newest.into_iter().map(|(id, time_ns)| (time_ns, id)).collect();
        candidates.sort_by_key(|&candidate| Reverse(candidate));
        Box::new(candidates.into_iter().map(Ok))
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
        let mut spans: Vec<Span> = self
            .0
            .iter()
            .filter(|span| span.trace_id == id)
            .cloned()
            .collect();
        spans.sort_by_key(|span| (span.start_ns, span.span_id));
        Ok((spans, 0))
    }

    fn is_timeout(&self, error: &Self::Error) -> bool {
        *error == "timeout"
    }
}

/// Returns a span of trace 1 whose start time equals its id. A `parent` of 0 means that it has no parent.
pub(crate) fn span(id: u64, parent: u64) -> Span {
    Span {
        trace_id: TraceId(1),
        span_id: SpanId(id),
        parent_id: (parent != 0).then_some(SpanId(parent)),
        start_ns: id,
        ..Span::default()
    }
}

pub(crate) fn service(name: &str) -> Arc<Stream> {
    Arc::new(Stream {
        resource: vec![Attribute::new(SERVICE_NAME, name)],
        ..Stream::default()
    })
}

pub(crate) fn plan(query: &str) -> Result<Plan, QueryError> {
    Plan::new(&Query::TraceQl(query.to_owned()))
}

pub(crate) fn search(query: &str) -> Search {
    Search {
        query: Query::TraceQl(query.to_owned()),
        window: Window::ALL,
        limit: 1000,
        spans_per_set: 1000,
        wants_only_ids: false,
    }
}

pub(crate) fn answer(search: &Search, source: &impl Source<Error = &'static str>) -> SearchResult {
    let plan = Plan::new(&search.query).unwrap_or_else(|error| panic!("{:?}: {error}", search.query));
    run(search, &plan, source).unwrap()
}

pub(crate) fn found(query: &str, spans: &[Span]) -> Option<Found> {
    answer(&search(query), &Memory(spans)).traces.pop()
}

/// The ids of the matched spans, set after set.
pub(crate) fn span_ids(result: &SearchResult) -> Vec<u64> {
    let sets = result.traces.iter().flat_map(|found| &found.span_sets);
    sets.flat_map(|set| &set.spans)
        .map(|span| span.span_id.0)
        .collect()
}
