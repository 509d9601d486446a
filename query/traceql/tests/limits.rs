//! Queries, traces and results at their limits.

use quorate_attribute::Text;
use quorate_span::{Span, TraceId};
use quorate_traceql::{
    MAX_COMPUTED_ATTRIBUTES, MAX_DEPTH, MAX_QUERY_BYTES, MAX_REGEXES, MAX_RESULT_BYTES, MAX_SPAN_SETS,
    MAX_TAGS, MAX_TOKENS, MAX_TRACE_RESULT_BYTES, Plan, Query, QueryError, SimpleQuery, merge,
};

use crate::memory::{Memory, answer, found, plan, search, span};

fn exceeded(plan: Result<Plan, QueryError>) -> &'static str {
    match plan {
        Err(QueryError::Limit { what, .. }) => what,
        other => panic!("no limit was exceeded: {:?}", other.err()),
    }
}

/// Checks that the query of size `largest` runs, and that the next larger one is refused.
fn check(what: &str, largest: usize, query: impl Fn(usize) -> String) {
    assert!(found(&query(largest), &[span(1, 0)]).is_some(), "{}", query(1));
    assert_eq!(exceeded(plan(&query(largest + 1))), what);
}

#[test]
fn queries_are_bounded() {
    check("bytes", MAX_QUERY_BYTES - 2, |n| format!("{{}}{}", " ".repeat(n)));
    check("tokens", MAX_TOKENS / 2 - 2, |n| {
        format!("{{ !false {} }}", "|| .a ".repeat(n))
    });
    check("regular expressions", MAX_REGEXES, |n| {
        format!("{{ {} true }}", ".a =~ `a.` ||".repeat(n))
    });
    check("groupings and aggregates", MAX_COMPUTED_ATTRIBUTES, |n| {
        format!("{{}}{}", "| by(.a)".repeat(n))
    });
    let nesting = "levels of nesting";
    check(nesting, MAX_DEPTH - 1, |n| {
        format!("{}{{}}{}", "(".repeat(n), ")".repeat(n))
    });
    check(nesting, MAX_DEPTH - 2, |n| format!("{{ {}true }}", "!".repeat(n)));
    check(nesting, MAX_DEPTH - 3, |n| {
        format!("{{ duration{} > 0 }}", " + 1".repeat(n))
    });
    check(nesting, MAX_DEPTH - 1, |n| format!("{{}}{}", " !> {}".repeat(n)));
    for part in ["(", "{", "-", "by(", "2 ^ "] {
        assert_eq!(exceeded(plan(&part.repeat(1000))), nesting);
    }
    let large = format!(
        "{{ {} true }}",
        r".a =~ `((\pL{10}){9})*` || ".repeat(MAX_REGEXES)
    );
    assert_eq!(exceeded(plan(&large)), "bytes of compiled regular expressions");
}

#[test]
fn simple_searches_are_bounded() {
    let simple = |tags, bytes| {
        Plan::new(&Query::Simple(SimpleQuery {
            tags: vec![("k".repeat(bytes), String::new()); tags],
            ..SimpleQuery::default()
        }))
    };
    assert!(simple(MAX_TAGS, MAX_QUERY_BYTES / MAX_TAGS).is_ok());
    assert_eq!(exceeded(simple(MAX_TAGS + 1, 1)), "tags");
    assert_eq!(exceeded(simple(1, MAX_QUERY_BYTES + 1)), "bytes");
}

/// With a quadratic operator this would take hours, and a recursive one would overflow the stack.
#[test]
fn a_chain_a_cycle_and_a_fan_of_100_000_spans() {
    const SPANS: u64 = 100_000;
    let trace = |parent: fn(u64) -> u64| (1..=SPANS).map(|id| span(id, parent(id))).collect::<Vec<_>>();
    let matched = |query, spans: &[Span]| found(query, spans).map_or(0, |found| found.span_sets[0].matched);
    let chain = trace(|id| id - 1);
    assert_eq!(matched("({} &>> {}) > {} < {}", &chain), SPANS - 1);
    assert_eq!(
        matched("{} | by(nestedSetLeft) | {} !>> {} | coalesce()", &chain),
        SPANS
    );
    assert_eq!(matched("{} << {}", &trace(|id| id % SPANS + 1)), SPANS - 1);
    assert_eq!(matched("{} &~ {}", &trace(|id| u64::from(id > 1))), SPANS - 1);
}

#[test]
fn results_are_bounded() {
    const NAME_BYTES: usize = 1 << 16;
    let name: Text = "n".repeat(NAME_BYTES).into();
    let trace = |id: u64, spans: u64| {
        let name = name.clone();
        (1..=spans).map(move |at| Span {
            trace_id: TraceId(id.into()),
            name: name.clone(),
            ..span(id * 1000 + at, 1)
        })
    };
    let spans: Vec<_> = trace(1, MAX_SPAN_SETS as u64 + 1).collect();
    let sets = found("by(span:id)", &spans).unwrap().span_sets;
    assert_eq!(sets.len(), MAX_SPAN_SETS);
    let shown = sets.iter().flat_map(|set| &set.spans).count();
    assert_eq!(shown, MAX_TRACE_RESULT_BYTES / NAME_BYTES);

    let fitting = MAX_RESULT_BYTES / NAME_BYTES;
    let result = |ids: std::ops::Range<u64>| {
        let spans: Vec<_> = ids.flat_map(|id| trace(id, 1)).collect();
        answer(&search("{}"), &Memory(&spans))
    };
    for result in [
        result(0..400),
        merge(vec![result(0..200), result(200..400)], 1000),
    ] {
        assert!((fitting - 2..=fitting).contains(&result.traces.len()));
        let next_ns = result.traces.last().unwrap().time_ns - 1000;
        assert_eq!(result.searched_back_to_ns, Some(next_ns));
    }
}
