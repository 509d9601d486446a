//! Decodes a request with spans, and stores them.

use quorate_api::ApiError;
use quorate_ingest::spans::{DecodedSpans, SpanFormat, SpanLimits};
use quorate_records_api::TraceApi;

use crate::records::{self, Request};

/// OTLP's `partial_success`: the number of rejected spans, and a message. If no span was rejected, the message is a
/// warning.
pub type PartialSuccess = Option<(u64, String)>;

/// Decodes a request and stores its spans, on the caller's task. The body is freed before they are stored.
///
/// # Errors
/// If the request can't be decoded, the node has no memory for it, or not all valid spans are stored.
pub async fn receive(
    traces: &dyn TraceApi,
    mut request: Request,
    format: SpanFormat,
    body: impl AsRef<[u8]>,
) -> Result<PartialSuccess, ApiError> {
    let limits = traces.limits(&request.caller.tenant);
    let decoder = |body: &[u8], max_memory_bytes| format.decode(body, &limits, max_memory_bytes);
    let decoded = request.read(body, false, decoder, |decoded| decoded.memory_bytes)?;
    let protocol = match format {
        SpanFormat::Protobuf | SpanFormat::Json => "otlp",
        SpanFormat::Zipkin => "zipkin",
    };
    // `store` is called even if no span is left, because it also counts the rejected spans.
    traces.store(protocol, &request.caller, &decoded).await?;
    Ok(partial_success(&decoded, &limits))
}

/// Decodes a body that is not compressed. The caller charges [`DecodedSpans::memory_bytes`].
///
/// # Errors
/// If the body can't be read, or its spans take too much memory. Neither is retryable.
pub fn decode(
    format: SpanFormat,
    body: &[u8],
    limits: &SpanLimits,
    max_decompressed_bytes: usize,
) -> Result<DecodedSpans, ApiError> {
    let decoder = |body: &[u8], max_memory_bytes| format.decode(body, limits, max_memory_bytes);
    Ok(records::decode(body, max_decompressed_bytes, decoder)?)
}

/// Returns a message that says how many spans of a request were rejected, and why the first of them was rejected.
pub fn rejections(decoded: &DecodedSpans) -> Option<String> {
    let first = decoded.first_rejection.as_ref()?;
    let rejected = decoded.rejected;
    let all = decoded.spans.len() as u64 + rejected;
    Some(format!(
        "{rejected} of {all} spans were rejected; the first is {first}"
    ))
}

fn partial_success(decoded: &DecodedSpans, limits: &SpanLimits) -> PartialSuccess {
    let truncations = (decoded.truncated > 0).then(|| {
        format!(
            "{} of {} stored spans were truncated to max_span_attribute_bytes={}, max_span_attributes={} or the limit on nesting",
            decoded.truncated,
            decoded.spans.len(),
            limits.attribute_bytes,
            limits.attributes
        )
    });
    let parts: Vec<_> = rejections(decoded).into_iter().chain(truncations).collect();
    (!parts.is_empty()).then(|| (decoded.rejected, parts.join("; ")))
}
