//! What leaders do to keep their groups as the meta state wants them: membership, limits, the
//! preferred leader. Also the hand-over of leadership before a node stops.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::next_round;
use quorate_raft_log::{GroupStatus, ReplicaId, Role};
use quorate_replica::{Group, Shards};
use quorate_storage::{Limits, Shard, encode_limits_entry, encode_retentions_entry, encode_write_entry};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::meta::{Cluster, GroupInfo, META_GROUP};
use super::view::View;
use super::{CurrentView, Gate, MetaReplica, OtherGroups, Peers};

const ROUND: Duration = Duration::from_secs(1);
/// A round while a shard waits for its first limits.
const FIRST_ROUND: Duration = Duration::from_millis(50);
/// Longest step of a membership change; the next round goes on where it stopped.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Leadership goes to the preferred node only after it was reachable for so long, so that a node that
/// flaps does not take every group with it.
const MIN_REACHABLE_TIME: Duration = Duration::from_secs(5);
/// How far the time of a shard's log may fall behind while nobody writes to it.
const MAX_IDLE_MS: i64 = 10 * 60_000;

/// Keeps the groups that this node leads as they are wanted.
pub struct Reconciler {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    shards: Arc<Shards>,
    others: Arc<OtherGroups>,
    meta: MetaReplica,
}

impl Reconciler {
    /// Over all replicas of this node.
    pub fn new(
        view: Arc<CurrentView>,
        peers: Arc<Peers>,
        gate: Arc<Gate>,
        shards: Arc<Shards>,
        others: Arc<OtherGroups>,
        meta: MetaReplica,
    ) -> Reconciler {
        Reconciler {
            view,
            peers,
            gate,
            shards,
            others,
            meta,
        }
    }

    /// Every group with a replica here, the meta group first.
    pub fn groups(&self) -> Vec<Group> {
        let shards = self.shards.with_successors();
        std::iter::once(self.meta.group.clone())
            .chain(shards.iter().map(|r| r.group().clone()))
            .chain(self.others.open())
            .collect()
    }

    /// Runs until cancelled. All of it is repeatable: what fails is tried again in the next round.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        // Apart from each other, because a replica may take long to catch up.
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.keep_groups() => {}
            () = self.place_leaders() => {}
        }
    }

    async fn keep_groups(&self) {
        loop {
            next_round(self.pause()).await;
            let Some(view) = self.view.get() else { continue };
            let groups = self.groups();
            let kept = groups.iter().map(|group| self.keep(&view, group));
            futures_util::future::join_all(kept).await;
        }
    }

    /// A new shard takes no samples before it has limits.
    fn pause(&self) -> Duration {
        let shards = self.shards.all();
        let waits = shards.iter().any(|r| r.leads() && r.storage().limits().is_none());
        if waits || shards.is_empty() {
            FIRST_ROUND
        } else {
            ROUND
        }
    }

    async fn place_leaders(&self) {
        let mut steady_since = BTreeMap::new();
        loop {
            next_round(ROUND).await;
            let Some(view) = self.view.get() else { continue };
            for node in view.nodes.keys() {
                if self.peers.may_lead(*node) {
                    steady_since.entry(*node).or_insert_with(Instant::now);
                } else {
                    steady_since.remove(node);
                }
            }
            let steady = |node: u64| {
                steady_since
                    .get(&node)
                    .is_some_and(|at: &Instant| at.elapsed() >= MIN_REACHABLE_TIME)
            };
            if self.gate.check().is_err() {
                self.hand_over().await;
                continue;
            }
            // One transfer a round: a moved leader has to warm up, and clients have to notice.
            for group in self.groups() {
                if let Some(to) = self.better_leader(&view, &group, &steady)
                    && transfer(&group, to).await
                {
                    break;
                }
            }
        }
    }

    /// Brings a group that is led here to its wanted membership, and its limits into its log.
    async fn keep(&self, view: &View, group: &Group) {
        let status = group.status();
        if status.role != Role::Leader {
            return;
        }
        let Some(wanted) = view.groups.get(&group.group()) else {
            return;
        };
        if !is_as_wanted(&status, wanted) {
            let newest = self.meta.machine.state().cluster;
            if let Some(wanted) = newest.as_ref().and_then(|newest| wanted_members(newest, &status))
                && let Err(e) = membership(group, &status, wanted).await
            {
                tracing::warn!(group = group.group(), error = %e, "the membership is not as wanted yet");
            }
        }
        if group.group() != META_GROUP {
            self.keep_shard(group).await;
        }
    }

    /// The replica that should lead a group instead of the one here, which does.
    fn better_leader(&self, view: &View, group: &Group, steady: &impl Fn(u64) -> bool) -> Option<ReplicaId> {
        let status = group.status();
        if status.role != Role::Leader {
            return None;
        }
        let wanted = view.groups.get(&group.group())?;
        let preferred = wanted.preferred_leader;
        let elsewhere = preferred != self.peers.own() && steady(preferred);
        elsewhere.then(|| wanted.on(preferred)).flatten()
    }

    /// Writes the cluster's limits into the shard's log when they differ, and the time when it is behind: apply knows
    /// no others.
    async fn keep_shard(&self, group: &Group) {
        // The view of the round may be older than limits that a command has put into the log since.
        let Some(view) = self.view.get() else { return };
        let shard = group.group();
        let mut open = self.shards.with_successors().into_iter();
        let Some(replica) = open.find(|open| open.replica() == group.replica()) else {
            return;
        };
        let Ok(missing) = missing_limits(replica.storage(), &view, || self.gate.stamp()) else {
            return;
        };
        if missing.is_empty()
            && let Ok(now_ms) = self.gate.stamp()
            && is_behind(replica.storage(), now_ms)
            && let Err(e) = replica.group().propose(encode_write_entry(now_ms, &[])).await
        {
            tracing::debug!(shard, error = %e, "the time of the shard's log stays behind for now");
        }
        for entry in missing {
            if let Err(e) = replica.group().propose(entry).await {
                tracing::warn!(shard, error = %e, "the limits are not in the shard's log yet");
            }
        }
    }

    /// Of the voters whose nodes can lead, the one that has most of the log.
    fn any_other(&self, status: &GroupStatus) -> Option<ReplicaId> {
        let view = self.view.get()?;
        let able = |replica: &ReplicaId| {
            let node = view.node_of(status.group, *replica);
            node.is_some_and(|node| node != self.peers.own() && self.peers.may_lead(node))
        };
        let voters = status.voters.iter().flatten().copied().filter(able);
        voters.max_by_key(|r| status.matched.get(r).copied().flatten())
    }

    /// Hands every group that this node leads to another voter: because it stops, or may take no writes.
    /// Groups in parallel: the caller bounds the time.
    pub async fn hand_over(&self) {
        let all = self.groups();
        let transfers = all.iter().map(|group| async move {
            let status = group.status();
            if status.role == Role::Leader
                && let Some(to) = self.any_other(&status)
            {
                transfer(group, to).await;
            }
        });
        futures_util::future::join_all(transfers).await;
    }
}

/// Whether a group has the wanted replicas, and no others.
fn is_as_wanted(status: &GroupStatus, wanted: &GroupInfo) -> bool {
    let wanted: BTreeSet<ReplicaId> = wanted.replicas.iter().map(|r| r.replica).collect();
    let voters: BTreeSet<ReplicaId> = status.voters.iter().flatten().copied().collect();
    !status.is_joint() && voters == wanted && status.learners.is_empty()
}

/// What the meta state wants of a group. `None` if the group has a replica whose id was given out later: this node
/// has missed a change, and would undo it, with a replica that is erased by now.
fn wanted_members<'a>(cluster: &'a Cluster, status: &GroupStatus) -> Option<&'a GroupInfo> {
    let mut members = status.voters.iter().flatten().chain(&status.learners);
    let is_behind = members.any(|replica| *replica >= cluster.next_replica);
    cluster.groups.get(&status.group).filter(|_| !is_behind)
}

/// Brings Raft's membership to the wanted replicas: new ones learn first, then one joint change.
async fn membership(
    group: &Group,
    status: &GroupStatus,
    wanted: &GroupInfo,
) -> Result<(), quorate_raft_log::MembershipChangeError> {
    if group.finish_joint(CHANGE_TIMEOUT).await? {
        tracing::info!(
            group = group.group(),
            "finished a membership change that was half way"
        );
        return Ok(());
    }
    let target: BTreeSet<ReplicaId> = wanted.replicas.iter().map(|r| r.replica).collect();
    let voters: BTreeSet<ReplicaId> = status.voters.iter().flatten().copied().collect();
    if voters.is_empty() {
        return Ok(());
    }
    // Added for a node that came back empty once more before it had a vote.
    let stray: Vec<ReplicaId> = status
        .learners
        .iter()
        .copied()
        .filter(|r| !target.contains(r))
        .collect();
    if !stray.is_empty() {
        group.remove_learners(&stray, CHANGE_TIMEOUT).await?;
        tracing::info!(
            group = group.group(),
            ?stray,
            "removed replicas that are not wanted any more"
        );
    }
    if voters == target {
        return Ok(());
    }
    for replica in target.difference(&voters) {
        tracing::info!(group = group.group(), replica, "adding a replica");
        group.add_learner(*replica, CHANGE_TIMEOUT).await?;
    }
    let target: Vec<ReplicaId> = target.into_iter().collect();
    group.change_membership(&target, CHANGE_TIMEOUT).await?;
    tracing::info!(group = group.group(), ?target, "the membership is as wanted");
    Ok(())
}

/// Whether a shard needs an entry only to learn the time, by which its samples expire and its series become inactive.
fn is_behind(shard: &Shard, now_ms: i64) -> bool {
    if now_ms.saturating_sub(shard.now_ms()) < MAX_IDLE_MS {
        return false;
    }
    let stats = shard.stats();
    stats.series > 0 || stats.generations > 0 || stats.head_samples > 0
}

/// The entries that bring a shard's log to the limits and retentions of the cluster; none when it has them.
/// `stamp` is the time of the log, asked for when one is needed.
pub fn missing_limits<E>(
    shard: &Shard,
    view: &View,
    stamp: impl Fn() -> Result<i64, E>,
) -> Result<Vec<Bytes>, E> {
    let mut entries = Vec::new();
    let wanted = storage_limits(view);
    let is_newer = |limits: Limits| {
        view.tenants.is_before(limits.quota_epoch) || (limits.active_series && !wanted.active_series)
    };
    // An earlier leader knew more than this node does.
    if shard.limits().is_some_and(is_newer) {
        return Ok(entries);
    }
    if shard.limits() != Some(wanted) {
        // Apply takes an entry's time before its limits, and below `level::ACTIVE_SERIES` the retention cut never goes
        // back. So the first limits are dated back: else the default retention would rule out older samples for ever.
        let back_ms = match shard.limits() {
            None => wanted.retention_ms.saturating_sub(Limits::default().retention_ms),
            Some(_) => 0,
        };
        entries.push(encode_limits_entry(
            stamp()?.saturating_sub_unsigned(back_ms).max(0),
            &wanted,
        ));
    }
    if !shard.has_retentions(&view.retentions) {
        entries.push(encode_retentions_entry(stamp()?, &view.retentions));
    }
    Ok(entries)
}

/// What shards have to know of the limits.
fn storage_limits(view: &View) -> Limits {
    let limits = &view.limits;
    Limits {
        ooo_window_ms: limits.ooo_window_ms,
        retention_ms: limits.retention_ms,
        max_ahead_ms: limits.max_ahead_ms,
        max_series_per_shard: limits.max_series_per_shard,
        max_exemplars_per_shard: limits.max_exemplars_per_shard,
        max_metadata_per_shard: limits.max_metadata_per_shard,
        quota_epoch: view.quota_epoch(),
        active_series: view.level >= crate::level::ACTIVE_SERIES,
    }
}

async fn transfer(group: &Group, to: ReplicaId) -> bool {
    // A group whose disk hangs may not even take the wish.
    let transfer = tokio::time::timeout(2 * TRANSFER_TIMEOUT, group.transfer_leader(to, TRANSFER_TIMEOUT));
    let Ok(transferred) = transfer.await else {
        return false;
    };
    match transferred {
        Ok(()) => {
            tracing::info!(group = group.group(), to, "handed leadership over");
            true
        }
        Err(e) => {
            tracing::debug!(group = group.group(), to, error = %e, "leadership stays for now");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{FIRST_ALLOTTED_REPLICA, test_cluster};

    #[test]
    fn a_node_that_missed_a_change_does_not_undo_it() {
        let cluster = test_cluster();
        let status = |voters: &[ReplicaId], learners: &[ReplicaId]| GroupStatus {
            group: 1,
            replica: 1,
            role: Role::Leader,
            term: 1,
            leader: Some(1),
            last_log: None,
            committed: None,
            applied: None,
            snapshot: None,
            purged: None,
            voters: vec![voters.to_vec()],
            learners: learners.to_vec(),
            matched: BTreeMap::new(),
            fatal: None,
        };
        let wanted = &cluster.groups[&1];
        assert!(is_as_wanted(&status(&[1, 2, 3], &[]), wanted));
        for (voters, learners, is_known) in [
            (&[1, 2][..], &[][..], true),
            (&[1, 2, 3], &[4], true),
            (&[1, 2, FIRST_ALLOTTED_REPLICA], &[], false),
            (&[1, 2, 3], &[FIRST_ALLOTTED_REPLICA], false),
        ] {
            let status = status(voters, learners);
            assert!(!is_as_wanted(&status, wanted));
            let found = wanted_members(&cluster, &status);
            assert_eq!(found, is_known.then_some(wanted), "{status:?}");
        }
    }
}
