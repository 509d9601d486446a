//! Metric collection outside a node.
//!
//! The [`Collector`] of `quorate dev` pushes host metrics under node_exporter's names, metrics of node processes, and
//! `up`. The [`Agent`] also scrapes targets, and buffers samples on disk.

mod agent;
mod gather;
mod host;
mod host_clock;
mod host_network;
mod points;
mod proc_text;
mod process;
mod push;

pub use agent::{Agent, AgentOptions, RemoteWrite};
pub use process::Target;
pub use push::{Collector, CollectorOptions, CollectorStats};
