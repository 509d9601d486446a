//! Gives the groups that this node leads to better leaders: to the preferred one, to one with better links, and to any
//! other when this node can't lead.

use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_cluster::connectivity::{Candidates, Drawback, Handover, LeaderChoice};
use quorate_cluster::groups::{Replica, Replicas};
use quorate_cluster::meta::{GroupInfo, NodeState};
use quorate_cluster::{CurrentView, Peers, View};
use quorate_raft_log::{GroupStatus, ReplicaId, Role, TransferError};

/// Moves the leadership of this node's groups.
pub(super) struct Handovers {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    replicas: Arc<Replicas>,
    choice: Mutex<LeaderChoice>,
}

impl Handovers {
    pub(super) fn new(view: Arc<CurrentView>, peers: Arc<Peers>, replicas: Arc<Replicas>) -> Handovers {
        Handovers {
            view,
            peers,
            replicas,
            choice: Mutex::default(),
        }
    }

    /// Compares this node with the others. It has to be called every second or so.
    pub(super) fn rate(&self, view: &View) {
        let nodes: Vec<u64> = view.nodes.keys().copied().collect();
        self.peers.update_leader_choice(&mut self.choice.lock(), &nodes);
    }

    /// Gives away all groups for which this node is a bad leader, or else one that has a better one.
    pub(super) async fn improve(&self, view: &View) {
        let (mut urgent, mut others) = (Vec::new(), Vec::new());
        for replica in self.replicas.leading() {
            let Some(info) = view.groups.get(&replica.id()) else {
                continue;
            };
            // A leader is the source of snapshots, so a damaged one hands over even during a move.
            let is_damaged = |voter| view.members.scrubs.is_damaged(replica.id(), voter);
            if is_damaged(replica.replica()) {
                let keeps_it = |other| {
                    info.node_of(other)
                        .is_some_and(|node| !self.choice.lock().would_give_back(node))
                };
                let other = self.best_among(&replica.group().status(), |_| true);
                others.extend(
                    other
                        .filter(|other| !is_damaged(*other) && keeps_it(*other))
                        .map(|to| (replica, to)),
                );
                continue;
            }
            match self.choose(view, &replica, info) {
                Some(Handover::GiveWay(node, drawback)) => {
                    urgent.extend(info.on(node).map(|to| (replica, to, drawback)))
                }
                Some(Handover::Preferred(node)) => others.extend(info.on(node).map(|to| (replica, to))),
                None => {}
            }
        }
        if let Some((_, _, drawback)) = urgent.first() {
            tracing::warn!(
                groups = urgent.len(),
                "this node gives its leadership to another, because {drawback}"
            );
            join_all(
                urgent
                    .iter()
                    .map(|(replica, to, drawback)| self.give_way(replica, *to, *drawback)),
            )
            .await;
            return;
        }
        // One transfer a tick: a moved leader has to warm up, and clients have to notice.
        for (replica, to) in others {
            if transfer(&replica, to).await.is_ok() {
                return;
            }
        }
    }

    fn choose(&self, view: &View, replica: &Replica, info: &GroupInfo) -> Option<Handover> {
        let choice = self.choice.lock();
        if info.preferred_leader == self.peers.own() && !choice.is_outdone() {
            return None;
        }
        let voters: Vec<u64> = info.replicas.iter().map(|voter| voter.node).collect();
        // A new leader would send the snapshot of a move again from its beginning.
        let is_barred = |node: &u64| info.moving.is_some() || view.is_damaged(replica.id(), *node);
        let is_last_resort = |node: &u64| is_barred(node) || view.members.state(*node) != NodeState::Active;
        let last_resorts: Vec<u64> = voters.iter().copied().filter(is_last_resort).collect();
        choice.choose(&Candidates {
            group: replica.id(),
            voters: &voters,
            last_resorts: &last_resorts,
            preferred: Some(info.preferred_leader).filter(|node| !is_barred(node)),
            max_round_trip: replica.group().max_round_trip(),
        })
    }

    /// A leader behind a narrow link may take entries faster than it can send them, so no follower would ever catch up.
    async fn give_way(&self, replica: &Replica, to: ReplicaId, drawback: Drawback) {
        let is_lagging = matches!(transfer(replica, to).await, Err(TransferError::Lagging { .. }));
        let is_better = |node| self.choice.lock().may_step_down_for(node, drawback);
        if is_lagging
            && let Some(to) = self.best_among(&replica.group().status(), is_better)
            && let Err(error) = replica.step_down(to).await
        {
            tracing::debug!(group = replica.id(), to, %error, "stepping down failed");
        }
    }

    /// The voter with the longest log among those whose nodes can lead and are allowed. One that is damaged, is leaving or has worse
    /// links is the last choice.
    fn best_among(&self, status: &GroupStatus, is_allowed: impl Fn(u64) -> bool) -> Option<ReplicaId> {
        let view = self.view.get().filter(|_| status.role == Role::Leader)?;
        let info = view.groups.get(&status.group)?;
        let able = |replica: &ReplicaId| {
            let node = info.node_of(*replica)?;
            (node != self.peers.own() && self.peers.may_lead(node) && is_allowed(node))
                .then_some((*replica, node))
        };
        let voters: Vec<(ReplicaId, u64)> = status.voters.iter().flatten().filter_map(able).collect();
        let nodes: Vec<u64> = voters.iter().map(|(_, node)| *node).collect();
        let best = self.choice.lock().best_of(&nodes);
        let rank = |(replica, node): &(ReplicaId, u64)| {
            let is_intact = !view.members.scrubs.is_damaged(status.group, *replica);
            let stays = info.leaving().iter().all(|r| r.replica != *replica);
            (
                is_intact,
                stays,
                best.contains(node),
                status.matched.get(replica).copied().flatten(),
            )
        };
        voters.into_iter().max_by_key(rank).map(|(replica, _)| replica)
    }

    /// Hands every group that this node leads to another voter, all in parallel.
    pub(super) async fn hand_over(&self) {
        let all = self.replicas.with_successors();
        let transfers = all.iter().map(|replica| async move {
            if let Some(to) = self.best_among(&replica.group().status(), |_| true) {
                // The caller tries again, or stops and lets the others elect.
                let _ = transfer(replica, to).await;
            }
        });
        join_all(transfers).await;
    }
}

async fn transfer(replica: &Replica, to: ReplicaId) -> Result<(), TransferError> {
    let transferred = replica.transfer_leader(to).await;
    transferred
        .inspect_err(|error| tracing::debug!(group = replica.id(), to, %error, "leadership stays for now"))
}
