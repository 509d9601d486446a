//! The status of a group.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::{Select2, WatchReceiver};
use openraft::metrics::RaftMetrics;
use openraft::{AsyncRuntime, Instant, ServerState};
use thiserror::Error;
use tokio::sync::watch;

use super::{Group, GroupInner};
use crate::beats::Beats;
use crate::net::{Control, Target};
use crate::position::{GroupId, LogKey, LogPosition, ReplicaId};
use crate::type_config::{TypeConfig, position};

/// Called once for a group that stopped because of an error, with the reason.
pub(crate) type OnGroupFatal = Arc<dyn Fn(GroupId, ReplicaId, &str) + Send + Sync>;

/// The interval at which watchers are notified of the log's progress. New leaders and members are reported at once.
/// While heartbeats keep confirming the leader and no task waits for progress, the longer interval
/// `GroupConfig::heartbeat_rest` applies instead.
const GATHER: Duration = Duration::from_millis(60);

/// The role of a replica in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    /// The replica is a member without a vote, or is not a member.
    Learner,
    /// The replica follows a leader, or waits for one.
    Follower,
    /// The replica asks for votes.
    Candidate,
    /// The replica leads. Only [`Group::read_index`] can tell whether a quorum still follows it.
    Leader,
    /// The replica has stopped.
    Stopped,
}

/// A group's state as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group.
    pub group: GroupId,
    /// The replica on this node.
    pub replica: ReplicaId,
    /// The role of the replica.
    pub role: Role,
    /// The current term.
    pub term: u64,
    /// The leader that the replica knows of.
    pub leader: Option<ReplicaId>,
    /// Index of the newest entry.
    pub last_log: Option<u64>,
    /// The newest entry that the replica knows to be committed.
    pub committed: Option<LogPosition>,
    /// The newest entry applied.
    pub applied: Option<LogPosition>,
    /// The position up to which the state machine was durable when it was last asked.
    pub snapshot: Option<LogPosition>,
    /// The newest entry purged.
    pub purged: Option<LogPosition>,
    /// Sets of voters: one, or two while a change is under way.
    pub voters: Vec<Vec<ReplicaId>>,
    /// Members without a vote.
    pub learners: Vec<ReplicaId>,
    /// On a leader: the newest entry each other member is known to have.
    pub matched: BTreeMap<ReplicaId, Option<u64>>,
    /// Why the group stopped, if an error stopped it.
    pub fatal: Option<String>,
}

impl GroupStatus {
    /// True while the membership is a joint configuration.
    pub fn is_joint(&self) -> bool {
        self.voters.len() > 1
    }
}

/// The part of a [`GroupStatus`] that changes with elections, but not with new entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The role of this replica.
    pub role: Role,
    /// The current term.
    pub term: u64,
    /// The leader that this replica knows of.
    pub leader: Option<ReplicaId>,
}

impl From<&GroupStatus> for Leadership {
    fn from(status: &GroupStatus) -> Leadership {
        Leadership {
            role: status.role,
            term: status.term,
            leader: status.leader,
        }
    }
}

/// Why a wait for a condition failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum WaitError {
    /// The wait timed out.
    #[error("not within {timeout:?}: {what}; last seen: {last}")]
    Timeout {
        /// What was waited for.
        what: String,
        /// How long the wait lasted.
        timeout: Duration,
        /// The last state that was seen.
        last: String,
    },
    /// The group stopped.
    #[error("the group stopped: {0}")]
    Stopped(String),
}

pub(super) fn initial(log: LogKey) -> GroupStatus {
    GroupStatus {
        group: log.group,
        replica: log.replica,
        role: Role::Learner,
        term: 0,
        leader: None,
        last_log: None,
        committed: None,
        applied: None,
        snapshot: None,
        purged: None,
        voters: Vec::new(),
        learners: Vec::new(),
        matched: BTreeMap::new(),
        fatal: None,
    }
}

fn from_metrics<R: AsyncRuntime>(log: LogKey, metrics: &RaftMetrics<TypeConfig<R>>) -> GroupStatus {
    let membership = metrics.membership_config.membership();
    let fatal = metrics.running_state.as_ref().err();
    // A shutdown is no error.
    let fatal = fatal
        .filter(|f| !matches!(f, openraft::errors::Fatal::Stopped))
        .map(ToString::to_string);
    GroupStatus {
        role: match metrics.state {
            _ if metrics.running_state.is_err() => Role::Stopped,
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Stopped,
        },
        term: metrics.current_term,
        leader: metrics.current_leader,
        last_log: metrics.last_log_index,
        committed: metrics.local_committed.as_ref().map(position),
        applied: metrics.last_applied.as_ref().map(position),
        snapshot: metrics.snapshot.as_ref().map(position),
        purged: metrics.purged.as_ref().map(position),
        voters: membership
            .get_joint_config()
            .iter()
            .map(|c| c.iter().copied().collect())
            .collect(),
        learners: membership.non_write_voter_ids().collect(),
        matched: match &metrics.replication {
            None => BTreeMap::new(),
            Some(all) => all
                .iter()
                .filter(|(replica, _)| **replica != log.replica)
                .map(|(replica, at)| (*replica, at.as_ref().map(|at| at.index)))
                .collect(),
        },
        fatal,
        ..initial(log)
    }
}

/// Starts a task that publishes openraft's metrics to the watchers as a status, and that calls `on_fatal` if the group
/// stops because of an error.
pub(super) fn follow<R: AsyncRuntime>(
    inner: &Arc<GroupInner<R>>,
    on_fatal: OnGroupFatal,
    beats: Beats<R::Instant>,
) {
    let mut metrics = inner.raft.metrics();
    let mut roles = inner.raft.server_metrics();
    let weak: Weak<GroupInner<R>> = Arc::downgrade(inner);
    let mut hurries = inner.peers.spares.hurries();
    let wanted = inner.status_wanted.clone();
    drop(R::spawn(async move {
        let mut is_urgent = false;
        loop {
            let Some(inner) = weak.upgrade() else { return };
            let (status, acked) = {
                let now = metrics.borrow_and_update();
                let acked = now.last_quorum_acked.as_ref().map(|at| **at);
                (from_metrics::<R>(inner.log, &now), acked)
            };
            let peers = &inner.peers;
            let group = inner.log.group;
            let rank = |replica| peers.network.rank(Target { group, replica });
            peers.confirmations.set_voters(&status.voters);
            peers.spares.choose(&status.voters, &status.matched, rank);
            // On a leader, release from memory the entries that it has applied and that all followers have.
            let applied = status.applied.map(|at| at.index);
            if let Some(index) = status.matched.values().copied().fold(applied, Ord::min) {
                inner.view.release(index);
            }
            let is_only_voter =
                !status.voters.is_empty() && status.voters.iter().all(|set| *set == [status.replica]);
            if inner.contact.follow(status.role == Role::Leader, is_only_voter) {
                inner.activity.reschedule();
            }
            if let Some(sent) = acked.filter(|sent| peers.confirmations.came_from_members(*sent)) {
                inner.contact.acknowledged(sent);
            }
            let gather = if !is_urgent && peers.confirmations.holds_lease(status.term) {
                inner.config.heartbeat_rest()
            } else {
                GATHER
            };
            let stopped = status.role == Role::Stopped;
            let fatal = status.fatal.clone();
            if let Some(reason) = fatal {
                tracing::error!(log = %inner.log, reason, "the group has stopped");
                on_fatal(inner.log.group, inner.log.replica, &reason);
            }
            let has_changed = inner.publish(status);
            if stopped {
                return;
            }
            drop(inner);
            if has_changed {
                let news = R::select3(roles.changed(), hurries.changed(), wanted.notified());
                is_urgent = R::timeout_at(beats.next(R::Instant::now(), gather), news)
                    .await
                    .is_ok();
            }
            if metrics.changed().await.is_err() {
                // openraft's core has stopped. Read the metrics once more for the reason.
                let Some(inner) = weak.upgrade() else { return };
                let mut status = inner.status();
                if status.role != Role::Stopped {
                    status.role = Role::Stopped;
                    status
                        .fatal
                        .get_or_insert_with(|| "the group's task ended without a reason".into());
                }
                if let Some(reason) = &status.fatal {
                    on_fatal(inner.log.group, inner.log.replica, reason);
                }
                inner.publish(status);
                return;
            }
        }
    }));
}

impl<R: AsyncRuntime> GroupInner<R> {
    pub(super) fn status(&self) -> GroupStatus {
        from_metrics::<R>(self.log, &self.raft.metrics().borrow_watched())
    }

    /// Notifies the watchers of what has changed, and returns whether anything has. The metrics change with every
    /// heartbeat, but the status does not.
    fn publish(&self, status: GroupStatus) -> bool {
        let leadership = Leadership::from(&status);
        let has_changed = self.status.send_if_modified(|last| replace(last, status));
        self.leadership.send_if_modified(|last| replace(last, leadership));
        if has_changed {
            self.activity.note_change();
        }
        has_changed
    }
}

/// Replaces `last` with `new`, and returns whether they differed.
fn replace<T: PartialEq>(last: &mut T, new: T) -> bool {
    std::mem::replace(last, new) != *last
}

impl<R: AsyncRuntime> Group<R> {
    /// Returns the current status.
    pub fn status(&self) -> GroupStatus {
        self.inner.status()
    }

    /// Watches the status. Progress of the log between two heartbeats may be coalesced into one change.
    pub fn watch(&self) -> watch::Receiver<GroupStatus> {
        self.inner.status.subscribe()
    }

    /// Watches the role, the term and the leader. Unlike with [`Group::watch`], new entries don't wake the watching
    /// task.
    pub fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.subscribe()
    }

    /// Waits until `condition` holds; `what` names it in the error.
    pub async fn wait_for(
        &self,
        what: &str,
        timeout: Duration,
        mut condition: impl FnMut(&GroupStatus) -> bool + Send,
    ) -> Result<GroupStatus, WaitError> {
        let mut watch = self.watch();
        let wait = async {
            loop {
                let status = watch.borrow_and_update().clone();
                let is_last = status.role == Role::Stopped;
                // Check the current status too, because the watched status may be older than this call.
                if condition(&status) && (is_last || condition(&self.status())) {
                    return Ok(status);
                }
                if is_last {
                    return Err(WaitError::Stopped(
                        status.fatal.unwrap_or_else(|| "shut down".into()),
                    ));
                }
                self.inner.status_wanted.notify_one();
                if watch.changed().await.is_err() {
                    return Err(WaitError::Stopped("closed".into()));
                }
            }
        };
        match R::timeout(timeout, wait).await {
            Ok(result) => result,
            Err(_) => Err(WaitError::Timeout {
                what: what.into(),
                timeout,
                last: format!("{:?}", self.status()),
            }),
        }
    }

    /// Waits until the entry at `index` is applied here. Asks the leader to send any entries and commit index that it
    /// is holding back.
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> Result<(), WaitError> {
        let mut applied = self.inner.machine.applied();
        // The watch channel's read guard must not escape the future.
        let reached = async move {
            applied
                .wait_for(|at| at.is_some_and(|at| at.index >= index))
                .await
                .map(drop)
        };
        let hurry = async {
            let leader = self.inner.status.borrow().leader;
            if let Some(leader) = leader.filter(|leader| *leader != self.replica()) {
                // If this request fails, the entries only arrive a little later.
                let _ = self.inner.peers.call(leader, Control::Hurry, Bytes::new()).await;
            }
            std::future::pending::<()>().await;
        };
        match R::timeout(timeout, R::select2(reached, hurry)).await {
            Ok(Select2::First(Ok(()))) => Ok(()),
            Ok(_) => Err(WaitError::Stopped("closed".into())),
            Err(_) => Err(WaitError::Timeout {
                what: format!("entry {index} applied"),
                timeout,
                last: format!("{:?}", *self.inner.machine.applied().borrow()),
            }),
        }
    }

    /// The newest entry applied here.
    pub fn applied(&self) -> Option<LogPosition> {
        *self.inner.machine.applied().borrow()
    }
}
