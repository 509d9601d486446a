//! What a span is, as OpenTelemetry defines it. Decoders, the store, searches and frontends share these types.

mod filter;
mod ids;
mod shared_ids;
mod span;
mod value;

pub use filter::{Comparison, Field, Filter, Scope, Test, ValueRef, Window};
pub use ids::{IdError, SpanId, TraceId};
pub use shared_ids::separate_shared_ids;
pub use span::{Event, Kind, Link, SERVICE_NAME, Span, Status, Stream, UNKNOWN_SERVICE};
pub use value::{Attribute, Column, Text, Value, find};
