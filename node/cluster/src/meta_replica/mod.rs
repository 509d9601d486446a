//! This node's part in the meta group.

mod kind;
mod remote;
mod replica;

pub use kind::MetaKind;
pub(crate) use remote::propose_remote;
pub use replica::{MetaReplica, flush_meta};
