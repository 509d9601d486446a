//! Conditions under which a node must not lead or take writes: a disk that is full or hangs, a clock
//! that is off, a cluster that it has bootstrapped by mistake.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_replica::RaftLog;
use quorate_runtime::{Clock, next_tick};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::clock_anchor::{ClockAnchor, Comparison, MAX_CLOCK_SKEW_MS, Reading};
use super::hello::hello;
use super::identity::Identity;
use super::incarnations::{Incarnations, StartError};
use super::peers::Peers;
use crate::groups::replicas::Replicas;
use crate::memory::MemoryBudget;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A peer that has responded within this time, between two probes, gets Raft's heartbeats.
const IN_TOUCH: Duration = Duration::from_millis(500);
/// The shortest time between two probes.
const MIN_PAUSE: Duration = Duration::from_millis(50);
/// After the disk fell below its reserve, a node still takes this many bytes of commands until space is free again:
/// those that were on their way. If they were left out, they would block the entry with which a new leader's term
/// begins, and then `linearizable` reads.
const DRAIN_BYTES: u64 = 4 << 20;

/// Why this node takes no writes at the moment, if so.
pub struct Gate {
    clock: Arc<dyn Clock>,
    anchor: ClockAnchor,
    disk_low: AtomicBool,
    /// Free disk space beyond the reserve, in bytes; `None` until it is read.
    disk_headroom_bytes: Mutex<Option<u64>>,
    /// Bytes of commands taken since `disk_low` is set.
    drained: AtomicU64,
    skew_ms: AtomicI64,
    stopping: AtomicBool,
    /// See [`Gate::second_cluster`].
    second_cluster: OnceLock<Mutex<Option<String>>>,
    log_stalled: OnceLock<watch::Receiver<bool>>,
    memory: OnceLock<Arc<MemoryBudget>>,
    /// The groups that take entries below the reserve.
    reserve_users: OnceLock<Vec<RangeInclusive<GroupId>>>,
}

impl Gate {
    /// The gate is closed until this node's clock has been compared with those of its peers.
    pub fn new(clock: Arc<dyn Clock>) -> Gate {
        Gate {
            clock,
            anchor: ClockAnchor::default(),
            disk_low: AtomicBool::new(false),
            disk_headroom_bytes: Mutex::new(None),
            drained: AtomicU64::new(0),
            skew_ms: AtomicI64::new(0),
            stopping: AtomicBool::new(false),
            second_cluster: OnceLock::new(),
            log_stalled: OnceLock::new(),
            memory: OnceLock::new(),
            reserve_users: OnceLock::new(),
        }
    }

    /// `Err` when a write must not be proposed here.
    pub fn check(&self) -> Result<(), ApiError> {
        self.stamp().map(drop)
    }

    /// `Err` when no more samples must be taken here. Unlike [`Gate::check`], memory counts as well: it is no
    /// reason to lead nothing, because followers hold the same samples.
    pub fn admit(&self) -> Result<(), ApiError> {
        self.memory.get().map_or(Ok(()), |memory| memory.check())?;
        self.check()
    }

    /// Counts as one round of [`probe_peers`] in which all clocks agree. It is for tests whose nodes share a clock.
    pub fn assume_clocks_agree(&self) {
        let all = Comparison {
            nodes: 1,
            answered: 1,
            agreeing: 1,
        };
        self.anchor.compared(self.read_clock(), all);
    }

    /// From now on [`Gate::admit`] refuses while `memory` does.
    pub fn follow_memory(&self, memory: Arc<MemoryBudget>) {
        // Set once: a node has one budget.
        let _ = self.memory.set(memory);
    }

    /// The time for an entry that is proposed now, in ms since the Unix epoch. It is the reading that was
    /// checked: another one could have jumped.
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
        if self.disk_low() {
            return refuse(
                ErrorCode::DiskReserve,
                "free disk space is below disk_reserve_bytes; free some or add a node".into(),
            );
        }
        let reading = self.read_clock();
        match self.anchor.distrusts(reading) {
            Some(why) => refuse(ErrorCode::ClockSkew, why),
            None => Ok(reading.wall_ms),
        }
    }

    /// The message for the operator while this node's cluster yields to another one.
    pub fn second_cluster(&self) -> Option<String> {
        // The lock exists only after a claim, so that other nodes' writes don't take it.
        self.second_cluster.get()?.lock().clone()
    }

    fn follow_claim(&self, peers: &Peers, yield_file: Option<PathBuf>) {
        let own = peers.own();
        let why = peers.claim().map(|claim| {
            let (member, at) = (claim.by.node_id, claim.by.grpc);
            format!(
                "node {own} has founded a second cluster, probably because it started without its data, and serves no \
                 requests: node {member} at {at} looks for it as a member of another one. If the volumes of this cluster's \
                 nodes aren't mounted, stop those nodes and mount them. If their disks are lost, stop them, move their \
                 data directories away, and start them with --join {at}. Without a certificate, a node also needs a token \
                 from `quorate cluster invite --node {own}`. To keep the new cluster, stop the nodes of the old one"
            )
        });
        let why = why.or_else(|| {
            Some(format!(
                "node {own} has founded a second cluster, and serves no requests: it has met a member of an earlier one, \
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
            // Several members may look for this node in turn. Readiness always has the current reason.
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

    /// From now on the gate is closed while `stalled` says that the log's device does not respond.
    pub fn follow_log(&self, stalled: watch::Receiver<bool>) {
        // Set once: a node opens one log.
        let _ = self.log_stalled.set(stalled);
    }

    /// Whether the log's device does not respond.
    pub fn log_stalled(&self) -> bool {
        self.log_stalled.get().is_some_and(|stalled| *stalled.borrow())
    }

    /// Whether free disk space is below the reserve.
    pub fn disk_low(&self) -> bool {
        self.disk_low.load(Ordering::Relaxed)
    }

    /// How many bytes can be written before the reserve is reached; `None` while that is unknown.
    pub fn disk_headroom_bytes(&self) -> Option<u64> {
        *self.disk_headroom_bytes.lock()
    }

    /// From now on [`Gate::room_in`] exempts the kinds that may use the disk's reserve.
    pub fn follow_kinds(&self, replicas: &Replicas) {
        let specs = replicas.kinds().iter().map(|kind| kind.spec());
        let users = specs
            .filter(|spec| spec.uses_disk_reserve)
            .map(|spec| spec.ids.clone());
        // Set once: the kinds of a node never change.
        let _ = self.reserve_users.set(users.collect());
    }

    /// Whether this node may write commands of this size that the leader of `group` has sent.
    pub fn room_in(&self, group: GroupId, bytes: usize) -> bool {
        let mut users = self.reserve_users.get().into_iter().flatten();
        users.any(|ids| ids.contains(&group)) || self.room_for(bytes)
    }

    /// Below the reserve, only [`DRAIN_BYTES`] more are taken.
    fn room_for(&self, bytes: usize) -> bool {
        let more =
            |drained: u64| Some(drained.saturating_add(bytes as u64)).filter(|sum| *sum <= DRAIN_BYTES);
        !self.disk_low()
            || self
                .drained
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, more)
                .is_ok()
    }

    /// Sets whether free disk space is below the reserve. Returns true if this changed.
    fn set_disk_low(&self, low: bool) -> bool {
        let crossed = self.disk_low.swap(low, Ordering::Relaxed) != low;
        if crossed {
            self.drained.store(0, Ordering::Relaxed);
        }
        crossed
    }

    /// How far this clock is ahead of the median of the clocks of the meta group's voters.
    pub fn skew_ms(&self) -> i64 {
        self.skew_ms.load(Ordering::Relaxed)
    }

    /// No further writes are proposed here.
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

/// Monitors free space under `dir` until cancelled.
pub async fn monitor_disk(gate: Arc<Gate>, dir: PathBuf, reserve_bytes: u64, stop: CancellationToken) {
    loop {
        match rustix::fs::statvfs(&dir) {
            Ok(stat) => {
                let free = stat.f_bavail.saturating_mul(stat.f_frsize);
                *gate.disk_headroom_bytes.lock() = Some(free.saturating_sub(reserve_bytes));
                let low = free < reserve_bytes;
                if gate.set_disk_low(low) {
                    tracing::warn!(free, reserve_bytes, low, "free disk space crossed the reserve");
                }
            }
            Err(e) => tracing::warn!(error = %e, dir = %dir.display(), "can't tell the free disk space"),
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = next_tick(CHECK_INTERVAL) => {}
        }
    }
}

/// Compares clocks and incarnations with all peers. The same calls show the peer table which peers respond. Changes are
/// logged. It ends only if this node must not take part in the cluster.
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
        // The probes carry it to the peers.
        let is_fit = gate.check().is_ok();
        peers.set_fit(is_fit);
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
        // A node whose log doesn't grow has little to compare, so it leaves out every other probe.
        let was_idle = std::mem::replace(&mut last_batches, batches) == batches;
        let next = async {
            next_tick(CHECK_INTERVAL).await;
            let is_in_touch =
                |node: &u64| responses.contains_key(node) && peers.responded_within(*node, IN_TOUCH);
            let is_idle = was_idle && log.get().is_some_and(|log| log.stats().batches == batches);
            let is_idle = is_idle && peers.connectivity().is_settled();
            if is_idle && is_fit && gate.check().is_ok() && peers.greeted().iter().all(is_in_touch) {
                next_tick(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            _ = called => {}
            () = next => {}
        }
    }
}

/// The meta group's voters. Otherwise new nodes that are down, or nodes that are lost for good, could keep a working
/// majority from taking writes.
fn clocks_that_count(peers: &Peers) -> Vec<u64> {
    if mutant!("dead_nodes_count_for_clock") {
        return peers.nodes().iter().map(|node| node.id).collect();
    }
    peers.meta_voters()
}

/// How far this clock is ahead of those of the `voters`.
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

/// The median; with an even count, the one of the middle two that suspects this node less.
fn median(ahead_ms: &mut [i64]) -> i64 {
    ahead_ms.sort_unstable();
    let middle = ahead_ms.len().saturating_sub(1) / 2;
    let (low, high) = (ahead_ms.get(middle), ahead_ms.get(ahead_ms.len() / 2));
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
        // Own offset 0, both others 100 s behind: this clock is ahead.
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
        assert_eq!(gate.check().map_err(|error| error.message), Ok(()));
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
        // Not compared yet.
        assert_eq!(gate.check().unwrap_err().code, ErrorCode::ClockSkew);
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
        assert!(gate.room_for(usize::MAX));
        gate.set_disk_low(true);
        assert!(gate.room_for(0) && gate.room_for(3 << 20));
        assert!(
            !gate.room_for(2 << 20) && gate.room_for(0),
            "no more than was on its way"
        );
        gate.follow_log(receiver);
        assert_eq!(gate.check().unwrap_err().code, ErrorCode::DiskReserve);
        stalled.send_replace(true);
        assert_eq!(gate.check().unwrap_err().code, ErrorCode::DiskStalled);
        stalled.send_replace(false);
        assert_eq!(gate.check().unwrap_err().code, ErrorCode::DiskReserve);
        gate.stop();
        assert_eq!(gate.check().unwrap_err().code, ErrorCode::ShuttingDown);
    }
}
