//! Schedules a group's heartbeats and ticks.
//!
//! openraft wakes every group some sixty times a second to see whether a heartbeat or an election is due, and mostly
//! neither is. With nine groups, that is half the work of an idle node. So ticks are off while they can have no effect:
//! on a leader, which is told when to send heartbeats, all leaders of a node at the same moment; and on a follower that
//! has just heard from its leader.
//!
//! A leader whose heartbeats are answered skips some of them. Followers wait for its lease and then for their election
//! timeout, however often they hear from it, so a failover takes no longer for that.

use std::sync::Arc;
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};

use super::GroupInner;
use crate::runtime::next_beat;

/// Runs a group's timers until it is closed. Leaders that share `node_start` send their heartbeats at the same time.
pub(super) fn keep<R: AsyncRuntime>(inner: &Arc<GroupInner<R>>, node_start: R::Instant) {
    let weak = Arc::downgrade(inner);
    let (contact, missed) = (inner.contact.clone(), inner.peers.missed.clone());
    drop(R::spawn(async move {
        while let Some(inner) = weak.upgrade() {
            let Some(next) = inner.beat(node_start).await else {
                return;
            };
            let interval = Duration::from_millis(inner.config.heartbeat_interval_ms);
            drop(inner);
            let after_a_miss = async {
                missed.notified().await;
                R::sleep_until(next_beat(node_start, R::Instant::now(), interval)).await;
            };
            R::select3(R::sleep_until(next), contact.role_changed(), after_a_miss).await;
        }
    }));
}

impl<R: AsyncRuntime> GroupInner<R> {
    /// Sends heartbeats if this replica leads, and turns ticks on or off. Returns when to call it next; `None` once the
    /// group has stopped.
    async fn beat(&self, node_start: R::Instant) -> Option<R::Instant> {
        let interval = Duration::from_millis(self.config.heartbeat_interval_ms);
        let (now, rest) = (R::Instant::now(), self.config.heartbeat_rest());
        if self.contact.leads() {
            self.raft.runtime_config().tick(false);
            self.raft.trigger().heartbeat().await.ok()?;
            return Some(next_beat(node_start, now, rest));
        }
        // Ticks must be on by the time the first election could be due.
        let quiet = self.config.first_election().saturating_sub(interval);
        let left = self.contact.heard_within(quiet);
        self.raft.runtime_config().tick(left.is_none());
        let due = now + left.unwrap_or(interval);
        // The node wakes up for its leaders' heartbeats anyway.
        let beat = next_beat(node_start, now.max(due - rest), rest);
        Some(due.min(beat))
    }
}
