//! How the meta state changes when a cluster is restored from a backup, or continues after losing a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::documents::DocumentChange;
use super::placement::{GroupInfo, META_GROUP, MoveStep, ReplicaInfo};

/// Removes all nodes but the survivors, and gives new replicas to the groups that have lost their majority.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Recovery {
    /// The nodes that stay.
    pub survivors: BTreeSet<u64>,
    /// The groups that have lost their majority.
    pub groups: BTreeMap<GroupId, Revival>,
    /// An id above every replica id that the lost nodes may know. If the meta state's own `next_replica` has reached
    /// this id, the command was already applied.
    pub next_replica: ReplicaId,
    /// A change to the document that says where the groups in `Revival::Bootstrapped` get their data from.
    pub seeds: DocumentChange,
}

/// How a group continues after losing its majority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Revival {
    /// One surviving replica has made itself the only voter.
    Forced {
        /// The replica that is now the only voter.
        voter: ReplicaInfo,
        /// New replicas, which begin as learners.
        learners: Vec<ReplicaInfo>,
    },
    /// No replica has survived, so these new ones bootstrap the group again.
    #[serde(rename = "Founded")]
    Bootstrapped(Vec<ReplicaInfo>),
}

impl Cluster {
    /// Returns this new cluster, extended with everything that users have stored in `backed_up`. The new cluster keeps
    /// its own nodes, replicas and invitations.
    pub fn restored_from(mut self, backed_up: Cluster) -> Cluster {
        Arc::make_mut(&mut self.members).settings = backed_up.members.settings.clone();
        let mut restored = Cluster {
            limits: backed_up.limits,
            tenants: backed_up.tenants,
            level: crate::level::HIGHEST,
            access: backed_up.access,
            scraping: backed_up.scraping,
            documents: backed_up.documents,
            ..self
        };
        restored.tenants.begin_distant_epoch();
        restored
    }

    pub(super) fn recover(&mut self, recovery: Recovery) {
        if self.next_replica >= recovery.next_replica {
            return;
        }
        self.next_replica = recovery.next_replica;
        let survives = |node: &u64| recovery.survivors.contains(node);
        let members = Arc::make_mut(&mut self.members);
        members
            .removed
            .extend(self.nodes.keys().filter(|node| !survives(node)));
        members.nodes.retain(|node, _| survives(node));
        members.balance_requested = true;
        self.nodes.retain(|node, _| survives(node));
        self.joins.retain(|node, _| survives(node));
        for (&group, info) in &mut self.groups {
            drop_lost(group, info, &recovery.survivors);
        }
        for (group, revival) in recovery.groups {
            let info = match revival {
                Revival::Forced { voter, learners } => GroupInfo {
                    initial_replicas: Vec::new(),
                    learners,
                    ..GroupInfo::bootstrapped(vec![voter], voter.node)
                },
                Revival::Bootstrapped(initial_replicas) => {
                    let first = initial_replicas.first().map_or(0, |initial| initial.node);
                    GroupInfo::bootstrapped(initial_replicas, first)
                }
            };
            self.groups.insert(group, info);
        }
        self.tenants.begin_distant_epoch();
        Arc::make_mut(&mut self.documents).change(recovery.seeds);
    }
}

/// Takes the replicas on lost nodes out of a group's placement. Its leader then changes the membership as usual.
fn drop_lost(group: GroupId, info: &mut GroupInfo, survivors: &BTreeSet<u64>) {
    let survives = |held: &ReplicaInfo| survivors.contains(&held.node);
    info.replicas.retain(survives);
    match info.moving.as_mut().map(|moving| &mut moving.step) {
        Some(MoveStep::CatchingUp { joining, .. }) => {
            // The joining replicas are dropped. In the meta group they become learners instead, because every node
            // keeps its replica of that group.
            info.learners
                .extend(joining.drain(..).filter(|_| group == META_GROUP));
            info.moving = None;
        }
        Some(MoveStep::Switching { leaving }) => {
            leaving.retain(survives);
            if info.replicas.is_empty() {
                info.replicas = std::mem::take(leaving);
                info.moving = None;
            }
        }
        None => {}
    }
    info.learners.retain(survives);
    if let (None, Some(first)) = (info.on(info.preferred_leader), info.replicas.first()) {
        info.preferred_leader = first.node;
    }
}
