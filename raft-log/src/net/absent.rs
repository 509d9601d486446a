//! Members whose nodes are down, while their group has a majority without them.
//!
//! Normally each group would keep sending such a member heartbeats and missing entries. A single node heartbeat can
//! detect for all groups that the node is back, so the groups wait for that instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use openraft::AsyncRuntime;
use parking_lot::Mutex;
use quorate_fault::mutant;
use tokio::sync::Notify;

use crate::position::ReplicaId;

/// How often replication to an absent member is tried anyway. Replication may work even if the responses to node
/// heartbeats arrive too late to count.
const RETRY_ABSENT: Duration = Duration::from_secs(15);

/// The absent members of a group that this node leads.
#[derive(Default)]
pub(crate) struct AbsentMembers {
    members: Mutex<Vec<ReplicaId>>,
    changed: Notify,
}

impl AbsentMembers {
    pub(crate) fn set(&self, members: Vec<ReplicaId>) {
        let mut known = self.members.lock();
        if *known != members {
            *known = members;
            if !mutant!("absent_member_not_woken") {
                self.changed.notify_waiters();
            }
        }
    }

    pub(super) fn contains(&self, member: ReplicaId) -> bool {
        self.members.lock().contains(&member)
    }

    /// Waits until `member` is no longer absent, or until it is time to try it anyway.
    pub(super) async fn wait_for<R: AsyncRuntime>(&self, member: ReplicaId) {
        let is_back = async {
            loop {
                let changed = self.changed.notified();
                if !self.contains(member) {
                    return;
                }
                changed.await;
            }
        };
        let _ = R::timeout(RETRY_ABSENT, is_back).await;
    }
}

/// Whether the last attempt to replicate to a member has had no response.
#[derive(Clone, Default)]
pub(super) struct Attempts(Arc<AtomicBool>);

impl Attempts {
    /// Begins an attempt. Returns whether the last one has failed.
    pub(super) fn begin(&self) -> bool {
        self.0.swap(true, Relaxed)
    }

    /// Clears the record of a failed attempt, so that the next attempt begins without waiting.
    pub(super) fn reset(&self) {
        self.0.store(false, Relaxed);
    }
}
