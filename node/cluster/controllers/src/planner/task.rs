//! The planner of a node: it reports to other nodes, surveys them, and proposes moves while this node leads the meta group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_api::settings::REBALANCE;
use quorate_cluster::groups::Replicas;
use quorate_cluster::meta::{
    Cluster, Command, GroupInfo, MemberCommand, MetaState, ReplicaInfo, Reply, UNFINISHED,
};
use quorate_cluster::{CurrentView, Gate, MetaReplica, Peers, View, level};
use quorate_proto::ErrorCode;
use quorate_proto::internal::{ReplicaUsage, UsageResponse};
use quorate_raft_log::Role;
use quorate_ring::planner::Reason;
use quorate_runtime::{Clock, next_tick};

use super::assessment::{Assessment, is_as_bootstrapped};
use super::commands::commands;
use super::healing::{Healing, HealingBlocked};
use super::stalls::{Stalls, is_given_up};
use super::status::{Status, under_replicated};
use super::survey::Survey;

/// How often a node records which peers are unreachable. It is also the time between two plans while something moves.
const TICK: Duration = Duration::from_secs(1);
/// The time between two plans while a node is down or a change is blocked.
const WATCHFUL_PAUSE: Duration = Duration::from_secs(3);
/// The time between two plans while the plan can change only because the sizes or loads of replicas change.
const QUIET_PAUSE: Duration = Duration::from_secs(60);
/// The time between two plans in a cluster that isn't rebalanced. In such a cluster, the plan can change only if the
/// placement changes or a node goes down.
const IDLE_PAUSE: Duration = Duration::from_secs(3_600);
/// The timeout of a survey. A node that doesn't report in time counts as down.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a survey is cached for status requests, because many clients may ask at once.
const SURVEY_LIFETIME: Duration = Duration::from_secs(1);

/// The dependencies of a [`Planner`].
pub struct PlannerContext {
    /// The cluster's current state, including the placement.
    pub view: Arc<CurrentView>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
    /// The open replicas of all groups.
    pub replicas: Arc<Replicas>,
    /// Reports the free disk space.
    pub gate: Arc<Gate>,
    /// The clock that maintenance windows are checked against.
    pub clock: Arc<dyn Clock>,
}

/// Plans the moves of a cluster. Every node has a planner, but only the one on the meta group's leader proposes
/// commands.
pub struct Planner {
    context: PlannerContext,
    observed: Mutex<Observed>,
    /// The progress of copies, while this node leads.
    stalls: Mutex<Stalls>,
    /// The status of the last plan, while this node leads.
    led: Mutex<Option<Status>>,
    cached: tokio::sync::Mutex<Option<(Instant, Arc<Survey>)>>,
}

/// The conditions that this node has observed without interruption, each with its start on the monotonic clock.
#[derive(Default)]
struct Observed {
    absent_since: BTreeMap<u64, Instant>,
    /// The term in which this node leads the meta group, and since when.
    leading: Option<(u64, Instant)>,
}

/// The inputs of the last plan, and when the next plan is due.
struct Planned {
    view: Arc<View>,
    absent: Vec<u64>,
    next: Instant,
}

impl Planned {
    /// Whether the last plan is still valid. Only the parts of the view that affect placement are compared, because
    /// most changes of the view concern documents, which need no new plan.
    fn holds_for(&mut self, view: &Arc<View>, absent: &[u64]) -> bool {
        let old = std::mem::replace(&mut self.view, view.clone());
        let is_same = Arc::ptr_eq(&old, view)
            || (old.replication_factor, &old.nodes, &old.members, &old.groups)
                == (view.replication_factor, &view.nodes, &view.members, &view.groups);
        is_same && self.absent == absent && Instant::now() < self.next
    }
}

impl Planner {
    /// Creates a planner that does nothing until it [runs](Planner::run).
    pub fn new(context: PlannerContext) -> Planner {
        Planner {
            context,
            observed: Mutex::default(),
            stalls: Mutex::default(),
            led: Mutex::default(),
            cached: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the moves under way and those that are needed, according to the meta state that this node has applied.
    pub async fn status(&self) -> Result<Status, ApiError> {
        self.preview(&[]).await
    }

    /// Returns the status as it would be after `commands`. Fails if the meta group would refuse one of them.
    pub async fn preview(&self, commands: &[MemberCommand]) -> Result<Status, ApiError> {
        let view = self.context.view.known()?;
        if view.level < level::MEMBERS {
            return Err(ApiError::new(ErrorCode::BadData, UNFINISHED));
        }
        let survey = {
            // The lock is held during the survey, so that callers that arrive meanwhile wait for the same responses.
            let mut cached = self.cached.lock().await;
            match cached.as_ref().filter(|(at, _)| at.elapsed() < SURVEY_LIFETIME) {
                Some((_, survey)) => survey.clone(),
                None => {
                    let survey = Arc::new(self.survey(&view).await);
                    *cached = Some((Instant::now(), survey.clone()));
                    survey
                }
            }
        };
        let cluster = changed(self.context.meta.machine.state(), commands)?;
        let assessment = Assessment::new(&cluster, &survey, self.context.clock.now_ms());
        let assessment = assessment.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
        Ok(Status::new(&assessment))
    }

    /// Returns this node's report for a survey.
    pub fn usage(&self) -> UsageResponse {
        let mut replicas = BTreeMap::new();
        for replica in self.context.replicas.with_successors() {
            let size = replica.usage();
            let usage = ReplicaUsage {
                applied_index: replica
                    .group()
                    .status()
                    .applied
                    .map_or(0, |applied| applied.index),
                bytes: size.bytes,
                received_bytes: size.received_bytes,
                active_series: size.active_series,
            };
            replicas.insert(replica.replica(), usage);
        }
        let ms = |since: &Instant| u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        let observed = self.observed.lock();
        UsageResponse {
            free_bytes: self.context.gate.room().disk().headroom_bytes(),
            replicas: replicas.into_iter().collect(),
            absent_ms: observed
                .absent_since
                .iter()
                .map(|(&node, since)| (node, ms(since)))
                .collect(),
            leading_ms: observed.leading.as_ref().map(|(_, since)| ms(since)),
            stalls: self.stalls.lock().report(),
        }
    }

    /// Returns the name, help text and value of each of the planner's gauges, without asking any other node.
    pub fn gauges(&self) -> [(&'static str, &'static str, f64); 5] {
        let of_view =
            |count: &dyn Fn(&View) -> usize| self.context.view.get().map_or(0, |view| count(&view)) as f64;
        let of_plan = |count: &dyn Fn(&Status) -> usize| self.led.lock().as_ref().map_or(0, count) as f64;
        let is_up = |_: &GroupInfo, voter: ReplicaInfo| self.context.peers.reachable(voter.node);
        [
            (
                "quorate_under_replicated_groups",
                "Groups of which this node reaches fewer voters than they have, or than the replication factor asks for",
                of_view(&|view| under_replicated(&view.groups, view.replication_factor, is_up).len()),
            ),
            (
                "quorate_replica_moves",
                "Moves of replicas that are under way in the cluster",
                of_view(&|view| {
                    view.groups
                        .values()
                        .filter(|group| group.moving.is_some())
                        .count()
                }),
            ),
            (
                "quorate_replica_moves_planned",
                "Moves of replicas that have not begun yet; 0 except on the leader of the meta group",
                of_plan(&|status| status.planned.len()),
            ),
            (
                "quorate_replica_moves_blocked",
                "Replicas on lost or draining nodes that can't be replaced; 0 except on the leader of the meta group",
                of_plan(&|status| {
                    status
                        .blocked
                        .iter()
                        .filter(|b| b.reason <= Reason::Drain)
                        .count()
                }),
            ),
            (
                "quorate_healing_blocked_nodes",
                "Nodes down for longer than replace_after whose replicas can't be rebuilt; 0 except on the leader of the meta group",
                of_plan(&|status| blocked_healing(status).len()),
            ),
        ]
    }

    /// Records which peers are unreachable, and plans while this node leads the meta group. It never returns.
    pub async fn run(self: Arc<Self>) {
        // The loops are separate, so that peers' responses are still observed during a slow proposal.
        tokio::join!(self.keep_observing(), self.keep_planning());
    }

    async fn keep_observing(&self) {
        loop {
            next_tick(TICK).await;
            let now = Instant::now();
            let peers = &self.context.peers;
            let status = self.context.meta.group.status();
            let mut absent = peers.others();
            absent.retain(|&node| !peers.reachable(node));
            let mut observed = self.observed.lock();
            let since = |node| (node, observed.absent_since.get(&node).copied().unwrap_or(now));
            observed.absent_since = absent.into_iter().map(since).collect();
            let leading = observed.leading.filter(|(term, _)| *term == status.term);
            observed.leading = (status.role == Role::Leader).then(|| leading.unwrap_or((status.term, now)));
        }
    }

    async fn keep_planning(&self) {
        let mut last: Option<Planned> = None;
        loop {
            next_tick(TICK).await;
            let view = self.context.view.get();
            let Some(view) = view.filter(|view| view.level >= level::MEMBERS && self.leads()) else {
                last = None;
                *self.led.lock() = None;
                *self.stalls.lock() = Stalls::default();
                continue;
            };
            let absent: Vec<u64> = self.observed.lock().absent_since.keys().copied().collect();
            if !last.as_mut().is_some_and(|last| last.holds_for(&view, &absent)) {
                let pause = self.plan(&view).await;
                let next = Instant::now() + pause;
                last = Some(Planned { view, absent, next });
            }
        }
    }

    fn leads(&self) -> bool {
        self.context.meta.group.status().role == Role::Leader
    }

    /// Makes a plan and proposes the moves that can begin. Returns how long to wait for the next plan if nothing
    /// changes.
    async fn plan(&self, view: &View) -> Duration {
        let mut survey = self.survey(view).await;
        // Read the meta state itself, because the view, which is derived from it, may still lack the moves of the last
        // plan.
        let Some(cluster) = self.context.meta.machine.state().cluster else {
            return Duration::ZERO;
        };
        self.watch_copies(&cluster, &mut survey);
        let now_ms = self.context.clock.now_ms();
        let assessment = match Assessment::new(&cluster, &survey, now_ms) {
            Ok(assessment) => assessment,
            Err(error) => {
                tracing::error!(%error, "no moves can be planned");
                return QUIET_PAUSE;
            }
        };
        let status = Status::new(&assessment);
        let commands = commands(&assessment, now_ms);
        let pause = if !status.is_at_rest() || !commands.is_empty() || !assessment.plan.learners.is_empty() {
            Duration::ZERO
        } else if !status.blocked.is_empty() || status.nodes.iter().any(|node| !node.is_up) {
            WATCHFUL_PAUSE
        } else if cluster.members.settings.get(&REBALANCE) != 0 && !is_as_bootstrapped(&cluster) {
            QUIET_PAUSE
        } else {
            IDLE_PAUSE
        };
        self.publish(status);
        self.propose(commands).await;
        pause
    }

    /// Adds the copies that are stalled by now to `survey`, and logs those that are given up.
    fn watch_copies(&self, cluster: &Cluster, survey: &mut Survey) {
        let mut stalls = self.stalls.lock();
        stalls.observe(cluster, survey, Instant::now());
        let own = survey.0.entry(self.context.peers.own()).or_default();
        let known = std::mem::replace(&mut own.stalls, stalls.report());
        for stall in own.stalls.iter().filter(|stall| is_given_up(stall)) {
            if !known
                .iter()
                .any(|old| old.move_id == stall.move_id && is_given_up(old))
            {
                let group = stall.group;
                let node = stall.node;
                tracing::warn!(group, node, "a copy makes no progress, so its move is cancelled");
            }
        }
    }

    /// Keeps `status` for the gauges, and logs each new reason why a node's replicas can't be rebuilt.
    fn publish(&self, status: Status) {
        let mut led = self.led.lock();
        let known = led.as_ref().map(blocked_healing).unwrap_or_default();
        for (node, reason) in blocked_healing(&status) {
            if known.get(&node).is_none_or(|known| known.name() != reason.name()) {
                tracing::warn!(node, %reason, "the replicas of a node that is down can't be rebuilt");
            }
        }
        *led = Some(status);
    }

    async fn propose(&self, commands: Vec<Command>) {
        for command in commands {
            if !self.leads() {
                return;
            }
            match self.context.meta.command(&self.context.peers, &command).await {
                Ok(Reply::Done) => tracing::info!(?command, "the planner changed the placement"),
                // A refusal is harmless. It means that the state has changed since the plan was made, and the next plan
                // starts from the new state.
                Ok(reply) => tracing::info!(?command, ?reply, "a command of the planner was refused"),
                Err(error) => {
                    tracing::warn!(?command, %error, "a command of the planner isn't committed yet");
                    return;
                }
            }
        }
    }

    async fn survey(&self, view: &View) -> Survey {
        let peers = &self.context.peers;
        let others = view.nodes.keys().copied().filter(|&node| node != peers.own());
        let calls = others.map(|node| async move {
            let usage = peers.usage(node, SURVEY_TIMEOUT).await?;
            Some((node, usage))
        });
        let calls: Vec<_> = calls.collect();
        let mut reports: BTreeMap<_, _> = join_all(calls).await.into_iter().flatten().collect();
        reports.insert(peers.own(), self.usage());
        Survey(reports)
    }
}

/// Returns the cluster of `state` after applying `commands`.
fn changed(mut state: MetaState, commands: &[MemberCommand]) -> Result<Cluster, ApiError> {
    for command in commands {
        if let Reply::Refused(why) = state.apply(Command::Members(command.clone())) {
            return Err(ApiError::new(ErrorCode::BadData, why));
        }
    }
    let forming = || ApiError::new(ErrorCode::Starting, "the cluster is still forming; retry");
    state.cluster.ok_or_else(forming)
}

/// Returns the nodes whose replicas should be rebuilt but can't be. It leaves out nodes whose healing an operator has
/// blocked on purpose. It also leaves out `NoLeader`, because a leader sees that reason only in the first `TICK` of its
/// term.
fn blocked_healing(status: &Status) -> BTreeMap<u64, HealingBlocked> {
    let blocked = status.nodes.iter().filter_map(|node| match node.healing? {
        Healing::Blocked(why) if !why.is_intended() && why != HealingBlocked::NoLeader => {
            Some((node.id, why))
        }
        _ => None,
    });
    blocked.collect()
}
