//! Checks that the group stays available during partial network failures (AVL-1 to AVL-3).
//!
//! A run has one [`Case`]. The case's network fault begins once the group has settled, and persists. Starting ten
//! seconds later, each node that the case expects to serve requests must repeatedly commit a write and get a read
//! index. The usual clients run at the same time, so the observer still checks that nothing is lost and that no read is
//! stale.

mod agent;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_raft_log::{AsyncRuntime, Role};

use self::agent::{Agent, Agents};
use crate::clients::Worker;
use crate::content::Order;
use crate::impairments::{Address, Impairments, Pair};
use crate::network_case::{Case, FIRST_LEADER, Fate, Remedies, Trouble, links_of};
use crate::runtime::NodeRuntime as R;
use crate::world::World;
use crate::world::node::{self, WriteResponse};

/// The time within which the group has to work again after the network changes.
const WORKS_WITHIN: Duration = Duration::from_secs(10);
/// The part of `WORKS_WITHIN` that an election may take. The new leader needs a few more round trips to commit.
const ELECTS_WITHIN: Duration = Duration::from_secs(8);
/// The time after which a request counts as failed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one attempt of a request waits for a node, before the request is retried.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_500);
const PAUSE: Duration = Duration::from_millis(250);
/// The length of a burst of packet loss. It is longer than the election timeouts that followers use if the leader is
/// nearby, and shorter than the timeouts that they use if the leader is 150 ms away.
const BURST: Duration = Duration::from_millis(1_300);
const SETTLES_WITHIN: Duration = Duration::from_secs(30);

/// Injects the case's network trouble into a running group, checks availability, and heals the trouble.
pub(crate) async fn play(world: &Arc<World>, case: &Case) {
    let agents = agent::start(world, case);
    R::sleep(WORKS_WITHIN).await;
    while world.leader() != Some(FIRST_LEADER) {
        if R::now() > SETTLES_WITHIN {
            return world.violate("not_live", "the preferred node doesn't get the leadership".into());
        }
        R::sleep(PAUSE).await;
    }
    let lasts = match case.trouble {
        Trouble::Regions | Trouble::RegionsWithFailovers => Duration::from_secs(600),
        Trouble::Flapping(_)
        | Trouble::Distant(_)
        | Trouble::Sites(..)
        | Trouble::NoNewConnections
        | Trouble::Narrow
        | Trouble::RegionsWithBursts => Duration::from_secs(60),
        _ => Duration::from_secs(20),
    };
    let until = R::now() + lasts;
    // Stop the clients after at most 15 s. A group that is always busy needs no heartbeats, so heartbeats would go
    // untested.
    let busy_until = until.min(R::now() + Duration::from_secs(15));
    let work = |client| R::spawn(Worker::new(world.clone(), client).work(busy_until));
    let clients: Vec<_> = world.plan.clients.clone().into_iter().map(work).collect();
    world.trace(format_args!("{case:?}"));
    world.counts().partitions += 1;
    let checked = async {
        if let Err((checker, detail)) = check(world, &agents, case, until).await {
            world.violate(checker, format!("{case:?}: {detail}"));
        }
    };
    futures_util::join!(inflict(world, &agents, case, until), join_all(clients), checked);
}

async fn inflict(world: &Arc<World>, agents: &Agents, case: &Case, until: Duration) {
    let hub = &world.hub;
    let trouble = &case.trouble;
    let all = links_of(case.nodes);
    let of = |node| {
        all.clone()
            .into_iter()
            .filter(move |(a, b): &Pair| *a == node || *b == node)
    };
    let mut lost: Vec<Pair> = Vec::new();
    hub.impair(|links| match trouble {
        Trouble::Lost(pairs) => lost.extend(pairs),
        Trouble::Refused(pairs) => links.refused.extend(pairs),
        Trouble::ClosedPort => links
            .refused_if_new
            .extend(of(FIRST_LEADER).filter(|(_, to)| *to == FIRST_LEADER)),
        Trouble::NoNewConnections => links.refused_if_new.extend(&all),
        Trouble::Sites(site, round_trip) => {
            let between = all
                .iter()
                .filter(|(from, to)| site.contains(from) != site.contains(to));
            links.delays.extend(between.map(|pair| (*pair, *round_trip / 2)));
        }
        Trouble::Distant(round_trip) => links
            .delays
            .extend(of(FIRST_LEADER).map(|pair| (pair, *round_trip / 2))),
        Trouble::Narrow => links.rates.extend(of(FIRST_LEADER).map(|pair| (pair, 125_000))),
        Trouble::BlackHole => links
            .black_holes
            .extend(of(FIRST_LEADER).filter(|(from, to)| *from != 5 && *to != 5)),
        Trouble::Regions | Trouble::RegionsWithoutOne | Trouble::RegionsWithBursts => {
            links.delays.extend(
                all.clone()
                    .into_iter()
                    .map(|pair| (pair, Duration::from_millis(70))),
            );
            links.jitter = Duration::from_millis(10);
            if *trouble == Trouble::Regions {
                links.repeated_permille = 10;
            } else if *trouble == Trouble::RegionsWithoutOne {
                lost.extend(of(3));
            }
        }
        Trouble::RegionsWithFailovers => {
            let delay = |pair: &Pair| (*pair, Duration::from_millis(95));
            links.delays.extend(all.iter().map(delay));
        }
        Trouble::Flapping(_) | Trouble::NoDiscovery => {}
    });
    let set_failing = |count| {
        agents[&FIRST_LEADER]
            .table
            .lock()
            .set_failing_sources("discovery", count)
    };
    set_failing(u32::from(*trouble == Trouble::NoDiscovery));
    hub.cut(&lost);
    while R::now() < until {
        if let Trouble::Flapping(period) = trouble {
            let link = [(FIRST_LEADER, 2), (2, FIRST_LEADER)];
            hub.cut(&link);
            R::sleep(*period).await;
            hub.heal(&link);
            R::sleep(*period).await;
        } else if *trouble == Trouble::RegionsWithFailovers {
            R::sleep(WORKS_WITHIN).await;
            let Some(leader) = world.leader() else { continue };
            let links: Vec<Pair> = of(leader).collect();
            hub.cut(&links);
            R::sleep(ELECTS_WITHIN).await;
            if world.leader() == Some(leader) {
                world.violate(
                    "unavailable",
                    format!("node {leader} has no successor after {ELECTS_WITHIN:?}"),
                );
            }
            hub.heal(&links);
        } else if *trouble == Trouble::RegionsWithBursts {
            let links = [(FIRST_LEADER, 2), (FIRST_LEADER, 3)];
            R::sleep(WORKS_WITHIN).await;
            hub.cut(&links);
            R::sleep(BURST).await;
            hub.heal(&links);
        } else {
            if *trouble == Trouble::Narrow {
                // The leader's own clients write three times as much as its links can carry.
                let limits = Order::Limits(world.plan.limits);
                (0..5).for_each(|_| drop(write_at(world, FIRST_LEADER, limits.clone())));
            }
            R::sleep(PAUSE).await;
        }
    }
    hub.heal(&lost);
    hub.impair(|links| *links = Impairments::default());
    set_failing(0);
}

/// Proposes an entry at a node. If the entry is committed, also gets a read index there. The result is `Unknown` if the
/// node isn't running or gets no read index.
fn write_at(world: &Arc<World>, node: Address, order: Order) -> impl Future<Output = WriteResponse> + use<> {
    let task = world.running(node).map(|running| {
        let world = world.clone();
        let group = running.group.clone();
        running.life.spawn(async move {
            let response = node::write(world, node, group.clone(), order, ATTEMPT_TIMEOUT).await;
            let is_unreadable = matches!(response, WriteResponse::Done(..))
                && group.read_index(ATTEMPT_TIMEOUT).await.is_err();
            if is_unreadable {
                WriteResponse::Unknown
            } else {
                response
            }
        })
    });
    async move {
        match task {
            Some(task) => task.await.unwrap_or(WriteResponse::Unknown),
            None => WriteResponse::Unknown,
        }
    }
}

/// Whether a request at `node` succeeds in time. The node asks its own replica first, if it has one, and then follows
/// the hints about the leader.
async fn serves(world: &Arc<World>, node: Address, agent: &Arc<Agent>) -> bool {
    let deadline = R::now() + REQUEST_TIMEOUT;
    let nodes = world.nodes();
    let is_usable = |other: Address| agent.table.lock().is_usable(other);
    let first = if nodes.contains(&node) { node } else { FIRST_LEADER };
    let mut guesses = nodes.iter().copied().cycle();
    let mut target = first;
    while R::now() < deadline {
        let path = world.hub.impair(|links| links.path(node, target));
        let order = Order::Limits(world.plan.limits);
        let is_new = !agent.table.lock().refuses_connections(target);
        agent.table.lock().note_traffic(target);
        let call = world
            .hub
            .call(&path, is_new, 0, || write_at(world, target, order));
        let response = R::timeout(ATTEMPT_TIMEOUT, Box::pin(call)).await;
        let leader = match response {
            Ok(Some(WriteResponse::Done(..))) => return true,
            Ok(Some(WriteResponse::NotLeader(leader))) => {
                leader.and_then(|leader| world.hub.address_of(leader))
            }
            Ok(None) => {
                agent.suspect(target);
                None
            }
            _ => None,
        };
        let leader = leader.filter(|leader| *leader != target && is_usable(*leader));
        target = leader
            .or_else(|| guesses.by_ref().take(nodes.len()).find(|other| is_usable(*other)))
            .unwrap_or(first);
        R::sleep(Duration::from_millis(10)).await;
    }
    false
}

/// Returns a node that still acts as the leader of an earlier term, although it can call every voter. This is checked
/// only for `Trouble::Refused`, and only while the group has a leader.
fn stale_leader(world: &World, case: &Case) -> Option<Address> {
    let (Trouble::Refused(links), Some(leader)) = (&case.trouble, world.leader()) else {
        return None;
    };
    let leads = |node| {
        world.running(node).is_some_and(|running| {
            running.group.status().role == Role::Leader && running.group.quorum_age() > REQUEST_TIMEOUT
        })
    };
    let calls_all = |node| links.iter().all(|(from, _)| *from != node);
    world
        .nodes()
        .into_iter()
        .find(|node| *node != leader && calls_all(*node) && leads(*node))
}

/// A violation: the name of the checker, and the details.
type Broken = (&'static str, String);

async fn check(world: &Arc<World>, agents: &Agents, case: &Case, until: Duration) -> Result<(), Broken> {
    let began = R::now();
    let connected = case.serving_nodes();
    let term = || {
        world
            .leader()
            .and_then(|node| Some(world.running(node)?.group.status().term))
    };
    let fate = case.fate_of_leader();
    let mut settled_term = term().filter(|_| fate == Some(Fate::Stays));
    let mut was_preferred = None;
    while !connected.is_empty() && R::now() + REQUEST_TIMEOUT < until {
        let at = R::now() - began;
        let leader = world.leader();
        let mut requests = Vec::new();
        for (node, agent) in agents {
            // Give a short timeout to the requests at nodes that aren't required to serve. They could otherwise hang
            // until the full timeout, and delay the next round of checks.
            let is_expected = case.remedies < Remedies::Relays || connected.contains(node);
            let limit = if is_expected { 2 * REQUEST_TIMEOUT } else { PAUSE };
            let world = world.clone();
            let node = *node;
            let agent = agent.clone();
            requests.push(R::spawn(async move {
                let served = R::timeout(limit, Box::pin(serves(&world, node, &agent))).await;
                matches!(served, Ok(true)).then_some(node)
            }));
        }
        let served: BTreeSet<Address> = join_all(requests).await.into_iter().flatten().flatten().collect();
        // Latency between regions is not a fault, so the group gets no time to recover from it.
        if at < WORKS_WITHIN && case.trouble != Trouble::Regions {
            R::sleep(PAUSE.min(WORKS_WITHIN - at)).await;
            continue;
        }
        let is_enough = match case.remedies {
            Remedies::Elections => !served.is_empty(),
            Remedies::Handovers => served.len() * 2 > agents.len(),
            Remedies::Relays => connected.iter().all(|node| served.contains(node)),
        };
        let state = format!("after {at:.1?} node {leader:?} leads, and nodes {served:?} serve");
        if !is_enough {
            return Err(("unavailable", state));
        }
        if let Some(stale) = stale_leader(world, case) {
            return Err((
                "stale_leader",
                format!("{state}, but node {stale} still takes itself for the leader"),
            ));
        }
        if fate == Some(Fate::GivesWay) && leader == Some(FIRST_LEADER) {
            return Err(("bad_leader", state));
        }
        let settled = *settled_term.get_or_insert(term().unwrap_or(0));
        let is_preferred = world.leader() == Some(FIRST_LEADER);
        let has_returned = !*was_preferred.get_or_insert(is_preferred) && is_preferred;
        let later_terms = match case.trouble {
            _ if fate == Some(Fate::Stays) => 0,
            Trouble::Flapping(_) => u64::MAX,
            // Allow up to two further terms. The leader that ended the outage may still hand over to a better voter.
            // That voter in turn hands over to the preferred node, if the preferred node's links are equally good.
            Trouble::Lost(_) | Trouble::Refused(_) => 1 + u64::from(has_returned),
            _ => 0,
        };
        if term() > Some(settled.saturating_add(later_terms)) {
            return Err(("leader_unseated", format!("{state}; term {settled} is over")));
        }
        // The pause is longer than a lease, so that heartbeats have to renew the lease.
        R::sleep(if case.trouble == Trouble::Regions {
            8 * PAUSE
        } else {
            2 * PAUSE
        })
        .await;
    }
    Ok(())
}
