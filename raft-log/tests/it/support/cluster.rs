//! Nodes that can lose power and come back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_raft_log::{
    AsyncRuntime, Bootstrap, Group, GroupConfig, GroupStatus, Hooks, LogOptions, MemDisk, OpenError, RaftLog,
    ReplicaId, Role, WriterMode,
};

use super::machine::{MachineDisk, TestMachine};
use super::network::{Hub, Link, Node};

pub const GROUP: u32 = 1;
/// The timeout of waits, long enough for a loaded machine. A wait normally ends much earlier, when its condition holds.
pub const LIMIT: Duration = Duration::from_secs(60);

pub struct Cluster<R: AsyncRuntime> {
    pub hub: Arc<Hub<R>>,
    pub config: GroupConfig,
    pub options: LogOptions,
    nodes: BTreeMap<Node, NodeState<R>>,
    /// The messages that the error hooks were called with.
    pub fatals: Arc<Mutex<Vec<String>>>,
    pub group_fatals: Arc<Mutex<Vec<String>>>,
    pub contradicted: tokio::sync::watch::Sender<Vec<ReplicaId>>,
}

struct NodeState<R: AsyncRuntime> {
    replica: ReplicaId,
    disk: MemDisk,
    machine_disk: MachineDisk,
    running: Option<Running<R>>,
}

struct Running<R: AsyncRuntime> {
    log: Arc<RaftLog<R>>,
    group: Group<R>,
    machine: Arc<TestMachine>,
}

impl<R: AsyncRuntime> Cluster<R> {
    /// Creates nodes 1..=n with replicas 101..=100+n, without starting them.
    pub fn new(nodes: u64, writer: WriterMode) -> Self {
        let mut cluster = Self {
            hub: Hub::new(),
            config: GroupConfig::default(),
            options: LogOptions {
                writer,
                ..LogOptions::default()
            },
            nodes: BTreeMap::new(),
            fatals: Arc::default(),
            group_fatals: Arc::default(),
            contradicted: Default::default(),
        };
        for node in 1..=nodes {
            cluster.add(node, 100 + node);
        }
        cluster
    }

    /// Adds an empty node with a replica, not started.
    pub fn add(&mut self, node: Node, replica: ReplicaId) {
        self.hub.home(GROUP, replica, node);
        let disk = MemDisk::new();
        let machine_disk = MachineDisk::default();
        self.nodes.insert(
            node,
            NodeState {
                replica,
                disk,
                machine_disk,
                running: None,
            },
        );
    }

    /// Gives each node a state machine whose snapshots are large. The nodes must not have been started.
    pub fn make_large(&mut self) {
        for node in self.nodes.values_mut() {
            node.machine_disk = MachineDisk::large();
        }
    }

    /// Returns a bootstrapped cluster and the node of its leader.
    pub async fn formed(nodes: u64, writer: WriterMode) -> (Self, Node) {
        let mut cluster = Self::new(nodes, writer);
        let leader = cluster.form().await;
        (cluster, leader)
    }

    /// Bootstraps all nodes; returns the leader.
    pub async fn form(&mut self) -> Node {
        let voters: Vec<_> = self.nodes.values().map(|n| n.replica).collect();
        for node in self.ids() {
            self.bootstrap(node, &voters, Duration::ZERO).await;
        }
        // Before its first commit, a leader refuses to change the members.
        let group = self.group(self.leader().await);
        let has_committed = |status: &GroupStatus| status.committed.is_some();
        group
            .wait_for("a first commit", LIMIT, has_committed)
            .await
            .unwrap();
        self.leader().await
    }

    pub fn ids(&self) -> Vec<Node> {
        self.nodes.keys().copied().collect()
    }

    pub async fn start(&mut self, node: Node) {
        self.try_start(node).await.unwrap();
    }

    /// Starts a node as one of the initial `voters`.
    pub async fn bootstrap(&mut self, node: Node, voters: &[ReplicaId], delay: Duration) {
        let voters = voters.to_vec();
        let mut config = self.config.clone();
        config.bootstrap = Some(Bootstrap { voters, delay });
        self.start_with(node, config).await.unwrap();
    }

    pub async fn try_start(&mut self, node: Node) -> Result<(), OpenError> {
        self.start_with(node, self.config.clone()).await
    }

    async fn start_with(&mut self, node: Node, config: GroupConfig) -> Result<(), OpenError> {
        let fatals = self.fatals.clone();
        let group_fatals = self.group_fatals.clone();
        let contradicted = self.contradicted.clone();
        let hooks = Hooks {
            on_contradiction: Arc::new(move |_, replica, _| {
                contradicted.send_modify(|all| all.push(replica))
            }),
            on_fatal: Arc::new(move |reason| fatals.lock().push(reason.into())),
            on_group_fatal: Arc::new(move |_, _, reason| group_fatals.lock().push(reason.into())),
        };
        let link = Arc::new(Link {
            hub: self.hub.clone(),
            node,
        });
        let state = self.nodes.get_mut(&node).unwrap();
        let log = RaftLog::open(state.disk.mount(), link, self.options.clone(), hooks).unwrap();
        let log = Arc::new(log);
        let machine = TestMachine::open(state.machine_disk.clone());
        self.hub.attach(node, &log);
        let group = log
            .open_group(GROUP, state.replica, machine.clone(), config)
            .await?;
        state.running = Some(Running { log, group, machine });
        Ok(())
    }

    /// Cuts the power of a node: everything not synced is lost, except the first `surviving` operations.
    pub async fn power_cut(&mut self, node: Node, surviving: usize) {
        self.hub.detach(node);
        let state = self.nodes.get_mut(&node).unwrap();
        state.disk.power_cut(surviving);
        if let Some(running) = state.running.take() {
            running.log.shutdown().await;
        }
    }

    pub fn group(&self, node: Node) -> Group<R> {
        self.nodes[&node]
            .running
            .as_ref()
            .expect("node runs")
            .group
            .clone()
    }

    pub fn log(&self, node: Node) -> Arc<RaftLog<R>> {
        self.nodes[&node].running.as_ref().expect("node runs").log.clone()
    }

    pub fn machine(&self, node: Node) -> Arc<TestMachine> {
        self.nodes[&node]
            .running
            .as_ref()
            .expect("node runs")
            .machine
            .clone()
    }

    pub fn disk(&self, node: Node) -> MemDisk {
        self.nodes[&node].disk.clone()
    }

    pub fn machine_disk(&self, node: Node) -> MachineDisk {
        self.nodes[&node].machine_disk.clone()
    }

    pub fn replica(&self, node: Node) -> ReplicaId {
        self.nodes[&node].replica
    }

    pub fn node_of(&self, replica: ReplicaId) -> Node {
        *self.nodes.iter().find(|(_, n)| n.replica == replica).unwrap().0
    }

    fn running(&self) -> Vec<Node> {
        self.nodes
            .iter()
            .filter(|(_, n)| n.running.is_some())
            .map(|(id, _)| *id)
            .collect()
    }

    pub fn others(&self, node: Node) -> Vec<Node> {
        self.running().into_iter().filter(|n| *n != node).collect()
    }

    /// Waits until all running nodes agree on one of them as leader, and that node has the leader's role.
    pub async fn leader(&self) -> Node {
        self.leader_among(&self.running()).await
    }

    /// Waits until these nodes agree on one of them as leader.
    pub async fn leader_among(&self, nodes: &[Node]) -> Node {
        let agreed = async {
            loop {
                let all: Vec<GroupStatus> = nodes.iter().map(|n| self.group(*n).status()).collect();
                let leader = all[0].leader;
                let leads = all
                    .iter()
                    .any(|s| Some(s.replica) == leader && s.role == Role::Leader);
                if leads && all.iter().all(|s| s.leader == leader) {
                    return self.node_of(leader.unwrap());
                }
                R::sleep(Duration::from_millis(10)).await;
            }
        };
        match R::timeout(LIMIT, agreed).await {
            Ok(leader) => leader,
            Err(_) => {
                let all: Vec<_> = nodes.iter().map(|n| self.group(*n).status()).collect();
                panic!("no leader among {nodes:?}: {all:#?}")
            }
        }
    }

    /// Proposes a command on whichever node leads until it is committed, and returns its index.
    pub async fn commit(&self, command: impl Into<Bytes>) -> u64 {
        self.commit_among(&self.running(), command).await
    }

    /// Like `commit`, but on the leader that `nodes` agree on.
    pub async fn commit_among(&self, nodes: &[Node], command: impl Into<Bytes>) -> u64 {
        let command = command.into();
        let done = async {
            loop {
                let leader = self.leader_among(nodes).await;
                if let Ok(committed) = self.group(leader).propose(command.clone()).await {
                    return committed.position.index;
                }
                // A refusal takes no virtual time, so the clock would stand still without this pause.
                R::sleep(Duration::from_millis(10)).await;
            }
        };
        R::timeout(LIMIT, done)
            .await
            .unwrap_or_else(|_| panic!("not committed"))
    }

    /// Waits until all these nodes have applied every committed entry. Asserts that they have applied the same
    /// commands, and returns those commands.
    pub async fn converge(&self, nodes: &[Node]) -> Vec<Bytes> {
        let leader = self.leader_among(nodes).await;
        let index = self.group(leader).read_index(LIMIT).await.unwrap();
        for node in nodes {
            self.group(*node).wait_applied(index, LIMIT).await.unwrap();
        }
        let commands = |node: Node| {
            let applied = self.machine(node).applied();
            (applied.position.map_or(0, |p| p.index), applied.commands)
        };
        let (_, expected) = commands(nodes[0]);
        for node in nodes {
            let (_, got) = commands(*node);
            assert_eq!(got, expected, "node {node} differs from node {}", nodes[0]);
        }
        expected
    }

    pub async fn shutdown(mut self) {
        for node in self.running() {
            let running = self.nodes.get_mut(&node).unwrap().running.take().unwrap();
            self.hub.detach(node);
            running.log.shutdown().await;
        }
    }
}
