//! How a new leader finds out what its followers have.

use std::sync::atomic::Ordering::SeqCst;

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::support::network::Node;
use crate::{Rt, THREAD};

/// A group whose log takes many requests, and its leader. Only the test changes the leader.
async fn with_long_log() -> (Cluster<Rt>, Node) {
    let mut cluster = Cluster::<Rt>::new(3, THREAD);
    cluster.config.max_append_entries = 4;
    cluster.form().await;
    for number in 0..1_000 {
        cluster.commit(format!("{number}")).await;
    }
    cluster.converge(&cluster.ids()).await;
    let leader = cluster.leader().await;
    (cluster, leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_sends_no_entries_that_its_followers_have() {
    let (cluster, leader) = with_long_log().await;
    let successor = cluster.others(leader)[0];
    let before = cluster.hub.opened_streams.load(SeqCst);
    let transferred = cluster
        .group(leader)
        .transfer_leader(cluster.replica(successor), LIMIT)
        .await;
    transferred.unwrap();
    cluster.commit("after").await;
    assert_eq!(cluster.converge(&cluster.ids()).await.last().unwrap(), "after");
    // Each step of a search is a stream, and a search over the network takes about ten for each follower.
    let streams = cluster.hub.opened_streams.load(SeqCst) - before;
    assert!(streams <= 8, "{streams} streams");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_last_entries_are_not_the_leaders_loses_them() {
    let (cluster, leader) = with_long_log().await;
    let (deposed, others) = (cluster.group(leader), cluster.others(leader));
    cluster.hub.isolate(leader);
    let lost = (0..40).map(|_| deposed.propose("lost".into()));
    assert!(
        futures_util::future::join_all(lost)
            .await
            .iter()
            .all(Result::is_err)
    );
    for _ in 0..100 {
        cluster.commit_among(&others, "kept").await;
    }
    cluster.hub.heal();
    let commands = cluster.converge(&cluster.ids()).await;
    assert!(commands.iter().all(|command| command != "lost"));
    cluster.shutdown().await;
}
