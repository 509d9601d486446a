//! Putting commands into the log.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::async_runtime::Select2;
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::{AsyncRuntime, Instant};
use rand::Rng;
use thiserror::Error;
use tokio::sync::OwnedSemaphorePermit;

use super::Group;
use super::quorum::Unavailable;
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{Command, PermitResponder, position};

/// A command that is committed and applied on the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The position of the command in the log.
    pub position: LogPosition,
    /// The state machine's response.
    pub reply: Bytes,
}

/// Why a command is not known to be committed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// Too much is in flight. Nothing was proposed.
    #[error("{bytes} B do not fit: the group's limit of {limit} B in flight (max_inflight_bytes) is reached")]
    Overloaded {
        /// Length of the command.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The command is longer than `max_command_bytes`. Nothing was proposed.
    #[error("a command of {bytes} B exceeds the limit of {limit} B (max_command_bytes)")]
    TooLarge {
        /// Length of the command.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// This replica does not lead. Nothing was proposed.
    #[error("not the leader; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaId>,
    },
    /// The deadline passed while the leader was waiting for a quorum to renew its lease, or for a handover of
    /// leadership to end. Nothing was proposed.
    #[error("no quorum answered within {0:.1?}")]
    NoQuorum(Duration),
    /// The leader lost its quorum: it heard from no majority for this time. Nothing was proposed.
    #[error("no majority of the replicas has responded for {0:.1?}")]
    QuorumLost(Duration),
    /// The device of this node's log does not respond. Nothing was proposed.
    #[error("the device of this node's log does not answer")]
    Stalled,
    /// The command was proposed, and may or may not be committed, now or later.
    #[error("outcome unknown: {0}")]
    OutcomeUnknown(String),
    /// The group does not run.
    #[error("the group stopped: {0}")]
    Stopped(String),
}

/// The outcome of one attempt.
enum Try {
    Done(Result<Committed, ProposeError>),
    /// The command was not proposed, for a transient reason. The permit is handed back for the next attempt.
    Again(OwnedSemaphorePermit),
}

impl<R: AsyncRuntime> Group<R> {
    /// Proposes a command and waits until it is committed and applied here, at most
    /// [`GroupConfig::propose_timeout_ms`](crate::GroupConfig::propose_timeout_ms).
    pub async fn propose(&self, command: Bytes) -> Result<Committed, ProposeError> {
        let timeout = Duration::from_millis(self.inner.config.propose_timeout_ms);
        self.propose_within(command, timeout).await
    }

    /// Proposes a command, and waits at most `timeout` until it is committed and applied here. Dropping the future
    /// doesn't withdraw the command.
    // `inline(never)` lets other crates reuse one compiled copy of this generic function. Because the future is boxed,
    // they also reuse the code of everything that it awaits.
    #[inline(never)]
    pub fn propose_within(
        &self,
        command: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Committed, ProposeError>> {
        Box::pin(self.commit(command, timeout))
    }

    async fn commit(&self, command: Bytes, timeout: Duration) -> Result<Committed, ProposeError> {
        let deadline = R::Instant::now() + timeout;
        let mut permit = self.admit(command.len())?;
        self.inner.activity.note_change();
        loop {
            if self.inner.is_stalled() {
                return Err(ProposeError::Stalled);
            }
            // Check the quorum before proposing, so that the caller gets a definite error instead of an unknown
            // outcome. If another replica leads, the attempt below fails with `NotLeader` instead.
            if let Some(age) = self.inner.quorum_lost()
                && self.inner.status.borrow().leader == Some(self.replica())
            {
                return Err(ProposeError::QuorumLost(age));
            }
            self.wait_hand_over(deadline, timeout).await?;
            self.inner.renew_lease().await;
            if !self.inner.is_lease_outdated() {
                permit = match self.try_propose(command.clone(), permit, deadline, timeout).await {
                    Try::Done(result) => return result,
                    Try::Again(permit) => permit,
                };
            }
            if R::Instant::now() >= deadline {
                return Err(ProposeError::NoQuorum(timeout));
            }
            R::sleep(self.pause()).await;
        }
    }

    fn admit(&self, bytes: usize) -> Result<OwnedSemaphorePermit, ProposeError> {
        let config = &self.inner.config;
        if bytes > config.max_command_bytes {
            return Err(ProposeError::TooLarge {
                bytes,
                limit: config.max_command_bytes,
            });
        }
        // An empty command counts against the limit too.
        let permits = bytes.max(1) as u32;
        let permit = self.inner.inflight.clone().try_acquire_many_owned(permits);
        permit.map_err(|_| ProposeError::Overloaded {
            bytes,
            limit: config.max_inflight_bytes,
        })
    }

    async fn try_propose(
        &self,
        command: Bytes,
        permit: OwnedSemaphorePermit,
        deadline: R::Instant,
        timeout: Duration,
    ) -> Try {
        let (responder, outcome) = PermitResponder::<R, _>::new(permit);
        let submitted = self
            .inner
            .raft
            .client_write_ff(Command(command), Some(responder))
            .await;
        if let Err(fatal) = submitted {
            return Try::Done(Err(ProposeError::Stopped(fatal.to_string())));
        }
        let unknown = |why: String| Try::Done(Err(ProposeError::OutcomeUnknown(why)));
        let outcome = R::timeout_at(deadline, self.inner.peers.spares.hurry_if_slow(outcome));
        let (result, permit) = match R::select2(outcome, self.inner.until_unavailable()).await {
            Select2::First(Ok(Ok(outcome))) => outcome,
            Select2::First(Ok(Err(_))) => return unknown("the group stopped".into()),
            Select2::First(Err(_)) => return unknown(format!("not applied within {timeout:.1?}")),
            Select2::Second(Unavailable::QuorumLost(age)) => {
                return unknown(format!("no majority of the replicas has responded for {age:.1?}"));
            }
            Select2::Second(Unavailable::Stalled) => {
                return unknown("the device of this node's log does not answer".into());
            }
        };
        let error = match result {
            Ok(written) => {
                let position = position(&written.log_id);
                return Try::Done(Ok(Committed {
                    position,
                    reply: written.data.0,
                }));
            }
            Err(error) => error,
        };
        let forward = match error {
            ClientWriteError::ForwardToLeader(forward) => forward,
            other => return unknown(other.to_string()),
        };
        match (forward.reason, permit) {
            // Either the lease ran out under a backlog and no other replica leads yet, or a leadership transfer is
            // under way and may fail. Both conditions are transient, so the proposal is retried.
            (ForwardReason::LeaseExpired | ForwardReason::LeadershipTransfer, Some(permit)) => {
                Try::Again(permit)
            }
            _ => Try::Done(Err(ProposeError::NotLeader {
                leader: forward.leader_id,
            })),
        }
    }

    async fn wait_hand_over(&self, deadline: R::Instant, timeout: Duration) -> Result<(), ProposeError> {
        let mut handing_over = self.inner.handing_over.subscribe();
        if !*handing_over.borrow_and_update() {
            return Ok(());
        }
        // The watch channel's read guard must not escape the future.
        let over = async move { handing_over.wait_for(|busy| !busy).await.map(drop) };
        match R::timeout_at(deadline, over).await {
            Ok(_) => Ok(()),
            Err(_) => Err(ProposeError::NoQuorum(timeout)),
        }
    }

    /// Returns a random pause of a quarter to three quarters of the heartbeat interval, so that waiting proposals do
    /// not all retry at once.
    pub(super) fn pause(&self) -> Duration {
        let heartbeat = self.inner.config.heartbeat_interval_ms.max(4);
        Duration::from_millis(heartbeat / 4 + R::thread_rng().next_u64() % (heartbeat / 2))
    }

    /// Bytes of commands in flight now.
    pub fn inflight_bytes(&self) -> usize {
        self.inner.config.max_inflight_bytes - self.inner.inflight.available_permits()
    }
}
