//! Opens the replicas that the meta state gives to this node, founds new groups, and gives up replicas that leave.

mod departures;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use quorate_api::Readiness;
use quorate_raft_log::{GroupConfig, GroupId, GroupStatus, LogKey, ReplicaId, StateMachine};
use quorate_replica::{Group, RaftLog, ShardMachine, ShardReplica, Shards, Unflushed};
use quorate_storage::{StorageError, Store};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::departures::Departures;
use super::identity::REJOIN;
use super::meta::{Cluster, META_GROUP, MetaMachine, MetaState, is_shard};
use super::meta_replica::MetaReplica;
use super::others::OtherGroups;
use super::peers::Peers;
use super::view::{CurrentView, View};

/// When a replica that could not be opened is tried again.
const RETRY: Duration = Duration::from_secs(5);
/// How long the preferred leader of a new group has for founding it before the others do as well.
const FOUNDING_PATIENCE: Duration = Duration::from_secs(3);

/// What the supervisor works with.
pub struct SupervisorParts {
    /// The one log.
    pub log: RaftLog,
    /// The one store.
    pub store: Arc<Store>,
    /// Open shard replicas.
    pub shards: Arc<Shards>,
    /// Groups that are no shards.
    pub others: Arc<OtherGroups>,
    /// Nodes.
    pub peers: Arc<Peers>,
    /// Where the parsed meta state goes.
    pub view: Arc<CurrentView>,
    /// What the node waits for.
    pub readiness: Arc<Readiness>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
    /// Raft's times and bounds.
    pub group_config: GroupConfig,
}

/// Keeps the open replicas as the meta state wants them.
pub struct Supervisor {
    parts: SupervisorParts,
    departures: Departures,
}

impl Supervisor {
    /// Nothing is open yet.
    pub fn new(parts: SupervisorParts) -> Supervisor {
        Supervisor {
            parts,
            departures: Departures::default(),
        }
    }

    /// Follows the meta state until cancelled.
    pub fn run(
        mut self,
        mut states: watch::Receiver<Arc<MetaState>>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                let state = states.borrow_and_update().clone();
                let complete = self.follow(&state, &stop).await;
                tokio::select! {
                    () = stop.cancelled() => return,
                    changed = states.changed() => if changed.is_err() { return },
                    () = tokio::time::sleep(RETRY), if !complete => {}
                }
            }
        })
    }

    /// Opens what the state wants, and gives up what it wants no more. `false`: some of it is still to be done.
    async fn follow(&mut self, state: &MetaState, stop: &CancellationToken) -> bool {
        let parts = &self.parts;
        let Some(cluster) = &state.cluster else {
            parts.readiness.wait_for(
                "meta",
                "the meta group to elect a leader and describe the cluster",
            );
            return true;
        };
        if !is_current(cluster, parts.peers.own(), parts.meta.replica) {
            parts.readiness.wait_for(
                "meta",
                "the part of the meta log that gives this node its new replica ids",
            );
            return true;
        }
        let view = match View::new(cluster) {
            Ok(view) => Arc::new(view),
            Err(e) => {
                // Apply checked the ring, so this is a defect; keep the old view and say so.
                tracing::error!(error = %e, "the meta state carries an unreadable ring");
                return true;
            }
        };
        parts.peers.update(cluster.nodes.values().cloned());
        parts.peers.set_level(cluster.level);
        parts.view.set(view.clone());
        parts.readiness.done("meta");
        let all_open = self.open_missing(&view).await;
        let left = self
            .departures
            .follow(&self.parts, &view, cluster.next_replica, stop);
        left.await && all_open
    }

    /// Opens the replicas that the view gives to this node. `false`: one could not be opened.
    async fn open_missing(&mut self, view: &Arc<View>) -> bool {
        let parts = &self.parts;
        let held = |shard| {
            let replica = view.groups.get(&shard)?.on(parts.peers.own())?;
            Some(LogKey {
                group: shard,
                replica,
            })
        };
        let others = view.groups.keys().copied();
        let others = others.filter(|group| parts.others.kind(*group).is_some());
        let missing: Vec<LogKey> = view
            .shards()
            .chain(others)
            .filter_map(held)
            .filter(|replica| !self.departures.is_open(*replica))
            .collect();
        if missing.is_empty() {
            return true;
        }
        parts
            .readiness
            .wait_for("shards", format!("{} shards to be opened", missing.len()));
        let mut failures = Vec::new();
        // Each replica applies its log again, which takes one core.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let opening =
            stream::iter(missing).map(|replica| async move { (replica, parts.open(replica).await) });
        let mut opening = opening.buffer_unordered(cores);
        while let Some((replica, opened)) = opening.next().await {
            match opened {
                Ok(group) => {
                    parts.found(view, group);
                    self.departures.opened(replica);
                }
                Err(e) => {
                    let LogKey { group, replica } = replica;
                    tracing::error!(group, replica, error = %e, "can't open a replica");
                    failures.push(format!("group {group}, which can't be opened: {e}"));
                }
            }
        }
        match failures.is_empty() {
            true => parts.readiness.done("shards"),
            false => parts.readiness.wait_for("shards", failures.join("; ")),
        }
        failures.is_empty()
    }
}

impl SupervisorParts {
    /// Opens a replica, which takes part in its group from then on.
    pub(super) async fn open(&self, replica: LogKey) -> anyhow::Result<Group> {
        match is_shard(replica.group) {
            true => self.open_shard(replica).await,
            false => self.open_other(replica).await,
        }
    }

    async fn open_other(&self, LogKey { group, replica }: LogKey) -> anyhow::Result<Group> {
        let kind = self.others.kind(group).cloned();
        let kind = kind.with_context(|| format!("this version doesn't know what group {group} is"))?;
        let machine = tokio::task::spawn_blocking(move || kind.machine(replica)).await??;
        let group = self.open_group(LogKey { group, replica }, machine).await?;
        self.others.opened(group.clone());
        Ok(group)
    }

    async fn open_group(&self, replica: LogKey, machine: Arc<dyn StateMachine>) -> anyhow::Result<Group> {
        let config = config_of(replica.group, self.group_config.clone());
        let opened = self
            .log
            .open_group(replica.group, replica.replica, machine, config);
        let group = opened.await.map_err(|error| match error.is_damage() {
            true => anyhow::anyhow!("the log is damaged: {error}. {REJOIN}"),
            false => error.into(),
        })?;
        tokio::spawn(report_leader(group.group(), group.watch(), self.view.clone()));
        Ok(group)
    }

    async fn open_shard(&self, replica: LogKey) -> anyhow::Result<Group> {
        let LogKey {
            group: shard,
            replica,
        } = replica;
        let store = self.store.clone();
        let opened = tokio::task::spawn_blocking(move || store.open_shard(shard, replica)).await?;
        let opened = opened.map_err(|error| match error {
            StorageError::Corrupt { .. } => anyhow::anyhow!("{error}. {REJOIN}"),
            _ => error.into(),
        })?;
        let unflushed = Arc::new(Unflushed::default());
        let machine = Arc::new(ShardMachine::new(opened.clone(), unflushed.clone()));
        let place = LogKey {
            group: shard,
            replica,
        };
        let group = self.open_group(place, machine).await?;
        self.shards.insert(ShardReplica::new(
            shard,
            replica,
            opened,
            group.clone(),
            unflushed,
        ));
        Ok(group)
    }

    /// Founds a group if this replica is one of its founders.
    fn found(&self, view: &View, group: Group) {
        let Some(info) = view.groups.get(&group.group()) else {
            return;
        };
        let voters: Vec<ReplicaId> = info.founders.iter().map(|r| r.replica).collect();
        let first = info.preferred_leader == self.peers.own();
        if voters.contains(&group.replica()) {
            tokio::spawn(found(group, voters, first));
        }
    }
}

/// Whether `cluster` is a state since this node was last given replica ids. A node that came back
/// empty replays the meta log from its start, through states in which it still holds the replicas whose
/// logs it lost. Opened again, those would forget their votes and entries. Each time a node
/// gets new ids, it gets a new one in the meta group as well.
fn is_current(cluster: &Cluster, own: u64, meta_replica: ReplicaId) -> bool {
    cluster.groups.get(&META_GROUP).and_then(|meta| meta.on(own)) == Some(meta_replica)
}

/// Founds a group whose log is empty. Every founding replica may do so with the same voters; the
/// preferred leader goes first so that it wins the first election.
pub(super) async fn found(group: Group, voters: Vec<ReplicaId>, first: bool) {
    let mut status = group.watch();
    if !first {
        let led = status.wait_for(|s| s.leader.is_some());
        // Either way: when the time is up, or when the group is led, the call below settles it.
        let _ = tokio::time::timeout(FOUNDING_PATIENCE, led).await;
    }
    if let Err(e) = group.initialize(&voters).await {
        tracing::warn!(group = group.group(), error = %e, "founding a group did not work; another founder may have been faster");
    }
}

/// Logs each new leader of a group until the group is closed.
pub async fn report_leader(group: GroupId, mut status: watch::Receiver<GroupStatus>, view: Arc<CurrentView>) {
    let mut known = None;
    while status.changed().await.is_ok() {
        let (leader, term) = {
            let status = status.borrow_and_update();
            (status.leader, status.term)
        };
        if leader == known {
            continue;
        }
        known = leader;
        match leader {
            Some(replica) => {
                let node = view.get().and_then(|view| view.node_of(group, replica));
                tracing::info!(group, term, replica, node, "a leader was elected");
            }
            None => tracing::info!(group, term, "no leader is known"),
        }
    }
}

/// Only shards have spares. Other groups have few entries, and all nodes act on them.
fn config_of(group: u32, mut config: GroupConfig) -> GroupConfig {
    if !is_shard(group) {
        config.spare_lag_ms = 0;
    }
    config
}

/// Opens this node's replica of the meta group and, as a founder, founds it.
pub fn open_meta<'a>(
    log: &'a RaftLog,
    db: Arc<crate::Db>,
    replica: ReplicaId,
    founders: &'a [(u64, ReplicaId)],
    own: u64,
    changed: watch::Sender<Arc<MetaState>>,
    config: GroupConfig,
) -> BoxFuture<'a, anyhow::Result<MetaReplica>> {
    Box::pin(async move {
        let machine = MetaMachine::open(db, replica, changed)?;
        let group = log
            .open_group(
                META_GROUP,
                replica,
                Arc::new(machine.clone()),
                config_of(META_GROUP, config),
            )
            .await?;
        let voters: Vec<ReplicaId> = founders.iter().map(|(_, replica)| *replica).collect();
        let founded = voters.iter().all(|r| *r < super::meta::FIRST_ALLOTTED_REPLICA);
        if founded && voters.contains(&replica) {
            let first = founders.iter().all(|(node, _)| own <= *node);
            tokio::spawn(found(group.clone(), voters, first));
        }
        Ok(MetaReplica {
            replica,
            group,
            machine,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Command, NodeInfo, Reply, test_cluster};

    #[test]
    fn states_from_before_a_node_came_back_empty_are_not_followed() {
        let mut state = MetaState {
            cluster: Some(test_cluster()),
        };
        let before = state.cluster.clone().unwrap();
        let node = NodeInfo {
            id: 2,
            grpc: "h:1".into(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let Reply::Joined { meta_replica, .. } = state.apply(Command::Join { node, nonce: 1 }) else {
            panic!("a member may join")
        };
        let after = state.cluster.unwrap();
        assert!(!is_current(&before, 2, meta_replica));
        assert!(is_current(&after, 2, meta_replica));
        assert!(is_current(&before, 1, 1) && is_current(&after, 1, 1));
    }
}
