//! The world of a run: its nodes with their disks, the network, the observer. It outlives every process.

pub mod machine;
pub mod node;
pub mod records;
mod syncs;

use std::any::Any;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use quorate_cluster::meta::ReplicaInfo;
use quorate_raft_log::{AsyncRuntime, LogPosition, ReplicaId, Role};
use quorate_storage::Shard;
use tokio::sync::Notify;

use crate::disk::{Db, Disk, Survival};
use crate::meta::Meta;
use crate::move_counts::MoveCounts;
use crate::network::{Address, Hub, Surroundings};
use crate::observer::Observer;
use crate::plan::{Plan, Point};
use crate::random::Random;
use crate::records::RecordCounts;
use crate::runtime::{Death, Life, NodeRuntime as R};
use crate::series::Catalogue;
use crate::trace::Trace;
use node::Running;
use syncs::Syncs;

/// Unix milliseconds at which a run begins.
pub const BASE_MS: i64 = 1_700_000_000_000;

/// Counts of what happened in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Processes killed.
    pub kills: u64,
    /// Power cuts, each of one node.
    pub power_cuts: u64,
    /// Bytes of write-ahead logs that were lost in power cuts.
    pub lost_bytes: u64,
    /// Processes that ended themselves after a failed sync.
    pub aborts: u64,
    /// The number of network partitions that were injected.
    pub partitions: u64,
    /// Flushes that became visible.
    pub flushes: u64,
    /// The number of purges that were requested.
    pub purges: u64,
    /// Snapshots installed.
    pub snapshots: u64,
    /// Processes that crashed while they received a snapshot.
    pub snapshot_crashes: u64,
    /// The number of crashes that were injected near a `Point`, such as a flush or a vote.
    pub near: u64,
    /// Disks replaced.
    pub wipes: u64,
    /// Moves, and the crashes in their steps.
    pub moves: MoveCounts,
    /// What happened to replicas of records.
    pub records: RecordCounts,
    /// Leaderships handed over.
    pub transfers: u64,
    /// Other faults.
    pub others: u64,
}

/// The state of a node's replica of the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenure {
    /// The node has no replica, so it runs no process.
    Empty,
    /// A replica that takes part in the group.
    Member,
    /// The replica has left the group, and its data is being erased.
    Erasing,
}

/// A node, running or not.
pub struct NodeState {
    /// The node's disk.
    pub disk: Arc<Disk>,
    /// The node's replica of the group.
    pub replica: ReplicaId,
    /// Whether that replica is a member of the group, is being erased, or doesn't exist.
    pub tenure: Tenure,
    /// How far the node's clock is off.
    pub clock_offset_ms: i64,
    /// How long the node stays down after its next death.
    down: Duration,
    /// Whether the node's replica is one of the group's initial members.
    is_initial_member: bool,
    process: Process,
    /// The open database, which a crash copies.
    db: Option<Arc<Db>>,
    /// Whether a sync failure was injected, in which case the process is allowed to abort.
    may_abort: bool,
    /// A planned crash: the point to reach, the number of polls after it, and the cause of death.
    crash_near: Option<(Point, u64, Death)>,
    /// A planned crash: the number of snapshot frames still to arrive, and the number of polls after the last of them.
    crash_in_snapshot: Option<(u64, u64)>,
}

enum Process {
    Down,
    Starting(Arc<Life>),
    Up(Box<Running>),
}

/// The whole state of a run.
pub struct World {
    /// What is to happen.
    pub plan: Plan,
    /// The network.
    pub hub: Arc<Hub>,
    /// The workload's series.
    pub catalogue: Arc<Catalogue>,
    /// A lock that is held during a move, because a group can have only one move at a time.
    pub one_move: tokio::sync::Mutex<()>,
    life: Arc<Life>,
    states: Mutex<BTreeMap<Address, NodeState>>,
    meta: Mutex<Meta>,
    observer: Mutex<Observer>,
    trace: Mutex<Trace>,
    counts: Mutex<Counts>,
    syncs: Mutex<Syncs>,
    next_replica: Mutex<ReplicaId>,
    /// Set when the world is closing, so that processes that end are not restarted.
    closing: AtomicBool,
    /// Set while clients must not write.
    writes_held: AtomicBool,
    halted: Notify,
}

impl World {
    /// Creates all nodes with empty disks below `root`, and starts none of them. `life` is the life of the world's own
    /// tasks.
    pub fn new(
        plan: Plan,
        root: &Path,
        life: Arc<Life>,
        catalogue: Arc<Catalogue>,
        keep_trace: bool,
    ) -> anyhow::Result<Arc<Self>> {
        let random = Random::new(plan.seed);
        let mut states = BTreeMap::new();
        for node in 1..=plan.nodes + 1 {
            let disk = Disk::new(
                root.join(node.to_string()),
                random.fork("disk", node),
                plan.behaviour,
            )?;
            let tenure = if node <= plan.nodes {
                Tenure::Member
            } else {
                Tenure::Empty
            };
            states.insert(node, NodeState::new(disk, 100 + node, tenure));
        }
        let nodes = plan.nodes;
        let members = (1..=nodes).map(|node| ReplicaInfo {
            replica: 100 + node,
            node,
        });
        let mut observer = Observer::default();
        observer.records.deletions_keep_parts = !plan.signal.signal().hides_copies;
        let world = Arc::new_cyclic(|world: &Weak<Self>| Self {
            hub: Hub::new(world.clone(), plan.conditions, random.fork("network", 0)),
            plan,
            catalogue,
            one_move: tokio::sync::Mutex::default(),
            life,
            states: Mutex::new(states),
            meta: Mutex::new(Meta::new(members.collect(), random.fork("meta", 0))),
            observer: Mutex::new(observer),
            trace: Mutex::new(Trace::new(keep_trace)),
            counts: Mutex::default(),
            syncs: Mutex::default(),
            next_replica: Mutex::new(100 + nodes),
            closing: AtomicBool::new(false),
            writes_held: AtomicBool::new(false),
            halted: Notify::new(),
        });
        for node in 1..=nodes {
            world.hub.home(100 + node, node);
        }
        Ok(world)
    }

    /// Starts a task that no crash ends.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        drop(self.life.spawn(task));
    }

    /// Locks the observer. Don't hold the guard while calling code that may lock the observer too, such as `trace` or
    /// `violate`.
    pub fn observer(&self) -> MutexGuard<'_, Observer> {
        self.observer.lock()
    }

    /// Locks the meta group. Its placement reflects moves, but not replaced disks.
    pub fn meta(&self) -> MutexGuard<'_, Meta> {
        self.meta.lock()
    }

    /// Adds a line to the trace. Also ends the run if the observer has recorded a violation.
    pub fn trace(&self, what: std::fmt::Arguments<'_>) {
        self.trace.lock().add(what);
        if self.observer.lock().violation().is_some() {
            self.halted.notify_one();
        }
    }

    /// Locks the trace.
    pub fn trace_of(&self) -> MutexGuard<'_, Trace> {
        self.trace.lock()
    }

    /// Notes a broken rule, which ends the run.
    pub fn violate(&self, checker: &'static str, detail: String) {
        self.trace(format_args!("violation {checker}: {detail}"));
        self.observer.lock().violate(checker, detail);
        self.halted.notify_one();
    }

    /// Waits until a rule is broken.
    pub async fn halted(&self) {
        self.halted.notified().await;
    }

    /// What was counted so far.
    pub fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock()
    }

    /// The nodes whose replicas take part in the group.
    pub fn nodes(&self) -> Vec<Address> {
        let states = self.states.lock();
        let members = states.iter().filter(|(_, state)| state.tenure == Tenure::Member);
        members.map(|(node, _)| *node).collect()
    }

    /// Numbers of all nodes.
    pub fn all_nodes(&self) -> Vec<Address> {
        self.states.lock().keys().copied().collect()
    }

    /// Returns the correct time, in Unix milliseconds.
    pub fn now_ms(&self) -> i64 {
        BASE_MS + R::now().as_millis() as i64 * self.plan.pace
    }

    /// A node's clock, Unix milliseconds.
    pub fn clock_ms(&self, node: Address) -> i64 {
        let offset = self
            .states
            .lock()
            .get(&node)
            .map_or(0, |state| state.clock_offset_ms);
        self.now_ms() + offset
    }

    /// Runs `change` on the state of a node.
    pub fn with_node<T>(&self, node: Address, change: impl FnOnce(&mut NodeState) -> T) -> T {
        change(
            self.states
                .lock()
                .get_mut(&node)
                .unwrap_or_else(|| panic!("no node {node}")),
        )
    }

    /// Returns the running process of a node, or `None` while the node is down or starting.
    pub fn running(&self, node: Address) -> Option<Running> {
        self.with_node(node, |state| match &state.process {
            Process::Up(running) => Some((**running).clone()),
            _ => None,
        })
    }

    /// Returns the life of a node's process, even while the process is starting. Returns `None` while the node is down.
    pub fn life_of(&self, node: Address) -> Option<Arc<Life>> {
        self.with_node(node, |state| match &state.process {
            Process::Up(running) => Some(running.life.clone()),
            Process::Starting(life) => Some(life.clone()),
            Process::Down => None,
        })
    }

    /// Returns the node with the highest term among the nodes that consider themselves the leader.
    pub fn leader(&self) -> Option<Address> {
        let leading = self.nodes().into_iter().filter_map(|node| {
            let status = self.running(node)?.group.status();
            (status.role == Role::Leader).then_some((status.term, node))
        });
        leading.max().map(|(_, node)| node)
    }

    /// A replica id that was never used.
    pub fn new_replica(&self) -> ReplicaId {
        let mut next = self.next_replica.lock();
        *next += 1;
        *next
    }

    /// Pauses or resumes the writes of clients.
    pub fn hold_writes(&self, hold: bool) {
        self.writes_held.store(hold, SeqCst);
    }

    /// Whether clients must not write now.
    pub fn writes_are_held(&self) -> bool {
        self.writes_held.load(SeqCst)
    }

    /// Reports that a node's process has reached `point`, and schedules the crash that is planned for it, if any.
    pub fn at_point(&self, node: Address, point: Point) {
        let due = self.with_node(node, |state| match &state.crash_near {
            Some((at, ..)) if *at == point => state.crash_near.take(),
            _ => None,
        });
        if let (Some((_, polls, death)), Some(life)) = (due, self.life_of(node)) {
            self.counts().near += 1;
            life.kill_after(polls, death);
        }
    }

    /// Stops restarting processes that end.
    pub fn close(&self) {
        self.closing.store(true, SeqCst);
    }

    /// Starts a node, and waits until it is up or has died again. Does nothing if the node isn't down or has no
    /// replica.
    pub async fn start(self: &Arc<Self>, node: Address) {
        let world = self.clone();
        let started = self.with_node(node, |state| {
            if !state.is_down() || state.tenure == Tenure::Empty {
                return None;
            }
            let owner = Arc::downgrade(&world);
            let life = Life::new(move |death| match owner.upgrade() {
                Some(world) => world.died(node, death),
                None => Box::new(()),
            });
            state.process = Process::Starting(life.clone());
            Some((
                life,
                state.disk.clone(),
                state.replica,
                state.is_initial_member,
                state.tenure,
            ))
        });
        let Some((life, disk, replica, is_initial_member, tenure)) = started else {
            return;
        };
        if let Err(error) = disk.forget_old() {
            self.violate("harness", format!("the disk of node {node}: {error}"));
        }
        if tenure == Tenure::Erasing {
            return self.erase(node, replica, disk, life).await;
        }
        self.trace(format_args!("node {node} starts as replica {replica}"));
        let opening = life.spawn(node::open(
            world,
            node,
            replica,
            is_initial_member,
            disk,
            life.clone(),
        ));
        match opening.await {
            Ok(Ok(running)) => {
                self.with_node(node, |state| state.process = Process::Up(Box::new(running)));
                self.trace(format_args!("node {node} is up"));
            }
            Ok(Err(error)) => {
                self.violate("crashed", format!("node {node} can't start: {error:#}"));
                life.kill(Death::Stopped);
            }
            // The process died while it started, and its death was counted then.
            Err(_) => {}
        }
    }

    /// Runs a process that only erases a replica. If it crashes, the next process continues the erasure.
    async fn erase(self: &Arc<Self>, node: Address, replica: ReplicaId, disk: Arc<Disk>, life: Arc<Life>) {
        self.trace(format_args!("node {node} erases replica {replica}"));
        let Ok(erased) = life.spawn(node::erase(self.clone(), node, replica, disk)).await else {
            return;
        };
        if let Err(error) = erased {
            self.violate(
                "crashed",
                format!("node {node} can't erase replica {replica}: {error:#}"),
            );
        }
        self.with_node(node, |state| state.tenure = Tenure::Empty);
        life.kill(Death::Stopped);
    }

    /// Notes that a starting node has its database open.
    pub fn mounted(&self, node: Address, db: Arc<Db>) {
        self.with_node(node, |state| state.db = Some(db));
    }

    /// Handles the end of a node's process. It runs before any destructor of the process, and decides which data
    /// survives on the disk.
    fn died(self: &Arc<Self>, node: Address, death: Death) -> Box<dyn Any + Send> {
        let (process, db, disk, down, may_abort) = self.with_node(node, |state| {
            let process = std::mem::replace(&mut state.process, Process::Down);
            let may_abort = std::mem::take(&mut state.may_abort);
            state.crash_in_snapshot = None;
            state.crash_near = None;
            (
                process,
                state.db.take(),
                state.disk.clone(),
                state.down,
                may_abort,
            )
        });
        let survival = match &death {
            Death::Killed | Death::Stopped => Survival::Written,
            Death::PowerCut | Death::Aborted(_) | Death::Panicked(_) => Survival::Synced,
        };
        let lost = match &db {
            None => 0,
            Some(db) => disk.crash(db, survival).unwrap_or_else(|error| {
                self.violate("harness", format!("the disk of node {node}: {error:#}"));
                0
            }),
        };
        {
            let mut counts = self.counts();
            counts.lost_bytes += lost;
            match &death {
                Death::Killed => counts.kills += 1,
                Death::PowerCut => counts.power_cuts += 1,
                Death::Aborted(_) => counts.aborts += 1,
                Death::Panicked(_) | Death::Stopped => {}
            }
        }
        self.trace(format_args!(
            "node {node} died: {death:?}, {lost} bytes of the log lost"
        ));
        match &death {
            Death::Aborted(reason) if !may_abort => {
                self.violate("crashed", format!("node {node} aborted: {reason}"));
            }
            Death::Panicked(message) => {
                self.violate("crashed", format!("node {node} panicked: {message}"));
            }
            _ => {}
        }
        let attached = self.hub.detach(node);
        if !self.closing.load(SeqCst) && death != Death::Stopped {
            let world = self.clone();
            self.spawn(async move {
                R::sleep(down).await;
                world.start(node).await;
            });
        }
        Box::new((process, attached, db))
    }

    /// Checks a shard that has installed a snapshot.
    pub fn check_installed(&self, node: Address, shard: &Shard) {
        node::check_recovered(self, node, shard, "an installed snapshot");
    }

    /// Records that a node has replaced its state with a snapshot.
    pub fn snapshot_installed(&self, node: Address, position: LogPosition) {
        let index = position.index;
        self.trace(format_args!("node {node} installed a snapshot up to {position}"));
        self.observer().installed(node, index);
        self.counts().snapshots += 1;
        self.at_point(node, Point::Install);
        self.observer.lock().stands(node, Some(index));
        let replica = self.with_node(node, |state| state.replica);
        self.observer()
            .replicated(|copies| copies.installed(replica, index));
    }
}

impl Surroundings for World {
    fn carry(&self, delivery: BoxFuture<'static, ()>) {
        self.spawn(delivery);
    }

    fn vote_response(&self, voter: ReplicaId, request: &[u8], response: &[u8]) {
        self.observer().vote_response(voter, request, response);
    }

    fn snapshot_frame(&self, node: Address) {
        let crash = self.with_node(node, |state| match &mut state.crash_in_snapshot {
            Some((0, polls)) => Some(*polls),
            Some((frames, _)) => {
                *frames -= 1;
                None
            }
            None => None,
        });
        if let (Some(polls), Some(life)) = (crash, self.life_of(node)) {
            self.with_node(node, |state| state.crash_in_snapshot = None);
            self.counts().snapshot_crashes += 1;
            life.kill_after(polls, Death::PowerCut);
        }
    }
}

impl NodeState {
    fn new(disk: Arc<Disk>, replica: ReplicaId, tenure: Tenure) -> Self {
        Self {
            disk,
            replica,
            tenure,
            clock_offset_ms: 0,
            down: Duration::from_millis(500),
            is_initial_member: true,
            process: Process::Down,
            db: None,
            may_abort: false,
            crash_in_snapshot: None,
            crash_near: None,
        }
    }

    /// Sets how long the node stays down after its next death.
    pub fn set_down(&mut self, down: Duration) {
        self.down = down;
    }

    /// Makes the next sync fail.
    pub fn fail_sync(&mut self) {
        self.may_abort = true;
        self.disk
            .set_behaviour(|behaviour| behaviour.fail_next_sync = true);
    }

    /// Cancels the faults that are armed and have not happened yet.
    pub fn spare(&mut self) {
        self.crash_in_snapshot = None;
        self.crash_near = None;
        self.may_abort = false;
        self.disk
            .set_behaviour(|behaviour| behaviour.fail_next_sync = false);
    }

    /// Makes the node crash `polls` polls after the `frame`-th frame of a snapshot has reached it.
    pub fn crash_in_snapshot(&mut self, frame: u64, polls: u64) {
        self.crash_in_snapshot = Some((frame, polls));
    }

    /// Makes the node crash `polls` polls after it has reached `point`.
    pub fn crash_near(&mut self, point: Point, polls: u64, death: Death) {
        self.crash_near = Some((point, polls, death));
    }

    /// Gives a node a new disk, and a new replica that has to join the group.
    pub fn replace(&mut self, replica: ReplicaId) {
        self.disk.wipe();
        self.assign(replica);
    }

    /// Gives a node a new replica that has to join the group.
    pub fn assign(&mut self, replica: ReplicaId) {
        self.replica = replica;
        self.tenure = Tenure::Member;
        self.is_initial_member = false;
    }

    /// Whether no process runs or starts.
    pub fn is_down(&self) -> bool {
        matches!(self.process, Process::Down)
    }
}
