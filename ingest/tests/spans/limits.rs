//! The limits of spans, at their edges.

use std::sync::Arc;

use quorate_allocations::peak_of;
use quorate_attribute::{SERVICE_NAME, Stream};
use quorate_ingest::DecodeError;
use quorate_ingest::spans::{MAX_VALUE_DEPTH, TRUNCATION_MARK as MARK};
use quorate_span::{Event, Link};

use super::*;

const SMALL: SpanLimits = SpanLimits {
    attribute_bytes: 32,
    attributes: 2,
};

/// Returns the span as both formats decode it within `limits`, and whether it counts as truncated.
fn within(limits: SpanLimits, span: Span) -> (Span, bool) {
    let spans = [span];
    let mut decoded = decode_protobuf(&encode_protobuf(&spans), &limits, 1 << 20).unwrap();
    let json = encode_json(&spans).to_string();
    assert_eq!(
        decode_json(json.as_bytes(), &limits, 1 << 20).unwrap().spans,
        decoded.spans
    );
    (decoded.spans.remove(0), decoded.truncated == 1)
}

fn value_within(limits: SpanLimits, value: Value) -> (Value, bool) {
    let attributes = vec![Attribute::new("a", value)];
    let (mut span, is_truncated) = within(limits, Span { attributes, ..span() });
    (span.attributes.remove(0).value, is_truncated)
}

fn numbered(count: i64) -> Vec<Attribute> {
    (0..count)
        .map(|key| Attribute::new(key.to_string(), key))
        .collect()
}

fn with_resource(resource: Vec<Attribute>) -> Span {
    let stream = Arc::new(Stream {
        resource,
        ..Stream::default()
    });
    Span { stream, ..span() }
}

#[test]
fn long_texts_are_cut_between_characters_and_marked() {
    for (sent, kept) in [
        ("x".repeat(32), "x".repeat(32)),
        ("x".repeat(33), "x".repeat(18) + MARK),
        ("😀".repeat(8), "😀".repeat(8)),
        ("😀".repeat(20), "😀".repeat(4) + MARK),
    ] {
        let with = |text: &str| Span {
            name: text.into(),
            status_message: text.into(),
            trace_state: text.into(),
            attributes: vec![Attribute::new(text, text)],
            ..with_resource(vec![Attribute::new(SERVICE_NAME, text)])
        };
        assert_eq!(within(SMALL, with(&sent)), (with(&kept), sent != kept));
    }
    let bytes = |count: usize, end: &str| Value::Bytes([&vec![0xff; count], end.as_bytes()].concat().into());
    assert_eq!(value_within(SMALL, bytes(32, "")), (bytes(32, ""), false));
    assert_eq!(value_within(SMALL, bytes(33, "")), (bytes(18, MARK), true));
}

#[test]
fn a_stack_trace_keeps_both_ends() {
    for (sent, kept) in [
        (
            format!("top\n{}", "x".repeat(28)),
            format!("top\n{}", "x".repeat(28)),
        ),
        (
            format!("top\n{}\nraised", "x".repeat(99)),
            format!("top\nxxxxx{MARK}xx\nraised"),
        ),
        (
            format!("{}\ncause", "x".repeat(99)),
            format!("xxxxxxxxx{MARK}xxx\ncause"),
        ),
        (format!("{0}\n{0}", "😀".repeat(9)), format!("😀😀{MARK}😀😀")),
    ] {
        let with = |text: &str| Span {
            status_message: text.into(),
            events: vec![Event {
                attributes: vec![Attribute::new("exception.stacktrace", text)],
                ..Event::default()
            }],
            ..span()
        };
        assert_eq!(within(SMALL, with(&sent)), (with(&kept), sent != kept));
    }
}

#[test]
fn keys_that_differ_only_in_what_is_cut_stay_distinct() {
    let attributes = ["a", "b"]
        .map(|end| Attribute::new("k".repeat(40) + end, end))
        .into();
    let (span, _) = within(SMALL, Span { attributes, ..span() });
    assert_eq!((span.attributes.len(), span.dropped_attributes), (1, 1));
}

#[test]
fn an_attribute_of_10_mb_is_cut_whatever_its_type() {
    let kilobyte = Value::from(&*"x".repeat(1_000));
    let entry = |key: i32| Attribute::new(key.to_string(), kilobyte.clone());
    for value in [
        Value::from(&*"x".repeat(10 << 20)),
        Value::Array(vec![kilobyte.clone(); 10_000].into()),
        Value::Map((0..10_000).map(entry).collect()),
    ] {
        let bytes = encode_protobuf(&[Span {
            attributes: vec![Attribute::new("a", value)],
            ..span()
        }]);
        let decoded = decode_protobuf(&bytes, &SpanLimits::DEFAULT, 8 << 10).unwrap();
        let kept = decoded.spans[0].attributes[0].value.to_string();
        assert!(
            decoded.truncated == 1 && kept.contains(MARK) && kept.len() < 2_200,
            "{kept}"
        );
    }
}

#[test]
fn the_items_of_a_value_share_its_limit() {
    let array = |count, end: Option<&str>| {
        Value::Array((0..count).map(Value::Int).chain(end.map(Value::from)).collect())
    };
    assert_eq!(value_within(SMALL, array(4, None)), (array(4, None), false));
    assert_eq!(value_within(SMALL, array(5, None)), (array(4, Some(MARK)), true));
}

#[test]
fn deep_values_are_cut_even_in_an_event() {
    let nested = |depth: usize, innermost: &str| {
        let value = (0..depth).fold(innermost.into(), |inner: Value, _| {
            Value::Map([Attribute::new("k", inner)].into())
        });
        let event = Event {
            attributes: vec![Attribute::new("a", value)],
            ..Event::default()
        };
        Span {
            events: vec![event],
            ..span()
        }
    };
    let read = |depth| within(SpanLimits::DEFAULT, nested(depth, "x"));
    assert_eq!(read(MAX_VALUE_DEPTH), (nested(MAX_VALUE_DEPTH, "x"), false));
    for depth in [MAX_VALUE_DEPTH + 1, 50] {
        assert_eq!(read(depth), (nested(MAX_VALUE_DEPTH, MARK), true));
    }
    let value = r#"{"arrayValue":{"values":["#.repeat(5_000) + &"]}}".repeat(5_000);
    assert_eq!(
        with_fields(&format!(r#""attributes":[{{"key":"a","value":{value}}}]"#)).truncated,
        1
    );
}

#[test]
fn further_attributes_events_and_links_are_dropped_and_counted() {
    let with = |count: i64, dropped: u32| {
        let attributes = numbered(count);
        let dropped_attributes = dropped;
        let event = Event {
            attributes: attributes.clone(),
            dropped_attributes,
            ..Event::default()
        };
        let link = Link {
            attributes: attributes.clone(),
            dropped_attributes,
            ..Link::default()
        };
        let stream = Stream {
            resource: attributes.clone(),
            dropped_resource_attributes: dropped,
            scope_attributes: attributes.clone(),
            dropped_scope_attributes: dropped,
            ..Stream::default()
        };
        Span {
            stream: Arc::new(stream),
            attributes,
            dropped_attributes,
            events: vec![event; count as usize],
            dropped_events: dropped,
            links: vec![link; count as usize],
            dropped_links: dropped,
            ..span()
        }
    };
    assert_eq!(within(SMALL, with(2, 10)), (with(2, 10), false));
    assert_eq!(within(SMALL, with(3, 10)), (with(2, 11), true));
}

#[test]
fn the_service_is_never_dropped() {
    let resource = [numbered(5), vec![Attribute::new(SERVICE_NAME, "shop")]].concat();
    for (attributes, kept) in [(0, 1), (2, 2), (5, 5), (6, 6)] {
        let (span, is_truncated) = within(
            SpanLimits { attributes, ..SMALL },
            with_resource(resource.clone()),
        );
        let found = (
            span.stream.resource.len(),
            span.stream.dropped_resource_attributes as usize,
        );
        assert_eq!(
            (span.service(), found, is_truncated),
            ("shop", (kept, 6 - kept), kept < 6)
        );
    }
}

#[test]
fn a_span_that_fits_no_log_entry_is_rejected() {
    let limits = SpanLimits {
        attribute_bytes: 1 << 20,
        ..SMALL
    };
    let named = |bytes: usize| Span {
        name: "x".repeat(bytes).into(),
        ..span()
    };
    let room = SpanLimits::SPAN_BYTES + 1 - named(1).memory_bytes() - Stream::default().memory_bytes();
    let decoded = decode_protobuf(
        &encode_protobuf(&[named(room + 1), named(room)]),
        &limits,
        usize::MAX,
    )
    .unwrap();
    assert!(decoded.spans == [named(room)] && decoded.memory_bytes < SpanLimits::SPAN_BYTES + 1_000);
    assert!(decoded.first_rejection.unwrap().contains("it takes 524289 bytes"));
}

#[test]
fn no_request_expands_beyond_its_memory() {
    let nothing = Value::Array(vec![Value::Empty; 200].into());
    let shared = with_resource(numbered(100));
    let scope = |number: usize| Span {
        stream: Arc::new(Stream {
            scope_name: number.to_string().into(),
            ..(*shared.stream).clone()
        }),
        ..span()
    };
    for spans in [
        vec![span(); 2_000],
        vec![
            Span {
                events: vec![Event::default(); 128],
                ..span()
            };
            100
        ],
        vec![
            Span {
                attributes: vec![Attribute::new("", Value::Empty); 128],
                ..span()
            };
            100
        ],
        vec![
            Span {
                attributes: vec![Attribute::new("", nothing)],
                ..span()
            };
            100
        ],
        (0..100).map(scope).collect(),
    ] {
        let bytes = encode_protobuf(&spans);
        let read = |max_bytes| peak_of(|| decode_protobuf(&bytes, &SpanLimits::DEFAULT, max_bytes));
        let (outcome, peak_bytes) = read(100_000);
        let error = outcome.unwrap_err();
        assert!(
            matches!(error, DecodeError::TooLarge { .. }) && error.to_string().contains("send fewer spans")
        );
        // The bound is generous because the list of spans doubles its capacity as it grows.
        assert!(peak_bytes < 300_000, "{peak_bytes}");
        let needed = from_protobuf(&bytes).memory_bytes;
        assert!(read(needed).0.is_ok() && read(needed - 1).0.is_err());
    }
}
