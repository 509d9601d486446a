//! Transfers the leadership of this node's groups to better leaders: to the preferred leader, to a node with better
//! links, or to any other node when this node can't lead.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_cluster::connectivity::{Candidates, Drawback, Handover, LeaderChoice, Voters};
use quorate_cluster::groups::{Replica, Replicas};
use quorate_cluster::meta::{GroupInfo, NodeState};
use quorate_cluster::{CurrentView, Peers, View};
use quorate_raft_log::{ReplicaId, Role, TransferError};

/// Moves the leadership of this node's groups.
pub(super) struct Handovers {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    replicas: Arc<Replicas>,
    /// The ratings of possible leaders, with one `LeaderChoice` for each distinct set of voters among the groups that
    /// have a replica on this node.
    choices: Mutex<BTreeMap<Voters, LeaderChoice>>,
}

impl Handovers {
    pub(super) fn new(view: Arc<CurrentView>, peers: Arc<Peers>, replicas: Arc<Replicas>) -> Handovers {
        Handovers {
            view,
            peers,
            replicas,
            choices: Mutex::default(),
        }
    }

    /// Rates this node and the other voters of its groups as possible leaders. Must be called about once a second.
    pub(super) fn rate(&self, view: &View) {
        let mut choices = self.choices.lock();
        let mut before = std::mem::take(&mut *choices);
        for replica in self.replicas.with_successors() {
            let Some(info) = view.groups.get(&replica.id()) else {
                continue;
            };
            choices
                .entry(voters_of(&replica, info))
                .or_insert_with_key(|voters| {
                    let mut choice = before.remove(voters).unwrap_or_default();
                    self.peers.update_leader_choice(&mut choice, voters);
                    choice
                });
        }
    }

    /// Calls `ask` with the group's `LeaderChoice`. Voters that haven't been rated yet count as equally good.
    fn ask<T>(&self, replica: &Replica, info: &GroupInfo, ask: impl FnOnce(&LeaderChoice) -> T) -> T {
        let choices = self.choices.lock();
        ask(choices
            .get(&voters_of(replica, info))
            .unwrap_or(&LeaderChoice::default()))
    }

    /// Hands over all groups for which this node is a bad leader. If there are no such groups, it hands over at most
    /// one group: either to its preferred leader, or away from this node's damaged replica.
    pub(super) async fn improve(&self, view: &View) {
        let mut urgent = Vec::new();
        let mut others = Vec::new();
        for replica in self.replicas.leading() {
            let Some(info) = view.groups.get(&replica.id()) else {
                continue;
            };
            // Snapshots are sent from the leader, so a damaged leader hands over even during a move.
            let is_damaged = |voter| view.members.scrubs.is_damaged(replica.id(), voter);
            if is_damaged(replica.replica()) {
                let keeps_it = |other| {
                    info.node_of(other)
                        .is_some_and(|node| !self.ask(&replica, info, |choice| choice.would_give_back(node)))
                };
                let other = self.best_among(&replica, |_, _| true);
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
        // Only one transfer is made per tick, because a new leader has to warm up and clients have to notice it.
        for (replica, to) in others {
            if transfer(&replica, to).await.is_ok() {
                return;
            }
        }
    }

    fn choose(&self, view: &View, replica: &Replica, info: &GroupInfo) -> Option<Handover> {
        // During a move, the leader should stay, because a new leader would send the move's snapshot again from its
        // beginning. So the preferred leader is ignored, and every voter is marked as a last resort, which takes over
        // only if the group depends on it.
        let is_barred = |node: &u64| info.moving.is_some() || view.is_damaged(replica.id(), *node);
        let is_last_resort = |node: &u64| is_barred(node) || view.members.state(*node) != NodeState::Active;
        let voters = info.replicas.iter().map(|voter| voter.node);
        let last_resorts: Vec<u64> = voters.filter(is_last_resort).collect();
        let candidates = Candidates {
            group: replica.id(),
            has_quorum: replica.group().quorum_lost().is_none(),
            last_resorts: &last_resorts,
            preferred: Some(info.preferred_leader).filter(|node| !is_barred(node)),
        };
        self.ask(replica, info, |choice| choice.choose(&candidates))
    }

    /// Transfers the leadership to `to`. `drawback` is the reason why this node is a bad leader.
    ///
    /// If the transfer fails because `to` lags, and the drawback concerns links, this leader steps down instead of
    /// waiting for `to` to catch up. Waiting might never end, because a leader behind a link with low bandwidth may
    /// accept entries faster than it can send them.
    async fn give_way(&self, replica: &Replica, to: ReplicaId, drawback: Drawback) {
        let is_lagging = matches!(transfer(replica, to).await, Err(TransferError::Lagging { .. }));
        if is_lagging
            && drawback.is_of_links()
            && let Some(to) = self.best_among(replica, LeaderChoice::is_outdone_by)
            && let Err(error) = replica.step_down(to).await
        {
            tracing::debug!(group = replica.id(), to, %error, "stepping down failed");
        }
    }

    /// Returns the best of the other voters whose nodes can lead and pass `is_allowed`. The criteria, in order, are
    /// that the voter is intact, isn't leaving, has the best links, and has the longest log. Returns `None` if there is
    /// no such voter, or if `led` isn't the leader.
    fn best_among(&self, led: &Replica, is_allowed: fn(&LeaderChoice, u64) -> bool) -> Option<ReplicaId> {
        let status = led.group().status();
        let view = self.view.get().filter(|_| status.role == Role::Leader)?;
        let info = view.groups.get(&status.group)?;
        let able = |replica: &ReplicaId| {
            let node = info.node_of(*replica)?;
            (node != self.peers.own()
                && self.peers.may_lead(node)
                && self.ask(led, info, |choice| is_allowed(choice, node)))
            .then_some((*replica, node))
        };
        let voters: Vec<(ReplicaId, u64)> = status.voters.iter().flatten().filter_map(able).collect();
        let nodes: Vec<u64> = voters.iter().map(|(_, node)| *node).collect();
        let best = self.ask(led, info, |choice| choice.best_of(&nodes));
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
            if let Some(to) = self.best_among(replica, |_, _| true) {
                // An error is ignored. The caller either tries again, or stops the node and lets the other voters elect
                // a leader.
                let _ = transfer(replica, to).await;
            }
        });
        join_all(transfers).await;
    }
}

fn voters_of(replica: &Replica, info: &GroupInfo) -> Voters {
    let mut nodes: Vec<u64> = info.replicas.iter().map(|voter| voter.node).collect();
    nodes.sort_unstable();
    Voters {
        nodes,
        max_round_trip: replica.group().max_round_trip(),
    }
}

async fn transfer(replica: &Replica, to: ReplicaId) -> Result<(), TransferError> {
    let transferred = replica.transfer_leader(to).await;
    transferred
        .inspect_err(|error| tracing::debug!(group = replica.id(), to, %error, "leadership stays for now"))
}
