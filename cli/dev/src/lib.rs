//! The supervisor of `quorate dev`: a whole cluster on this machine, for trying things out and for tests.
//!
//! One supervising process starts a `quorate server` for each node, on loopback, with everything under one directory.
//! The supervisor holds that directory's lock, and serves the other commands on a Unix socket there. The nodes end when
//! the supervisor ends, even if the supervisor is killed.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod cluster;
mod cluster_file;
mod control;
mod directory;
mod node;
mod ports;
mod ready;
mod show;
mod supervise;

pub use cluster::{Options, add, nodes, remove, restart, run};
pub use cluster_file::{ClusterFile, NodeEntry, default_dir, running_cluster};
pub use node::become_server;
