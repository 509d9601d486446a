//! Responses to other nodes that read the replicas here.

mod batch;
mod changes;
mod extras;
mod listing;
mod part;
mod shard;

pub use batch::serve_batch;
pub use changes::serve_changes;
pub use extras::serve_extras;
pub use listing::serve_listing;
pub use part::serve_part;
pub use shard::serve_shard;
