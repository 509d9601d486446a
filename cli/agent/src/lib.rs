//! The built-in collector: this machine's metrics under node_exporter's names, those of node
//! processes, and `up`, pushed to the cluster by the client. The [`Agent`] also scrapes, and has a buffer on disk.

mod agent;
mod gather;
mod host;
mod points;
mod proc_text;
mod process;
mod push;

pub use agent::{Agent, AgentOptions, Receivers};
pub use process::Target;
pub use push::{Collector, CollectorOptions, CollectorStats};
