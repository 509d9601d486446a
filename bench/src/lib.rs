//! Load generators and measurements for benchmarks of whole servers. The crate sends a deterministic scrape load over
//! remote write, and measures the resources that the servers use for it. It also generates random queries, to compare
//! the answers of two servers.

pub mod analysis;
pub mod backup;
mod batches;
pub mod churn;
pub mod commands;
pub mod differential;
pub mod exporters;
pub mod fleet;
mod large_node;
mod lines;
pub mod load;
mod loki;
pub mod measure;
mod memory;
pub mod peer;
pub mod pushes;
pub mod servers;
pub mod spans;
pub mod table;
mod tempo;
pub mod tenant;
pub mod transfer;
pub mod webhook;
mod wire;

use quorate_statistics::random;
