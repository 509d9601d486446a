//! The work with which leaders keep their groups in line with the meta state. A leader changes its group's membership,
//! proposes the entries that the kind of group needs, and hands over to the preferred leader. This module also hands
//! over leadership before a node stops.

mod leadership;
mod membership;
mod node_context;
mod step;
mod trigger;

use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::groups::{Replica, Replicas};
use quorate_cluster::{CurrentView, Gate, MetaReplica, Peers};
use quorate_runtime::next_tick;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::leadership::Handovers;
pub use self::membership::{MembershipReconciler, StepContext, StepError, StepOutcome};
pub use self::node_context::NodeContext;
pub use self::step::{Step, is_as_wanted};
use self::trigger::ReconcileTrigger;

const TICK: Duration = Duration::from_secs(1);
/// The shorter interval that replaces `TICK` while a new group waits to be initialized.
const FIRST_TICK: Duration = Duration::from_millis(50);
/// A warning is logged whenever steps have kept failing for this long. A single failure causes no warning, because
/// steps fail in every election.
const WARN_AFTER: Duration = Duration::from_secs(15);

/// Keeps the groups that this node leads in their desired state.
pub struct Reconciler {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    replicas: Arc<Replicas>,
    meta: MetaReplica,
    handovers: Handovers,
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
            handovers: Handovers::new(view.clone(), peers.clone(), replicas.clone()),
            view,
            peers,
            gate,
            replicas,
            meta,
        }
    }

    /// Runs until cancelled. All work is idempotent, so whatever fails is retried in the next tick.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.clone().keep_groups() => {}
            () = self.place_leaders() => {}
        }
    }

    /// Runs a task for each open replica, so that no group waits for another. Unlike [`run`](Self::run), it makes no
    /// handovers to better leaders or away from an unfit node. It never returns.
    pub async fn keep_groups(self: Arc<Self>) {
        let mut changes = self.replicas.subscribe();
        let mut tasks = JoinSet::new();
        let mut kept = Vec::new();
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
            // The result is ignored. `changed` can't fail, because the sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Reconciles the group of `replica` until the replica is closed.
    async fn keep(self: Arc<Self>, replica: Arc<Replica>) {
        tokio::select! {
            () = replica.closed() => {}
            () = self.keep_membership(&replica) => {}
            () = keep_entries(&replica, self.trigger(&replica)) => {}
        }
    }

    fn trigger(&self, replica: &Replica) -> ReconcileTrigger {
        ReconcileTrigger::new(replica.group().watch_leadership(), self.view.subscribe())
    }

    async fn keep_membership(&self, replica: &Arc<Replica>) {
        let mut steps = MembershipReconciler::new(replica.clone(), self.meta.clone(), self.peers.clone());
        let mut trigger = self.trigger(replica);
        let mut failing_since = None::<Instant>;
        loop {
            let stepped = if self.has_work(replica) {
                let stepped = steps.step().await;
                trigger.renew();
                stepped
            } else {
                Ok(StepOutcome::Idle)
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
                trigger.needed(leads).await;
                next_tick(TICK).await;
            }
        }
    }

    /// Whether the view suggests that a step is needed. This check avoids the linearizable read that each step costs.
    /// The view may be stale, so it is used for no other decision.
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
        loop {
            next_tick(TICK).await;
            let Some(view) = self.view.get() else { continue };
            self.handovers.rate(&view);
            if self.gate.is_fit() {
                self.handovers.improve(&view).await;
            } else {
                self.hand_over().await;
            }
        }
    }

    /// Hands every group that this node leads to another voter, because the node is stopping or isn't fit to accept
    /// writes. The groups are handed over in parallel, and the caller must apply a timeout.
    pub async fn hand_over(&self) {
        self.handovers.hand_over().await;
    }
}

/// While `replica` leads, lets it propose the entries that its kind of group needs, such as limits. Never returns.
async fn keep_entries(replica: &Replica, mut trigger: ReconcileTrigger) {
    loop {
        trigger.needed(replica.leads()).await;
        // A new group takes no writes until `reconcile` has initialized it, so it gets the shorter tick.
        let is_new = replica.serves() && !replica.is_initialized();
        next_tick(if is_new { FIRST_TICK } else { TICK }).await;
        if replica.leads() && replica.reconcile().await {
            trigger.renew();
        }
    }
}
