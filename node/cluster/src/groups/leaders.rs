//! Which node leads a group, as far as this node knows.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_ring::balance::{BackoffOptions, Balancer, Pick, Strategy};

use super::client::CallError;
use super::replica::Replica;
use super::replicas::Replicas;
use crate::health::Gate;
use crate::meta::NodeState;
use crate::peers::Peers;
use crate::view::CurrentView;

/// So many attempts wait for the local replica to hear of a leader before other nodes are asked: about one election.
/// A replica that is cut off from its group never hears of one, although this node may reach the rest of the group.
const LOCAL_TRIES: u32 = 10;

/// How long a node that was guessed may take for a request, when the local replica has lost its quorum.
const GUESS_TIMEOUT: Duration = Duration::from_secs(1);

/// First and longest wait between two tries at a leader.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(100));

/// How long a node that may take no writes has for handing leadership over.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(3);

/// Where a group is led, as far as this node knows.
pub enum Leader {
    /// By this node's own replica.
    Here(Arc<Replica>),
    /// By another node, or that node may know the leader.
    Remote(u64),
}

/// Finds leaders: from the local replica, else from what other nodes answered, else by asking the
/// nodes that hold replicas, as `write.balance` says.
pub struct Leaders {
    replicas: Arc<Replicas>,
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    hints: RwLock<HashMap<GroupId, u64>>,
    balancer: Mutex<Balancer<u64>>,
    started: Instant,
}

impl Leaders {
    /// Tracks the leaders of all groups. `policy` chooses which node is asked if none is known.
    pub fn new(
        replicas: Arc<Replicas>,
        view: Arc<CurrentView>,
        peers: Arc<Peers>,
        gate: Arc<Gate>,
        policy: impl Into<Strategy>,
    ) -> Leaders {
        let balancer = Balancer::with_strategy(policy.into(), BackoffOptions::default(), rand::random());
        Leaders {
            replicas,
            view,
            peers,
            gate,
            hints: RwLock::default(),
            balancer: Mutex::new(balancer),
            started: Instant::now(),
        }
    }

    /// Calls `try_at` with the leader of a group. Follows changes of leadership until the deadline, and then returns the last
    /// error. If the local replica has lost its quorum, it gives up once `lost_tries` tries were repeated.
    pub async fn at_leader<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        group: GroupId,
        deadline: Instant,
        lost_tries: u32,
        try_at: impl Fn(Leader) -> F,
    ) -> Result<T, ApiError> {
        let (started, deadline) = (tokio::time::Instant::now(), tokio::time::Instant::from(deadline));
        let mut backoff = BACKOFF.0;
        let mut attempt = 0;
        loop {
            let (tried, guess) = match self.find(group, attempt) {
                Some((leader, guess)) => (try_at(leader).await, guess),
                None => {
                    let what = format!("{} has no leader at the moment", self.replicas.describe(group));
                    (Err(ApiError::new(ErrorCode::NoLeader, what)), None)
                }
            };
            if let Some(pick) = guess {
                let answered = |e: &ApiError| e.code == ErrorCode::NotLeader;
                self.guessed(&pick, tried.as_ref().err().is_none_or(answered));
            }
            let error = match tried {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let over = tokio::time::Instant::now() + backoff >= deadline;
            if over || !worth_another_try(error.code, started.elapsed()) {
                return Err(error);
            }
            if attempt >= lost_tries
                && let Some(lost) = self.lost(group)
            {
                return Err(self.no_quorum(group, lost));
            }
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF.1);
            attempt += 1;
        }
    }

    /// The local replica, if it leads the group.
    pub fn led_here(&self, group: GroupId) -> Option<Arc<Replica>> {
        self.in_touch(group).filter(|replica| replica.leads())
    }

    /// The local replica for a [`GroupHandler`](super::GroupHandler) that needs the leader, or the error that sends the
    /// request on.
    pub fn require_leader(&self, group: GroupId) -> Result<Arc<Replica>, CallError> {
        self.led_here(group).ok_or_else(|| {
            let what = format!("this node does not lead {}", self.replicas.describe(group));
            CallError {
                error: ApiError::new(ErrorCode::NotLeader, what),
                leader: self.node(group).filter(|node| *node != self.peers.own()),
            }
        })
    }

    /// Where to try something for the `attempt`th time, and the pick if it was guessed. `None` if it is better to wait.
    fn find(&self, group: GroupId, attempt: u32) -> Option<(Leader, Option<Pick<u64>>)> {
        if let Some(replica) = self.in_touch(group) {
            if replica.leads() {
                return Some((Leader::Here(replica), None));
            }
            match self.local_knowledge(group) {
                Some(node) if node != self.peers.own() => return Some((Leader::Remote(node), None)),
                _ if attempt < LOCAL_TRIES => return None,
                _ => {}
            }
        }
        if let Some(node) = self.hinted(group) {
            return Some((Leader::Remote(node), None));
        }
        let pick = self.guess(group)?;
        Some((Leader::Remote(pick.target), Some(pick)))
    }

    fn guess(&self, group: GroupId) -> Option<Pick<u64>> {
        let view = self.view.get()?;
        let info = view.groups.get(&group)?;
        let own = self.peers.own();
        let holds = |node: &u64| *node != own && info.serving().any(|held| held.node == *node);
        let mut balancer = self.balancer.lock();
        balancer.set_targets(view.nodes.values().map(|n| (n.id, n.weight)));
        // A draining or silent node is asked only while no other works.
        let is_active = |node: &u64| {
            holds(node) && view.members.state(*node) == NodeState::Active && !self.peers.is_silent(*node)
        };
        let has_active = balancer
            .targets()
            .any(|node| is_active(node) && balancer.is_healthy(node));
        balancer.pick_among(self.now_ms(), |node| {
            is_active(node) || (!has_active && holds(node))
        })
    }

    /// Notes whether a node that was guessed answered at all.
    fn guessed(&self, pick: &Pick<u64>, answered: bool) {
        let now_ms = self.now_ms();
        let mut balancer = self.balancer.lock();
        if answered {
            balancer.succeeded(pick);
        } else {
            balancer.failed(pick, now_ms, rand::random());
        }
    }

    /// The leading node of a group, when the local replica or an earlier answer tells.
    pub fn node(&self, group: GroupId) -> Option<u64> {
        self.local_knowledge(group).or_else(|| self.hinted(group))
    }

    /// Like [`Leaders::node`], or else a node that may know.
    pub fn node_or_guess(&self, group: GroupId) -> Option<u64> {
        self.node(group)
            .or_else(|| self.guess(group).map(|pick| pick.target))
    }

    /// For how long the local replica heard of no majority of its group, if that is too long.
    pub fn lost(&self, group: GroupId) -> Option<Duration> {
        self.replicas.get(group)?.group().quorum_lost()
    }

    /// The error of a group that is [lost](Leaders::lost).
    pub fn no_quorum(&self, group: GroupId, lost: Duration) -> ApiError {
        let name = self.replicas.describe(group);
        let what = format!("{name}: no majority of its replicas was heard of for {lost:.1?}");
        ApiError::new(ErrorCode::NoQuorum, what)
    }

    /// Waits until a request that was sent to another node is not worth waiting for: the local replica has lost its
    /// quorum meanwhile, or it had before and the other node was a guess.
    pub async fn given_up(&self, group: GroupId) {
        match self.replicas.get(group) {
            Some(replica) if replica.group().quorum_lost().is_none() => {
                replica.group().until_quorum_lost().await;
            }
            Some(_) => tokio::time::sleep(GUESS_TIMEOUT).await,
            None => std::future::pending().await,
        }
    }

    /// Whether a group has a leader that, as far as this node can tell, does its work.
    pub fn works(&self, group: GroupId) -> bool {
        // A replica that is in touch with its group heard of its leader just now.
        let known = || self.hinted(group).is_some_and(|node| self.peers.reachable(node));
        self.local_knowledge(group).is_some() || known()
    }

    /// Notes which node leads according to a peer. `None` forgets what was known.
    pub fn hint(&self, group: GroupId, node: Option<u64>) {
        match node {
            Some(node) => self.hints.write().insert(group, node),
            None => self.hints.write().remove(&group),
        };
    }

    /// Waits until the local replica, if it is in touch, knows of another leader of `group` than `node`. A leader that is cut
    /// off answers nothing; its followers elect another long before a request's time is up. Without such a replica, it
    /// waits until `node` is silent, and forgets that it leads.
    pub async fn moved_from(&self, group: GroupId, node: u64) {
        let led_there = self.view.get().and_then(|v| v.groups.get(&group)?.held_by(node));
        match (self.in_touch(group), led_there) {
            (Some(replica), Some((leader, _))) => replica.led_by_another(leader).await,
            _ => {
                self.peers.until_silent(node).await;
                self.hint(group, None);
            }
        }
    }

    /// The local replica, if it belongs to a working quorum and its disk works. Otherwise what it knows may be stale.
    fn in_touch(&self, group: GroupId) -> Option<Arc<Replica>> {
        let replica = self.replicas.get(group)?;
        (!self.gate.log_stalled() && replica.group().quorum_lost().is_none()).then_some(replica)
    }

    /// The leader according to a peer, unless that is this node, which knows better, or is silent. A hint ends when its node gives up its
    /// replica: two former holders could otherwise name each other for ever.
    fn hinted(&self, group: GroupId) -> Option<u64> {
        let node = self.hints.read().get(&group).copied()?;
        self.view.get()?.groups.get(&group)?.held_by(node)?;
        (node != self.peers.own() && !self.peers.is_silent(node)).then_some(node)
    }

    fn local_knowledge(&self, group: GroupId) -> Option<u64> {
        let replica = self.in_touch(group)?;
        let leader = replica.leader()?;
        if leader == replica.replica() {
            return Some(self.peers.own());
        }
        self.view.get()?.node_of(group, leader)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// Leadership moves within a second or so, also away from nodes that may not lead; retries would only make
/// overload worse.
fn worth_another_try(code: ErrorCode, so_far: Duration) -> bool {
    use ErrorCode::{ClockSkew, DiskReserve, DiskStalled, NoLeader, NotLeader, ShuttingDown, Starting};
    match code {
        NoLeader | NotLeader | Starting => true,
        ShuttingDown | DiskReserve | DiskStalled | ClockSkew => so_far < HANDED_OVER_WITHIN,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use quorate_ring::balance::Policy;
    use quorate_runtime::SystemClock;

    use super::*;
    use crate::meta::{Move, MoveReason, MoveStep, test_cluster};
    use crate::view::View;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Node 9 holds no replica; nodes 1 to 3 hold shard 1.
    fn leaders(policy: Policy) -> Leaders {
        let mut cluster = test_cluster();
        cluster.nodes.get_mut(&1).unwrap().weight = 2.0;
        let mut own = cluster.nodes[&1].clone();
        own.id = 9;
        let peers = Peers::new(9, [own]);
        let view = Arc::new(CurrentView::default());
        view.set(Arc::new(View::new(&cluster).unwrap()));
        let gate = Arc::new(Gate::new(Arc::new(SystemClock)));
        Leaders::new(Arc::default(), view, peers, gate, policy)
    }

    fn guess(leaders: &Leaders, attempt: u32) -> Option<Pick<u64>> {
        leaders.find(1, attempt)?.1
    }

    fn guesses(leaders: &Leaders, count: usize) -> Vec<u64> {
        let guess = |attempt: usize| {
            let pick = guess(leaders, attempt as u32).expect("nothing is known");
            leaders.guessed(&pick, true);
            pick.target
        };
        let mut targets: Vec<u64> = (0..count).map(guess).collect();
        targets.sort_unstable();
        targets
    }

    #[test]
    fn a_draining_node_is_asked_only_while_the_others_fail() {
        let leaders = leaders(Policy::RoundRobin);
        let mut cluster = test_cluster();
        let members = Arc::make_mut(&mut cluster.members);
        members.nodes.entry(1).or_default().state = NodeState::Draining;
        leaders.view.set(Arc::new(View::new(&cluster).unwrap()));
        assert_eq!(guesses(&leaders, 4), [2, 2, 3, 3]);
        for attempt in 0..2 {
            leaders.guessed(&guess(&leaders, attempt).unwrap(), false);
        }
        // The failed nodes may be due for a probe.
        assert!((0..3).any(|attempt| guess(&leaders, attempt).unwrap().target == 1));
    }

    #[test]
    fn without_any_knowledge_holders_are_asked_by_policy() {
        assert_eq!(guesses(&leaders(Policy::RoundRobin), 6), [1, 1, 2, 2, 3, 3]);
        assert_eq!(guesses(&leaders(Policy::Weighted), 8), [1, 1, 1, 1, 2, 2, 3, 3]);
        assert!(leaders(Policy::RoundRobin).find(7, 0).is_none());
    }

    #[test]
    fn holders_that_do_not_answer_are_avoided() {
        let leaders = leaders(Policy::RoundRobin);
        let first = guess(&leaders, 0).unwrap();
        leaders.guessed(&first, false);
        let others = guesses(&leaders, 4);
        assert!(
            !others.contains(&first.target),
            "{others:?} after {first:?} failed"
        );
    }

    #[test]
    fn a_hint_holds_until_it_is_taken_back() {
        let leaders = leaders(Policy::RoundRobin);
        leaders.hint(1, Some(2));
        assert!(matches!(leaders.find(1, 0), Some((Leader::Remote(2), None))));
        assert_eq!(leaders.node(1), Some(2));
        assert!(!leaders.works(1), "node 2 never answered");
        leaders.hint(1, None);
        assert!(guess(&leaders, 0).is_some());
        assert_eq!(leaders.node(1), None);
    }

    #[test]
    fn a_leaving_replica_is_asked_and_one_that_has_left_is_not() {
        let (leaders, mut cluster) = (leaders(Policy::RoundRobin), test_cluster());
        let info = cluster.groups.get_mut(&1).unwrap();
        let leaving = info.replicas.split_off(1)[..1].to_vec();
        info.moving = Some(Move {
            id: 1,
            reason: MoveReason::Drain,
            started_ms: 0,
            step: MoveStep::Switching { leaving },
        });
        leaders.view.set(Arc::new(View::new(&cluster).unwrap()));
        leaders.hint(1, Some(3));
        assert_eq!(leaders.node(1), None);
        assert_eq!(guesses(&leaders, 4), [1, 1, 2, 2]);
    }

    fn node(leader: Leader) -> u64 {
        match leader {
            Leader::Remote(node) => node,
            Leader::Here(_) => panic!("there is no replica here"),
        }
    }

    fn after(wait: Duration) -> Instant {
        (tokio::time::Instant::now() + wait).into_std()
    }

    /// Has each try fail with `code` until the deadline: when the tries were, and the error in the end.
    async fn failing(code: ErrorCode, within: Duration) -> (Vec<u128>, ApiError) {
        let leaders = leaders(Policy::RoundRobin);
        leaders.hint(1, Some(2));
        let (started, tries) = (tokio::time::Instant::now(), Mutex::new(Vec::new()));
        let fail = |_| {
            let mut tries = tries.lock();
            tries.push(started.elapsed().as_millis());
            ready(Err::<(), _>(ApiError::new(code, format!("try {}", tries.len()))))
        };
        let failed = leaders.at_leader(1, after(within), 0, fail).await;
        (tries.into_inner(), failed.unwrap_err())
    }

    #[tokio::test]
    async fn tries_follow_the_leader() {
        let leaders = leaders(Policy::RoundRobin);
        leaders.hint(1, Some(2));
        let tried = Mutex::new(Vec::new());
        let done = leaders.at_leader(1, after(MINUTE), 0, |leader| {
            let node = node(leader);
            tried.lock().push(node);
            leaders.hint(1, Some(3));
            ready(match node {
                3 => Ok(()),
                _ => Err(ApiError::new(ErrorCode::NotLeader, "node 3 leads")),
            })
        });
        assert_eq!(done.await, Ok(()));
        assert_eq!(*tried.lock(), [2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn tries_back_off_until_the_deadline_and_the_last_error_stands() {
        let (tries, error) = failing(ErrorCode::NoLeader, Duration::from_millis(500)).await;
        assert_eq!(tries, [0, 10, 30, 70, 150, 250, 350, 450]);
        assert_eq!(error, ApiError::new(ErrorCode::NoLeader, "try 8"));
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_passes_is_tried_again() {
        let (tries, error) = failing(ErrorCode::Overloaded, MINUTE).await;
        assert_eq!((tries.len(), error.code), (1, ErrorCode::Overloaded));
        let (tries, error) = failing(ErrorCode::DiskStalled, MINUTE).await;
        assert_eq!((tries.last(), error.code), (Some(&3_050), ErrorCode::DiskStalled));
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_may_know_the_leader_are_asked_in_turn() {
        let leaders = leaders(Policy::RoundRobin);
        let tried = Mutex::new(Vec::new());
        let done = leaders.at_leader(1, after(MINUTE), 0, |leader| {
            let mut tried = tried.lock();
            tried.push(node(leader));
            ready(match tried.len() {
                3 => Ok(()),
                _ => Err(ApiError::new(ErrorCode::NoLeader, "it is down")),
            })
        });
        assert_eq!(done.await, Ok(()));
        tried.lock().sort_unstable();
        assert_eq!(*tried.lock(), [1, 2, 3]);
        let unplaced = leaders.at_leader(7, after(BACKOFF.0), 0, |_| ready(Ok(())));
        assert_eq!(unplaced.await.unwrap_err().code, ErrorCode::NoLeader);
    }
}
