//! What the headers of a push say about its body.

use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use quorate_api::ApiError;
use quorate_ingest::push::Format;
use quorate_proto::ErrorCode;
use quorate_runtime::Encoding;

pub(super) fn encoding(headers: &HeaderMap) -> Result<Option<Encoding>, ApiError> {
    let name = headers
        .get(CONTENT_ENCODING)
        .map(|value| String::from_utf8_lossy(value.as_bytes()));
    match name.unwrap_or_default().to_ascii_lowercase().as_str() {
        "" | "identity" => Ok(None),
        "gzip" => Ok(Some(Encoding::Gzip)),
        "deflate" | "zlib" => Ok(Some(Encoding::Deflate)),
        "snappy" | "x-snappy-framed" => Ok(Some(Encoding::Snappy)),
        "lz4" => Ok(Some(Encoding::Lz4)),
        // `zstd1` is the name in Datadog's API.
        "zstd" | "zstd1" => Ok(Some(Encoding::Zstd)),
        other => {
            let what = format!(
                "expected Content-Encoding gzip, deflate, zstd, snappy or lz4, or none; found {other}"
            );
            Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
        }
    }
}

/// The content type in lower case, without its parameters.
pub(super) fn media_type(headers: &HeaderMap) -> String {
    let header = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media = header.and_then(|text| text.split(';').next()).unwrap_or_default();
    media.trim().to_ascii_lowercase()
}

/// Chooses the format by the content type, for OTLP and Datadog, which have two formats at one path. For the other
/// protocols, `format` is kept, because their clients send arbitrary content types. Only protobuf that is sent to a
/// route for the text format is refused.
pub(super) fn by_content_type(format: Format, headers: &HeaderMap) -> Result<Format, ApiError> {
    let media = media_type(headers);
    match (format, media.as_str()) {
        (_, "application/x-protobuf" | "application/protobuf") => Ok(format),
        (Format::Otlp, "application/json") => Ok(Format::OtlpJson),
        (Format::Otlp, _) => {
            let what =
                format!("expected Content-Type application/x-protobuf or application/json, found `{media}`");
            Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
        }
        (Format::Text, "application/vnd.google.protobuf") => {
            let what = "this path takes only the text format; push protobuf to /metrics/job/…";
            Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
        }
        (Format::Datadog, _) => Ok(Format::DatadogJson),
        _ => Ok(format),
    }
}
