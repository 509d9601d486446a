//! Injects the faults of a plan, and keeps the group's membership in line with the replicas that the nodes have.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, GroupMembership, MaxLag, MemberProgress, MembershipChange, ReplicaId};

use crate::clients::Worker;
use crate::moves::move_replica;
use crate::network::{Address, CLIENTS, Conditions};
use crate::plan::{Client, Duty, Fault, Victim};
use crate::runtime::{Death, NodeRuntime as R};
use crate::world::World;
use crate::world::node::Running;

const LOOK: Duration = Duration::from_millis(50);
/// In a rolling restart, how long a node may take to stop or to start before the next node is restarted.
const RESTART_LIMIT: Duration = Duration::from_secs(5);
/// The time within which a follower without a leader asks for votes again, unless another fault prevents that.
const REQUEST_WITHIN: Duration = Duration::from_secs(1);
/// Link conditions under which an election and a write fit into half a lease. Only half is available, because the other
/// half may already have passed since the last heartbeat.
const QUICK: Conditions = Conditions {
    delay_min: Duration::from_micros(100),
    delay_max: Duration::from_micros(500),
    loss_permille: 0,
    duplicate_permille: 0,
};

fn address_of(world: &World, victim: Victim) -> Option<Address> {
    match victim {
        Victim::Node(node) => Some(node),
        Victim::Leader => world.leader(),
    }
}

/// Injects one fault and heals it. Returns when it is over.
pub async fn inflict(world: Arc<World>, at: Duration, fault: Fault) {
    R::sleep(at).await;
    world.trace(format_args!("fault {fault:?}"));
    match fault {
        Fault::CrashAt {
            victim,
            crash,
            polls,
            down,
        } => {
            let Some(node) = address_of(&world, victim) else {
                return;
            };
            world.with_node(node, |state| state.set_down(down));
            if let Some(life) = world.life_of(node) {
                life.kill_after(polls, crash.death());
            }
        }
        Fault::CrashTogether { nodes, crash, down } => {
            for node in nodes {
                world.with_node(node, |state| state.set_down(down));
                if let Some(life) = world.life_of(node) {
                    life.kill(crash.death());
                }
            }
        }
        Fault::Cut { links, lasts } => cut(&world, &links, lasts).await,
        Fault::CutLeader {
            lasts,
            one_way,
            clients,
        } => {
            let Some(leader) = world.leader() else { return };
            let others = world.nodes().into_iter().filter(|node| *node != leader);
            let mut links: Vec<(Address, Address)> = others.map(|other| (leader, other)).collect();
            if !one_way {
                let back: Vec<_> = links.iter().map(|(from, to)| (*to, *from)).collect();
                links.extend(back);
            }
            if clients {
                links.push((leader, CLIENTS));
            }
            cut(&world, &links, lasts).await;
        }
        Fault::BadLinks { conditions, lasts } => {
            world.counts().others += 1;
            world.hub.set_conditions(conditions);
            R::sleep(lasts).await;
            world.hub.set_conditions(world.plan.conditions);
        }
        Fault::SlowDisk { victim, sync, lasts } => {
            let Some(node) = address_of(&world, victim) else {
                return;
            };
            world.counts().others += 1;
            let disk = world.with_node(node, |state| state.disk.clone());
            disk.set_behaviour(|behaviour| behaviour.sync_max = sync);
            R::sleep(lasts).await;
            disk.set_behaviour(|behaviour| behaviour.sync_max = world.plan.behaviour.sync_max);
        }
        Fault::FailSync { victim, down } => {
            let Some(node) = address_of(&world, victim) else {
                return;
            };
            world.with_node(node, |state| {
                state.set_down(down);
                state.fail_sync();
            });
        }
        Fault::Pause { victim, lasts } => {
            let Some(life) = address_of(&world, victim).and_then(|node| world.life_of(node)) else {
                return;
            };
            world.counts().others += 1;
            life.pause();
            R::sleep(lasts).await;
            life.resume();
        }
        Fault::Clock { node, offset_ms } => {
            world.counts().others += 1;
            world.with_node(node, |state| state.clock_offset_ms = offset_ms);
        }
        Fault::LeaseTrap { first } => lease_trap(&world, first).await,
        Fault::CrashNear {
            victim,
            point,
            polls,
            crash,
            down,
        } => {
            let Some(node) = address_of(&world, victim) else {
                return;
            };
            world.with_node(node, |state| {
                state.set_down(down);
                state.crash_near(point, polls, crash.death());
            });
        }
        Fault::CrashBeforeSync(crash) => world.arm(crash),
        Fault::Transfers { times } => transfers(&world, times).await,
        Fault::RollingRestart => rolling_restart(&world).await,
        Fault::CrashInSnapshot {
            node,
            down,
            frame,
            polls,
        } => {
            world.with_node(node, |state| state.set_down(down));
            if let Some(life) = world.life_of(node) {
                life.kill(Death::PowerCut);
            }
            R::sleep(down).await;
            world.with_node(node, |state| {
                state.set_down(Duration::from_millis(200));
                state.crash_in_snapshot(frame, polls);
            });
        }
        Fault::Wipe { node } => wipe(&world, node).await,
        Fault::Move {
            source,
            crashes,
            cancel_after,
        } => move_replica(&world, source, crashes, cancel_after).await,
    }
}

async fn cut(world: &World, links: &[(Address, Address)], lasts: Duration) {
    world.counts().partitions += 1;
    world.hub.cut(links);
    R::sleep(lasts).await;
    world.hub.heal(links);
    world.trace(format_args!("healed {links:?}"));
}

/// See [`Fault::LeaseTrap`].
async fn lease_trap(world: &Arc<World>, first: Duration) {
    let Some(leader) = world.leader() else { return };
    let mut others: Vec<Address> = world.nodes().into_iter().filter(|n| *n != leader).collect();
    let candidate = others.remove(0);
    let both = |a: Address, b: Address| [(a, b), (b, a)];
    world.counts().others += 1;
    // Pause the writes, so that the candidate has the whole log and can win an election.
    world.hold_writes(true);
    R::sleep(LOOK * 8).await;
    let to_candidate = both(leader, candidate);
    world.hub.cut(&to_candidate);
    R::sleep(first).await;
    world.hub.set_conditions(QUICK);
    // Wait for the candidate's next vote request, and restart the other followers while it is in flight. The request
    // has to reach them just after their restart. If it came later, the leader's lease would have expired.
    let _ = R::timeout(REQUEST_WITHIN, world.hub.until_control(candidate, others[0])).await;
    let to_others: Vec<_> = others.iter().flat_map(|other| both(leader, *other)).collect();
    world.hub.cut(&to_others);
    for node in others {
        // The node restarts at once, and stands for election too.
        world.with_node(node, |state| state.set_down(Duration::ZERO));
        if let Some(life) = world.life_of(node) {
            life.kill(Death::Killed);
        }
    }
    world.hold_writes(false);
    let until = R::now() + Duration::from_secs(1);
    let client = |number| {
        let client = Client {
            duty: Duty::Write,
            number,
            pause: Duration::from_millis(5),
        };
        Worker::new(world.clone(), client).with_short_timeout()
    };
    let mut calls = Vec::new();
    for node in world.nodes() {
        let number = 2_000 + node * 10;
        if node != leader {
            calls.push(R::spawn(client(number).write_at(node, until)));
            continue;
        }
        for reader in 0..3 {
            calls.push(R::spawn(client(number + reader).read_at(leader, until)));
        }
    }
    for call in calls {
        let _ = call.await;
    }
    world.hub.heal(&to_candidate);
    world.hub.heal(&to_others);
    world.hub.set_conditions(world.plan.conditions);
}

async fn transfers(world: &Arc<World>, times: u64) {
    for turn in 0..times {
        if let Some(running) = world.leader().and_then(|leader| world.running(leader)) {
            let voters = running.group.status().voters;
            let others: Vec<ReplicaId> = voters
                .into_iter()
                .flatten()
                .filter(|replica| *replica != running.group.replica())
                .collect();
            if !others.is_empty() {
                let to = others[turn as usize % others.len()];
                let group = running.group.clone();
                let handed = running
                    .life
                    .spawn(async move { group.transfer_leader(to, Duration::from_secs(2)).await });
                drop(running);
                if let Ok(Ok(())) = handed.await {
                    world.counts().transfers += 1;
                }
            }
        }
        R::sleep(Duration::from_millis(150)).await;
    }
}

async fn rolling_restart(world: &Arc<World>) {
    world.counts().others += 1;
    for node in world.nodes() {
        if let Some(Running { life, log, .. }) = world.running(node) {
            let stopping = life.spawn(async move { log.shutdown().await });
            // Ignore the result. If another fault kills the node meanwhile, the shutdown never finishes, and that fault
            // restarts the node.
            let _ = R::timeout(RESTART_LIMIT, stopping).await;
            life.kill(Death::Stopped);
        }
        if world.with_node(node, |state| state.is_down()) {
            let _ = R::timeout(RESTART_LIMIT, world.start(node)).await;
        }
        R::sleep(LOOK * 4).await;
    }
}

/// Replaces a node's disk with an empty one, and starts the node with a new replica. A plan does this at most once,
/// because a committed entry may be on only two disks, and a second wipe could lose it.
async fn wipe(world: &Arc<World>, node: Address) {
    if let Some(life) = world.life_of(node) {
        // Use `Death::Stopped`. After any other kind of death, the node would be restarted automatically with its old
        // replica.
        life.kill(Death::Stopped);
    }
    if !world.with_node(node, |state| state.is_down()) {
        return;
    }
    let replica = world.new_replica();
    world.counts().wipes += 1;
    world.with_node(node, |state| state.replace(replica));
    world.hub.home(replica, node);
    world.trace(format_args!("node {node} has a new disk and replica {replica}"));
    world.start(node).await;
}

/// Returns the replicas that the group should have.
pub fn wanted(world: &World) -> BTreeSet<ReplicaId> {
    let nodes = world.nodes();
    nodes
        .into_iter()
        .map(|node| world.with_node(node, |state| state.replica))
        .collect()
}

/// Returns the next membership change, or `None` if the goal is reached: the replicas in `wanted` are the only members,
/// and all of them are voters.
fn next_change(membership: &GroupMembership, wanted: &BTreeSet<ReplicaId>) -> Option<MembershipChange> {
    let missing = &(wanted - &membership.voters) - &membership.learners;
    if membership.is_joint {
        Some(MembershipChange::LeaveJoint)
    } else if !missing.is_empty() {
        Some(MembershipChange::AddLearners(missing))
    } else if membership.voters != *wanted {
        Some(MembershipChange::SetVoters(wanted.clone()))
    } else if !membership.learners.is_empty() {
        Some(MembershipChange::RemoveLearners(membership.learners.clone()))
    } else {
        None
    }
}

/// Replaces the replicas of wiped nodes, with the same membership changes that a leader's node makes.
pub async fn reconcile(world: Arc<World>) {
    let limit = Duration::from_secs(3);
    let max_lag = MaxLag {
        time: limit,
        unapplied_entries: u64::MAX,
    };
    loop {
        R::sleep(LOOK * 4).await;
        let wanted = wanted(&world);
        let Some(running) = world.leader().and_then(|leader| world.running(leader)) else {
            continue;
        };
        let group = running.group.clone();
        if next_change(&group.membership(), &wanted).is_none() {
            continue;
        }
        let change = running.life.spawn(async move {
            loop {
                let noted = group.membership();
                let Some(change) = next_change(&noted, &wanted) else {
                    return Ok(());
                };
                if let MembershipChange::SetVoters(voters) = &change {
                    for replica in voters.difference(&noted.voters) {
                        if group.progress_of(*replica, max_lag).await != MemberProgress::CaughtUp {
                            return Err(format!("replica {replica} is behind"));
                        }
                    }
                }
                let changed = group.change_membership_if(&noted, change, limit).await;
                changed.map_err(|error| error.to_string())?;
            }
        });
        drop(running);
        if let Ok(changed) = change.await {
            world.trace(format_args!("members: {changed:?}"));
        }
    }
}
