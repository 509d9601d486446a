//! OTLP's requests with spans. `docs/reference/protocols.md` says what is rejected, truncated and repaired.

mod decode;
mod decoded;
mod encode;
mod encode_json;
mod values;

pub use decode::{SpanFormat, decode_json, decode_protobuf};
pub use decoded::{DecodedSpans, SpanLimits};
pub use encode::encode_protobuf;
pub use encode_json::encode_json;
pub use values::{MAX_VALUE_DEPTH, TRUNCATION_MARK};
