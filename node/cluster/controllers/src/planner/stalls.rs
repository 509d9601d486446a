//! Detects copies of replicas that make no progress. A copy may take any time, as long as it advances.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate_cluster::meta::{Cluster, GroupInfo};
use quorate_proto::internal::Stall;
use quorate_raft_log::{GroupId, ReplicaId};

use super::survey::Survey;

/// The time without progress after which the status shows a copy as stalled.
const SHOW_AFTER: Duration = Duration::from_secs(30);
/// A move is cancelled after this time without progress. The time allows for installing a large snapshot, which shows
/// no progress for a while.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// After a move is cancelled as stalled, the group isn't copied to the same node for this long. That is enough time to
/// try two other nodes.
const AVOID_FOR: Duration = Duration::from_secs(10 * 60);
/// The maximum number of times that a snapshot transfer may restart without getting further than before. A transfer
/// restarts when the leader changes. If it restarts more often than this, it is failing at the same point each time.
const MAX_RESTARTS: u32 = 3;

/// Whether the planner has given up on a copy.
pub(super) fn is_given_up(stall: &Stall) -> bool {
    Duration::from_millis(stall.idle_ms) >= STALL_TIMEOUT
}

/// The progress of copies as the leader of the meta group has observed it. A new leader starts with no observations.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    snapshots: BTreeMap<ReplicaId, Received>,
    /// The moves that are copying or were given up recently, keyed by their ids.
    moves: BTreeMap<u64, Watched>,
}

/// The progress of the snapshot transfers to one replica.
#[derive(Debug, Default)]
struct Received {
    /// The byte count that a transfer must exceed to make progress. It is the highest count of the current attempt, so
    /// a restart lowers it. After `MAX_RESTARTS` restarts without a new `record_bytes`, further restarts no longer
    /// lower it. `record_bytes` is the highest count that any attempt has reached.
    max_bytes: u64,
    record_bytes: u64,
    /// The number of restarts since `record_bytes` last grew.
    restarts: u32,
}

impl Received {
    /// Records how many bytes the replica has received now, and returns whether that is progress.
    fn advances_to(&mut self, bytes: u64) -> bool {
        if bytes > self.record_bytes {
            self.record_bytes = bytes;
            self.restarts = 0;
        }
        let advances = bytes > self.max_bytes;
        let restarts = bytes < self.max_bytes && self.restarts < MAX_RESTARTS;
        self.restarts += u32::from(restarts);
        if advances || restarts {
            self.max_bytes = bytes;
        }
        advances
    }
}

#[derive(Debug)]
struct Watched {
    stall: Stall,
    progressed: Instant,
    /// The lowest lag that the slowest joining replica has had since a snapshot transfer last advanced, in entries.
    min_lag: u64,
}

impl Stalls {
    /// Compares a survey with the earlier ones.
    pub(super) fn observe(&mut self, cluster: &Cluster, survey: &Survey, now: Instant) {
        let receiving = self.receiving_nodes(cluster, survey);
        let mut earlier = std::mem::take(&mut self.moves);
        for (&group, info) in &cluster.groups {
            let Some(moving) = info.moving.as_ref().filter(|_| !info.joining().is_empty()) else {
                continue;
            };
            let mut watched = earlier
                .remove(&moving.id)
                .unwrap_or_else(|| Watched::new(group, moving.id, now));
            watched.observe(info, survey, &receiving, now);
            self.moves.insert(moving.id, watched);
        }
        earlier.retain(|_, ended| {
            is_given_up(&ended.stall) && now < ended.progressed + STALL_TIMEOUT + AVOID_FOR
        });
        self.moves.append(&mut earlier);
    }

    /// Returns the nodes on which a snapshot transfer has advanced since the last survey.
    fn receiving_nodes(&mut self, cluster: &Cluster, survey: &Survey) -> BTreeSet<u64> {
        let mut earlier = std::mem::take(&mut self.snapshots);
        let mut nodes = BTreeSet::new();
        for (held, _) in cluster.groups.values().flat_map(GroupInfo::members) {
            let mut received = earlier.remove(&held.replica).unwrap_or_default();
            if survey.is_up(held.node) && received.advances_to(survey.usage(held).received_bytes) {
                nodes.insert(held.node);
            }
            self.snapshots.insert(held.replica, received);
        }
        nodes
    }

    /// Returns the copies that make no progress, and those that were given up recently.
    pub(super) fn report(&self) -> Vec<Stall> {
        let stalls = self.moves.values().map(|watched| &watched.stall);
        let shown = stalls.filter(|stall| Duration::from_millis(stall.idle_ms) >= SHOW_AFTER);
        shown.cloned().collect()
    }
}

impl Watched {
    fn new(group: GroupId, move_id: u64, now: Instant) -> Watched {
        Watched {
            stall: Stall {
                group,
                move_id,
                ..Stall::default()
            },
            progressed: now,
            min_lag: u64::MAX,
        }
    }

    fn observe(&mut self, info: &GroupInfo, survey: &Survey, receiving: &BTreeSet<u64>, now: Instant) {
        let newest = survey.highest(info, |usage| usage.applied_index);
        let targets = info.joining().iter().copied();
        let Some(slowest) = targets.min_by_key(|&target| survey.usage(target).applied_index) else {
            return;
        };
        // Progress is a shrinking lag and not just a growing applied index, because a target that applies entries more
        // slowly than they arrive never catches up. If no voter reports, the lag is unknown, and is set to the maximum
        // so that it doesn't count as progress.
        let lag = match newest {
            0 => u64::MAX,
            _ => newest.saturating_sub(survey.usage(slowest).applied_index),
        };
        // Any progress on the target node counts. A node receives only a few snapshots at once, so this copy may be
        // waiting behind another group's snapshot.
        let is_receiving = info
            .joining()
            .iter()
            .any(|target| receiving.contains(&target.node));
        if is_receiving || lag < self.min_lag {
            self.progressed = now;
            self.min_lag = lag;
        }
        self.stall.node = slowest.node;
        self.stall.idle_ms = u64::try_from((now - self.progressed).as_millis()).unwrap_or(u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_always_fails_at_one_offset_stops_counting_as_progress() {
        let mut received = Received::default();
        let mut attempt = |bytes| {
            assert!(!received.advances_to(0), "a restart is no progress");
            received.advances_to(bytes)
        };
        assert!((0..=MAX_RESTARTS).all(|_| attempt(100)));
        assert!(!attempt(100));
        assert!(
            attempt(101) && attempt(50),
            "getting further allows more restarts"
        );
    }
}
