//! The input and the output of the planner.

use thiserror::Error;

/// The maximum number of voters in the meta group. The other nodes are its learners.
pub const MAX_META_VOTERS: usize = 5;

/// A cluster as the planner sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    /// All members.
    pub nodes: Vec<Node>,
    /// All groups.
    pub groups: Vec<Group>,
    /// How many voters a group other than the meta group should have.
    pub replication_factor: usize,
    /// Whether replicas and leaders may be moved just to balance zones and nodes.
    pub rebalance: bool,
    /// Whether the meta group's number of voters is adjusted to the number of nodes, even if no voter has to leave.
    pub resize_meta: bool,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The id of the node.
    pub id: u64,
    /// The node's share of bytes and leaders, relative to the other nodes.
    pub weight: f64,
    /// The node's failure domain. Nodes without a zone share the empty one.
    pub zone: String,
    /// Whether the node's replicas should move to other nodes.
    pub is_draining: bool,
    /// Whether the node responds.
    pub health: Health,
    /// The free space on the node's disk, or `None` if that is unknown.
    pub free_bytes: Option<u64>,
}

/// Whether a node responds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// The node responds.
    Up,
    /// The node doesn't respond. It keeps its replicas, and gets no more.
    Down,
    /// The node has been down long enough for its replicas to be rebuilt elsewhere.
    Lost,
}

/// Which rules apply to a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupKind {
    /// The meta group, which has an odd number of voters, at most [`MAX_META_VOTERS`], and a learner on every other
    /// node.
    Meta,
    /// A shard, which follows the replication factor. Its replicas and its leader are balanced.
    Shard,
    /// Any other group. It follows the replication factor, and is too small to count for the balance.
    Other,
}

/// A Raft group. Its replicas are identified by the ids of their nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The id of the group.
    pub id: u32,
    /// Which rules apply to the group.
    pub kind: GroupKind,
    /// The voters that the group will have after its running move, if it has one.
    pub voters: Vec<u64>,
    /// The voters and learners that the data is still being copied to.
    pub joining: Vec<u64>,
    /// Whether a move is under way.
    pub is_moving: bool,
    /// The replicas that have the data and no vote.
    pub learners: Vec<u64>,
    /// The nodes that get no new replica of the group, because a copy to them has stalled.
    pub avoided: Vec<u64>,
    /// The preferred leader.
    pub leader: u64,
    /// The size of one replica.
    pub bytes: u64,
    /// What it costs to lead the group, in active series.
    pub load: u64,
}

/// What has to change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes of voters, the most urgent first. If a group is already moving, its change can begin only after that
    /// move.
    pub moves: Vec<PlannedMove>,
    /// The groups whose learners change. None of them has a move.
    pub learners: Vec<Learners>,
    /// The changes of preferred leaders. There are none while any replica is moving or has to move, while a node with
    /// shards isn't up, or if `Cluster::rebalance` is off.
    pub leaders: Vec<LeaderChange>,
    /// The changes that are needed but can't be made.
    pub blocked: Vec<Blocked>,
}

/// One change of a group's voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMove {
    /// The group.
    pub group: u32,
    /// The nodes that get a voter.
    pub add: Vec<u64>,
    /// The nodes whose voters leave.
    pub remove: Vec<u64>,
    /// The most urgent of the reasons for the move.
    pub reason: Reason,
    /// The total number of bytes to copy. Nothing is copied to a node that already has a learner.
    pub bytes: u64,
}

/// All learners that a group should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Learners {
    /// The group.
    pub group: u32,
    /// The nodes that should have a learner.
    pub nodes: Vec<u64>,
}

/// A new preferred leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderChange {
    /// The group.
    pub group: u32,
    /// The node that is preferred now.
    pub from: u64,
    /// The node that should be preferred.
    pub to: u64,
}

/// The reasons for a change of voters, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// A voter is on a node that is lost, or that is both draining and down.
    Repair,
    /// A voter is on a draining node.
    Drain,
    /// The group has more or fewer voters than it should.
    ReplicationFactor,
    /// Nodes or zones hold unequal shares.
    Balance,
}

/// A change that a group needs, but that can't be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Blocked {
    /// The group.
    pub group: u32,
    /// The node whose voter has to leave; `None` if only the number of voters is wrong.
    pub node: Option<u64>,
    /// Why the change is needed.
    pub reason: Reason,
    /// Why the change can't be made.
    pub obstacle: Obstacle,
}

/// Why a change can't be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Obstacle {
    /// Every node that could hold a replica of the group already has one.
    #[error(
        "{voters} replicas need as many nodes, and the cluster has {nodes} that can hold one; add or undrain a node, or lower \
         replication_factor"
    )]
    TooFewNodes {
        /// The number of nodes that are neither draining nor lost.
        nodes: usize,
        /// The number of voters that the group should have.
        voters: usize,
    },
    /// The disks of all possible targets are too full.
    #[error(
        "no node in a suitable zone has space for the replica: node {node} has the most, and needs over {bytes} bytes beyond \
         its disk_reserve_bytes; free disk space, or add a node"
    )]
    NoSpace {
        /// The target that has the most free space.
        node: u64,
        /// The size of the replica.
        bytes: u64,
    },
    /// All possible targets are down.
    #[error("the nodes that could take the replica are down; start them, or add a node")]
    TargetsDown,
    /// Copies to all possible targets have stalled.
    #[error(
        "copies to the nodes that could take the replica made no progress, and are tried again in some minutes; check the \
         disks and logs of these nodes, or add a node"
    )]
    Stalled,
    /// The group has no quorum to commit the change, or would have no quorum after it.
    #[error("too few of the group's voters are up to change its members; start the nodes that are down")]
    NoQuorum,
}
