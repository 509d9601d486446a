//! The working copy of the placement that the planner changes while it makes a plan. Nodes, zones and groups are
//! identified by their indexes.

use std::collections::BTreeMap;

use quorate_sorting::Order as _;

use super::model::{Cluster, Group, GroupKind, Health, Learners, MAX_META_VOTERS, PlannedMove, Reason};
use super::shares::{Holder, Usage, divide};
use crate::placement::zone_limit;
use crate::weight::to_units;
use crate::{MAX_REPLICAS, RingError};

/// For balancing, a smaller shard counts as having this size. Small shards are thus balanced by their number.
const MIN_SHARD_BYTES: u64 = 16 << 20;
/// The cap on sizes and loads, which keeps their products from overflowing.
pub(super) const MAX_AMOUNT: u64 = 1 << 50;

pub(super) struct NodeLayout {
    pub id: u64,
    pub units: u64,
    pub zone: usize,
    pub health: Health,
    /// The reason why the voters on this node have to move elsewhere, or `None` if they may stay.
    pub leaves: Option<Reason>,
    /// Free bytes once all planned and running copies to this node have finished. Space that a move frees doesn't
    /// count, because it is free only later.
    pub free_bytes: i128,
    /// Whether the node's disk is full before any planned move.
    pub is_full: bool,
    /// The total size of the node's shards.
    pub bytes: u128,
    /// The total size of the node's shards as counted for balancing, and the size that the node should hold.
    pub usage: Usage,
    pub shards: Vec<usize>,
}

impl NodeLayout {
    /// Whether the node can be given a replica now.
    pub(super) fn is_target(&self) -> bool {
        self.health == Health::Up && self.leaves.is_none()
    }
}

pub(super) struct GroupLayout<'a> {
    pub input: &'a Group,
    /// The size of one replica, as counted for balancing.
    pub size: u128,
    /// The voters before the plan.
    pub before: Vec<usize>,
    pub voters: Vec<usize>,
    pub learners: Vec<usize>,
    /// How many voters the group should have.
    pub wanted: usize,
    /// The maximum number of the group's voters in one zone.
    pub zone_limit: usize,
    /// Why the group's voters have to change. `None` if they stay, or change only to balance bytes.
    pub reason: Option<Reason>,
}

impl GroupLayout<'_> {
    /// Whether `node` has the data already.
    pub(super) fn has_data_on(&self, node: usize) -> bool {
        self.before.contains(&node) || self.learners.contains(&node)
    }

    pub(super) fn note(&mut self, reason: Reason) {
        self.reason = Some(self.reason.map_or(reason, |known| known.min(reason)));
    }
}

pub(super) struct Layout<'a> {
    pub nodes: Vec<NodeLayout>,
    pub groups: Vec<GroupLayout<'a>>,
    index: BTreeMap<u64, usize>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Result<Layout<'a>, RingError> {
        let replicas = cluster.replication_factor;
        if !(1..=MAX_REPLICAS).contains(&replicas) {
            return Err(RingError::ReplicasOutOfRange { replicas });
        }
        let mut layout = Layout::of_nodes(cluster)?;
        let staying = layout.zone_sizes(|node| node.leaves.is_none());
        for group in &cluster.groups {
            layout.insert(cluster, group, &staying)?;
        }
        layout.set_shares(replicas);
        Ok(layout)
    }

    fn of_nodes(cluster: &Cluster) -> Result<Layout<'a>, RingError> {
        let mut nodes = Vec::new();
        let mut index = BTreeMap::new();
        let mut zones = BTreeMap::new();
        for node in &cluster.nodes {
            if index.insert(node.id, nodes.len()).is_some() {
                return Err(RingError::DuplicateNode { node: node.id });
            }
            let next_zone = zones.len();
            nodes.push(NodeLayout {
                id: node.id,
                units: to_units(node.weight, || format!("node {}", node.id))?,
                zone: *zones.entry(node.zone.as_str()).or_insert(next_zone),
                health: node.health,
                leaves: match (node.health, node.is_draining) {
                    (Health::Lost, _) | (Health::Down, true) => Some(Reason::Repair),
                    (Health::Up, true) => Some(Reason::Drain),
                    (_, false) => None,
                },
                free_bytes: node.free_bytes.unwrap_or(u64::MAX).into(),
                is_full: node.free_bytes == Some(0),
                bytes: 0,
                usage: Usage::default(),
                shards: Vec::new(),
            });
        }
        let groups = Vec::new();
        Ok(Layout { nodes, groups, index })
    }

    /// Adds a group to the layout. `staying` has the number of nodes in each zone that are neither draining nor lost.
    fn insert(&mut self, cluster: &Cluster, input: &'a Group, staying: &[usize]) -> Result<(), RingError> {
        let indexes = |nodes: &[u64]| -> Result<Vec<usize>, RingError> {
            let group = input.id;
            let found = |&node: &u64| self.index_of(node).ok_or(RingError::UnknownNode { group, node });
            nodes.iter().map(found).collect()
        };
        let voters = indexes(&input.voters)?;
        let learners = indexes(&input.learners)?;
        for node in indexes(&input.joining)? {
            self.nodes[node].free_bytes -= i128::from(input.bytes);
        }
        let nodes: usize = staying.iter().sum();
        let wanted = match input.kind {
            // With so few nodes staying, the shards can't move off the leaving nodes anyway. So keep the meta group's
            // voters: shrinking it to a single voter would add risk and gain nothing.
            GroupKind::Meta if nodes < cluster.replication_factor.min(3) => voters.len(),
            GroupKind::Meta => self.meta_voters(&voters, staying, cluster.resize_meta),
            GroupKind::Shard => cluster.replication_factor,
            // A cluster that was created by version 0.5.0 has three voters in the rules group, whatever its replication
            // factor. Keep them, because an upgrade must not remove copies.
            GroupKind::Other => cluster.replication_factor.max(voters.len().min(nodes).min(3)),
        };
        let group = self.groups.len();
        self.groups.push(GroupLayout {
            input,
            size: match input.kind {
                GroupKind::Shard => input.bytes.clamp(MIN_SHARD_BYTES, MAX_AMOUNT).into(),
                GroupKind::Meta | GroupKind::Other => 0,
            },
            before: voters.clone(),
            voters: Vec::new(),
            learners,
            wanted,
            zone_limit: zone_limit(staying, wanted.min(nodes).max(1)),
            reason: None,
        });
        voters.into_iter().for_each(|node| self.add(group, node));
        Ok(())
    }

    /// Returns how many voters the meta group should have. `staying` has the number of remaining nodes in each zone.
    fn meta_voters(&self, voters: &[usize], staying: &[usize], resize: bool) -> usize {
        let max = (staying.iter().sum::<usize>().clamp(1, MAX_META_VOTERS) - 1) | 1;
        // Prefer the largest odd number of voters that gives no zone a majority.
        let survives_a_zone = |count: &usize| count % 2 == 1 && 2 * zone_limit(staying, *count) < *count;
        let odd = (1..=max).rfind(survives_a_zone).unwrap_or(max);
        let all_stay = voters.iter().all(|&node| self.nodes[node].leaves.is_none());
        let one_is_lost = voters.iter().any(|&node| self.nodes[node].health == Health::Lost);
        // Keep the number of voters if none has to leave and `resize` is off. Also keep it if the group would shrink to
        // one voter, unless a drain forces that and no voter is lost. With two voters the data survives the loss of a
        // disk, but with one it doesn't.
        let keeps = (all_stay && !resize) || (odd == 1 && (all_stay || one_is_lost));
        if keeps { voters.len() } else { odd }
    }

    fn zone_sizes(&self, counts: impl Fn(&NodeLayout) -> bool) -> Vec<usize> {
        let zones = self.nodes.iter().map(|node| node.zone + 1).max();
        let mut sizes = vec![0; zones.unwrap_or(0)];
        for node in self.nodes.iter().filter(|node| counts(node)) {
            sizes[node.zone] += 1;
        }
        sizes
    }

    fn set_shares(&mut self, replication_factor: usize) {
        let targets = self.nodes.iter().filter(|node| node.is_target());
        let holder = |node: &NodeLayout| Holder {
            units: node.units,
            zone: node.zone,
        };
        let holders: Vec<Holder> = targets.map(holder).collect();
        let copies = replication_factor.min(holders.len());
        let limit = zone_limit(&self.zone_sizes(NodeLayout::is_target), copies);
        let one_copy = self.groups.iter().map(|group| group.size).sum();
        let targets = self.nodes.iter_mut().filter(|node| node.is_target());
        for (node, share) in targets.zip(divide(&holders, one_copy, copies, limit)) {
            node.usage.share = share;
        }
    }

    pub(super) fn index_of(&self, node: u64) -> Option<usize> {
        self.index.get(&node).copied()
    }

    /// Gives `group` a voter on `node`.
    pub(super) fn add(&mut self, group: usize, node: usize) {
        let placed = &mut self.groups[group];
        let holder = &mut self.nodes[node];
        placed.voters.push(node);
        if !placed.has_data_on(node) {
            holder.free_bytes -= i128::from(placed.input.bytes);
        }
        if placed.input.kind == GroupKind::Shard {
            holder.usage.held += placed.size;
            holder.bytes += u128::from(placed.input.bytes);
            holder.shards.push(group);
        }
    }

    /// The opposite of [`Layout::add`].
    pub(super) fn remove(&mut self, group: usize, node: usize) {
        let placed = &mut self.groups[group];
        let holder = &mut self.nodes[node];
        placed.voters.retain(|&voter| voter != node);
        if !placed.has_data_on(node) {
            holder.free_bytes += i128::from(placed.input.bytes);
        }
        if placed.input.kind == GroupKind::Shard {
            holder.usage.held -= placed.size;
            holder.bytes -= u128::from(placed.input.bytes);
            holder.shards.retain(|&shard| shard != group);
        }
    }

    /// Returns how many voters of `group` are in the zone of `node`, not counting those that have to leave.
    pub(super) fn in_zone_of(&self, group: usize, node: usize) -> usize {
        let voters = self.groups[group].voters.iter().map(|&voter| &self.nodes[voter]);
        let zone = self.nodes[node].zone;
        voters
            .filter(|voter| voter.zone == zone && voter.leaves.is_none())
            .count()
    }

    /// Whether the zone of `node` may have one more voter of `group`.
    pub(super) fn zone_has_room(&self, group: usize, node: usize) -> bool {
        self.in_zone_of(group, node) < self.groups[group].zone_limit
    }

    /// Whether a majority of `voters` is up.
    pub(super) fn has_quorum(&self, voters: &[usize]) -> bool {
        let up = voters
            .iter()
            .filter(|&&node| self.nodes[node].health == Health::Up);
        up.count() > voters.len() / 2
    }

    /// Whether every node that holds a shard is up.
    pub(super) fn are_all_holders_up(&self) -> bool {
        let shards = self
            .groups
            .iter()
            .filter(|group| group.input.kind == GroupKind::Shard);
        let mut holders = shards.flat_map(|group| &group.before);
        holders.all(|&node| self.nodes[node].health == Health::Up)
    }

    /// Returns the ids of the nodes in `nodes` that aren't in `except`, ascending.
    fn ids(&self, nodes: &[usize], except: &[usize]) -> Vec<u64> {
        let rest = nodes.iter().filter(|node| !except.contains(node));
        let mut ids: Vec<u64> = rest.map(|&node| self.nodes[node].id).collect();
        ids.sort_unstable();
        ids
    }

    fn move_of(&self, group: &GroupLayout) -> Option<PlannedMove> {
        let add = self.ids(&group.voters, &group.before);
        let remove = self.ids(&group.before, &group.voters);
        let copies = add
            .iter()
            .filter(|node| !group.input.learners.contains(node))
            .count();
        (!add.is_empty() || !remove.is_empty()).then(|| PlannedMove {
            group: group.input.id,
            add,
            remove,
            reason: group.reason.unwrap_or(Reason::Balance),
            bytes: group.input.bytes.saturating_mul(copies as u64),
        })
    }

    /// The moves that lead to this layout, the most urgent first.
    pub(super) fn moves(&self) -> Vec<PlannedMove> {
        let mut moves: Vec<_> = self
            .groups
            .iter()
            .filter_map(|group| self.move_of(group))
            .collect();
        moves.order_by_key(|planned| (planned.reason, planned.group));
        moves
    }

    /// Returns the changes of learners, except for the meta group and for groups with a running or planned move. A
    /// group keeps its learners only while it has fewer voters than it should have.
    pub(super) fn learners(&self) -> Vec<Learners> {
        let change = |group: &GroupLayout| {
            let mut wanted = group.learners.clone();
            wanted.retain(|&node| group.voters.len() < group.wanted && self.nodes[node].leaves.is_none());
            let nodes = self.ids(&wanted, &[]);
            let present = &group.input.learners;
            let differs = nodes.len() != present.len() || nodes.iter().any(|node| !present.contains(node));
            let is_free = !group.input.is_moving && self.move_of(group).is_none();
            let group = group.input.id;
            (differs && is_free).then_some(Learners { group, nodes })
        };
        let groups = self
            .groups
            .iter()
            .filter(|group| group.input.kind != GroupKind::Meta);
        groups.filter_map(change).collect()
    }
}
