//! The limits for decoding a request with spans, and the result.

use quorate_span::Span;

/// The limits of a tenant's spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanLimits {
    /// The maximum size of a name, message or value, set by `max_span_attribute_bytes`. A longer text is truncated,
    /// with `TRUNCATION_MARK` in place of the part that was cut.
    pub attribute_bytes: usize,
    /// The maximum number of attributes in one list, and of events and of links in a span, set by
    /// `max_span_attributes`. Further ones are dropped and counted.
    pub attributes: usize,
}

impl SpanLimits {
    /// The limits of a cluster that sets none.
    pub const DEFAULT: SpanLimits = SpanLimits {
        attribute_bytes: 2_048,
        attributes: 128,
    };
    /// The maximum [memory](Span::memory_bytes) of a span together with its stream, because both have to fit into one
    /// Raft entry. A span that is still larger after truncation is rejected.
    pub const SPAN_BYTES: usize = 512 << 10;
}

/// The spans of one request.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DecodedSpans {
    /// The valid spans, in the order of the request.
    pub spans: Vec<Span>,
    /// How many spans were rejected permanently.
    pub rejected: u64,
    /// Why the first rejected span was rejected.
    pub first_rejection: Option<String>,
    /// How many of `spans` were truncated to fit the limits.
    pub truncated: u64,
    /// The approximate memory that `spans` take.
    pub memory_bytes: usize,
}
