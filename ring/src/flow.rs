//! Assigns the required number of nodes to every shard, within the limits of nodes and zones.
//!
//! A shard takes a node at most once, and at most `zone_limit` nodes of one zone. A node takes at most as many shards
//! as its capacity allows. A greedy assignment can get stuck when the only nodes with room are those that the last
//! shard already has. The remedy is an augmenting path, as in a maximum flow: another shard hands its node over and
//! takes a different one. The graph is shard → (shard, zone) → node. By the max-flow theorem, if a complete assignment
//! exists, augmenting paths reach one from any partial assignment.

use std::collections::VecDeque;

/// The limits of an assignment.
pub(crate) struct Rules {
    /// Number of shards.
    pub(crate) shards: usize,
    /// The number of nodes that each shard needs.
    pub(crate) per_shard: usize,
    /// Zone of each node.
    pub(crate) zone_of: Vec<usize>,
    /// Number of zones.
    pub(crate) zones: usize,
    /// The maximum number of nodes that a shard may get from one zone.
    pub(crate) zone_limit: usize,
    /// For each node, the maximum number of shards that it may take.
    pub(crate) capacity: Vec<usize>,
}

/// Which shard has which nodes.
pub(crate) struct Assignment {
    rules: Rules,
    /// For each pair of a shard and a node, whether the node may be assigned to the shard.
    allowed: Vec<bool>,
    /// For each pair of a shard and a node, whether the node is assigned to the shard.
    joined: Vec<bool>,
    /// For each pair of a shard and a zone, the number of the shard's nodes in that zone.
    in_zone: Vec<usize>,
    /// The number of nodes of each shard.
    taken: Vec<usize>,
    /// The number of shards of each node.
    load: Vec<usize>,
}

/// A vertex of the flow graph.
#[derive(Clone, Copy)]
enum Vertex {
    Shard(usize),
    ShardZone(usize, usize),
    Node(usize),
}

impl Assignment {
    /// Creates an empty assignment. `allowed(shard, node)` says whether the node may be assigned to the shard.
    pub(crate) fn new(rules: Rules, allowed: impl Fn(usize, usize) -> bool) -> Assignment {
        let nodes = rules.zone_of.len();
        let allowed = (0..rules.shards * nodes)
            .map(|pair| allowed(pair / nodes, pair % nodes))
            .collect::<Vec<_>>();
        Assignment {
            joined: vec![false; allowed.len()],
            allowed,
            in_zone: vec![0; rules.shards * rules.zones],
            taken: vec![0; rules.shards],
            load: vec![0; nodes],
            rules,
        }
    }

    /// Assigns a node to a shard if all limits allow it. Returns whether the node was assigned.
    pub(crate) fn join(&mut self, shard: usize, node: usize) -> bool {
        let fits = !self.is_complete(shard)
            && self.can_add(shard, node)
            && self.in_zone[self.zone_index(shard, self.rules.zone_of[node])] < self.rules.zone_limit
            && self.load[node] < self.rules.capacity[node];
        if fits {
            self.set(shard, node, true);
        }
        fits
    }

    /// Gives every shard the nodes that it lacks, as far as possible. [`Assignment::is_complete`] then shows for which
    /// shards that succeeded.
    pub(crate) fn complete(&mut self) {
        for shard in 0..self.rules.shards {
            while !self.is_complete(shard) && self.augment(shard) {}
        }
    }

    /// Whether the shard has all the nodes that it needs.
    pub(crate) fn is_complete(&self, shard: usize) -> bool {
        self.taken[shard] == self.rules.per_shard
    }

    /// Sets how many shards each node may take. A node's capacity must not be below the number of shards that it
    /// already has.
    pub(crate) fn set_capacity(&mut self, capacity: Vec<usize>) {
        self.rules.capacity = capacity;
    }

    /// Nodes of a shard, ascending.
    pub(crate) fn nodes_of(&self, shard: usize) -> impl Iterator<Item = usize> + '_ {
        (0..self.nodes()).filter(move |&node| self.joined[shard * self.nodes() + node])
    }

    /// Returns the number of shards of each node.
    pub(crate) fn load(&self) -> &[usize] {
        &self.load
    }

    /// Gives the shard one more node. Finds a shortest path from the shard to a node with room, and reassigns the nodes
    /// along the path, so that every other shard keeps its number of nodes. Returns whether there was such a path.
    fn augment(&mut self, shard: usize) -> bool {
        let mut came_from: Vec<Option<Vertex>> = vec![None; self.vertices()];
        let start = Vertex::Shard(shard);
        came_from[self.index(start)] = Some(start);
        let mut queue = VecDeque::from([start]);
        let mut next = Vec::new();
        while let Some(vertex) = queue.pop_front() {
            if let Vertex::Node(node) = vertex
                && self.load[node] < self.rules.capacity[node]
            {
                self.shift(vertex, &came_from);
                return true;
            }
            next.clear();
            self.push_neighbours(vertex, &mut next);
            for &neighbour in &next {
                let index = self.index(neighbour);
                if came_from[index].is_none() {
                    came_from[index] = Some(vertex);
                    queue.push_back(neighbour);
                }
            }
        }
        false
    }

    /// Adds the vertices that one unit of flow can reach from `vertex` to `out`. Flow goes forward over edges with
    /// spare capacity, and backward over used edges.
    fn push_neighbours(&self, vertex: Vertex, out: &mut Vec<Vertex>) {
        match vertex {
            Vertex::Shard(shard) => {
                let room = |&zone: &usize| self.in_zone[self.zone_index(shard, zone)] < self.rules.zone_limit;
                out.extend(
                    (0..self.rules.zones)
                        .filter(room)
                        .map(|zone| Vertex::ShardZone(shard, zone)),
                );
            }
            Vertex::ShardZone(shard, zone) => {
                let open = |&node: &usize| self.rules.zone_of[node] == zone && self.can_add(shard, node);
                out.extend((0..self.nodes()).filter(open).map(Vertex::Node));
                if self.in_zone[self.zone_index(shard, zone)] > 0 {
                    out.push(Vertex::Shard(shard));
                }
            }
            Vertex::Node(node) => {
                let zone = self.rules.zone_of[node];
                let holds = |&shard: &usize| self.joined[shard * self.nodes() + node];
                out.extend(
                    (0..self.rules.shards)
                        .filter(holds)
                        .map(|s| Vertex::ShardZone(s, zone)),
                );
            }
        }
    }

    fn shift(&mut self, end: Vertex, came_from: &[Option<Vertex>]) {
        let mut to = end;
        while let Some(from) = came_from[self.index(to)] {
            match (from, to) {
                (Vertex::ShardZone(shard, _), Vertex::Node(node)) => self.set(shard, node, true),
                (Vertex::Node(node), Vertex::ShardZone(shard, _)) => self.set(shard, node, false),
                _ => {}
            }
            if self.index(from) == self.index(to) {
                break;
            }
            to = from;
        }
    }

    fn set(&mut self, shard: usize, node: usize, join: bool) {
        let pair = shard * self.nodes() + node;
        let zone = self.zone_index(shard, self.rules.zone_of[node]);
        self.joined[pair] = join;
        for count in [
            &mut self.in_zone[zone],
            &mut self.taken[shard],
            &mut self.load[node],
        ] {
            *count = if join { *count + 1 } else { *count - 1 };
        }
    }

    fn can_add(&self, shard: usize, node: usize) -> bool {
        let pair = shard * self.nodes() + node;
        self.allowed[pair] && !self.joined[pair]
    }

    fn nodes(&self) -> usize {
        self.rules.zone_of.len()
    }

    fn zone_index(&self, shard: usize, zone: usize) -> usize {
        shard * self.rules.zones + zone
    }

    fn vertices(&self) -> usize {
        self.rules.shards * (1 + self.rules.zones) + self.nodes()
    }

    fn index(&self, vertex: Vertex) -> usize {
        match vertex {
            Vertex::Shard(shard) => shard,
            Vertex::ShardZone(shard, zone) => self.rules.shards + self.zone_index(shard, zone),
            Vertex::Node(node) => self.rules.shards * (1 + self.rules.zones) + node,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(
        shards: usize,
        per_shard: usize,
        zone_of: &[usize],
        zone_limit: usize,
        capacity: &[usize],
    ) -> Rules {
        let zones = zone_of.iter().max().unwrap() + 1;
        Rules {
            shards,
            per_shard,
            zone_of: zone_of.to_vec(),
            zones,
            zone_limit,
            capacity: capacity.to_vec(),
        }
    }

    #[test]
    fn a_corner_is_left_by_moving_another_shard() {
        // Shard 1 can only have node 0, which shard 0 took first.
        let mut assignment = Assignment::new(rules(2, 1, &[0, 0], 1, &[1, 1]), |shard, node| {
            shard == 0 || node == 0
        });
        assert!(assignment.join(0, 0));
        assert!(!assignment.join(1, 0), "node 0 is full");
        assignment.complete();
        assert_eq!(assignment.nodes_of(0).collect::<Vec<_>>(), [1]);
        assert_eq!(assignment.nodes_of(1).collect::<Vec<_>>(), [0]);
        assert_eq!(assignment.load(), [1, 1]);
    }

    #[test]
    fn a_path_may_swap_nodes_within_a_zone_and_between_zones() {
        // The zones have the nodes {0, 1} and {2, 3}. Each of the two shards needs one node from each zone, and each
        // node can take only one shard.
        let mut assignment = Assignment::new(rules(2, 2, &[0, 0, 1, 1], 1, &[1, 1, 1, 1]), |_, _| true);
        assert!(assignment.join(0, 0));
        assert!(!assignment.join(0, 1), "the zone is used");
        assignment.complete();
        for shard in 0..2 {
            let zones: Vec<usize> = assignment.nodes_of(shard).map(|node| node / 2).collect();
            assert_eq!(zones, [0, 1]);
        }
        assert_eq!(assignment.load(), [1, 1, 1, 1]);
    }

    #[test]
    fn what_cannot_be_completed_says_so() {
        let mut assignment = Assignment::new(rules(2, 1, &[0], 1, &[1]), |_, _| true);
        assignment.complete();
        assert!(assignment.is_complete(0));
        assert!(!assignment.is_complete(1));
        assignment.set_capacity(vec![2]);
        assignment.complete();
        assert!(assignment.is_complete(1));
    }
}
