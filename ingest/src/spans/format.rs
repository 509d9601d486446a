//! The formats in which senders write spans.

use super::decode::{decode_json, decode_protobuf};
use super::decoded::{DecodedSpans, SpanLimits};
use super::zipkin;
use crate::DecodeError;

/// The format of a request with spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanFormat {
    /// See [`decode_protobuf`].
    Protobuf,
    /// See [`decode_json`].
    Json,
    /// A list of spans in Zipkin's JSON, version 2.
    Zipkin,
}

impl SpanFormat {
    /// Reads a request in this format.
    ///
    /// # Errors
    /// As [`decode_protobuf`].
    pub fn decode(
        self,
        bytes: &[u8],
        limits: &SpanLimits,
        max_memory_bytes: usize,
    ) -> Result<DecodedSpans, DecodeError> {
        match self {
            SpanFormat::Protobuf => decode_protobuf(bytes, limits, max_memory_bytes),
            SpanFormat::Json => decode_json(bytes, limits, max_memory_bytes),
            SpanFormat::Zipkin => zipkin::decode(bytes, limits, max_memory_bytes),
        }
    }
}
