//! The read index: the log index that a replica must have applied so that a read sees every acknowledged write.

use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::Select2;
use openraft::{AsyncRuntime, Instant};
use thiserror::Error;

use super::quorum::Unavailable;
use super::{Group, LastVote};
use crate::net::{Control, NetworkError, Target, frame};
use crate::position::ReplicaId;

/// Why there is no read index.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// No leader is known, or the replica that was asked has stopped leading.
    #[error("no leader to ask; the leader is {leader:?}")]
    NotLeader {
        /// The leader, if known.
        leader: Option<ReplicaId>,
    },
    /// No quorum confirmed the leader in time.
    #[error("no quorum confirmed the leader within {0:.1?}")]
    NoQuorum(Duration),
    /// The leader lost its quorum: it heard from no majority for this time.
    #[error("no majority of the replicas has responded for {0:.1?}")]
    QuorumLost(Duration),
    /// The device of the leader's log does not respond, so the leader is giving up its leadership.
    #[error("the device of the leader's log does not answer")]
    Stalled,
    /// The leader did not respond.
    #[error("the leader did not answer: {0}")]
    Unreachable(NetworkError),
    /// The group does not run.
    #[error("the group stopped: {0}")]
    Stopped(String),
}

pub(super) type ReadResult = Result<u64, ReadError>;

impl<R: AsyncRuntime> Group<R> {
    /// Returns the index that a replica must have applied ([`wait_applied`](Self::wait_applied)) before it serves a
    /// read. The read then sees everything that was acknowledged before this call, and everything that a reader of any
    /// replica saw before this call.
    ///
    /// A majority of the voters confirms the index. If this replica doesn't lead, it asks the leader. Concurrent
    /// callers share one round of confirmation.
    pub async fn read_index(&self, timeout: Duration) -> Result<u64, ReadError> {
        let confirm = |group: Self| async move { group.request_read_index(timeout).await };
        self.in_rounds(timeout, confirm).await
    }

    /// Joins the next round of confirmation. If that round times out because the caller that started it had a shorter
    /// timeout, joins another round.
    async fn in_rounds<F>(&self, timeout: Duration, confirm: impl Fn(Self) -> F + Send + Sync) -> ReadResult
    where
        F: Future<Output = ReadResult> + Send + 'static,
    {
        let rounds = async {
            loop {
                match self.inner.reads.join(|| confirm(self.clone())).await {
                    Err(
                        ReadError::NoQuorum(waited) | ReadError::Unreachable(NetworkError::Timeout(waited)),
                    ) if waited < timeout => {}
                    response => return response,
                }
            }
        };
        R::timeout(timeout, rounds)
            .await
            .unwrap_or(Err(ReadError::NoQuorum(timeout)))
    }

    async fn request_read_index(&self, timeout: Duration) -> ReadResult {
        let leader = match self.local_read_index(timeout).await {
            Err(ReadError::NotLeader { leader: Some(leader) }) if leader != self.replica() => leader,
            other => return other,
        };
        let target = Target {
            group: self.group(),
            replica: leader,
        };
        let millis = timeout.as_millis().min(u128::from(u64::MAX)) as u64;
        let payload = frame::encode(&(millis, self.last_vote()))
            .map_err(|e| ReadError::Unreachable(NetworkError::Refused(e.to_string())))?;
        let call = self
            .inner
            .peers
            .network
            .control(target, Control::ReadIndex as u32, payload, timeout);
        let response = match R::timeout(timeout, call).await {
            Ok(response) => response.map_err(ReadError::Unreachable)?,
            Err(_) => return Err(ReadError::Unreachable(NetworkError::Timeout(timeout))),
        };
        match frame::decode(&response) {
            Ok(frame::ReadIndexReply::Index(index)) => Ok(index),
            Ok(frame::ReadIndexReply::NotLeader(leader)) => Err(ReadError::NotLeader { leader }),
            Ok(frame::ReadIndexReply::NoQuorum) => Err(ReadError::NoQuorum(timeout)),
            Ok(frame::ReadIndexReply::QuorumLost(ms)) => {
                Err(ReadError::QuorumLost(Duration::from_millis(ms)))
            }
            Ok(frame::ReadIndexReply::Stalled) => Err(ReadError::Stalled),
            Err(error) => Err(ReadError::Unreachable(NetworkError::Refused(error.to_string()))),
        }
    }

    async fn local_read_index(&self, timeout: Duration) -> ReadResult {
        if let Some(index) = self.planted_read_index() {
            return Ok(index);
        }
        let deadline = R::Instant::now() + timeout;
        loop {
            if self.inner.is_stalled() {
                return Err(self.unreadable(Unavailable::Stalled));
            }
            let poll = R::timeout_at(deadline, self.poll_voters());
            match R::select2(poll, self.inner.until_unavailable()).await {
                Select2::First(Ok(Ok(Some(index)))) => return Ok(index),
                // Retry after a pause. Messages may have been lost, and if this leader has been replaced, it will soon
                // learn of its successor.
                Select2::First(Ok(Ok(None))) if R::Instant::now() < deadline => R::sleep(self.pause()).await,
                Select2::First(Ok(Err(error))) => return Err(error),
                Select2::First(_) => return Err(ReadError::NoQuorum(timeout)),
                Select2::Second(cause) => return Err(self.unreadable(cause)),
            }
        }
    }

    /// The error for a read that this replica can't confirm. It redirects the caller if another replica leads.
    fn unreadable(&self, cause: Unavailable) -> ReadError {
        let leader = self.inner.status.borrow().leader;
        match cause {
            _ if leader != Some(self.replica()) => ReadError::NotLeader { leader },
            Unavailable::QuorumLost(age) => ReadError::QuorumLost(age),
            Unavailable::Stalled => ReadError::Stalled,
        }
    }

    /// Handles a read-index request of another replica.
    pub(crate) async fn handle_read_index(&self, payload: Bytes) -> Result<Bytes, NetworkError> {
        let refused = |e: frame::FrameError| NetworkError::Refused(e.to_string());
        let (millis, requester): (u64, Option<LastVote>) = frame::decode(&payload).map_err(refused)?;
        if let Some(index) = requester.and_then(|requester| self.read_index_with(&[requester])) {
            return frame::encode(&frame::ReadIndexReply::Index(index)).map_err(refused);
        }
        let timeout = Duration::from_millis(millis.min(60_000));
        let confirm = |group: Self| async move { group.local_read_index(timeout).await };
        let response = match self.in_rounds(timeout, confirm).await {
            Ok(index) => frame::ReadIndexReply::Index(index),
            Err(ReadError::NotLeader { leader }) => frame::ReadIndexReply::NotLeader(leader),
            Err(ReadError::QuorumLost(age)) => frame::ReadIndexReply::QuorumLost(age.as_millis() as u64),
            Err(ReadError::Stalled) => frame::ReadIndexReply::Stalled,
            Err(ReadError::Stopped(reason)) => return Err(NetworkError::Refused(reason)),
            Err(_) => frame::ReadIndexReply::NoQuorum,
        };
        frame::encode(&response).map_err(refused)
    }
}
