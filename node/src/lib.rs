//! The quorate node: the assembly of log, storage, queries and frontends into one process.

mod bootstrap;
#[deny(clippy::print_stdout, clippy::print_stderr)]
pub mod command_line;
mod database;
pub mod grpc;
pub mod node;
mod own_metrics;
mod own_spans;
pub mod server;
mod settings;
