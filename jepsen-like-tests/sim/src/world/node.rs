//! A simulated node's process, and how it handles requests. It assembles the production log and store as a real node
//! does.

use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use quorate_raft_log::{
    AsyncRuntime, DeviceOp, Group, Hooks, LogDevice, LogKey, LogOptions, LogPosition, ProposeError, RaftLog,
    ReplicaId, StateMachine, WriterMode,
};
use quorate_records::Store;
use quorate_replica::{ShardMachine, flush, swap};
use quorate_series::{Matcher, SampleColumns};
use quorate_storage::{
    Compaction, LogPosition as StoragePosition, PendingFlush, SelectLimits, Shard, StorageError,
};

use super::machine::Watched;
use super::{World, records};
use crate::content::{Content, Order};
use crate::disk::{Disk, FaultyDevice, Watcher};
use crate::extras::Extras;
use crate::model::Samples;
use crate::network::{Address, Attached, GROUP, Link};
use crate::plan::Point;
use crate::random::Random;
use crate::records::files::Work;
use crate::records::record::Choice;
use crate::runtime::{Life, NodeRuntime as R, abort};
use crate::series::{Selector, TENANTS};
use crate::value::Value;

/// What runs on a node.
#[derive(Clone)]
pub struct Running {
    /// The process.
    pub life: Arc<Life>,
    /// The node's log.
    pub log: Arc<RaftLog<R>>,
    /// The node's Raft group.
    pub group: Group<R>,
    /// What the node's replica stores.
    pub held: Held,
    gate: Arc<tokio::sync::Mutex<()>>,
}

/// What a replica stores.
#[derive(Clone)]
pub enum Held {
    /// Samples.
    Shard(Arc<Shard>),
    /// Spans or lines.
    Records(Arc<Store>),
}

impl Held {
    /// Returns the record store, or `None` for a shard.
    pub fn records(self) -> Option<Arc<Store>> {
        match self {
            Held::Shard(_) => None,
            Held::Records(store) => Some(store),
        }
    }

    fn machine(self, world: &Arc<World>, node: Address, disk: Arc<Disk>) -> Arc<dyn StateMachine> {
        match self {
            Held::Shard(shard) => {
                let watched = Arc::new(Watched {
                    shard: shard.clone(),
                    disk,
                    node,
                    world: Arc::downgrade(world),
                });
                Arc::new(ShardMachine::new(shard, watched))
            }
            Held::Records(store) => Arc::new(records::Watched::new(world, node, store)),
        }
    }
}

/// Reports all writes of the log to the observer.
struct Writes {
    world: Weak<World>,
    node: Address,
    /// The state machine, or `None` while a replica is being erased.
    machine: Option<Weak<dyn StateMachine>>,
}

impl Watcher for Writes {
    fn writing(&self, device: &dyn LogDevice, ops: &[DeviceOp]) {
        let machine = self.machine.as_ref().and_then(Weak::upgrade);
        if let (Some(world), Some(Ok(durable))) =
            (self.world.upgrade(), machine.map(|machine| machine.durable()))
        {
            let durable = durable.position.map(|position| position.index);
            world.observer().writing(self.node, device, ops, durable);
            for op in ops {
                match op {
                    DeviceOp::Vote(..) => world.at_point(self.node, Point::Vote),
                    DeviceOp::Truncate(..) => world.at_point(self.node, Point::Truncate),
                    _ => {}
                }
            }
        }
    }
}

/// Opens all components of a node, in the same order as a real node.
pub async fn open(
    world: Arc<World>,
    node: Address,
    replica: ReplicaId,
    is_initial_member: bool,
    disk: Arc<Disk>,
    life: Arc<Life>,
) -> anyhow::Result<Running> {
    let mounted = disk.mount().context("opening the database")?;
    world.mounted(node, mounted.db.clone());
    let held = if world.plan.has_records {
        Held::Records(records::open(
            world.plan.signal,
            &disk.records().join(replica.to_string()),
        )?)
    } else {
        Held::Shard(mounted.store.open_shard(GROUP, replica)?)
    };
    let machine = held.clone().machine(&world, node, disk.clone());
    let durable = machine.durable()?.position.map(|position| position.index);
    world.observer().stands(node, durable);
    match &held {
        Held::Shard(shard) => check_recovered(&world, node, shard, "a restart"),
        Held::Records(store) => records::check_all(&world, node, store, "a restart"),
    }
    let watcher = Arc::new(Writes {
        world: Arc::downgrade(&world),
        node,
        machine: Some(Arc::downgrade(&machine)),
    });
    let device = FaultyDevice::new(&mounted, disk, watcher)?;
    let found = device.recover(LogKey {
        group: GROUP,
        replica,
    })?;
    world.observer().recovered(node, replica, &found);
    world
        .observer()
        .replicated(|copies| copies.recovered(replica, &found, durable));
    let others: Vec<LogKey> = device
        .logs()?
        .into_iter()
        .filter(|log| log.replica != replica)
        .collect();
    ensure!(others.is_empty(), "erased logs are back: {others:?}");
    let gate: Arc<tokio::sync::Mutex<()>> = Arc::default();
    let log = open_log(&world, node, device)?;
    world.hub.attach(
        node,
        Attached {
            log: log.clone(),
            life: life.clone(),
            gate: gate.clone(),
        },
    );
    let mut config = world.plan.group_config();
    if is_initial_member {
        let voters: Vec<ReplicaId> = (1..=world.plan.nodes).map(|n| 100 + n).collect();
        config = config.with_initial_voters(&voters);
    }
    let group = log.open_group(GROUP, replica, machine, config).await?;
    let running = Running {
        life,
        log,
        group,
        held,
        gate,
    };
    drop(R::spawn(flushes(
        Arc::downgrade(&world),
        node,
        running.clone(),
        world.plan.flush_every,
    )));
    if let Some(store) = running.held.clone().records() {
        let random = Random::new(world.plan.seed).fork("compactions", node);
        drop(R::spawn(records::compactions(
            Arc::downgrade(&world),
            node,
            store,
            random,
        )));
    }
    Ok(running)
}

fn open_log(world: &World, node: Address, device: Arc<FaultyDevice>) -> anyhow::Result<Arc<RaftLog<R>>> {
    let link = Arc::new(Link {
        hub: world.hub.clone(),
        node,
    });
    let group_fatal = Arc::new(move |_, _, reason: &str| abort(&format!("the group stopped: {reason}")));
    let hooks = Hooks {
        on_fatal: Arc::new(abort),
        on_group_fatal: group_fatal.clone(),
        on_contradiction: group_fatal,
    };
    let options = LogOptions {
        writer: WriterMode::Task,
        // Use a small batch size, so that even the small simulated entries are split over several batches.
        low_batch_bytes: 1 << 10,
        ..LogOptions::default()
    };
    Ok(Arc::new(RaftLog::open(device, link, options, hooks)?))
}

/// Erases a replica that has left the group: first its rows, then its log. A real node does the same if it finds such a
/// replica when it starts.
pub async fn erase(
    world: Arc<World>,
    node: Address,
    replica: ReplicaId,
    disk: Arc<Disk>,
) -> anyhow::Result<()> {
    let mounted = disk.mount().context("opening the database")?;
    world.mounted(node, mounted.db.clone());
    let watcher = Arc::new(Writes {
        world: Arc::downgrade(&world),
        node,
        machine: None,
    });
    let log = open_log(&world, node, FaultyDevice::new(&mounted, disk.clone(), watcher)?)?;
    world.at_point(node, Point::Erase);
    if world.plan.has_records {
        let dir = disk.records().join(replica.to_string());
        world.working(node, Work::Erasure, || Store::erase(&dir))?;
        ensure!(!dir.exists(), "files are left");
    } else {
        let is_gone = mounted
            .store
            .drop_shard(GROUP, replica, &mut || ControlFlow::Continue(()))?;
        ensure!(is_gone, "rows are left");
    }
    disk.note_ingested();
    log.erase_group(GROUP, replica).await?;
    let left = log.stored_replicas().await?;
    ensure!(left.is_empty(), "logs are left: {left:?}");
    Ok(())
}

/// Compares a shard's contents with what the model expects at the shard's applied index.
pub fn check_recovered(world: &World, node: Address, shard: &Shard, what: &str) {
    let index = shard.applied().map(|position| position.index);
    let read = scan(world, shard).and_then(|all| Ok((all, Extras::of(shard, &world.catalogue)?)));
    match read {
        Ok((all, extras)) => {
            let what = format!("node {node} after {what}");
            let mut observer = world.observer();
            let expected = observer.model.read(index, |_| true, i64::MIN, i64::MAX);
            observer.read(&what, index, &all, &expected);
            observer.read_extras(&what, index, &extras);
        }
        Err(error) => world.violate(
            "crashed",
            format!("node {node} can't be read after {what}: {error}"),
        ),
    }
}

/// Every sample of a replica.
pub fn scan(world: &World, shard: &Shard) -> Result<Samples, StorageError> {
    let mut all = Samples::new();
    for tenant in 0..TENANTS.len() {
        select(world, shard, tenant, &[], (i64::MIN, i64::MAX), &mut all)?;
    }
    Ok(all)
}

fn select(
    world: &World,
    shard: &Shard,
    tenant: usize,
    matchers: &[Matcher],
    window: (i64, i64),
    into: &mut Samples,
) -> Result<(), StorageError> {
    let limits = SelectLimits::default();
    let mut columns = SampleColumns::new();
    for selected in shard.select(TENANTS[tenant], matchers, window.0, window.1, &limits)? {
        selected.samples(&mut columns)?;
        if columns.is_empty() {
            continue;
        }
        // A series that nobody wrote gets an invalid number, so that the observer reports it as invented.
        let series = world.catalogue.find(tenant, &selected.labels).unwrap_or(u32::MAX);
        let samples = columns.iter().enumerate().map(|(at, (t, number))| {
            let histogram = columns.histogram(at).map(|histogram| &**histogram);
            (t, Value::read(number, histogram))
        });
        let samples = samples.collect();
        into.insert(series, samples);
    }
    Ok(())
}

/// A flush is followed by a compaction of all flushed data if its log index is a multiple of this.
const FLUSHES_PER_COMPACTION: u64 = 3;

/// Flushes from time to time and purges the log, until the process ends.
async fn flushes(world: Weak<World>, node: Address, running: Running, every: Duration) {
    let mut random = match world.upgrade() {
        Some(world) => Random::new(world.plan.seed).fork("flushes", node),
        None => return,
    };
    loop {
        let half = every.as_millis() as u64 / 2;
        R::sleep(Duration::from_millis(half + random.between(0, 2 * half))).await;
        let Some(world) = world.upgrade() else { return };
        flush_and_purge(&world, node, &running).await;
    }
}

/// Flushes once and purges the log.
pub async fn flush_and_purge(world: &World, node: Address, running: &Running) {
    match flush_steps(world, node, running).await {
        Ok(Some(index)) => {
            world.at_point(node, Point::Purge);
            let keep_from = index.saturating_sub(world.plan.keep_entries);
            if let Ok(Some(upto)) = running.group.purge(keep_from).await {
                world.counts().purges += 1;
                world.trace(format_args!("node {node} purges up to {upto}"));
            }
        }
        Ok(None) => {}
        Err(error) => abort(&format!("a flush failed: {error}")),
    }
}

async fn flush_steps(world: &World, node: Address, running: &Running) -> anyhow::Result<Option<u64>> {
    let shard = match &running.held {
        Held::Shard(shard) => shard,
        Held::Records(store) => {
            world.at_point(node, Point::Flush);
            return Ok(records::flush(world, node, store)?);
        }
    };
    let _alone = running.gate.lock().await;
    let written = |pending: &PendingFlush| {
        world.with_node(node, |state| state.disk.note_ingested());
        world.trace(format_args!(
            "node {node} flushes up to {}",
            pending.position.index
        ));
        world.at_point(node, Point::Flush);
    };
    let Some(index) = flush(shard, &running.log, written).await? else {
        return Ok(None);
    };
    world.counts().flushes += 1;
    world.trace(format_args!("node {node} flushed up to {index}"));
    if index % FLUSHES_PER_COMPACTION == 0 {
        merge(world, node, shard, &running.log).await?;
    }
    Ok(Some(index))
}

/// Compacts all flushed data.
async fn merge(
    world: &World,
    node: Address,
    shard: &Arc<Shard>,
    log: &RaftLog<R>,
) -> Result<(), StorageError> {
    let Some(merged) = shard.compact(Compaction::All, &mut |_| ControlFlow::Continue(()))? else {
        return Ok(());
    };
    world.with_node(node, |state| state.disk.note_ingested());
    world.trace(format_args!("node {node} merged {} blocks", merged.inputs()));
    world.at_point(node, Point::Flush);
    swap(shard, merged, log).await.map(drop)
}

/// A node's response to a write.
pub enum WriteResponse {
    /// The command was committed. The fields are its log position, its bytes and the reply.
    Done(LogPosition, Bytes, Bytes),
    /// The node isn't the leader, and proposed nothing. The field is the leader's replica, if that is known.
    NotLeader(Option<ReplicaId>),
    /// Nothing was proposed.
    Refused,
    /// The command may or may not be committed.
    Unknown,
}

/// Stamps a command with the node's clock and proposes it.
pub async fn write(
    world: Arc<World>,
    node: Address,
    group: Group<R>,
    order: Order,
    limit: Duration,
) -> WriteResponse {
    let now_ms = world.clock_ms(node);
    let content = Content { now_ms, order };
    let command = content.encode(&world.catalogue, world.plan.signal);
    world.observer().proposing(&command, content);
    match group.propose_within(command.clone(), limit).await {
        Ok(committed) => WriteResponse::Done(committed.position, command, committed.reply),
        Err(ProposeError::NotLeader { leader }) => WriteResponse::NotLeader(leader),
        // Nothing was proposed.
        Err(
            ProposeError::Overloaded { .. }
            | ProposeError::TooLarge { .. }
            | ProposeError::NoQuorum(_)
            | ProposeError::QuorumLost(_)
            | ProposeError::Stalled,
        ) => WriteResponse::Refused,
        Err(ProposeError::OutcomeUnknown(_) | ProposeError::Stopped(_)) => WriteResponse::Unknown,
    }
}

/// What to read.
#[derive(Debug, Clone)]
pub struct Query {
    /// The series.
    pub selector: Selector,
    /// The time range, including both ends.
    pub window: (i64, i64),
    /// Whether to ask the leader for the read index first.
    pub linearizable: bool,
    /// The records to search for, if the group is a record group.
    pub choice: Option<Choice>,
}

/// Returns the index that the replica has applied and the samples that it reads. Returns `None` if a linearizable read
/// can't get or apply its read index in time. A record store has no samples, so it is searched instead, and the result
/// is checked here.
pub async fn read(
    world: Arc<World>,
    node: Address,
    Running { group, held, .. }: Running,
    query: Query,
    limit: Duration,
) -> Option<Result<(Option<u64>, Samples), StorageError>> {
    if query.linearizable {
        let index = group.read_index(limit).await.ok()?;
        group.wait_applied(index, limit).await.ok()?;
    }
    let mut samples = Samples::new();
    let shard = match held {
        Held::Shard(shard) => shard,
        Held::Records(store) => {
            return Some(Ok((
                records::search(&world, node, &store, &query.choice?),
                samples,
            )));
        }
    };
    let applied = shard.applied().map(|StoragePosition { index, .. }| index);
    let selected = select(
        &world,
        &shard,
        query.selector.tenant,
        &query.selector.matchers(),
        query.window,
        &mut samples,
    );
    Some(selected.map(|()| (applied, samples)))
}
