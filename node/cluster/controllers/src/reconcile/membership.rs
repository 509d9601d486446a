//! Changes the Raft membership of one group step by step until it matches the placement
//! (`docs/internals/adr/0026-leaders-carry-out-moves.md`).
//!
//! Enforces MOV-1 and MOV-2.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_cluster::groups::catch_up;
use quorate_cluster::meta::{GroupInfo, Members, MoveCommand, NodeState, ReplicaInfo};
use quorate_raft_log::{
    AsyncRuntime, Group, GroupMembership, MaxLag, MemberProgress, MembershipChange, MembershipChangeError,
    ReplicaId, Role, TransferError,
};

use super::step::{Followers, Step, change_of_learners, next_step};

/// The longest wait for one membership change. After a timeout, the next step continues the change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for each of the two steps of a linearizable read: getting the read index, and applying entries up to it.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest lag at which a replica counts as caught up. A busy shard commits this number of entries in a few
/// seconds.
const MAX_LAG: MaxLag = MaxLag {
    time: Duration::from_secs(1),
    unapplied_entries: 1_000,
};

/// The result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepOutcome {
    /// The group matches its placement, or another replica leads it.
    Idle,
    /// The step has changed something, and the next step may follow at once.
    Advanced,
    /// The next step needs time, as when a replica is catching up.
    Waiting,
}

/// Why a step was not taken. The step can be retried.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The meta group or the group itself has no leader with a majority.
    #[error(transparent)]
    Unavailable(#[from] ApiError),
    /// The meta group has refused a command.
    #[error("the meta group refused the step: {0}")]
    Refused(String),
    /// The step needs replicas that don't respond.
    #[error("the replicas on nodes {0:?} don't answer; check that these nodes run and have disk space")]
    Unreachable(Vec<u64>),
    /// Raft has not changed the membership.
    #[error("the membership was not changed: {0}")]
    Change(#[from] MembershipChangeError),
    /// The leader has to leave the group, but couldn't transfer its leadership.
    #[error("the leadership was not transferred: {0}")]
    Transfer(#[from] TransferError),
}

/// What a [`MembershipReconciler`] needs from the node that it runs on. The simulation has its own implementation.
pub trait StepContext: Send + Sync {
    /// The runtime of the group.
    type Runtime: AsyncRuntime;

    /// This node's replica of the group.
    fn group(&self) -> &Group<Self::Runtime>;

    /// The time on a monotonic clock.
    fn now(&self) -> Duration;

    /// How long a former leader of the group may still act as one.
    fn leader_lease(&self) -> Duration;

    /// Whether `node` may be made the leader of a group.
    fn may_lead(&self, node: u64) -> bool;

    /// Reads the group's placement linearizably. `None` if the group doesn't exist.
    fn placement(&self) -> impl Future<Output = Result<Option<(GroupInfo, Arc<Members>)>, StepError>> + Send;

    /// Proposes a command to the meta group. The command may still be applied after an error.
    fn propose(&self, command: MoveCommand) -> impl Future<Output = Result<(), StepError>> + Send;

    /// Hands the leadership to a voter.
    fn transfer_leader(&self, to: ReplicaId) -> impl Future<Output = Result<(), TransferError>> + Send;

    /// A hook that is called just before a step is taken. By default it does nothing.
    fn begins(&self, _step: &Step) {}
}

/// Changes the membership of one group while its replica on this node leads.
pub struct MembershipReconciler<C> {
    context: C,
    /// The term in which `behind_since` and `switched` were recorded.
    term: u64,
    /// The move during which `behind_since` was recorded. Times from before that move are meaningless, because the
    /// replicas' progress isn't probed while a group has no move.
    probed_move: Option<u64>,
    /// For each lagging replica, the time since which no probe has found it caught up.
    behind_since: BTreeMap<ReplicaId, Duration>,
    /// The id of the move that only needs its `Finish` command, because its new voters are in place. The duration is
    /// the time at which this leader first saw the move in that state.
    switched: Option<(u64, Duration)>,
}

impl<C: StepContext> MembershipReconciler<C> {
    /// A reconciler for the group of `context`.
    pub fn with_context(context: C) -> Self {
        MembershipReconciler {
            context,
            term: 0,
            probed_move: None,
            behind_since: BTreeMap::new(),
            switched: None,
        }
    }

    /// Takes the next step. Any leader can continue after any step, even one that has failed or was cancelled.
    pub async fn step(&mut self) -> Result<StepOutcome, StepError> {
        let status = self.context.group().status();
        if status.role != Role::Leader {
            return Ok(StepOutcome::Idle);
        }
        if std::mem::replace(&mut self.term, status.term) != status.term {
            self.behind_since.clear();
            self.switched = None;
        }
        // The membership is read before the placement. So the placement that is read below is at least as new as the
        // placement that led to this membership.
        let noted = self.context.group().membership();
        if !noted.is_committed {
            return Ok(StepOutcome::Waiting);
        }
        if noted.is_joint {
            return self.change(&noted, MembershipChange::LeaveJoint).await;
        }
        let Some((wanted, members)) = self.context.placement().await? else {
            return Ok(StepOutcome::Idle);
        };
        if let Some(change) = change_of_learners(status.replica, &noted, &wanted) {
            self.context.begins(&Step::Change(change.clone()));
            return self.change(&noted, change).await;
        }
        let followers = self.probe(&wanted, &members).await;
        let step = next_step(status.replica, &noted, &wanted, &followers);
        self.context.begins(&step);
        match step {
            Step::Rest => Ok(StepOutcome::Idle),
            Step::Await(mut replicas) => {
                replicas.retain(|replica| followers.progress.get(replica) == Some(&MemberProgress::Silent));
                let nodes: Vec<u64> = replicas.iter().filter_map(|r| wanted.node_of(*r)).collect();
                if nodes.is_empty() {
                    Ok(StepOutcome::Waiting)
                } else {
                    Err(StepError::Unreachable(nodes))
                }
            }
            Step::Change(change) => self.change(&noted, change).await,
            Step::HandOver(successors) => self.hand_over(&wanted, &successors).await,
            Step::Propose(MoveCommand::Finish { id }) => self.finish(&noted, id).await,
            Step::Propose(command @ MoveCommand::Revert { .. }) => self.revert(&noted, command).await,
            Step::Propose(command) => self.propose(command).await,
        }
    }

    /// Probes the replication progress of the replicas that vote or are about to vote.
    async fn probe(&mut self, wanted: &GroupInfo, members: &Members) -> Followers {
        let group = self.context.group();
        let asked: Vec<ReplicaInfo> = [&wanted.replicas[..], wanted.joining(), wanted.leaving()].concat();
        let responses = join_all(asked.iter().map(|r| group.progress_of(r.replica, MAX_LAG))).await;
        let now = self.context.now();
        let timeout = Duration::from_millis(members.settings.target_timeout_ms());
        let moving = wanted.moving.as_ref().map(|moving| moving.id);
        if std::mem::replace(&mut self.probed_move, moving) != moving {
            self.behind_since.clear();
        }
        let mut followers = Followers::default();
        let earlier = std::mem::take(&mut self.behind_since);
        for (ReplicaInfo { replica, node }, progress) in asked.into_iter().zip(responses) {
            followers.progress.insert(replica, progress);
            if progress != MemberProgress::CaughtUp {
                let since = earlier.get(&replica).copied().unwrap_or(now);
                self.behind_since.insert(replica, since);
                let is_given_up =
                    progress == MemberProgress::Silent && members.state(node) != NodeState::Active;
                if is_given_up || now >= since + timeout {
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
        let group = self.context.group();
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
        let rank = |r: &&ReplicaInfo| (self.context.may_lead(r.node), r.node == wanted.preferred_leader);
        let Some(to) = successors.iter().max_by_key(rank) else {
            return Ok(StepOutcome::Waiting);
        };
        self.context.transfer_leader(to.replica).await?;
        Ok(StepOutcome::Advanced)
    }

    /// Finishes the move `id`, but only after a former leader's lease has ended and `noted` is confirmed to be the
    /// newest membership.
    async fn finish(&mut self, noted: &GroupMembership, id: u64) -> Result<StepOutcome, StepError> {
        let now = self.context.now();
        self.switched.take_if(|(switched, _)| *switched != id);
        let (_, since) = *self.switched.get_or_insert((id, now));
        if now < since + self.context.leader_lease() || !self.is_newest(noted).await? {
            return Ok(StepOutcome::Waiting);
        }
        self.propose(MoveCommand::Finish { id }).await
    }

    /// Reverts the move to the voters of `noted`, but only after `noted` is confirmed to be the newest membership.
    async fn revert(&self, noted: &GroupMembership, command: MoveCommand) -> Result<StepOutcome, StepError> {
        if !self.is_newest(noted).await? {
            return Ok(StepOutcome::Waiting);
        }
        self.context.propose(command).await?;
        tracing::warn!(
            group = self.context.group().group(),
            "a move was reverted because its new voters don't follow; the group keeps the voters that it has"
        );
        Ok(StepOutcome::Advanced)
    }

    /// Whether `noted` is still the membership after a linearizable read. The read is needed because a deposed leader
    /// may know only an earlier membership.
    async fn is_newest(&self, noted: &GroupMembership) -> Result<bool, ApiError> {
        let group = self.context.group();
        catch_up(group, READ_TIMEOUT).await?;
        Ok(group.membership() == *noted)
    }

    async fn propose(&self, step: MoveCommand) -> Result<StepOutcome, StepError> {
        self.context.propose(step.clone()).await?;
        tracing::info!(group = self.context.group().group(), ?step, "a move has advanced");
        Ok(StepOutcome::Advanced)
    }
}
