//! What is known of the integrity of each replica of a shard or record group: its last scrub, and its damage.

use std::collections::BTreeMap;

use quorate_fault::mutant;
use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::placement::{GroupInfo, ReplicaInfo};

/// The text of a [`Damage`] begins with this prefix if the damage keeps the replica from being opened, and so from
/// voting.
pub(crate) const UNOPENED: &str = "it can't be opened: ";
/// The message about a group that [lacks its quorum](Scrubs::lacks_quorum).
pub(crate) const NO_QUORUM: &str = "has no quorum, because too many of its replicas can't be opened; \
    `quorate cluster recover` continues it from a surviving replica or a backup";

/// A *pass*: one scrub of a replica. It reads to the replica's end, or stops at the first damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubPass {
    /// The [`Scrubs::epoch`] that the replica's node knew when the pass began.
    pub epoch: u64,
    /// When the pass ended, in milliseconds since 1970 by the clock of the replica's node.
    pub finished_ms: i64,
    /// The number of bytes that the pass read.
    pub bytes: u64,
}

/// Damage that a replica's node has reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// The new [`Scrubs::epoch`] that began when this damage was reported.
    pub epoch: u64,
    /// The error of the storage.
    pub what: String,
}

impl Damage {
    /// Whether a later report, with the description `what`, should replace this report. It should if the replica
    /// couldn't be opened before and now can, or the reverse.
    pub fn is_outdated_by(&self, what: &str) -> bool {
        self.what.starts_with(UNOPENED) != what.starts_with(UNOPENED)
    }
}

/// What is known of one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubRecord {
    /// The replica's last scrub.
    pub pass: Option<ScrubPass>,
    /// The replica's damage, until the replica is replaced or a later scrub finds none.
    pub damage: Option<Damage>,
}

/// The scrubs of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scrubs {
    /// A counter that grows with each request for a scrub and with each new report of damage. It orders requests,
    /// reports and passes without relying on a clock.
    pub epoch: u64,
    /// The epoch that began with an operator's last request for a scrub.
    pub requested: u64,
    /// The records by group and replica. Replicas that have left their group may still have one.
    pub replicas: BTreeMap<(GroupId, ReplicaId), ScrubRecord>,
}

/// The progress of the repair of a damaged replica. The `Display` text is for operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RepairState {
    /// No peer has been scrubbed since the damage was found.
    #[error("the other replicas are being scrubbed, so that it is copied from an intact one")]
    Verifying,
    /// The group has another move under way, or its leader is about to begin the move for this repair.
    #[error("it waits for its turn, because a group has one move at a time")]
    Queued,
    /// The new replica is being filled.
    #[error("it is being copied from an intact replica")]
    Copying,
    /// Older nodes couldn't read the commands of a repair.
    #[error("it can't be repaired while an upgrade isn't finished; run `quorate cluster finalize`")]
    Unfinalized,
    /// There is no other voter.
    #[error("it can't be repaired, because its group has no other voting replica")]
    OnlyCopy,
    /// All other voters are damaged.
    #[error("it can't be repaired, because all other replicas are damaged too; none of them is discarded")]
    AllDamaged,
    /// The voters that aren't known to be damaged are down.
    #[error("it can't be repaired while the nodes with the other replicas are down; start them")]
    PeersDown,
    /// The voters that can be opened aren't a majority, so there is no leader that could replace the damaged voters.
    #[error("it can't be repaired: its group {NO_QUORUM}")]
    NoQuorum,
}

impl RepairState {
    /// Whether the repair needs an operator.
    pub fn is_blocked(self) -> bool {
        matches!(
            self,
            Self::Unfinalized | Self::OnlyCopy | Self::AllDamaged | Self::PeersDown | Self::NoQuorum
        )
    }
}

impl Scrubs {
    /// The last scrub of a replica.
    pub fn pass(&self, group: GroupId, replica: ReplicaId) -> Option<ScrubPass> {
        self.replicas.get(&(group, replica))?.pass
    }

    /// The damage of a replica.
    pub fn damage(&self, group: GroupId, replica: ReplicaId) -> Option<&Damage> {
        self.replicas.get(&(group, replica))?.damage.as_ref()
    }

    /// Whether a replica is known to be damaged.
    pub fn is_damaged(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.damage(group, replica).is_some()
    }

    /// Whether any replica is known to be damaged.
    pub fn has_damage(&self) -> bool {
        self.replicas.values().any(|record| record.damage.is_some())
    }

    /// The voters and learners of a group that are damaged.
    pub fn damaged<'a>(
        &'a self,
        group: GroupId,
        info: &'a GroupInfo,
    ) -> impl Iterator<Item = ReplicaInfo> + 'a {
        scrubbed(info).filter(move |held| self.is_damaged(group, held.replica))
    }

    /// Whether damage has cost the group its quorum, because the voters that can still be opened aren't a majority.
    /// `voteless` is a new voter that doesn't count, because it can't vote until a leader has admitted it.
    pub fn lacks_quorum(&self, group: GroupId, info: &GroupInfo, voteless: Option<ReplicaId>) -> bool {
        let is_unopened = |voter: &ReplicaInfo| {
            let damage = self.damage(group, voter.replica);
            damage.is_some_and(|damage| damage.what.starts_with(UNOPENED))
        };
        let voters = &info.replicas;
        let votes = |voter: &&ReplicaInfo| !is_unopened(voter) && Some(voter.replica) != voteless;
        voters.iter().any(is_unopened) && voters.iter().filter(votes).count() * 2 <= voters.len()
    }

    /// Whether removing the voters on the nodes `removed` would remove every voter that isn't known to be damaged.
    /// Returns `false` if all voters are damaged already.
    pub fn drops_last_intact(&self, group: GroupId, info: &GroupInfo, removed: &[u64]) -> bool {
        let voters = info.replicas.iter();
        let mut intact = voters
            .filter(|voter| !self.is_damaged(group, voter.replica))
            .peekable();
        intact.peek().is_some() && intact.all(|voter| removed.contains(&voter.node))
    }

    /// Whether an operator has asked for a scrub since the replica's last finished scrub began.
    pub fn is_requested(&self, group: GroupId, replica: ReplicaId) -> bool {
        self.pass(group, replica).map_or(0, |pass| pass.epoch) < self.requested
    }

    /// Whether a repair is waiting for a scrub of this replica. That is the case if the replica is a voter that isn't
    /// known to be damaged, and its last scrub began before some damage in the group was reported.
    pub fn is_awaited(&self, group: GroupId, info: &GroupInfo, replica: ReplicaId) -> bool {
        let began = self.pass(group, replica).map_or(0, |pass| pass.epoch);
        let mut damages = scrubbed(info).filter_map(|held| self.damage(group, held.replica));
        is_voter(info, replica)
            && !self.is_damaged(group, replica)
            && damages.any(|damage| began < damage.epoch)
    }

    /// Whether a replica may be the source of a repair. It must be a voter that a scrub has found intact, and that
    /// scrub must have begun after all known damage in the group was reported (SCB-1).
    pub fn is_source(&self, group: GroupId, info: &GroupInfo, replica: ReplicaId) -> bool {
        let is_intact = !self.is_damaged(group, replica) || mutant!("repair_from_rotten_copy");
        is_voter(info, replica) && is_intact && !self.is_awaited(group, info, replica)
    }

    /// Returns the progress of the repair of the damaged replica `held`.
    pub fn repair_state(
        &self,
        (group, info): (GroupId, &GroupInfo),
        held: ReplicaInfo,
        is_up: impl Fn(u64) -> bool,
    ) -> RepairState {
        if self.lacks_quorum(group, info, None) {
            return RepairState::NoQuorum;
        }
        let mut peers = info.replicas.clone();
        peers.retain(|peer| peer.replica != held.replica);
        if peers.is_empty() {
            return RepairState::OnlyCopy;
        }
        peers.retain(|peer| !self.is_damaged(group, peer.replica));
        if peers.is_empty() {
            RepairState::AllDamaged
        } else if !peers.iter().any(|peer| is_up(peer.node)) {
            RepairState::PeersDown
        } else if info.joining().iter().any(|new| new.node == held.node) {
            RepairState::Copying
        } else if peers.iter().any(|peer| self.is_source(group, info, peer.replica)) {
            RepairState::Queued
        } else {
            RepairState::Verifying
        }
    }
}

/// Returns the replicas of a group that are scrubbed: its voters and learners. A joining replica checks its rows as
/// they arrive, and a leaving one is about to be erased.
pub fn scrubbed(info: &GroupInfo) -> impl Iterator<Item = ReplicaInfo> + '_ {
    info.replicas.iter().chain(&info.learners).copied()
}

fn is_voter(info: &GroupInfo, replica: ReplicaId) -> bool {
    info.replicas.iter().any(|voter| voter.replica == replica)
}
