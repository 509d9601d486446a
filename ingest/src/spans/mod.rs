//! OTLP's requests with spans.

mod decoded;

pub use decoded::{DecodedSpans, SpanLimits};
