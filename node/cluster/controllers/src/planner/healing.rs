//! Decides whether the replicas of a node that is down are rebuilt elsewhere.

use std::collections::BTreeSet;
use std::fmt;

use quorate_api::settings::REPLACE_AFTER;
use quorate_cluster::meta::{Cluster, META_GROUP, NodeState};
use quorate_fault::mutant;
use quorate_ring::planner::Obstacle;

use super::survey::Survey;

/// What happens to the replicas of an active node that is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Healing {
    /// The replicas are being rebuilt on other nodes.
    Rebuilding,
    /// The node may still come back.
    Waiting {
        /// The time until the node counts as lost.
        remaining_ms: u64,
    },
    /// The replicas aren't rebuilt, for the given reason.
    Blocked(HealingBlocked),
}

impl fmt::Display for Healing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Healing::Rebuilding => f.write_str("its replicas are being rebuilt on other nodes"),
            Healing::Waiting { remaining_ms } => {
                let seconds = remaining_ms.div_ceil(1_000);
                write!(f, "it counts as lost in {seconds} s, unless it comes back")
            }
            Healing::Blocked(why) => write!(f, "its replicas aren't rebuilt: {why}"),
        }
    }
}

/// Why the replicas of a node that is down aren't rebuilt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HealingBlocked {
    /// `replace_after` is 0.
    #[error("replace_after is 0; start the node, or remove it")]
    Disabled,
    /// The node is in a maintenance window.
    #[error("the node is in a maintenance window; start it, or end the window")]
    Maintenance {
        /// The end of the window, in milliseconds since 1970.
        until_ms: i64,
    },
    /// Fewer than a majority of the meta group's voters report the node as unreachable.
    #[error(
        "{needed} voters of the meta group must miss the node, and {witnesses} do; check the other voters, and the network"
    )]
    NotConfirmed {
        /// The number of voters that can't reach the node.
        witnesses: usize,
        /// The number of voters that form a majority.
        needed: usize,
    },
    /// No responding node leads the meta group.
    #[error("the meta group has no leader; start the nodes that are down")]
    NoLeader,
    /// More than a third of the nodes are down, which is more likely a temporary outage than a permanent loss.
    #[error(
        "{down} of {nodes} nodes are down, which is more than a third; start them, or remove those that are gone for good"
    )]
    TooManyNodes {
        /// The number of active nodes that are down.
        down: usize,
        /// The total number of active nodes.
        nodes: usize,
    },
    /// The nodes that are down are in more than one zone.
    #[error("nodes in {zones} zones are down; start them, or remove those that are gone for good")]
    SeveralZones {
        /// The number of zones that have a node that is down.
        zones: usize,
    },
    /// The node is lost, and at least one of its replicas can't be replaced.
    #[error(transparent)]
    NoTarget(Obstacle),
}

impl HealingBlocked {
    /// Returns a machine-readable name for the reason.
    pub fn name(&self) -> &'static str {
        match self {
            HealingBlocked::Disabled => "disabled",
            HealingBlocked::Maintenance { .. } => "maintenance",
            HealingBlocked::NotConfirmed { .. } => "not_confirmed",
            HealingBlocked::NoLeader => "no_leader",
            HealingBlocked::TooManyNodes { .. } => "too_many_nodes",
            HealingBlocked::SeveralZones { .. } => "several_zones",
            HealingBlocked::NoTarget(_) => "no_target",
        }
    }

    /// Whether an operator has blocked healing on purpose.
    pub(super) fn is_intended(&self) -> bool {
        matches!(
            self,
            HealingBlocked::Disabled | HealingBlocked::Maintenance { .. }
        )
    }
}

/// How long the voters of the meta group have been unable to reach a node.
pub(super) struct Absence {
    /// One duration for each voter that can't reach the node, the longest first.
    missed_ms: Vec<u64>,
    majority: usize,
}

impl Absence {
    pub(super) fn of(cluster: &Cluster, survey: &Survey, node: u64) -> Absence {
        let meta = cluster.groups.get(&META_GROUP);
        let majority = meta.map_or(0, |meta| meta.replicas.len()) / 2 + 1;
        Absence {
            missed_ms: meta
                .map(|meta| survey.absences_ms(meta, node))
                .unwrap_or_default(),
            majority: if mutant!("judged_dead_by_one_node") {
                1
            } else {
                majority
            },
        }
    }

    /// Returns the longest time for which any voter has been unable to reach the node.
    pub(super) fn longest_ms(&self) -> u64 {
        self.missed_ms.first().copied().unwrap_or(0)
    }

    /// Returns how long a majority of the voters has been unable to reach the node, or `None` if there is no such
    /// majority. A single voter isn't trusted, because it may be the one that is cut off.
    pub(super) fn confirmed_ms(&self) -> Option<u64> {
        self.missed_ms.get(self.majority - 1).copied()
    }
}

/// Decides what happens to the replicas of an active node that is down. Whether there are nodes to rebuild them on is
/// left to the plan.
pub(super) fn judge(cluster: &Cluster, survey: &Survey, node: u64, now_ms: i64) -> Healing {
    match time_left_ms(cluster, survey, node, now_ms) {
        Ok(0) => check_extent(cluster, survey).map_or_else(Healing::Blocked, |()| Healing::Rebuilding),
        Ok(remaining_ms) => Healing::Waiting { remaining_ms },
        Err(why) => Healing::Blocked(why),
    }
}

fn time_left_ms(cluster: &Cluster, survey: &Survey, node: u64, now_ms: i64) -> Result<u64, HealingBlocked> {
    let after_ms = cluster.members.settings.get(&REPLACE_AFTER);
    if after_ms == 0 {
        return Err(HealingBlocked::Disabled);
    }
    let window = cluster
        .members
        .nodes
        .get(&node)
        .and_then(|node| node.maintenance_until_ms);
    if let Some(until_ms) = window.filter(|_| cluster.members.is_in_maintenance(node, now_ms)) {
        return Err(HealingBlocked::Maintenance { until_ms });
    }
    let absence = Absence::of(cluster, survey, node);
    let missed_ms = match absence.confirmed_ms() {
        Some(missed_ms) => missed_ms,
        // The voters notice a failure at different times. So `NotConfirmed` isn't reported until some voter has been
        // unable to reach the node for the whole of `replace_after`.
        None if absence.longest_ms() < after_ms => 0,
        None => {
            return Err(HealingBlocked::NotConfirmed {
                witnesses: absence.missed_ms.len(),
                needed: absence.majority,
            });
        }
    };
    // Only the time since the meta group's current leader took over counts. So after an outage of the whole cluster,
    // the nodes that start last get the full `replace_after` to come back.
    let leading_ms = survey.leading_ms().ok_or(HealingBlocked::NoLeader)?;
    Ok(after_ms.saturating_sub(missed_ms.min(leading_ms)))
}

/// Fails if more than a third of the nodes are down, or if nodes in several zones are down, because rebuilding many
/// nodes at once would overload the rest.
///
/// Nodes that an operator has drained don't count, and neither do nodes that are down but have no replica left to
/// rebuild. Replicas of the meta group are ignored, because every node already has that group's data.
fn check_extent(cluster: &Cluster, survey: &Survey) -> Result<(), HealingBlocked> {
    let groups = cluster.groups.iter().filter(|(group, _)| **group != META_GROUP);
    let holding: BTreeSet<u64> = groups
        .flat_map(|(_, info)| info.serving().map(|voter| voter.node))
        .collect();
    let counts =
        |node: u64| survey.is_up(node) || holding.contains(&node) || mutant!("healed_nodes_block_healing");
    let active = cluster.nodes.values();
    let active = active.filter(|node| cluster.members.state(node.id) == NodeState::Active && counts(node.id));
    let gone = active.clone().filter(|node| !survey.is_up(node.id));
    let down = gone.clone().count();
    let nodes = active.count();
    if down * 3 > nodes {
        return Err(HealingBlocked::TooManyNodes { down, nodes });
    }
    match gone.map(|node| &node.zone).collect::<BTreeSet<_>>().len() {
        0 | 1 => Ok(()),
        zones => Err(HealingBlocked::SeveralZones { zones }),
    }
}
