//! Reads samples, spans and log lines from topics of Kafka.
//!
//! `Ownership` assigns each partition to one node, which reads it. The partition's offset is a replicated document, and
//! advances only past samples that are stored. Reading a message again is idempotent, because it gives the same
//! samples. So no consumer group is needed, and the client needs only seven kinds of request.

mod client;
mod consumer;
mod lines;
mod messages;
mod metrics;
mod monitor;
mod offset;
mod partition;
mod pending;
mod position;
mod repeats;
mod spans;
mod topology;

pub use consumer::start;
pub use metrics::register_example_metrics;
