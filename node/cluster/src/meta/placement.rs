//! Which nodes hold the replicas of a group, and in which role.

use std::ops::RangeInclusive;

use quorate_raft_log::{GroupId, ReplicaId};
use quorate_ring::planner::Reason;
use serde::{Deserialize, Serialize};

/// The meta group's id.
pub const META_GROUP: GroupId = 0;
pub(super) const LAST_SHARD: GroupId = 0xffff;
/// The ids of shards. Every later kind of group gets a range of its own above them.
pub const SHARD_GROUPS: RangeInclusive<GroupId> = META_GROUP + 1..=LAST_SHARD;
/// The group that holds rules, alerts and notifications.
pub const RULES_GROUP: GroupId = 0x1_0000;
/// The ids of the groups that store records. Each signal takes a range within these.
const RECORD_GROUPS: RangeInclusive<GroupId> = 0x2_0000..=0x2_ffff;

/// Whether a group is a shard of series.
pub fn is_shard(group: GroupId) -> bool {
    SHARD_GROUPS.contains(&group)
}

/// Whether a group stores records of any signal. Such a group is balanced, scrubbed and repaired as a shard is.
pub fn is_record_group(group: GroupId) -> bool {
    RECORD_GROUPS.contains(&group)
}

/// Whether the replicas of a group are scrubbed, and repaired when they are damaged. The meta group uses this when it
/// applies commands, so the answer must be the same on all nodes. That is why it follows from the id and not from the
/// group's kind.
pub fn is_scrubbed(group: GroupId) -> bool {
    is_shard(group) || is_record_group(group)
}

/// Replica ids below this value are reserved for the bootstrap, which derives each id from the node's position among
/// the initial nodes.
pub const FIRST_ALLOTTED_REPLICA: ReplicaId = 1_000;

/// The first id of the meta replicas of a cluster that is restored from a backup. None of those replicas bootstraps the
/// group. Instead, the replica with this id begins with the restored state, and sends that state to the others.
pub const FIRST_RESTORED_REPLICA: ReplicaId = 501;

/// A replica of a group and where it lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaInfo {
    /// The id of the replica. Ids are never reused, not even on the same node.
    pub replica: ReplicaId,
    /// The node that holds the replica.
    pub node: u64,
}

/// The role of a replica in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaRole {
    /// The replica votes and serves requests.
    Voter,
    /// The replica is catching up to become a voter, and serves no requests.
    Joining,
    /// The replica votes until the group has committed the new voters, and is a learner for the rest of the move.
    Leaving,
    /// The replica receives the log, and no change is under way to make it a voter.
    Learner,
}

/// Why the voters of a group change. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MoveReason {
    /// A replica is lost or damaged.
    Repair,
    /// A node is being drained.
    Drain,
    /// The group has more or fewer voters than it should.
    ReplicationFactor,
    /// Nodes or zones hold unequal shares.
    Balance,
}

impl From<Reason> for MoveReason {
    fn from(reason: Reason) -> MoveReason {
        match reason {
            Reason::Repair => MoveReason::Repair,
            Reason::Drain => MoveReason::Drain,
            Reason::ReplicationFactor => MoveReason::ReplicationFactor,
            Reason::Balance => MoveReason::Balance,
        }
    }
}

/// The progress of a [`Move`]. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    /// New replicas are catching up. The move can still be cancelled.
    CatchingUp {
        /// The future voters.
        joining: Vec<ReplicaInfo>,
        /// The nodes whose voters will leave.
        replaced: Vec<u64>,
    },
    /// [`GroupInfo::replicas`] has the new voters, and Raft's membership is changing to them.
    Switching {
        /// The former voters.
        leaving: Vec<ReplicaInfo>,
    },
}

/// A change of a group's voters. A group has at most one at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The id of the move. Ids are never reused, so that a late command can't act on a later move.
    pub id: u64,
    /// Why the move was begun.
    pub reason: MoveReason,
    /// When the move was begun, in milliseconds since 1970 by the clock of the node that proposed it.
    pub started_ms: i64,
    /// The progress of the move.
    pub step: MoveStep,
}

/// A Raft group and the nodes that should hold it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// The wanted voters. The reconciler changes Raft's own membership to match them.
    pub replicas: Vec<ReplicaInfo>,
    /// The node that should lead while it can.
    pub preferred_leader: u64,
    /// The replicas that the group was bootstrapped with: only they may start it.
    #[serde(rename = "founders")]
    pub initial_replicas: Vec<ReplicaInfo>,
    /// The replicas that don't vote. They are stored after the rest of the meta state, because earlier releases lack
    /// them.
    #[serde(skip)]
    pub learners: Vec<ReplicaInfo>,
    /// The move that is under way. Like `learners`, it is stored after the rest of the meta state.
    #[serde(skip)]
    pub moving: Option<Move>,
}

impl GroupInfo {
    /// Returns a new group that is bootstrapped with `replicas` as its voters.
    pub fn bootstrapped(replicas: Vec<ReplicaInfo>, preferred_leader: u64) -> GroupInfo {
        GroupInfo {
            initial_replicas: replicas.clone(),
            replicas,
            preferred_leader,
            learners: Vec::new(),
            moving: None,
        }
    }

    /// The voter on `node`, if it holds one.
    pub fn on(&self, node: u64) -> Option<ReplicaId> {
        self.replicas.iter().find(|r| r.node == node).map(|r| r.replica)
    }

    /// The replicas that are catching up to become voters.
    pub fn joining(&self) -> &[ReplicaInfo] {
        match self.moving.as_ref().map(|moving| &moving.step) {
            Some(MoveStep::CatchingUp { joining, .. }) => joining,
            _ => &[],
        }
    }

    /// The former voters that Raft's membership may still have.
    pub fn leaving(&self) -> &[ReplicaInfo] {
        match self.moving.as_ref().map(|moving| &moving.step) {
            Some(MoveStep::Switching { leaving }) => leaving,
            _ => &[],
        }
    }

    /// The replicas that serve requests: first the voters, then the leaving replicas.
    pub fn serving(&self) -> impl Iterator<Item = &ReplicaInfo> {
        self.replicas.iter().chain(self.leaving())
    }

    /// All replicas with their roles, the voters first. A node holds at most one of these replicas, except that it
    /// holds two while its damaged voter is [being replaced](Self::is_repairing).
    pub fn members(&self) -> impl Iterator<Item = (ReplicaInfo, ReplicaRole)> + '_ {
        [
            (self.replicas.as_slice(), ReplicaRole::Voter),
            (self.leaving(), ReplicaRole::Leaving),
            (self.joining(), ReplicaRole::Joining),
            (self.learners.as_slice(), ReplicaRole::Learner),
        ]
        .into_iter()
        .flat_map(|(replicas, role)| replicas.iter().map(move |replica| (*replica, role)))
    }

    /// Returns the replica that `node` holds, in any role. If the node holds two, it returns the voter.
    pub fn held_by(&self, node: u64) -> Option<(ReplicaId, ReplicaRole)> {
        let held = self.members().find(|(member, _)| member.node == node);
        held.map(|(member, role)| (member.replica, role))
    }

    /// Whether the move under way replaces a voter by a new one on the same node.
    pub fn is_repairing(&self) -> bool {
        let mut others = self.joining().iter().chain(self.leaving());
        others.any(|other| self.on(other.node).is_some())
    }

    /// The node of `replica`, if the group has it or was bootstrapped with it.
    pub fn node_of(&self, replica: ReplicaId) -> Option<u64> {
        let members = self.members().map(|(member, _)| member);
        let mut all = members.chain(self.initial_replicas.iter().copied());
        all.find(|r| r.replica == replica).map(|r| r.node)
    }

    /// Replaces the replica of `node`, which has lost its data, by a new replica with the id `next_replica`, and
    /// increments `next_replica`. A leaving replica is dropped instead. In the meta group, a leaving replica is
    /// replaced by a new learner, because every node keeps a replica of that group.
    pub(super) fn renew(&mut self, group: GroupId, node: u64, next_replica: &mut ReplicaId) {
        let joining = match self.moving.as_mut().map(|moving| &mut moving.step) {
            Some(MoveStep::CatchingUp { joining, .. }) => joining.as_mut_slice(),
            Some(MoveStep::Switching { leaving }) => {
                let lost = leaving.extract_if(.., |held| held.node == node);
                self.learners.extend(lost.filter(|_| group == META_GROUP));
                &mut []
            }
            None => &mut [],
        };
        let staying = self.replicas.iter_mut().chain(joining).chain(&mut self.learners);
        for held in staying.filter(|held| held.node == node) {
            held.replica = *next_replica;
            *next_replica += 1;
        }
    }
}
