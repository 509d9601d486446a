//! The first election of a group, in virtual time (RFT-19).

use std::time::Duration;

use openraft::Instant as _;
use quorate_raft_log::{AsyncRuntime, DeviceOp, LogDevice, LogKey, StoredVote, WriterMode};
use quorate_virtual_time::SimRuntime;

use crate::support::network::HEARTBEAT;
use crate::support::{Cluster, GROUP};

type Rt = SimRuntime;
type Moment = <Rt as AsyncRuntime>::Instant;

const VOTERS: [u64; 3] = [101, 102, 103];
const DELAY: Duration = Duration::from_secs(3);

/// Starts the two voters that wait for node 1 to start the first election.
async fn start_followers(cluster: &mut Cluster<Rt>) {
    cluster.bootstrap(2, &VOTERS, DELAY).await;
    cluster.bootstrap(3, &VOTERS, DELAY).await;
}

#[test]
fn a_new_group_outlives_its_first_candidate() {
    SimRuntime::with_seed(1).block_on(async {
        let began = Moment::now();
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        // Only votes get through.
        cluster.hub.stall_bulk(true);
        cluster.hub.lose(&[HEARTBEAT]);
        start_followers(&mut cluster).await;
        cluster.bootstrap(1, &VOTERS, Duration::ZERO).await;
        cluster.leader_among(&[1]).await;
        cluster.power_cut(1, 0).await;
        // Isolate node 1. Otherwise its stalled entries would still arrive, and tell the other nodes who the voters
        // are.
        cluster.hub.isolate(1);
        cluster.hub.stall_bulk(false);
        cluster.hub.lose(&[]);

        cluster.commit("one").await;
        assert!(began.elapsed() < DELAY, "{:?}", began.elapsed());
        cluster.shutdown().await;
    });
}

#[test]
fn the_voter_without_a_delay_wins_although_it_starts_last() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        start_followers(&mut cluster).await;
        Rt::sleep(DELAY * 2 / 3).await;
        cluster.bootstrap(1, &VOTERS, Duration::ZERO).await;
        Rt::sleep(2 * DELAY).await;
        assert_eq!(cluster.leader().await, 1);
        assert_eq!(cluster.group(1).status().term, 1);
        cluster.shutdown().await;
    });
}

#[test]
fn a_voter_whose_delay_ends_while_it_syncs_its_vote_keeps_the_leader() {
    const SYNC: Duration = Duration::from_millis(200);
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        start_followers(&mut cluster).await;
        cluster.disk(2).set_sync_delay(SYNC);
        Rt::sleep(DELAY - SYNC / 2).await;
        cluster.bootstrap(1, &VOTERS, Duration::ZERO).await;
        cluster.commit_among(&[1, 3], "one").await;
        cluster.commit("two").await;
        cluster.converge(&[1, 2, 3]).await;
        assert_eq!(cluster.group(2).status().term, 1);
        cluster.shutdown().await;
    });
}

#[test]
fn a_majority_starts_the_group_also_if_it_restarts_before_the_first_election() {
    for restarted in [&[][..], &[2], &[2, 3]] {
        SimRuntime::with_seed(1).block_on(async {
            let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
            start_followers(&mut cluster).await;
            for node in restarted {
                cluster.power_cut(*node, 0).await;
                cluster.bootstrap(*node, &VOTERS, DELAY).await;
            }
            cluster.commit("one").await;
            assert_eq!(cluster.converge(&[2, 3]).await, ["one"]);
            cluster.shutdown().await;
        });
    }
}

/// Releases up to 0.7.0 can leave logs that have a vote but no entry.
#[test]
fn voters_that_have_stored_only_a_vote_start_the_group() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        for node in [2, 3] {
            let log = LogKey {
                group: GROUP,
                replica: cluster.replica(node),
            };
            let vote = StoredVote {
                term: 1,
                voted_for: 101,
                committed: false,
            };
            let device = cluster.disk(node).mount();
            device.write(&[DeviceOp::Vote(log, vote)], true).unwrap();
        }
        start_followers(&mut cluster).await;
        cluster.commit("one").await;
        assert!(cluster.group(2).status().term > 1);
        cluster.shutdown().await;
    });
}
