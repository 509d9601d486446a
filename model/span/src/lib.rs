//! What a span is, as OpenTelemetry defines it. Decoders, the store, searches and frontends share these types.

mod filter;
mod ids;
mod shared_ids;
mod span;

pub use filter::{Field, Filter, Scope};
pub use ids::{IdError, SpanId, TraceId};
pub use shared_ids::separate_shared_ids;
pub use span::{Event, Kind, Link, Span, Status};
