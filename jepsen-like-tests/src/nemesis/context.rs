//! The state that faults share: the testbed, the leaders, the running nodes, and whether the cluster can tolerate the
//! loss of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use quorate_client::{Client, GroupStatus, StatusResponse};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use tokio::runtime::Handle;

use super::claims::Claims;
use crate::cluster::{Node, led_by};
use crate::history::{Action, Orphan, Recorder, Stage};
use crate::store::Store;
use crate::testbed::Testbed;
use crate::wait;

/// How long a node may take to return its status.
const STATUS: Duration = Duration::from_secs(1);
/// How long a transfer of leadership may take. A node gives up after 5 s, and then says why.
const TRANSFER: Duration = Duration::from_secs(6);
/// How long a node may take from its start until it is ready, while other faults go on.
pub const BACK: Duration = Duration::from_secs(90);
/// How long nodes may take to catch up, for example before the data of another node is destroyed.
const COMPLETE: Duration = Duration::from_secs(90);
/// How long reading all that a node stores may take.
const RESCAN: Duration = Duration::from_secs(60);
/// How many flushed log entries a node keeps. Only older entries are purged.
const KEPT_ENTRIES: u64 = 512;

/// Everything that faults share.
#[derive(Debug)]
pub struct FaultContext<'a> {
    /// The testbed in which the nodes run.
    pub testbed: &'a Testbed,
    /// The recorder of the history, in which faults are recorded.
    pub recorder: Recorder,
    /// The claims of the running faults.
    pub claims: Claims,
    /// The file that names the next crash point, if the binary has crash points.
    pub crash_file: Option<PathBuf>,
    /// The store, if the cluster has an archive.
    pub store: Option<Arc<Store>>,
    /// How many crash points have been chosen.
    pub(super) crashes: AtomicUsize,
    runtime: Handle,
    clients: BTreeMap<u64, Client>,
    /// The nodes that a fault has taken down on purpose, or may take down at any moment.
    down: Mutex<BTreeSet<u64>>,
    /// The nodes whose disks have damaged bytes that the node hasn't read yet.
    damaged: Mutex<BTreeSet<u64>>,
}

/// The outcome of starting a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Started {
    /// The node is ready.
    Ready,
    /// The process ended with this reason, or was killed after it reported that its data is damaged.
    Refused(String),
}

impl<'a> FaultContext<'a> {
    /// A context over a started testbed. `runtime` runs the calls to nodes; faults have threads of their own.
    pub fn new(testbed: &'a Testbed, recorder: Recorder, runtime: Handle) -> Result<FaultContext<'a>> {
        let mut clients = BTreeMap::new();
        // Enter the runtime, because the clients connect lazily and must be created within the runtime that will drive
        // them.
        let _inside = runtime.enter();
        for node in testbed.nodes() {
            let client = node.client();
            clients.insert(node.id, client.timeout(STATUS).max_attempts(1).connect()?);
        }
        Ok(FaultContext {
            testbed,
            recorder,
            claims: Claims::default(),
            crash_file: None,
            store: None,
            crashes: AtomicUsize::new(0),
            runtime,
            clients,
            down: Mutex::default(),
            damaged: Mutex::default(),
        })
    }

    /// The runtime for calls to nodes.
    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// All node ids.
    pub fn ids(&self) -> Vec<u64> {
        self.testbed.ids()
    }

    /// Returns the ids of all nodes except those in `than`.
    pub fn others(&self, than: &[u64]) -> Vec<u64> {
        self.ids().into_iter().filter(|id| !than.contains(id)).collect()
    }

    fn node(&self, id: u64) -> Result<Node> {
        let mut nodes = self.testbed.nodes().into_iter();
        nodes
            .find(|node| node.id == id)
            .with_context(|| format!("no node {id}"))
    }

    /// The cluster as one node sees it.
    pub fn status(&self, id: u64) -> Result<StatusResponse> {
        let client = self.clients.get(&id).with_context(|| format!("no node {id}"))?;
        let response = self.runtime.block_on(client.status());
        response.with_context(|| format!("status of node {id}"))
    }

    /// Asks a node to move a group's leader.
    pub fn transfer_leader(&self, via: u64, group: u32, to: u64) -> Result<()> {
        let client = self.clients.get(&via).with_context(|| format!("no node {via}"))?;
        let client = client.with_timeout(TRANSFER);
        Ok(self.runtime.block_on(client.transfer_leader(group, to))?)
    }

    /// Returns the shards that a node leads, according to its own status. The list is empty if the node doesn't
    /// respond.
    pub fn led(&self, id: u64) -> Vec<Orphan> {
        self.status(id)
            .map_or_else(|_| Vec::new(), |status| led_by(&status, id))
    }

    /// Returns the shards that any of the nodes `ids` leads.
    pub fn led_by_any(&self, ids: &[u64]) -> Vec<Orphan> {
        ids.iter().flat_map(|id| self.led(*id)).collect()
    }

    /// Returns a random node that leads some shard according to its own status, or any node if no leader is found.
    pub fn some_leader(&self, rng: &mut StdRng) -> u64 {
        let mut ids = self.ids();
        ids.shuffle(rng);
        let leads = |id: &&u64| self.testbed.is_running(**id) && !self.led(**id).is_empty();
        let leader = ids.iter().find(leads).or(ids.first());
        leader.copied().unwrap_or(1)
    }

    /// Any node.
    pub fn some_node(&self, rng: &mut StdRng) -> u64 {
        let ids = self.ids();
        let at = rng.random_range(0..ids.len().max(1));
        ids.get(at).copied().unwrap_or(1)
    }

    /// Notes that these nodes are down on purpose.
    pub fn will_be_down(&self, ids: &[u64]) {
        let mut down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        down.extend(ids);
    }

    /// Notes that these nodes have to be up from now on.
    pub fn must_be_up(&self, ids: &[u64]) {
        let mut down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        down.retain(|id| !ids.contains(id));
    }

    /// Whether a fault has taken a node down on purpose, or may do so at any moment.
    pub fn is_down_on_purpose(&self, id: u64) -> bool {
        self.down
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(&id)
    }

    /// Records that a node's process has ended although no fault caused that.
    pub fn blame_crash(&self, node: u64) {
        let detail = self.testbed.exit_of(node).unwrap_or_else(|| "unknown".to_owned());
        self.recorder.record(Stage::Info, Action::Crash { node, detail });
    }

    /// Notes that bytes on a node's disk are damaged. The node may come across them at any later time.
    pub fn note_damage(&self, id: u64) {
        self.damaged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(id);
    }

    /// Notes that a node's disk is new.
    pub fn forget_damage(&self, id: u64) {
        self.damaged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&id);
    }

    /// Whether a node may come across damaged bytes, and then stop with an error.
    pub fn is_damaged(&self, id: u64) -> bool {
        self.damaged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(&id)
    }

    /// Starts a node and waits until it is ready, has exited, or reports that its data is damaged. In the last case,
    /// the node is killed.
    pub fn start(&self, id: u64) -> Result<Started> {
        self.testbed.start_node(id)?;
        let started = wait::until(format_args!("node {id} to be ready"), BACK, || {
            if !self.testbed.is_running(id) {
                let exit = self.testbed.exit_of(id).unwrap_or_else(|| "ended".to_owned());
                return Ok(Started::Refused(exit));
            }
            self.readiness(id)
        })?;
        match &started {
            Started::Ready => self.must_be_up(&[id]),
            Started::Refused(_) if self.testbed.is_running(id) => {
                self.will_be_down(&[id]);
                self.testbed.kill(id)?;
            }
            Started::Refused(_) => {}
        }
        Ok(started)
    }

    /// Asks a node whether it is ready. Fails if the node doesn't respond, or is still waiting for something.
    fn readiness(&self, id: u64) -> Result<Started> {
        let response = self.node(id)?.http_client(STATUS).get("/-/ready")?;
        let text = response.text();
        // A node with damaged data keeps running, because some of its shards may be intact. It reports the damage in
        // its readiness response, so treat that response as a refusal to start.
        if response.status == 503 && text.contains("is damaged") {
            return Ok(Started::Refused(text));
        }
        ensure!(response.status == 200, "{}: {text}", response.status);
        Ok(Started::Ready)
    }

    /// Starts a node that is expected to have intact data. If the node refuses to start, this fails, unless an earlier
    /// fault has damaged its disk. In that case, the disk is replaced.
    pub fn start_sound(&self, id: u64) -> Result<()> {
        match self.start(id)? {
            Started::Ready => Ok(()),
            Started::Refused(why) if self.is_damaged(id) => self.replace_disk(id, &why),
            Started::Refused(why) => {
                self.blame_crash(id);
                bail!("node {id} refused to start although its data was not touched: {why}")
            }
        }
    }

    /// Gives a node a new disk, as an operator does when the node reports damaged data. The node rejoins by itself,
    /// with new replica ids.
    pub fn replace_disk(&self, id: u64, why: &str) -> Result<()> {
        self.await_complete(&self.others(&[id]))?;
        self.testbed.wipe(id)?;
        self.forget_damage(id);
        let started = self.start(id)?;
        ensure!(
            started == Started::Ready,
            "node {id} refused to start ({why}), and with a new disk too: {started:?}"
        );
        self.await_complete(&self.ids())
    }

    /// Like `start_sound`, but starts several nodes at once.
    pub fn start_all_sound(&self, ids: &[u64]) -> Result<()> {
        std::thread::scope(|scope| {
            let starts: Vec<_> = ids
                .iter()
                .map(|id| scope.spawn(|| self.start_sound(*id)))
                .collect();
            let mut results = starts.into_iter().map(|start| start.join());
            results.try_for_each(|result| result.unwrap_or_else(|_| Err(anyhow!("a start panicked"))))
        })
    }

    /// Waits up to `aftermath` for a node to exit, because a recent error may take some time to stop the process. Then
    /// restarts the node if it has exited. Any later exit counts as a crash.
    pub fn revive_after(&self, id: u64, aftermath: Duration) -> Result<()> {
        self.hold(aftermath, || !self.testbed.is_running(id));
        self.revive(id)
    }

    /// Restarts a node if a fault has ended its process. Any later exit counts as a crash.
    pub fn revive(&self, id: u64) -> Result<()> {
        if self.testbed.is_running(id) {
            self.must_be_up(&[id]);
            return Ok(());
        }
        self.start_sound(id)
    }

    /// Makes a node read all that its replicas store.
    pub fn rescan(&self, id: u64) -> Result<()> {
        let client = self.clients.get(&id).with_context(|| format!("no node {id}"))?;
        let client = client.with_timeout(RESCAN);
        self.runtime.block_on(client.checksum(&[]))?;
        Ok(())
    }

    /// Waits until the beginning of every shard's log is purged on these nodes, so that an empty node needs a
    /// snapshot.
    pub fn await_purged(&self, ids: &[u64]) -> Result<()> {
        wait::until(format_args!("purged logs on nodes {ids:?}"), COMPLETE, || {
            for status in self.statuses(ids)? {
                let shards = status.groups.iter().filter(|group| group.group != 0);
                for shard in shards {
                    ensure!(
                        shard.flushed_index > KEPT_ENTRIES,
                        "shard {} on node {} is flushed up to {} only",
                        shard.group,
                        status.node,
                        shard.flushed_index
                    );
                }
            }
            Ok(())
        })
    }

    /// Polls fast, for a state that doesn't last long.
    pub fn until_quickly(&self, what: &str, check: impl FnMut() -> Result<()>) -> Result<()> {
        wait::until_every(Duration::from_millis(2), what, BACK, check)
    }

    /// Waits until the nodes `ids` have caught up. In each group, their replicas must have applied everything that any
    /// of these nodes knew to be committed, and must name the same leader. All replicas must be voters.
    ///
    /// Each group then keeps a majority if one more node goes down. If every node holds every group, no data is lost
    /// even if the disks of all other nodes are destroyed.
    pub fn await_complete(&self, ids: &[u64]) -> Result<()> {
        // The status doesn't show the groups of spans and lines, so check readiness too. A node is ready only once it
        // is a voter in those groups and has caught up (IDS-6).
        for id in ids {
            wait::until(format_args!("node {id} to be ready"), COMPLETE, || {
                match self.readiness(*id)? {
                    Started::Ready => Ok(()),
                    Started::Refused(why) => bail!(why),
                }
            })?;
        }
        let goal = wait::until(format_args!("nodes {ids:?} to answer"), COMPLETE, || {
            committed(&self.statuses(ids)?)
        })?;
        wait::until(format_args!("nodes {ids:?} to be complete"), COMPLETE, || {
            complete(&self.statuses(ids)?, &goal)
        })
    }

    fn statuses(&self, ids: &[u64]) -> Result<Vec<StatusResponse>> {
        ids.iter().map(|id| self.status(*id)).collect()
    }

    /// The sum of the newest terms of the meta group and the shards. Each election raises it.
    pub fn elections(&self) -> Result<u64> {
        let statuses = wait::until("the status of all nodes", BACK, || self.statuses(&self.ids()))?;
        let mut terms: BTreeMap<u32, u64> = BTreeMap::new();
        for group in statuses.iter().flat_map(|status| &status.groups) {
            let term = terms.entry(group.group).or_default();
            *term = group.term.max(*term);
        }
        Ok(terms.values().sum())
    }

    /// The positions up to which a node has applied its shards.
    pub fn applied(&self, id: u64) -> Result<BTreeMap<u32, u64>> {
        let shards = self
            .status(id)?
            .groups
            .into_iter()
            .filter(|group| group.group != 0);
        Ok(shards.map(|shard| (shard.group, shard.applied_index)).collect())
    }

    /// Sleeps for the duration `hold` in small steps, and returns early as soon as `ended` returns true.
    pub fn hold(&self, hold: Duration, mut ended: impl FnMut() -> bool) {
        const STEP: Duration = Duration::from_millis(20);
        let until = Instant::now() + hold;
        while Instant::now() < until && !ended() {
            std::thread::sleep(STEP.min(until.saturating_duration_since(Instant::now())));
        }
    }
}

/// The newest committed position of each group that any of the nodes knows.
fn committed(statuses: &[StatusResponse]) -> Result<BTreeMap<u32, u64>> {
    let mut goal: BTreeMap<u32, u64> = BTreeMap::new();
    for group in statuses.iter().flat_map(|status| &status.groups) {
        let newest = goal.entry(group.group).or_default();
        *newest = (*newest).max(group.committed_index);
    }
    ensure!(goal.len() > 1, "no node knows the shards");
    Ok(goal)
}

fn complete(statuses: &[StatusResponse], goal: &BTreeMap<u32, u64>) -> Result<()> {
    for (group, goal) in goal {
        let mut leaders = BTreeSet::new();
        for status in statuses {
            let own: Option<&GroupStatus> = status.groups.iter().find(|own| own.group == *group);
            let own = own.with_context(|| format!("node {} knows no group {group}", status.node))?;
            if let Some(replica) = own.replicas.iter().find(|replica| !replica.voter) {
                bail!(
                    "group {group}: the replica on node {} has no vote yet",
                    replica.node
                );
            }
            // Skip the groups that this node doesn't hold. In a cluster with more nodes than replicas, a node lists
            // those groups too.
            if !own.replicas.is_empty() && own.replicas.iter().all(|replica| replica.node != status.node) {
                continue;
            }
            ensure!(
                own.applied_index >= *goal,
                "group {group} on node {}: {} of {goal}",
                status.node,
                own.applied_index
            );
            let leader = own
                .leader_node
                .with_context(|| format!("group {group} has no leader"))?;
            leaders.insert((leader, own.term));
        }
        ensure!(leaders.len() == 1, "group {group} has the leaders {leaders:?}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_client::ReplicaStatus;

    use super::*;

    fn status(node: u64, groups: &[(u32, u64, u64, Option<u64>)]) -> StatusResponse {
        let group = |(group, committed_index, applied_index, leader_node): &(u32, u64, u64, Option<u64>)| {
            GroupStatus {
                group: *group,
                committed_index: *committed_index,
                applied_index: *applied_index,
                leader_node: *leader_node,
                ..GroupStatus::default()
            }
        };
        StatusResponse {
            node,
            groups: groups.iter().map(group).collect(),
            ..StatusResponse::default()
        }
    }

    #[test]
    fn a_node_that_lags_is_not_complete() {
        let leader = status(1, &[(0, 3, 3, Some(1)), (1, 10, 10, Some(1))]);
        let lags = status(2, &[(0, 3, 3, Some(1)), (1, 8, 8, Some(1))]);
        let goal = committed(&[leader.clone(), lags.clone()]).unwrap();
        assert_eq!(goal, BTreeMap::from([(0, 3), (1, 10)]));
        assert!(complete(&[leader.clone(), lags], &goal).is_err());
        let there = status(2, &[(0, 3, 3, Some(1)), (1, 12, 11, Some(1))]);
        assert!(complete(&[leader.clone(), there], &goal).is_ok());
        let disagrees = status(2, &[(0, 3, 3, Some(1)), (1, 12, 11, Some(2))]);
        assert!(complete(&[leader.clone(), disagrees], &goal).is_err());
        let lost = status(2, &[(0, 3, 3, None), (1, 12, 11, None)]);
        assert!(complete(&[leader.clone(), lost], &goal).is_err());
        let mut learns = leader;
        learns.groups[1].replicas = vec![ReplicaStatus {
            replica: 7,
            node: 2,
            voter: false,
        }];
        let error = complete(&[learns], &goal).unwrap_err().to_string();
        assert!(error.contains("node 2 has no vote yet"), "{error}");
    }
}
