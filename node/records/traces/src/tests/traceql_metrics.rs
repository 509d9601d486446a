//! TraceQL metrics queries, on a real store and in a cluster.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use quorate_records::{Options, Position, Store, encode_entry};
use quorate_span::{Event, Status};
use quorate_span_store::{SPANS, encode_part};
use quorate_traceql::{MetricsError, MetricsPlan, MetricsQuery, MetricsResult, Step, finish};

use super::*;
use crate::execute::execute;
use crate::message::{ReadQuery, Response};

const SECOND_NS: u64 = 1_000_000_000;

fn query(text: &str) -> MetricsQuery {
    MetricsQuery {
        text: text.to_owned(),
        start_ns: 8 * SECOND_NS,
        end_ns: 12 * SECOND_NS,
        now_ns: u64::MAX,
        step: Step::Nanoseconds(4 * SECOND_NS),
        exemplars: 5,
    }
}

/// Returns a store with one entry for each list of spans. The store is flushed after each entry whose flag is set.
fn stored(entries: &[(Vec<Span>, bool)]) -> (Arc<Store>, tempfile::TempDir) {
    let dir = tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap();
    let options = Options {
        row_group_records: 4,
        ..Options::default()
    };
    let store = Store::open(&SPANS, dir.path(), options).unwrap();
    for ((spans, is_flushed), index) in entries.iter().zip(1..) {
        let write = quorate_records::Command::Write(vec![encode_part("a", &Vec::from_iter(spans))]);
        store
            .apply(Position { term: 1, index }, &encode_entry(&SPANS, 1, &write))
            .unwrap();
        if *is_flushed {
            store.flush().unwrap();
        }
    }
    (store, dir)
}

fn computed(store: &Store, text: &str) -> MetricsResult {
    let reader = store.reader("a", Arc::new(|| false));
    let response = execute(reader, &ReadQuery::Metrics(query(text)), MEMORY_BYTES).unwrap();
    let sent = postcard::to_vec(&response).unwrap();
    let Response::Metrics(partial) = postcard::from_bytes(&sent).unwrap() else {
        panic!("{response:?}");
    };
    finish(&MetricsPlan::new(&query(text)).unwrap(), vec![partial]).unwrap()
}

/// Generates attributes. The floats are chosen so that their sums are exact in whatever order they are added.
fn attributes() -> impl Strategy<Value = Vec<Attribute>> {
    let value = select(vec![
        Value::Int(1),
        Value::Int(5),
        Value::Int(900),
        Value::Float(2.5),
        Value::Float(f64::NAN),
        "nil".into(),
        true.into(),
        Value::Array([7.into()].into()),
        Value::Array([1.into(), 5.into()].into()),
        Value::Empty,
    ]);
    vec(proptest::option::of(value), 2).prop_map(|values| {
        let pairs = ["a", "b"].into_iter().zip(values);
        Vec::from_iter(pairs.filter_map(|(key, value)| Some(Attribute::new(key, value?))))
    })
}

/// Generates a span. There are so few ids that some spans are copies of others.
fn span() -> impl Strategy<Value = Span> {
    let ids = (1..4u128, 1..5u64, 0..3u64);
    let own = (
        3..14u64,
        0..5_000u64,
        select(Status::ALL),
        select(&["x", "y"][..]),
    );
    (ids, own, vec(attributes(), 2..5)).prop_map(|((trace, id, parent), own, lists)| {
        let (start_s, duration_ns, status, name) = own;
        let events = lists[2..].iter().map(|attributes| Event {
            attributes: attributes.clone(),
            ..Event::default()
        });
        Span {
            stream: Arc::new(Stream {
                resource: lists[0].clone(),
                ..Stream::default()
            }),
            trace_id: TraceId(trace),
            span_id: SpanId(id),
            parent_id: (parent > 0).then_some(SpanId(parent)),
            name: name.into(),
            start_ns: start_s * SECOND_NS,
            duration_ns,
            status,
            attributes: lists[1].clone(),
            events: events.collect(),
            ..Span::default()
        }
    })
}

/// Generates the two parts of a query: a condition, and a function with its grouping.
fn parts() -> impl Strategy<Value = (&'static str, String)> {
    const CONDITIONS: &[&str] = &[
        "",
        "status = error",
        "duration > 2us || name = \"x\"",
        ".a > 1",
        "span.b != nil",
        "event.a = 5",
        "nestedSetParent < 0",
    ];
    const FUNCTIONS: &[&str] = &[
        "rate()",
        "count_over_time()",
        "min_over_time(X)",
        "max_over_time(X)",
        "sum_over_time(X)",
        "avg_over_time(X)",
        "histogram_over_time(X)",
        "quantile_over_time(X, 0.5, 0.9)",
    ];
    const OPERANDS: &[&str] = &["duration", ".a", "span.b", "resource.a", "event.a"];
    const OTHERS: &[&str] = &[
        "name",
        "status",
        "kind",
        ".service.name",
        "span:parentID",
        "trace:id",
    ];
    let by = vec(select([OPERANDS, OTHERS].concat()), 0..3);
    (select(CONDITIONS), select(FUNCTIONS), select(OPERANDS), by).prop_map(
        |(condition, function, operand, by)| {
            let function = function.replace('X', operand);
            if by.is_empty() {
                return (condition, function);
            }
            (condition, format!("{function} by ({})", by.join(", ")))
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The same query with `coalesce()` is the reference: that stage makes the query read whole traces, and doesn't
    /// change the result.
    #[test]
    fn columns_give_the_same_series_as_whole_traces(
        entries in vec((vec(span(), 1..10), any::<bool>()), 1..4),
        queries in vec(parts(), 16),
    ) {
        let (store, _dir) = stored(&entries);
        for (condition, function) in queries {
            let text = format!("{{ {condition} }} | {function}");
            let of_traces = computed(&store, &format!("{{ {condition} }} | coalesce() | {function}"));
            prop_assert_eq!(computed(&store, &text), of_traces, "{}", text);
        }
    }
}

#[test]
fn the_messages_keep_their_bytes_and_no_change_of_them_causes_a_panic() {
    let query = MetricsQuery {
        start_ns: 8,
        end_ns: 12,
        now_ns: 13,
        step: Step::Nanoseconds(4),
        ..query("{}|rate()by(name)")
    };
    let plan = MetricsPlan::new(&query).unwrap();
    let asked = ReadQuery::Metrics(query);
    let bytes = postcard::to_vec(&asked).unwrap();
    assert_eq!(bytes, b"\x06\x11{}|rate()by(name)\x08\x0c\x0d\x02\x04\x05");
    let mut spans = request([1]).spans;
    spans[0].start_ns = 9;
    let (store, _dir) = stored(&[(spans, false)]);
    let response = execute(store.reader("a", Arc::new(|| false)), &asked, MEMORY_BYTES).unwrap();
    let bytes = postcard::to_vec(&response).unwrap();
    let groups = b"\x01\x01\x01\x03odd";
    let cells = [1, 0, 1, 0, 1];
    let exemplars = [1, 0, 1, 0, 1, 9];
    assert_eq!(
        bytes,
        [
            &[7][..],
            groups,
            &cells,
            &[0; 8],
            &exemplars,
            &[0; 8],
            &[1, 0, 0, 0]
        ]
        .concat()
    );
    for (at, byte) in (0..bytes.len()).flat_map(|at| [0, 2, 64, 255].map(|byte| (at, byte))) {
        let mut changed = bytes.clone();
        changed[at] = byte;
        if let Ok(Response::Metrics(partial)) = postcard::from_bytes(&changed) {
            let error = finish(&plan, vec![partial]).err();
            assert!(matches!(error, None | Some(MetricsError::Mismatch)), "{error:?}");
        }
    }
}

#[test]
fn the_series_count_as_memory_of_the_read_and_are_bounded() {
    let wide = |id: u64| Span {
        name: format!("{id:>65000}").repeat(16).into(),
        start_ns: 9 * SECOND_NS,
        ..request([id]).spans.remove(0)
    };
    let (store, _dir) = stored(&Vec::from_iter((1..=70).map(|id| (vec![wide(id)], false))));
    let refusal = |max_bytes| {
        let reader = store
            .reader("a", Arc::new(|| false))
            .reserving(move |bytes| bytes <= max_bytes);
        let by_name = ReadQuery::Metrics(query("{} | rate() by (name)"));
        execute(reader, &by_name, MEMORY_BYTES).map(drop).unwrap_err()
    };
    assert_eq!(refusal(48 << 20).code, ErrorCode::Timeout);
    let error = refusal(u64::MAX);
    assert!(
        error.code == ErrorCode::QueryLimit && error.message.contains("64 MiB"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_merges_the_series_of_all_groups() {
    let (testbed, nodes) = start(Config::default()).await;
    let counts = async |traces: &Traces, tenant| {
        let query = query("{} | count_over_time() by (name)");
        let read = ReadOptions::default();
        let result = traces.metrics(&caller(tenant), query, read).await.unwrap();
        Vec::from_iter(
            result
                .series
                .into_iter()
                .flat_map(|series| series.samples)
                .map(|(_, count)| count),
        )
    };
    assert!(counts(&nodes[0], "a").await.is_empty());
    store(&testbed, &nodes[0], "a", request(1..=11)).await;
    for traces in &nodes {
        assert_eq!(counts(traces, "a").await, [2.0, 1.0, 2.0, 2.0]);
        assert!(counts(traces, "b").await.is_empty());
    }
    testbed.stop().await;
}
