//! Brings the membership of one group to its placement, step by step (`docs/internals/adr/0026-leaders-carry-out-moves.md`).
//!
//! Enforces MOV-1 and MOV-2.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_raft_log::{
    GroupMembership, MemberProgress, MembershipChange, MembershipChangeError, ReplicaId, Role, TransferError,
};
use tokio::time::Instant;

use super::step::{Followers, Step, change_of_learners, next_step};
use crate::groups::replica::{Replica, catch_up};
use crate::meta::{Command, GroupInfo, Members, MoveCommand, NodeState, ReplicaInfo, Reply};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;

/// The longest wait for one membership change. The next step goes on where it stopped.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of each half of a linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// A replica has caught up if it gets within this time what the leader's log holds.
const MAX_LAG: Duration = Duration::from_secs(1);

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepOutcome {
    /// The group is as it is wanted, or another replica leads it.
    Idle,
    /// Something has changed, and the next step may follow at once.
    Advanced,
    /// The next step needs time, as when a replica is catching up.
    Waiting,
}

/// Why a step was not taken. It can be tried again.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The meta group or the group itself has no leader with a majority.
    #[error(transparent)]
    Unavailable(#[from] ApiError),
    /// The meta group has refused a command.
    #[error("the meta group refused the step: {0}")]
    Refused(String),
    /// The step needs replicas that don't answer.
    #[error("the replicas on nodes {0:?} don't answer; check that these nodes run and have disk space")]
    Silent(Vec<u64>),
    /// Raft has not changed the membership.
    #[error("the membership was not changed: {0}")]
    Change(#[from] MembershipChangeError),
    /// The leader has to leave, and is still the leader.
    #[error("the leadership was not transferred: {0}")]
    Transfer(#[from] TransferError),
}

/// Changes the membership of one group while its replica on this node leads.
pub struct MembershipReconciler {
    replica: Arc<Replica>,
    meta: MetaReplica,
    peers: Arc<Peers>,
    /// The term in which the times below were taken.
    term: u64,
    silent_since: BTreeMap<ReplicaId, Instant>,
    /// The move that only lacks its `Finish`, and since when.
    switched: Option<(u64, Instant)>,
}

impl MembershipReconciler {
    /// A reconciler for the group of `replica`.
    pub fn new(replica: Arc<Replica>, meta: MetaReplica, peers: Arc<Peers>) -> MembershipReconciler {
        MembershipReconciler {
            replica,
            meta,
            peers,
            term: 0,
            silent_since: BTreeMap::new(),
            switched: None,
        }
    }

    /// Takes the next step. Any leader can go on after any step, also after one that has failed or was cancelled.
    pub async fn step(&mut self) -> Result<StepOutcome, StepError> {
        let (status, own) = (self.replica.group().status(), self.replica.replica());
        if status.role != Role::Leader {
            return Ok(StepOutcome::Idle);
        }
        if std::mem::replace(&mut self.term, status.term) != status.term {
            self.silent_since.clear();
            self.switched = None;
        }
        // The membership is noted first, so the placement is at least as new as the one that it was made for.
        let noted = self.replica.group().membership();
        if !noted.is_committed {
            return Ok(StepOutcome::Waiting);
        }
        if noted.is_joint {
            return self.change(&noted, MembershipChange::LeaveJoint).await;
        }
        let Some((wanted, members)) = self.placement().await? else {
            return Ok(StepOutcome::Idle);
        };
        if let Some(change) = change_of_learners(own, &noted, &wanted) {
            return self.change(&noted, change).await;
        }
        let followers = self.probe(&wanted, &members).await;
        match next_step(own, &noted, &wanted, &followers) {
            Step::Rest => Ok(StepOutcome::Idle),
            Step::Await(replicas) => {
                let silent = replicas.into_iter().filter(|r| self.silent_since.contains_key(r));
                let nodes: Vec<u64> = silent.filter_map(|replica| wanted.node_of(replica)).collect();
                match nodes.is_empty() {
                    true => Ok(StepOutcome::Waiting),
                    false => Err(StepError::Silent(nodes)),
                }
            }
            Step::Change(change) => self.change(&noted, change).await,
            Step::HandOver(successors) => self.hand_over(&wanted, &successors).await,
            Step::Propose(MoveCommand::Finish { id }) => self.finish(&noted, id).await,
            Step::Propose(command) => self.propose(command).await,
        }
    }

    /// Reads the group's placement linearizably.
    async fn placement(&self) -> Result<Option<(GroupInfo, Arc<Members>)>, ApiError> {
        if !mutant!("old_view_undoes_removal") {
            let caught_up = catch_up(&self.meta.group, READ_TIMEOUT).await;
            caught_up.map_err(|e| ApiError::new(e.code, format!("meta group: {}", e.message)))?;
        }
        let cluster = self.meta.machine.state().cluster;
        Ok(cluster.and_then(|mut c| Some((c.groups.remove(&self.replica.id())?, c.members))))
    }

    /// Finds out how the voters and the joining replicas follow.
    async fn probe(&mut self, wanted: &GroupInfo, members: &Members) -> Followers {
        let group = self.replica.group();
        let asked: Vec<ReplicaInfo> = [&wanted.replicas[..], wanted.joining()].concat();
        let answers = join_all(asked.iter().map(|r| group.progress_of(r.replica, MAX_LAG))).await;
        let replace_after = Duration::from_millis(members.settings.replace_after_ms);
        let (mut followers, earlier) = (Followers::default(), std::mem::take(&mut self.silent_since));
        for (ReplicaInfo { replica, node }, progress) in asked.into_iter().zip(answers) {
            followers.progress.insert(replica, progress);
            if progress == MemberProgress::Silent {
                let since = earlier.get(&replica).copied().unwrap_or_else(Instant::now);
                self.silent_since.insert(replica, since);
                let is_overdue = !replace_after.is_zero() && since.elapsed() >= replace_after;
                if is_overdue || members.state(node) != NodeState::Active {
                    followers.lost.insert(replica);
                }
            }
        }
        followers
    }

    async fn change(
        &self,
        noted: &GroupMembership,
        change: MembershipChange,
    ) -> Result<StepOutcome, StepError> {
        let group = self.replica.group();
        group
            .change_membership_if(noted, change.clone(), CHANGE_TIMEOUT)
            .await?;
        tracing::info!(group = group.group(), ?change, "changed the membership");
        Ok(StepOutcome::Advanced)
    }

    async fn hand_over(
        &self,
        wanted: &GroupInfo,
        successors: &[ReplicaInfo],
    ) -> Result<StepOutcome, StepError> {
        let rank = |r: &&ReplicaInfo| (self.peers.may_lead(r.node), r.node == wanted.preferred_leader);
        let Some(to) = successors.iter().max_by_key(rank) else {
            return Ok(StepOutcome::Waiting);
        };
        self.replica.transfer_leader(to.replica).await?;
        Ok(StepOutcome::Advanced)
    }

    /// Ends the move `id`, whose voters are those of `noted`.
    async fn finish(&mut self, noted: &GroupMembership, id: u64) -> Result<StepOutcome, StepError> {
        self.switched.take_if(|(switched, _)| *switched != id);
        let (_, since) = *self.switched.get_or_insert_with(|| (id, Instant::now()));
        if since.elapsed() < self.replica.spec().leader_lease {
            return Ok(StepOutcome::Waiting);
        }
        // A leader that was deposed may know only an earlier membership that had the same voters.
        self.replica.catch_up(READ_TIMEOUT).await?;
        if self.replica.group().membership() != *noted {
            return Ok(StepOutcome::Waiting);
        }
        self.propose(MoveCommand::Finish { id }).await
    }

    async fn propose(&self, step: MoveCommand) -> Result<StepOutcome, StepError> {
        let group = self.replica.id();
        let command = Command::Move(group, step.clone());
        if let Reply::Refused(why) = self.meta.command(&self.peers, &command).await? {
            return Err(StepError::Refused(why));
        }
        tracing::info!(group, ?step, "a move has advanced");
        Ok(StepOutcome::Advanced)
    }
}
