//! Tells openraft where a member's log ends, after that member has rejected entries.
//!
//! Without this hint, openraft finds the last common entry by a binary search, which takes a round trip for each
//! doubling of the log. Between regions that takes seconds, and it can hold up all commits. The rejection carries no
//! hint on the wire, because earlier releases couldn't decode one. So the member is asked for its last entry.

use openraft::AsyncRuntime;
use openraft::raft::{AppendError, AppendResult, ConflictHint};
use quorate_fault::mutant;

use super::frame::{self, Control, VoteCall, VoteReply};
use super::peers::Peers;
use crate::position::ReplicaId;
use crate::type_config::{TypeConfig, log_id};

/// Adds a hint to `response` if it reports a conflict, and if `member` responds to a request for its last entry.
pub(super) async fn with_hint<R: AsyncRuntime>(
    mut response: AppendResult<TypeConfig<R>>,
    peers: &Peers<R>,
    member: ReplicaId,
) -> AppendResult<TypeConfig<R>> {
    if let Err(AppendError::Conflict { hint, .. }) = &mut response
        && !mutant!("match_searched_over_network")
    {
        *hint = request_hint(peers, member).await;
    }
    response
}

/// Asks `member` for its last entry. The answer may be out of date, which is safe: openraft counts only the entries that
/// the member acknowledges afterwards.
async fn request_hint<R: AsyncRuntime>(
    peers: &Peers<R>,
    member: ReplicaId,
) -> Option<ConflictHint<TypeConfig<R>>> {
    let probe = frame::encode(&VoteCall::probe(peers.view.log.replica)).ok()?;
    let response = peers.call(member, Control::PreVote, probe).await.ok()?;
    let reply: VoteReply = frame::decode(&response).ok()?;
    Some(ConflictHint::new(Vec::from_iter(reply.last.map(log_id))))
}
