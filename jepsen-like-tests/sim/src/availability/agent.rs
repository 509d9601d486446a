//! Runs the production code for the connectivity table, link checks and the choice of leaders on a node of the
//! simulated network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_cluster::connectivity::{
    Candidates, Checked, Connection, Connectivity, Handover, LeaderChoice, PING_TIMEOUT, Prober,
    SUSPECT_AFTER, Voters, check_link,
};
use quorate_raft_log::{AsyncRuntime, Group, Role, TransferError};

use crate::impairments::Address;
use crate::network::GROUP;
use crate::network_case::{Case, FIRST_LEADER, Remedies};
use crate::runtime::NodeRuntime as R;
use crate::world::World;

const ROUND: Duration = Duration::from_secs(1);
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of a padded probe and of its response.
const PADDED_BYTES: usize = 4_000;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// A peer is eligible as a leader only if it has responded within this time.
const REACHABLE_WITHIN: Duration = Duration::from_secs(3);

/// The agents of all nodes.
pub(super) type Agents = BTreeMap<Address, Arc<Agent>>;

/// One node's view of the links.
pub(super) struct Agent {
    world: Arc<World>,
    node: Address,
    pub(super) table: Mutex<Connectivity>,
    responded: Mutex<BTreeMap<Address, Duration>>,
    /// The peers whose links are being checked.
    suspects: Mutex<BTreeSet<Address>>,
    uses_relays: bool,
}

/// Starts the agents of all nodes. They run until the simulation ends.
pub(super) fn start(world: &Arc<World>, case: &Case) -> Arc<Agents> {
    let remedies = case.remedies;
    let agent = |node| Agent {
        world: world.clone(),
        node,
        table: Mutex::new(Connectivity::new(node)),
        responded: Mutex::default(),
        suspects: Mutex::default(),
        uses_relays: remedies == Remedies::Relays,
    };
    let agents: Agents = (1..=case.nodes)
        .map(|node| (node, Arc::new(agent(node))))
        .collect();
    for agent in agents.values() {
        for peer in agents.values().filter(|peer| peer.node != agent.node) {
            drop(R::spawn(agent.clone().probe(peer.clone())));
            drop(R::spawn(agent.clone().listen(peer.node)));
        }
    }
    for node in world.nodes() {
        if let Some(running) = world.running(node) {
            let placing = agents[&node]
                .clone()
                .place_leader(running.group.clone(), remedies);
            drop(running.life.spawn(placing));
        }
    }
    Arc::new(agents)
}

impl Prober for Agent {
    type Error = ();

    fn now(&self) -> Duration {
        R::now()
    }

    async fn ping(&self, node: u64, connection: Connection) -> Result<(), ()> {
        let hub = &self.world.hub;
        let relay = match connection {
            Connection::Open => self.with_link(node, |links| links.relay(node)),
            Connection::New => None,
            Connection::Relayed(relay) => Some(relay),
        };
        let path: Vec<u64> = [Some(self.node), relay, Some(node)]
            .into_iter()
            .flatten()
            .collect();
        let is_new = connection != Connection::Open;
        let ping = async {
            if is_new {
                // The handshake takes a round trip of its own.
                hub.call(&path, true, 0, || async {}).await?;
            }
            hub.call(&path, is_new, PADDED_BYTES, || async {}).await
        };
        match R::timeout(PING_TIMEOUT, Box::pin(ping)).await {
            Ok(Some(())) => Ok(()),
            Ok(None) | Err(_) => Err(()),
        }
    }

    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
        let mut table = self.table.lock();
        let changed = change(&mut table);
        let pair = (self.node, node);
        let round_trip = table.round_trip(node, R::now());
        self.world.hub.impair(|links| {
            links.round_trips.insert(pair, round_trip.unwrap_or_default());
            links.shared.remove(&pair);
            links
                .shared
                .extend(table.refuses_connections(node).then_some(pair));
            links.relays.remove(&pair);
            links.relays.extend(table.relay(node).map(|relay| (pair, relay)));
        });
        changed
    }
}

impl Agent {
    /// Exchanges connectivity reports with `peer` every second, as a real node does with the call `Hello`.
    async fn probe(self: Arc<Self>, peer: Arc<Agent>) {
        let hub = &self.world.hub;
        loop {
            let began = R::now();
            let path = hub.impair(|links| links.path(self.node, peer.node));
            let report = self.table.lock().report(1, began);
            let is_padded = self.table.lock().take_need_for_padding(peer.node, began);
            let bytes = if is_padded { PADDED_BYTES } else { 0 };
            let mut hello = Box::pin(hub.call(&path, false, bytes, || async {
                let mut table = peer.table.lock();
                table.reported(self.node, &report, R::now());
                table.report(1, R::now())
            }));
            let mut response = R::timeout(SUSPECT_AFTER, &mut hello).await;
            let has_failed_dial = hub.impair(|links| links.failed_dials.remove(&(self.node, peer.node)));
            if response.is_err() {
                self.table.lock().note_overdue_probe(peer.node, R::now());
            }
            if !matches!(response, Ok(Some(_))) || has_failed_dial {
                self.suspect(peer.node);
            }
            if response.is_err() {
                response = R::timeout(HELLO_TIMEOUT - SUSPECT_AFTER, hello).await;
            }
            if let Ok(Some(report)) = response {
                self.responded.lock().insert(peer.node, R::now());
                self.with_link(peer.node, |table| {
                    table.reported(peer.node, &report, R::now());
                    table.responded(peer.node, began, R::now());
                });
            }
            R::sleep((began + ROUND).saturating_sub(R::now())).await;
        }
    }

    /// Keeps recording whether `node` responds to small messages. A real node learns that from Raft's messages.
    async fn listen(self: Arc<Self>, node: Address) {
        let hub = &self.world.hub;
        loop {
            let path = hub.impair(|links| links.path(self.node, node));
            let call = Box::pin(hub.call(&path, false, 0, || async {}));
            if let Ok(Some(())) = R::timeout(SUSPECT_AFTER, call).await {
                self.responded.lock().insert(node, R::now());
            }
            R::sleep(ROUND).await;
        }
    }

    /// Starts a task that checks the link to `node` repeatedly until the link is up. Does nothing if such a task is
    /// already running.
    pub(super) fn suspect(self: &Arc<Self>, node: Address) {
        if !self.suspects.lock().insert(node) {
            return;
        }
        let agent = self.clone();
        drop(R::spawn(async move {
            loop {
                let began = R::now();
                if check_link(&*agent, node, agent.uses_relays).await == Checked::Up {
                    agent.suspects.lock().remove(&node);
                    return;
                }
                R::sleep((began + ROUND).saturating_sub(R::now())).await;
            }
        }));
    }

    /// Transfers the group's leadership as the reconciler does. With `Remedies::Elections`, it makes no transfers once
    /// the first fault has begun.
    async fn place_leader(self: Arc<Self>, group: Group<R>, remedies: Remedies) {
        let mut choice = LeaderChoice::default();
        let voters = Voters {
            nodes: self.world.nodes(),
            max_round_trip: group.max_round_trip(),
        };
        let mut last_log = None;
        loop {
            R::sleep(ROUND).await;
            if std::mem::replace(&mut last_log, group.status().last_log) != last_log {
                self.table.lock().note_entries();
            }
            let responded = self.responded.lock().clone();
            let may_lead = |node| {
                responded
                    .get(&node)
                    .is_some_and(|at| R::now() - *at < REACHABLE_WITHIN)
            };
            choice.update(&self.table.lock(), &voters, may_lead, R::now());
            let candidates = Candidates {
                group: GROUP,
                has_quorum: group.quorum_lost().is_none(),
                last_resorts: &[],
                preferred: Some(FIRST_LEADER),
            };
            let is_left_alone = remedies == Remedies::Elections && self.world.counts().partitions > 0;
            let leads = group.status().role == Role::Leader && !is_left_alone;
            let Some(handover) = choice.choose(&candidates).filter(|_| leads) else {
                continue;
            };
            self.world
                .trace(format_args!("node {} hands over: {handover:?}", self.node));
            let (Handover::GiveWay(node, _) | Handover::Preferred(node)) = handover;
            let to = self.world.with_node(node, |state| state.replica);
            let transferred = group.transfer_leader(to, TRANSFER_TIMEOUT).await;
            if let (Err(TransferError::Lagging { .. }), Handover::GiveWay(_, drawback)) =
                (&transferred, handover)
                && drawback.is_of_links()
                && let Some((to, _)) = group
                    .status()
                    .matched
                    .into_iter()
                    .filter(|(replica, _)| {
                        let is_on =
                            |node: &&u64| self.world.with_node(**node, |state| state.replica) == *replica;
                        let node = voters.nodes.iter().find(is_on);
                        node.is_some_and(|node| choice.is_outdone_by(*node))
                    })
                    .max_by_key(|(_, matched)| *matched)
            {
                let stepped = group.step_down(to, TRANSFER_TIMEOUT / 2).await;
                self.world
                    .trace(format_args!("node {} steps down: {stepped:?}", self.node));
            }
        }
    }
}
