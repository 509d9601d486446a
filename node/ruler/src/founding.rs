//! The leader of the meta group adds the rules group, with as many replicas as a shard has.

use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::meta::{Command, RULES_GROUP, Reply};
use quorate_cluster::{MetaReplica, View, level};
use quorate_raft_log::Role;
use quorate_ring::{NodeSpec, place};

use crate::Ruler;

const ROUND: Duration = Duration::from_secs(1);

impl Ruler {
    /// Adds the group to a cluster that has none, as soon as all nodes know what it is. An earlier release gave it at
    /// most three replicas; it gets the others then.
    pub async fn found(self: Arc<Self>, meta: MetaReplica) {
        loop {
            tokio::time::sleep(ROUND).await;
            let Some(view) = self.view.get() else { continue };
            let (group, nodes) = (RULES_GROUP, holders(&view));
            let (command, level) = match view.groups.get(&group) {
                None => (Command::AddGroup { group, nodes }, level::RULES),
                Some(info) if info.replicas.len() >= nodes.len() => return,
                Some(_) => (Command::AddReplicas { group, nodes }, level::STAGED_CHANGES),
            };
            if view.level < level || meta.group.status().role != Role::Leader {
                continue;
            }
            match meta.command(&self.peers, &command).await {
                Ok(Reply::Done) => tracing::info!("added replicas of the group that holds rules and alerts"),
                Ok(reply) => tracing::warn!(?reply, "the group for rules and alerts lacks replicas"),
                Err(error) => tracing::debug!(%error, "the group for rules and alerts lacks replicas"),
            }
        }
    }
}

/// Who should hold the group: as many nodes as hold a shard, in as many zones as possible.
fn holders(view: &View) -> Vec<u64> {
    let copies = (view.replication_factor as usize).max(1).min(view.nodes.len());
    let nodes = view.nodes.values().map(|node| NodeSpec {
        id: node.id,
        weight: node.weight,
        zone: node.zone.clone(),
    });
    let placed = place(&[RULES_GROUP], &nodes.collect::<Vec<_>>(), copies).ok();
    let placed = placed.and_then(|placement| placement.assignments.get(&RULES_GROUP).cloned());
    placed.unwrap_or_else(|| view.nodes.keys().copied().take(copies).collect())
}
