//! Zipkin's and Jaeger's JSON.

use std::sync::Arc;

use quorate_allocations::peak_of;
use quorate_attribute::{SERVICE_NAME, Stream};
use quorate_ingest::DecodeError;
use quorate_ingest::spans::{SpanFormat, decode_jaeger};
use quorate_span::{Event, Link};

use super::*;

fn from_zipkin(spans: serde_json::Value) -> Result<DecodedSpans, DecodeError> {
    SpanFormat::Zipkin.decode(spans.to_string().as_bytes(), &SpanLimits::DEFAULT, 1 << 20)
}

#[test]
fn zipkins_spans_are_translated_as_by_the_collector() {
    let body = include_bytes!("../../fuzz/seeds/zipkin/spans.json");
    let decoded = SpanFormat::Zipkin.decode(body, &SpanLimits::DEFAULT, 1 << 20);
    let start_ns = 1_700_000_000_000_001_000;
    let ids = Span {
        trace_id: TraceId(0xa1),
        span_id: SpanId(0xb2),
        ..Span::default()
    };
    let client = Span {
        stream: Arc::new(Stream {
            resource: vec![
                Attribute::new(SERVICE_NAME, "shop"),
                Attribute::new("host.name", "h1"),
            ],
            scope_name: "brave".into(),
            scope_version: "6".into(),
            ..Stream::default()
        }),
        parent_id: Some(SpanId(0xb1)),
        trace_state: "a=1".into(),
        name: "get /cart".into(),
        kind: Kind::Client,
        start_ns,
        duration_ns: 250_000,
        status: Status::Error,
        status_message: "refused".into(),
        attributes: vec![
            Attribute::new("network.local.address", "10.0.0.1"),
            Attribute::new("net.host.port", 80),
            Attribute::new("network.peer.address", "2001:db8::2"),
            Attribute::new("net.peer.port", 8080),
            Attribute::new("service.peer.name", "cart"),
            Attribute::new("peer.service", "cart"),
            Attribute::new("http.status_code", "500"),
            Attribute::new("error", "refused"),
        ],
        events: vec![
            Event {
                time_ns: start_ns + 1_000,
                name: "a|b|c".into(),
                ..Event::default()
            },
            Event {
                time_ns: start_ns + 2_000,
                name: "retry".into(),
                attributes: vec![Attribute::new("n", 2), Attribute::new("why", "a|b")],
                dropped_attributes: 1,
            },
        ],
        links: vec![Link {
            trace_id: TraceId(0xc1),
            span_id: SpanId(0xc2),
            trace_state: "b=2".into(),
            attributes: vec![Attribute::new("ratio", Value::Float(0.5))],
            ..Link::default()
        }],
        ..ids.clone()
    };
    let spans = decoded.unwrap().spans;
    assert_eq!(spans[1].start_ns / 1_000, start_ns / 1_000);
    let late = Span {
        kind: Kind::Internal,
        start_ns: spans[1].start_ns,
        status: Status::Ok,
        attributes: vec![
            Attribute::new("otel.zipkin.absentField.startTime", true),
            Attribute::new("zipkin.shared", true),
        ],
        ..ids
    };
    assert_eq!(spans, [client, late]);
}

#[test]
fn what_the_exporters_of_opentelemetry_send_to_zipkin_is_found_as_by_otlp() {
    let annotations = [
        r#"{"exception": {"n": 1}}"#,
        r#""retry":{"n":1}"#,
        r#"{"a": {}, "b": {}}"#,
    ];
    let decoded = from_zipkin(json!([{
        "traceId": "1", "id": "1", "timestamp": 5, "duration": 1,
        "tags": {"otel.scope.name": "shop", "otel.status_code": "ERROR", "error": "no stock"},
        "annotations": annotations.map(|value| json!({"timestamp": 5, "value": value})),
    }]));
    let span = &decoded.unwrap().spans[0];
    assert_eq!((span.kind, &*span.status_message), (Kind::Internal, "no stock"));
    let events = Vec::from_iter(
        span.events
            .iter()
            .map(|event| (&*event.name, event.attributes.len())),
    );
    assert_eq!(events, [("exception", 1), ("retry", 1), (annotations[2], 0)]);
}

#[test]
fn an_unknown_kind_of_zipkin_is_kept() {
    let of_kind = |kind| json!({"traceId": "1", "id": "1", "timestamp": 5, "kind": kind});
    let spans = from_zipkin(json!(["SERVER ", "BROKER"].map(of_kind)))
        .unwrap()
        .spans;
    assert_eq!((spans[0].kind, spans[1].kind), (Kind::Server, Kind::Unspecified));
    assert_eq!(spans[1].attributes, [Attribute::new("zipkin.kind", "BROKER")]);
}

#[test]
fn a_span_without_a_timestamp_starts_within_its_trace() {
    let decoded = from_zipkin(json!([
        {"traceId": "1", "id": "1", "timestamp": 5},
        {"traceId": "1", "id": "2", "annotations": [{"timestamp": 7, "value": "late"}]},
        {"traceId": "1", "id": "3", "duration": 2},
        {"traceId": "2", "id": "1"},
    ]));
    let spans = decoded.unwrap().spans;
    let times = Vec::from_iter(spans.iter().map(|span| (span.start_ns / 1_000, span.duration_ns)));
    assert_eq!(times, [(5, 0), (7, 0), (5, 2_000), (0, 0)]);
    assert!(Arc::ptr_eq(&spans[0].stream, &spans[3].stream));
}

#[test]
fn the_parts_of_a_span_are_no_copies_of_each_other_and_a_resent_part_is_one() {
    let starts = || {
        let parts = [
            json!({"traceId": "1", "id": "1", "timestamp": 5, "duration": 3}),
            json!({"traceId": "1", "id": "1", "timestamp": 5, "tags": {"error": "timeout"}}),
            json!({"traceId": "1", "id": "1", "tags": {"user": "7"}}),
            json!({"traceId": "1", "id": "1", "tags": {"error": "timeout"}}),
        ];
        parts.map(|part| from_zipkin(json!([part])).unwrap().spans[0].start_ns)
    };
    assert_eq!(std::collections::BTreeSet::from(starts()).len(), 4);
    assert_eq!((starts(), starts()[0]), (starts(), 5_000));
}

#[test]
fn an_invalid_span_of_zipkin_costs_only_itself() {
    for (key, value, why) in [
        ("traceId", json!("xyz"), "1 to 32 hexadecimal digits"),
        ("id", json!("0"), "all zeros"),
        ("parentId", json!("1".repeat(17)), "1 to 16 hexadecimal digits"),
        ("timestamp", json!(1_700_000_000_000_000_000_u64), "microseconds"),
        ("tags", json!({"a": []}), "in place of a text"),
        ("annotations", json!([{"timestamp": "soon"}]), "microseconds"),
    ] {
        let valid = json!({"traceId": "1", "id": "2", "name": "get"});
        let mut invalid = valid.clone();
        invalid[key] = value;
        let decoded = from_zipkin(json!([valid, invalid, valid])).unwrap();
        let found = decoded.first_rejection.unwrap();
        assert!(
            found.starts_with("span 2 (\"get\"") && found.contains(why),
            "{found}"
        );
        assert_eq!((decoded.spans.len(), decoded.rejected), (2, 1));
    }
    for (body, why) in [
        (json!({}), "a list"),
        (json!([{"binaryAnnotations": []}]), "version 1"),
    ] {
        assert!(from_zipkin(body).unwrap_err().to_string().contains(why));
    }
}

#[test]
fn zipkins_spans_have_the_limits_of_otlp() {
    let tags = serde_json::Value::from_iter((0..130).map(|key| (key.to_string(), "x".repeat(3_000))));
    let decoded = from_zipkin(json!([{"traceId": "1", "id": "2", "timestamp": 1, "tags": tags}])).unwrap();
    let span = &decoded.spans[0];
    assert_eq!(
        (decoded.truncated, span.attributes.len(), span.dropped_attributes),
        (1, 128, 2)
    );
    assert_eq!(span.attributes[0].value.to_string().len(), 2_048);
    // The resources count towards the memory limit even if their spans are rejected.
    let spans = (0..20_000).map(|number| json!({"localEndpoint": {"serviceName": number}}));
    let body = serde_json::Value::from_iter(spans).to_string();
    let (outcome, peak_bytes) =
        peak_of(|| SpanFormat::Zipkin.decode(body.as_bytes(), &SpanLimits::DEFAULT, 100_000));
    assert!(
        matches!(outcome, Err(DecodeError::TooLarge { .. })) && peak_bytes < 300_000,
        "{peak_bytes}"
    );
}

#[test]
fn jaegers_download_is_translated() {
    let tag = |key, kind, value: serde_json::Value| json!({"key": key, "type": kind, "value": value});
    let reference = |kind, trace| json!({"refType": kind, "traceID": trace, "spanID": "9"});
    let sent = json!({
        "traceID": "1", "spanID": "2", "operationName": "get", "startTime": 5, "duration": 7, "processID": "p1",
        "references": [reference("FOLLOWS_FROM", "8"), reference("CHILD_OF", "1")],
        "tags": [
            tag("span.kind", "string", json!("server")), tag("error", "bool", json!(true)),
            tag("otel.status_description", "string", json!("why")), tag("otel.scope.name", "string", json!("lib")),
            tag("large", "int64", json!(i64::MAX.to_string())), tag("whole", "float64", json!(1)),
            tag("bytes", "binary", json!("AQ==")), tag("digits", "string", json!("1")),
        ],
        "logs": [{"timestamp": 6, "fields": [tag("event", "string", json!("retry")), tag("n", "int64", json!(2))]}],
    });
    let expected = Span {
        stream: Arc::new(Stream {
            resource: vec![Attribute::new(SERVICE_NAME, "shop"), Attribute::new("up", true)],
            scope_name: "lib".into(),
            ..Stream::default()
        }),
        parent_id: Some(SpanId(9)),
        name: "get".into(),
        kind: Kind::Server,
        start_ns: 5_000,
        duration_ns: 7_000,
        status: Status::Error,
        status_message: "why".into(),
        attributes: vec![
            Attribute::new("large", i64::MAX),
            Attribute::new("whole", Value::Float(1.0)),
            Attribute::new("bytes", Value::Bytes([1].into())),
            Attribute::new("digits", "1"),
        ],
        events: vec![Event {
            time_ns: 6_000,
            name: "retry".into(),
            attributes: vec![Attribute::new("n", 2)],
            ..Event::default()
        }],
        links: vec![Link {
            trace_id: TraceId(8),
            span_id: SpanId(9),
            attributes: vec![Attribute::new("opentracing.ref_type", "follows_from")],
            ..Link::default()
        }],
        ..span()
    };
    let process = json!({"serviceName": "shop", "tags": [tag("up", "bool", json!(true))]});
    let trace = json!({"spans": [sent, {"processID": "p2"}], "processes": {"p1": process}});
    for body in [json!({"data": [trace]}), trace] {
        let decoded = decode_jaeger(body.to_string().as_bytes(), &SpanLimits::DEFAULT, 1 << 20).unwrap();
        assert_eq!(decoded.spans, std::slice::from_ref(&expected));
        assert!(decoded.first_rejection.unwrap().contains("processID"));
    }
}
