//! Three nodes, and moves of replicas between them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::groups::Replica;
use quorate_cluster::meta::{
    Cluster, ClusterLimits, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP, MetaState, ReplicaInfo,
    Reply, Tenants,
};
use quorate_cluster::{NodeInfo, Peers, level};
use quorate_raft_log::{GroupId, ReplicaId};
use quorate_ring::{Ring, ShardWeight};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::node::{NewKind, Node};
use crate::wait::{LIMIT, until};

const NODES: u64 = 3;
/// One node holds no replica of a group, so a replica can move there.
const REPLICATION_FACTOR: u32 = 2;
/// Replicas that are made by moves get ids from here on, above all that the meta group gives out.
const FIRST_MOVED_REPLICA: ReplicaId = 1_000_000;
/// How often supervisors look at the placement. By themselves, they look at a leaving replica only every few seconds.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// The placement where it differs from the meta state. The meta group has no command yet that moves a replica.
#[derive(Default)]
struct Moves {
    groups: BTreeMap<GroupId, Vec<ReplicaInfo>>,
    count: u64,
}

/// A cluster of three nodes in which each group of the kind under test has two replicas.
pub struct Testbed {
    /// The nodes with the ids 1 to 3.
    pub nodes: Vec<Node>,
    moves: watch::Sender<Moves>,
    _placements: JoinSet<()>,
}

impl Testbed {
    /// Founds a cluster at the highest format level. `kind` makes the kind under test for the database of each node.
    pub async fn start(kind: NewKind) -> Testbed {
        let (mut listeners, mut infos) = (Vec::new(), Vec::new());
        for id in 1..=NODES {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            infos.push(NodeInfo {
                id,
                grpc: listener.local_addr().unwrap().to_string(),
                http: String::new(),
                zone: String::new(),
                weight: 1.0,
            });
            listeners.push(listener);
        }
        let (moves, mut placements, mut nodes) = (watch::Sender::default(), JoinSet::new(), Vec::new());
        for (id, listener) in (1..).zip(listeners) {
            let peers = Peers::new(id, infos.clone());
            peers.set_cluster("testbed", "");
            let (placement, followed) = watch::channel(Arc::default());
            let node = Node::start(peers, listener, kind, followed).await;
            placements.spawn(publish(node.applied.clone(), moves.subscribe(), placement));
            nodes.push(node);
        }
        let testbed = Testbed {
            nodes,
            moves,
            _placements: placements,
        };
        let found = Command::Found {
            cluster: Box::new(cluster(infos)),
            level: level::HIGHEST,
        };
        let leader = testbed.leader(META_GROUP).await;
        assert_eq!(leader.meta.command(&leader.peers, &found).await, Ok(Reply::Done));
        testbed
    }

    /// Waits until `group` is founded, has a leader that has committed its members, and is known to all nodes. Returns the
    /// leader's node.
    pub async fn leader(&self, group: GroupId) -> &Node {
        let leads = |replica: Arc<Replica>| replica.leads() && replica.group().has_vote();
        let is_placed = |node: &Node| {
            node.host
                .view
                .get()
                .is_some_and(|view| view.groups.contains_key(&group))
        };
        let mut leader = None;
        until(&format!("a leader of group {group}"), || {
            let mut nodes = self.nodes.iter();
            leader = nodes.find(|node| node.host.replicas.get(group).is_some_and(leads));
            leader.is_some() && (group == META_GROUP || self.nodes.iter().all(is_placed))
        })
        .await;
        leader.unwrap()
    }

    /// The node that leads `group`, the one that follows, and the one without a replica.
    pub async fn roles(&self, group: GroupId) -> [&Node; 3] {
        let leader = self.leader(group).await;
        let placed = leader.host.view.get().unwrap().groups[&group].clone();
        let other = |holds: bool| {
            let mut others = self.nodes.iter().filter(|node| node.id() != leader.id());
            others
                .find(|node| placed.on(node.id()).is_some() == holds)
                .unwrap()
        };
        [leader, other(true), other(false)]
    }

    /// Replaces the replica of `group` on `from`, which must be one of its founders, by a new one on `to`. Returns when the
    /// group has committed the change; `from` notices by itself that its replica has left.
    pub async fn move_replica(&self, group: GroupId, from: &Node, to: &Node) {
        let leader = self.leader(group).await;
        let mut replicas = leader.host.view.get().unwrap().groups[&group].replicas.clone();
        let replica = FIRST_MOVED_REPLICA + self.moves.borrow().count;
        replicas.retain(|held| held.node != from.id());
        replicas.push(ReplicaInfo {
            replica,
            node: to.id(),
        });
        let voters: Vec<ReplicaId> = replicas.iter().map(|held| held.replica).collect();
        self.moves.send_modify(|moves| {
            moves.groups.insert(group, replicas);
            moves.count += 1;
        });
        let knows = |node: &Node| node.host.view.get().unwrap().node_of(group, replica).is_some();
        let is_open = || to.host.log.group(group, replica).is_ok() && self.nodes.iter().all(knows);
        until("the new replica", is_open).await;
        let raft = leader.host.replicas.get(group).unwrap().group().clone();
        raft.add_learner(replica, LIMIT).await.unwrap();
        raft.change_membership(&voters, LIMIT).await.unwrap();
    }

    /// Stops all nodes.
    pub async fn stop(mut self) {
        for node in &mut self.nodes {
            node.stop().await;
        }
    }
}

/// Gives a supervisor the applied meta state with the moves in it.
async fn publish(
    applied: watch::Receiver<Arc<MetaState>>,
    moves: watch::Receiver<Moves>,
    placement: watch::Sender<Arc<MetaState>>,
) {
    loop {
        let mut state = MetaState::clone(&applied.borrow());
        if let Some(cluster) = &mut state.cluster {
            let moves = moves.borrow();
            for (group, replicas) in &moves.groups {
                cluster
                    .groups
                    .get_mut(group)
                    .unwrap()
                    .replicas
                    .clone_from(replicas);
                cluster.next_replica = FIRST_MOVED_REPLICA + moves.count;
            }
        }
        placement.send_replace(Arc::new(state));
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// A cluster whose placement has only the meta group.
fn cluster(nodes: Vec<NodeInfo>) -> Cluster {
    let replicas = Vec::from_iter((1..=NODES).map(|node| ReplicaInfo { replica: node, node }));
    let meta = GroupInfo::founded(replicas, 1);
    let shard = ShardWeight {
        shard: 1,
        weight: 1.0,
    };
    Cluster {
        id: "testbed".into(),
        ring: Ring::build(1, 8, &[shard]).unwrap().encode(),
        replication_factor: REPLICATION_FACTOR,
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
