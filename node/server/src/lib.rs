//! The server: the assembly of log, storage, queries and frontends into one process.

pub use quorate_cluster::allocator;
mod bootstrap;
mod database;
pub mod grpc;
mod leftovers;
pub mod node;
mod own_logs;
mod own_metrics;
mod own_spans;
pub mod server;
mod settings;
pub mod signals;
