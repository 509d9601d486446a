//! A replicated table: values by key, in a Raft group of their own. It is for state that is too large for the meta group.
//!
//! The leader alone decides what rows mean, before it proposes a [`Change`]. A replica only checks that the change was
//! made from the newest state, so replicas of different versions can't come to different states. A leader that was
//! replaced without noticing does no harm. Either the new leader has already changed the state, and the old leader's
//! change is refused, or the new leader will read the state with that change in it.
//!
//! All rows are in memory. A feature describes its table with a [`TableSpec`] and gives the node a [`TableKind`] of it.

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
