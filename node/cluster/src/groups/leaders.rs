//! Which node leads a group, as far as this node knows.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_ring::balance::{BackoffOptions, Balancer, Pick, Strategy};

use super::replica::Replica;
use super::replicas::Replicas;
use crate::health::Gate;
use crate::leader_call::{CallError, Directory, call_leader};
use crate::meta::NodeState;
use crate::peers::{Peers, give_up_when};
use crate::view::CurrentView;

/// The number of attempts that wait for the local replica to learn of a leader, before other nodes are asked. Together
/// they last about one election. The limit is needed because a replica that is cut off from its group never learns of a
/// leader, although this node may reach the rest of the group.
const LOCAL_TRIES: u32 = 10;

/// The timeout of a request to a guessed leader, when the local replica has lost its quorum.
const GUESS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a leader may still claim to lead after it has lost its quorum: the default quorum timeout plus one tick,
/// with a margin. A leader that has offered its leadership can claim it a little longer, which only delays a refusal.
const CLAIM_OUTLIVES_QUORUM: Duration = Duration::from_millis(2_500);

/// Where a group is led, as far as this node knows.
pub enum Leader {
    /// This node's own replica leads.
    Here(Arc<Replica>),
    /// The node with this id leads, or may know the leader.
    Remote(u64),
}

/// Finds the leaders of groups. It first uses what the local replica knows, and then what other nodes have said in
/// their responses. As a last resort it asks the nodes that hold replicas, in the order that `write.balance` gives.
pub struct Leaders {
    replicas: Arc<Replicas>,
    pub(super) view: Arc<CurrentView>,
    peers: Arc<Peers>,
    pub(super) gate: Arc<Gate>,
    hints: RwLock<HashMap<GroupId, u64>>,
    balancer: Mutex<Balancer<u64>>,
    started: Instant,
}

impl Leaders {
    /// Tracks the leaders of all groups. `policy` chooses which node is asked if no leader is known.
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

    /// Calls `try_at` with the leader of a group. Fails at once if the group commits nothing because its voters lack
    /// memory or disk space.
    ///
    /// Follows changes of leadership until the deadline, and then returns the last error. If the local replica has lost
    /// its quorum, the call gives up after `lost_tries` retries. An attempt at another node may be dropped and
    /// repeated, so it has to be idempotent.
    pub async fn at_leader<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        group: GroupId,
        deadline: Instant,
        lost_tries: u32,
        try_at: impl Fn(Leader) -> F,
    ) -> Result<T, ApiError> {
        // A group is *stalled* if its leader has a majority but commits nothing. Fail at once only if a shortage of
        // memory or disk space explains the stall. Any other stall may be due to a slow disk, and may be over already.
        let is_stalled = self.stalled_leader(group).is_some();
        if is_stalled && let Some(error) = self.gate.room().stall(group) {
            return Err(error);
        }
        let search = Search {
            leaders: self,
            group,
            lost_tries,
            guess: Mutex::default(),
        };
        let search = &search;
        let try_at = &try_at;
        call_leader(search, deadline.into(), |node| async move {
            if node == self.peers.own() {
                return try_at(Leader::Here(self.require_leader(group)?)).await;
            }
            let tried = self.while_led_by(group, node, try_at(Leader::Remote(node))).await;
            search.note(node, tried.as_ref().err());
            tried
        })
        .await
    }

    /// Waits for a request to `node`, but gives up once leadership has moved or the quorum is gone. It is then unknown
    /// whether that node carried out the request.
    async fn while_led_by<T>(
        &self,
        group: GroupId,
        node: u64,
        request: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let name = || self.replicas.describe(group);
        tokio::select! {
            biased;
            response = request => response,
            successor = self.moved_from(group, node) => {
                let what = format!("{} is not led by node {node} any more", name());
                Err(CallError {
                    error: ApiError::new(ErrorCode::NoLeader, what),
                    leader: successor,
                })
            }
            () = self.given_up(group) => {
                let what = format!("node {node} did not respond for {} in time", name());
                Err(ApiError::new(ErrorCode::NoLeader, what).into())
            }
        }
    }

    /// The local replica, if it leads the group.
    pub fn led_here(&self, group: GroupId) -> Option<Arc<Replica>> {
        self.in_touch(group).filter(|replica| replica.leads())
    }

    /// Returns the local replica if it leads, for a [`GroupHandler`](super::GroupHandler) that needs the leader.
    /// Otherwise returns the error that redirects the request.
    pub fn require_leader(&self, group: GroupId) -> Result<Arc<Replica>, CallError> {
        self.led_here(group).ok_or_else(|| {
            let what = format!("this node does not lead {}", self.replicas.describe(group));
            CallError {
                error: ApiError::new(ErrorCode::NotLeader, what),
                leader: self.node(group).filter(|node| *node != self.peers.own()),
            }
        })
    }

    /// Returns the node to ask in attempt number `attempt`, with the balancer's pick if the node was guessed. Returns
    /// `None` if it is better to wait.
    fn find(&self, group: GroupId, attempt: u32) -> Option<(u64, Option<Pick<u64>>)> {
        if let Some(replica) = self.in_touch(group) {
            if replica.leads() {
                return Some((self.peers.own(), None));
            }
            match self.local_knowledge(group) {
                Some(node) if node != self.peers.own() => return Some((node, None)),
                _ if attempt < LOCAL_TRIES => return None,
                _ => {}
            }
        }
        // A peer's report that it leads the group may be out of date, so that peer is tried only in the first attempt.
        let claimed = || Some(self.peers.claimed_leader(group).filter(|_| attempt == 0)?.0);
        if let Some(node) = self.hinted(group).or_else(claimed) {
            return Some((node, None));
        }
        let pick = self.guess(group)?;
        Some((pick.target, Some(pick)))
    }

    fn guess(&self, group: GroupId) -> Option<Pick<u64>> {
        let view = self.view.get()?;
        let info = view.groups.get(&group)?;
        let own = self.peers.own();
        let holds = |node: &u64| *node != own && info.serving().any(|held| held.node == *node);
        let mut balancer = self.balancer.lock();
        balancer.set_targets(view.nodes.values().map(|n| (n.id, n.weight)));
        // A draining or unresponsive node is asked only if no other node works.
        let is_active = |node: &u64| {
            holds(node)
                && view.members.state(*node) == NodeState::Active
                && !self.peers.is_unresponsive(*node)
                && self.peers.is_usable(*node)
        };
        let has_active = balancer
            .targets()
            .any(|node| is_active(node) && balancer.is_healthy(node));
        balancer.pick_among(self.now_ms(), |node| {
            is_active(node) || (!has_active && holds(node))
        })
    }

    /// Reports to the balancer whether a guessed node has served the request or redirected it.
    fn guessed(&self, pick: &Pick<u64>, answered: bool) {
        let now_ms = self.now_ms();
        let mut balancer = self.balancer.lock();
        if answered {
            balancer.succeeded(pick);
        } else {
            balancer.failed(pick, now_ms, rand::random());
        }
    }

    /// Returns the node that leads a group, if the local replica or an earlier response names it.
    pub fn node(&self, group: GroupId) -> Option<u64> {
        self.local_knowledge(group).or_else(|| self.hinted(group))
    }

    /// Like [`Leaders::node`], but if no leader is known, returns a node that may know the leader.
    pub fn node_or_guess(&self, group: GroupId) -> Option<u64> {
        self.node(group)
            .or_else(|| self.guess(group).map(|pick| pick.target))
    }

    /// Returns the node that is known to lead a group with a quorum, if requests can reach that node. This method sends
    /// no request itself.
    pub(super) fn working_leader(&self, group: GroupId) -> Option<u64> {
        let claimed = || Some(self.peers.claimed_leader(group)?.0);
        let leader = self.local_knowledge(group).or_else(claimed)?;
        let works = self.peers.is_usable(leader) && self.stalled_leader(group).is_none();
        works.then_some(leader)
    }

    /// Returns the leader that has reported the group as stalled, unless another node is known to lead by now.
    fn stalled_leader(&self, group: GroupId) -> Option<u64> {
        let stalled = self.peers.stalled_leader(group)?;
        let still_leads = self.node(group).is_none_or(|leader| leader == stalled);
        (still_leads && !mutant!("stalled_leader_counts_as_working")).then_some(stalled)
    }

    /// Returns the error for requests to a group whose leader commits nothing, or `None` if the group isn't stalled
    /// (FUL-2).
    fn stall(&self, group: GroupId) -> Option<ApiError> {
        let leader = self.stalled_leader(group)?;
        let unexplained = || {
            let what = format!(
                "{} commits nothing: its leader, node {leader}, has a majority, but too few disks store its entries; \
                 `quorate cluster status` shows the nodes that are behind",
                self.replicas.describe(group)
            );
            ApiError::new(ErrorCode::NoQuorum, what)
        };
        Some(self.gate.room().stall(group).unwrap_or_else(unexplained))
    }

    /// Whether a write would fail even though the group returns read indexes. That can happen in two ways. A firewall
    /// may refuse the connection for writes while the connection for reads stays open. Or the leader's entries may
    /// reach no follower, while this node's request for a read index is enough to confirm its leadership.
    pub(super) fn fails_writes(&self, group: GroupId) -> bool {
        let is_unusable = self.node(group).is_some_and(|node| !self.peers.is_usable(node));
        is_unusable || self.lost(group).is_some() || self.stalled_leader(group).is_some()
    }

    /// Returns how long the local replica has had no contact with a majority of its group. Returns `None` if that
    /// doesn't count as a lost quorum yet, or if another node is known to lead the group with a quorum.
    pub fn lost(&self, group: GroupId) -> Option<Duration> {
        let lost = self.replicas.get(group)?.group().quorum_lost()?;
        (!self.works_without_this_node(group)).then_some(lost)
    }

    /// Whether the local replica is cut off from a group that another node leads with a quorum.
    pub(super) fn works_without_this_node(&self, group: GroupId) -> bool {
        let lost = self
            .replicas
            .get(group)
            .and_then(|replica| replica.group().quorum_lost());
        lost.is_some_and(|lost| {
            let claim = self.peers.claimed_leader(group);
            claim.is_some_and(|(_, age)| lost > age + CLAIM_OUTLIVES_QUORUM)
        })
    }

    pub(super) fn no_leader(&self, group: GroupId) -> ApiError {
        let what = format!("{} has no leader at the moment", self.replicas.describe(group));
        ApiError::new(ErrorCode::NoLeader, what)
    }

    /// Returns the error with which requests to the group should give up, or `None` if they should keep trying. They
    /// give up if the group is stalled, or if its quorum is [lost](Leaders::lost) and no relay is expected to restore
    /// the contact.
    pub(super) fn no_quorum(&self, group: GroupId) -> Option<ApiError> {
        if let Some(error) = self.stall(group) {
            return Some(error);
        }
        let lost = self.lost(group)?;
        let view = self.view.get();
        let info = view.as_ref().and_then(|view| view.groups.get(&group));
        let voters = Vec::from_iter(info.iter().flat_map(|info| &info.replicas).map(|held| held.node));
        let error = self.peers.no_quorum(&voters, lost)?;
        let what = format!("{}: {}", self.replicas.describe(group), error.message);
        Some(ApiError::new(error.code, what))
    }

    /// Waits until a request to another node should be given up, which is when the local replica loses its quorum. If
    /// the quorum was lost already, the other node is only a guessed leader, and the wait ends after `GUESS_TIMEOUT`.
    async fn given_up(&self, group: GroupId) {
        match self.replicas.get(group) {
            Some(replica) if replica.group().quorum_lost().is_none() => {
                replica.group().until_quorum_lost().await;
            }
            Some(_) => loop {
                tokio::time::sleep(GUESS_TIMEOUT).await;
                if self.lost(group).is_some() {
                    return;
                }
            },
            None => std::future::pending().await,
        }
    }

    /// Notes which node leads according to a peer. `None` forgets what was known.
    pub(super) fn hint(&self, group: GroupId, node: Option<u64>) {
        match node {
            Some(node) => self.hints.write().insert(group, node),
            None => self.hints.write().remove(&group),
        };
    }

    /// Waits until this node knows of a leader of `group` other than `node`. This is useful because a leader that is
    /// cut off answers nothing, and its followers elect a successor long before a request times out. If no local
    /// replica is in touch with the group (see `in_touch`), the wait also ends when `node` becomes unresponsive.
    ///
    /// Returns the successor if no local replica is in touch with the group, so that the next attempt doesn't have to
    /// guess the leader. Returns `None` if a replica is in touch, because that replica knows the successor.
    async fn moved_from(&self, group: GroupId, node: u64) -> Option<u64> {
        let led_there = self.view.get().and_then(|v| v.groups.get(&group)?.held_by(node));
        match (self.in_touch(group), led_there) {
            (Some(replica), Some((leader, _))) => {
                replica.led_by_another(leader).await;
                None
            }
            _ => {
                // Also watch for a successor, because a node whose links lose only large packets counts as reachable
                // although its responses never arrive.
                let successor = || self.working_leader(group).filter(|leader| *leader != node);
                give_up_when(|| !self.peers.reachable(node) || successor().is_some()).await;
                successor()
            }
        }
    }

    /// Returns the local replica if it is *in touch* with its group: it belongs to a working quorum, and its disk
    /// works. Otherwise its knowledge of the leader may be stale.
    fn in_touch(&self, group: GroupId) -> Option<Arc<Replica>> {
        let replica = self.replicas.get(group)?;
        (!self.gate.log_stalled() && replica.group().quorum_lost().is_none()).then_some(replica)
    }

    /// Returns the leader that a peer has named. The hint is ignored if that leader is unresponsive, or if it is this
    /// node, which would know if it led. A hint also expires when the named node gives up its replica. Otherwise two
    /// nodes that no longer hold replicas could name each other forever.
    fn hinted(&self, group: GroupId) -> Option<u64> {
        let node = self.hints.read().get(&group).copied()?;
        self.view.get()?.groups.get(&group)?.held_by(node)?;
        (node != self.peers.own() && !self.peers.is_unresponsive(node)).then_some(node)
    }

    /// Returns the leading node according to the local replica, if that replica is in touch with its group.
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

/// One request's search for a leader.
struct Search<'a> {
    leaders: &'a Leaders,
    group: GroupId,
    lost_tries: u32,
    /// The node that is being asked, if it was guessed.
    guess: Mutex<Option<Pick<u64>>>,
}

impl Search<'_> {
    /// Updates the balancer and the leader hint from the response of another node.
    fn note(&self, node: u64, failure: Option<&CallError>) {
        let guess = self.guess.lock().take();
        if let Some(pick) = &guess {
            let has_responded = failure.is_none_or(|failure| failure.error.code == ErrorCode::NotLeader);
            self.leaders.guessed(pick, has_responded);
        }
        match failure {
            Some(failure) => self.leaders.hint(self.group, failure.leader),
            None if self.leaders.node(self.group).is_none() => self.leaders.hint(self.group, Some(node)),
            None => {}
        }
    }
}

impl Directory for Search<'_> {
    fn candidates(&self, attempt: u32) -> Result<Vec<u64>, ApiError> {
        let found = self.leaders.find(self.group, attempt);
        let (node, guess) = found.ok_or_else(|| self.leaders.no_leader(self.group))?;
        *self.guess.lock() = guess;
        Ok(vec![node])
    }

    fn hopeless(&self, attempt: u32) -> Option<ApiError> {
        (attempt >= self.lost_tries).then(|| self.leaders.no_quorum(self.group))?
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

    /// Returns the `Leaders` of node 9, which holds no replica. Nodes 1 to 3 hold shard 1.
    fn leaders(policy: Policy) -> Leaders {
        let mut cluster = test_cluster();
        cluster.nodes.get_mut(&1).unwrap().weight = 2.0;
        let mut own = cluster.nodes[&1].clone();
        own.id = 9;
        let peers = Peers::new(9, cluster.nodes.values().cloned().chain([own]));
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
        // Allow up to three guesses, because the balancer may first pick the failed nodes to probe them.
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
        assert!(matches!(leaders.find(1, 0), Some((2, None))));
        assert_eq!(leaders.node(1), Some(2));
        leaders.hint(1, None);
        assert!(guess(&leaders, 0).is_some());
        assert_eq!(leaders.node(1), None);
    }

    #[test]
    fn a_leaving_replica_is_asked_and_one_that_has_left_is_not() {
        let leaders = leaders(Policy::RoundRobin);
        let mut cluster = test_cluster();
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

    #[tokio::test]
    async fn tries_follow_the_leader() {
        let leaders = leaders(Policy::RoundRobin);
        leaders.hint(1, Some(2));
        let tried = Mutex::new(Vec::new());
        let done = leaders.at_leader(1, after(MINUTE), 0, |leader| {
            let node = node(leader);
            tried.lock().push(node);
            ready(match node {
                3 => Ok(()),
                _ => Err(CallError::from_peer("not_leader", "node 3 leads".into(), Some(3))),
            })
        });
        assert_eq!(done.await, Ok(()));
        assert_eq!((&tried.lock()[..], leaders.node(1)), (&[2, 3][..], Some(3)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_hangs_at_a_reachable_node_goes_to_its_successor() {
        let leaders = leaders(Policy::RoundRobin);
        // Drain node 3. A guess avoids a draining node, so the request can't get to node 3 by luck.
        let mut cluster = test_cluster();
        let members = Arc::make_mut(&mut cluster.members);
        members.nodes.entry(3).or_default().state = NodeState::Draining;
        leaders.view.set(Arc::new(View::new(&cluster).unwrap()));
        let peers = &leaders.peers;
        peers.note_led(2, vec![1]);
        let tried = Mutex::new(Vec::new());
        let tried = &tried;
        let done = leaders.at_leader(1, after(MINUTE), 0, |leader| async move {
            let node = node(leader);
            tried.lock().push(node);
            if node == 3 {
                return Ok(());
            }
            if node == 1 {
                return Err(CallError::from_peer("not_leader", "node 3 leads".into(), Some(3)));
            }
            peers.note_led(2, Vec::new());
            loop {
                peers.answered(2);
                peers.note_led(3, vec![1]);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });

        let done = tokio::time::timeout(Duration::from_secs(5), done).await;

        assert_eq!(done, Ok(Ok(())));
        assert_eq!(*tried.lock(), [2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_stays_at_a_node_that_still_leads() {
        let leaders = leaders(Policy::RoundRobin);
        let peers = &leaders.peers;
        peers.note_led(2, vec![1]);
        let tried = Mutex::new(Vec::new());
        let tried = &tried;
        let done = leaders.at_leader(1, after(MINUTE), 0, |leader| async move {
            tried.lock().push(node(leader));
            for _ in 0..20 {
                peers.answered(2);
                peers.note_led(2, vec![1]);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(())
        });

        assert_eq!(done.await, Ok(()));
        assert_eq!(*tried.lock(), [2]);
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
                _ => Err(ApiError::new(ErrorCode::NoLeader, "it is down").into()),
            })
        });
        assert_eq!(done.await, Ok(()));
        tried.lock().sort_unstable();
        assert_eq!(*tried.lock(), [1, 2, 3]);
        let unplaced = leaders.at_leader(7, after(Duration::ZERO), 0, |_| ready(Ok(())));
        assert_eq!(unplaced.await.unwrap_err().code, ErrorCode::NoLeader);
    }
}
