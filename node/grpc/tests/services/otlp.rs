//! What OpenTelemetry's exporters are answered.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use tower::ServiceExt as _;

use super::*;

pub(super) const EXPORT: &str = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";

/// Code and message of the response to a frame of gRPC.
async fn export(served: &Served, frame: &'static [u8]) -> (Code, Bytes) {
    let request = http::Request::post(EXPORT).header("content-type", "application/grpc");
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
    // Of the specification's list. `ResourceExhausted` is on it only with details that we don't send.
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
    // One delta of the sum `a`, with the flag that says "no recorded value".
    let frame = b"\0\0\0\0\x1a\x0a\x18\x12\x16\x12\x14\x0a\x01a\x3a\x0f\x0a\x0b\x19\x01\0\0\0\0\0\0\0\x40\x01\x10\x01";
    assert_eq!(export(&served, frame).await.0, Code::Ok);
    let page = served.frontend.metrics.render().unwrap();
    assert!(
        page.contains(r#"quorate_skipped_values_total{protocol="otlp"} 1"#),
        "{page}"
    );
}
