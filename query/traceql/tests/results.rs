//! Windows, limits, timeouts and merges.

use quorate_attribute::Window;
use quorate_span::{Filter, Span, TraceId};
use quorate_traceql::{
    MAX_LONG_TRACES, MAX_OUTSIDE_TRACES, Outline, Query, Search, SearchResult, SimpleQuery, Source,
    TRACE_REACH_NS, merge, run,
};

use crate::memory::{Memory, answer, plan, search, span, span_ids};

/// A trace of one span for each time.
fn traces(times_ns: &[u64]) -> Vec<Span> {
    let trace = |&time_ns: &u64| Span {
        trace_id: TraceId(time_ns.into()),
        ..span(time_ns, 0)
    };
    times_ns.iter().map(trace).collect()
}

fn outcome(result: &SearchResult) -> (Vec<u64>, Option<u64>) {
    let times_ns = result.traces.iter().map(|found| found.time_ns);
    (times_ns.collect(), result.searched_back_to_ns)
}

/// A source that fails in two cases: after a number of candidates if the window includes time 0, and when the trace
/// `unreadable` is read.
struct Failing<'a> {
    memory: Memory<'a>,
    candidates: usize,
    unreadable: TraceId,
    error: &'static str,
}

impl Source for Failing<'_> {
    type Error = &'static str;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
        Box::new(
            self.memory
                .candidates(filter, window)
                .take(self.candidates)
                .chain(window.contains(0).then_some(Err(self.error))),
        )
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
        if id == self.unreadable {
            return Err(self.error);
        }
        self.memory.trace(id)
    }

    fn is_timeout(&self, error: &Self::Error) -> bool {
        self.memory.is_timeout(error)
    }
}

#[test]
fn a_timeout_says_how_far_the_search_got() {
    let spans = traces(&[10, 20, 30, 40]);
    let source = |candidates, unreadable, error| Failing {
        memory: Memory(&spans),
        candidates,
        unreadable: TraceId(unreadable),
        error,
    };
    let mut search = search("{}");
    search.window.end_ns = 35;
    let until = |candidates, unreadable| answer(&search, &source(candidates, unreadable, "timeout"));
    assert_eq!(outcome(&until(0, 0)), (vec![], Some(35)));
    assert_eq!(outcome(&until(2, 0)), (vec![30, 20], Some(20)));
    assert_eq!(outcome(&until(3, 20)), (vec![30], Some(20)));
    assert_eq!(
        run(&search, &plan("{}").unwrap(), &source(2, 0, "corrupt")),
        Err("corrupt")
    );

    search.limit = 2;
    let complete = answer(&search, &source(2, 0, "timeout"));
    assert_eq!(
        (outcome(&complete), complete.inspected_traces),
        ((vec![30, 20], None), 2)
    );
}

#[test]
fn a_merge_has_no_gaps() {
    let result = |times_ns: &[u64], searched_back_to_ns| SearchResult {
        searched_back_to_ns,
        ..answer(&search("{}"), &Memory(&traces(times_ns)))
    };
    let merged = |reached_ns, limit| {
        merge(
            vec![result(&[50, 30, 10], None), result(&[40], reached_ns)],
            limit,
        )
    };
    assert_eq!(outcome(&merged(None, 3)), (vec![50, 40, 30], None));
    assert_eq!(outcome(&merged(Some(35), 3)), (vec![50, 40], Some(35)));
    assert_eq!(outcome(&merged(Some(35), 2)), (vec![50, 40], None));
    assert_eq!(outcome(&merged(Some(40), 2)), (vec![50, 40], Some(40)));
    assert_eq!(merged(None, 1).inspected_traces, 4);
    assert_eq!(merge(Vec::new(), 5), SearchResult::default());
}

#[test]
fn traceql_finds_the_traces_that_overlap_the_window() {
    const DAY_NS: u64 = 24 * TRACE_REACH_NS;
    let start_ns = 10 * DAY_NS;
    let end_ns = 10 * DAY_NS + 10;
    // Returns whether the query, which matches a trace's first span, finds the trace. `times` has the start and the
    // duration of each span.
    let is_found = |query: Query, times: &[(u64, u64)]| {
        let spans = times.iter().zip(1..).map(|(&(start_ns, duration_ns), id)| Span {
            start_ns,
            duration_ns,
            name: id.to_string().into(),
            ..span(id, 0)
        });
        let window = Window { start_ns, end_ns };
        let search = Search {
            query,
            window,
            ..search("")
        };
        !answer(&search, &Memory(&Vec::from_iter(spans))).traces.is_empty()
    };
    for (times, overlaps) in [
        (&[(start_ns - 5, 5)][..], true),
        (&[(start_ns - 5, 4)], false),
        (&[(end_ns + 1, 0)], false),
        (&[(DAY_NS, 9 * DAY_NS)], true),
        (&[(DAY_NS, 9 * DAY_NS - 1)], false),
        (&[(DAY_NS + 1, 0), (DAY_NS, 9 * DAY_NS)], true),
        (&[(start_ns - 1, 0), (end_ns + 1, 0)], true),
        (&[(start_ns - TRACE_REACH_NS, 0), (start_ns, 0)], true),
        (&[(start_ns - TRACE_REACH_NS - 1, 0), (start_ns, 0)], false),
        (&[(end_ns + TRACE_REACH_NS, 0), (end_ns, 0)], true),
        (&[(end_ns + TRACE_REACH_NS + 1, 0), (end_ns, 0)], false),
    ] {
        let traceql = |text: &str| is_found(Query::TraceQl(text.into()), times);
        assert_eq!(traceql("{ name = `1` }"), overlaps, "{times:?}");
        assert_eq!(
            traceql("{ name = `1` } && { name = `2` }"),
            traceql("{ name = `2` } && { name = `1` }"),
            "{times:?}"
        );
        let operation = Some("1".into());
        assert!(!is_found(
            Query::Simple(SimpleQuery {
                operation,
                ..SimpleQuery::default()
            }),
            times
        ));
    }
}

/// Returns a trace whose root span `order` starts a day before the window, and whose child span `ship` is in the
/// window.
fn long_trace(trace: u128, window: Window) -> [Span; 2] {
    let named = |name: &str, start_ns, span| Span {
        trace_id: TraceId(trace),
        name: name.into(),
        start_ns,
        duration_ns: 1,
        ..span
    };
    [
        named("order", window.start_ns - 24 * TRACE_REACH_NS, span(1, 0)),
        named("ship", window.start_ns, span(2, 1)),
    ]
}

const LATE_WINDOW: Window = Window {
    start_ns: 100 * TRACE_REACH_NS,
    end_ns: 101 * TRACE_REACH_NS,
};

#[test]
fn a_long_trace_is_found_by_the_span_that_a_metrics_query_counts() {
    let spans = long_trace(1, LATE_WINDOW);
    for (query, traces) in [
        ("{ name = `order` } > { name = `ship` }", 1),
        ("{ name = `order` } && { name = `ship` }", 1),
        ("{ name = `ship` } && { name = `order` }", 1),
        ("{ name = `order` } >> {}", 1),
        ("{ rootName = `order` }", 1),
        ("{ name = `other` } > { name = `ship` }", 0),
    ] {
        let search = Search {
            window: LATE_WINDOW,
            ..search(query)
        };
        let result = answer(&search, &Memory(&spans));
        assert_eq!(
            (result.traces.len(), result.outside_reach_ns),
            (traces, None),
            "{query}"
        );
    }
}

#[test]
fn a_search_says_so_if_it_has_not_looked_at_all_traces_that_may_be_long() {
    let search = Search {
        window: LATE_WINDOW,
        ..search("{ rootName = `other` }")
    };
    for (traces, reach_ns) in [
        (MAX_LONG_TRACES - 1, None),
        (MAX_LONG_TRACES, Some(TRACE_REACH_NS)),
    ] {
        let spans = Vec::from_iter((1..=traces as u128).flat_map(|trace| long_trace(trace, LATE_WINDOW)));
        assert_eq!(answer(&search, &Memory(&spans)).outside_reach_ns, reach_ns);
    }
}

#[test]
fn a_search_says_how_far_it_got_if_too_many_traces_lie_outside_of_the_window() {
    const SECOND_NS: u64 = 1_000_000_000;
    const EDGE_NS: u64 = 10_000 * SECOND_NS;
    /// A source that yields candidates but has no spans. The fields are the number of candidates, and the time of the
    /// earliest. Candidates are one nanosecond apart.
    struct Crowd(usize, u64);

    impl Source for Crowd {
        type Error = &'static str;

        fn candidates<'a>(
            &'a self,
            filter: &'a Filter,
            window: Window,
        ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
            let is_found = filter.matches(&Span::default()) && window.contains(self.1);
            let count = if is_found { self.0 as u64 } else { 0 };
            Box::new((0..count).rev().map(|at| Ok((self.1 + at, TraceId(at.into())))))
        }

        fn trace(&self, _: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
            Ok((Vec::new(), 0))
        }

        fn is_timeout(&self, _: &Self::Error) -> bool {
            false
        }
    }

    let search = Search {
        window: Window {
            start_ns: EDGE_NS,
            end_ns: EDGE_NS,
        },
        ..search("{}")
    };
    let before_ns = EDGE_NS - 9 * SECOND_NS;
    let after_ns = EDGE_NS + 9 * SECOND_NS;
    for (traces, start_ns, reach_ns) in [
        (MAX_OUTSIDE_TRACES - 1, before_ns, None),
        (MAX_OUTSIDE_TRACES + 5, before_ns, Some(9 * SECOND_NS - 6)),
        (MAX_OUTSIDE_TRACES + 5, after_ns, Some(4 * SECOND_NS)),
    ] {
        let result = answer(&search, &Crowd(traces, start_ns));
        assert_eq!(result.outside_reach_ns, reach_ns);
        let full = answer(&self::search("{}"), &Memory(&[span(1, 0)]));
        let merged = |limit| merge(vec![result.clone(), full.clone()], limit).outside_reach_ns;
        assert_eq!((merged(2), merged(1)), (reach_ns, None));
    }
}

#[test]
fn traces_that_their_outlines_rule_out_are_not_read() {
    /// A source that has outlines, and no spans.
    struct Outlined<'a>(Memory<'a>);

    impl Source for Outlined<'_> {
        type Error = &'static str;

        fn candidates<'a>(
            &'a self,
            filter: &'a Filter,
            window: Window,
        ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
            self.0.candidates(filter, window)
        }

        fn trace(&self, _: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
            Err("a trace was read")
        }

        fn is_timeout(&self, _: &Self::Error) -> bool {
            false
        }

        fn outlines(
            &self,
            ids: &[TraceId],
            around: Window,
            filters: &[Filter],
            counts_children: bool,
            visit: &mut dyn FnMut(usize, Outline<'_>),
        ) -> Result<(), Self::Error> {
            self.0.outlines(ids, around, filters, counts_children, visit)
        }
    }

    let child = |id| Span {
        name: "child".into(),
        ..span(id, 1)
    };
    let spans = [span(1, 0), child(2), child(3)];
    for query in [
        "{ traceDuration > 2ns }",
        "{ span:childCount > 2 }",
        "{ name = `child` } | count() > 2",
        "{ rootName = `child` }",
        "{ name = `child` } >> { duration > 1s } || { name = `child` && traceDuration < 2ns }",
    ] {
        assert_eq!(
            answer(&search(query), &Outlined(Memory(&spans))).traces,
            [],
            "{query}"
        );
    }
}

#[test]
fn spans_beyond_the_limit_of_a_set_are_counted() {
    let mut search = search("{}");
    search.spans_per_set = 2;
    let result = answer(&search, &Memory(&[span(1, 0), span(2, 1), span(3, 2)]));
    assert_eq!(
        (span_ids(&result), result.traces[0].span_sets[0].matched),
        (vec![1, 2], 3)
    );
}

/// A source that omits spans of the traces with odd ids.
struct Truncating<'a>(Memory<'a>);

impl Source for Truncating<'_> {
    type Error = &'static str;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
        self.0.candidates(filter, window)
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
        Ok((self.0.trace(id)?.0, (id.0 % 2) as u64 * 5))
    }

    fn is_timeout(&self, _: &Self::Error) -> bool {
        false
    }
}

#[test]
fn truncated_traces_are_counted_also_if_they_do_not_match() {
    let spans = traces(&[1, 2, 3]);
    let result = answer(&search("{} | count() < 1"), &Truncating(Memory(&spans)));
    assert_eq!((result.traces.len(), result.truncated_traces), (0, 2));
    assert_eq!(merge(vec![result.clone(), result], 1).truncated_traces, 4);
}

#[test]
fn a_simple_search_for_ids_reads_no_trace() {
    let search = Search {
        query: Query::Simple(SimpleQuery::default()),
        limit: 2,
        spans_per_set: 0,
        wants_only_ids: true,
        ..search("{}")
    };
    let result = answer(&search, &Memory(&traces(&[1, 2, 3])));
    let ids = Vec::from_iter(result.traces.iter().map(|found| found.summary.trace_id.0));
    assert_eq!((ids, result.inspected_traces), (vec![3, 2], 0));
}
