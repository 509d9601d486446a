//! Random queries on random traces.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use quorate_attribute::{Attribute, Value, Window};
use quorate_span::{Event, Filter, Link, Span, Status, TraceId};
use quorate_traceql::{Search, SearchResult, Source, parse_field, span_filter, tag_filter};

use crate::memory::{Memory, answer, plan, search, service, span, span_ids};

const RELATIONS: &[&str] = &[">>", "<<", ">", "<", "~"];
const FORMS: &[&str] = &["", "!", "&"];
const COMPARISONS: &[&str] = &["=", "!=", "<", "<=", ">", ">="];

/// A source that ignores the filter, and yields every trace as a candidate.
struct Unfiltered<'a>(Memory<'a>);

impl Source for Unfiltered<'_> {
    type Error = &'static str;

    fn candidates<'a>(
        &'a self,
        _: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
        static EVERY_RECORD: Filter = Filter::EVERY_RECORD;
        self.0.candidates(&EVERY_RECORD, window)
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
        self.0.trace(id)
    }

    fn is_timeout(&self, _: &Self::Error) -> bool {
        false
    }
}

/// A source that times out after it has read a given number of traces.
struct Slow<'a>(Memory<'a>, Cell<usize>);

impl Source for Slow<'_> {
    type Error = &'static str;

    fn candidates<'a>(
        &'a self,
        filter: &'a Filter,
        window: Window,
    ) -> Box<dyn Iterator<Item = Result<(u64, TraceId), Self::Error>> + 'a> {
        self.0.candidates(filter, window)
    }

    fn trace(&self, id: TraceId) -> Result<(Vec<Span>, u64), Self::Error> {
        self.1.set(self.1.get().checked_sub(1).ok_or("timeout")?);
        self.0.trace(id)
    }

    fn is_timeout(&self, error: &Self::Error) -> bool {
        self.0.is_timeout(error)
    }
}

fn trace_ids(result: &SearchResult) -> Vec<TraceId> {
    result.traces.iter().map(|found| found.summary.trace_id).collect()
}

/// Returns the spans that a query matches in one trace. The query gets an extra leading operand that neither a filter
/// nor an outline can rule out, so the trace is always evaluated.
fn plainly(query: &str, spans: &[Span]) -> BTreeSet<u64> {
    evaluated(&format!("(count() < 0) || ({query})"), spans)
        .into_iter()
        .collect()
}

fn evaluated(query: &str, spans: &[Span]) -> Vec<u64> {
    span_ids(&answer(&search(query), &Unfiltered(Memory(spans))))
}

fn attributes() -> impl Strategy<Value = Vec<Attribute>> {
    let value = select(vec![
        Value::Int(0),
        Value::Int(1),
        Value::Int(2),
        Value::Float(1.5),
        Value::Float(f64::NAN),
        "x".into(),
        true.into(),
        Value::Array([1.into(), 2.into()].into()),
        Value::Array([1.into()].into()),
        Value::Array(["x".into(), "y".into()].into()),
        Value::Empty,
    ]);
    vec(proptest::option::of(value), 2).prop_map(|values| {
        let pairs = ["a", "b"].into_iter().zip(values);
        pairs
            .filter_map(|(key, value)| Some(Attribute::new(key, value?)))
            .collect()
    })
}

fn traces() -> impl Strategy<Value = Vec<Span>> {
    let name = || select(&["x", "y"][..]);
    let row = (
        0..4u64,
        name(),
        name(),
        0..3u64,
        select(Status::ALL),
        attributes(),
        (attributes(), vec(attributes(), 0..3), vec(attributes(), 0..3)),
    );
    let rows = vec(row, 1..5);
    rows.prop_map(|rows| {
        let spans = rows.into_iter().zip(1..).map(|(row, id)| {
            let (parent, stream, name, duration_ns, status, attributes, (resource, events, links)) = row;
            let mut stream = service(stream);
            Arc::make_mut(&mut stream).resource.extend(resource);
            let links = links.into_iter().map(|attributes| Link {
                attributes,
                ..Link::default()
            });
            let events = events.into_iter().map(|attributes| Event {
                attributes,
                ..Event::default()
            });
            Span {
                stream,
                name: name.into(),
                duration_ns,
                status,
                attributes,
                events: events.collect(),
                links: links.collect(),
                ..span(id, parent)
            }
        });
        spans.collect()
    })
}

fn number() -> impl Strategy<Value = &'static str> {
    select(
        &[
            ".a",
            "span.b",
            "event.a",
            "event.b",
            "link.a",
            "duration",
            "duration",
            "1",
            "1",
            "1.5",
            "0.0 / 0",
            ".a + .b",
            "-.a",
            "span:childCount",
            "traceDuration",
            "event:timeSinceStart",
        ][..],
    )
}

fn condition() -> impl Strategy<Value = String> {
    let texts = &[
        "name",
        ".a",
        "resource.service.name",
        ".service.name",
        "event.a",
        "event.b",
        "event:name",
        "link.b",
        "rootName",
        "rootServiceName",
    ][..];
    let tests = &["= `x`", "!= `x`", "> `x`", "=~ `x`", "!~ `x`", "= nil", "!= nil"][..];
    let others = &[
        "status = error",
        ".a",
        "true",
        "false",
        "span:parentID = `1`",
        "span:parentID != `1`",
        "span:parentID != span:id",
        "!event.a",
        "resource.service.name = 1",
    ][..];
    let leaf = prop_oneof![
        (number(), select(COMPARISONS), number())
            .prop_map(|(left, op, right)| format!("{left} {op} {right}")),
        (select(texts), select(tests)).prop_map(|(text, test)| format!("{text} {test}")),
        select(others).prop_map(str::to_owned),
    ];
    leaf.prop_recursive(3, 6, 2, |inner| {
        prop_oneof![
            inner.clone().prop_map(|inner| format!("!({inner})")),
            (inner.clone(), select(&["&&", "||"][..]), inner)
                .prop_map(|(left, op, right)| format!("({left}) {op} ({right})")),
        ]
    })
}

/// Generates a condition on events. It has no `!`, because a negated condition applies to all events.
fn event_condition() -> impl Strategy<Value = String> {
    let leaf = (
        select(&["event.a", "event.b", ".a"][..]),
        select(&["= 1", "!= 1", "> 0", "= nil", "!= event.b"][..]),
    );
    let leaf = leaf.prop_map(|(subject, test)| format!("{subject} {test}"));
    leaf.prop_recursive(3, 6, 2, |inner| {
        (inner.clone(), select(&["&&", "||"][..]), inner)
            .prop_map(|(left, op, right)| format!("({left}) {op} ({right})"))
    })
}

fn query() -> impl Strategy<Value = String> {
    let aggregates = &[
        "count()",
        "min(.a)",
        "max(duration)",
        "sum(duration)",
        "avg(.a)",
        "max(.a + 1)",
        "min(event.a)",
    ][..];
    let leaf = prop_oneof![
        4 => condition().prop_map(|condition| format!("{{ {condition} }}")),
        1 => (select(aggregates), select(COMPARISONS)).prop_map(|(call, op)| format!("{call} {op} 2")),
        1 => select(&["by(name)", "coalesce()", "{}"][..]).prop_map(str::to_owned),
    ];
    leaf.prop_recursive(2, 4, 2, |inner| {
        let operator = prop_oneof![
            select(&["&&", "||", "|", "|"][..]).prop_map(str::to_owned),
            (select(FORMS), select(RELATIONS)).prop_map(|(form, relation)| format!("{form}{relation}")),
        ];
        (inner.clone(), operator, inner).prop_map(|(left, op, right)| format!("({left}) {op} ({right})"))
    })
}

/// A naive implementation of the structural operators that follows their definitions. The spans must be sorted by start
/// time.
struct Naive<'a>(&'a [Span]);

impl Naive<'_> {
    fn named_parent(&self, at: usize) -> Option<usize> {
        self.0
            .iter()
            .position(|span| Some(span.span_id) == self.0[at].parent_id)
    }

    fn parent(&self, at: usize) -> Option<usize> {
        let above = std::iter::successors(self.named_parent(at), |&at| self.named_parent(at));
        let is_first_of_cycle = above.take(self.0.len()).min() == Some(at);
        self.named_parent(at).filter(|_| !is_first_of_cycle)
    }

    fn holds(&self, left: usize, relation: &str, right: usize) -> bool {
        match relation {
            ">" => self.parent(right) == Some(left),
            ">>" => std::iter::successors(self.parent(right), |&at| self.parent(at)).any(|at| at == left),
            "<" => self.holds(right, ">", left),
            "<<" => self.holds(right, ">>", left),
            _ => {
                let parent = |at: usize| (self.0[at].parent_id, self.parent(at));
                left != right && parent(left) == parent(right)
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn the_filter_excludes_no_matching_trace(query in query(), spans in traces()) {
        let filtered = span_ids(&answer(&search(&query), &Memory(&spans)));
        prop_assert_eq!(BTreeSet::from_iter(filtered), plainly(&query, &spans));
    }

    #[test]
    fn a_search_and_its_next_page_find_each_matching_trace_that_overlaps(
        query in query(),
        mut traces in vec(traces(), 1..6),
        (start_ns, end_ns) in (0..9u64, 0..9u64).prop_map(|(start_ns, length_ns)| (start_ns, start_ns + length_ns)),
        (reads, limit) in (0..12usize, 1..3usize),
    ) {
        let mut expected = BTreeSet::new();
        for (spans, id) in traces.iter_mut().zip(1..) {
            for span in spans.iter_mut() {
                span.trace_id = TraceId(id.into());
                span.start_ns = 2 * span.start_ns + id;
            }
            let overlaps = spans[0].start_ns <= end_ns && spans.iter().any(|span| span.end_ns() >= start_ns);
            expected.extend((overlaps && !plainly(&query, spans).is_empty()).then_some(spans[0].trace_id));
        }
        let spans = traces.concat();
        let mut search = Search { window: Window { start_ns, end_ns }, ..search(&query) };
        let all = trace_ids(&answer(&search, &Memory(&spans)));
        prop_assert_eq!((all.len(), &BTreeSet::from_iter(all.clone())), (expected.len(), &expected));
        let limited = trace_ids(&answer(&Search { limit, ..search.clone() }, &Memory(&spans)));
        prop_assert!(limited.len() == limit.min(all.len()) && limited.iter().all(|id| all.contains(id)));

        let first = answer(&search, &Slow(Memory(&spans), Cell::new(reads)));
        let mut paged = BTreeSet::from_iter(trace_ids(&first));
        if let Some(end_ns) = first.searched_back_to_ns {
            search.window.end_ns = end_ns;
            paged.extend(trace_ids(&answer(&search, &Memory(&spans))));
        }
        prop_assert_eq!(paged, expected);
    }

    #[test]
    fn a_condition_agrees_with_its_filter_and_its_negation(condition in condition(), spans in traces()) {
        let query = format!("{{ {condition} }}");
        let matched = evaluated(&query, &spans);
        if let Ok(filter) = span_filter(&query) {
            let ids = spans.iter().filter(|span| filter.matches(span)).map(|span| span.span_id.0);
            prop_assert_eq!(&matched, &ids.collect::<Vec<_>>());
        }
        let suggested = tag_filter(&query).unwrap();
        prop_assert!(matched.iter().all(|id| suggested.matches(&spans[*id as usize - 1])));
        let others: Vec<u64> = (1..=spans.len() as u64).filter(|id| !matched.contains(id)).collect();
        prop_assert_eq!(others, evaluated(&format!("{{ !(({condition}) && true) }}"), &spans));
    }

    #[test]
    fn a_condition_holds_if_it_holds_with_one_of_the_events(condition in event_condition(), spans in traces()) {
        let query = format!("{{ {condition} }}");
        let holds = |span: &Span, events: &[Event]| {
            !evaluated(&query, &[Span { events: events.to_vec(), ..span.clone() }]).is_empty()
        };
        let expected = spans.iter().filter(|span| match &span.events[..] {
            [] => holds(span, &[]),
            events => events.chunks(1).any(|event| holds(span, event)),
        });
        let found = span_ids(&answer(&search(&query), &Memory(&spans)));
        prop_assert_eq!(found, expected.map(|span| span.span_id.0).collect::<Vec<_>>());
    }

    /// The generated traces have repeated ids, missing parents and cycles of parents.
    #[test]
    fn structural_operators_follow_their_definitions(
        rows in vec((1..10u64, 0..10u64, any::<bool>(), any::<bool>()), 1..14),
        form in select(FORMS),
        relation in select(RELATIONS),
    ) {
        let spans = rows.iter().zip(0..).map(|(&(id, parent, left, right), start_ns)| Span {
            start_ns,
            attributes: vec![Attribute::new("left", left), Attribute::new("right", right)],
            ..span(id, parent)
        });
        let spans: Vec<Span> = spans.collect();
        let is_pair = |left: usize, right: usize| {
            rows[left].2 && rows[right].3 && Naive(&spans).holds(left, relation, right)
        };
        let expected = (0..rows.len()).filter(|&at| {
            let on_the_right = (0..rows.len()).any(|left| is_pair(left, at));
            match form {
                "" => on_the_right,
                "!" => rows[at].3 && !on_the_right,
                _ => on_the_right || (0..rows.len()).any(|right| is_pair(at, right)),
            }
        });
        let result = answer(&search(&format!("{{ .left }} {form}{relation} {{ .right }}")), &Memory(&spans));
        let sets = result.traces.iter().flat_map(|found| &found.span_sets);
        let starts = sets.flat_map(|set| &set.spans).map(|span| span.start_ns as usize);
        prop_assert_eq!(starts.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    }

    #[test]
    fn no_text_causes_a_panic(
        query in prop_oneof![Just(String::new()), query()],
        edits in vec((any::<prop::sample::Index>(), 0..3usize, r#"\PC{0,3}|[-{}()"`\\.|&!<>=~0-9eµs/*\n]{0,4}"#), 1..4),
        spans in traces(),
    ) {
        let mut characters: Vec<char> = query.chars().collect();
        for (at, removed, inserted) in edits {
            let at = at.index(characters.len() + 1);
            characters.splice(at..characters.len().min(at + removed), inserted.chars());
        }
        let text: String = characters.into_iter().collect();
        match plan(&text) {
            Ok(_) => prop_assert!(evaluated(&text, &spans).len() <= spans.len()),
            Err(error) => prop_assert_eq!(span_filter(&text).unwrap_err(), error),
        }
        prop_assert!(parse_field(&text).map_or(true, |fields| fields.len() <= 2));
    }
}
