//! Finds in two round trips up to where a member's log matches that of a new leader.
//!
//! openraft finds that by a binary search, which takes a round trip for each doubling of the log. Between regions that
//! takes seconds, and nothing is committed meanwhile. So the member is asked for its last entry. If the leader
//! has that too, and the member confirms it as it does any AppendEntries, the steps are answered here as the member
//! would answer them. Otherwise the search goes over the network.

use std::sync::atomic::Ordering::Relaxed;

use openraft::AsyncRuntime;
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use quorate_fault::mutant;

use super::frame::{self, Control, VoteCall, VoteReply};
use super::peers::Peers;
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{TypeConfig, Vote, log_id, position};

type Request<R> = AppendEntriesRequest<TypeConfig<R>>;

/// What one leader knows of the log of one member, before it has sent it anything.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Matching {
    /// The member hasn't responded yet.
    #[default]
    Unknown,
    /// The member's log ends with this entry of the leader's log. That holds only while the number of snapshots that
    /// the group has sent equals the second field.
    EndsAt(LogPosition, u64),
    /// Something was sent, so only the member knows where its log ends.
    Sent,
}

impl Matching {
    /// Returns the response to the first request of a stream, if it is known without sending the request. Otherwise
    /// removes the entries that the member has from the request.
    pub(super) async fn respond<R: AsyncRuntime>(
        &mut self,
        peers: &Peers<R>,
        member: ReplicaId,
        request: &mut Request<R>,
    ) -> Option<StreamAppendResult<TypeConfig<R>>> {
        let (last, snapshots) = (
            request.entries.last()?.log_id,
            peers.flags.snapshots_sent.load(Relaxed),
        );
        let reaches_end = Some(position(&last)) >= peers.view.bounds().1;
        if matches!(self, Matching::Unknown) && !reaches_end && !mutant!("match_searched_over_network") {
            *self = Matching::EndsAt(confirmed_end(peers, member, request.vote).await?, snapshots);
        }
        self.step(request, snapshots)
    }

    fn step<R: AsyncRuntime>(
        &mut self,
        request: &mut Request<R>,
        snapshots: u64,
    ) -> Option<StreamAppendResult<TypeConfig<R>>> {
        let end = match *self {
            Matching::EndsAt(end, known) if known == snapshots => log_id(end),
            _ => return None,
        };
        let last = request.entries.last()?.log_id;
        if let Some(prev) = request.prev_log_id.filter(|prev| prev.index > end.index) {
            return Some(Err(StreamAppendError::Conflict(prev)));
        }
        if last.index <= end.index {
            return Some(Ok(Some(last)));
        }
        // Another leader may have overwritten this log after the request was made and before it was compared with the
        // member's log.
        if request.entries.iter().any(|entry| entry.log_id == end) || mutant!("foreign_tail_matches") {
            request.entries.retain(|entry| entry.log_id.index > end.index);
            request.prev_log_id = Some(end);
        }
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
    let probe = frame::encode(&VoteCall::probe(peers.view.log.replica)).ok()?;
    let response = peers.call(member, Control::PreVote, probe).await.ok()?;
    let end = frame::decode::<VoteReply>(&response).ok()?.last?;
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
    let result = frame::decode_append_reply::<R>(&response).ok()?;
    result.is_ok().then_some(end)
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::TokioRuntime;
    use crate::log::StoredVote;
    use crate::type_config::Entry;

    /// Runs a step of the search with the entries 10 to 12 of term 2, for a member whose log ends at `end`. Returns
    /// whether it is answered with a match, and the indexes that are left to send.
    fn step(end: LogPosition, snapshots: u64) -> (Option<bool>, Vec<u64>) {
        let at = |index| log_id(LogPosition::new(2, index));
        let mut request = Request::<TokioRuntime> {
            vote: frame::from_stored(StoredVote {
                term: 2,
                voted_for: 1,
                committed: true,
            }),
            prev_log_id: Some(at(9)),
            leader_commit: None,
            entries: (10..=12).map(|index| Entry::new_blank(at(index))).collect(),
        };
        let response = Matching::EndsAt(end, 0).step::<TokioRuntime>(&mut request, snapshots);
        let left: Vec<u64> = request.entries.iter().map(|entry| entry.log_id.index).collect();
        assert_eq!(request.prev_log_id, Some(at(left[0] - 1)));
        (response.map(|result| result.is_ok()), left)
    }

    #[test]
    fn a_step_is_answered_unless_the_member_needs_some_of_its_entries() {
        let steps = [8, 9, 11, 12].map(|index| step(LogPosition::new(2, index), 0));
        assert_eq!(
            steps.each_ref().map(|step| step.0),
            [Some(false), None, None, Some(true)]
        );
        assert_eq!((&steps[1].1[..], &steps[2].1[..]), (&[10, 11, 12][..], &[12][..]));
    }

    #[test]
    fn a_request_is_sent_whole_after_a_snapshot_or_if_it_is_from_another_log() {
        assert_eq!(step(LogPosition::new(2, 8), 1), (None, vec![10, 11, 12]));
        assert_eq!(step(LogPosition::new(1, 10), 0), (None, vec![10, 11, 12]));
    }
}
