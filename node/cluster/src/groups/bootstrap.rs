//! Adds missing groups to the placement. This runs on the leader of the meta group, and each kind of group says which
//! groups it wants. A new group gets as many replicas as a shard has. From then on, `quorate_controllers::planner`
//! decides where its replicas are.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{GroupId, Role};
use quorate_ring::{NodeSpec, place};

use super::host::GroupHost;
use super::replicas::Replicas;
use crate::meta::{Command, NodeInfo, NodeState, Reply};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::View;

/// The time between two attempts while a wanted group is missing.
const RETRY: Duration = Duration::from_secs(1);

/// Bootstraps missing groups. It never returns.
pub async fn bootstrap_groups(host: GroupHost, meta: MetaReplica, peers: Arc<Peers>) {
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

/// Returns the commands that add the wanted groups that the cluster lacks.
fn commands(replicas: &Replicas, view: &View) -> Vec<(GroupId, Command)> {
    let mut commands = Vec::new();
    for kind in replicas.kinds() {
        let wanted = kind.wanted_groups(view);
        for &group in wanted.iter().filter(|group| !view.groups.contains_key(group)) {
            let nodes = holders(view, &wanted, group);
            commands.push((group, Command::AddGroup { group, nodes }));
        }
    }
    commands
}

/// Returns the active nodes that should hold `group`, chosen from as many zones as possible. The placement is computed
/// for all `groups` of the kind together, so that they are spread evenly.
fn holders(view: &View, groups: &[GroupId], group: GroupId) -> Vec<u64> {
    let is_active = |node: &&NodeInfo| view.members.state(node.id) == NodeState::Active;
    let nodes = view.nodes.values().filter(is_active).map(|node| NodeSpec {
        id: node.id,
        weight: node.weight,
        zone: node.zone.clone(),
    });
    let nodes: Vec<NodeSpec> = nodes.collect();
    let copies = (view.replication_factor as usize).max(1).min(nodes.len());
    let placed = place(groups, &nodes, copies).ok();
    let placed = placed.and_then(|placement| placement.assignments.get(&group).cloned());
    placed.unwrap_or_else(|| nodes.iter().map(|node| node.id).take(copies).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{RULES_GROUP, test_cluster};

    #[test]
    fn a_draining_node_founds_no_group() {
        let mut cluster = test_cluster();
        let members = Arc::make_mut(&mut cluster.members);
        members.nodes.entry(2).or_default().state = NodeState::Draining;
        let mut nodes = holders(&View::new(&cluster).unwrap(), &[RULES_GROUP], RULES_GROUP);
        nodes.sort_unstable();
        assert_eq!(nodes, [1, 3]);
    }
}
