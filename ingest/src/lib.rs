//! Decoders of the wire formats. They turn the bytes of a request into a columnar batch.
//!
//! * [`decode_snappy_write_request`] reads Prometheus remote write 1.0 into a reusable [`Batch`], and
//!   [`decode_snappy_write_request_2`] reads remote write 2.0. [`Batch::push_series`] applies the same checks to the
//!   series of any other frontend.
//! * [`push`] reads what other agents send: OpenTelemetry, Influx, Graphite and more.
//! * [`spans`] reads and writes OpenTelemetry's spans, and reads Zipkin's and Jaeger's.
//! * [`lines`] reads log lines from Loki's push, OpenTelemetry, JSON lines, syslog and Elasticsearch's `_bulk`.
//! * [`SeriesRef::raw_labels`] is the key of the series cache, hashed by [`CacheHasher`]. On a cache hit, the labels
//!   are neither parsed nor validated.
//! * [`SeriesRef::canonicalize`] is called on a cache miss. It validates the labels and writes the canonical bytes that
//!   identify the series.
//! * [`parse_text`] reads the Prometheus text exposition format, and [`parse_openmetrics_line`] reads OpenMetrics.
//!
//! Everything here is pure: no clock, no randomness, no I/O. All input is treated as hostile: a decoder returns an
//! error and never panics, and it allocates in proportion to the bytes that it actually received.

mod batch;
mod cache_key;
mod canonical;
mod error;
mod extras;
pub mod grpc;
mod histogram;
mod limits;
pub mod lines;
mod message;
pub mod push;
mod raw_labels;
mod refused;
mod remote_write;
mod remote_write_2;
mod snappy;
pub mod spans;
mod starts;
mod symbols;
mod text;
mod texts;
mod wire;

pub use batch::{Batch, Pace, SeriesList, SeriesRef};
pub use cache_key::CacheHasher;
pub use canonical::{
    CanonicalLabels, InvalidReason, METRIC_NAME_LABEL, SeriesError, ShardLabels, canonicalize,
};
pub use error::DecodeError;
pub use extras::{ExemplarRef, MetadataRef};
pub use histogram::{BucketSpan, HistogramRef, WireCount};
pub use limits::{DecodeLimits, MAX_REQUEST_BYTES};
pub use raw_labels::put_label;
pub use refused::RefusedSeries;
pub use remote_write::{decode_snappy_write_request, decode_write_request};
pub use remote_write_2::decode_snappy_write_request_2;
pub use snappy::{decompress_snappy, decompressed_snappy_bytes};
pub use starts::Start;
pub use text::exposition::{
    ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample, ExpositionValue, read_exposition,
};
pub use text::{
    MAX_TEXT_LABELS, METRIC_TYPES, MetadataField, OpenMetricsLine, TextDescription, TextEntries, TextEntry,
    TextError, TextExemplar, TextParser, TextSample, parse_openmetrics_line, parse_text,
};
