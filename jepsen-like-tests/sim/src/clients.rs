//! The simulated clients. They read, and write the batches that [`Batches`] generates, sometimes to several nodes at
//! once. Clients in the role of an operator send commands.

use std::sync::Arc;
use std::time::Duration;

use quorate_raft_log::AsyncRuntime;
use quorate_replica::decode_outcome;
use tokio::sync::oneshot;

use crate::batches::Batches;
use crate::content::Order;
use crate::model::Expected;
use crate::network::{Address, CLIENTS};
use crate::operator;
use crate::plan::{Client, Duty};
use crate::random::Random;
use crate::records::metrics;
use crate::records::orders::{RecordOrder, Sender};
use crate::records::record::{Choice, TENANTS};
use crate::runtime::NodeRuntime as R;
use crate::world::World;
use crate::world::node::{self, Query, Running, WriteResponse};

/// How long a node may take for a request.
const NODE_LIMIT: Duration = Duration::from_millis(1_000);
/// How long a client waits for a response.
const CALL_LIMIT: Duration = Duration::from_millis(1_300);
/// How long a client keeps retrying a request.
const TRY_LIMIT: Duration = Duration::from_secs(6);
/// How long a node may take to answer a linearizable read after all faults have healed.
const SERVE_LIMIT: Duration = Duration::from_secs(10);
/// The age at which records may expire, in milliseconds of virtual time.
const RECORD_RETENTION_MS: i64 = 4_000;

/// A running client.
pub struct Worker {
    world: Arc<World>,
    client: Client,
    random: Random,
    batches: Batches,
    records: Sender,
    requests: u64,
    target: Address,
    /// How long the client waits for a response.
    wait_limit: Duration,
    /// Whether the client sometimes abandons a write whose outcome is unknown.
    gives_up: bool,
}

impl Worker {
    /// A client that has done nothing yet.
    pub fn new(world: Arc<World>, client: Client) -> Self {
        let random = Random::new(world.plan.seed).fork("client", client.number);
        let batches = Batches::new(&world.plan, client.number);
        Self {
            records: Sender::new(client.number, world.plan.signal),
            world,
            client,
            random,
            batches,
            requests: 0,
            target: 1,
            wait_limit: CALL_LIMIT,
            gives_up: true,
        }
    }

    /// Sends requests until the time `until`.
    pub async fn work(mut self, until: Duration) {
        while R::now() < until {
            let pause = self.random.between(1, self.client.pause.as_millis() as u64);
            R::sleep(Duration::from_millis(pause)).await;
            if self.client.duty == Duty::Count {
                self.count().await;
            } else if self.random.permille(700) {
                if self.world.writes_are_held() {
                    continue;
                }
                let order = self.order();
                self.write(order).await;
            } else {
                let node = self.random.between(1, self.world.plan.last_node());
                self.read(node).await;
            }
        }
    }

    /// Makes the client retry soon when no response comes.
    pub fn with_short_timeout(mut self) -> Self {
        self.wait_limit = Duration::from_millis(120);
        self
    }

    /// Writes only to `node`, until the time `until`.
    pub async fn write_at(mut self, node: Address, until: Duration) {
        while R::now() < until {
            self.target = node;
            R::sleep(self.client.pause).await;
            let order = self.order();
            // One attempt is enough: if the node isn't the leader yet, it may be by the next write.
            let once = R::now() + Duration::from_nanos(1);
            self.write_until(order, once).await;
        }
    }

    /// Makes linearizable reads at `node`, until the time `until`.
    pub async fn read_at(mut self, node: Address, until: Duration) {
        while R::now() < until {
            R::sleep(self.client.pause).await;
            let query = Query {
                linearizable: true,
                ..self.query()
            };
            self.query_node(node, query).await;
        }
    }

    /// Writes once and reads at every node, after all faults have healed. Returns whether all of that succeeded.
    pub async fn is_served(mut self) -> bool {
        // Don't abandon the write early, because after a partition a leader may wait a second before it contacts a
        // follower again.
        self.gives_up = false;
        let order = self.order();
        let mut served = self.write(order).await;
        for node in self.world.nodes() {
            let query = Query {
                linearizable: true,
                ..self.query()
            };
            // Keep retrying. After a node has installed a snapshot, the leader pauses before it sends the entries that
            // follow the snapshot.
            let until = R::now() + SERVE_LIMIT;
            let mut answered = false;
            while !answered && R::now() < until {
                answered = self.query_node(node, query.clone()).await;
            }
            served &= answered;
        }
        served
    }

    /// What to send next.
    fn order(&mut self) -> Order {
        let now_ms = self.world.now_ms();
        match self.client.duty {
            Duty::Write if self.world.plan.has_records => {
                Order::Records(self.records.write(&mut self.random))
            }
            Duty::Write => Order::Write(self.batches.next(now_ms)),
            _ if self.world.plan.has_records => {
                let store = self
                    .world
                    .running(self.target)
                    .and_then(|running| running.held.records());
                let expired_ms = now_ms - RECORD_RETENTION_MS * self.world.plan.pace;
                Order::Records(RecordOrder::of_operator(
                    &mut self.random,
                    store.as_deref(),
                    expired_ms,
                ))
            }
            _ => operator::order(&mut self.random, &self.world.plan, now_ms),
        }
    }

    /// Makes a node run one step of computing span metrics. The node is usually the leader. Any other node plays the
    /// role of a deposed leader that doesn't know it yet.
    async fn count(&mut self) {
        let any = self.random.between(1, self.world.plan.last_node());
        let node = self
            .world
            .leader()
            .filter(|_| self.random.permille(800))
            .unwrap_or(any);
        let Some(Running {
            life, group, held, ..
        }) = self.world.running(node)
        else {
            return;
        };
        let Some(store) = held.records() else { return };
        let random = Random::new(self.random.bits());
        // Ignore the error, which only means that the node's process has ended.
        let _ = life
            .spawn(metrics::step(self.world.clone(), node, group, store, random))
            .await;
    }

    async fn write(&mut self, order: Order) -> bool {
        self.write_until(order, R::now() + TRY_LIMIT).await
    }

    /// Retries a command until it is acknowledged or the time `until` is reached. If `gives_up` is set, the client may
    /// also abandon the command after an unknown outcome. Returns whether the command was acknowledged.
    async fn write_until(&mut self, order: Order, until: Duration) -> bool {
        self.requests += 1;
        let name = format!("client {} write {}", self.client.number, self.requests);
        if let Order::Write(parts) = &order {
            self.world.observer().sending(self.batches.samples(parts));
        }
        if self.random.permille(80) {
            self.send_aside(order.clone());
        }
        while R::now() < until {
            let world = self.world.clone();
            let request = order.clone();
            let node = self.target;
            let response = call(&self.world, node, self.wait_limit, move |running| {
                node::write(world, node, running.group.clone(), request, NODE_LIMIT)
            })
            .await;
            match response {
                Some(WriteResponse::Done(at, command, reply)) => {
                    self.world.trace(format_args!("{name} to node {node}: {at}"));
                    let outcomes = match &order {
                        Order::Records(order) => {
                            if reply != order.reply() {
                                self.world
                                    .violate("wrong_outcome", format!("{name} got the reply {reply:?}"));
                            }
                            Vec::new()
                        }
                        _ => decode_outcome(&reply).unwrap_or_default(),
                    };
                    let outcomes: Vec<Expected> = outcomes.iter().map(Expected::from).collect();
                    let mut samples = Vec::new();
                    if let Order::Write(parts) = &order {
                        samples = self.batches.samples(parts);
                        self.batches.learn(parts, &outcomes, &samples);
                    }
                    self.world
                        .observer()
                        .acknowledged(at, &command, &outcomes, samples);
                    return true;
                }
                Some(WriteResponse::NotLeader(leader)) => {
                    let known = leader.and_then(|leader| self.world.hub.address_of(leader));
                    self.target = known
                        .filter(|leader| *leader != node)
                        .unwrap_or_else(|| self.random.between(1, self.world.plan.last_node()));
                }
                Some(WriteResponse::Refused) => {}
                Some(WriteResponse::Unknown) | None => {
                    self.world.trace(format_args!("{name} to node {node}: unknown"));
                    if self.random.permille(200) && self.gives_up {
                        return false;
                    }
                    self.target = self.random.between(1, self.world.plan.last_node());
                }
            }
            let pause = self.random.between(1, 100);
            R::sleep(Duration::from_millis(pause)).await;
        }
        false
    }

    /// Sends a duplicate of a command to a random node, from a separate task that ignores the response.
    fn send_aside(&mut self, order: Order) {
        let world = self.world.clone();
        let node = self.random.between(1, self.world.plan.last_node());
        self.world.spawn(async move {
            let to = world.clone();
            let _ = call(&to, node, CALL_LIMIT, move |running| {
                node::write(world, node, running.group.clone(), order, NODE_LIMIT)
            })
            .await;
        });
    }

    fn query(&mut self) -> Query {
        let now_ms = self.world.now_ms();
        let pace = self.world.plan.pace;
        let selector = operator::selector(&mut self.random, &self.world.plan, 400);
        let window = if self.random.permille(250) {
            (i64::MIN, i64::MAX)
        } else {
            let start_ms = now_ms - self.random.below(100_000) as i64 * pace;
            (start_ms, start_ms + self.random.below(100_000) as i64 * pace)
        };
        Query {
            selector,
            window,
            linearizable: self.random.permille(600),
            choice: self
                .world
                .plan
                .has_records
                .then(|| Choice::new(&mut self.random, &TENANTS)),
        }
    }

    async fn read(&mut self, node: Address) {
        let query = self.query();
        self.query_node(node, query).await;
    }

    /// Reads at a node and compares the result with the model. Returns whether the node responded with a result.
    async fn query_node(&mut self, node: Address, query: Query) -> bool {
        self.requests += 1;
        let what = format!(
            "client {} read {} at node {node}",
            self.client.number, self.requests
        );
        let (acked, shown) = self.world.observer().floor();
        let world = self.world.clone();
        let request = query.clone();
        let response = call(&self.world, node, self.wait_limit, move |running| {
            node::read(world, node, running.clone(), request, NODE_LIMIT)
        })
        .await;
        let (index, samples) = match response.flatten() {
            None => return false,
            Some(Ok(response)) => response,
            Some(Err(error)) => {
                self.world.violate("crashed", format!("{what}: {error}"));
                return false;
            }
        };
        self.world
            .trace(format_args!("{what}: {} series after {index:?}", samples.len()));
        let mut observer = self.world.observer();
        if query.linearizable {
            observer.linearizable += 1;
            if index < acked {
                let detail = format!("{what} saw {index:?}, {acked:?} was acknowledged before it began");
                observer.violate("stale_linearizable", detail);
            }
            if index < shown {
                let detail = format!("{what} saw {index:?}, an answer before it began showed {shown:?}");
                observer.violate("went_back", detail);
            }
        }
        observer.showed(index);
        if query.choice.is_some() {
            return true;
        }
        let (start_ms, end_ms) = query.window;
        let expected = observer
            .model
            .read(index, |series| query.selector.takes(series), start_ms, end_ms);
        observer.read(&format!("{what} {query:?}"), index, &samples, &expected);
        true
    }
}

/// Calls a node over the network. Returns `None` if the node isn't running, or if no response came.
async fn call<T, F>(
    world: &Arc<World>,
    node: Address,
    wait_limit: Duration,
    call: impl FnOnce(&Running) -> F + Send,
) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let calling = async {
        if !world.hub.carry(CLIENTS, node).await {
            return std::future::pending().await;
        }
        let running = world.running(node)?;
        let (reply, response) = oneshot::channel();
        let pending = call(&running);
        drop(running.life.spawn(async move {
            // The client may have given up.
            let _ = reply.send(pending.await);
        }));
        drop(running);
        let response = response.await.ok()?;
        if !world.hub.carry(node, CLIENTS).await {
            return std::future::pending().await;
        }
        Some(response)
    };
    R::timeout(wait_limit, Box::pin(calling)).await.ok().flatten()
}
