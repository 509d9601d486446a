//! What leaders do to keep their groups as the meta state wants them: membership, the entries that their kind needs, the
//! preferred leader. Also the hand-over of leadership before a node stops.

mod attention;
mod membership;
mod node_context;
mod step;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{GroupStatus, ReplicaId, Role};
use quorate_runtime::next_round;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::attention::Attention;
pub use self::membership::{MembershipReconciler, StepContext, StepError, StepOutcome};
pub use self::node_context::NodeContext;
pub use self::step::{Step, is_as_wanted};
use crate::groups::replica::Replica;
use crate::groups::replicas::Replicas;
use crate::health::Gate;
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::{CurrentView, View};

const ROUND: Duration = Duration::from_secs(1);
/// A round while a new group waits to be initialized.
const FIRST_ROUND: Duration = Duration::from_millis(50);
/// Single steps fail in every election, so a warning is logged only each time that they have failed for this long.
const WARN_AFTER: Duration = Duration::from_secs(15);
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

    /// Runs until cancelled. All of it is repeatable: what fails is tried again in the next round.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.clone().keep_groups() => {}
            () = self.place_leaders() => {}
        }
    }

    /// Runs a task for each open replica, so that no group waits for another. This is [`run`](Self::run) without
    /// preferred leaders and without the node's health. It never returns.
    pub async fn keep_groups(self: Arc<Self>) {
        let (mut changes, mut tasks, mut kept) = (self.replicas.subscribe(), JoinSet::new(), Vec::new());
        loop {
            let mut open = Vec::new();
            for replica in self.replicas.with_successors() {
                let key = (replica.id(), replica.replica());
                open.push(key);
                if kept.binary_search(&key).is_err() {
                    tasks.spawn(self.clone().keep(replica));
                }
            }
            kept = open;
            while tasks.try_join_next().is_some() {}
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Looks after the group of `replica` until that is closed.
    async fn keep(self: Arc<Self>, replica: Arc<Replica>) {
        tokio::select! {
            () = replica.closed() => {}
            () = self.keep_membership(&replica) => {}
            () = keep_entries(&replica, self.attention(&replica)) => {}
        }
    }

    fn attention(&self, replica: &Replica) -> Attention {
        Attention::new(replica.group().watch_leadership(), self.view.subscribe())
    }

    async fn keep_membership(&self, replica: &Arc<Replica>) {
        let mut steps = MembershipReconciler::new(replica.clone(), self.meta.clone(), self.peers.clone());
        let (mut attention, mut failing_since) = (self.attention(replica), None::<Instant>);
        loop {
            let stepped = match self.has_work(replica) {
                true => {
                    let stepped = steps.step().await;
                    attention.renew();
                    stepped
                }
                false => Ok(StepOutcome::Idle),
            };
            match &stepped {
                Ok(_) => failing_since = None,
                Err(error) if failing_since.get_or_insert_with(Instant::now).elapsed() >= WARN_AFTER => {
                    tracing::warn!(group = replica.id(), %error, "the membership is not as wanted yet");
                    failing_since = Some(Instant::now());
                }
                Err(error) => tracing::debug!(group = replica.id(), %error, "a membership step failed"),
            }
            if !matches!(stepped, Ok(StepOutcome::Advanced)) {
                let leads = replica.leads();
                failing_since = failing_since.filter(|_| leads);
                attention.needed(leads).await;
                next_round(ROUND).await;
            }
        }
    }

    /// Whether a step is worth its linearizable read. The view may be old, so it decides nothing else.
    fn has_work(&self, replica: &Replica) -> bool {
        let Some(view) = self.view.get().filter(|_| replica.leads()) else {
            return false;
        };
        view.groups.get(&replica.id()).is_some_and(|wanted| {
            let membership = replica.group().membership();
            !is_as_wanted(&membership, wanted) || !membership.voters.contains(&replica.replica())
        })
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
            for replica in self.replicas.leading() {
                if let Some(to) = self.better_leader(&view, &replica, &steady)
                    && transfer(&replica, to).await
                {
                    break;
                }
            }
        }
    }

    /// The replica that should lead a group instead of the one here, which does.
    fn better_leader(
        &self,
        view: &View,
        replica: &Replica,
        steady: &impl Fn(u64) -> bool,
    ) -> Option<ReplicaId> {
        // The status is costly, and most rounds don't need it.
        let as_leader = || Some(replica.group().status()).filter(|status| status.role == Role::Leader);
        // A leader is the source of snapshots, so a damaged one hands over even during a move.
        let is_damaged = |voter| view.members.scrubs.is_damaged(replica.id(), voter);
        if is_damaged(replica.replica()) {
            return self.any_other(&as_leader()?).filter(|other| !is_damaged(*other));
        }
        // A new leader would send the snapshot of a move again from its beginning.
        let wanted = view
            .groups
            .get(&replica.id())
            .filter(|info| info.moving.is_none())?;
        let preferred = wanted.preferred_leader;
        let elsewhere = preferred != self.peers.own() && steady(preferred);
        wanted
            .on(preferred)
            .filter(|voter| elsewhere && !is_damaged(*voter) && as_leader().is_some())
    }

    /// The voter with the longest log among those whose nodes can lead. One that is damaged or leaving is the last choice.
    fn any_other(&self, status: &GroupStatus) -> Option<ReplicaId> {
        let view = self.view.get()?;
        let info = view.groups.get(&status.group)?;
        let able = |replica: &ReplicaId| {
            let node = info.node_of(*replica);
            node.is_some_and(|node| node != self.peers.own() && self.peers.may_lead(node))
        };
        let stays = |replica: ReplicaId| info.leaving().iter().all(|r| r.replica != replica);
        let voters = status.voters.iter().flatten().copied().filter(able);
        let is_intact = |replica| !view.members.scrubs.is_damaged(status.group, replica);
        voters.max_by_key(|r| (is_intact(*r), stays(*r), status.matched.get(r).copied().flatten()))
    }

    /// Hands every group that this node leads to another voter: because it stops, or may take no writes.
    /// Groups in parallel: the caller bounds the time.
    pub async fn hand_over(&self) {
        let all = self.replicas.with_successors();
        let transfers = all.iter().map(|replica| async move {
            let status = replica.group().status();
            if status.role == Role::Leader
                && let Some(to) = self.any_other(&status)
            {
                transfer(replica, to).await;
            }
        });
        futures_util::future::join_all(transfers).await;
    }
}

/// Lets the kind of a group propose what it needs, whenever `replica` leads. It never returns.
async fn keep_entries(replica: &Replica, mut attention: Attention) {
    loop {
        attention.needed(replica.leads()).await;
        // A new group takes no writes before its first round.
        let is_new = replica.serves() && !replica.is_initialized();
        next_round(if is_new { FIRST_ROUND } else { ROUND }).await;
        if replica.leads() && replica.reconcile().await {
            attention.renew();
        }
    }
}

async fn transfer(replica: &Replica, to: ReplicaId) -> bool {
    let transferred = replica.transfer_leader(to).await;
    if let Err(error) = &transferred {
        tracing::debug!(group = replica.id(), to, %error, "leadership stays for now");
    }
    transferred.is_ok()
}
