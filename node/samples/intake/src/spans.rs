//! The steps between the bytes of a request with spans and their store: unpack, decode, charge and store.
//!
//! All charges here belong to [`Metrics::span_bytes_in_flight`](quorate_metrics::Metrics::span_bytes_in_flight).

use quorate_api::{ApiError, Caller, Charge};
use quorate_ingest::spans::{DecodedSpans, SpanFormat, SpanLimits};
use quorate_records_api::TraceApi;
use quorate_runtime::{Encoding, off_worker_at_low_priority};

/// Decoded spans may take this many times `write.max_decompressed_bytes`, since they are larger than their protobuf.
const MEMORY_FACTOR: usize = 2;
/// A larger body takes long enough to delay the samples that wait for the same worker or core.
const LONG_BODY_BYTES: usize = 64 << 10;
/// The same for a compressed body. Spans shrink to about an eighth.
const LONG_COMPRESSED_BYTES: usize = LONG_BODY_BYTES / 8;

/// What a frontend knows of a request beside its body.
pub struct Request<'a> {
    /// The tenant, and the deadline of the write.
    pub caller: &'a Caller,
    /// The memory that the body holds. It is released when the write has ended.
    pub charge: Charge,
    /// What the body is written in.
    pub format: SpanFormat,
    /// How the body is compressed.
    pub encoding: Option<Encoding>,
    /// The value of `write.max_decompressed_bytes`.
    pub max_decompressed_bytes: usize,
}

/// OTLP's `partial_success`: how many spans were rejected, and a message. With none rejected, the message is a warning.
pub type PartialSuccess = Option<(u64, String)>;

/// Decodes a request and stores its spans, on the caller's task. The body is freed before they are stored.
///
/// # Errors
/// If the request can't be decoded, the node has no memory for it, or not all valid spans are stored.
pub async fn receive(
    traces: &dyn TraceApi,
    mut request: Request<'_>,
    body: impl AsRef<[u8]>,
) -> Result<PartialSuccess, ApiError> {
    let limits = traces.limits(&request.caller.tenant);
    let (max_bytes, charge) = (request.max_decompressed_bytes, &mut request.charge);
    let sent = body.as_ref();
    let is_long = request.encoding.is_some() && sent.len() >= LONG_COMPRESSED_BYTES;
    let decoded = off_worker_at_low_priority(is_long, || {
        let unpacked = request
            .encoding
            .map(|encoding| encoding.unpack(sent, max_bytes, charge));
        let unpacked = unpacked.transpose()?;
        let plain = unpacked.as_deref().unwrap_or(sent);
        // A part is charged in advance, so that a node without room doesn't spend the time to decode.
        charge.grow_by_held(plain.len())?;
        let decoded = decode(request.format, plain, &limits, max_bytes)?;
        charge.grow_by_held(decoded.memory_bytes.saturating_sub(plain.len()))?;
        Ok::<_, ApiError>(decoded)
    })?;
    drop(body);
    let protocol = match request.format {
        SpanFormat::Protobuf | SpanFormat::Json => "otlp",
        SpanFormat::Zipkin => "zipkin",
    };
    // The store also counts what was rejected, so it is called even if no span is left.
    traces.store(protocol, request.caller, &decoded).await?;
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
    let max_memory_bytes = max_decompressed_bytes.saturating_mul(MEMORY_FACTOR);
    Ok(off_worker_at_low_priority(body.len() >= LONG_BODY_BYTES, || {
        format.decode(body, limits, max_memory_bytes)
    })?)
}

/// Says how many spans of a request were rejected, and why the first was.
pub fn rejections(decoded: &DecodedSpans) -> Option<String> {
    let (first, rejected) = (decoded.first_rejection.as_ref()?, decoded.rejected);
    let all = decoded.spans.len() as u64 + rejected;
    Some(format!(
        "{rejected} of {all} spans were rejected; the first is {first}"
    ))
}

fn partial_success(decoded: &DecodedSpans, limits: &SpanLimits) -> PartialSuccess {
    let truncations = (decoded.truncated > 0).then(|| {
        format!(
            "{} of {} stored spans were truncated to max_span_attribute_bytes={} and max_span_attributes={}",
            decoded.truncated,
            decoded.spans.len(),
            limits.attribute_bytes,
            limits.attributes
        )
    });
    let parts: Vec<_> = rejections(decoded).into_iter().chain(truncations).collect();
    (!parts.is_empty()).then(|| (decoded.rejected, parts.join("; ")))
}
