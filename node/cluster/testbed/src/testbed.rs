//! The nodes of a testbed, their faults, and moves of replicas between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::groups::Replica;
use quorate_cluster::meta::{
    Cluster, ClusterLimits, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP, MetaState, MoveCommand,
    MoveReason, ReplicaInfo, Reply, Tenants,
};
use quorate_cluster::{NodeInfo, Peers, level};
use quorate_controllers::reconcile::{MembershipReconciler, StepError, StepOutcome};
use quorate_raft_log::GroupId;
use quorate_ring::{Ring, ShardWeight};
use tokio::time::Instant;

use crate::layout::Layout;
use crate::machine::Machine;
use crate::node::{NewKind, Node};
use crate::wait::{LIMIT, until};

/// The pause before a command or a step is tried again.
const RETRY: Duration = Duration::from_millis(20);

/// A cluster in one process.
pub struct Testbed {
    /// The nodes in the order of their ids, which begin with 1.
    pub nodes: Vec<Node>,
    machines: Vec<Machine>,
    kind: NewKind,
    layout: Layout,
}

fn index(node: u64) -> usize {
    usize::try_from(node - 1).unwrap()
}

impl Testbed {
    /// Bootstraps a cluster with the default [`Layout`].
    pub async fn start(kind: NewKind) -> Testbed {
        Testbed::start_with(Layout::default(), kind).await
    }

    /// Bootstraps a cluster at the highest format level. `kind` makes the kind under test for the database of each node.
    pub async fn start_with(layout: Layout, kind: NewKind) -> Testbed {
        let mut testbed = Testbed {
            nodes: Vec::new(),
            machines: (0..layout.nodes).map(|_| Machine::new()).collect(),
            kind,
            layout,
        };
        for id in 1..=layout.nodes {
            let node = testbed.start_node(id).await;
            testbed.nodes.push(node);
        }
        let bootstrap = Command::BootstrapAtLevel {
            cluster: Box::new(cluster(testbed.infos(), layout)),
            level: level::HIGHEST,
        };
        assert_eq!(testbed.command(&bootstrap).await, Reply::Done);
        testbed
    }

    fn infos(&self) -> Vec<NodeInfo> {
        let info = |(id, machine): (u64, &Machine)| NodeInfo {
            id,
            grpc: machine.listener.local_addr().unwrap().to_string(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        (1..).zip(&self.machines).map(info).collect()
    }

    async fn start_node(&self, id: u64) -> Node {
        let peers = Peers::new(id, self.infos());
        peers.set_cluster("testbed", "");
        Node::start(peers, &self.machines[index(id)], self.kind, self.layout).await
    }

    /// The node with this id.
    pub fn node(&self, id: u64) -> &Node {
        &self.nodes[index(id)]
    }

    /// Ends a node without a transfer of leadership or a flush. What it has written stays.
    pub async fn kill(&mut self, id: u64) {
        self.nodes[index(id)].kill().await;
        self.machines[index(id)].refuse_connections();
    }

    /// Starts a node that was killed. The test has to register the node's [handler](Node::serve) again.
    pub async fn restart(&mut self, id: u64) {
        assert!(!self.node(id).is_running(), "node {id} runs");
        self.machines[index(id)].stop_refusing().await;
        self.nodes[index(id)] = self.start_node(id).await;
    }

    /// Returns the nodes whose replica of the meta group is running.
    fn informed(&self) -> impl Iterator<Item = &Node> {
        let is_informed = |node: &&Node| node.host.log.group(META_GROUP, node.meta.replica).is_ok();
        self.nodes.iter().filter(is_informed)
    }

    fn leading(&self, group: GroupId) -> Option<(&Node, Arc<Replica>)> {
        let held = self
            .informed()
            .filter_map(|node| Some((node, node.host.replicas.get(group)?)));
        let leading = held.filter(|(_, replica)| replica.leads());
        leading.max_by_key(|(_, replica)| replica.group().status().term)
    }

    /// Waits until `group` is bootstrapped, has a leader that has committed its members, and is known to all nodes. Returns the
    /// leader's node.
    pub async fn leader(&self, group: GroupId) -> &Node {
        let mut leader = None;
        until(&format!("a leader of group {group}"), || {
            leader = self
                .leading(group)
                .filter(|(_, replica)| replica.group().has_vote());
            let is_placed = self.informed().all(|node| node.placement(group).is_some());
            leader.is_some() && (group == META_GROUP || is_placed)
        })
        .await;
        leader.unwrap().0
    }

    /// Returns three nodes: the leader of `group`, a follower, and a node without a replica of the group.
    pub async fn roles(&self, group: GroupId) -> [&Node; 3] {
        let leader = self.leader(group).await;
        let placed = leader.placement(group).unwrap();
        let other = |holds: bool| {
            let mut others = self.nodes.iter().filter(|node| node.id() != leader.id());
            others
                .find(|node| placed.on(node.id()).is_some() == holds)
                .unwrap()
        };
        [leader, other(true), other(false)]
    }

    /// Proposes a command to the meta group, and retries through elections. Returns once the views of all nodes show
    /// the resulting placement.
    pub async fn command(&self, command: &Command) -> Reply {
        let deadline = Instant::now() + LIMIT;
        let (leader, reply) = loop {
            let leader = self.leader(META_GROUP).await;
            match leader.meta.command(&leader.peers, command).await {
                Ok(reply) => break (leader, reply),
                Err(error) => assert!(Instant::now() < deadline, "{command:?}: {error}"),
            }
            tokio::time::sleep(RETRY).await;
        };
        until("all nodes to apply a command", || {
            let MetaState { cluster } = leader.meta.machine.state();
            let groups = cluster.map(|cluster| cluster.groups);
            let mut views = self.informed().map(|node| node.host.view.get());
            views.all(|view| view.as_ref().map(|view| &view.groups) == groups.as_ref())
        })
        .await;
        reply
    }

    /// Begins a move that gives `group` voters on the nodes `add`, and removes its voters on the nodes `remove`.
    pub async fn begin_move(&self, group: GroupId, add: &[u64], remove: &[u64]) {
        let placed = self.leader(group).await.placement(group).unwrap();
        let begin = MoveCommand::Begin {
            voters: placed.replicas.iter().map(|held| held.replica).collect(),
            add: add.to_vec(),
            remove: remove.to_vec(),
            reason: MoveReason::Balance,
            now_ms: 0,
        };
        assert_eq!(self.command(&Command::Move(group, begin)).await, Reply::Done);
    }

    /// Lets the leader of `group` try one step. Returns [`StepOutcome::Waiting`] if there is no leader.
    pub async fn step(&self, group: GroupId) -> Result<StepOutcome, StepError> {
        let Some((node, replica)) = self.leading(group) else {
            return Ok(StepOutcome::Waiting);
        };
        let mut reconciler = MembershipReconciler::new(replica, node.meta.clone(), node.peers.clone());
        reconciler.step().await
    }

    /// Waits until the membership of `group` has advanced by one step, or is settled.
    pub async fn advance(&self, group: GroupId) {
        let deadline = Instant::now() + LIMIT;
        while !self.is_settled(group) {
            match self.step(group).await {
                Ok(StepOutcome::Advanced) => return,
                other => assert!(Instant::now() < deadline, "group {group} is stuck: {other:?}"),
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Whether no node knows of a move of `group`, and its leader has committed the members of the placement.
    fn is_settled(&self, group: GroupId) -> bool {
        let Some((_, replica)) = self.leading(group) else {
            return false;
        };
        let raft = replica.group().membership();
        let ids = |held: &[ReplicaInfo]| BTreeSet::from_iter(held.iter().map(|held| held.replica));
        let agrees = |placed: GroupInfo| {
            placed.moving.is_none()
                && raft.voters == ids(&placed.replicas)
                && raft.learners == ids(&placed.learners)
        };
        let mut placements = self.informed().map(|node| node.placement(group));
        raft.is_committed && !raft.is_joint && placements.all(|placed| placed.is_some_and(agrees))
    }

    /// Waits until `group` has no move, and its members match its placement. In a stepped testbed, it takes the steps
    /// itself.
    pub async fn settle(&self, group: GroupId) {
        /// The maximum number of steps. It is more than any move needs, even if some steps are repeated after a fault.
        const MAX_STEPS: usize = 20;
        for _ in (0..MAX_STEPS).filter(|_| self.layout.is_stepped) {
            self.advance(group).await;
        }
        let deadline = Instant::now() + LIMIT;
        while !self.is_settled(group) {
            assert!(
                Instant::now() < deadline,
                "group {group} is not as placed:\n{}",
                self.describe(group)
            );
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Describes what each node knows of `group`.
    fn describe(&self, group: GroupId) -> String {
        let lines = self.informed().map(|node| {
            let mut open = node.host.log.groups();
            open.retain(|replica| replica.group() == group);
            let open = Vec::from_iter(open.iter().map(|replica| replica.status()));
            format!("node {}: {:?}, {open:?}", node.id(), node.placement(group))
        });
        Vec::from_iter(lines).join("\n")
    }

    /// Replaces the replica of `group` on `from` by a new one on `to`. Returns when the group has committed the change; `from`
    /// notices by itself that its replica has left.
    pub async fn move_replica(&self, group: GroupId, from: &Node, to: &Node) {
        self.begin_move(group, &[to.id()], &[from.id()]).await;
        self.settle(group).await;
    }

    /// Stops all nodes.
    pub async fn stop(mut self) {
        for node in &mut self.nodes {
            node.kill().await;
        }
    }
}

/// A cluster whose placement has only the meta group.
fn cluster(nodes: Vec<NodeInfo>, layout: Layout) -> Cluster {
    let replicas = Vec::from_iter((1..=layout.nodes).map(|node| ReplicaInfo { replica: node, node }));
    let meta = GroupInfo::bootstrapped(replicas, 1);
    let shard = ShardWeight {
        shard: 1,
        weight: 1.0,
    };
    Cluster {
        id: "testbed".into(),
        ring: Ring::build(1, 8, &[shard]).unwrap().encode(),
        replication_factor: layout.replication_factor,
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
        nodes: nodes.into_iter().map(|node| (node.id, node)).collect(),
        groups: BTreeMap::from([(META_GROUP, meta)]),
        next_replica: FIRST_ALLOTTED_REPLICA,
        joins: BTreeMap::new(),
        tenants: Tenants::default(),
        level: level::FIRST,
        access: Arc::default(),
        scraping: Arc::default(),
        documents: Arc::default(),
        members: Arc::default(),
    }
}
