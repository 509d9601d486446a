//! Three nodes, their log and their surroundings.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_alerting::notify::{Integration, Verdict};
use quorate_alerting::rules::RuleResult;
use quorate_api::{ApiError, Clock, NotifySource, RuleAnswer, RuleQueries, RuleQuery, WatchRequest};
use quorate_cluster::{Db, Peers};
use quorate_proto::ErrorCode;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use quorate_query::value::{Value, VectorSample};
use quorate_raft_log::{LogPosition, Payload, StateMachine as _};
use quorate_series::Labels;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::door::Ask;
use crate::ground::{Log, Neighbours, Post, Recorder};
use crate::{Table, Watch, WatchOptions};

const NODES: usize = 3;
/// Divisible by every interval.
const BEGIN_MS: i64 = 1_800_000_000_000;
const INTERVAL_MS: i64 = 15_000;
/// Each instance is down for a part of each period.
const PERIOD_MS: i64 = 240_000;
const DOWN_MS: i64 = 90_000;
const INSTANCES: i64 = 4;

const RULES: &str = "name: hosts\nrules: [{alert: Down, expr: up == 0}]\n";
const CONFIG: &str = "
route: {receiver: phone, group_by: [instance], group_wait: 0s, group_interval: 5s, repeat_interval: 4h}
receivers: [{name: phone, webhook_configs: [{url: 'http://phone.test'}]}]
";

/// What the receiver got.
#[derive(Debug, Clone)]
pub(super) struct Delivery {
    pub(super) id: String,
    pub(super) node: usize,
    pub(super) at_ms: i64,
    /// The receiver's answer was lost.
    pub(super) is_unanswered: bool,
    /// Instance, begin, and whether it is over.
    pub(super) alerts: Vec<(String, String, bool)>,
}

/// What a node can suffer.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Health {
    Well,
    Paused,
    CutOff,
}

/// What goes wrong.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Trouble {
    /// Leaders are killed, paused and cut off; elections and receivers are slow at times.
    Any,
    /// Leaders are killed, one at a time. Elections take up to twice the longest timeout.
    Kills,
}

struct Node {
    db: Arc<Db>,
    /// Counts starts: what belongs to an earlier one is dead.
    life: u64,
    health: watch::Sender<Health>,
    /// In which term it believes to lead.
    lead_term: watch::Sender<Option<u64>>,
    running: Option<(Arc<Watch>, Table)>,
}

struct State {
    nodes: Vec<Node>,
    entries: Vec<Bytes>,
    leader: Option<usize>,
    term: u64,
    dice: StdRng,
    /// Steps of the leader until it fails.
    steps_left: u32,
    /// No leader fails any more.
    is_calm: bool,
    ended_at_ms: i64,
    failures: Vec<(usize, i64)>,
    deliveries: Vec<Delivery>,
}

/// Everything, for one seed.
#[derive(Clone)]
pub(super) struct World {
    state: Arc<Mutex<State>>,
    clock: VirtualClock,
    trouble: Trouble,
}

#[derive(Clone, Copy)]
struct VirtualClock(Instant);

impl Clock for VirtualClock {
    fn now_ms(&self) -> i64 {
        BEGIN_MS + i64::try_from(self.0.elapsed().as_millis()).unwrap()
    }
}

fn error(code: ErrorCode) -> ApiError {
    ApiError::new(code, "the simulation says so")
}

fn is_down(instance: i64, time_ms: i64) -> bool {
    let since = time_ms - BEGIN_MS - instance * 7_000;
    since >= 0 && since % PERIOD_MS >= PERIOD_MS - DOWN_MS
}

impl World {
    /// Runs until leaders have failed so often, and everything has calmed down.
    pub(super) fn run(seed: u64, failures: usize, trouble: Trouble) -> World {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let folders: Vec<_> = (0..NODES).map(|_| tempfile::tempdir().unwrap()).collect();
        runtime.block_on(async {
            let node = |folder: &tempfile::TempDir| Node {
                db: crate::table::database(folder.path()),
                life: 0,
                health: watch::channel(Health::Well).0,
                lead_term: watch::channel(None).0,
                running: None,
            };
            let world = World {
                state: Arc::new(Mutex::new(State {
                    nodes: folders.iter().map(node).collect(),
                    entries: Vec::new(),
                    leader: None,
                    term: 0,
                    dice: StdRng::seed_from_u64(seed),
                    steps_left: u32::MAX,
                    is_calm: false,
                    ended_at_ms: 0,
                    failures: Vec::new(),
                    deliveries: Vec::new(),
                })),
                clock: VirtualClock(Instant::now()),
                trouble,
            };
            (0..NODES).for_each(|node| world.start(node));
            world.elect();
            world.set_up().await;
            while world.state.lock().failures.len() < failures {
                sleep(Duration::from_secs(1)).await;
            }
            world.state.lock().is_calm = true;
            sleep(Duration::from_secs(120)).await;
            let mut state = world.state.lock();
            state.ended_at_ms = world.clock.now_ms();
            // They hold the world, which holds them.
            state.nodes.clear();
            drop(state);
            world
        })
    }

    async fn set_up(&self) {
        let group = super::group(RULES);
        let source = NotifySource {
            text: CONFIG.to_owned(),
            templates: Vec::new(),
        };
        let namespace = "rules".to_owned();
        for request in [
            WatchRequest::PutConfig(source),
            WatchRequest::PutRules { namespace, group },
        ] {
            let (watch, _) = self.state.lock().nodes[0].running.clone().unwrap();
            let tenant = "default".to_owned();
            watch.call(Ask::Request { tenant, request }).await.unwrap();
        }
        self.state.lock().steps_left = 20;
    }

    pub(super) fn deliveries(&self) -> Vec<Delivery> {
        self.state.lock().deliveries.clone()
    }

    /// Whether a node failed then.
    pub(super) fn failed_between(&self, node: usize, from_ms: i64, to_ms: i64) -> bool {
        self.failures(from_ms, to_ms)
            .iter()
            .any(|(failed, _)| *failed == node)
    }

    /// Which nodes failed then, and when.
    pub(super) fn failures(&self, from_ms: i64, to_ms: i64) -> Vec<(usize, i64)> {
        let state = self.state.lock();
        let failures = state.failures.iter();
        failures
            .filter(|(_, at_ms)| (from_ms..=to_ms).contains(at_ms))
            .copied()
            .collect()
    }

    /// Instance and begin of each alert that has to have begun and ended.
    pub(super) fn outages(&self) -> Vec<(String, i64)> {
        // A minute is enough to be told.
        let told_until_ms = self.state.lock().ended_at_ms - 60_000;
        let mut outages = Vec::new();
        // The phase of a group follows from its name: begins are what was told, and counted by period.
        for instance in 0..INSTANCES {
            let periods = (told_until_ms - BEGIN_MS - instance * 7_000) / PERIOD_MS;
            let begins =
                (0..periods).map(|period| BEGIN_MS + instance * 7_000 + (period + 1) * PERIOD_MS - DOWN_MS);
            for from_ms in begins {
                let phase_ms = quorate_alerting::rules::offset_ms("default/rules/hosts", INTERVAL_MS);
                let tick_ms = quorate_alerting::rules::next_tick(from_ms - 1, INTERVAL_MS, phase_ms);
                outages.push((instance.to_string(), tick_ms));
            }
        }
        outages
    }

    /// Starts a node with what it has on its disk and what the log has for it.
    fn start(&self, node: usize) {
        let mut state = self.state.lock();
        let body = Body {
            world: self.clone(),
            node,
            life: state.nodes[node].life,
        };
        let own = &state.nodes[node];
        let table = Table::open(own.db.clone(), 7).unwrap();
        let applied = table
            .durable()
            .unwrap()
            .position
            .map_or(0, |position| position.index);
        for (index, entry) in (1..).zip(&state.entries).skip(usize::try_from(applied).unwrap()) {
            table
                .apply(LogPosition::new(1, index), Payload::Command(entry), false)
                .unwrap();
        }
        let mut watch = Watch::new(
            own.db.clone(),
            Peers::new(node as u64, []),
            Arc::default(),
            Arc::new(self.clock),
            WatchOptions {
                external_url: "http://quorate.test".into(),
                evaluation_interval_ms: INTERVAL_MS,
                query_offset_ms: 0,
                max_rules: 10,
                max_alerts: 10,
                max_silences: 10,
                max_events: 10,
                max_concurrent: 4,
                no_majority_after: None,
                folder: "/".into(),
                seed: Vec::new(),
            },
        );
        watch.post = Arc::new(body.clone());
        watch.neighbours = Arc::new(body.clone());
        let watch = Arc::new(watch);
        watch
            .replica
            .send_replace(Some((table.clone(), Arc::new(body.clone()))));
        state.nodes[node].running = Some((watch.clone(), table));
        tokio::spawn(watch.run_over(Arc::new(body.clone()), Arc::new(body)));
    }

    /// Gives the lead to a node that is well.
    fn elect(&self) {
        let mut state = self.state.lock();
        let well = |node: &usize| {
            let node = &state.nodes[*node];
            node.running.is_some() && *node.health.borrow() == Health::Well
        };
        let able: Vec<usize> = (0..NODES).filter(well).collect();
        let leader = able[state.dice.random_range(0..able.len())];
        state.lead(leader);
        state.learn(leader);
    }

    /// The leader fails, another is elected, and the first recovers.
    fn fail(&self, node: usize) {
        let world = self.clone();
        let (what, election, recovery) = {
            let mut state = self.state.lock();
            let now_ms = self.clock.now_ms();
            state.failures.push((node, now_ms));
            state.leader = None;
            state.steps_left = u32::MAX;
            let (kinds, election_ms, recovery_ms) = match self.trouble {
                Trouble::Any => (3, 500..2_500, 100..20_000),
                Trouble::Kills => (1, 250..750, 2_000..20_000),
            };
            let what = [None, Some(Health::Paused), Some(Health::CutOff)][state.dice.random_range(0..kinds)];
            match what {
                Some(health) => drop(state.nodes[node].health.send_replace(health)),
                None => {
                    state.nodes[node].life += 1;
                    state.nodes[node].lead_term = watch::channel(None).0;
                    let (_, table) = state.nodes[node].running.take().unwrap();
                    if state.dice.random() {
                        table.flush().unwrap();
                    }
                }
            }
            (
                what,
                state.dice.random_range(election_ms),
                state.dice.random_range(recovery_ms),
            )
        };
        tokio::spawn(async move {
            sleep(Duration::from_millis(election)).await;
            world.elect();
            // A leader that hears of nobody steps down after a while; a paused one doesn't.
            if what == Some(Health::CutOff) {
                world.state.lock().learn(node);
            }
            sleep(Duration::from_millis(recovery)).await;
            if what.is_none() {
                world.start(node);
            }
            world.state.lock().recover(node, what == Some(Health::Paused));
            sleep(Duration::from_millis(10)).await;
            let mut state = world.state.lock();
            state.learn(node);
            state.steps_left = state.dice.random_range(1..150);
        });
    }
}

impl State {
    fn lead(&mut self, node: usize) {
        self.leader = Some(node);
        self.term += 1;
    }

    /// A node hears whether it leads.
    fn learn(&self, node: usize) {
        let lead_term = (self.leader == Some(node)).then_some(self.term);
        self.nodes[node].lead_term.send_replace(lead_term);
    }

    /// A node goes on. One that was paused may lead again before it hears that another did.
    fn recover(&mut self, node: usize, was_paused: bool) {
        if was_paused && self.dice.random() {
            let other = self.leader;
            self.lead(node);
            if let Some(other) = other {
                self.learn(other);
            }
        }
        self.nodes[node].health.send_replace(Health::Well);
    }
}

/// What one life of a node stands on.
#[derive(Clone)]
struct Body {
    world: World,
    node: usize,
    life: u64,
}

impl Body {
    /// Something takes a while, and the node may fail here.
    async fn step(&self) {
        let (pause, is_last) = {
            let mut state = self.world.state.lock();
            let is_last = !state.is_calm && state.leader == Some(self.node) && {
                state.steps_left = state.steps_left.saturating_sub(1);
                state.steps_left == 0
            };
            (state.dice.random_range(0..20), is_last)
        };
        if is_last {
            self.world.fail(self.node);
        }
        self.alive().await;
        sleep(Duration::from_millis(pause)).await;
        self.alive().await;
    }

    /// The dead wait for ever, the paused until they go on.
    async fn alive(&self) {
        let mut health = {
            let state = self.world.state.lock();
            let node = &state.nodes[self.node];
            (node.life == self.life).then(|| node.health.subscribe())
        };
        match &mut health {
            Some(health) => drop(health.wait_for(|health| *health != Health::Paused).await),
            None => pending().await,
        }
        if self.world.state.lock().nodes[self.node].life != self.life {
            pending().await
        }
    }

    fn is_cut_off(&self) -> bool {
        *self.world.state.lock().nodes[self.node].health.borrow() == Health::CutOff
    }
}

impl Log for Body {
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>> {
        async move {
            self.step().await;
            let reply = {
                let mut state = self.world.state.lock();
                if state.leader != Some(self.node) {
                    return Err(error(ErrorCode::NoLeader));
                }
                state.entries.push(change.clone());
                let position = LogPosition::new(1, state.entries.len() as u64);
                let mut reply = Bytes::new();
                for (at, node) in state.nodes.iter().enumerate() {
                    let Some((_, table)) = &node.running else { continue };
                    let applied = table.apply(position, Payload::Command(&change), true).unwrap();
                    if at == self.node {
                        reply = applied;
                    }
                }
                reply
            };
            self.step().await;
            match self.is_cut_off() {
                true => Err(error(ErrorCode::Timeout)),
                false => Ok(reply),
            }
        }
        .boxed()
    }

    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            self.step().await;
            let has_leader = self.world.state.lock().leader.is_some();
            if self.is_cut_off() || !has_leader {
                sleep(timeout).await;
                return Err(error(ErrorCode::NoQuorum));
            }
            // Who asks the others learns whom they follow.
            self.world.state.lock().learn(self.node);
            Ok(())
        }
        .boxed()
    }

    fn lead_term(&self) -> Option<u64> {
        *self.world.state.lock().nodes[self.node].lead_term.borrow()
    }

    fn leader(&self) -> Option<u64> {
        self.world.state.lock().leader.map(|node| node as u64)
    }

    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool> {
        let mut lead_term = self.world.state.lock().nodes[self.node].lead_term.subscribe();
        async move {
            self.alive().await;
            if lead_term.wait_for(|term| *term != known).await.is_err() {
                pending::<()>().await;
            }
            self.alive().await;
            true
        }
        .boxed()
    }
}

impl Neighbours for Body {
    fn own(&self) -> u64 {
        self.node as u64
    }

    fn holders(&self) -> Vec<u64> {
        (0..NODES as u64)
            .filter(|node| *node != self.node as u64)
            .collect()
    }

    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool> {
        let node = usize::try_from(node).unwrap();
        let is_gone = move |()| !self.is_cut_off() && self.world.state.lock().nodes[node].running.is_none();
        self.step().map(is_gone).boxed()
    }

    fn call(
        &self,
        node: u64,
        call: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>> {
        async move {
            self.step().await;
            let called = {
                let state = self.world.state.lock();
                let node = &state.nodes[usize::try_from(node).unwrap()];
                let is_well = *node.health.borrow() == Health::Well;
                node.running.clone().filter(|_| is_well)
            };
            let Some((watch, _)) = called.filter(|_| !self.is_cut_off()) else {
                return Err(error(ErrorCode::NoLeader));
            };
            let answer = tokio::time::timeout(timeout, watch.serve(WatchCallRequest { call })).await;
            self.step().await;
            answer.map_err(|_| error(ErrorCode::NoLeader))
        }
        .boxed()
    }
}

impl RuleQueries for Body {
    fn features(&self) -> quorate_query::Features {
        quorate_query::Features::ALL
    }

    fn evaluate_all(
        &self,
        _: Arc<str>,
        queries: Vec<RuleQuery>,
    ) -> BoxFuture<'_, Result<Vec<RuleAnswer>, ApiError>> {
        let answer = |query: RuleQuery| {
            let down = (0..INSTANCES).filter(|instance| is_down(*instance, query.time_ms));
            let samples = down.map(|instance| VectorSample {
                labels: Labels::from_pairs([("instance", instance.to_string())]).unwrap(),
                timestamp_ms: query.time_ms,
                value: 0.0,
                histogram: None,
            });
            RuleAnswer {
                value: Ok(Value::Vector(samples.collect())),
                took: Duration::ZERO,
            }
        };
        async move {
            self.step().await;
            match self.is_cut_off() {
                true => Err(error(ErrorCode::NoQuorum)),
                false => Ok(queries.into_iter().map(answer).collect()),
            }
        }
        .boxed()
    }
}

impl Recorder for Body {
    fn write(&self, _: Arc<str>, _: Vec<(i64, RuleResult)>) -> BoxFuture<'_, Result<(), ApiError>> {
        self.step().map(Ok).boxed()
    }
}

impl Post for Body {
    fn attempt<'a>(&'a self, _: &'a Integration, texts: &'a str, id: &'a str) -> BoxFuture<'a, Verdict> {
        async move {
            self.step().await;
            let has_troubles = self.world.trouble == Trouble::Any;
            let takes_ms = {
                let mut state = self.world.state.lock();
                // Some receivers are slow.
                let is_slow = has_troubles && state.dice.random_ratio(1, 3);
                if is_slow {
                    state.dice.random_range(0..8_000)
                } else {
                    0
                }
            };
            sleep(Duration::from_millis(takes_ms)).await;
            self.alive().await;
            let message: serde_json::Value = serde_json::from_str(texts).unwrap();
            let alerts = message["message"]["alerts"]
                .as_array()
                .unwrap()
                .iter()
                .map(|alert| {
                    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
                    let is_over = alert["status"] == "resolved";
                    (
                        text(&alert["labels"]["instance"]),
                        text(&alert["startsAt"]),
                        is_over,
                    )
                });
            let is_unanswered = {
                let mut state = self.world.state.lock();
                // The receiver has its own troubles.
                if has_troubles && state.dice.random_ratio(1, 10) {
                    return Verdict::Later("the receiver is down".to_owned());
                }
                let is_unanswered = has_troubles && state.dice.random_ratio(1, 20);
                state.deliveries.push(Delivery {
                    id: id.to_owned(),
                    node: self.node,
                    at_ms: self.world.clock.now_ms(),
                    is_unanswered,
                    alerts: alerts.collect(),
                });
                is_unanswered
            };
            self.step().await;
            match is_unanswered {
                true => Verdict::Unknown("the answer was lost".to_owned()),
                false => Verdict::Delivered,
            }
        }
        .boxed()
    }
}
