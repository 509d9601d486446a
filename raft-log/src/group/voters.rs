//! Asks voters for their last votes, if a read has no other confirmation of leadership.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::{AsyncRuntime, ServerState};

use super::read_quorum::Leadership;
use super::{Group, LastVote, ReadError};
use crate::net::frame::{self, VoteCall, VoteReply};
use crate::net::{Control, NetworkError};
use crate::position::ReplicaId;

impl<R: AsyncRuntime> Group<R> {
    /// Returns the read index of this leader as soon as enough voters have said that they follow it. Returns `None` if
    /// too few follow it or too few respond, and also if its term ends before it has committed an entry.
    pub(super) async fn poll_voters(&self) -> Result<Option<u64>, ReadError> {
        let lead = self.lead().await?;
        if !self.has_committed_in(lead.term).await {
            return Ok(None);
        }
        let voters: BTreeSet<ReplicaId> = lead.voters.iter().flatten().copied().collect();
        let others = voters.into_iter().filter(|voter| *voter != self.replica());
        let mut pending: FuturesUnordered<_> = others.map(|voter| self.request_last_vote(voter)).collect();
        let mut responses = Vec::new();
        loop {
            if let Some(index) = self.confirmed_read_index(&lead, &responses) {
                return Ok(Some(index));
            }
            match pending.next().await {
                Some(response) => responses.extend(response),
                None => return Ok(None),
            }
        }
    }

    /// This replica's leadership, read from openraft's core after this call began.
    async fn lead(&self) -> Result<Leadership, ReadError> {
        // `with_raft_state` isn't used, because it logs an error if the caller has stopped waiting for the result.
        let (reply, received) = tokio::sync::oneshot::channel();
        let sent = self.inner.raft.external_request(|state| {
            let membership = state.membership_state.effective().membership();
            let term = state.vote_ref().leader_id.term;
            let leads = state.server_state == ServerState::Leader;
            let _ = reply.send(leads.then(|| Leadership::new(term, membership)));
        });
        sent.await
            .map_err(|fatal| ReadError::Stopped(fatal.to_string()))?;
        let lead = received
            .await
            .map_err(|_| ReadError::Stopped("shut down".into()))?;
        lead.ok_or_else(|| {
            let leader = self.inner.raft.metrics().borrow_watched().current_leader;
            ReadError::NotLeader {
                leader: leader.filter(|leader| *leader != self.replica()),
            }
        })
    }

    /// Waits until this leader has committed an entry of its term, which it proposes when it is elected. Returns false
    /// if another term begins first, or if the group stops.
    async fn has_committed_in(&self, term: u64) -> bool {
        let mut metrics = self.inner.raft.metrics();
        loop {
            if self.committed_in(term).is_some() {
                return true;
            }
            let newest = metrics.borrow_watched().current_term;
            if newest > term || metrics.changed().await.is_err() {
                return false;
            }
        }
    }

    pub(super) async fn request_last_vote(&self, voter: ReplicaId) -> Option<LastVote> {
        match self
            .inner
            .peers
            .call(voter, Control::LastVote, Bytes::new())
            .await
        {
            Ok(response) => frame::decode(&response).ok()?,
            Err(NetworkError::Refused(_)) => self.poll_older_voter(voter).await,
            Err(_) => None,
        }
    }

    /// Gets the last vote of a voter whose release lacks `Control::LastVote`. It sends a pre-vote request, because the
    /// reply contains that vote.
    async fn poll_older_voter(&self, voter: ReplicaId) -> Option<LastVote> {
        let payload = frame::encode(&VoteCall::probe(self.replica())).ok()?;
        let response = self
            .inner
            .peers
            .call(voter, Control::PreVote, payload)
            .await
            .ok()?;
        let VoteReply { vote, .. } = frame::decode(&response).ok()?;
        Some(LastVote {
            replica: voter,
            term: vote.term,
            leader: vote.voted_for,
        })
    }

    /// Handles a leader's request for this replica's last vote.
    pub(crate) fn handle_last_vote(&self) -> Result<Bytes, NetworkError> {
        frame::encode(&self.last_vote()).map_err(|error| NetworkError::Refused(error.to_string()))
    }
}
