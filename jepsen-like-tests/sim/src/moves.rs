//! Moves a replica to the node that has no replica. The production reconciler carries out the steps of the move, and
//! runs in the process of each node. The harness begins the move as the planner would, injects the crashes, and erases
//! the replica that is left over.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_cluster::meta::{GroupInfo, Members, MoveCommand, Reply};
use quorate_controllers::reconcile::{
    MembershipReconciler, Step, StepContext, StepError, StepOutcome, is_as_wanted,
};
use quorate_raft_log::{AsyncRuntime, Group, MembershipChange, ReplicaId, TransferError};

use crate::meta::Fate;
use crate::network::{Address, GROUP};
use crate::plan::{MoveCrash, MoveStep, Party, Point, Victim};
use crate::runtime::{Death, NodeRuntime as R};
use crate::world::{Tenure, World};

const LOOK: Duration = Duration::from_millis(50);
/// The interval at which the harness polls for a joint configuration, which lasts only about one round trip.
/// `JOINT_LIMIT` is how long it polls at most.
const JOINT_LOOK: Duration = Duration::from_micros(100);
const JOINT_LIMIT: Duration = Duration::from_millis(100);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a move may take. All other faults end long before this limit.
const MOVE_LIMIT: Duration = Duration::from_secs(120);

struct Move {
    world: Arc<World>,
    source: Address,
    target: Address,
    /// The crashes that are still to come.
    crashes: Mutex<Vec<MoveCrash>>,
    /// The steps that the move has reached. The last one is the current step.
    steps: Mutex<Vec<MoveStep>>,
    is_over: AtomicBool,
}

/// Waits for earlier moves to end, and then carries out one move.
pub async fn move_replica(
    world: &Arc<World>,
    source: Victim,
    crashes: Vec<MoveCrash>,
    cancel_after: Option<Duration>,
) {
    let _alone = world.one_move.lock().await;
    let (moving, id) = Move::begin(world, source, crashes);
    if let Some(after) = cancel_after {
        moving.apply_after(after, MoveCommand::Cancel { id });
    }
    for node in world.all_nodes() {
        world.spawn(moving.clone().reconcile_on(node));
    }
    world.start(moving.target).await;
    if R::timeout(MOVE_LIMIT, moving.end()).await.is_err() {
        let steps = moving.steps.lock().clone();
        let placement = world.meta().placement();
        world.violate(
            "not_live",
            format!("a move is stuck after {steps:?}: {placement:?}"),
        );
    }
    moving.is_over.store(true, SeqCst);
}

impl Move {
    fn begin(world: &Arc<World>, source: Victim, crashes: Vec<MoveCrash>) -> (Arc<Move>, u64) {
        let holders = world.nodes();
        let source = match source {
            Victim::Leader => world.leader().unwrap_or(holders[0]),
            Victim::Node(nth) => holders[nth as usize % holders.len()],
        };
        let mut empty = world
            .all_nodes()
            .into_iter()
            .filter(|node| !holders.contains(node));
        let target = empty.next().expect("a world has one node more than replicas");
        let joining = world.new_replica();
        world.with_node(target, |state| state.assign(joining));
        world.hub.home(joining, target);
        let id = world.meta().begin(source, target, joining);
        world.trace(format_args!(
            "move {id} from node {source} to node {target}, replica {joining}"
        ));
        let moving = Move {
            world: world.clone(),
            source,
            target,
            crashes: Mutex::new(crashes),
            steps: Mutex::default(),
            is_over: AtomicBool::new(false),
        };
        (Arc::new(moving), id)
    }

    /// Runs a reconciler in each process of `node`, until the move is over.
    async fn reconcile_on(self: Arc<Self>, node: Address) {
        while !self.is_over.load(SeqCst) {
            if let Some(running) = self.world.running(node) {
                let reconciling = running.life.spawn(reconcile(self.clone(), running.group.clone()));
                drop(running);
                // Ignore the error, which only means that the node's process has ended.
                let _ = reconciling.await;
            }
            R::sleep(LOOK).await;
        }
    }

    /// Waits until the meta group has ended the move, and erases the replica that is no longer in the placement.
    async fn end(self: &Arc<Self>) {
        while self.world.meta().placement().moving.is_some() {
            R::sleep(LOOK).await;
        }
        let is_undone = self.world.meta().placement().on(self.source).is_some();
        let node = if is_undone { self.target } else { self.source };
        while !self.has_left(node).await {
            R::sleep(LOOK).await;
        }
        self.erase(node).await;
        let counts = &mut self.world.counts().moves;
        counts.undone += u64::from(is_undone);
        counts.finished += u64::from(!is_undone);
    }

    /// Whether the group has committed a membership without the replica of `node`. The node itself asks the voters, so
    /// the result is `false` while the node isn't running.
    async fn has_left(&self, node: Address) -> bool {
        let Some(running) = self.world.running(node) else {
            return false;
        };
        let voters = self.world.meta().placement().replicas;
        let voters: Vec<ReplicaId> = voters.iter().map(|held| held.replica).collect();
        let log = running.log.clone();
        let replica = running.group.replica();
        let pending = running
            .life
            .spawn(async move { log.has_left(GROUP, replica, &voters, LOOK * 6).await });
        drop(running);
        pending.await.unwrap_or(false)
    }

    /// Restarts `node`. When it starts, it finds that its replica has left the group, and erases the replica.
    async fn erase(self: &Arc<Self>, node: Address) {
        let world = &self.world;
        let replica = world.with_node(node, |state| {
            state.tenure = Tenure::Erasing;
            state.replica
        });
        world.observer().replicated(|copies| copies.erasing(replica));
        if let Some(life) = world.life_of(node) {
            life.kill(Death::Stopped);
        }
        // Erasing takes only a few polls and no virtual time. So a crash of this node is triggered by `Point::Erase`,
        // and not by a delay.
        let party = if node == self.source {
            Party::Source
        } else {
            Party::Target
        };
        let is_own = |crash: &mut MoveCrash| (crash.step, crash.party) == (MoveStep::Erase, party);
        let own = self.crashes.lock().extract_if(.., is_own).last();
        if let Some(crash) = own {
            world.with_node(node, |state| {
                state.set_down(crash.down);
                state.crash_near(
                    Point::Erase,
                    u64::from(crash.after.subsec_micros() % 2),
                    crash.crash.death(),
                );
            });
            world.counts().moves.kill(MoveStep::Erase, party);
        }
        self.enter(MoveStep::Erase);
        world.start(node).await;
        while world.with_node(node, |state| state.tenure) != Tenure::Empty {
            R::sleep(LOOK).await;
        }
    }

    /// Notes the current step, and schedules the crashes that are aimed at it.
    fn enter(self: &Arc<Self>, step: MoveStep) {
        let mut steps = self.steps.lock();
        if steps.last() == Some(&step) {
            return;
        }
        if !steps.contains(&step) {
            self.world.counts().moves.reach(step);
        }
        steps.push(step);
        self.world.trace(format_args!("move: {step:?}"));
        for crash in self.crashes.lock().extract_if(.., |crash| crash.step == step) {
            self.world.spawn(self.clone().crash(crash));
        }
    }

    /// Kills a party of the move, such as its source or its target. The crash is counted for the step that the move has
    /// reached by then.
    async fn crash(self: Arc<Self>, crash: MoveCrash) {
        R::sleep(crash.after).await;
        let world = &self.world;
        let step = match self.steps.lock().last().copied().unwrap_or(crash.step) {
            MoveStep::Switch | MoveStep::Joint if self.is_joint() => MoveStep::Joint,
            MoveStep::Joint => MoveStep::Switch,
            step => step,
        };
        let node = match crash.party {
            _ if self.is_over.load(SeqCst) => None,
            Party::Source => Some(self.source),
            Party::Target => Some(self.target),
            Party::Leader => world.leader(),
            Party::MetaLeader => {
                world.meta().kill_leader(crash.down);
                return world.counts().moves.kill(step, crash.party);
            }
        };
        if let Some((node, life)) = node.and_then(|node| Some((node, world.life_of(node)?))) {
            world.with_node(node, |state| state.set_down(crash.down));
            world.counts().moves.kill(step, crash.party);
            life.kill(crash.crash.death());
        }
    }

    fn is_joint(&self) -> bool {
        let leader = self.world.leader().and_then(|node| self.world.running(node));
        leader.is_some_and(|leader| leader.group.membership().is_joint)
    }

    async fn watch_for_joint(self: Arc<Self>) {
        let deadline = R::now() + JOINT_LIMIT;
        while R::now() < deadline {
            if self.is_joint() {
                return self.enter(MoveStep::Joint);
            }
            R::sleep(JOINT_LOOK).await;
        }
    }

    fn apply(&self, command: MoveCommand) -> Reply {
        let reply = self.world.meta().apply(command.clone());
        self.world.trace(format_args!("meta: {command:?}: {reply:?}"));
        reply
    }

    /// Commits a command after `delay`, even if its proposer has crashed by then.
    fn apply_after(self: &Arc<Self>, delay: Duration, command: MoveCommand) {
        let moving = self.clone();
        self.world.spawn(async move {
            R::sleep(delay).await;
            moving.apply(command);
        });
    }
}

/// Runs the reconciler in a node's process until the move is over. A deposed leader that doesn't know it yet keeps
/// taking steps too.
async fn reconcile(moving: Arc<Move>, group: Group<R>) {
    let mut reconciler = MembershipReconciler::with_context(Process {
        moving: moving.clone(),
        group: group.clone(),
    });
    while !moving.is_over.load(SeqCst) {
        let has_work = !is_as_wanted(&group.membership(), &moving.world.meta().placement());
        // A step that fails is tried again.
        if !has_work || !matches!(reconciler.step().await, Ok(StepOutcome::Advanced)) {
            R::sleep(LOOK).await;
        } else if moving.steps.lock().last() == Some(&MoveStep::AddLearner) {
            moving.enter(MoveStep::CatchUp);
        }
    }
}

/// The context through which the reconciler in one node's process accesses the simulated world.
struct Process {
    moving: Arc<Move>,
    group: Group<R>,
}

impl Process {
    /// Waits for a message to travel to the meta group or back.
    async fn travel(&self) {
        let delay = self.moving.world.meta().delay();
        R::sleep(delay).await;
    }
}

fn no_meta_leader() -> StepError {
    StepError::Refused("it has no leader".into())
}

impl StepContext for Process {
    type Runtime = R;

    fn group(&self) -> &Group<R> {
        &self.group
    }

    fn now(&self) -> Duration {
        R::now()
    }

    fn leader_lease(&self) -> Duration {
        Duration::ZERO
    }

    fn may_lead(&self, node: u64) -> bool {
        self.moving.world.running(node).is_some()
    }

    async fn placement(&self) -> Result<Option<(GroupInfo, Arc<Members>)>, StepError> {
        self.travel().await;
        let read = {
            let mut meta = self.moving.world.meta();
            meta.has_leader().then(|| (meta.placement(), meta.members()))
        };
        self.travel().await;
        read.map(Some).ok_or_else(no_meta_leader)
    }

    async fn propose(&self, command: MoveCommand) -> Result<(), StepError> {
        self.travel().await;
        let world = &self.moving.world;
        let fate = world.meta().fate();
        match fate {
            Fate::Responded => {
                let reply = self.moving.apply(command);
                self.travel().await;
                return match reply {
                    Reply::Refused(why) => Err(StepError::Refused(why)),
                    _ => Ok(()),
                };
            }
            Fate::Lost => world.counts().moves.lost_commands += 1,
            Fate::Unanswered(delay) => {
                world.counts().moves.unanswered_commands += 1;
                self.moving.apply_after(delay, command);
            }
        }
        Err(no_meta_leader())
    }

    async fn transfer_leader(&self, to: ReplicaId) -> Result<(), TransferError> {
        self.group.transfer_leader(to, TRANSFER_TIMEOUT).await
    }

    fn begins(&self, step: &Step) {
        self.moving.enter(match step {
            Step::Rest | Step::Await(_) => return,
            Step::Change(MembershipChange::AddLearners(_)) => MoveStep::AddLearner,
            Step::Change(MembershipChange::RemoveLearners(_)) => MoveStep::RemoveLearner,
            Step::Change(MembershipChange::SetVoters(_) | MembershipChange::LeaveJoint) => {
                self.moving.world.spawn(self.moving.clone().watch_for_joint());
                MoveStep::Switch
            }
            Step::HandOver(_) => MoveStep::HandOver,
            Step::Propose(MoveCommand::Promote { .. }) => MoveStep::Promote,
            Step::Propose(MoveCommand::Revert { .. }) => MoveStep::Revert,
            Step::Propose(_) => MoveStep::Finish,
        });
    }
}
