//! This node's part in the meta group.

mod commands;
mod kind;
mod replica;

pub(crate) use commands::propose;
pub use kind::MetaKind;
pub use replica::{MetaReplica, flush_meta};
