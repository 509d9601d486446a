//! How a placement is computed.
//!
//! The first step decides how many replicas each node gets (its *load*), one replica at a time. The next replica goes
//! to the node that would then have the lowest load for its weight, among the nodes that can still take one. That keeps
//! the highest load per weight as low as the rules allow. The second step assigns the replicas to shards. It uses
//! consistent-hash order, so that a node doesn't share all its shards with the same other nodes.
//!
//! An assignment for these loads always exists. To construct one, list the replicas node by node and zone by zone, and
//! deal them out to the shards in turn. A node has no more replicas than there are shards, so it never gets a shard
//! twice, and no zone gets a shard more often than its limit.

use std::collections::{BTreeMap, BTreeSet};

use quorate_sorting::Order as _;

use crate::flow::{Assignment, Rules};
use crate::hash::tagged;
use crate::preference::{Member, PreferenceRing};
use crate::weight::to_units;
use crate::{MAX_NODES, MAX_REPLICAS, MAX_SHARDS, NodeSpec, Placement, RingError};

/// Checked input. Shards, nodes and zones are indexes into ascending lists.
pub(crate) struct Plan {
    shards: Vec<u32>,
    ids: Vec<u64>,
    units: Vec<u64>,
    zone_of: Vec<usize>,
    /// Number of nodes by zone.
    zone_sizes: Vec<usize>,
    replicas: usize,
    /// The maximum number of replicas of one shard in one zone.
    zone_limit: usize,
    /// For each shard, its current nodes that still exist, preferred leader first.
    current: Vec<Vec<usize>>,
    /// For each shard, its current preferred leader, if that node still exists.
    current_leader: Vec<Option<usize>>,
}

impl Plan {
    /// Checks the input of [`Placement::rebalance`]. `now` is the current placement.
    pub(crate) fn check(
        now: &Placement,
        shards: &[u32],
        nodes: &[NodeSpec],
        replicas: usize,
    ) -> Result<Plan, RingError> {
        let shards = check_shards(shards)?;
        if !(1..=MAX_REPLICAS).contains(&replicas) {
            return Err(RingError::ReplicasOutOfRange { replicas });
        }
        let nodes = check_nodes(nodes, replicas)?;
        let units = nodes
            .iter()
            .map(|node| to_units(node.weight, || format!("node {}", node.id)))
            .collect::<Result<Vec<_>, _>>()?;
        let ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();

        let names: BTreeSet<&str> = nodes.iter().map(|node| node.zone.as_str()).collect();
        let index: BTreeMap<&str, usize> = names.into_iter().zip(0..).collect();
        let zone_of: Vec<usize> = nodes.iter().map(|node| index[node.zone.as_str()]).collect();
        let mut zone_sizes = vec![0; index.len()];
        zone_of.iter().for_each(|&zone| zone_sizes[zone] += 1);

        let node_index = |id: &u64| ids.binary_search(id).ok();
        let of_shard = |shard: &u32| now.assignments.get(shard).map(Vec::as_slice).unwrap_or_default();
        let current = shards
            .iter()
            .map(|s| of_shard(s).iter().filter_map(node_index).collect())
            .collect();
        let current_leader = shards
            .iter()
            .map(|s| of_shard(s).first().and_then(node_index))
            .collect();
        let zone_limit = zone_limit(&zone_sizes, replicas);
        Ok(Plan {
            shards,
            ids,
            units,
            zone_of,
            zone_sizes,
            replicas,
            zone_limit,
            current,
            current_leader,
        })
    }

    /// Computes the placement.
    pub(crate) fn solve(&self) -> Placement {
        let assigned = self.assign_replicas();
        let leaders = self.choose_leaders(&assigned);
        let mut assignments = BTreeMap::new();
        for (index, &shard) in self.shards.iter().enumerate() {
            let mut followers: Vec<u64> = assigned
                .nodes_of(index)
                .filter(|&n| n != leaders[index])
                .map(|n| self.ids[n])
                .collect();
            // Order the followers by a hash, so that no node is the second choice of all shards.
            followers.order_by_key(|&node| (tagged("place.follower", &[u64::from(shard), node]), node));
            let leader = self.ids[leaders[index]];
            assignments.insert(shard, std::iter::once(leader).chain(followers).collect());
        }
        Placement { assignments }
    }

    /// Gives every shard its nodes.
    fn assign_replicas(&self) -> Assignment {
        let loads = self.target_loads();
        let rules = Rules {
            shards: self.shards.len(),
            per_shard: self.replicas,
            zone_of: self.zone_of.clone(),
            zones: self.zone_sizes.len(),
            zone_limit: self.zone_limit,
            capacity: loads.clone(),
        };
        let mut assigned = Assignment::new(rules, |_, _| true);
        for (shard, node) in self.replicas_to_keep(&loads) {
            assigned.join(shard, node);
        }
        let members: Vec<Member> = self
            .ids
            .iter()
            .zip(&self.units)
            .map(|(&id, &units)| Member { id, units })
            .collect();
        let preference = PreferenceRing::new("place.node", &members);
        for (shard, &number) in self.shards.iter().enumerate() {
            if assigned.is_complete(shard) {
                continue;
            }
            for node in preference.order(tagged("place.shard", &[u64::from(number)])) {
                if assigned.join(shard, node) && assigned.is_complete(shard) {
                    break;
                }
            }
        }
        assigned.complete();
        assert!(
            (0..self.shards.len()).all(|shard| assigned.is_complete(shard)),
            "loads within the limits of nodes and zones can always be dealt out"
        );
        assigned
    }

    /// Returns how many replicas each node should hold, as the module's documentation describes.
    fn target_loads(&self) -> Vec<usize> {
        let shards = self.shards.len();
        let mut held = vec![0_usize; self.ids.len()];
        self.current.iter().flatten().for_each(|&node| held[node] += 1);
        let mut loads = vec![0_usize; self.ids.len()];
        let mut zone_room: Vec<usize> = self
            .zone_sizes
            .iter()
            .map(|&nodes| shards * nodes.min(self.zone_limit))
            .collect();
        for _ in 0..shards * self.replicas {
            let node = (0..loads.len())
                .filter(|&n| loads[n] < shards && zone_room[self.zone_of[n]] > 0)
                .min_by(|&a, &b| {
                    // Compare load / weight of the two nodes, as if each had one more replica.
                    let a_loaded = (loads[a] as u128 + 1) * u128::from(self.units[b]);
                    let b_loaded = (loads[b] as u128 + 1) * u128::from(self.units[a]);
                    // On a tie, prefer a node that already holds enough replicas, so that nothing has to be copied.
                    a_loaded
                        .cmp(&b_loaded)
                        .then((held[b] > loads[b]).cmp(&(held[a] > loads[a])))
                })
                .expect("the zone limit was chosen so that all replicas fit");
            loads[node] += 1;
            zone_room[self.zone_of[node]] -= 1;
        }
        loads
    }

    /// Returns the replicas that can stay on their current nodes.
    fn replicas_to_keep(&self, loads: &[usize]) -> Vec<(usize, usize)> {
        let mut of_node: Vec<Vec<usize>> = vec![Vec::new(); self.ids.len()];
        let mut lacking = vec![self.replicas; self.shards.len()];
        for (shard, nodes) in self.current.iter().enumerate() {
            let mut in_zone = vec![0; self.zone_sizes.len()];
            for &node in nodes {
                let zone = self.zone_of[node];
                if in_zone[zone] < self.zone_limit && lacking[shard] > 0 {
                    in_zone[zone] += 1;
                    lacking[shard] -= 1;
                    of_node[node].push(shard);
                }
            }
        }
        let mut keep = Vec::new();
        for (node, mut shards) in of_node.into_iter().enumerate() {
            while shards.len() > loads[node] {
                // The node has too many replicas. Remove its replica of the shard that lacks the fewest replicas,
                // because another node is easiest to find for that shard.
                let order = |shard: usize| (lacking[shard], self.drop_order(shard, node), shard);
                let (at, _) = shards
                    .iter()
                    .enumerate()
                    .min_by_key(|&(_, &shard)| order(shard))
                    .expect("more than the target load, so not empty");
                lacking[shards.swap_remove(at)] += 1;
            }
            keep.extend(shards.into_iter().map(|shard| (shard, node)));
        }
        keep
    }

    fn drop_order(&self, shard: usize, node: usize) -> u64 {
        tagged("place.drop", &[u64::from(self.shards[shard]), self.ids[node]])
    }

    /// Chooses the preferred leader of every shard.
    ///
    /// If leadership could be split evenly among a shard's replicas, each node would lead exactly `load / replicas`
    /// shards. Because this fractional solution exists, so does an integer solution in which each node leads that
    /// number rounded down or up. First all nodes get the number rounded down, and then the remaining shards go to
    /// nodes that may round up.
    fn choose_leaders(&self, assigned: &Assignment) -> Vec<usize> {
        let replicas_of: Vec<Vec<usize>> = (0..self.shards.len())
            .map(|shard| assigned.nodes_of(shard).collect())
            .collect();
        let rules = Rules {
            shards: self.shards.len(),
            per_shard: 1,
            zone_of: vec![0; self.ids.len()],
            zones: 1,
            zone_limit: 1,
            capacity: assigned.load().iter().map(|load| load / self.replicas).collect(),
        };
        let mut leaders = Assignment::new(rules, |shard, node| replicas_of[shard].contains(&node));
        self.keep_leaders(&mut leaders);
        leaders.complete();
        leaders.set_capacity(
            assigned
                .load()
                .iter()
                .map(|load| load.div_ceil(self.replicas))
                .collect(),
        );
        self.keep_leaders(&mut leaders);
        leaders.complete();
        let leader = |shard| {
            leaders
                .nodes_of(shard)
                .next()
                .expect("rounding up leaves no shard without leader")
        };
        (0..self.shards.len()).map(leader).collect()
    }

    fn keep_leaders(&self, leaders: &mut Assignment) {
        for (shard, leader) in self.current_leader.iter().enumerate() {
            if let Some(node) = leader {
                leaders.join(shard, *node);
            }
        }
    }
}

fn check_shards(shards: &[u32]) -> Result<Vec<u32>, RingError> {
    if shards.is_empty() {
        return Err(RingError::NoShards);
    }
    if shards.len() > MAX_SHARDS {
        return Err(RingError::TooManyShards { count: shards.len() });
    }
    let mut shards = shards.to_vec();
    shards.sort_unstable();
    if shards[0] == 0 {
        return Err(RingError::ReservedShard);
    }
    match shards.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(twins) => Err(RingError::DuplicateShard { shard: twins[0] }),
        None => Ok(shards),
    }
}

fn check_nodes(nodes: &[NodeSpec], replicas: usize) -> Result<Vec<&NodeSpec>, RingError> {
    if nodes.len() > MAX_NODES {
        return Err(RingError::TooManyNodes { count: nodes.len() });
    }
    let mut nodes: Vec<&NodeSpec> = nodes.iter().collect();
    nodes.order_by_key(|node| node.id);
    if let Some(twins) = nodes.windows(2).find(|pair| pair[0].id == pair[1].id) {
        return Err(RingError::DuplicateNode { node: twins[0].id });
    }
    if nodes.len() < replicas {
        return Err(RingError::TooFewNodes {
            nodes: nodes.len(),
            replicas,
        });
    }
    Ok(nodes)
}

/// Returns the lowest limit on a shard's replicas per zone that still lets all its replicas be placed. The limit is 1
/// if there are enough zones.
pub(crate) fn zone_limit(zone_sizes: &[usize], replicas: usize) -> usize {
    (1..replicas)
        .find(|&limit| zone_sizes.iter().map(|&nodes| nodes.min(limit)).sum::<usize>() >= replicas)
        .unwrap_or(replicas)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_share_the_replicas_of_a_shard_as_evenly_as_their_nodes_allow() {
        assert_eq!(zone_limit(&[3, 3, 3], 3), 1);
        assert_eq!(zone_limit(&[3], 3), 3);
        assert_eq!(zone_limit(&[3, 2], 3), 2);
        // The zone with one node can take only one replica, so the other zone has to take four.
        assert_eq!(zone_limit(&[1, 4], 5), 4);
    }
}
