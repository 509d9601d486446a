//! Carries out one run. It injects faults while clients work, heals the faults, and then checks that all data is there
//! and that the group works again.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::AsyncRuntime;

use crate::availability;
use crate::clients::Worker;
use crate::content::Order;
use crate::extras::Extras;
use crate::model::Samples;
use crate::nemesis;
use crate::network::Conditions;
use crate::observer::Violation;
use crate::plan::{Client, Duty, Plan};
use crate::quiescence;
use crate::runtime::{Death, Life, NodeRuntime as R};
use crate::series::Catalogue;
use crate::world::node::{self, Held, WriteResponse};
use crate::world::records::check_all;
use crate::world::{Counts, World};

/// How long the healed cluster may take to agree again.
const CONVERGE_LIMIT: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(100);

/// How to run.
#[derive(Debug, Clone, Copy, Default)]
pub struct RunOptions {
    /// Whether to keep the lines of the trace, and not only their digest.
    pub keep_trace: bool,
    /// Whether to record what the executor does: every poll, wake, timer and random number.
    pub keep_schedule: bool,
}

/// What came out of a run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The rule that was broken, if any.
    pub violation: Option<Violation>,
    /// The virtual time that the run took.
    pub simulated: Duration,
    /// What happened.
    pub counts: Counts,
    /// The number of acknowledged requests, and the number of acknowledged samples.
    pub acked: (u64, u64),
    /// The number of reads that were compared with the model, and how many of them were linearizable.
    pub reads: (u64, u64),
    /// Entries that were applied.
    pub entries: u64,
    /// Checksums of replicas that were compared.
    pub compared: u64,
    /// The numbers of deletions and of retired series.
    pub gone: (u64, u64),
    /// Series that ended.
    pub ended: u64,
    /// Series that were refused because of a limit.
    pub over_limit: u64,
    /// The digest of the trace, and the number of its lines.
    pub digest: (u64, u64),
    /// The trace, if kept.
    pub trace: Option<String>,
    /// The executor's trace, if kept.
    pub schedule: Vec<String>,
}

/// Returns the directory for the simulated disks, which is in memory if possible.
pub fn scratch() -> PathBuf {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        memory.to_owned()
    } else {
        std::env::temp_dir()
    }
}

/// Runs a plan on this thread.
pub fn run(plan: Plan, catalogue: &Arc<Catalogue>, options: RunOptions) -> anyhow::Result<Outcome> {
    let directory = tempfile::Builder::new()
        .prefix("quorate-sim-")
        .tempdir_in(scratch())?;
    let seed = plan.seed;
    let root = directory.path().to_owned();
    let catalogue = catalogue.clone();
    let simulation = async move {
        let life = Life::current().unwrap_or_else(|| panic!("the world has no life"));
        let world = World::new(plan, &root, life, catalogue, options.keep_trace)?;
        let watching = Arc::downgrade(&world);
        quorate_fault::watch_syncs(move |path| {
            if let Some(world) = watching.upgrade() {
                world.before_sync(path);
            }
        });
        Ok::<_, anyhow::Error>(history(world).await)
    };
    let (outcome, schedule) = R::simulate(seed, options.keep_schedule, simulation);
    let mut outcome = outcome.map_err(|death| anyhow::anyhow!("the simulation failed: {death:?}"))??;
    outcome.schedule = schedule;
    Ok(outcome)
}

async fn history(world: Arc<World>) -> Outcome {
    let script = world.clone();
    let (finished, done) = tokio::sync::oneshot::channel();
    world.spawn(async move {
        act(&script).await;
        // Nobody waits for this message if a rule was broken first.
        let _ = finished.send(());
    });
    let halted = Box::pin(world.halted());
    futures_util::future::select(Box::pin(done), halted).await;
    world.close();
    for node in world.all_nodes() {
        if let Some(life) = world.life_of(node) {
            life.kill(Death::Stopped);
        }
    }
    let observer = world.observer();
    let mut trace = world.trace_of();
    world.counts().records.add(&observer.records.counts);
    Outcome {
        violation: observer.violation().cloned(),
        simulated: R::now(),
        counts: *world.counts(),
        acked: (observer.acked_requests, observer.acked_samples),
        reads: (observer.reads, observer.linearizable),
        entries: observer.applied_len(),
        compared: observer.compared,
        gone: (observer.model.deletions(), observer.model.retired()),
        ended: observer.model.ended(),
        over_limit: observer.model.refused(),
        digest: trace.digest(),
        trace: trace.take(),
        schedule: Vec::new(),
    }
}

/// Runs all phases in order.
async fn act(world: &Arc<World>) {
    for node in world.nodes() {
        world.start(node).await;
    }
    // A run with moves doesn't need this task, because a move makes its own membership changes.
    if !world.plan.has_moves() {
        world.spawn(nemesis::reconcile(world.clone()));
    }
    if !world.plan.has_records {
        propose_limits(world).await;
    }
    if let Some(case) = &world.plan.network {
        availability::play(world, case).await;
        return prove(world, "after healing").await;
    }
    let mut doing = Vec::new();
    for (at, fault) in world.plan.faults.clone() {
        doing.push(R::spawn(nemesis::inflict(world.clone(), at, fault)));
    }
    let until = R::now() + world.plan.lasts;
    for client in world.plan.clients.clone() {
        doing.push(R::spawn(Worker::new(world.clone(), client).work(until)));
    }
    R::sleep(world.plan.lasts).await;
    for task in doing {
        let _ = task.await;
    }
    heal(world).await;
    prove(world, "after healing").await;
    flush_all(world).await;
    world.trace(format_args!("power cut of all nodes"));
    for node in world.nodes() {
        world.with_node(node, |state| state.set_down(Duration::from_millis(100)));
        if let Some(life) = world.life_of(node) {
            life.kill(Death::PowerCut);
        }
    }
    prove(world, "after the last power cut").await;
    // The faults for a quiescent group test only the Raft log, so it is enough to inject them in runs with a shard.
    if world.plan.has_records {
        return;
    }
    for trap in quiescence::traps(world.plan.seed) {
        quiescence::spring(world, trap).await;
        prove(world, &format!("after {trap:?}")).await;
    }
}

/// Proposes the plan's limits. They are replicated through the log like everything else.
async fn propose_limits(world: &Arc<World>) {
    let limits = world.plan.limits;
    let deadline = R::now() + CONVERGE_LIMIT;
    while R::now() < deadline {
        R::sleep(LOOK).await;
        let Some((node, running)) = world.leader().and_then(|n| Some((n, world.running(n)?))) else {
            continue;
        };
        let to = world.clone();
        let group = running.group.clone();
        let proposed = running
            .life
            .spawn(async move { node::write(to, node, group, Order::Limits(limits), CONVERGE_LIMIT).await });
        if let Ok(WriteResponse::Done(..)) = proposed.await {
            return;
        }
    }
    world.violate("not_live", "the new cluster has no leader that commits".into());
}

/// Heals all faults that are still in effect.
async fn heal(world: &Arc<World>) {
    world.trace(format_args!("healing"));
    let calm = Conditions {
        loss_permille: 0,
        ..world.plan.conditions
    };
    world.hub.set_conditions(calm);
    world.disarm();
    for node in world.all_nodes() {
        world.with_node(node, |state| {
            state.set_down(Duration::from_millis(100));
            state.spare();
        });
        if let Some(life) = world.life_of(node) {
            life.spare();
        }
    }
}

/// Waits until the nodes have converged on the members, the leader and the log. Then checks that the cluster serves
/// requests, and compares all its data with the model.
async fn prove(world: &Arc<World>, when: &str) {
    if let Err(last) = converge(world).await {
        return world.violate("not_live", format!("{when}: {last}"));
    }
    let client = Client {
        duty: Duty::Write,
        number: 1_000,
        pause: LOOK,
    };
    if !Worker::new(world.clone(), client).is_served().await {
        return world.violate("not_live", format!("{when}: the cluster doesn't serve"));
    }
    if let Err(last) = converge(world).await {
        return world.violate("not_live", format!("{when}, having served: {last}"));
    }
    let mut sums = Vec::new();
    for node in world.nodes() {
        let Some(running) = world.running(node) else {
            return world.violate("not_live", format!("{when}: node {node} went away"));
        };
        let shard = match &running.held {
            Held::Shard(shard) => shard,
            Held::Records(store) => {
                check_all(world, node, store, &format!("the proof {when}"));
                continue;
            }
        };
        let read = node::scan(world, shard)
            .and_then(|all| Ok((all, Extras::of(shard, &world.catalogue)?, shard.checksum()?)));
        let (all, extras, sum): (Samples, Extras, _) = match read {
            Ok(read) => read,
            Err(error) => return world.violate("crashed", format!("{when}: node {node}: {error}")),
        };
        let index = sum.position.map(|position| position.index);
        let what = format!("node {node} {when}");
        let mut observer = world.observer();
        let expected = observer.model.read(index, |_| true, i64::MIN, i64::MAX);
        observer.read(&what, index, &all, &expected);
        observer.read_extras(&what, index, &extras);
        observer.scanned(&what, &all);
        drop(observer);
        sums.push((index, sum.checksum, sum.samples));
        world.trace(format_args!("{what}: {sum:?}"));
    }
    if sums.windows(2).any(|pair| pair[0] != pair[1]) {
        world.violate("diverged", format!("{when}: {sums:?}"));
    }
}

/// Waits until every node is up, agrees on the members and a leader, and has applied everything.
async fn converge(world: &Arc<World>) -> Result<(), String> {
    let deadline = R::now() + CONVERGE_LIMIT;
    loop {
        let last = match agreed(world).await {
            Ok(()) => return Ok(()),
            Err(last) => last,
        };
        if R::now() >= deadline {
            return Err(last);
        }
        R::sleep(LOOK).await;
    }
}

async fn agreed(world: &Arc<World>) -> Result<(), String> {
    let mut running = Vec::new();
    for node in world.nodes() {
        running.push(
            world
                .running(node)
                .ok_or_else(|| format!("node {node} is down"))?,
        );
    }
    let wanted = nemesis::wanted(world);
    let leader = world.leader().ok_or("no node leads")?;
    let leader = world.running(leader).ok_or("the leader went away")?;
    let status = leader.group.status();
    let voters: std::collections::BTreeSet<u64> = status.voters.iter().flatten().copied().collect();
    if voters != wanted || status.is_joint() {
        return Err(format!(
            "the members are {:?}, wanted are {wanted:?}",
            status.voters
        ));
    }
    let group = leader.group.clone();
    let pending = leader
        .life
        .spawn(async move { group.read_index(Duration::from_secs(2)).await });
    drop(leader);
    let index = pending
        .await
        .map_err(|_| "the leader died".to_owned())?
        .map_err(|error| format!("no read index: {error}"))?;
    for one in &running {
        let applied = one.group.applied().map(|position| position.index);
        if applied != Some(index) {
            let replica = one.group.replica();
            return Err(format!(
                "replica {replica} applied {applied:?} of {index}: {:?}",
                one.group.status()
            ));
        }
    }
    Ok(())
}

async fn flush_all(world: &Arc<World>) {
    for node in world.nodes() {
        let Some(running) = world.running(node) else {
            continue;
        };
        let life = running.life.clone();
        let world = world.clone();
        let flushed = life.spawn(async move { node::flush_and_purge(&world, node, &running).await });
        let _ = flushed.await;
    }
}
