//! Tests that arbitrary spans survive a round trip through both formats, and that damaged input makes no decoder panic.

use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use prost::Message as _;
use quorate_attribute::{Stream, Text};
use quorate_ingest::spans::SpanFormat;
use quorate_span::{Event, Link};

use super::messages::TracesData;
use super::*;

fn text() -> impl Strategy<Value = Text> {
    prop_oneof![4 => vec(any::<char>(), 0..4), 1 => vec(any::<char>(), 40..50)]
        .prop_map(|letters| String::from_iter(letters).into())
}

fn count() -> impl Strategy<Value = u32> {
    prop_oneof![Just(0), any::<u32>()]
}

fn list(values: impl Strategy<Value = Value>) -> impl Strategy<Value = Vec<Attribute>> {
    btree_map(text(), values, 0..3).prop_map(|map| {
        map.into_iter()
            .map(|(key, value)| Attribute { key, value })
            .collect()
    })
}

fn attributes() -> impl Strategy<Value = Vec<Attribute>> {
    let scalar = prop_oneof![
        Just(Value::Empty),
        text().prop_map(Value::Text),
        any::<bool>().prop_map(Value::Bool),
        prop_oneof![any::<i64>(), Just(i64::MIN), Just(0)].prop_map(Value::Int),
        prop_oneof![any::<f64>(), Just(f64::INFINITY)].prop_map(Value::Float),
        vec(any::<u8>(), 0..5).prop_map(|bytes| Value::Bytes(bytes.into())),
    ];
    list(scalar.prop_recursive(2, 4, 2, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(|values| Value::Array(values.into())),
            list(inner).prop_map(|entries| Value::Map(entries.into())),
        ]
    }))
}

prop_compose! {
    fn stream()(lists in [attributes(), attributes()], counts in [count(), count()], texts in [text(), text(), text(), text()]) -> Stream {
        let [resource, scope_attributes] = lists;
        let [dropped_resource_attributes, dropped_scope_attributes] = counts;
        let [resource_schema_url, scope_name, scope_version, scope_schema_url] = texts;
        Stream {
            resource, dropped_resource_attributes, resource_schema_url,
            scope_name, scope_version, scope_attributes, dropped_scope_attributes, scope_schema_url,
        }
    }
}

prop_compose! {
    fn event()(time_ns: u64, name in text(), attributes in attributes(), dropped_attributes in count()) -> Event {
        Event { time_ns, name, attributes, dropped_attributes }
    }
}

prop_compose! {
    fn link()(ids: (u128, u64), trace_state in text(), attributes in attributes(), counts in [count(), count()]) -> Link {
        let [flags, dropped_attributes] = counts;
        Link { trace_id: TraceId(ids.0), span_id: SpanId(ids.1), trace_state, flags, attributes, dropped_attributes }
    }
}

prop_compose! {
    fn any_span()(
        ids in (1u128.., 1u64.., proptest::option::of(1u64..)),
        times: (u64, u64),
        texts in [text(), text(), text()],
        counts in [count(), count(), count(), count()],
        (kind, status) in (select(Kind::ALL), select(Status::ALL)),
        (attributes, events, links) in (attributes(), vec(event(), 0..3), vec(link(), 0..3)),
    ) -> Span {
        let [trace_state, name, status_message] = texts;
        let [flags, dropped_attributes, dropped_events, dropped_links] = counts;
        Span {
            stream: Arc::default(), trace_id: TraceId(ids.0), span_id: SpanId(ids.1), parent_id: ids.2.map(SpanId),
            start_ns: times.0.min(times.1).max(1), duration_ns: times.0.max(1).abs_diff(times.1.max(1)),
            trace_state, flags, name, kind, status, status_message,
            attributes, dropped_attributes, events, dropped_events, links, dropped_links,
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn spans_survive_protobuf_json_and_prost(stream in stream(), mut spans in vec(any_span(), 0..4)) {
        spans.iter_mut().for_each(|span| span.stream = Arc::new(stream.clone()));
        let bytes = encode_protobuf(&spans);
        prop_assert_eq!(&TracesData::decode(&*bytes).unwrap().encode_to_vec(), &bytes);
        prop_assert_eq!(&from_protobuf(&bytes).spans, &spans);
        prop_assert_eq!(&from_json(encode_json(&spans).to_string().as_bytes()).spans, &spans);
    }
}

proptest! {
    #[test]
    fn damage_gives_an_error_or_valid_spans(
        (format, body) in select(vec![(SpanFormat::Protobuf, PROTOBUF), (SpanFormat::Json, JSON)]),
        changes in vec(any::<(Index, u8)>(), 1..4),
        limits in (0..40usize, 0..8usize),
    ) {
        let mut body = body.to_vec();
        for (at, byte) in changes {
            *at.get_mut(&mut body) = byte;
        }
        let limits = SpanLimits { attribute_bytes: limits.0, attributes: limits.1 };
        let decoded = format.decode(&body, &limits, 1 << 20).unwrap_or_default();
        let again = from_protobuf(&encode_protobuf(&decoded.spans));
        prop_assert_eq!((again.spans.len(), again.rejected), (decoded.spans.len(), 0));
    }
}

#[test]
fn a_request_that_is_cut_short_is_refused() {
    for (format, body) in [
        (SpanFormat::Protobuf, PROTOBUF),
        (SpanFormat::Json, JSON.trim_ascii_end()),
    ] {
        for length in 1..body.len() {
            assert!(
                format
                    .decode(&body[..length], &SpanLimits::DEFAULT, usize::MAX)
                    .is_err(),
                "{length}"
            );
        }
    }
}

#[test]
fn spans_are_grouped_by_resource_and_scope_and_share_their_texts() {
    let spans = [("a", "x"), ("b", "x"), ("a", "y"), ("a", "x")].map(|(service, scope)| Span {
        stream: Arc::new(Stream {
            resource: vec![Attribute::new("service.name", service)],
            scope_name: scope.into(),
            ..Stream::default()
        }),
        name: "GET".into(),
        ..span()
    });
    let bytes = encode_protobuf(&spans);
    let resources = TracesData::decode(&*bytes).unwrap().resource_spans.into_iter();
    let sizes = resources.map(|it| Vec::from_iter(it.scope_spans.iter().map(|it| it.spans.len())));
    assert_eq!(Vec::from_iter(sizes), [vec![2, 1], vec![1]]);
    let read = from_protobuf(&bytes).spans;
    assert_eq!(read, [0, 3, 2, 1].map(|at| spans[at].clone()));
    assert!(Arc::ptr_eq(&read[0].stream, &read[1].stream) && Arc::ptr_eq(&read[0].name, &read[1].name));
}
