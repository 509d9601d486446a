//! The decoders and encoders of spans.

mod limits;
mod messages;
mod round_trips;
mod translations;

use quorate_attribute::{Attribute, Value};
use quorate_ingest::spans::{
    DecodedSpans, SpanLimits, decode_json, decode_protobuf, encode_json, encode_protobuf,
};
use quorate_span::{Kind, Span, SpanId, Status, TraceId};
use serde_json::json;

const JSON: &[u8] = include_bytes!("../push/samples/spans.json");
/// The request in `JSON`, as protobuf written by OpenTelemetry's package for Python.
const PROTOBUF: &[u8] = include_bytes!("../push/samples/spans.pb");

fn span() -> Span {
    Span {
        trace_id: TraceId(1),
        span_id: SpanId(2),
        ..Span::default()
    }
}

fn from_protobuf(bytes: &[u8]) -> DecodedSpans {
    decode_protobuf(bytes, &SpanLimits::DEFAULT, usize::MAX).unwrap()
}

fn from_json(bytes: &[u8]) -> DecodedSpans {
    decode_json(bytes, &SpanLimits::DEFAULT, usize::MAX).unwrap()
}

/// Reads a valid span, and then one with these further fields.
fn with_fields(fields: &str) -> DecodedSpans {
    let ids = r#""traceId":"000000000000000000000000000000aB","spanId":"0000000000000002""#;
    let spans = format!("{{{ids}}},{{{ids},{fields}}}");
    from_json(format!(r#"{{"resource_spans":[{{"scopeSpans":[{{"spans":[{spans}]}}]}}]}}"#).as_bytes())
}

#[test]
fn every_field_is_read_and_written_as_opentelemetry_does_it() {
    let decoded = from_protobuf(PROTOBUF);
    assert_eq!(decoded.spans, from_json(JSON).spans);
    assert_eq!(encode_protobuf(&decoded.spans), PROTOBUF);
    assert_eq!(
        encode_json(&decoded.spans),
        serde_json::from_slice::<serde_json::Value>(JSON).unwrap()
    );
    let span = &decoded.spans[0];
    assert_eq!(
        (span.service(), span.kind, span.status, span.duration_ns),
        ("shop", Kind::Server, Status::Error, 250_000_000)
    );
    assert_eq!(encode_json(&[]), json!({"resourceSpans": []}));
}

#[test]
fn an_export_of_tempo_is_not_acknowledged() {
    let refused = quorate_ingest::spans::decode_json(br#"{"batches":[]}"#, &SpanLimits::DEFAULT, 1 << 20);
    assert!(refused.unwrap_err().to_string().contains("resourceSpans"));
}

#[test]
fn an_integer_beyond_64_bits_becomes_a_float() {
    for (sent, value) in [
        ("1e+21", Value::Float(1e21)),
        ("-1e+21", Value::Float(-1e21)),
        ("9223372036854775808", Value::Float(2f64.powi(63))),
        ("\"18446744073709551615\"", Value::Float(2f64.powi(64))),
        ("9223372036854775807", Value::Int(i64::MAX)),
        ("\"-9223372036854775808\"", Value::Int(i64::MIN)),
    ] {
        let decoded = with_fields(&format!(
            r#""attributes":[{{"key":"n","value":{{"intValue":{sent}}}}}]"#
        ));
        assert_eq!(
            decoded.spans[1].attributes,
            [Attribute::new("n", value)],
            "{sent}"
        );
    }
}

#[test]
fn a_wrong_id_costs_only_its_span() {
    for (fields, why) in [
        (r#""traceId":"""#, "trace id must have 16 bytes"),
        (r#""traceId":"0000000000000001""#, "trace id must have 16 bytes"),
        (r#""traceId":"AQIDBAUGBwgJCgsMDQ4PEA==""#, "32 hexadecimal digits"),
        (
            r#""traceId":"00000000000000000000000000000000""#,
            "trace id must not be all zeros",
        ),
        (r#""spanId":"00000000000000001""#, "span id must have 8 bytes"),
        (r#""spanId":"+100000000000001""#, "span id must have 8 bytes"),
        (r#""spanId":"0000000000000000""#, "span id must not be all zeros"),
        (
            r#""parentSpanId":"01""#,
            "parent's id must be empty or have 8 bytes",
        ),
    ] {
        let decoded = with_fields(fields);
        assert_eq!((decoded.spans.len(), decoded.rejected), (1, 1), "{fields}");
        let found = decoded.first_rejection.unwrap();
        assert!(found.starts_with("span 2 ") && found.contains(why), "{found}");
    }
}

#[test]
fn what_is_odd_is_repaired() {
    let read = |fields: &str| with_fields(fields).spans.remove(1);
    assert_eq!(read(r#""parentSpanId":"""#).parent_id, None);
    assert_eq!(read(r#""parentSpanId":"0000000000000000""#).parent_id, None);
    let backwards = read(r#""startTimeUnixNano":9,"endTimeUnixNano":"8""#);
    assert_eq!((backwards.start_ns, backwards.duration_ns), (9, 0));
    let without_start = read(r#""endTimeUnixNano":"8""#);
    assert_eq!((without_start.start_ns, without_start.duration_ns), (8, 0));
    let unknown = read(r#""kind":6,"status":{"code":-1},"other":[1]"#);
    assert_eq!((unknown.kind, unknown.status), (Kind::Unspecified, Status::Unset));
    let named = read(r#""kind":"SPAN_KIND_CONSUMER","status":{"code":"STATUS_CODE_OK"}"#);
    assert_eq!((named.kind, named.status), (Kind::Consumer, Status::Ok));
    assert!(read(r#""name":"a\ud83d""#).name.starts_with("a\u{fffd}"));
    let linked = read(r#""links":[{"traceId":"01"},{"traceState":"a"}],"droppedLinksCount":4294967295"#);
    assert_eq!(
        (linked.links.len(), linked.links[0].trace_id, linked.dropped_links),
        (1, TraceId(0), u32::MAX)
    );

    let mut bytes = encode_protobuf(&[Span {
        name: "a?c".into(),
        ..span()
    }]);
    *bytes.iter_mut().find(|byte| **byte == b'?').unwrap() = 0xff;
    assert_eq!(&*from_protobuf(&bytes).spans[0].name, "a\u{fffd}c");
}

#[test]
fn the_last_value_of_a_key_wins_in_short_and_long_lists() {
    for keys in [1, 32, 33, 34, 60] {
        let list = |value: i64| (0..keys).map(move |key| Attribute::new(key.to_string(), value));
        let attributes = Vec::from_iter(list(1).chain(list(2)));
        let decoded = from_protobuf(&encode_protobuf(&[Span { attributes, ..span() }]));
        assert_eq!(decoded.spans[0].attributes, Vec::from_iter(list(2)));
        assert_eq!(
            (decoded.spans[0].dropped_attributes, decoded.truncated),
            (keys, 0)
        );
    }
    let map = |values: &[i64]| {
        vec![Attribute::new(
            "m",
            Value::Map(values.iter().map(|value| Attribute::new("k", *value)).collect()),
        )]
    };
    let decoded = from_protobuf(&encode_protobuf(&[Span {
        attributes: map(&[1, 2]),
        ..span()
    }]));
    assert_eq!(decoded.spans[0].attributes, map(&[2]));
}

#[test]
fn another_signal_is_not_acknowledged() {
    let error = decode_json(br#"{"resource_logs":[]}"#, &SpanLimits::DEFAULT, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("only spans"), "{error}");
    let metrics = from_protobuf(include_bytes!("../push/samples/otlp.pb"));
    assert!(metrics.spans.is_empty() && metrics.rejected > 0);
}

/// `QUORATE_SPANS_DIR` is a folder of OTLP requests as JSON, such as the fixtures of Jaeger's storage tests.
#[test]
#[ignore = "needs QUORATE_SPANS_DIR"]
fn manual_requests_of_other_projects_are_read_whole() {
    let mut spans = 0;
    for file in std::fs::read_dir(std::env::var("QUORATE_SPANS_DIR").unwrap()).unwrap() {
        let path = file.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        if !text.contains("resourceSpans") {
            continue;
        }
        let request: serde_json::Value = serde_json::from_str(&text).unwrap();
        let items = |of: &serde_json::Value, name: &str| of[name].as_array().cloned().unwrap_or_default();
        let scopes = items(&request, "resourceSpans")
            .into_iter()
            .flat_map(|it| items(&it, "scopeSpans"));
        let sent = scopes.flat_map(|it| items(&it, "spans")).count();
        let decoded = from_json(text.as_bytes());
        assert_eq!(
            (decoded.spans.len(), decoded.truncated, decoded.first_rejection),
            (sent, 0, None),
            "{path:?}"
        );
        let again = from_json(encode_json(&decoded.spans).to_string().as_bytes());
        assert_eq!(
            encode_protobuf(&again.spans),
            encode_protobuf(&decoded.spans),
            "{path:?}"
        );
        spans += sent;
    }
    println!("{spans} spans");
    assert!(spans > 0);
}
