//! Finds out whether a replica has left its group for good.
//!
//! A removed replica may never learn of its removal: once the leader has written the entry that removes the replica, it
//! sends that replica nothing more. But the replica may still be needed. Until the new membership is committed, the
//! group may need the replica's vote, or an entry that only this replica has. So the replica asks the group's current
//! leader.
//!
//! The leader first confirms that a majority still follows it, and then responds from its newest membership. If that
//! membership is committed and no change is under way, every later leader has the same membership or a later one. A
//! replica id is never added twice, so a replica that has left never comes back.

use std::time::Duration;

use bytes::Bytes;
use openraft::{AsyncRuntime, ServerState};
use quorate_fault::mutant;

use super::Group;
use crate::net::{NetworkError, frame};
use crate::position::ReplicaId;

/// The request: the sender's timeout in milliseconds, and the replica in question.
pub(crate) type LeftRequest = (u64, ReplicaId);

impl<R: AsyncRuntime> Group<R> {
    /// Handles a request that asks whether a replica has left this group. The response is `false` if the replica hasn't
    /// left, and also if this replica can't tell.
    pub(crate) async fn handle_left(&self, payload: Bytes) -> Result<Bytes, NetworkError> {
        let refused = |error: frame::FrameError| NetworkError::Refused(error.to_string());
        let (millis, replica): LeftRequest = frame::decode(&payload).map_err(refused)?;
        let timeout = Duration::from_millis(millis.min(60_000));
        let left = self.leads_within(timeout).await && self.has_committed_without(replica).await;
        frame::encode(&left).map_err(refused)
    }

    /// Whether this replica leads its group, as confirmed by a majority after this call.
    async fn leads_within(&self, timeout: Duration) -> bool {
        // Check the local status first. Most replicas that are asked are followers, and they can then respond at once,
        // without waiting for a read index.
        self.status().leader == Some(self.replica()) && self.read_index(timeout).await.is_ok()
    }

    /// Whether this leader's newest membership is committed, is not a joint configuration, and excludes `replica`.
    async fn has_committed_without(&self, replica: ReplicaId) -> bool {
        let looked = self.inner.raft.with_raft_state(move |state| {
            let members = &state.membership_state;
            let newest = members.effective();
            let settled =
                members.committed().log_id() == newest.log_id() && newest.get_joint_config().len() == 1;
            state.server_state == ServerState::Leader
                && (settled || mutant!("left_before_commit"))
                && newest.get_node(&replica).is_none()
        });
        looked.await.unwrap_or(false)
    }
}
