//! The simulation, called a world: three nodes, their Raft log and their environment.

mod body;
mod lines;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use parking_lot::Mutex;
use quorate_alerting::notify::{Verdict, show_time};
use quorate_api::{ApiError, RuleQueries, RuleQuery, RuleQueryResult};
use quorate_cluster::groups::{GroupNetwork, GroupServer};
use quorate_cluster::table::Table;
use quorate_cluster::{Db, Peers};
use quorate_notifier::{Attempt, Outcome};
use quorate_promql::value::{Value, VectorSample};
use quorate_proto::ErrorCode;
use quorate_proto::internal::{WatchCallRequest, WatchCallResponse};
use quorate_raft_log::{LogPosition, Payload, StateMachine as _};
use quorate_ruler_api::{LoadedGroup, NoExternalAlerting, NotifySource, RulerRequest, RulerResponse};
use quorate_runtime::Clock;
use quorate_series::Labels;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::backend::{Election, Log, Notifier, Recorder, Refusal, Sample};
use crate::message::Message;
use crate::rows::Formats;
use crate::{RULES_TABLE, Ruler, RulerOptions};

const NODES: usize = 3;
/// The maximum number of steps (see `Body::step`) between the recovery of one leader and the failure of the next.
const MAX_STEPS: u32 = 150;
/// The time at which a world begins. It is divisible by every interval.
pub(super) const BEGIN_MS: i64 = 1_800_000_000_000;
const INTERVAL_MS: i64 = 15_000;
/// The length of the period in which outages repeat. Each instance is down for a part of each period.
pub(super) const PERIOD_MS: i64 = 240_000;
pub(super) const DOWN_MS: i64 = 90_000;
const NO_LEADER_MS: u64 = 30_000;
pub(super) const INSTANCES: i64 = 4;

/// The number of alerts in a storm, which all begin at once in a second tenant. Storing them takes several log entries.
const STORM: usize = 150;
const MAX_ENTRY_BYTES: usize = 8 << 10;

const STORM_RULES: &str = "name: hosts\nrules: [{alert: Down, expr: storm, annotations: {summary: 'The instance {{ $labels.instance }} is down'}}]\n";
pub(super) const RULES: &str = "name: hosts\nrules: [{alert: Down, expr: up == 0}]\n";
pub(super) const CONFIG: &str = "
route: {receiver: phone, group_by: [instance], group_wait: 0s, group_interval: 5s, repeat_interval: 4h}
receivers: [{name: phone, webhook_configs: [{url: 'http://phone.test'}]}]
";

/// A notification that the receiver got.
#[derive(Debug, Clone)]
pub(super) struct Delivery {
    pub(super) id: String,
    pub(super) receiver: String,
    /// If `receiver` has an on-call schedule, the name of the receiver whose integration was used on its behalf.
    pub(super) owner: Option<String>,
    pub(super) node: usize,
    /// When the node began to send the notification.
    pub(super) began_ms: i64,
    pub(super) at_ms: i64,
    /// Whether the receiver's response was lost.
    pub(super) is_unanswered: bool,
    /// For each alert, its instance, its start, and whether it is resolved.
    pub(super) alerts: Vec<(String, String, bool)>,
}

/// A write of `ALERTS` that storage has accepted.
#[derive(Debug, Clone, Copy)]
pub(super) struct AlertsWrite {
    /// When the node began to write.
    pub(super) began_ms: i64,
    /// The timestamp of the samples.
    pub(super) time_ms: i64,
    pub(super) samples: usize,
}

/// The health of a node.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Health {
    Well,
    Paused,
    CutOff,
}

/// The faults that occur in a simulation.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Trouble {
    /// Leaders are killed, paused and cut off; elections and receivers are slow at times.
    Any,
    /// Leaders are killed, one at a time. Elections take less than a second, unless `has_long_elections` is set.
    Kills,
}

/// How the simulated storage treats the samples that rules write.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Storage {
    Well,
    /// A write takes a second.
    Slow,
    Full,
    Silent,
}

/// The settings of a world.
#[derive(Clone, Copy)]
pub(super) struct Setting {
    pub(super) trouble: Trouble,
    pub(super) storage: Storage,
    pub(super) formats: Formats,
    pub(super) has_storm: bool,
    /// Whether some elections take [`NO_LEADER_MS`]. At most one election in each period does.
    pub(super) has_long_elections: bool,
    /// How long the receiver takes to answer.
    pub(super) respond_after_ms: u64,
    pub(super) evaluates_rules: bool,
    /// The factor by which the limits of alerts exceed those of [`options`].
    pub(super) limits_factor: usize,
}

impl Setting {
    pub(super) const USUAL: Setting = Setting {
        trouble: Trouble::Kills,
        storage: Storage::Well,
        formats: Formats::Level7,
        has_storm: false,
        has_long_elections: false,
        respond_after_ms: 0,
        evaluates_rules: true,
        limits_factor: 1,
    };
}

struct Node {
    db: Arc<Db>,
    /// Counts the node's starts. Tasks from an earlier start are dead.
    life: u64,
    health: watch::Sender<Health>,
    /// The term in which the node believes that it leads.
    lead_term: watch::Sender<Option<u64>>,
    running: Option<(Arc<Ruler>, Table)>,
}

struct State {
    nodes: Vec<Node>,
    entries: Vec<Bytes>,
    leader: Option<usize>,
    term: u64,
    elected: watch::Sender<Election>,
    dice: StdRng,
    /// The number of steps that the leader takes before it fails.
    steps_left: u32,
    /// Whether leaders have stopped failing.
    is_calm: bool,
    /// The node that will be paused as soon as a call reaches it.
    paused_by_call: Option<usize>,
    next_long_election_ms: i64,
    ended_at_ms: i64,
    failures: Vec<(usize, i64)>,
    deliveries: Vec<Delivery>,
    alerts_writes: Vec<AlertsWrite>,
    /// The log queries that were run.
    searches: Vec<String>,
}

/// The whole simulation for one seed.
#[derive(Clone)]
pub(super) struct World {
    state: Arc<Mutex<State>>,
    clock: VirtualClock,
    setting: Setting,
}

thread_local! {
    /// How far all clocks of the world on this thread are ahead.
    static CLOCK_ERROR_MS: std::cell::Cell<i64> = const { std::cell::Cell::new(0) };
}

#[derive(Clone, Copy)]
pub(super) struct VirtualClock(pub(super) Instant);

impl Clock for VirtualClock {
    fn now_ms(&self) -> i64 {
        BEGIN_MS + CLOCK_ERROR_MS.get() + i64::try_from(self.0.elapsed().as_millis()).unwrap()
    }
}

/// An empty database.
pub(super) fn database(path: &std::path::Path) -> Arc<Db> {
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    Arc::new(Db::open_cf_descriptors(&options, path, [quorate_cluster::meta::column_family()]).unwrap())
}

pub(super) fn new_ruler(node: usize, clock: VirtualClock) -> Ruler {
    Ruler::new(
        Arc::default(),
        Peers::new(node as u64, []),
        Arc::default(),
        Arc::new(clock),
        options(),
    )
}

pub(super) fn options() -> RulerOptions {
    RulerOptions {
        external_url: "http://quorate.test".into(),
        evaluation_interval_ms: INTERVAL_MS,
        query_offset_ms: 0,
        logql_query_offset_ms: 0,
        memory: quorate_cluster::memory::MemoryBudget::new(16 << 30),
        max_rules: 10,
        max_alerts: 200,
        max_alerts_bytes: 300_000,
        max_routed: 1_000,
        evaluates_rules: true,
        max_silences: 10,
        max_events: 10,
        max_concurrent: 4,
        max_concurrent_logql: 4,
        no_majority_after: None,
        folder: "/".into(),
        seed: Vec::new(),
    }
}

/// Waits for a condition, for at most an hour of virtual time.
pub(super) async fn until(what: &str, interval: Duration, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_hours(1);
    while !condition() {
        assert!(Instant::now() < deadline, "waited an hour for {what}");
        sleep(interval).await;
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
    /// Runs until leaders have failed the given number of times, and then for two more minutes without failures.
    pub(super) fn run(seed: u64, failures: usize, setting: Setting) -> World {
        World::with(seed, setting, async |world| {
            world.set_up("default", CONFIG, RULES).await;
            if setting.has_storm {
                world.set_up("storm", CONFIG, STORM_RULES).await;
            }
            world.fail_leaders(failures).await;
        })
    }

    /// Lets leaders fail at least the given number of times, and then waits for two minutes without failures.
    pub(super) async fn fail_leaders(&self, failures: usize) {
        self.state.lock().steps_left = 20;
        let began = Instant::now();
        let mut failed = 0;
        // Run for at least two periods, even if enough leaders have failed before then. Leaders fail after a number of
        // steps, and a storm takes many steps, so a storm alone can cause all the failures in a short time.
        while failed < failures || began.elapsed().as_millis() < u128::from(2 * PERIOD_MS.unsigned_abs()) {
            sleep(Duration::from_secs(1)).await;
            failed = self.state.lock().failures.len();
        }
        self.state.lock().is_calm = true;
        sleep(Duration::from_secs(120)).await;
    }

    /// Makes the leader fail within the given number of steps. Does nothing while the leader that failed before is
    /// still recovering.
    pub(super) fn fail_within(&self, steps: u32) {
        let mut state = self.state.lock();
        if state.steps_left < MAX_STEPS {
            state.steps_left = state.steps_left.min(steps);
        }
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    pub(super) fn set_clock_error(&self, error_ms: i64) {
        CLOCK_ERROR_MS.set(error_ms);
    }

    /// Runs the test scenario `story` in a world whose leaders fail only when the scenario makes them fail.
    pub(super) fn with(seed: u64, setting: Setting, story: impl AsyncFnOnce(&World)) -> World {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        let folders: Vec<_> = (0..NODES).map(|_| tempfile::tempdir().unwrap()).collect();
        runtime.block_on(async {
            let node = |folder: &tempfile::TempDir| Node {
                db: database(folder.path()),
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
                    elected: watch::channel(Election { term: 0, node: 0 }).0,
                    dice: StdRng::seed_from_u64(seed),
                    steps_left: u32::MAX,
                    is_calm: false,
                    paused_by_call: None,
                    next_long_election_ms: BEGIN_MS + PERIOD_MS - DOWN_MS + 20_000,
                    ended_at_ms: 0,
                    failures: Vec::new(),
                    deliveries: Vec::new(),
                    alerts_writes: Vec::new(),
                    searches: Vec::new(),
                })),
                clock: VirtualClock(Instant::now()),
                setting,
            };
            (0..NODES).for_each(|node| world.start(node));
            world.elect();
            story(&world).await;
            let mut state = world.state.lock();
            state.ended_at_ms = world.clock.now_ms();
            // This breaks a reference cycle: the nodes hold the world, which holds them.
            state.nodes.clear();
            drop(state);
            world
        })
    }

    /// Gives a tenant a configuration and a rule group.
    pub(super) async fn set_up(&self, tenant: &str, config: &str, rules: &str) {
        let source = NotifySource {
            text: config.to_owned(),
            templates: Vec::new(),
        };
        self.message(tenant, RulerRequest::PutConfig(source))
            .await
            .unwrap();
        self.put_rules(tenant, rules).await;
    }

    pub(super) async fn put_rules(&self, tenant: &str, rules: &str) {
        let namespace = "rules".to_owned();
        let group = super::group(rules);
        self.message(tenant, RulerRequest::PutRules { namespace, group })
            .await
            .unwrap();
    }

    pub(super) async fn message(
        &self,
        tenant: &str,
        request: RulerRequest,
    ) -> Result<RulerResponse, ApiError> {
        let ruler = {
            let state = self.state.lock();
            state.nodes[state.leader.unwrap()].running.clone().unwrap().0
        };
        let tenant = tenant.to_owned();
        ruler.call(Message::Request { tenant, request }).await
    }

    /// Returns a tenant's rule groups, as the leader has loaded them.
    pub(super) async fn loaded_groups(&self, tenant: &str) -> Vec<LoadedGroup> {
        match self.message(tenant, RulerRequest::Rules).await {
            Ok(RulerResponse::Rules(groups)) => groups,
            other => panic!("expected rule groups, found {other:?}"),
        }
    }

    /// Sends a request of the default tenant to a node that is currently running. The node may fail before it responds.
    pub(super) async fn message_to_any_node(&self, request: RulerRequest) -> Result<RulerResponse, ApiError> {
        let (ruler, _) = {
            let mut state = self.state.lock();
            let mut running: Vec<_> = state
                .nodes
                .iter()
                .filter_map(|node| node.running.clone())
                .collect();
            running.swap_remove(state.dice.random_range(0..running.len()))
        };
        let tenant = "default".to_owned();
        let answer = tokio::time::timeout(
            Duration::from_secs(15),
            ruler.call(Message::Request { tenant, request }),
        );
        answer.await.unwrap_or_else(|_| Err(error(ErrorCode::Timeout)))
    }

    /// Kills the leader, and waits until that node runs again.
    pub(super) async fn kill_leader(&self) {
        let leader = {
            let mut state = self.state.lock();
            state.is_calm = true;
            state.leader.unwrap()
        };
        self.fail(leader);
        sleep(Duration::from_secs(25)).await;
    }

    /// Transfers the leadership to the next node, without any node failing.
    pub(super) fn transfer_lead(&self) {
        let mut state = self.state.lock();
        let next = (state.leader.unwrap() + 1) % NODES;
        state.lead(next);
        (0..NODES).for_each(|node| state.learn(node));
    }

    /// Waits until a second after the leader has decided on a notification, and returns the leader.
    pub(super) async fn until_sending(&self) -> usize {
        let leader = self.state.lock().leader.unwrap();
        let is_sending = || !self.any_ruler(leader).sending.lock().is_empty();
        until("an attempt", Duration::from_millis(10), is_sending).await;
        sleep(Duration::from_secs(1)).await;
        leader
    }

    /// Cuts the leader off permanently, while it sends a notification.
    pub(super) async fn cut_off_sending_leader(&self) {
        let leader = self.until_sending().await;
        self.state.lock().nodes[leader]
            .health
            .send_replace(Health::CutOff);
    }

    /// Cuts the leader off for the given time, during which it believes that it still leads.
    pub(super) async fn cut_off_leader_for(&self, duration: Duration) {
        let leader = self.state.lock().leader.unwrap();
        self.state.lock().nodes[leader]
            .health
            .send_replace(Health::CutOff);
        sleep(duration).await;
        self.state.lock().nodes[leader].health.send_replace(Health::Well);
    }

    /// Pauses the leader permanently, as soon as the next call from another node reaches it.
    pub(super) async fn pause_leader_at_next_call(&self) {
        let leader = self.state.lock().leader.unwrap();
        self.state.lock().paused_by_call = Some(leader);
        let is_paused = || *self.state.lock().nodes[leader].health.borrow() == Health::Paused;
        until("a call to the leader", Duration::from_millis(1), is_paused).await;
    }

    /// Leaves the cluster without a leader for the given time.
    pub(super) async fn stay_without_leader(&self, duration: Duration) {
        self.state.lock().leader = None;
        (0..NODES).for_each(|node| self.state.lock().learn(node));
        sleep(duration).await;
        self.elect();
    }

    /// Returns the time of the default tenant's first evaluation in the latest outage of `instance`, or `None` if there
    /// was no outage yet.
    pub(super) fn last_outage_ms(&self, instance: i64) -> Option<i64> {
        let phase_ms = quorate_alerting::rules::offset_ms("default/rules/hosts", INTERVAL_MS);
        let begins = (1..).map(|period| BEGIN_MS + instance * 7_000 + period * PERIOD_MS - DOWN_MS);
        let ticks =
            begins.map(|from_ms| quorate_alerting::rules::next_tick(from_ms - 1, INTERVAL_MS, phase_ms));
        ticks.take_while(|tick_ms| *tick_ms <= self.now_ms()).last()
    }

    pub(super) fn deliveries(&self) -> Vec<Delivery> {
        self.state.lock().deliveries.clone()
    }

    pub(super) fn alerts_writes(&self) -> Vec<AlertsWrite> {
        self.state.lock().alerts_writes.clone()
    }

    pub(super) fn searches(&self) -> Vec<String> {
        self.state.lock().searches.clone()
    }

    /// Returns the ruler of a running node, selected by `choice`. The node may be paused or cut off.
    pub(super) fn any_ruler(&self, choice: usize) -> Arc<Ruler> {
        let state = self.state.lock();
        let running = state.nodes.iter().filter_map(|node| node.running.as_ref());
        running.cycle().nth(choice).unwrap().0.clone()
    }

    /// Turns the failures of leaders on or off.
    pub(super) fn let_leaders_fail(&self, may_fail: bool) {
        let mut state = self.state.lock();
        state.is_calm = !may_fail;
        state.steps_left = 20;
    }

    /// Waits until all nodes run and are well, and one of them leads.
    pub(super) async fn until_recovered(&self) {
        let is_well = || {
            let state = self.state.lock();
            let is_well = |node: &Node| node.running.is_some() && *node.health.borrow() == Health::Well;
            state.leader.is_some() && state.nodes.iter().all(is_well)
        };
        until("the nodes to recover", Duration::from_millis(100), is_well).await;
    }

    /// Whether a node failed within a period.
    pub(super) fn failed_between(&self, node: usize, from_ms: i64, to_ms: i64) -> bool {
        self.failures(from_ms, to_ms)
            .iter()
            .any(|(failed, _)| *failed == node)
    }

    /// Returns which nodes failed within a period, and when.
    pub(super) fn failures(&self, from_ms: i64, to_ms: i64) -> Vec<(usize, i64)> {
        let state = self.state.lock();
        let failures = state.failures.iter();
        failures
            .filter(|(_, at_ms)| (from_ms..=to_ms).contains(at_ms))
            .copied()
            .collect()
    }

    /// Returns the instance and the start of each alert that must have begun and ended.
    pub(super) fn outages(&self) -> Vec<(String, i64)> {
        // Outages in the last minute are left out, because a notification may take up to a minute.
        let notified_until_ms = self.state.lock().ended_at_ms - 60_000;
        let mut outages = Vec::new();
        // The *phase* of a group, which is the offset of its evaluations within the interval, is derived from its name.
        // The expected start of an alert is the group's first evaluation in the outage of each period.
        let usual = (0..INSTANCES).map(|instance| ("default", instance, instance.to_string()));
        let storm = (0..STORM).map(|at| ("storm", 0, format!("s{at}")));
        for (tenant, instance, name) in usual.chain(storm.filter(|_| self.setting.has_storm)) {
            let periods = (notified_until_ms - BEGIN_MS - instance * 7_000) / PERIOD_MS;
            let begins =
                (0..periods).map(|period| BEGIN_MS + instance * 7_000 + (period + 1) * PERIOD_MS - DOWN_MS);
            for from_ms in begins {
                let phase_ms =
                    quorate_alerting::rules::offset_ms(&format!("{tenant}/rules/hosts"), INTERVAL_MS);
                let tick_ms = quorate_alerting::rules::next_tick(from_ms - 1, INTERVAL_MS, phase_ms);
                outages.push((name.clone(), tick_ms));
            }
        }
        outages
    }

    /// Starts a node from the state on its disk and the entries in the log.
    fn start(&self, node: usize) {
        let mut state = self.state.lock();
        let body = Body {
            world: self.clone(),
            node,
            life: state.nodes[node].life,
        };
        let own = &state.nodes[node];
        let table = Table::open(own.db.clone(), &RULES_TABLE, 7).unwrap();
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
        let mut ruler = new_ruler(node, self.clock);
        ruler.options.evaluates_rules = self.setting.evaluates_rules;
        ruler.options.max_alerts *= self.setting.limits_factor;
        ruler.options.max_alerts_bytes *= self.setting.limits_factor;
        ruler.options.max_routed *= self.setting.limits_factor;
        ruler.notifier = Arc::new(body.clone());
        ruler.client = ruler.client.with_network(Arc::new(body.clone()));
        let ruler = Arc::new(ruler);
        let replica = (table.clone(), Arc::new(body.clone()) as Arc<dyn Log>);
        *ruler.replica.lock() = Some(replica.clone());
        state.nodes[node].running = Some((ruler.clone(), table));
        tokio::spawn(ruler.run_over(
            stream::iter([replica]).boxed(),
            Arc::new(body.clone()),
            Arc::new(body.clone()),
            Arc::new(body),
            Arc::new(NoExternalAlerting),
        ));
    }

    /// Gives the leadership to a healthy node.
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

    /// Makes the leader fail, elects another leader, and lets the failed node recover.
    fn fail(&self, node: usize) {
        let world = self.clone();
        let (what, election, recovery) = {
            let mut state = self.state.lock();
            let now_ms = self.clock.now_ms();
            state.failures.push((node, now_ms));
            state.leader = None;
            state.steps_left = u32::MAX;
            let (kinds, election_ms, recovery_ms) = match self.setting.trouble {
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
            let is_long = self.setting.has_long_elections && state.next_long_election_ms <= now_ms;
            if is_long {
                state.next_long_election_ms = now_ms + PERIOD_MS;
            }
            (
                what,
                if is_long {
                    NO_LEADER_MS
                } else {
                    state.dice.random_range(election_ms)
                },
                state.dice.random_range(recovery_ms),
            )
        };
        tokio::spawn(async move {
            sleep(Duration::from_millis(election)).await;
            world.elect();
            // A leader that reaches no other node steps down after a while, but a paused one doesn't.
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
            state.steps_left = state.dice.random_range(1..MAX_STEPS);
        });
    }
}

impl State {
    fn lead(&mut self, node: usize) {
        self.leader = Some(node);
        self.term += 1;
        let term = self.term;
        let node = node as u64;
        self.elected.send_replace(Election { term, node });
    }

    /// Lets a node learn whether it is the leader.
    fn learn(&self, node: usize) {
        let lead_term = (self.leader == Some(node)).then_some(self.term);
        self.nodes[node].lead_term.send_replace(lead_term);
    }

    /// Lets a node continue. If the node was paused, it may be elected as the leader again, in a new term.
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
