//! The gRPC service by which other nodes write to this node and read from it.
//!
//! The service is a crate of its own so that it can be compiled with optimisation: it runs for each request, while the
//! rest of the server runs only once and isn't optimised.

mod cells;
mod service;

pub use cells::{Cells, ForPeers};
pub use service::add_peer_service;
