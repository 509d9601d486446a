//! A replicated table: values by key, in a Raft group of their own. It is for state that is too large for the meta
//! group.
//!
//! Only the leader interprets the rows, which it does before it proposes a [`Change`]. A replica only checks that the
//! change is based on the newest state, so replicas of different versions can't diverge. A leader that was replaced
//! without noticing does no harm. Either the new leader has already changed the state, and the old leader's change is
//! refused, or the new leader will read the state with that change in it.
//!
//! All rows are in memory. A feature describes its table with a [`TableSpec`], and registers a [`TableKind`] for it
//! with the node.

mod change;
mod disk;
mod kind;
mod machine;
mod snapshot;
mod spec;
#[cfg(test)]
mod tests;

pub use change::{Blob, Change, Row, Rows, STAGED, stage};
pub use kind::TableKind;
pub use machine::{State, Table, decode_reply};
pub use snapshot::Received;
pub use spec::TableSpec;
