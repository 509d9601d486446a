//! What leaders do to keep their groups as the meta state wants them: membership, the entries that their kind needs, the
//! preferred leader. Also the hand-over of leadership before a node stops.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{GroupStatus, ReplicaId, Role};
use quorate_replica::Group;
use quorate_runtime::next_round;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::groups::replica::Replica;
use crate::groups::replicas::Replicas;
use crate::health::Gate;
use crate::meta::{Cluster, GroupInfo, META_GROUP};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::{CurrentView, View};

const ROUND: Duration = Duration::from_secs(1);
/// A round while a new group waits to be initialized.
const FIRST_ROUND: Duration = Duration::from_millis(50);
/// Longest step of a membership change; the next round goes on where it stopped.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// Leadership goes to the preferred node only after it was reachable for so long, so that a node that
/// flaps does not take every group with it.
const MIN_REACHABLE_TIME: Duration = Duration::from_secs(5);

/// Keeps the groups that this node leads as they are wanted.
pub struct Reconciler {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    replicas: Arc<Replicas>,
    meta: MetaReplica,
}

impl Reconciler {
    /// A reconciler for all replicas of this node.
    pub fn new(
        view: Arc<CurrentView>,
        peers: Arc<Peers>,
        gate: Arc<Gate>,
        replicas: Arc<Replicas>,
        meta: MetaReplica,
    ) -> Reconciler {
        Reconciler {
            view,
            peers,
            gate,
            replicas,
            meta,
        }
    }

    /// Every group with a replica here, the meta group first.
    fn groups(&self) -> Vec<Group> {
        let open = self.replicas.with_successors();
        open.iter().map(|replica| replica.group().clone()).collect()
    }

    /// Runs until cancelled. All of it is repeatable: what fails is tried again in the next round.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        // The two loops are separate, because a replica may take long to catch up.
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
            let open = self.replicas.with_successors();
            let kept = open.iter().map(|replica| self.keep(&view, replica));
            futures_util::future::join_all(kept).await;
        }
    }

    /// Rounds are short while a new group can't take writes yet, and until the placement's first replica is open.
    fn pause(&self) -> Duration {
        let open = self.replicas.all();
        let waits = open.iter().any(|r| r.leads() && !r.is_initialized());
        if waits || open.iter().all(|r| r.id() == META_GROUP) {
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

    /// Brings a group that is led here to its wanted membership, and lets its kind propose what it needs.
    async fn keep(&self, view: &View, replica: &Replica) {
        let group = replica.group();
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
        replica.reconcile().await;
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

    /// The voter with the longest log among those whose nodes can lead.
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
    // These were added for a node that came back empty once more before they had a vote.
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

async fn transfer(group: &Group, to: ReplicaId) -> bool {
    // A group whose disk hangs may not even accept the request.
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
