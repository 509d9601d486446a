//! Gives each group the right number of voters, spread over enough zones, on nodes that aren't leaving.

use std::cmp::Reverse;

use quorate_sorting::Order as _;

use super::layout::Layout;
use super::model::{Blocked, GroupKind, Health, Obstacle, Reason};

/// Replaces the voters that have to leave, and adjusts each group to the replication factor. Returns the changes that
/// are blocked.
pub(super) fn restore(layout: &mut Layout) -> Vec<Blocked> {
    let mut blocked = Vec::new();
    let mut changeable = Vec::new();
    for group in largest_first(layout) {
        if layout.has_quorum(&layout.groups[group].voters) && shrink(layout, group) {
            changeable.push(group);
        } else {
            blocked.extend(without_quorum(layout, group));
        }
    }
    // Repairs come first, so that they get the free space.
    for reason in [Reason::Repair, Reason::Drain] {
        for &group in &changeable {
            for node in layout.groups[group].voters.clone() {
                if layout.nodes[node].leaves == Some(reason) {
                    blocked.extend(replace(layout, group, node, reason).err());
                }
            }
        }
    }
    for &group in &changeable {
        blocked.extend(grow(layout, group).err());
    }
    blocked.order_by_key(|blocked| (blocked.reason, blocked.group));
    blocked
}

/// Moves voters out of zones that have too many voters of the same group. Returns the changes that are blocked.
pub(super) fn spread_over_zones(layout: &mut Layout) -> Vec<Blocked> {
    let mut blocked = Vec::new();
    for group in largest_first(layout) {
        let placed = &layout.groups[group];
        if placed.reason.is_some() || !layout.has_quorum(&placed.voters) {
            continue;
        }
        let mut voters = placed.voters.clone();
        voters.retain(|&node| layout.nodes[node].leaves.is_none());
        voters.order_by_key(|&node| Reverse(removal_rank(layout, group, node)));
        for node in voters {
            if excess_in_zone(layout, group, node) > 0 {
                blocked.extend(replace(layout, group, node, Reason::Balance).err());
            }
        }
    }
    blocked
}

/// Returns the groups by descending size. Large groups are placed first, so that the small ones can even out the
/// remaining imbalance.
fn largest_first(layout: &Layout) -> Vec<usize> {
    let mut groups: Vec<usize> = (0..layout.groups.len()).collect();
    groups.order_by_key(|&group| Reverse(layout.groups[group].size));
    groups
}

/// Reports all changes that `group` needs as blocked by the lack of a quorum.
fn without_quorum(layout: &Layout, group: usize) -> Vec<Blocked> {
    let placed = &layout.groups[group];
    let voters = placed.voters.iter().map(|&node| &layout.nodes[node]);
    let leaving = voters.filter_map(|node| Some((Some(node.id), node.leaves?)));
    let resizing = (placed.voters.len() != placed.wanted).then_some((None, Reason::ReplicationFactor));
    let blocked = |(node, reason)| Blocked {
        group: placed.input.id,
        node,
        reason,
        obstacle: Obstacle::NoQuorum,
    };
    leaving.chain(resizing).map(blocked).collect()
}

fn excess_in_zone(layout: &Layout, group: usize, node: usize) -> usize {
    let limit = layout.groups[group].zone_limit;
    layout.in_zone_of(group, node).saturating_sub(limit)
}

/// Returns the rank of a voter for removal. The voter with the highest rank leaves first.
fn removal_rank(layout: &Layout, group: usize, node: usize) -> impl Ord + use<> {
    let input = layout.groups[group].input;
    let voter = &layout.nodes[node];
    (
        voter.leaves.is_some(),
        voter.health != Health::Up,
        excess_in_zone(layout, group, node),
        (input.kind == GroupKind::Shard).then(|| voter.usage.fill()),
        voter.id != input.leader,
        voter.id,
    )
}

/// Removes the surplus voters of `group`, and returns true. If the remaining voters would have no quorum, changes
/// nothing and returns false.
fn shrink(layout: &mut Layout, group: usize) -> bool {
    let mut removed = Vec::new();
    while layout.groups[group].voters.len() > layout.groups[group].wanted {
        let voters = layout.groups[group].voters.iter().copied();
        let Some(node) = voters.max_by_key(|&node| removal_rank(layout, group, node)) else {
            break;
        };
        layout.remove(group, node);
        removed.push(node);
    }
    if !layout.has_quorum(&layout.groups[group].voters) {
        removed.into_iter().for_each(|node| layout.add(group, node));
        return false;
    }
    for node in removed {
        let reason = layout.nodes[node].leaves.unwrap_or(Reason::ReplicationFactor);
        layout.groups[group].note(reason);
    }
    true
}

fn replace(layout: &mut Layout, group: usize, node: usize, reason: Reason) -> Result<(), Blocked> {
    let target = target(layout, group, reason).map_err(|obstacle| Blocked {
        group: layout.groups[group].input.id,
        node: Some(layout.nodes[node].id),
        reason,
        obstacle,
    })?;
    layout.remove(group, node);
    layout.add(group, target);
    layout.groups[group].note(reason);
    Ok(())
}

/// Adds the voters that `group` lacks. If no suitable node is left for one of them, stops and returns the obstacle.
fn grow(layout: &mut Layout, group: usize) -> Result<(), Blocked> {
    let reason = Reason::ReplicationFactor;
    let mut added = Vec::new();
    let mut outcome = Ok(());
    while outcome.is_ok() && layout.groups[group].voters.len() < layout.groups[group].wanted {
        outcome = target(layout, group, reason).map(|node| {
            layout.add(group, node);
            added.push(node);
        });
    }
    // If the group can't reach its full size, avoid an even number of voters, because four voters tolerate no more
    // failures than three. Make the last added node a learner instead.
    if outcome.is_err()
        && layout.groups[group].voters.len().is_multiple_of(2)
        && let Some(node) = added.pop()
    {
        let placed = &mut layout.groups[group];
        if !placed.learners.contains(&node) {
            placed.learners.push(node);
        }
        layout.remove(group, node);
    }
    if !added.is_empty() {
        layout.groups[group].note(reason);
    }
    outcome.map_err(|obstacle| Blocked {
        group: layout.groups[group].input.id,
        node: None,
        reason,
        obstacle,
    })
}

/// The best node for one more voter of `group`.
fn target(layout: &Layout, group: usize, reason: Reason) -> Result<usize, Obstacle> {
    let placed = &layout.groups[group];
    let staying = || (0..layout.nodes.len()).filter(|&node| layout.nodes[node].leaves.is_none());
    let mut nodes: Vec<usize> = staying().filter(|node| !placed.voters.contains(node)).collect();
    // Only a repair may exceed a zone's limit, because a missing copy is worse than two copies in one zone.
    nodes.retain(|&node| reason == Reason::Repair || layout.zone_has_room(group, node));
    if nodes.is_empty() {
        return Err(Obstacle::TooFewNodes {
            nodes: staying().count(),
            voters: placed.wanted,
        });
    }
    nodes.retain(|&node| layout.nodes[node].health == Health::Up);
    if nodes.is_empty() {
        return Err(Obstacle::TargetsDown);
    }
    nodes.retain(|&node| !placed.input.avoided.contains(&layout.nodes[node].id));
    // The extra 10 % leaves room for data that is written during the copy.
    let bytes = placed.input.bytes;
    let needed = |node| {
        if placed.has_data_on(node) {
            0
        } else {
            i128::from(bytes) + i128::from(bytes / 10)
        }
    };
    let candidates = nodes.iter().map(|&node| &layout.nodes[node]);
    let emptiest = candidates.max_by_key(|node| node.free_bytes);
    let node = emptiest.ok_or(Obstacle::Stalled)?.id;
    nodes.retain(|&node| layout.nodes[node].free_bytes > needed(node));
    let rank = |&node: &usize| {
        let fill = layout.nodes[node].usage.fill_with(placed.size / 2);
        (
            !layout.zone_has_room(group, node),
            !placed.has_data_on(node),
            fill,
        )
    };
    nodes
        .into_iter()
        .min_by_key(rank)
        .ok_or(Obstacle::NoSpace { node, bytes })
}
