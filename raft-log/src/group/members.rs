//! Members and leader of a group.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{AsyncRuntime, Instant, RaftMetrics, ServerState};
use thiserror::Error;

use super::{Group, GroupStatus, Role};
use crate::position::ReplicaId;
use crate::type_config::{TypeConfig, position};

/// Why a membership did not change.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MembershipChangeError {
    /// This replica does not lead.
    #[error("not the leader; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The change timed out. It may still complete, or stop at a joint configuration.
    #[error("not done within {0:?}, outcome unknown")]
    Timeout(Duration),
    /// The change is invalid: it has no voters, adds a voter that was not a learner, or conflicts with another change.
    #[error("refused: {0}")]
    Refused(String),
    /// The group does not run.
    #[error("the group stopped: {0}")]
    Stopped(String),
}

/// Why leadership was not handed over.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TransferError {
    /// This replica does not lead.
    #[error("not the leader; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The target has no vote in the group.
    #[error("replica {0} is no voter")]
    NotVoter(ReplicaId),
    /// Another handover or a change of the voters is under way.
    #[error("leadership is being handed over already, or the voters are changing")]
    Busy,
    /// The target lacks entries, and did not catch up in time. This replica still leads.
    #[error(
        "replica {to} has not caught up, so its node may be down or slow; {}",
        describe_lag(*.matched, *.last)
    )]
    Lagging {
        /// The target.
        to: ReplicaId,
        /// The target's last matching index.
        matched: Option<u64>,
        /// The leader's last entry.
        last: Option<u64>,
    },
    /// Leadership was offered but the target did not take it in time.
    #[error("replica {to} did not take over within {timeout:?}; the leader is {leader:?}")]
    NotTaken {
        /// The target.
        to: ReplicaId,
        /// The time that the target was given.
        timeout: Duration,
        /// The leader now.
        leader: Option<ReplicaId>,
    },
    /// The group does not run.
    #[error("the group stopped: {0}")]
    Stopped(String),
}

fn describe_lag(matched: Option<u64>, last: Option<u64>) -> String {
    match matched.zip(last) {
        Some((matched, last)) => format!("its log ends at {matched}, and the leader's at {last}"),
        None => "it has confirmed no entry to this leader".to_owned(),
    }
}

/// Whether openraft can decide on a membership change now. A leader can only do so after it has committed an entry of
/// its own term; until then openraft refuses the change. Any other replica can respond at once that it doesn't lead.
fn can_change_membership<R: AsyncRuntime>(metrics: &RaftMetrics<TypeConfig<R>>) -> bool {
    let committed_term = metrics.cluster_committed.as_ref().map(|id| position(id).term);
    metrics.state != ServerState::Leader || committed_term == Some(metrics.current_term)
}

type Changed<R> = ClientWriteResponse<TypeConfig<R>>;
type ChangeFailed<R> = RaftError<TypeConfig<R>, ClientWriteError<TypeConfig<R>>>;

/// A guard that clears the `handing_over` flag when it is dropped, so that proposals resume even if the handover is
/// cancelled.
struct HandOver<'a>(&'a tokio::sync::watch::Sender<bool>);

impl Drop for HandOver<'_> {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}

impl<R: AsyncRuntime> Group<R> {
    /// Returns whether this replica is a voter in the committed membership, and that membership isn't joint. During a
    /// move, the leaving replica counts for the majority until this is true of the joining replica.
    pub fn has_vote(&self) -> bool {
        let metrics = self.inner.raft.metrics();
        let committed = metrics.borrow_watched().committed_membership_config.clone();
        let sets = committed.membership().get_joint_config();
        matches!(sets.as_slice(), [voters] if voters.contains(&self.replica()))
    }

    /// Makes one change and waits until [`status`](Self::status) shows it. The wait is needed because openraft responds
    /// before it updates its metrics, and the next change is decided from those metrics.
    pub(super) async fn change(
        &self,
        change: impl Future<Output = Result<Changed<R>, ChangeFailed<R>>> + Send,
        timeout: Duration,
    ) -> Result<(), MembershipChangeError> {
        let made_and_shown = async {
            self.wait_for_metrics(can_change_membership::<R>).await?;
            self.inner.renew_lease().await;
            let written = change.await.map_err(change_error::<R>)?;
            self.wait_for_metrics(|metrics| *metrics.membership_config.log_id() >= Some(written.log_id))
                .await
        };
        match R::timeout(timeout, made_and_shown).await {
            Ok(result) => result,
            Err(_) => Err(MembershipChangeError::Timeout(timeout)),
        }
    }

    /// Waits until openraft's metrics meet `condition`.
    async fn wait_for_metrics(
        &self,
        condition: impl Fn(&RaftMetrics<TypeConfig<R>>) -> bool + Send,
    ) -> Result<(), MembershipChangeError> {
        let mut metrics = self.inner.raft.metrics();
        while !condition(&metrics.borrow_watched()) {
            let changed = metrics.changed().await;
            changed.map_err(|_| MembershipChangeError::Stopped("shut down".into()))?;
        }
        Ok(())
    }

    /// Hands leadership to `to`, after waiting until it has the whole log.
    ///
    /// The wait is needed because a leader stops leading as soon as it makes the offer, and a lagging target could not
    /// take over. The target first has to catch up while proposals continue. Only then are proposals paused, so that it
    /// can get the last entries. So a target that lacks entries and can't get them doesn't delay proposals.
    ///
    /// A target that has the whole log gets the offer even if it has just died. The group then needs an election.
    pub async fn transfer_leader(&self, to: ReplicaId, timeout: Duration) -> Result<(), TransferError> {
        let half = timeout / 2;
        let deadline = R::Instant::now() + half;
        let locked = R::timeout_at(deadline, self.inner.voters_lock.clone().read_owned()).await;
        let _same_voters = locked.map_err(|_| TransferError::Busy)?;
        let status = self.status();
        if status.role != Role::Leader {
            return Err(TransferError::NotLeader {
                leader: status.leader,
            });
        }
        if to == self.replica() {
            return Ok(());
        }
        if !status.voters.iter().all(|set| set.contains(&to)) {
            return Err(TransferError::NotVoter(to));
        }
        self.catch_up(to, deadline, |_| status.last_log).await?;
        if self.inner.handing_over.send_replace(true) {
            return Err(TransferError::Busy);
        }
        let _pause = HandOver(&self.inner.handing_over);
        self.catch_up(to, deadline, |now| now.last_log).await?;
        self.inner.note_offer(false);
        self.offer(to, half).await
    }

    /// Hands leadership to `to` without waiting for it to get the entries that it lacks. This is for a leader whose
    /// links are too slow to send them. The target must have all committed entries. Proposals that aren't committed yet
    /// get an unknown outcome.
    pub async fn step_down(&self, to: ReplicaId, timeout: Duration) -> Result<(), TransferError> {
        let locked = R::timeout(timeout, self.inner.voters_lock.clone().read_owned()).await;
        let _same_voters = locked.map_err(|_| TransferError::Busy)?;
        self.lag_of(to, |now| now.committed.map(|at| at.index))?;
        if !self.status().voters.iter().all(|set| set.contains(&to)) {
            return Err(TransferError::NotVoter(to));
        }
        self.inner.note_offer(true);
        self.offer(to, timeout).await
    }

    async fn offer(&self, to: ReplicaId, timeout: Duration) -> Result<(), TransferError> {
        let offered = self.inner.raft.trigger().transfer_leader(to).await;
        offered.map_err(|fatal| TransferError::Stopped(fatal.to_string()))?;
        let taken = self
            .wait_for("target leads", timeout, |s| s.leader == Some(to))
            .await;
        taken.map(drop).map_err(|_| TransferError::NotTaken {
            to,
            timeout,
            leader: self.status().leader,
        })
    }

    /// Waits until `to` has the log up to the index that `end` returns. Fails if that isn't so by `deadline`, or if
    /// this replica doesn't lead.
    pub(super) async fn catch_up(
        &self,
        to: ReplicaId,
        deadline: R::Instant,
        end: impl Fn(&GroupStatus) -> Option<u64> + Send + Sync,
    ) -> Result<(), TransferError> {
        self.inner.peers.spares.hurry();
        // Uses openraft's metrics, because the group's status is published with a delay.
        let mut metrics = self.inner.raft.metrics();
        let caught_up = async { while self.lag_of(to, &end).is_err() && metrics.changed().await.is_ok() {} };
        // A timeout is ignored here, because `lag_of` below reports whether the target has caught up.
        let _ = R::timeout_at(deadline, caught_up).await;
        self.lag_of(to, &end)
    }

    /// Fails unless this replica leads and `to` has the log up to `end`.
    fn lag_of(&self, to: ReplicaId, end: impl Fn(&GroupStatus) -> Option<u64>) -> Result<(), TransferError> {
        let status = self.status();
        match status.role {
            Role::Stopped => Err(TransferError::Stopped(
                status.fatal.unwrap_or_else(|| "shut down".into()),
            )),
            Role::Leader => {
                let matched = status.matched.get(&to).copied().flatten();
                if matched < end(&status) {
                    return Err(TransferError::Lagging {
                        to,
                        matched,
                        last: status.last_log,
                    });
                }
                Ok(())
            }
            _ => Err(TransferError::NotLeader {
                leader: status.leader,
            }),
        }
    }
}

fn change_error<R: AsyncRuntime>(error: ChangeFailed<R>) -> MembershipChangeError {
    match error {
        RaftError::Fatal(fatal) => MembershipChangeError::Stopped(fatal.to_string()),
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => MembershipChangeError::NotLeader {
            leader: forward.leader_id,
        },
        RaftError::APIError(error) => MembershipChangeError::Refused(error.to_string()),
    }
}
