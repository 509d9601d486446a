//! One node of a testbed.

use std::sync::{Arc, OnceLock};

use quorate_cluster::groups::{
    GroupHandler, GroupHost, GroupKind, GroupServer, ReadIndexes, Replicas, bootstrap_groups, run_flushes,
};
use quorate_cluster::meta::GroupInfo;
use quorate_cluster::{
    CurrentView, Db, Gate, Leaders, MetaKind, MetaReplica, Peers, Supervisor, SupervisorContext, Transport,
    open_meta,
};
use quorate_controllers::reconcile::Reconciler;
use quorate_proto::internal::raft_server::RaftServer;
use quorate_raft_log::{GroupConfig, GroupId, Hooks, LogKey, LogOptions, RaftLog, RocksDevice};
use quorate_ring::balance::Policy;
use quorate_runtime::SystemClock;
use quorate_transport::RaftService;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::layout::Layout;
use crate::machine::Machine;
use crate::peer_service::PeerService;

/// Makes the kind under test, for the database of a node.
pub(crate) type NewKind = fn(Arc<Db>) -> Arc<dyn GroupKind>;

/// One node of a testbed, with the services that a feature gets from a real node.
pub struct Node {
    /// The log, the open replicas and the placement.
    pub host: GroupHost,
    /// All nodes.
    pub peers: Arc<Peers>,
    /// The leaders of all groups.
    pub leaders: Arc<Leaders>,
    /// The read indexes of all groups.
    pub indexes: Arc<ReadIndexes>,
    /// The node's replica of the meta group.
    pub meta: MetaReplica,
    groups: Arc<OnceLock<GroupServer>>,
    tasks: JoinSet<()>,
    /// The runtime of all tasks and connections of the node, so that none outlives a kill. `None` after a kill.
    runtime: Option<Runtime>,
}

impl Node {
    /// Starts a node whose meta replica has the node's id.
    pub(crate) async fn start(peers: Arc<Peers>, machine: &Machine, kind: NewKind, layout: Layout) -> Node {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).enable_all().build().unwrap();
        let db = machine.db.clone();
        let listener = machine.listener.try_clone().unwrap();
        let started = runtime.spawn(Node::run(peers, db, listener, kind, layout));
        let mut node = started.await.unwrap();
        node.runtime = Some(runtime);
        node
    }

    async fn run(
        peers: Arc<Peers>,
        db: Arc<Db>,
        listener: std::net::TcpListener,
        kind: NewKind,
        layout: Layout,
    ) -> Node {
        let initial_replicas: Vec<_> = peers.nodes().iter().map(|node| (node.id, node.id)).collect();
        let view = Arc::<CurrentView>::default();
        let network = Arc::new(Transport::new(
            peers.clone(),
            view.clone(),
            initial_replicas.clone(),
        ));
        let device = Arc::new(RocksDevice::new(db.clone()).unwrap());
        let log = Arc::new(RaftLog::open(device, network, LogOptions::default(), Hooks::default()).unwrap());
        let (states, applied) = watch::channel(Arc::default());
        let meta_kind = MetaKind {
            db: db.clone(),
            log: log.clone(),
            states,
        };
        let replicas = Arc::new(Replicas::new(vec![Arc::new(meta_kind), kind(db)]));
        let gate = Arc::new(Gate::new(Arc::new(SystemClock)));
        let policy = Policy::RoundRobin;
        let leaders = Arc::new(Leaders::new(
            replicas.clone(),
            view.clone(),
            peers.clone(),
            gate.clone(),
            policy,
        ));
        let indexes = Arc::new(ReadIndexes::new(replicas.clone(), leaders.clone(), peers.clone()));
        let host = GroupHost {
            log,
            replicas,
            view,
            room: gate.room().clone(),
            config: patient(),
        };
        let meta = open_meta(&host, peers.own(), &initial_replicas, peers.own())
            .await
            .unwrap();
        let raft = RaftService {
            peers: peers.clone(),
            log: Arc::new(OnceLock::from(host.log.clone())),
            gate: gate.clone(),
        };
        let groups = Arc::new(OnceLock::new());
        let peer = PeerService {
            groups: groups.clone(),
            indexes: indexes.clone(),
            meta: meta.clone(),
        };
        let server = Server::builder()
            .add_service(RaftServer::new(raft))
            .add_service(peer);
        let incoming = TcpIncoming::from(TcpListener::from_std(listener).unwrap()).with_nodelay(Some(true));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { server.serve_with_incoming(incoming).await.unwrap() });
        let supervisor = Supervisor::new(SupervisorContext {
            host: host.clone(),
            peers: peers.clone(),
            readiness: Arc::default(),
            meta: meta.clone(),
        });
        tasks.spawn(supervisor.run(applied, CancellationToken::new()));
        tasks.spawn(bootstrap_groups(host.clone(), meta.clone(), peers.clone()));
        tasks.spawn(run_flushes(host.clone(), layout.flush_interval));
        if !layout.is_stepped {
            let view = host.view.clone();
            let replicas = host.replicas.clone();
            let reconciler = Reconciler::new(view, peers.clone(), gate, replicas, meta.clone());
            // Only `keep_groups` runs. The testbed doesn't compare clocks, so the full reconciler would consider every
            // node unfit and give every leadership away.
            tasks.spawn(Arc::new(reconciler).keep_groups());
        }
        Node {
            host,
            peers,
            leaders,
            indexes,
            meta,
            groups,
            tasks,
            runtime: None,
        }
    }

    /// Whether the node is running, and has not been killed.
    pub fn is_running(&self) -> bool {
        self.runtime.is_some()
    }

    /// The placement of a group in this node's view.
    pub fn placement(&self, group: GroupId) -> Option<GroupInfo> {
        self.host.view.get()?.groups.get(&group).cloned()
    }

    /// The node's id.
    pub fn id(&self) -> u64 {
        self.peers.own()
    }

    /// Registers `handler` to answer the requests of other nodes from now on.
    pub fn serve(&self, handler: Arc<dyn GroupHandler>) {
        self.serve_all(vec![handler]);
    }

    /// Like [`Node::serve`], with several handlers.
    pub fn serve_all(&self, handlers: Vec<Arc<dyn GroupHandler>>) {
        let is_first = self.groups.set(GroupServer::new(handlers)).is_ok();
        assert!(is_first, "node {} has a handler already", self.id());
    }

    /// The replicas of `group` that have data or a log on this node's disk.
    pub async fn stored(&self, group: GroupId) -> Vec<LogKey> {
        let mut stored = self.host.log.stored_replicas().await.unwrap();
        stored.extend(self.host.replicas.kind(group).unwrap().stored_replicas().unwrap());
        stored.retain(|replica| replica.group == group);
        stored.sort_unstable();
        stored.dedup();
        stored
    }

    /// Ends the node without a transfer of leadership or a flush.
    pub(crate) async fn kill(&mut self) {
        let Some(runtime) = self.runtime.take() else {
            return;
        };
        self.tasks.shutdown().await;
        self.host.log.shutdown().await;
        tokio::task::spawn_blocking(move || drop(runtime)).await.unwrap();
    }
}

impl Drop for Node {
    /// Shuts the runtime down in the background. A test that fails drops its nodes in a task, where a runtime must not
    /// wait for its threads.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Returns timeouts that are long enough that a loaded machine causes no elections.
fn patient() -> GroupConfig {
    GroupConfig {
        heartbeat_interval_ms: 500,
        election_timeout_min_ms: 3_000,
        election_timeout_max_ms: 4_000,
        quorum_timeout_ms: 20_000,
        ..GroupConfig::default()
    }
}
