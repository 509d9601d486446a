//! The leader of the meta group adds the groups that kinds want to the placement, with as many replicas as a shard has.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{GroupId, Role};
use quorate_ring::{NodeSpec, place};

use super::host::GroupHost;
use super::replicas::Replicas;
use crate::level;
use crate::meta::{Command, Reply};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::View;

/// The time between two attempts while something is missing.
const RETRY: Duration = Duration::from_secs(1);

/// Founds missing groups, and adds replicas to those that have too few. It never returns.
pub async fn found_groups(host: GroupHost, meta: MetaReplica, peers: Arc<Peers>) {
    loop {
        let lacks_something = |view: &View| !commands(&host.replicas, view).is_empty();
        host.view.until(lacks_something).await;
        tokio::time::sleep(RETRY).await;
        let leads = meta.group.status().role == Role::Leader;
        let Some(view) = host.view.get().filter(|_| leads) else {
            continue;
        };
        for (group, command) in commands(&host.replicas, &view) {
            let name = host.replicas.describe(group);
            match meta.command(&peers, &command).await {
                Ok(Reply::Done) => tracing::info!(group, "added replicas of {name}"),
                Ok(reply) => tracing::warn!(group, ?reply, "{name} lacks replicas"),
                Err(error) => tracing::debug!(group, %error, "{name} lacks replicas"),
            }
        }
    }
}

/// The commands that give the cluster all wanted groups with all their replicas, as far as its format level allows.
fn commands(replicas: &Replicas, view: &View) -> Vec<(GroupId, Command)> {
    let copies = (view.replication_factor as usize).max(1).min(view.nodes.len());
    let mut commands = Vec::new();
    for kind in replicas.kinds() {
        let wanted = kind.wanted_groups(view);
        for &group in &wanted {
            let nodes = || holders(view, &wanted, group, copies);
            let command = match view.groups.get(&group) {
                None => Command::AddGroup {
                    group,
                    nodes: nodes(),
                },
                // An earlier release gave the rules group at most three replicas.
                Some(info) if info.replicas.len() < copies && view.level >= level::STAGED_CHANGES => {
                    Command::AddReplicas {
                        group,
                        nodes: nodes(),
                    }
                }
                Some(_) => continue,
            };
            commands.push((group, command));
        }
    }
    commands
}

/// The nodes that should hold `group`, in as many zones as possible. All `groups` of a kind are placed together, so that
/// they are spread evenly.
fn holders(view: &View, groups: &[GroupId], group: GroupId, copies: usize) -> Vec<u64> {
    let nodes = view.nodes.values().map(|node| NodeSpec {
        id: node.id,
        weight: node.weight,
        zone: node.zone.clone(),
    });
    let placed = place(groups, &nodes.collect::<Vec<_>>(), copies).ok();
    let placed = placed.and_then(|placement| placement.assignments.get(&group).cloned());
    placed.unwrap_or_else(|| view.nodes.keys().copied().take(copies).collect())
}
