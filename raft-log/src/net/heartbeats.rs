//! Sends openraft's own heartbeats to one member.
//!
//! openraft sends a member no heartbeat while the previous one is in flight. That is a problem for two reasons: the
//! round trip to another region is longer than the heartbeat interval, and one lost heartbeat would hold up all others
//! for a whole lease. So a call returns to openraft within the interval, and a separate task keeps waiting for the
//! response. A response that comes within the lease is recorded in
//! [`Confirmations`](crate::confirmations::Confirmations), and openraft gets it as the response to its next heartbeat.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::alias::LogIdOf;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use quorate_fault::mutant;

use super::frame::{self, Control};
use super::peers::{Peers, unreachable};
use super::{NetworkError, Target};
use crate::confirmations::Source;
use crate::type_config::{TypeConfig, position};

type C<R> = TypeConfig<R>;
type Response<R> = Result<AppendResult<C<R>>, RPCError<C<R>>>;

/// A rejection that arrived after the call had returned to openraft, together with the entry that the rejected
/// heartbeat expected the member to have.
type Rejection<R> = (AppendError<C<R>>, Option<LogIdOf<C<R>>>);

/// The heartbeats to one member.
pub(super) struct Heartbeats<R: AsyncRuntime> {
    peers: Arc<Peers<R>>,
    target: Target,
    rejection: Mutex<Option<Rejection<R>>>,
}

impl<R: AsyncRuntime> Heartbeats<R> {
    pub(super) fn new(peers: Arc<Peers<R>>, target: Target) -> Arc<Self> {
        Arc::new(Self {
            peers,
            target,
            rejection: Mutex::default(),
        })
    }

    /// Sends a heartbeat, and returns within `timeout`. Nothing is sent in three cases:
    ///
    /// - A late rejection of an earlier heartbeat still applies. That rejection is returned.
    /// - The member is absent. An error is returned.
    /// - The member has confirmed a node heartbeat within the lease. The heartbeat counts as accepted.
    pub(super) async fn send(
        self: Arc<Self>,
        request: AppendEntriesRequest<C<R>>,
        timeout: Duration,
    ) -> Response<R> {
        let peers = &self.peers;
        let member = self.target.replica;
        let term = request.vote.leader_id.term;
        let expected = request.prev_log_id;
        if let Some((rejection, about)) = self.rejection.lock().take()
            && (about == expected || matches!(rejection, AppendError::HigherVote(_)))
        {
            return Ok(Err(rejection));
        }
        if peers.absent.contains(member) {
            return Err(unreachable("its node is down"));
        }
        if peers
            .confirmations
            .response_counts(term, member, Source::NodeHeartbeat)
        {
            return Ok(Ok(expected));
        }
        peers
            .sent_committed
            .note(request.leader_commit.as_ref().map(position));
        let payload = frame::encode_append(request).map_err(unreachable)?;
        let sent = R::Instant::now();
        let lease = peers.config.election_timeout_max();
        let mut call = peers
            .network
            .control(self.target, Control::Heartbeat as u32, payload, lease);
        // The wait has to end before openraft's next heartbeat is due.
        let timeout = timeout * 9 / 10;
        let is_usually_late = peers
            .confirmations
            .response_counts(term, member, Source::LateHeartbeat);
        if !is_usually_late && let Ok(response) = R::timeout(timeout, &mut call).await {
            return self
                .receive(response, term, sent, timeout)
                .inspect_err(|_| peers.note_missed());
        }
        peers.note_missed();
        let this = self.clone();
        drop(R::spawn(async move {
            if let Ok(response) = R::timeout_at(sent + lease, call).await
                && !mutant!("late_heartbeat_ignored")
                && let Ok(Err(rejection)) = this.receive(response, term, sent, timeout)
            {
                *this.rejection.lock() = Some((rejection, expected));
            }
        }));
        is_usually_late
            .then_some(Ok(expected))
            .ok_or_else(|| unreachable(NetworkError::Timeout(timeout)))
    }

    fn receive(
        &self,
        response: Result<Bytes, NetworkError>,
        term: u64,
        sent: R::Instant,
        timeout: Duration,
    ) -> Response<R> {
        let result = frame::decode_append_reply(&response.map_err(unreachable)?).map_err(unreachable)?;
        if result.is_ok() {
            let source = if sent.elapsed() < timeout {
                Source::Heartbeat
            } else {
                Source::LateHeartbeat
            };
            self.peers.note_accepted(term, self.target.replica, sent, source);
        }
        Ok(result)
    }
}
