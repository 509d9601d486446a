//! The responses to OpenTelemetry's exporters.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use quorate_fakes::stored_lines::StoredLines;
use quorate_ingest::spans::encode_protobuf;
use quorate_span::{Span, SpanId, TraceId};
use tower::ServiceExt as _;

use super::*;

pub(super) const EXPORT: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
pub(super) const EXPORT_SPANS: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
pub(super) const EXPORT_LINES: &str = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";

/// Sends a gRPC frame, and returns the code and the message of the response.
async fn export(served: &Served, frame: &'static [u8]) -> (Code, Bytes) {
    call(served, EXPORT, frame.into()).await
}

async fn call(served: &Served, path: &str, frame: Vec<u8>) -> (Code, Bytes) {
    let request = http::Request::post(path).header("content-type", "application/grpc");
    let request = request
        .body(tonic::body::Body::new(Full::new(Bytes::from(frame))))
        .unwrap();
    let answer = served.channel.clone().oneshot(request).await.unwrap();
    match Status::from_header_map(answer.headers()) {
        Some(status) => (status.code(), Bytes::new()),
        None => (Code::Ok, answer.collect().await.unwrap().to_bytes().slice(5..)),
    }
}

#[tokio::test]
async fn exporters_resend_exactly_what_could_still_be_stored() {
    // These codes are on the specification's list of retryable codes. `ResourceExhausted` is retryable only with error
    // details that Quorate doesn't send.
    let resends = |code| matches!(code, Code::Unavailable | Code::DeadlineExceeded);
    assert!(resends(export(&Served::starting().await, &[0; 5]).await.0));
    let served = Served::up().await;
    assert_eq!(export(&served, &[0; 5]).await, (Code::Ok, Bytes::new()));
    assert_eq!(
        export(&served, b"\0\0\0\0\x01\x0a").await.0,
        Code::InvalidArgument
    );
    assert_eq!(export(&served, b"\0\x7f\0\0\0").await.0, Code::ResourceExhausted);
    let refused = Refused {
        reason: "too_old",
        samples: 1,
        first: "this one".into(),
    };
    served.fake.write_outcome.lock().report.rejections.push(refused);
    let (code, message) = export(&served, &[0; 5]).await;
    assert!(code == Code::Ok && message.ends_with(b"this one"));
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        served.fake.write_outcome.lock().failure = Some(ApiError::new(*code, "later"));
        assert!(resends(export(&served, &[0; 5]).await.0), "{code:?}");
    }
}

#[tokio::test]
async fn skipped_values_are_counted() {
    let served = Served::up().await;
    // One delta data point of the sum metric `a`, with the flag that says "no recorded value".
    let frame = b"\0\0\0\0\x1a\x0a\x18\x12\x16\x12\x14\x0a\x01a\x3a\x0f\x0a\x0b\x19\x01\0\0\0\0\0\0\0\x40\x01\x10\x01";
    assert_eq!(export(&served, frame).await.0, Code::Ok);
    let page = served.frontend.metrics.render().unwrap();
    assert!(
        page.contains(r#"quorate_skipped_values_total{protocol="otlp"} 1"#),
        "{page}"
    );
}

/// Sends spans with these ids.
async fn export_spans(served: &Served, ids: &[u64]) -> (Code, Bytes) {
    let span = |id: &u64| Span {
        trace_id: TraceId(7),
        span_id: SpanId(*id),
        ..Span::default()
    };
    let message = encode_protobuf(&Vec::from_iter(ids.iter().map(span)));
    let frame = [&[0], &(message.len() as u32).to_be_bytes()[..], &message].concat();
    call(served, EXPORT_SPANS, frame).await
}

#[tokio::test]
async fn spans_are_answered_as_metrics_are() {
    let resends = |code| matches!(code, Code::Unavailable | Code::DeadlineExceeded);
    assert!(resends(export_spans(&Served::starting().await, &[1]).await.0));
    let served = Served::up().await;
    assert_eq!(export_spans(&served, &[1, 2]).await, (Code::Ok, Bytes::new()));
    let (code, message) = export_spans(&served, &[0]).await;
    assert!(code == Code::Ok && message.ends_with(b"its span id must not be all zeros"));
    for (frame, code) in [
        (&b"\0\0\0\0\x01\x0a"[..], Code::InvalidArgument),
        (b"\0\x7f\0\0\0", Code::ResourceExhausted),
    ] {
        assert_eq!(call(&served, EXPORT_SPANS, frame.into()).await.0, code);
    }
    let requests = served.fake.traces.requests.lock().clone();
    let counts = Vec::from_iter(
        requests
            .iter()
            .map(|(protocol, _, it)| (*protocol, it.spans.len(), it.rejected)),
    );
    assert_eq!(counts, [("otlp", 2, 0), ("otlp", 0, 1)]);
    for code in ErrorCode::ALL.iter().filter(|code| code.retryable()) {
        *served.fake.traces.failure.lock() = Some((0, ApiError::new(*code, "later")));
        assert!(resends(export_spans(&served, &[1]).await.0), "{code:?}");
    }
}

#[tokio::test]
async fn spans_have_bytes_in_flight_of_their_own() {
    let served = Served::up().await;
    let spans = served.frontend.metrics.span_bytes_in_flight();
    let samples = &served.frontend.bytes_in_flight;
    for (budget, code) in [(spans, Code::Unavailable), (samples, Code::Ok)] {
        let _all = budget.charge(budget.limit()).unwrap();
        assert_eq!(export_spans(&served, &[1]).await.0, code);
    }
    assert_eq!(spans.used(), 0);
}

#[tokio::test]
async fn lines_are_answered_as_spans_are() {
    let served = Served::starting().await;
    let stored = Arc::new(StoredLines::default());
    let export = async |text: &[u8]| {
        // Wrap the text in protobuf fields, from the inside out: a string value, a record's body, a record, a scope and
        // a resource.
        let message = [0x0a, 0x2a, 0x12, 0x12, 0x0a]
            .iter()
            .fold(text.to_vec(), |inner, key| {
                [
                    &[*key, inner.len() as u8 | 0x80, (inner.len() >> 7) as u8],
                    &inner[..],
                ]
                .concat()
            });
        let frame = [&[0], &(message.len() as u32).to_be_bytes()[..], &message].concat();
        call(&served, EXPORT_LINES, frame).await
    };
    assert_eq!(export(b"a").await.0, Code::Unavailable);
    let mut apis = served.fake.apis();
    apis.lines = stored.clone();
    assert!(served.frontend.apis.set(apis).is_ok());
    assert_eq!(export(b"a").await, (Code::Ok, Bytes::new()));
    let (code, response) = export(&[b'x'; 257]).await;
    assert!(
        code == Code::Ok && String::from_utf8_lossy(&response).contains("1 of 1 stored lines were truncated")
    );
    let broken = call(&served, EXPORT_LINES, b"\0\0\0\0\x01\x0a".into()).await;
    assert_eq!(broken.0, Code::InvalidArgument);
    assert_eq!(stored.take(), [("otlp", "a".into()), ("otlp", "x".repeat(256))]);
    *stored.failure.lock() = Some(ApiError::new(ErrorCode::NoLeader, "later"));
    assert_eq!(export(b"a").await.0, Code::Unavailable);
    assert_eq!(served.frontend.metrics.span_bytes_in_flight().used(), 0);
}
