//! Ownership over real Raft groups, on disks in memory and with a network that can be cut.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_raft_log::{GroupConfig, MemDisk};
use quorate_ring::{Ring, ShardWeight};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::meta::{Cluster, RULES_GROUP, test_cluster};
use crate::test_network::{NoState, TIMEOUT, TestNetwork, within};

/// The only shard of [`test_cluster`], and a key that belongs to it.
const SHARD: GroupId = 1;
const KEY: WorkKey<'static> = WorkKey::Numbered(0);

struct Node {
    log: RaftLog,
    disk: MemDisk,
    view: Arc<CurrentView>,
    ownership: Arc<Ownership>,
    _task: AbortOnDropHandle<()>,
}

impl Node {
    /// Starts a node that has no view yet.
    fn start(network: &Arc<TestNetwork>, id: u64) -> Node {
        let disk = MemDisk::new();
        let view = Arc::<CurrentView>::default();
        let log = network.open_log(id, &disk);
        let ownership = Arc::new(Ownership::new(view.clone()));
        Node {
            _task: AbortOnDropHandle::new(tokio::spawn(ownership.clone().run(log.clone()))),
            log,
            disk,
            view,
            ownership,
        }
    }

    fn set_view(&self, cluster: &Cluster) {
        self.view.set(Arc::new(View::new(cluster).unwrap()));
    }

    /// Opens a replica. Only the first of `voters` starts the group.
    async fn open(&self, group: GroupId, replica: u64, voters: &[u64]) -> Group {
        self.open_with(group, replica, voters, &GroupConfig::default())
            .await
    }

    /// Like `open`, but a replica that doesn't start the group uses the configuration in `of_others`.
    async fn open_with(
        &self,
        group: GroupId,
        replica: u64,
        voters: &[u64],
        of_others: &GroupConfig,
    ) -> Group {
        let config = if replica == voters[0] {
            GroupConfig::default().with_initial_voters(voters)
        } else {
            of_others.clone()
        };
        let opened = self.log.open_group(group, replica, Arc::new(NoState), config);
        opened.await.unwrap()
    }

    /// Waits until the node no longer owns the key. It checks only after a notification, so a lost notification fails
    /// the test.
    async fn released(&self) {
        let mut changes = self.ownership.subscribe();
        while self.ownership.owns(KEY) {
            within("the key is released", changes.changed()).await.unwrap();
        }
    }
}

/// Starts nodes 1 to `count`, each with a replica of the shard.
async fn form(network: &Arc<TestNetwork>, count: u64) -> Vec<Node> {
    form_with(network, count, &GroupConfig::default()).await
}

/// Like `form`, but all replicas except the first have the configuration `of_others`.
async fn form_with(network: &Arc<TestNetwork>, count: u64, of_others: &GroupConfig) -> Vec<Node> {
    let ids = Vec::from_iter(1..=count);
    let nodes = Vec::from_iter(ids.iter().map(|id| Node::start(network, *id)));
    let mut groups = Vec::new();
    for (node, id) in nodes.iter().zip(&ids) {
        node.set_view(&test_cluster());
        groups.push(node.open_with(SHARD, *id, &ids, of_others).await);
    }
    // Wait for all replicas. A leader needs only a majority, so a test could otherwise cut it off before the last
    // replica has any entry.
    for group in &groups {
        group.wait_applied(1, TIMEOUT).await.unwrap();
    }
    nodes
}

/// Waits until one of the nodes in `among` owns the key. Returns that node's id and its term.
async fn owner(nodes: &[Node], among: impl IntoIterator<Item = u64>) -> (u64, u64) {
    let acquired = |id: u64| async move { (id, nodes[id as usize - 1].ownership.acquired(KEY).await) };
    let mut all: FuturesUnordered<_> = among.into_iter().map(acquired).collect();
    within("a node owns the key", all.next()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_cut_off_releases_its_keys_and_another_gets_them_in_a_later_term() {
    let network = Arc::<TestNetwork>::default();
    let nodes = form(&network, 3).await;
    let (first, term) = owner(&nodes, 1..=3).await;
    network.cut_off([first]);
    nodes[first as usize - 1].released().await;
    let (_, next_term) = owner(&nodes, (1..=3).filter(|id| *id != first)).await;
    assert!(next_term > term, "{next_term} after {term}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_majority_comes_back_owns_its_keys_again() {
    // The follower doesn't campaign during the test, so Raft's role and term stay the same throughout.
    let timeout_ms = TIMEOUT.as_millis() as u64;
    let patient = GroupConfig {
        election_timeout_min_ms: timeout_ms,
        election_timeout_max_ms: timeout_ms + 1_000,
        quorum_timeout_ms: 3 * timeout_ms,
        append_ack_timeout_ms: 3 * timeout_ms,
        ..GroupConfig::default()
    };
    let network = Arc::<TestNetwork>::default();
    let nodes = form_with(&network, 2, &patient).await;
    let (id, term) = owner(&nodes, 1..=2).await;
    let leader = &nodes[id as usize - 1];
    let follower = 3 - id;
    let group = leader.log.group(SHARD, id).unwrap();
    group.read_index(TIMEOUT).await.unwrap();
    network.cut_off([follower]);
    leader.released().await;
    assert_eq!(leader_term(&group.watch_leadership().borrow()), Some(term));
    network.cut_off([]);
    assert_eq!(owner(&nodes, 1..=2).await, (id, term));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_owns_nothing_while_its_disk_hangs() {
    // A single replica is its own majority, so only the disk can make the node lose ownership.
    let nodes = form(&Arc::default(), 1).await;
    let node = &nodes[0];
    let before = owner(&nodes, [1]).await;
    let group = node.log.group(SHARD, 1).unwrap();
    node.disk.hold_syncs();
    let proposal = tokio::spawn(async move { group.propose_within("x".into(), TIMEOUT).await });
    node.released().await;
    node.disk.release_syncs();
    assert_eq!(owner(&nodes, [1]).await, before);
    proposal.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_with_the_view_and_go_with_their_replica() {
    let node = Node::start(&Arc::default(), 1);
    let mut changes = node.ownership.subscribe();
    node.open(SHARD, 1, &[1]).await;
    within("the election", changes.changed()).await.unwrap();
    assert!(!node.ownership.owns(KEY));
    node.set_view(&test_cluster());
    within("the view", changes.changed()).await.unwrap();
    assert!(node.ownership.owns(KEY) && !node.ownership.owns(WorkKey::Singleton));

    node.open(META_GROUP, 1, &[1]).await;
    within("the meta group", node.ownership.acquired(WorkKey::Singleton)).await;
    node.log.close_group(SHARD, 1).await;
    node.released().await;
    assert!(node.ownership.owns(WorkKey::Singleton));
}

#[tokio::test(start_paused = true)]
async fn a_new_view_wakes_subscribers_only_if_keys_may_have_moved() {
    let view = Arc::<CurrentView>::default();
    let ownership = Arc::new(Ownership::new(view.clone()));
    let mut changes = ownership.subscribe();
    let _task = AbortOnDropHandle::new(tokio::spawn(async move { ownership.follow_ring().await }));
    for (cluster, wakes) in [
        (test_cluster(), true),
        (test_cluster(), false),
        (eight_shards(), true),
    ] {
        view.set(Arc::new(View::new(&cluster).unwrap()));
        // This timeout isn't a race, because paused time advances only when every task is idle.
        let woken = tokio::time::timeout(Duration::from_secs(1), changes.changed()).await;
        assert_eq!(woken.is_ok(), wakes);
    }
}

fn eight_shards() -> Cluster {
    let mut cluster = test_cluster();
    let shards = Vec::from_iter((1..=8).map(|shard| ShardWeight { shard, weight: 1.0 }));
    cluster.ring = Ring::build(2, 1, &shards).unwrap().encode();
    let group = cluster.groups[&SHARD].clone();
    let ids = (2..=8).chain([RULES_GROUP]);
    cluster.groups.extend(ids.map(|id| (id, group.clone())));
    cluster
}

#[test]
fn keys_belong_to_the_groups_that_earlier_releases_compute() {
    let view = View::new(&eight_shards()).unwrap();
    assert_eq!(WorkKey::Singleton.group(&view), Some(META_GROUP));
    let numbered = [0, 7, 8, u32::MAX].map(|number| WorkKey::Numbered(number).group(&view));
    assert_eq!(numbered, [1, 8, 1, 8].map(Some));

    let mut shards = BTreeSet::new();
    for tenant in (0..32).map(|number| format!("tenant-{number}")) {
        let tenant = tenant.as_str();
        let name = "aggregation";
        let named = WorkKey::Named { tenant, name }.group(&view);
        assert_eq!(named, Some(view.ring.shard_of_family(tenant, name)));
        let labels = &Labels::from_pairs([("__name__", "up"), ("instance", "i"), ("job", "j")]).unwrap();
        let key = quorate_ring::shard_key(tenant, Some("j"), Some("i"), "up", labels.as_bytes(), 1);
        let series = WorkKey::Series { tenant, labels }.group(&view);
        assert_eq!(series, Some(view.ring.shard_of_key(key)));
        shards.extend(named.into_iter().chain(series));
    }
    assert_eq!(shards, BTreeSet::from_iter(1..=8));
}
