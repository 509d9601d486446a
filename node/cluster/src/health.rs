//! Detects the conditions under which a node must not lead or accept writes: its disk hangs, its clock is wrong, it
//! lacks [room](crate::room), or it has bootstrapped a second cluster by mistake.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_replica::RaftLog;
use quorate_runtime::{Clock, next_tick};
use tokio::sync::watch;

use super::clock_anchor::{ClockAnchor, Comparison, MAX_CLOCK_SKEW_MS, Reading};
use super::hello::hello;
use super::identity::Identity;
use super::incarnations::{Incarnations, StartError};
use super::peers::Peers;
use crate::room::Room;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// An idle node skips a probe only if every peer has responded within this time. No probe was under way during this
/// time, so such a response shows that Raft's heartbeats are reaching the peer.
const IN_TOUCH: Duration = Duration::from_millis(500);
/// The shortest time between two probes.
const MIN_PAUSE: Duration = Duration::from_millis(50);

/// Decides whether this node accepts writes at the moment, and says why if it doesn't. The gate is then *closed*.
pub struct Gate {
    clock: Arc<dyn Clock>,
    anchor: ClockAnchor,
    room: Arc<Room>,
    skew_ms: AtomicI64,
    stopping: AtomicBool,
    /// See [`Gate::second_cluster`].
    second_cluster: OnceLock<Mutex<Option<String>>>,
    log_stalled: OnceLock<watch::Receiver<bool>>,
}

impl Gate {
    /// Creates a gate that is closed until this node's clock has been compared with those of its peers.
    pub fn new(clock: Arc<dyn Clock>) -> Gate {
        Gate {
            clock,
            anchor: ClockAnchor::default(),
            room: Arc::default(),
            skew_ms: AtomicI64::new(0),
            stopping: AtomicBool::new(false),
            second_cluster: OnceLock::new(),
            log_stalled: OnceLock::new(),
        }
    }

    /// Returns the `Room`, which decides for which data the node has room.
    pub fn room(&self) -> &Arc<Room> {
        &self.room
    }

    /// Whether this node should lead groups.
    pub fn is_fit(&self) -> bool {
        self.stamp().is_ok() && !self.room.is_exhausted()
    }

    /// Has the effect of one round of [`probe_peers`] in which all clocks agree. This is for tests whose nodes share a
    /// clock.
    pub fn assume_clocks_agree(&self) {
        let all = Comparison {
            nodes: 1,
            answered: 1,
            agreeing: 1,
        };
        self.anchor.compared(self.read_clock(), all);
    }

    /// Returns the time for an entry that is proposed now, in ms since the Unix epoch. Fails if the node accepts no
    /// writes. The result is the same clock reading that was checked, because the clock could jump before a second
    /// reading. A lack of [room](Gate::room) doesn't cause a failure, because deletions and expiry need the time too
    /// (FUL-1).
    pub fn stamp(&self) -> Result<i64, ApiError> {
        let refuse = |code, what: String| Err(ApiError::new(code, what));
        if self.stopping.load(Ordering::Relaxed) {
            return refuse(
                ErrorCode::ShuttingDown,
                "the node is stopping; retry elsewhere".into(),
            );
        }
        if let Some(why) = self.second_cluster() {
            return refuse(ErrorCode::Starting, why);
        }
        if self.log_stalled() {
            return refuse(
                ErrorCode::DiskStalled,
                "the disk of this node does not answer; retry elsewhere".into(),
            );
        }
        if mutant!("full_disk_refuses_stamps") && self.room.disk().is_below_reserve() {
            return refuse(ErrorCode::DiskReserve, "the disk is full".into());
        }
        let reading = self.read_clock();
        match self.anchor.distrusts(reading) {
            Some(why) => refuse(ErrorCode::ClockSkew, why),
            None => Ok(reading.wall_ms),
        }
    }

    /// Returns a message for the operator if this node refuses requests because it has probably bootstrapped a second
    /// cluster by mistake. Returns `None` otherwise.
    pub fn second_cluster(&self) -> Option<String> {
        // The mutex is created only when a second cluster is detected, so that writes on a healthy node don't have to
        // lock it.
        self.second_cluster.get()?.lock().clone()
    }

    fn follow_claim(&self, peers: &Peers, yield_file: Option<PathBuf>) {
        let own = peers.own();
        let why = peers.claim().map(|claim| {
            let member = claim.by.node_id;
            let at = claim.by.grpc;
            format!(
                "node {own} has bootstrapped a second cluster, probably because it started without its data, and serves no \
                 requests: node {member} at {at} looks for it as a member of another one. If the volumes of this cluster's \
                 nodes aren't mounted, stop those nodes and mount them. If their disks are lost, stop them, move their \
                 data directories away, and start them with --join {at}. Without a certificate, a node also needs a token \
                 from `quorate cluster invite --node {own}`. To keep the new cluster, stop the nodes of the old one"
            )
        });
        let why = why.or_else(|| {
            Some(format!(
                "node {own} has bootstrapped a second cluster, and serves no requests: it has met a member of an earlier one, \
                 which doesn't look for it at the moment. If the volumes of this cluster's nodes aren't mounted, stop \
                 those nodes and mount them. To keep the new cluster, delete {} on each of its nodes",
                yield_file?.display()
            ))
        });
        let before = self.second_cluster();
        if why == before {
            return;
        }
        match &why {
            // A changed reason isn't logged, because several members may look for this node in turn. The readiness
            // check always shows the current reason.
            Some(_) if before.is_some() => {}
            Some(why) => tracing::error!("{why}"),
            None => tracing::info!("no other cluster looks for this node any more"),
        }
        *self.second_cluster.get_or_init(Mutex::default).lock() = why;
    }

    /// Reads the clock without the checks of [`Gate::stamp`].
    pub(crate) fn read_clock(&self) -> Reading {
        Reading {
            wall_ms: self.clock.now_ms(),
            at: Instant::now(),
        }
    }

    /// Keeps the gate closed whenever `stalled` says that the log's device does not respond.
    pub fn follow_log(&self, stalled: watch::Receiver<bool>) {
        // The result is ignored, because a node opens only one log and so sets this only once.
        let _ = self.log_stalled.set(stalled);
    }

    /// Whether the log's device does not respond.
    pub fn log_stalled(&self) -> bool {
        self.log_stalled.get().is_some_and(|stalled| *stalled.borrow())
    }

    /// How far this clock is ahead of the median of the clocks of the meta group's voters.
    pub fn skew_ms(&self) -> i64 {
        self.skew_ms.load(Ordering::Relaxed)
    }

    /// Closes the gate for good, so that this node proposes no further writes.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }
}

impl Clock for Gate {
    fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    fn is_trusted(&self) -> bool {
        self.anchor.distrusts(self.read_clock()).is_none()
    }
}

/// Probes all peers in a loop, to compare clocks and incarnations. The same calls record in the peer table which peers
/// respond, and each change is logged. The loop ends only if this node must not take part in the cluster.
pub fn probe_peers(
    gate: Arc<Gate>,
    peers: Arc<Peers>,
    identity: Identity,
    incarnations: Arc<Incarnations>,
    log: Arc<OnceLock<RaftLog>>,
) -> BoxFuture<'static, StartError> {
    Box::pin(keep_probing(gate, peers, identity, incarnations, log))
}

async fn keep_probing(
    gate: Arc<Gate>,
    peers: Arc<Peers>,
    identity: Identity,
    incarnations: Arc<Incarnations>,
    log: Arc<OnceLock<RaftLog>>,
) -> StartError {
    let mut reachable: BTreeMap<u64, bool> = BTreeMap::new();
    let mut last_batches = 0;
    loop {
        gate.follow_claim(&peers, incarnations.yield_file(&identity.member_of()));
        // The probes report to the peers whether this node is fit to lead, and which resource it is short of.
        let is_fit = gate.is_fit();
        let shortage = gate.room.own_shortage();
        peers.set_fit(is_fit);
        peers.note_shortage(peers.own(), shortage);
        if log.get().is_some_and(|log| log.stats().batches != last_batches) {
            peers.connectivity().note_entries();
        }
        // The clock is read once, before the probes: it could jump while they are under way.
        let reading = gate.read_clock();
        let calls = peers.greeted().into_iter().map(|node| {
            let peers = &peers;
            async move {
                let reply = hello(peers, node).await.ok()?;
                let half = i64::try_from(reading.at.elapsed().as_millis() / 2).unwrap_or(i64::MAX);
                let ahead_ms = reading.wall_ms.saturating_add(half).saturating_sub(reply.now_ms);
                Some(((node, ahead_ms), (node, reply)))
            }
        });
        let replies = futures_util::future::join_all(calls).await;
        let (mut ahead_ms, responses): (BTreeMap<_, _>, BTreeMap<_, _>) =
            replies.into_iter().flatten().unzip();
        let batches = log.get().map_or(0, |log| log.stats().batches);
        if let Err(error) = incarnations.compare(&identity, &peers, &responses, batches).await {
            return error;
        }
        ahead_ms.insert(peers.own(), 0);
        let (found, skew_ms) = compare_clocks(&clocks_that_count(&peers), &ahead_ms);
        gate.anchor.compared(reading, found);
        gate.skew_ms.store(skew_ms, Ordering::Relaxed);
        reachable.retain(|node, _| !peers.is_removed(*node));
        for node in peers.others() {
            let now = peers.reachable(node);
            match reachable.insert(node, now) {
                Some(true) if !now => tracing::warn!(node, "a peer does not answer"),
                None | Some(false) if now => tracing::info!(node, "a peer answers"),
                _ => {}
            }
        }
        let called = async { tokio::join!(peers.unadmitted_call(), tokio::time::sleep(MIN_PAUSE)) };
        // An idle node, whose log doesn't grow, has little to compare. So it skips every second probe, provided that it
        // is healthy and all peers are responding.
        let was_idle = std::mem::replace(&mut last_batches, batches) == batches;
        let next = async {
            next_tick(CHECK_INTERVAL).await;
            let is_in_touch =
                |node: &u64| responses.contains_key(node) && peers.responded_within(*node, IN_TOUCH);
            let is_idle = was_idle && log.get().is_some_and(|log| log.stats().batches == batches);
            let is_idle = is_idle && peers.connectivity().is_settled();
            let has_news = !is_fit || !gate.is_fit() || gate.room.own_shortage() != shortage;
            if is_idle && !has_news && peers.greeted().iter().all(is_in_touch) {
                next_tick(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            _ = called => {}
            () = next => {}
        }
    }
}

/// Returns the nodes whose clocks are compared with this node's clock: the meta group's voters. If all nodes counted,
/// new nodes that are down or nodes that are lost for good could keep a working majority from taking writes.
fn clocks_that_count(peers: &Peers) -> Vec<u64> {
    if mutant!("dead_nodes_count_for_clock") {
        return peers.nodes().iter().map(|node| node.id).collect();
    }
    peers.meta_voters()
}

/// Compares this node's clock with those of the `voters`. Returns how many nodes responded and agreed, and the median
/// of the amounts by which this clock is ahead.
fn compare_clocks(voters: &[u64], ahead_ms: &BTreeMap<u64, i64>) -> (Comparison, i64) {
    let mut ahead_ms: Vec<i64> = voters
        .iter()
        .filter_map(|node| ahead_ms.get(node).copied())
        .collect();
    let agreeing = ahead_ms
        .iter()
        .filter(|ahead| ahead.saturating_abs() <= MAX_CLOCK_SKEW_MS);
    let found = Comparison {
        nodes: voters.len(),
        answered: ahead_ms.len(),
        agreeing: agreeing.count(),
    };
    (found, median(&mut ahead_ms))
}

/// Returns the median, or 0 for an empty slice. Of the two middle values of an even count, the one closer to zero is
/// chosen.
fn median(ahead_ms: &mut [i64]) -> i64 {
    ahead_ms.sort_unstable();
    let middle = ahead_ms.len().saturating_sub(1) / 2;
    let low = ahead_ms.get(middle);
    let high = ahead_ms.get(ahead_ms.len() / 2);
    match (low, high) {
        (Some(low), Some(high)) if high.abs() < low.abs() => *high,
        (Some(low), _) => *low,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_of_three_accuses_itself_only() {
        // This node's own offset is 0, and both other clocks are 100 s behind. So this clock is ahead.
        assert_eq!(median(&mut [0, 100_000, 100_001]), 100_000);
        // One other clock is wrong.
        assert_eq!(median(&mut [0, 3, -100_000]), 0);
        // With two nodes, nobody knows which clock is wrong, so this one is trusted.
        assert_eq!(median(&mut [0, 100_000]), 0);
        assert_eq!(median(&mut [0, -100_000]), 0);
        assert_eq!(median(&mut [0]), 0);
    }

    #[test]
    fn only_the_clocks_of_voters_count() {
        let ahead_ms = BTreeMap::from([(1, 100_000), (2, 100_000), (4, 0), (5, 0), (6, 0)]);
        let (found, skew_ms) = compare_clocks(&[1, 2, 3], &ahead_ms);
        assert_eq!(
            (found.nodes, found.answered, found.agreeing, skew_ms),
            (3, 2, 0, 100_000)
        );
    }

    #[test]
    fn dead_nodes_without_a_vote_keep_no_node_from_taking_writes() {
        let info = |id| crate::NodeInfo {
            id,
            grpc: String::new(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let peers = Peers::new(1, (1..=5).map(info));
        peers.adopt(crate::MemberList {
            index: 1,
            nodes: (1..=3).map(|id| (id, info(id))).collect(),
            meta_replicas: BTreeMap::new(),
            voters: [1].into(),
            removed: [4, 5].into(),
        });
        let (found, _) = compare_clocks(&clocks_that_count(&peers), &BTreeMap::from([(1, 0)]));
        let gate = Gate::new(Arc::new(SetClock(AtomicI64::new(1_700_000_000_000))));
        gate.anchor.compared(gate.read_clock(), found);
        assert!(gate.is_fit());
    }

    struct SetClock(AtomicI64);

    impl Clock for SetClock {
        fn now_ms(&self) -> i64 {
            self.0.load(Ordering::Relaxed)
        }
    }

    #[test]
    fn the_gate_names_the_reason() {
        let clock = Arc::new(SetClock(AtomicI64::new(1_700_000_000_000)));
        let gate = Gate::new(clock.clone());
        // The gate is closed, because the clocks haven't been compared yet.
        assert_eq!(gate.stamp().unwrap_err().code, ErrorCode::ClockSkew);
        let alone = Comparison {
            nodes: 1,
            answered: 1,
            agreeing: 1,
        };
        gate.anchor.compared(gate.read_clock(), alone);
        assert_eq!(gate.stamp().map_err(|e| e.code), Ok(1_700_000_000_000));
        clock.0.fetch_add(365 * 86_400_000, Ordering::Relaxed);
        assert_eq!(gate.stamp().unwrap_err().code, ErrorCode::ClockSkew);
        let (stalled, receiver) = watch::channel(false);
        gate.follow_log(receiver);
        stalled.send_replace(true);
        assert_eq!(gate.stamp().unwrap_err().code, ErrorCode::DiskStalled);
        stalled.send_replace(false);
        assert_eq!(gate.stamp().unwrap_err().code, ErrorCode::ClockSkew);
        gate.stop();
        assert_eq!(gate.stamp().unwrap_err().code, ErrorCode::ShuttingDown);
    }
}
