//! A cluster in one process, for tests of kinds of Raft groups. Its nodes have real databases, logs, a meta group and gRPC
//! connections, and run the life cycle of groups. They have no shards and no frontends.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "a test fails by panicking"
)]

mod layout;
mod machine;
mod node;
mod peer_service;
mod testbed;
mod wait;

pub use layout::Layout;
pub use node::Node;
pub use testbed::Testbed;
pub use wait::{LIMIT, until};
