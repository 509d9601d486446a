//! Whether this node can reach a working leader of every shard, which it must to say that it is ready (AVL-4).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_raft_log::GroupId;
use quorate_runtime::next_round;
use tokio::time::Instant;

use super::leaders::Leaders;
use super::read_index::ReadIndexes;
use super::replicas::Replicas;
use crate::meta::META_GROUP;
use crate::peers::{Peers, now};
use crate::view::CurrentView;

const ROUND: Duration = Duration::from_secs(1);
/// A round while the node waits for the first leader of a shard.
const FIRST_ROUND: Duration = Duration::from_millis(100);
/// Requests wait for an election, so a shard counts as unavailable only after this time without a leader.
const GRACE: Duration = Duration::from_secs(3);
/// The time for a read index of shards that nothing else is known of.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The shards that this node can neither write nor read linearizably.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unavailable {
    /// Their ids, of which there is at least one.
    pub shards: Vec<GroupId>,
    /// Whether they are all shards.
    pub is_all: bool,
    /// Whether this node is cut off from nodes that others reach, so that those are probably better off.
    pub is_cut_off: bool,
}

/// Follows which shards work for this node.
pub struct Availability {
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    replicas: Arc<Replicas>,
    leaders: Arc<Leaders>,
    /// When each shard was last seen to work.
    worked: Mutex<BTreeMap<GroupId, Instant>>,
}

impl Availability {
    /// No shard is known to work yet.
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

    /// The shards that haven't worked lately, if there are any.
    pub fn unavailable(&self) -> Option<Unavailable> {
        let view = self.view.get().filter(|_| !mutant!("ready_without_leaders"))?;
        let mut shards = self.look();
        let worked = self.worked.lock();
        shards.retain(|shard| worked.get(shard).is_none_or(|at| at.elapsed() >= GRACE));
        drop(worked);
        let nodes: Vec<u64> = view.nodes.keys().copied().collect();
        (!shards.is_empty()).then(|| Unavailable {
            is_all: shards.len() == view.shards().count(),
            is_cut_off: self.peers.connectivity().is_cut_off(&nodes, now()),
            shards,
        })
    }

    /// Whether the meta group goes on without this node, which then knows neither new tokens nor revoked ones.
    pub fn misses_meta_entries(&self) -> bool {
        self.leaders.works_without_this_node(META_GROUP)
    }

    /// Notes the shards that are known to work without a request, and returns the others.
    fn look(&self) -> Vec<GroupId> {
        let Some(view) = self.view.get() else {
            return Vec::new();
        };
        let led_by_peers = self.peers.led_by_peers();
        let is_led = |shard: &GroupId| {
            let leader = self
                .leaders
                .local_knowledge(*shard)
                .or_else(|| led_by_peers.get(shard).copied());
            leader.is_some_and(|node| self.peers.is_usable(node))
        };
        let (working, unknown): (Vec<_>, Vec<_>) = view.shards().partition(is_led);
        self.note_working(working);
        unknown
    }

    fn note_working(&self, shards: impl IntoIterator<Item = GroupId>) {
        let now = Instant::now();
        self.worked
            .lock()
            .extend(shards.into_iter().map(|shard| (shard, now)));
    }

    /// Tells the peers which groups this node leads, and asks for the leaders that it hears nothing of. It never returns.
    pub async fn run(self: Arc<Self>, indexes: Arc<ReadIndexes>) {
        tokio::join!(self.announce(), self.probe(&indexes));
    }

    async fn announce(&self) {
        loop {
            let led = self.replicas.leading().into_iter().map(|replica| replica.id());
            self.peers.set_led(
                led.filter(|group| self.leaders.led_here(*group).is_some())
                    .collect(),
            );
            next_round(ROUND).await;
        }
    }

    async fn probe(&self, indexes: &ReadIndexes) {
        let started = Instant::now();
        loop {
            let unknown = self.look();
            if !unknown.is_empty() {
                let (found, _) = indexes.try_once(&unknown, PROBE_TIMEOUT).await;
                // A read index proves less than a write. A firewall may refuse the connection for writes while that for
                // reads lives on, and this node's request confirms a leader that can't send entries to anybody.
                let takes_writes = |shard: &GroupId| {
                    let leader = self.leaders.node(*shard);
                    leader.is_none_or(|node| self.peers.is_usable(node))
                        && self.leaders.lost(*shard).is_none()
                };
                self.note_working(found.into_keys().filter(takes_writes).collect::<Vec<_>>());
            }
            let is_starting =
                started.elapsed() < 10 * ROUND && (self.view.get().is_none() || !unknown.is_empty());
            next_round(if is_starting { FIRST_ROUND } else { ROUND }).await;
        }
    }
}
