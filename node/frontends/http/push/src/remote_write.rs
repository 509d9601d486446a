//! `POST /api/v1/write`: Prometheus remote write, 1.0 and 2.0.

use axum::extract::{Request, State};
use axum::response::Response;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use quorate_api::{ApiError, Charge, WriteReport};
use quorate_http_server::app::App;
use quorate_http_server::response::{plain, refused};
use quorate_ingest::push::Decoded;
use quorate_ingest::{Batch, DecodeLimits, decode_snappy_write_request, decode_snappy_write_request_2};
use quorate_proto::ErrorCode;

use super::write::{self, Decoder};

/// The message that a request holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Message {
    /// `prometheus.WriteRequest`, of remote write 1.0.
    V1,
    /// `io.prometheus.write.v2.Request`, of remote write 2.0.
    V2,
}

impl Decoder for Message {
    fn protocol(&self) -> &'static str {
        match self {
            Message::V1 => "remote_write_1",
            Message::V2 => "remote_write_2",
        }
    }

    fn decode(
        &mut self,
        body: &[u8],
        limits: &DecodeLimits,
        batch: &mut Batch,
        _: &mut Charge,
    ) -> Result<Option<Decoded>, ApiError> {
        match self {
            Message::V1 => decode_snappy_write_request(body, limits, batch)?,
            Message::V2 => decode_snappy_write_request_2(body, limits, batch)?,
        }
        Ok(None)
    }
}

pub(super) async fn remote_write(State(app): State<App>, request: Request) -> Response {
    let message = message_of(request.headers());
    let is_2 = matches!(message, Ok(Message::V2));
    let message = message.and_then(|message| check_encoding(request.headers()).map(|()| message));
    let outcome = write::receive(&app, message, request).await;
    let mut response = match outcome.as_ref().map(WriteReport::refusals) {
        Ok(None) => plain(StatusCode::NO_CONTENT, String::new()),
        Ok(Some(why)) => plain(StatusCode::BAD_REQUEST, why),
        Err(error) => refused(error),
    };
    if is_2 {
        say_written(response.headers_mut(), &outcome.unwrap_or_default());
    }
    response
}

/// Adds the headers that say how much was stored. Remote write 2.0 requires them in every response; 1.0 doesn't have
/// them.
fn say_written(headers: &mut HeaderMap, report: &WriteReport) {
    let samples = report.stored.saturating_add(report.duplicates);
    for (name, count) in [
        (
            "x-prometheus-remote-write-samples-written",
            samples.saturating_sub(report.histograms),
        ),
        ("x-prometheus-remote-write-histograms-written", report.histograms),
        ("x-prometheus-remote-write-exemplars-written", report.exemplars),
    ] {
        headers.insert(HeaderName::from_static(name), HeaderValue::from(count));
    }
}

fn unsupported(message: String) -> ApiError {
    ApiError::new(ErrorCode::UnsupportedMedia, message)
}

/// Returns which message the body claims to be. As in Prometheus, a missing header means 1.0.
fn message_of(headers: &HeaderMap) -> Result<Message, ApiError> {
    let Some(value) = headers.get(CONTENT_TYPE) else {
        return Ok(Message::V1);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    let mut parts = text.split(';').map(str::trim);
    let media = parts.next().unwrap_or_default();
    if !media.eq_ignore_ascii_case("application/x-protobuf") {
        let message = format!("expected Content-Type application/x-protobuf, found {text}");
        return Err(unsupported(message));
    }
    let mut found = Message::V1;
    for part in parts {
        let Some((name, message)) = part.split_once('=') else {
            continue;
        };
        if !name.trim().eq_ignore_ascii_case("proto") {
            continue;
        }
        found = match message.trim().trim_matches('"') {
            "prometheus.WriteRequest" => Message::V1,
            "io.prometheus.write.v2.Request" => Message::V2,
            _ => {
                return Err(unsupported(format!(
                    "expected the message prometheus.WriteRequest (remote write 1.0) or \
                     io.prometheus.write.v2.Request (2.0), found {message}"
                )));
            }
        };
    }
    Ok(found)
}

/// Checks that the body claims to be compressed with snappy. As in Prometheus, a missing header means snappy.
fn check_encoding(headers: &HeaderMap) -> Result<(), ApiError> {
    match headers.get(CONTENT_ENCODING) {
        Some(value) if !value.as_bytes().eq_ignore_ascii_case(b"snappy") => {
            let found = String::from_utf8_lossy(value.as_bytes());
            Err(unsupported(format!(
                "expected Content-Encoding snappy, found {found}"
            )))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media() {
        let message = |value: &str| {
            let headers = [(CONTENT_TYPE, value.parse().unwrap())].into_iter().collect();
            message_of(&headers).map_err(|error| error.code)
        };
        for (good, expected) in [
            ("application/x-protobuf", Message::V1),
            ("Application/X-Protobuf; charset=x", Message::V1),
            (
                "application/x-protobuf;proto=prometheus.WriteRequest",
                Message::V1,
            ),
            (
                "application/x-protobuf; proto=\"prometheus.WriteRequest\"",
                Message::V1,
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                Message::V2,
            ),
            (
                "application/x-protobuf ; Proto = \"io.prometheus.write.v2.Request\"; x=y",
                Message::V2,
            ),
        ] {
            assert_eq!(message(good), Ok(expected), "{good}");
        }
        for bad in [
            "application/json",
            "",
            "text/plain",
            "application/x-protobuf;proto=io.prometheus.write.v3.Request",
            "application/x-protobuf;proto=",
        ] {
            assert_eq!(message(bad), Err(ErrorCode::UnsupportedMedia), "{bad}");
        }
        assert_eq!(message_of(&HeaderMap::new()).unwrap(), Message::V1);
    }

    #[test]
    fn encoding() {
        let check = |value: &str| {
            let headers = [(CONTENT_ENCODING, value.parse().unwrap())].into_iter().collect();
            check_encoding(&headers).map_err(|error| error.code)
        };
        assert_eq!(check("Snappy"), Ok(()));
        assert!(check_encoding(&HeaderMap::new()).is_ok());
        for bad in ["gzip", "", "zstd", "snappy, gzip"] {
            assert_eq!(check(bad), Err(ErrorCode::UnsupportedMedia), "{bad}");
        }
    }
}
