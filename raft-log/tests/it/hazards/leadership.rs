//! Tests which replica leads after restarts and membership changes.

use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_raft_log::{
    GroupStatus, MembershipChange, NetworkError, Role, TransferError, describe_membership,
};

use crate::support::cluster::LIMIT;
use crate::support::members::{add_learner, change, set_voters};
use crate::support::network::{PRE_VOTE, VOTE};
use crate::support::{Cluster, GROUP};
use crate::{Rt, THREAD};

/// RFT-6
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_replica_gives_no_vote_for_one_lease() {
    let (mut cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    cluster.commit("one").await;
    let voter = cluster.others(leader)[0];
    // Replay a real request of the last election. Votes and pre-votes have the same payload.
    let question = cluster.hub.recorded(VOTE)[0].1.clone();
    let asked = [PRE_VOTE, VOTE].map(|kind| (kind, question.clone()));
    for node in cluster.ids() {
        cluster.power_cut(node, 0).await;
    }
    cluster.start(voter).await;
    let started = Instant::now();
    let log = cluster.log(voter);
    let ask = async |kind, payload: &Bytes| {
        log.handle_control(GROUP, cluster.replica(voter), kind, payload.clone())
            .await
    };
    for (kind, payload) in &asked {
        let response = ask(*kind, payload).await;
        if started.elapsed() < Duration::from_millis(cluster.config.election_timeout_max_ms) {
            assert!(
                matches!(response, Err(NetworkError::Refused(_))),
                "kind {kind}: {response:?}"
            );
        }
    }
    let answered = async {
        while ask(PRE_VOTE, &asked[0].1).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LIMIT, answered)
        .await
        .expect("refuses votes for ever");
    let guard = Duration::from_millis(cluster.config.election_timeout_max_ms);
    assert!(
        started.elapsed() + Duration::from_millis(50) >= guard,
        "gave a vote after {:?}",
        started.elapsed()
    );
    cluster.shutdown().await;
}

/// Checks RFT-6. A replica that campaigns votes for itself, which would violate the lease like any other vote.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_replica_is_no_candidate_for_one_lease() {
    let (mut cluster, _) = Cluster::<Rt>::formed(1, THREAD).await;
    cluster.commit("one").await;
    cluster.power_cut(1, 0).await;
    let started = Instant::now();
    cluster.start(1).await;
    cluster
        .group(1)
        .wait_for("leads", LIMIT, |s| s.role == Role::Leader)
        .await
        .unwrap();
    let guard = Duration::from_millis(cluster.config.election_timeout_max_ms);
    assert!(
        started.elapsed() >= guard,
        "leads {:?} after its restart",
        started.elapsed()
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_leader_leads_only_after_another_election() {
    let (mut cluster, _) = Cluster::<Rt>::formed(1, THREAD).await;
    cluster.commit("one").await;
    let before = cluster.group(1).status().term;
    cluster.power_cut(1, 0).await;
    cluster.start(1).await;
    let status = cluster
        .group(1)
        .wait_for("leads", LIMIT, |s| s.role == Role::Leader)
        .await
        .unwrap();
    assert!(status.term > before, "resumed as leader of term {before}");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joint_configuration_left_by_a_dead_leader_is_finished() {
    let (mut cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    cluster.commit("one").await;
    cluster.add(4, 204);
    cluster.start(4).await;
    add_learner(&cluster.group(leader), 204).await;
    // Isolate the leader as soon as it has applied the joint configuration, so that it can't replicate the second half
    // of the change.
    let hub = cluster.hub.clone();
    cluster.machine(leader).on_membership(move |bytes| {
        if describe_membership(bytes).unwrap().0.len() == 2 {
            hub.isolate(leader);
        }
    });
    let voters: Vec<u64> = cluster
        .others(leader)
        .into_iter()
        .map(|n| cluster.replica(n))
        .collect();
    let changed = set_voters(&cluster.group(leader), &voters, Duration::from_secs(2)).await;
    assert!(changed.is_err(), "{changed:?}");
    cluster.power_cut(leader, 0).await;
    cluster.hub.heal();
    let rest = cluster.others(leader);
    let next = cluster.leader_among(&rest).await;
    let group = cluster.group(next);
    group
        .wait_for("joint", LIMIT, GroupStatus::is_joint)
        .await
        .unwrap();
    group.propose("two".into()).await.unwrap();
    change(&group, MembershipChange::LeaveJoint, LIMIT).await.unwrap();
    let mut expected = voters.clone();
    expected.sort_unstable();
    assert_eq!(group.status().voters, [expected]);
    cluster.commit("three").await;
    assert_eq!(cluster.converge(&rest).await, ["one", "two", "three"]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lags_is_offered_no_leadership_and_holds_no_proposal_up() {
    let (cluster, leader) = Cluster::<Rt>::formed(3, THREAD).await;
    let lagging = cluster.others(leader)[0];
    cluster.hub.isolate(lagging);
    cluster.group(leader).propose("one".into()).await.unwrap();
    let to = cluster.replica(lagging);
    let group = cluster.group(leader).clone();
    let mut transfer = std::pin::pin!(group.transfer_leader(to, Duration::from_secs(4)));
    tokio::select! {
        biased;
        ended = &mut transfer => panic!("a proposal waited for a transfer that ended with {ended:?}"),
        proposed = group.propose("meanwhile".into()) => drop(proposed.unwrap()),
    }
    let offered = transfer.await;
    assert!(
        matches!(offered, Err(TransferError::Lagging { .. })),
        "{offered:?}"
    );
    for (matched, lag) in [
        (Some(3), "its log ends at 3, and the leader's at 7"),
        (None, "it has confirmed no entry to this leader"),
    ] {
        let last = Some(7);
        let message = TransferError::Lagging { to, matched, last }.to_string();
        assert!(message.ends_with(lag), "{message}");
    }
    assert!(matches!(
        cluster.group(leader).transfer_leader(999, LIMIT).await,
        Err(TransferError::NotVoter(999))
    ));
    // The leader still leads, and accepts a proposal at once.
    cluster.group(leader).propose("two".into()).await.unwrap();
    cluster.shutdown().await;
}
