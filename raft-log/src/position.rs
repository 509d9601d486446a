//! The identifiers of groups, replicas and log positions.

use std::fmt;

/// Number of a Raft group. Group 0 is `meta`, data shards are 1, 2, 3, …
pub type GroupId = u32;

/// The id of one replica of one group. An id is unique in the whole cluster and is never reused, not even when a shard
/// moves away from a node and back. openraft can't detect that a known id has returned with an empty log, which could
/// cause a split brain.
pub type ReplicaId = u64;

/// A position in a group's log. An entry is identified by the term of the leader that proposed it and by its index. The
/// first index is 0.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, serde::Serialize, serde::Deserialize,
)]
pub struct LogPosition {
    /// Term of the leader that proposed the entry.
    pub term: u64,
    /// Index of the entry, from 0.
    pub index: u64,
}

impl LogPosition {
    /// Returns the position of the entry with this term and index.
    pub fn new(term: u64, index: u64) -> Self {
        Self { term, index }
    }
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.term, self.index)
    }
}

/// Identifies one replica's log on this node. The device stores and erases data by this key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct LogKey {
    /// The group.
    pub group: GroupId,
    /// The replica of the group that lives on this node.
    pub replica: ReplicaId,
}

impl fmt::Display for LogKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {} replica {}", self.group, self.replica)
    }
}
