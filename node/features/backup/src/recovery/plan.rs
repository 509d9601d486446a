//! The plan that the surviving nodes carry out after a majority is lost.

use quorate_cluster::MemberList;
use quorate_cluster::meta::META_GROUP;
use quorate_raft_log::LogKey;
use serde::{Deserialize, Serialize};

pub(super) const MAGIC: &[u8; 4] = b"QRCV";

/// What every survivor stores and applies. The fields are stored by position.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) cluster_id: String,
    pub(super) former_origin: String,
    pub(super) origin: String,
    /// The survivors. The first has the newest replica of the meta group.
    pub(super) nodes: Vec<u64>,
    /// The replicas that become the only voters of their groups, with their nodes.
    pub(super) forced: Vec<(u64, LogKey)>,
    /// The command for the meta group. If that group has a majority, the first node proposes the command. Otherwise the
    /// node appends it directly to the log of its replica in `forced`.
    pub(super) command: Vec<u8>,
    pub(super) roster: MemberList,
}

impl Plan {
    pub(super) fn forces_meta(&self) -> bool {
        self.forced.iter().any(|(_, replica)| replica.group == META_GROUP)
    }
}
