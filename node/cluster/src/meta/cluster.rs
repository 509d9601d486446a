//! The state of a cluster that has been bootstrapped.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::access::Access;
use super::documents::Documents;
use super::limits::{ClusterLimits, Tenants};
use super::nodes::{Members, NodeInfo};
use super::placement::GroupInfo;
use super::scraping::ScrapeTexts;
use crate::level;

/// The cluster, once bootstrapped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Random id made by the bootstrapping node.
    pub id: String,
    /// The encoded ring, see `quorate_ring::Ring::encode`.
    pub ring: Vec<u8>,
    /// The number of voters that each shard should have.
    pub replication_factor: u32,
    /// The limits for all tenants that don't override them, such as the retention.
    pub limits: ClusterLimits,
    /// Nodes by id.
    pub nodes: BTreeMap<u64, NodeInfo>,
    /// Groups by id, the meta group included.
    pub groups: BTreeMap<GroupId, GroupInfo>,
    /// The next replica id to allot.
    pub next_replica: ReplicaId,
    /// The nonce of each node's last join, so that a repeated request gets the same response.
    pub joins: BTreeMap<u64, u64>,
    /// The limits and quotas of single tenants.
    pub tenants: Tenants,
    /// The formats that nodes may write, see [`level`]. It is stored after the other fields, because the first release
    /// lacks it.
    #[serde(skip, default = "first_level")]
    pub level: u32,
    /// Tokens, users and the audit log. They are stored after the other fields, like the level.
    #[serde(skip)]
    pub access: Arc<Access>,
    /// The scrape configurations of tenants. They are stored after the other fields, like the level.
    #[serde(skip)]
    pub scraping: Arc<ScrapeTexts>,
    /// Small documents of tenants. They are stored after the other fields, like the level.
    #[serde(skip)]
    pub documents: Arc<Documents>,
    /// The states of nodes, and how replicas are moved. Stored last.
    #[serde(skip)]
    pub members: Arc<Members>,
}

impl Cluster {
    /// Gives `node` a new replica in place of each one it held. The old ids are never used again, because a replica
    /// that has lost its log could vote twice in one term.
    pub(super) fn replace_replicas(&mut self, node: u64) {
        for (&group, info) in &mut self.groups {
            info.renew(group, node, &mut self.next_replica);
        }
    }
}

fn first_level() -> u32 {
    level::FIRST
}
