//! Read indexes: what a leader returns, and who has to confirm it.

use std::time::Duration;

use bytes::Bytes;
use quorate_raft_log::{GroupStatus, LastVote};

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::support::members::{add_learner, set_voters};
use crate::support::network::LAST_VOTE;
use crate::{Rt, THREAD};

/// A leader has been replaced, and a read begins on it. Then the responses to its earlier entries arrive, one of them
/// after the old leader has sent another message. These responses must not count as proof that the old leader still led
/// when the read began.
#[tokio::test(flavor = "multi_thread")]
async fn late_answers_to_entries_confirm_no_read() {
    let mut cluster = Cluster::<Rt>::new(3, THREAD);
    // Raise the timeouts, so that none expires before all held messages have arrived.
    cluster.config.quorum_timeout_ms = LIMIT.as_millis() as u64;
    cluster.config.append_ack_timeout_ms = LIMIT.as_millis() as u64;
    let old = cluster.form().await;
    let before = cluster.commit("before").await;
    let hub = &cluster.hub;
    let [one, other] = cluster.others(old)[..] else {
        panic!()
    };

    // Both followers store an entry, but their responses are held back. Then the leader is cut off.
    hub.hold_responses(&[(one, old), (other, old)]);
    let group = cluster.group(old);
    let unacknowledged = tokio::spawn({
        let group = group.clone();
        async move { group.propose_within("late".into(), LIMIT).await }
    });
    let late = before + 1;
    let stored = |status: &GroupStatus| status.last_log >= Some(late);
    for node in [one, other] {
        cluster
            .group(node)
            .wait_for("stored", LIMIT, stored)
            .await
            .unwrap();
    }
    hub.hold(&[(old, one), (old, other), (one, old), (other, old)]);
    let new = cluster.leader_among(&[one, other]).await;
    let follower = if new == one { other } else { one };
    let written = cluster.group(new).propose("new".into()).await.unwrap();
    let written = written.position.index;

    // A read begins at the old leader, which asks the others.
    let read = tokio::spawn({
        let group = group.clone();
        async move { group.read_index(LIMIT).await }
    });
    let asked = async {
        while hub.recorded(LAST_VOTE).is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, asked).await.unwrap();

    // Release one follower's response, which commits the entry. The old leader then sends the new commit index to the
    // other follower.
    let mut appends = hub.appends();
    let link = (old, follower);
    let sent = appends.borrow_and_update().get(&link).copied();
    hub.release_responses((new, old));
    let notified = appends.wait_for(|appends| appends.get(&link).copied() > sent);
    drop(tokio::time::timeout(LIMIT, notified).await.unwrap().unwrap());
    // Release the other follower's response. It answers the entry, and must not be mistaken for a response to the
    // message with the commit index.
    hub.release_responses((follower, old));
    let replica = cluster.replica(follower);
    let heard = |status: &GroupStatus| status.matched.get(&replica) == Some(&Some(late));
    group.wait_for("the late answer", LIMIT, heard).await.unwrap();

    hub.let_go();
    let index = read.await.unwrap().unwrap();
    assert!(
        index >= written,
        "read at {index}, {written} was acknowledged before"
    );
    let _either = unacknowledged.await.unwrap();
    cluster.shutdown().await;
}

/// RDS-6
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_applies_late_sends_no_reader_back() {
    let (cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let before = cluster.commit("one").await;
    cluster.machine(leader).pause(true);
    let group = cluster.group(leader);
    let proposed = tokio::spawn({
        let group = group.clone();
        // The command is so large that it is applied on a thread that may block.
        async move { group.propose_within(Bytes::from(vec![1; 100_000]), LIMIT).await }
    });
    let follower = cluster.group(cluster.others(leader)[0]);
    follower.wait_applied(before + 1, LIMIT).await.unwrap();
    // The follower has applied the entry, so a reader there may have seen it. The leader's read index must include the
    // entry, although the leader hasn't applied it.
    assert_eq!(group.applied().map(|at| at.index), Some(before));
    let follows = follower.last_vote().unwrap();
    assert_eq!(group.read_index_with(&[follows]), Some(before + 1));
    assert_eq!(group.read_index(LIMIT).await, Ok(before + 1));
    assert_eq!(follower.read_index(LIMIT).await, Ok(before + 1));
    cluster.machine(leader).pause(false);
    proposed.await.unwrap().unwrap();
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_voters_change_both_majorities_have_to_follow() {
    let (mut cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let group = cluster.group(leader);
    let old = cluster.others(leader);
    for (node, replica) in [(4, 204), (5, 205)] {
        cluster.add(node, replica);
        cluster.start(node).await;
        add_learner(&group, replica).await;
    }
    let index = cluster.commit("one").await;
    // The new voters are unreachable, so the change stays in joint consensus.
    cluster.hub.isolate(4);
    cluster.hub.isolate(5);
    let changing = tokio::spawn({
        let group = group.clone();
        let voters = [cluster.replica(leader), 204, 205];
        async move { set_voters(&group, &voters, LIMIT).await }
    });
    group
        .wait_for("half a change", LIMIT, GroupStatus::is_joint)
        .await
        .unwrap();
    let own = group.last_vote().unwrap();
    let follows = |replica| LastVote { replica, ..own };
    let [a, b] = [old[0], old[1]].map(|node| follows(cluster.replica(node)));
    assert_eq!(group.read_index_with(&[a, b]), None);
    assert_eq!(group.read_index_with(&[follows(204), follows(205)]), None);
    assert_eq!(group.read_index_with(&[a, follows(205)]), Some(index));
    // If the caller supplies no votes, the leader polls the voters, and waits until one of the new voters responds.
    let read = tokio::spawn({
        let group = group.clone();
        async move { group.read_index(LIMIT).await }
    });
    cluster.hub.heal();
    assert!(read.await.unwrap().unwrap() >= index);
    changing.await.unwrap().unwrap();
    cluster.shutdown().await;
}

/// During a rolling upgrade, some voters don't know the `LAST_VOTE` message yet.
#[tokio::test(flavor = "multi_thread")]
async fn voters_that_do_not_know_the_question_confirm_a_leader_too() {
    let (cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let index = cluster.commit("one").await;
    cluster.hub.refuse(&[LAST_VOTE]);
    assert_eq!(cluster.group(leader).read_index(LIMIT).await, Ok(index));
    // Don't expect a request to each follower, because one follower may have confirmed the leader before the other was
    // asked.
    assert!(!cluster.hub.recorded(LAST_VOTE).is_empty());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_confirms_no_read() {
    let (mut cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let group = cluster.group(leader);
    let voters = cluster.others(leader);
    cluster.add(4, 204);
    cluster.start(4).await;
    add_learner(&group, 204).await;
    let index = cluster.commit("one").await;
    let own = group.last_vote().unwrap();
    let follows = |replica| [LastVote { replica, ..own }];
    assert_eq!(
        group.read_index_with(&follows(cluster.replica(voters[0]))),
        Some(index)
    );
    assert_eq!(group.read_index_with(&follows(204)), None);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_keeps_its_time_when_it_shares_a_round_with_one_that_has_less() {
    let (cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let committed = cluster.commit("first").await;
    let group = cluster.group(leader);
    cluster.hub.lose(&[LAST_VOTE]);
    let read = |millis| group.read_index(Duration::from_millis(millis));
    // The first read runs one round of confirmation. The second read creates the next round, and the other reads join
    // that round.
    let heal = async {
        assert!(read(500).await.is_err());
        cluster.hub.lose(&[]);
    };
    let (.., long_read, ()) = tokio::join!(biased; read(50), read(50), group.read_index(LIMIT), heal);
    assert!(long_read.unwrap() >= committed);
    cluster.shutdown().await;
}
