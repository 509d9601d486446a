//! Finds in two round trips up to where a member's log matches that of a new leader.
//!
//! openraft finds that by a binary search, in which each step carries a full batch of entries. Between regions that
//! takes many seconds, and nothing is committed meanwhile. So the member is asked for its last entry. If the leader
//! has that too, and the member confirms it as it does any AppendEntries, the steps are answered here as the member
//! would answer them. Otherwise the search goes over the network.

use openraft::AsyncRuntime;
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use quorate_fault::mutant;

use super::frame::{self, Control, VoteAnswer, VoteAsk};
use super::peers::Peers;
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{TypeConfig, Vote, log_id, position};

type Request<R> = AppendEntriesRequest<TypeConfig<R>>;

/// A request with no more entries than this is sent as it is, if it reaches the end of the log.
const FEW_ENTRIES: usize = 16;

/// What one leader knows of the log of one member, before it has sent it anything.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Matching {
    /// The member hasn't responded yet.
    #[default]
    Unknown,
    /// The member's log ends with this entry of the leader's log.
    EndsAt(LogPosition),
    /// Something was sent, so only the member knows where its log ends.
    Sent,
}

impl Matching {
    /// The response to the first request of a stream, if it is known without sending that. Otherwise the request loses the
    /// entries that the member has.
    pub(super) async fn respond<R: AsyncRuntime>(
        &mut self,
        peers: &Peers<R>,
        member: ReplicaId,
        request: &mut Request<R>,
    ) -> Option<StreamAppendResult<TypeConfig<R>>> {
        let last = request.entries.last()?.log_id;
        let is_small = request.entries.len() <= FEW_ENTRIES && Some(position(&last)) >= peers.view.bounds().1;
        if matches!(self, Matching::Unknown) && !is_small && !mutant!("match_searched_over_network") {
            *self = Matching::EndsAt(confirmed_end(peers, member, request.vote).await?);
        }
        let Matching::EndsAt(end) = *self else {
            return None;
        };
        if let Some(prev) = request.prev_log_id.filter(|prev| prev.index > end.index) {
            return Some(Err(StreamAppendError::Conflict(prev)));
        }
        if last.index <= end.index {
            return Some(Ok(Some(last)));
        }
        request.entries.retain(|entry| entry.log_id.index > end.index);
        request.prev_log_id = Some(log_id(end));
        *self = Matching::Sent;
        None
    }
}

/// The member's last entry, if that is in this leader's log, and durable on the member under this leader's vote.
async fn confirmed_end<R: AsyncRuntime>(
    peers: &Peers<R>,
    member: ReplicaId,
    vote: Vote,
) -> Option<LogPosition> {
    let inquiry = frame::encode(&VoteAsk::inquiry(peers.view.log.replica)).ok()?;
    let response = peers.call(member, Control::PreVote, inquiry).await.ok()?;
    let end = frame::decode::<VoteAnswer>(&response).ok()?.last?;
    let own = peers
        .view
        .read(end.index..end.index.saturating_add(1), 0)
        .await
        .ok()?;
    if own.first()?.position != end && !mutant!("foreign_tail_matches") {
        return None;
    }
    let heartbeat = frame::encode_append::<R>(Request::<R> {
        vote,
        prev_log_id: Some(log_id(end)),
        leader_commit: None,
        entries: Vec::new(),
    });
    let response = peers
        .call(member, Control::Heartbeat, heartbeat.ok()?)
        .await
        .ok()?;
    let result = frame::decode_append_answer::<R>(&response).ok()?;
    result.is_ok().then_some(end)
}
