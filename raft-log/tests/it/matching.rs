//! Tests how a new leader finds out which entries its followers have.

use futures_util::future::join_all;

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::support::network::Node;
use crate::{Rt, THREAD};

/// Returns a group whose log takes many requests to send, and its leader. Only the test changes the leader.
async fn with_long_log() -> (Cluster<Rt>, Node) {
    let mut cluster = Cluster::<Rt>::new(3, THREAD);
    cluster.config.max_append_entries = 4;
    cluster.form().await;
    for number in 0..1_000 {
        cluster.commit(format!("before {number}")).await;
    }
    cluster.converge(&cluster.ids()).await;
    let leader = cluster.leader().await;
    (cluster, leader)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_sends_no_entries_that_its_followers_have() {
    let (cluster, leader) = with_long_log().await;
    let successor = cluster.others(leader)[0];
    let third = cluster.others(leader)[1];
    // The third replica lacks the last entries, so it rejects the first request of the new leader.
    cluster.hub.hold(&[(leader, third)]);
    for _ in 0..10 {
        cluster.commit_among(&[leader, successor], "missed").await;
    }
    *cluster.hub.append_frames.lock() = Some(Vec::new());
    let transferred = cluster
        .group(leader)
        .transfer_leader(cluster.replica(successor), LIMIT)
        .await;
    transferred.unwrap();
    cluster.commit_among(&[leader, successor], "after").await;
    assert_eq!(cluster.converge(&cluster.ids()).await.last().unwrap(), "after");
    let frames = cluster.hub.append_frames.lock().take().unwrap();
    let is_sent = |text: &str| {
        frames
            .iter()
            .any(|frame| String::from_utf8_lossy(frame).contains(text))
    };
    assert!(is_sent("after"));
    assert!(!is_sent("before"));
    cluster.hub.let_go();
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_whose_last_entries_are_not_the_leaders_loses_them() {
    let (cluster, leader) = with_long_log().await;
    let deposed = cluster.group(leader);
    let others = cluster.others(leader);
    // Heartbeats still get through, because a leader appends nothing without its lease.
    cluster.hub.stall_bulk(true);
    let end = deposed.status().committed.map(|at| at.index + 40);
    let lost = join_all((0..50).map(|_| deposed.propose("lost".into())));
    let depose = async {
        let appended = deposed.wait_for("a tail", LIMIT, |status| status.last_log >= end);
        appended.await.unwrap();
        cluster.hub.isolate(leader);
        cluster.hub.stall_bulk(false);
    };
    assert!(tokio::join!(lost, depose).0.iter().all(Result::is_err));
    for _ in 0..100 {
        cluster.commit_among(&others, "kept").await;
    }
    // The deposed leader still has its uncommitted entries when it meets a new leader, which knows nothing about its
    // log yet.
    let interim = cluster.leader_among(&others).await;
    let successor = others.iter().find(|node| **node != interim).unwrap();
    cluster.hub.hold(&[(interim, leader)]);
    cluster.hub.heal();
    let from = cluster.group(interim);
    let to = cluster.replica(*successor);
    from.transfer_leader(to, LIMIT).await.unwrap();
    cluster.commit_among(&others, "after").await;
    cluster.hub.let_go();
    let commands = cluster.converge(&cluster.ids()).await;
    assert!(commands.iter().all(|command| command != "lost"));
    cluster.shutdown().await;
}
