//! Tests how a replica asks the leader whether it has left its group.

use std::time::Duration;

use quorate_raft_log::GroupStatus;

use crate::support::cluster::LIMIT;
use crate::support::members::{add_learner, remove_learner, set_voters};
use crate::support::network::{LEFT, Node};
use crate::support::{Cluster, GROUP};
use crate::{Rt, THREAD};

/// Node 4 and its replica, which joins and leaves.
const FOURTH: (Node, u64) = (4, 204);

/// Returns a cluster of three nodes whose leader has committed an entry, and so can change the members.
async fn formed() -> (Cluster<Rt>, Node) {
    let (cluster, _) = Cluster::<Rt>::formed(3, THREAD).await;
    cluster.commit("one").await;
    let leader = cluster.leader().await;
    (cluster, leader)
}

async fn with_a_learner() -> (Cluster<Rt>, Node) {
    let (mut cluster, leader) = formed().await;
    let (node, replica) = FOURTH;
    cluster.add(node, replica);
    cluster.start(node).await;
    add_learner(&cluster.group(leader), replica).await;
    (cluster, leader)
}

/// Asks the leader whether `replica` has left the group, with the timeout `limit`. The request is sent from that
/// replica's own node.
async fn has_left(cluster: &Cluster<Rt>, replica: u64, limit: Duration) -> bool {
    let log = cluster.log(cluster.node_of(replica));
    log.has_left(GROUP, replica, &[101, 102, 103], limit).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_has_left_when_the_membership_without_it_is_committed() {
    let (cluster, leader) = with_a_learner().await;
    let replica = FOURTH.1;
    assert!(!has_left(&cluster, replica, LIMIT).await, "it is a member");

    let [one, other] = cluster.others(leader)[..2] else {
        panic!()
    };
    cluster.hub.hold_responses(&[(one, leader), (other, leader)]);
    let group = cluster.group(leader);
    let removing = tokio::spawn({
        let group = group.clone();
        async move { remove_learner(&group, replica).await }
    });
    let written = |status: &GroupStatus| status.learners.is_empty();
    group.wait_for("written", LIMIT, written).await.unwrap();
    assert!(!has_left(&cluster, replica, LIMIT).await, "this may be undone");

    cluster.hub.let_go();
    removing.await.unwrap();
    assert!(has_left(&cluster, replica, LIMIT).await);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_voted_out_has_left() {
    let (cluster, leader) = formed().await;
    let leaving = cluster.replica(cluster.others(leader)[0]);
    assert!(!has_left(&cluster, leaving, LIMIT).await);
    let staying: Vec<u64> = [101, 102, 103].into_iter().filter(|r| *r != leaving).collect();
    set_voters(&cluster.group(leader), &staying, LIMIT).await.unwrap();
    assert!(!has_left(&cluster, leaving, LIMIT).await, "it is still a learner");
    remove_learner(&cluster.group(leader), leaving).await;
    assert!(has_left(&cluster, leaving, LIMIT).await);
    // Versions that don't know the request refuse it.
    cluster.hub.refuse(&[LEFT]);
    assert!(!has_left(&cluster, leaving, LIMIT).await);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_replaced_does_not_say_who_has_left() {
    let (cluster, old) = with_a_learner().await;
    let replica = FOURTH.1;
    remove_learner(&cluster.group(old), replica).await;
    let others: Vec<Node> = cluster
        .others(old)
        .into_iter()
        .filter(|n| *n != FOURTH.0)
        .collect();
    cluster.hub.isolate(old);
    let new = cluster.leader_among(&others).await;
    // A new leader changes no members before it has committed an entry.
    cluster.group(new).propose("new".into()).await.unwrap();
    add_learner(&cluster.group(new), replica).await;
    let soon = Duration::from_secs(1);
    let log = cluster.log(old);
    let asked = [cluster.replica(old)];
    let response = log.has_left(GROUP, replica, &asked, soon);
    assert!(!response.await, "its membership is an old one");
    assert!(!has_left(&cluster, replica, LIMIT).await);
    cluster.shutdown().await;
}
