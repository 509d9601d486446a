//! Spreads the preferred leaders of shards by their load.

use std::cmp::Reverse;

use quorate_sorting::Order as _;

use super::layout::{Layout, MAX_AMOUNT};
use super::model::{GroupKind, LeaderChange};
use super::shares::{Directions, Usage};

/// For balancing, a shard with fewer active series counts as having this many. Shards with few series are thus balanced
/// by their number.
const MIN_LOAD: u64 = 10_000;
/// A leader moves only if the old or the new node deviates from its share by more than this.
const TOLERANCE_PERCENT: u128 = 10;

struct Led {
    group: usize,
    load: u128,
    leader: usize,
}

/// Returns the changes of leaders that make each node's load proportional to its weight, as far as the voters of the
/// shards allow.
pub(super) fn even_out(layout: &Layout) -> Vec<LeaderChange> {
    let mut shards = led_shards(layout);
    let mut usage = usage(layout, &shards);
    let mut directions = Directions::default();
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for shard in &mut shards {
            let voters = layout.groups[shard.group].voters.iter().copied();
            let from = usage[shard.leader];
            let better = voters.filter(|&node| {
                layout.nodes[node].is_target()
                    && directions.allow(shard.leader, node)
                    && from.is_uneven_with(usage[node], TOLERANCE_PERCENT)
                    && from.gains_by_giving(usage[node], shard.load)
            });
            if let Some(to) = better.min_by_key(|&node| usage[node].fill_with(shard.load / 2)) {
                usage[shard.leader].held -= shard.load;
                usage[to].held += shard.load;
                directions.note(shard.leader, to);
                shard.leader = to;
                has_changed = true;
            }
        }
    }
    let changes = shards.iter().map(|shard| LeaderChange {
        group: layout.groups[shard.group].input.id,
        from: layout.groups[shard.group].input.leader,
        to: layout.nodes[shard.leader].id,
    });
    changes.filter(|change| change.from != change.to).collect()
}

/// Returns the shards whose preferred leader is a known node, the busiest first.
fn led_shards(layout: &Layout) -> Vec<Led> {
    let groups = layout.groups.iter().map(|group| group.input).enumerate();
    let mut shards: Vec<Led> = groups
        .filter(|(_, input)| input.kind == GroupKind::Shard)
        .filter_map(|(group, input)| {
            let load = input.load.clamp(MIN_LOAD, MAX_AMOUNT).into();
            let leader = layout.index_of(input.leader)?;
            Some(Led { group, load, leader })
        })
        .collect();
    shards.order_by_key(|shard| Reverse(shard.load));
    shards
}

fn usage(layout: &Layout, shards: &[Led]) -> Vec<Usage> {
    let total: u128 = shards.iter().map(|shard| shard.load).sum();
    let units = layout.nodes.iter().map(|node| {
        if node.is_target() {
            u128::from(node.units)
        } else {
            0
        }
    });
    let all_units = units.clone().sum::<u128>().max(1);
    let share = |units| Usage {
        held: 0,
        share: total * units / all_units,
    };
    let mut usage: Vec<Usage> = units.map(share).collect();
    for shard in shards {
        usage[shard.leader].held += shard.load;
    }
    usage
}
