//! Spans by OTLP/HTTP.

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_attribute::Attribute;
use quorate_ingest::DecodeLimits;
use quorate_ingest::spans::{encode_json, encode_protobuf};
use quorate_span::{Event, Span, SpanId, TraceId};

use super::*;

const PROTOBUF: (&str, &str) = ("content-type", MEDIA);
const JSON: (&str, &str) = ("content-type", "application/json");
const GZIP: (&str, &str) = ("content-encoding", "gzip");

fn span(id: u64) -> Span {
    Span {
        trace_id: TraceId(7),
        span_id: SpanId(id),
        name: "GET".into(),
        attributes: vec![Attribute::new("a", 1), Attribute::new("b", "c")],
        ..Span::default()
    }
}

fn json(spans: &[Span]) -> Vec<u8> {
    encode_json(spans).to_string().into()
}

pub(super) fn gzip(body: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(body).unwrap();
    packer.finish().unwrap()
}

#[test]
fn spans_are_stored_from_each_path_format_and_compression() {
    let server = server();
    let spans = [span(1), span(2)];
    for path in ["/v1/traces", "/api/v1/otlp/v1/traces", "/opentelemetry/v1/traces"] {
        for (media, body, response) in [
            (PROTOBUF, encode_protobuf(&spans), ""),
            (JSON, json(&spans), "{}"),
        ] {
            for reply in [
                server.post(path, &[media], &body),
                server.post(path, &[media, GZIP], &gzip(&body)),
            ] {
                assert_eq!(
                    (reply.status, reply.header("content-type"), reply.text()),
                    (200, media.1, response)
                );
            }
        }
    }
    let requests = server.fake.traces.requests.lock();
    assert_eq!(requests.len(), 12);
    for (protocol, tenant, request) in requests.iter() {
        assert_eq!(
            (*protocol, &**tenant, &request.spans[..]),
            ("otlp", "default", &spans[..])
        );
    }
    assert_eq!(server.metrics.span_bytes_in_flight().used(), 0);
}

#[test]
fn zipkins_senders_learn_what_became_of_their_spans() {
    let server = server();
    let post = |headers: &[(&str, &str)], body: &[u8]| {
        let reply = server.post("/api/v2/spans", headers, body);
        (reply.status, reply.text().to_owned())
    };
    let body = br#"[{"traceId":"7","id":"1","timestamp":1,"tags":{"a":"1","b":"2"}}]"#;
    assert_eq!(post(&[], body), (202, String::new()));
    assert_eq!(post(&[JSON, GZIP], &gzip(body)), (202, String::new()));
    let (status, warning) = post(&[(quorate_proto::TENANT_HEADER, "small")], body);
    assert!(status == 202 && warning.contains("were truncated"), "{warning}");
    let (status, why) = post(&[JSON], br#"[{"traceId":"7","id":"1"},{}]"#);
    assert!(
        status == 400 && why.starts_with("1 of 2 spans were rejected"),
        "{why}"
    );
    assert_eq!(post(&[PROTOBUF], body).0, 415);
    let requests = std::mem::take(&mut *server.fake.traces.requests.lock());
    let stored = requests
        .iter()
        .map(|(protocol, tenant, request)| (*protocol, &**tenant, request.spans.len()));
    let expected = ["default", "default", "small", "default"].map(|tenant| ("zipkin", tenant, 1));
    assert_eq!(Vec::from_iter(stored), expected);
    *server.fake.traces.failure.lock() = Some((0, ApiError::new(ErrorCode::NoLeader, "later")));
    assert_eq!(post(&[JSON], body).0, 503);
}

#[test]
fn rejected_and_truncated_spans_are_a_partial_success() {
    let server = server();
    let partial_success = |tenant, spans: &[Span]| {
        let reply = server.post(
            "/v1/traces",
            &[JSON, (quorate_proto::TENANT_HEADER, tenant)],
            &json(spans),
        );
        assert_eq!(reply.status, 200);
        let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
        ["rejectedSpans", "errorMessage"]
            .map(|name| body["partialSuccess"][name].as_str().unwrap().to_owned())
    };
    let why = r#"1 of 1 spans were rejected; the first is span 1 ("GET" of the service "unknown_service"): its span id must not be all zeros"#;
    assert_eq!(partial_success("a", &[span(0)]), ["1", why]);
    assert_eq!(server.fake.traces.requests.lock()[0].2.rejected, 1);
    let warning = "1 of 1 stored spans were truncated to max_span_attribute_bytes=2048, max_span_attributes=1 or the limit on nesting";
    assert_eq!(partial_success("small", &[span(1)]), ["0", warning]);
}

#[test]
fn exporters_resend_exactly_what_could_still_be_stored() {
    let server = server();
    let body = encode_protobuf(&[span(1)]);
    let broken = server.post("/v1/traces", &[PROTOBUF], b"\x0a\x05");
    assert_eq!((broken.status, &broken.body[..3]), (400, &b"\x08\x03\x12"[..]));
    assert_eq!(
        server
            .post("/v1/traces", &[JSON], br#"{"resourceMetrics":[]}"#)
            .status,
        400
    );
    assert_eq!(server.post("/v1/traces", &[], &body).status, 415);
    assert_eq!(
        server
            .post("/v1/traces", &[PROTOBUF, ("content-encoding", "br")], &body)
            .status,
        415
    );
    assert!(server.fake.traces.requests.lock().is_empty());
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        *server.fake.traces.failure.lock() = Some((0, ApiError::new(*code, "later").retry_after(2_500)));
        let reply = server.post("/v1/traces", &[PROTOBUF], &body);
        assert_eq!(
            (reply.status, reply.header("retry-after")),
            (503, "3"),
            "{code:?}"
        );
    }
    let starting = server_behind(Backend::new(), |_| {});
    assert_eq!(starting.post("/v1/traces", &[PROTOBUF], &body).status, 503);
}

#[test]
fn a_request_is_bounded_as_sent_unpacked_and_decoded() {
    let server = server_behind(Backend::new(), |config| {
        config.write.max_request_bytes = ByteSize(1_000)
    });
    let fake = Arc::new(Fake {
        decode_limits: Some(DecodeLimits {
            max_decompressed_bytes: 2_000,
            ..DecodeLimits::DEFAULT
        }),
        ..Fake::default()
    });
    server.backend.open(fake.apis());
    let post = |headers: &[(&str, &str)], body: &[u8]| server.post("/v1/traces", headers, body);
    let padded = |bytes: usize| format!("{:bytes$}", "{}").into_bytes();
    assert_eq!(
        [1_000, 1_001].map(|bytes| post(&[JSON], &padded(bytes)).status),
        [200, 413]
    );
    assert_eq!(
        [2_000, 2_001].map(|bytes| post(&[JSON, GZIP], &gzip(&padded(bytes))).status),
        [200, 413]
    );
    let events = vec![Event::default(); 100];
    let reply = post(&[PROTOBUF], &encode_protobuf(&[Span { events, ..span(1) }]));
    assert_eq!(reply.status, 413);
    assert!(String::from_utf8_lossy(&reply.body).contains("send fewer spans"));
}

#[test]
fn spans_and_samples_do_not_take_each_others_memory() {
    let server = server();
    let statuses = || ["/v1/traces", "/v1/metrics"].map(|path| server.post(path, &[JSON], b"{}").status);
    let spans = server.metrics.span_bytes_in_flight();
    let samples = server.metrics.bytes_in_flight();
    for (budget, expected) in [(spans, [503, 200]), (samples, [200, 503])] {
        let _all = budget.charge(budget.limit()).unwrap();
        assert_eq!(statuses(), expected);
    }
    // There is room for the body, but not for its spans.
    let body = encode_protobuf(&[span(1)]);
    let _most = spans.charge(spans.limit() - 2 * body.len() as u64).unwrap();
    assert_eq!(server.post("/v1/traces", &[PROTOBUF], &body).status, 503);
}
