//! Nodes that compare their starts, on real directories and without a network.

use std::path::PathBuf;

use super::*;
use crate::meta::NodeInfo;
use crate::peers::Purpose;

struct Node {
    identity: Identity,
    incarnations: Arc<Incarnations>,
    peers: Arc<Peers>,
}

struct Disks(tempfile::TempDir);

impl Disks {
    fn new() -> Disks {
        Disks(tempfile::tempdir().unwrap())
    }

    fn path(&self, node: u64) -> PathBuf {
        self.0.path().join(node.to_string())
    }

    fn file(&self, node: u64) -> PathBuf {
        self.path(node).join("db/STARTS")
    }

    fn image(&self, node: u64) -> Vec<u8> {
        std::fs::read(self.file(node)).unwrap()
    }

    fn restore(&self, node: u64, image: &[u8]) {
        std::fs::write(self.file(node), image).unwrap();
    }

    fn try_start(&self, node: u64) -> Result<Node, StartError> {
        let incarnations = Incarnations::open(Arc::new(DataDir::open(&self.path(node))?))?;
        let info = |id| NodeInfo {
            id,
            grpc: "127.0.0.1:1".into(),
            http: String::new(),
            zone: String::new(),
            weight: 1.0,
        };
        let peers = Peers::new(node, (1..=3).map(info));
        peers.admit_none();
        let identity = Identity {
            cluster_id: "c".into(),
            node_id: node,
            meta_replica: Some(node),
            ..Identity::default()
        };
        incarnations.bound_to(&identity);
        Ok(Node {
            identity,
            incarnations: Arc::new(incarnations),
            peers,
        })
    }

    fn start(&self, node: u64) -> Node {
        self.try_start(node).unwrap()
    }
}

impl Node {
    /// Probes all `others` once as if the log had grown, and stores the result.
    async fn probe(&self, others: &[&Node]) -> Result<(), StartError> {
        let response = |other: &&Node| {
            let request = HelloRequest {
                node_id: self.identity.node_id,
                all_starts: !self.admits(other.identity.node_id),
                ..HelloRequest::default()
            };
            let response = HelloResponse {
                node_id: other.identity.node_id,
                cluster_id: other.identity.cluster_id.clone(),
                origin: other.identity.origin.clone(),
                starts: other.incarnations.report(&request),
                has_yielded: other.incarnations.has_yielded(),
                ..HelloResponse::default()
            };
            (response.node_id, response)
        };
        let responses = others.iter().map(response).collect();
        self.incarnations
            .compare(&self.identity, &self.peers, &responses, rand::random())
            .await?;
        Ok(self.incarnations.advance(&self.peers)?)
    }

    fn admits(&self, node: u64) -> bool {
        self.peers.channel(node, Purpose::Log).is_ok()
    }
}

/// Lets the nodes probe each other for three rounds.
async fn run(nodes: &[&Node]) {
    for _ in 0..3 {
        for node in nodes {
            let others = nodes.iter().filter(|other| other.identity != node.identity);
            node.probe(&others.copied().collect::<Vec<_>>()).await.unwrap();
        }
    }
}

fn conflict<T>(result: Result<T, StartError>) -> Conflict {
    match result {
        Err(StartError::Conflict { conflict, .. }) => conflict,
        other => panic!("no conflict: {:?}", other.err()),
    }
}

/// Returns the disks after nodes 1 and 2 have run without node 3, and node 2 was then rolled back to the moment when
/// node 3 stopped. So only node 1 knows of node 2's later state.
async fn restored_while_only_one_knows() -> Disks {
    let disks = Disks::new();
    let one = disks.start(1);
    let two = disks.start(2);
    let three = disks.start(3);
    run(&[&one, &two, &three]).await;
    let image = disks.image(2);
    run(&[&one, &two]).await;
    disks.restore(2, &image);
    // Wait for the next millisecond, because the clock decides which incarnation is the later one.
    let restored_ms = SystemClock.now_ms();
    while SystemClock.now_ms() == restored_ms {
        std::hint::spin_loop();
    }
    disks
}

#[tokio::test]
async fn a_peer_is_admitted_when_it_is_compared_and_after_any_restart() {
    let disks = Disks::new();
    for _ in 0..3 {
        let one = disks.start(1);
        let two = disks.start(2);
        assert!(!one.admits(2));
        run(&[&one, &two]).await;
        assert!(one.admits(2) && two.admits(1) && !one.admits(3));
    }
}

#[tokio::test]
async fn peers_hear_nothing_of_a_write_that_failed() {
    let disks = Disks::new();
    let one = disks.start(1);
    let two = disks.start(2);
    run(&[&one, &two]).await;
    let image = disks.image(2);
    let aside = disks.file(2).with_extension("new");
    std::fs::create_dir(&aside).unwrap();
    two.probe(&[&one]).await.unwrap_err();
    one.probe(&[&two]).await.unwrap();
    assert!(two.admits(1) && disks.image(2) == image);
    std::fs::remove_dir(aside).unwrap();
    drop(two);
    run(&[&one, &disks.start(2)]).await;
}

#[tokio::test]
async fn a_restored_node_stops_for_good_if_one_peer_knows_better() {
    let disks = restored_while_only_one_knows().await;
    let one = disks.start(1);
    let two = disks.start(2);
    let three = disks.start(3);
    one.probe(&[&two, &three]).await.unwrap();
    assert!(one.admits(3) && !one.admits(2));
    let behind = Conflict::Behind { seen_by: 1 };
    assert_eq!(conflict(two.probe(&[&three, &one]).await), behind);
    assert!(!two.admits(3));
    drop(two);
    assert_eq!(conflict(disks.try_start(2)), behind);
}

#[tokio::test]
async fn a_restored_node_that_ran_alone_is_still_the_one_to_stop() {
    let disks = restored_while_only_one_knows().await;
    let two = disks.start(2);
    run(&[&two]).await;
    let one = disks.start(1);
    one.probe(&[&two]).await.unwrap();
    assert_eq!(
        conflict(two.probe(&[&one]).await),
        Conflict::Behind { seen_by: 1 }
    );
}

#[tokio::test]
async fn the_node_with_the_lost_history_stops_if_the_others_went_on() {
    let disks = restored_while_only_one_knows().await;
    let two = disks.start(2);
    let three = disks.start(3);
    run(&[&two, &three]).await;
    let one = disks.start(1);
    two.probe(&[&one, &three]).await.unwrap();
    assert!(two.admits(3) && !two.admits(1));
    let forked = Conflict::PeerForked { node: 2 };
    assert_eq!(conflict(one.probe(&[&two, &three]).await), forked);
    assert!(!one.admits(3));
    drop(one);
    assert_eq!(conflict(disks.try_start(1)), forked);
}

#[tokio::test]
async fn the_lost_history_is_noticed_while_the_restored_node_is_down() {
    let disks = restored_while_only_one_knows().await;
    run(&[&disks.start(2), &disks.start(3)]).await;
    let one = disks.start(1);
    let three = disks.start(3);
    three.probe(&[&one]).await.unwrap();
    assert!(!three.admits(1));
    assert_eq!(
        conflict(one.probe(&[&three]).await),
        Conflict::PeerForked { node: 2 }
    );
}

#[tokio::test]
async fn the_lost_history_is_noticed_after_many_restarts() {
    let disks = restored_while_only_one_knows().await;
    for _ in 0..40 {
        run(&[&disks.start(2), &disks.start(3)]).await;
    }
    let one = disks.start(1);
    let two = disks.start(2);
    assert_eq!(
        conflict(one.probe(&[&two]).await),
        Conflict::PeerForked { node: 2 }
    );
}

#[tokio::test]
async fn old_starts_are_forgotten_once_all_peers_know_the_last() {
    let disks = Disks::new();
    let mut sizes = Vec::new();
    for _ in 0..40 {
        run(&[&disks.start(1), &disks.start(2), &disks.start(3)]).await;
        sizes.push(disks.image(1).len());
    }
    assert!(sizes[39] < sizes[19] * 11 / 10, "{sizes:?}");
}

#[tokio::test]
async fn the_lost_history_is_noticed_after_the_restored_disk_was_replaced() {
    let disks = restored_while_only_one_knows().await;
    let three = disks.start(3);
    run(&[&disks.start(2), &three]).await;
    let mut two = disks.start(2);
    two.identity.meta_replica = Some(1_009);
    two.incarnations.bound_to(&two.identity);
    run(&[&two, &three]).await;
    assert_eq!(
        conflict(disks.start(1).probe(&[&two, &three]).await),
        Conflict::PeerForked { node: 2 }
    );
}

#[tokio::test]
async fn a_rollback_is_accepted_once_and_only_after_a_refusal() {
    let disks = restored_while_only_one_knows().await;
    let accept = || accept_rollback(&DataDir::open(&disks.path(2)).unwrap());
    assert!(matches!(accept(), Err(StartError::NothingToAccept { .. })));
    let one = disks.start(1);
    let three = disks.start(3);
    conflict(disks.start(2).probe(&[&one]).await);
    accept().unwrap();
    let two = disks.start(2);
    two.probe(&[&one, &three]).await.unwrap();
    assert!(!two.admits(3), "node 1 would take its start for a second history");
    run(&[&one, &two, &three]).await;
    assert!(two.admits(1) && one.admits(2));
    let image = disks.image(2);
    run(&[&one, &two]).await;
    drop(two);
    disks.restore(2, &image);
    conflict(disks.start(2).probe(&[&one]).await);
}

#[tokio::test]
async fn a_node_of_another_instance_is_refused_and_stops_before_a_majority() {
    let disks = Disks::new();
    let one = disks.start(1);
    let two = disks.start(2);
    let mut old = disks.start(3);
    old.identity.origin = "earlier".into();
    one.probe(&[&two, &old]).await.unwrap();
    assert!(one.admits(2) && !one.admits(3));
    old.probe(&[&one]).await.unwrap();
    assert!(!old.admits(1));
    assert!(*one.incarnations.unopposed.borrow() && !*old.incarnations.unopposed.borrow());
    let stopped = old.probe(&[&one, &two]).await;
    assert!(matches!(stopped, Err(StartError::OtherInstance { nodes, .. }) if nodes == [1, 2]));
}

#[tokio::test]
async fn a_node_with_data_outlasts_a_second_cluster_which_notices_it() {
    let disks = Disks::new();
    let mut one = disks.start(1);
    let mut two = disks.start(2);
    let old = disks.start(3);
    one.identity.origin = ClusterInstance::empty("c".into(), 7, SystemClock.now_ms()).origin;
    two.identity.origin.clone_from(&one.identity.origin);
    old.probe(&[&one, &two]).await.unwrap();
    assert!(!old.admits(1) && old.peers.claim().is_none());
    one.probe(&[&two, &old]).await.unwrap();
    assert_eq!(one.peers.claim().map(|claim| claim.by.node_id), Some(3));

    two.probe(&[&old]).await.unwrap();
    drop((one, two));
    let [one, two] = [1, 2].map(|node| {
        let mut days_later = disks.start(node);
        days_later.identity.origin = ClusterInstance::empty("c".into(), 7, 0).origin;
        days_later
    });
    old.probe(&[&one, &two]).await.unwrap();
    one.probe(&[&two, &old]).await.unwrap();
    assert!(one.peers.claim().is_some(), "it has yielded before");

    let file = || two.incarnations.yield_file(&two.identity.member_of());
    two.probe(&[&one]).await.unwrap();
    std::fs::remove_file(file().expect("it yields without the node with the data")).unwrap();
    two.probe(&[&one]).await.unwrap();
    assert_eq!(file(), None);
}

/// Runs node 2 with a new directory, and then restores its old one.
async fn replace_for_a_while(disks: &Disks, others: &[&Node]) {
    let image = disks.image(2);
    let mut two = disks.start(2);
    two.identity.meta_replica = Some(1_009);
    two.incarnations.bound_to(&two.identity);
    run(&[others, &[&two]].concat()).await;
    disks.restore(2, &image);
}

#[tokio::test]
async fn a_replaced_directory_restarts_to_rejoin() {
    let disks = Disks::new();
    let one = disks.start(1);
    let three = disks.start(3);
    run(&[&one, &disks.start(2), &three]).await;
    replace_for_a_while(&disks, &[&one, &three]).await;
    let refused = disks.start(2).probe(&[&one]).await.unwrap_err();
    assert!(refused.needs_restart(), "{refused}");
    let two = disks.start(2);
    assert!(two.incarnations.is_replaced());
    two.incarnations.bound_to(&Identity {
        meta_replica: Some(1_020),
        ..two.identity
    });
    assert!(!two.incarnations.is_replaced());
}

#[tokio::test]
async fn a_replaced_directory_with_a_lost_history_does_not_rejoin() {
    let disks = Disks::new();
    let one = disks.start(1);
    let two = disks.start(2);
    let three = disks.start(3);
    run(&[&one, &two, &three]).await;
    let early = disks.image(2);
    drop(two);
    run(&[&one, &disks.start(2)]).await;
    let lost = disks.image(2);
    disks.restore(2, &early);
    run(&[&disks.start(2), &three]).await;
    replace_for_a_while(&disks, &[&three]).await;
    disks.restore(2, &lost);
    let refused = disks.start(2).probe(&[&three]).await;
    assert_eq!(conflict(refused), Conflict::PeerForked { node: 2 });
}

#[tokio::test]
async fn new_replica_ids_that_were_never_used_replace_a_directory_too() {
    let disks = Disks::new();
    let one = disks.start(1);
    let two = disks.start(2);
    two.peers.adopt(crate::MemberList {
        index: 1,
        nodes: two
            .peers
            .nodes()
            .into_iter()
            .map(|node| (node.id, node))
            .collect(),
        meta_replicas: [(2, 1_009)].into(),
        voters: BTreeSet::new(),
        removed: BTreeSet::new(),
    });
    two.probe(&[]).await.unwrap();
    assert!(two.probe(&[&one]).await.unwrap_err().needs_restart());
}
