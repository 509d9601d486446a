//! Moves replicas of shards from nodes that hold more than their share to nodes that hold less.

use std::cmp::Reverse;

use quorate_sorting::Order as _;

use super::layout::Layout;
use super::shares::Directions;

/// A replica is copied only if the source or the target node deviates from its share by more than this.
const TOLERANCE_PERCENT: u128 = 5;

/// The replicas that may move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Only the replicas that the plan creates. Assigning them to another node causes no additional copying.
    PlannedReplicas,
    /// Existing replicas too.
    AllReplicas,
}

/// Repeatedly moves a replica from a fuller node to the emptiest node, until no such move improves the balance.
pub(super) fn even_out(layout: &mut Layout, scope: Scope) {
    let mut targets: Vec<usize> = (0..layout.nodes.len()).collect();
    targets.retain(|&node| layout.nodes[node].is_target());
    let mut directions = Directions::default();
    let mut has_moved = true;
    while std::mem::take(&mut has_moved) {
        // If no shard can move to a node, the node is tried again only in the next pass. That bounds the time of a
        // pass.
        let mut open = targets.clone();
        while let Some(&to) = open.iter().min_by_key(|&&node| layout.nodes[node].usage.fill()) {
            let sources = targets.iter().copied().filter(|&from| directions.allow(from, to));
            match best_move(layout, sources.collect(), to, scope) {
                Some((shard, from)) => {
                    layout.remove(shard, from);
                    layout.add(shard, to);
                    if scope == Scope::AllReplicas {
                        directions.note(from, to);
                    }
                    has_moved = true;
                }
                None => open.retain(|&node| node != to),
            }
        }
    }
}

/// Chooses a shard to move to `to`. Returns the shard and its source, which is the fullest node that has a suitable
/// shard.
fn best_move(layout: &Layout, mut sources: Vec<usize>, to: usize, scope: Scope) -> Option<(usize, usize)> {
    let target = layout.nodes[to].usage;
    sources.retain(|&from| {
        scope == Scope::PlannedReplicas || layout.nodes[from].usage.is_uneven_with(target, TOLERANCE_PERCENT)
    });
    sources.order_by_cached_key(|&from| Reverse(layout.nodes[from].usage.fill()));
    let is_fuller = |from: &usize| layout.nodes[*from].usage.fill() > target.fill();
    let mut fuller = sources.into_iter().take_while(is_fuller);
    fuller.find_map(|from| Some((best_shard(layout, from, to, scope)?, from)))
}

/// Chooses the shard to move from `from` to `to`, among those that may move and whose move improves the balance.
/// Replicas that have no data on `from` yet come first, because reassigning them copies nothing extra. The next
/// preference is the largest shard that takes neither `from` below its share nor `to` above its share. If all shards
/// are too large for that, the smallest one is chosen.
fn best_shard(layout: &Layout, from: usize, to: usize, scope: Scope) -> Option<usize> {
    let source = layout.nodes[from].usage;
    let target = layout.nodes[to].usage;
    let gap = source
        .held
        .saturating_sub(source.share)
        .min(target.share.saturating_sub(target.held));
    let shards = layout.nodes[from].shards.iter().copied();
    let useful = shards.filter(|&shard| {
        may_move(layout, shard, from, to, scope) && source.gains_by_giving(target, layout.groups[shard].size)
    });
    useful.min_by_key(|&shard| {
        let placed = &layout.groups[shard];
        let is_busy = placed.input.is_moving || placed.voters != placed.before;
        (
            placed.has_data_on(from),
            placed.size > gap,
            placed.size.abs_diff(gap),
            is_busy,
        )
    })
}

fn may_move(layout: &Layout, shard: usize, from: usize, to: usize, scope: Scope) -> bool {
    let placed = &layout.groups[shard];
    let target = &layout.nodes[to];
    let is_planned = !placed.has_data_on(from);
    // Leave a group alone if it has a more urgent reason to change, because that change must not wait for a copy that
    // only serves the balance.
    let is_free =
        scope == Scope::AllReplicas && placed.reason.is_none() && placed.voters.len() == placed.wanted;
    // A full disk stops writes, so balancing leaves the target enough free space to grow by a quarter.
    let needed = u128::from(placed.input.bytes) + (target.bytes + u128::from(placed.input.bytes)) / 4;
    // If a shard has a voter on a full disk, its other voters are needed to form a majority that can still write. So
    // don't move them until the voter on the full disk has moved.
    let is_full = |node: &usize| layout.nodes[*node].is_full;
    let is_needed = !is_full(&from) && placed.voters.iter().any(is_full);
    (is_planned || (is_free && !is_needed))
        && !placed.voters.contains(&to)
        && !placed.input.avoided.contains(&target.id)
        && (layout.nodes[from].zone == target.zone || layout.zone_has_room(shard, to))
        && u128::try_from(target.free_bytes).is_ok_and(|free| free > needed)
}
