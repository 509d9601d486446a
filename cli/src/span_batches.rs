//! Decodes the spans that a cluster returns, and sends spans to a cluster.

use std::sync::Arc;

use quorate_client::{Client, ClientError, RestoreSpansRequest};
use quorate_ingest::spans::{DecodedSpans, SpanLimits, decode_protobuf, encode_protobuf};
use quorate_span::Span;

use crate::batches::{Record, Stored};
use crate::print::{self, counted};

/// Limits that are so high that they change no span. The cluster applies the tenant's limits itself.
pub(crate) const NO_LIMITS: SpanLimits = SpanLimits {
    attribute_bytes: SpanLimits::SPAN_BYTES,
    attributes: SpanLimits::SPAN_BYTES,
};
/// The maximum memory that the spans of a response, or of a line of a file, may take.
pub(crate) const MAX_MEMORY_BYTES: usize = 1 << 30;

/// Decodes the spans of a node's response.
pub(crate) fn decode(otlp: &[u8]) -> anyhow::Result<Vec<Span>> {
    let why = match decode_protobuf(otlp, &NO_LIMITS, MAX_MEMORY_BYTES) {
        Ok(DecodedSpans {
            spans, rejected: 0, ..
        }) => return Ok(spans),
        Ok(decoded) => decoded.first_rejection.unwrap_or_default(),
        Err(error) => error.to_string(),
    };
    anyhow::bail!("can't decode the trace: {why}")
}

impl Record for Span {
    const NOUN: &str = "span";

    fn bytes(&self, previous: Option<&Span>) -> usize {
        let shares_stream = previous.is_some_and(|previous| Arc::ptr_eq(&previous.stream, &self.stream));
        self.memory_bytes()
            + if shares_stream {
                0
            } else {
                self.stream.memory_bytes()
            }
    }

    async fn store(client: &Client, spans: Vec<Span>, dry_run: bool) -> Result<Stored, ClientError> {
        let otlp = encode_protobuf(&spans);
        let response = client
            .restore_spans(&RestoreSpansRequest { otlp, dry_run })
            .await?;
        Ok(Stored {
            added: response.added,
            existing: response.existing,
            rejected: response.rejected,
            truncated: response.truncated,
            retention_ms: response.retention_ms,
        })
    }
}

/// Warns if the limits of a tenant have truncated spans.
pub(crate) fn warn_of_truncation(truncated: u64, tenant: &str) {
    if truncated > 0 {
        print::note(format_args!(
            "warning: max_span_attribute_bytes or max_span_attributes of tenant {tenant} truncates {}",
            counted(truncated, "span")
        ));
    }
}
