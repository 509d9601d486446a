//! Reads samples from topics of Kafka.
//!
//! Each partition is given to a shard, and the node that leads the shard reads it. Its offset is a document of the meta
//! group, and moves only past samples that are stored. A message that is read again gives the same samples, which
//! changes nothing. So no consumer group is needed, and the client has five requests.

mod client;
mod consumer;
mod messages;
mod metrics;
mod offset;
mod partition;

pub use consumer::consume;
