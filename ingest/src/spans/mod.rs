//! Spans in OTLP, and in Zipkin's and Jaeger's JSON. `docs/reference/protocols.md` says what is rejected, truncated and repaired.

mod decode;
mod decoded;
mod encode;
mod encode_json;
mod fields;
mod format;
mod jaeger;
mod translate;
mod values;
mod zipkin;

pub use decode::{decode_json, decode_protobuf};
pub use decoded::{DecodedSpans, SpanLimits};
pub use encode::encode_protobuf;
pub use encode_json::encode_json;
pub use format::SpanFormat;
pub use jaeger::decode_jaeger;
pub use values::MAX_VALUE_DEPTH;
pub use zipkin::ZIPKIN_SHARED;

pub use crate::texts::TRUNCATION_MARK;
