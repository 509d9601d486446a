//! Tracks whether this node can reach a working leader of every shard, which is a condition of its readiness (AVL-4).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_raft_log::{GroupId, MAX_ROUND_TRIP};
use quorate_runtime::next_tick;
use tokio::time::Instant;

use super::leaders::Leaders;
use super::read_index::ReadIndexes;
use super::replicas::Replicas;
use super::stalls::Stalls;
use crate::meta::META_GROUP;
use crate::peers::{Peers, now};
use crate::view::CurrentView;

const TICK: Duration = Duration::from_secs(1);
/// The shorter interval that replaces `TICK` after startup, while the node waits for the first leader of a shard.
const FIRST_TICK: Duration = Duration::from_millis(100);
/// A shard counts as unavailable only after this time without a leader, because requests wait for an election to end.
const GRACE: Duration = Duration::from_secs(3);
/// The timeout for getting the read index of a shard that isn't known to work, and also for applying entries up to that
/// index.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The shards that this node can neither write nor read linearizably.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unavailable {
    /// The ids of the shards. There is at least one.
    pub shards: Vec<GroupId>,
    /// Whether every shard is unavailable.
    pub is_all: bool,
    /// Whether this node is cut off from nodes that its peers can reach. In that case the shards probably work for
    /// other nodes.
    pub is_cut_off: bool,
}

/// Tracks which shards this node can use.
pub struct Availability {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    replicas: Arc<Replicas>,
    leaders: Arc<Leaders>,
    /// When each shard was last seen to work.
    worked: Mutex<BTreeMap<GroupId, Instant>>,
}

impl Availability {
    /// Creates a tracker for which no shard is known to work yet.
    pub fn new(
        view: Arc<CurrentView>,
        peers: Arc<Peers>,
        replicas: Arc<Replicas>,
        leaders: Arc<Leaders>,
    ) -> Availability {
        Availability {
            view,
            peers,
            replicas,
            leaders,
            worked: Mutex::default(),
        }
    }

    /// Returns the shards that haven't worked within `GRACE`, or `None` if there are no such shards.
    pub fn unavailable(&self) -> Option<Unavailable> {
        let view = self.view.get().filter(|_| !mutant!("ready_without_leaders"))?;
        let mut shards = self.look();
        let worked = self.worked.lock();
        shards.retain(|shard| worked.get(shard).is_none_or(|at| at.elapsed() >= GRACE));
        drop(worked);
        (!shards.is_empty()).then(|| Unavailable {
            is_all: shards.len() == view.shards().count(),
            is_cut_off: self.peers.connectivity().is_cut_off(now()),
            shards,
        })
    }

    /// Whether the meta group commits entries without this node. The node then doesn't learn of new tokens or of
    /// revocations.
    pub fn misses_meta_entries(&self) -> bool {
        self.leaders.works_without_this_node(META_GROUP)
    }

    /// Records the shards that are known to work, without sending any request. Returns the other shards.
    fn look(&self) -> Vec<GroupId> {
        let Some(view) = self.view.get() else {
            return Vec::new();
        };
        let is_led = |shard: &GroupId| {
            let leader = self.leaders.working_leader(*shard);
            leader.is_some_and(|node| !self.is_far(node))
        };
        let (working, unknown): (Vec<_>, Vec<_>) = view.shards().partition(is_led);
        self.note_working(working);
        unknown
    }

    /// Whether the link to `node` may be too slow for requests, although Raft's heartbeats get through.
    fn is_far(&self, node: u64) -> bool {
        let round_trip = self.peers.round_trip(node);
        round_trip.map_or(self.peers.connectivity().is_down(node), |time| {
            time > MAX_ROUND_TRIP
        })
    }

    /// Whether a shard whose leader has returned `read_index` also accepts writes and answers queries. If the leader is
    /// distant, the local replica must reach that index within `PROBE_TIMEOUT`. If the replica takes longer, queries
    /// would be sent to other nodes, and would wait behind the Raft entries that saturate the link.
    async fn works(&self, shard: GroupId, read_index: u64) -> bool {
        if self.leaders.fails_writes(shard) {
            return false;
        }
        let is_far = self.leaders.node(shard).is_some_and(|node| self.is_far(node));
        match self.replicas.get(shard).filter(|_| is_far) {
            Some(replica) => replica
                .group()
                .wait_applied(read_index, PROBE_TIMEOUT)
                .await
                .is_ok(),
            None => true,
        }
    }

    fn note_working(&self, shards: impl IntoIterator<Item = GroupId>) {
        let now = Instant::now();
        self.worked
            .lock()
            .extend(shards.into_iter().map(|shard| (shard, now)));
    }

    /// Reports to the peers which groups this node leads and which of them are stalled, and probes the leaders that are
    /// distant or unknown. It never returns.
    pub fn run(self: Arc<Self>, indexes: Arc<ReadIndexes>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(self.announce(), self.probe(&indexes));
        })
    }

    async fn announce(&self) {
        let mut stalls = Stalls::default();
        loop {
            let mut led = self.replicas.leading();
            led.retain(|replica| self.leaders.led_here(replica.id()).is_some());
            self.peers
                .set_led(led.iter().map(|replica| replica.id()).collect());
            let statuses: Vec<_> = led.iter().map(|replica| replica.group().status()).collect();
            self.peers
                .note_stalled(self.peers.own(), &stalls.observe(&statuses));
            // Release the replicas before waiting, because a replica can't be erased while it is held.
            drop(led);
            next_tick(TICK).await;
        }
    }

    async fn probe(&self, indexes: &ReadIndexes) {
        let started = Instant::now();
        loop {
            let unknown = self.look();
            if !unknown.is_empty() {
                let (found, _) = indexes.try_once(&unknown, PROBE_TIMEOUT).await;
                let check = |(shard, index)| async move { self.works(shard, index).await.then_some(shard) };
                self.note_working(join_all(found.into_iter().map(check)).await.into_iter().flatten());
            }
            let is_starting =
                started.elapsed() < 10 * TICK && (self.view.get().is_none() || !unknown.is_empty());
            next_tick(if is_starting { FIRST_TICK } else { TICK }).await;
        }
    }
}
