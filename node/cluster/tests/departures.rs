//! Tests how a replica is closed and erased after the meta state stops assigning it to its node. The tests use a real
//! log and a real database.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::Readiness;
use quorate_cluster::groups::{GroupHost, Replicas};
use quorate_cluster::meta::{
    self, Cluster, ClusterLimits, GroupInfo, META_GROUP, MetaState, NodeInfo, ReplicaInfo, Tenants,
};
use quorate_cluster::{
    CurrentView, Db, Gate, MetaKind, Peers, ShardKind, Supervisor, SupervisorContext, open_meta,
};
use quorate_raft_log::{
    GroupConfig, GroupId, Hooks, Lane, LogKey, LogOptions, MembershipChange, Network, NetworkError,
    ReplicaId, RocksDevice, Target,
};
use quorate_replica::{Group, RaftLog, Shards};
use quorate_ring::{Ring, ShardWeight};
use quorate_runtime::SystemClock;
use quorate_storage::{Store, StoreOptions};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The timeout of waits, long enough for a loaded machine. A wait normally ends with its condition, long before this.
const LIMIT: Duration = Duration::from_secs(60);
const SHARD: GroupId = 1;

fn key(replica: ReplicaId) -> LogKey {
    LogKey {
        group: SHARD,
        replica,
    }
}

/// A group whose one replica was bootstrapped on node 1.
fn group(replica: ReplicaId) -> GroupInfo {
    let replicas = vec![ReplicaInfo { replica, node: 1 }];
    GroupInfo::bootstrapped(replicas, 1)
}

/// One node with its replica of the meta group, and a shard that `initial_replica` bootstrapped.
fn cluster(own: &NodeInfo, meta: ReplicaId, initial_replica: ReplicaId) -> Cluster {
    let shard = ShardWeight {
        shard: SHARD,
        weight: 1.0,
    };
    Cluster {
        id: "c".into(),
        ring: Ring::build(1, 8, &[shard]).unwrap().encode(),
        replication_factor: 1,
        limits: ClusterLimits {
            ooo_window_ms: 1,
            retention_ms: 1,
            max_ahead_ms: 1,
            max_series_per_shard: 1,
            max_exemplars_per_shard: 1,
            max_metadata_per_shard: 1,
            max_labels: 1,
            max_label_name_bytes: 1,
            max_label_value_bytes: 1,
            max_series: 0,
            max_samples_per_second: 0,
        },
        nodes: BTreeMap::from([(1, own.clone())]),
        groups: BTreeMap::from([(META_GROUP, group(meta)), (SHARD, group(initial_replica))]),
        next_replica: initial_replica + 1,
        joins: BTreeMap::new(),
        tenants: Tenants::default(),
        level: quorate_cluster::level::FIRST,
        access: Arc::default(),
        scraping: Arc::default(),
        documents: Arc::default(),
        members: Arc::default(),
    }
}

/// A network that carries messages between the replicas on one node.
#[derive(Default)]
struct Loopback(OnceLock<Weak<quorate_raft_log::RaftLog>>);

impl Loopback {
    fn log(&self) -> Result<RaftLog, NetworkError> {
        let log = self.0.get().and_then(Weak::upgrade);
        log.ok_or_else(|| NetworkError::Unreachable("stopped".into()))
    }
}

impl Network for Loopback {
    fn append_stream(
        &self,
        target: Target,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError>> {
        let has_room = Arc::new(|_: usize| true);
        let responses = self
            .log()
            .and_then(|log| log.handle_append(target.group, target.replica, requests, has_room));
        std::future::ready(responses).boxed()
    }

    fn control(
        &self,
        target: Target,
        kind: u32,
        payload: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let log = self.log();
        async move {
            log?.handle_control(target.group, target.replica, kind, payload)
                .await
        }
        .boxed()
    }

    fn snapshot(
        &self,
        target: Target,
        header: Bytes,
        frames: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let log = self.log();
        let frames = frames.map(Ok).boxed();
        async move {
            log?.handle_snapshot(target.group, target.replica, header, frames)
                .await
        }
        .boxed()
    }
}

/// Changes the meta state so that `replica` is the shard's voter, as a move would. The shard's initial voter stays the
/// same.
fn give_shard(states: &watch::Sender<Arc<MetaState>>, replica: ReplicaId) {
    states.send_modify(|state| {
        let cluster = Arc::make_mut(state).cluster.as_mut().unwrap();
        cluster.groups.get_mut(&SHARD).unwrap().replicas = group(replica).replicas;
        cluster.next_replica = replica + 1;
    });
}

/// Node 1, alone in its cluster.
struct Node {
    db: Arc<Db>,
    log: RaftLog,
    store: Arc<Store>,
    shards: Arc<Shards>,
    replicas: Arc<Replicas>,
    view: Arc<CurrentView>,
    states: watch::Sender<Arc<MetaState>>,
    supervisor: JoinHandle<()>,
}

impl Node {
    /// Opens the database in `dir`, with the shard given to `replica`.
    async fn open(dir: &Path, replica: ReplicaId) -> Node {
        Node::open_as(dir, 1, 1_000, replica).await
    }

    async fn open_as(dir: &Path, meta: ReplicaId, initial_replica: ReplicaId, replica: ReplicaId) -> Node {
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let mut families = quorate_raft_log::column_families();
        families.extend(Store::column_families());
        families.push(meta::column_family());
        let db = Arc::new(Db::open_cf_descriptors(&options, dir.join("db"), families).unwrap());
        let store = Store::open(db.clone(), &dir.join("scratch"), StoreOptions::default()).unwrap();
        let device = Arc::new(RocksDevice::new(db.clone()).unwrap());
        let network = Arc::new(Loopback::default());
        let opened =
            quorate_raft_log::RaftLog::open(device, network.clone(), LogOptions::default(), Hooks::default());
        let log = Arc::new(opened.unwrap());
        network.0.set(Arc::downgrade(&log)).unwrap();
        let own = NodeInfo {
            id: 1,
            grpc: "127.0.0.1:1".into(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let shards = Arc::<Shards>::default();
        let view = Arc::<CurrentView>::default();
        let meta_kind = MetaKind {
            db: db.clone(),
            log: log.clone(),
            states: watch::Sender::default(),
        };
        let shard_kind = ShardKind {
            block_cache: quorate_cluster::BlockCache::new(0),
            store: store.clone(),
            log: log.clone(),
            shards: shards.clone(),
            view: view.clone(),
            gate: Arc::new(Gate::new(Arc::new(SystemClock))),
        };
        let replicas = Arc::new(Replicas::new(vec![Arc::new(meta_kind), Arc::new(shard_kind)]));
        let host = GroupHost {
            log: log.clone(),
            replicas: replicas.clone(),
            view: view.clone(),
            room: Arc::default(),
            config: GroupConfig::default(),
        };
        let supervisor = Supervisor::new(SupervisorContext {
            meta: open_meta(&host, meta, &[(1, meta)], 1).await.unwrap(),
            host,
            peers: Peers::new(1, [own.clone()]),
            readiness: Arc::new(Readiness::default()),
        });
        let cluster = Some(cluster(&own, meta, initial_replica));
        let (states, seen) = watch::channel(Arc::new(MetaState { cluster }));
        give_shard(&states, replica);
        Node {
            db,
            log,
            store,
            shards,
            replicas,
            view,
            states,
            supervisor: tokio::spawn(supervisor.run(seen, CancellationToken::new())),
        }
    }

    /// Makes the supervisor check all replicas now. It would do so by itself, but later.
    async fn look(&self) {
        // Trigger two checks. The second begins only when the first is over, so its beginning proves that a whole check
        // has run.
        for _ in 0..2 {
            let before = self.view.get();
            self.states.send_modify(|_| {});
            let is_new = || match (&before, &self.view.get()) {
                (Some(before), Some(now)) => !Arc::ptr_eq(before, now),
                (before, now) => before.is_some() != now.is_some(),
            };
            until("a look of the supervisor", is_new).await;
        }
    }

    /// Makes the supervisor check again and again until `condition` holds.
    async fn look_until(&self, what: &str, condition: impl Fn() -> bool) {
        let holds = async {
            while !condition() {
                self.look().await;
            }
        };
        let in_time = tokio::time::timeout(LIMIT, holds).await;
        assert!(in_time.is_ok(), "not within {LIMIT:?}: {what}");
    }

    fn serving(&self) -> Option<ReplicaId> {
        self.shards.get(SHARD).map(|replica| replica.replica())
    }

    async fn leader(&self, replica: ReplicaId) -> Group {
        self.look_until("open", || self.log.group(SHARD, replica).is_ok())
            .await;
        let group = self.log.group(SHARD, replica).unwrap();
        // Wait for a commit too, because the membership can't be changed until the initial membership is committed.
        let leads = group.wait_for("a leader", LIMIT, |s| {
            s.leader == Some(replica) && s.committed.is_some()
        });
        leads.await.unwrap();
        group
    }

    /// Returns the replicas of the shard that have rows or a log on the disk.
    async fn stored(&self) -> Vec<LogKey> {
        let mut stored = self.log.stored_replicas().await.unwrap();
        let with_rows = self.store.stored_replicas().unwrap();
        stored.extend(with_rows.into_iter().map(|(_, replica)| key(replica)));
        stored.retain(|replica| replica.group == SHARD);
        stored.sort_unstable();
        stored.dedup();
        stored
    }

    /// Stops everything, so that the database can be opened again.
    async fn close(self) {
        self.supervisor.abort();
        let _ = self.supervisor.await;
        self.log.shutdown().await;
        let db = self.db;
        drop((self.log, self.store, self.shards, self.replicas));
        until("the database to be let go", || Arc::strong_count(&db) == 1).await;
    }
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let holds = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let in_time = tokio::time::timeout(LIMIT, holds).await;
    assert!(in_time.is_ok(), "not within {LIMIT:?}: {what}");
}

/// Replaces the old replica by the new one, as the leader does when the meta state wants that.
async fn replace(old: Group) {
    let changes = [
        MembershipChange::AddLearners([1_001].into()),
        MembershipChange::SetVoters([1_001].into()),
        MembershipChange::RemoveLearners([1_000].into()),
    ];
    for change in changes {
        old.change_membership_if(&old.membership(), change, LIMIT)
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_is_erased_when_its_group_goes_on_without_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path(), 1_000).await;
    let old = node.leader(1_000).await;
    give_shard(&node.states, 1_001);
    node.look_until("a successor", || node.shards.with_successors().len() == 2)
        .await;
    node.look().await;
    assert_eq!(node.serving(), Some(1_000), "its group still has it");
    assert_eq!(old.status().leader, Some(1_000));

    let reader = node.shards.get(SHARD).unwrap().storage().clone();
    replace(old).await;
    node.look_until("closed", || node.serving() == Some(1_001)).await;
    node.look().await;
    assert!(
        node.stored().await.contains(&key(1_000)),
        "somebody still reads it"
    );

    drop(reader);
    node.look_until("erased", || node.replicas.erased() == 1).await;
    assert_eq!(node.stored().await, [key(1_001)]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_goes_on_where_a_replica_was_leaving() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open(dir.path(), 1_000).await;
    drop(node.leader(1_000).await);
    node.close().await;

    // The group still needs the old replica, although the meta state names another replica.
    let node = Node::open(dir.path(), 1_001).await;
    replace(node.leader(1_000).await).await;
    node.close().await;

    let node = Node::open(dir.path(), 1_001).await;
    node.look_until("erased", || node.replicas.erased() == 1).await;
    assert_eq!(node.stored().await, [key(1_001)]);
    drop(node.leader(1_001).await);
    node.close().await;
}

/// The node has lost its identity, and so got new replica ids, but its database is still there.
#[tokio::test(flavor = "multi_thread")]
async fn what_a_node_had_before_it_came_back_empty_is_erased() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::open_as(dir.path(), 1, 500, 500).await;
    drop(node.leader(500).await);
    node.close().await;

    let node = Node::open_as(dir.path(), 400, 1_000, 1_000).await;
    node.look_until("both erased", || node.replicas.erased() == 2)
        .await;
    assert_eq!(node.stored().await, [key(1_000)]);
    let replicas = node.log.stored_replicas().await.unwrap();
    assert_eq!(
        replicas.iter().map(|r| r.replica).collect::<Vec<_>>(),
        [400, 1_000]
    );
    node.close().await;
}
