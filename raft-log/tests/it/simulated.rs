//! The test cluster in virtual time, on one thread: power cuts at arbitrary moments, with many seeds.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use openraft::Instant as _;
use quorate_raft_log::{AsyncRuntime, Group, MembershipChange, WriterMode};
use quorate_virtual_time::SimRuntime;

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::support::members::change;
use crate::support::network::NODE_HEARTBEAT;

type Rt = SimRuntime;
type Moment = <Rt as AsyncRuntime>::Instant;

async fn power_cuts(seed: u64) {
    let mut random = seed;
    let mut next = move |below: u64| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % below
    };
    let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
    for node in cluster.ids() {
        cluster
            .disk(node)
            .set_sync_delay(Duration::from_millis(1 + next(20)));
    }
    cluster.form().await;
    let mut acknowledged: Vec<Bytes> = Vec::new();
    for round in 0..5 {
        let leader = cluster.leader().await;
        let proposals: Vec<_> = (0..10)
            .map(|n| {
                let group = cluster.group(leader);
                let command = Bytes::from(format!("{round}-{n}"));
                Rt::spawn(async move {
                    group
                        .propose_within(command.clone(), LIMIT)
                        .await
                        .map(|_| command)
                })
            })
            .collect();
        // This sleep, in virtual time, chooses the moment of the power cut.
        Rt::sleep(Duration::from_millis(next(60))).await;
        let cut: Vec<u64> = cluster.ids().into_iter().filter(|_| next(3) > 0).collect();
        for node in &cut {
            // A part of what was not synced may have reached the disk.
            cluster.power_cut(*node, next(4) as usize).await;
        }
        for node in cut {
            cluster.start(node).await;
        }
        for proposal in proposals {
            acknowledged.extend(proposal.await.unwrap());
        }
    }
    cluster.commit("last").await;
    let commands: BTreeSet<Bytes> = cluster.converge(&[1, 2, 3]).await.into_iter().collect();
    for command in acknowledged {
        assert!(
            commands.contains(&command),
            "seed {seed}: {command:?} was acknowledged and is gone"
        );
    }
    cluster.shutdown().await;
}

#[test]
fn acknowledged_commands_survive_power_cuts_in_every_simulated_run() {
    for seed in 0..30 {
        SimRuntime::with_seed(seed).block_on(power_cuts(seed));
    }
}

/// Commits twenty commands. Returns the last index, and the highest latency among the last ten commands.
async fn commit_some(leader: &Group<Rt>) -> (u64, Duration) {
    let mut index = 0;
    let mut times = Vec::new();
    for _ in 0..20 {
        Rt::sleep(Duration::from_millis(10)).await;
        let began = Moment::now();
        index = leader.propose("x".into()).await.unwrap().position.index;
        times.push(began.elapsed());
    }
    (index, *times[10..].iter().max().unwrap())
}

#[test]
fn a_spare_gets_few_messages_until_it_is_needed() {
    const SOON: Duration = Duration::from_millis(5);
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        cluster.config.spare_lag_ms = 120;
        let node = cluster.form().await;
        let leader = cluster.group(node);
        let others = cluster.others(node);
        let needed = others[0];
        let spare = others[1];
        let sent = |to| cluster.hub.appends().borrow()[&(node, to)];
        for _ in 0..5 {
            let (index, slowest) = commit_some(&leader).await;
            assert!(slowest < SOON, "{slowest:?}");
            cluster.group(spare).wait_applied(index, SOON).await.unwrap();
        }
        assert!(
            sent(spare) * 3 < sent(needed),
            "{} and {}",
            sent(spare),
            sent(needed)
        );

        cluster.hub.isolate(needed);
        let first = leader.propose_within("x".into(), Duration::from_millis(20) + SOON);
        first.await.unwrap();
        let (_, slowest) = commit_some(&leader).await;
        assert!(slowest < SOON, "{slowest:?}");
        cluster.shutdown().await;
    });
}

#[test]
fn heartbeats_are_rare_until_one_is_lost() {
    SimRuntime::with_seed(1).block_on(async {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        cluster.config.heartbeat_interval_ms = 75;
        let node = cluster.form().await;
        let term = cluster.group(node).status().term;
        let in_nine_seconds = async || {
            let sent = || cluster.hub.recorded(NODE_HEARTBEAT).len();
            let before = sent();
            Rt::sleep(Duration::from_secs(9)).await;
            sent() - before
        };
        // The heartbeats just after the election aren't aligned to the node's shared clock, so the count of the first
        // nine seconds is ignored.
        in_nine_seconds().await;
        let at_rest = in_nine_seconds().await;
        assert!((58..=62).contains(&at_rest), "{at_rest} to two followers");

        for _ in 0..20 {
            cluster.hub.lose(&[NODE_HEARTBEAT]);
            Rt::sleep(Duration::from_millis(350)).await;
            cluster.hub.lose(&[]);
            Rt::sleep(Duration::from_millis(80)).await;
            let age = cluster.group(cluster.others(node)[0]).quorum_age();
            assert!(age <= Duration::from_millis(80), "{age:?}");
        }
        assert_eq!(cluster.group(node).status().term, term);
        let again = in_nine_seconds().await;
        assert!((58..=62).contains(&again), "{again} to two followers");
        cluster.shutdown().await;
    });
}

/// Kills the leader of a three-node group, and returns the cluster and the killed node. `slow` is the number of
/// followers on which a sync takes 400 ms.
async fn leaderless_with_slow_disks(slow: usize) -> (Cluster<Rt>, u64) {
    let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
    // Use a node's default timeouts.
    cluster.config.heartbeat_interval_ms = 75;
    cluster.config.election_timeout_min_ms = 250;
    cluster.config.election_timeout_max_ms = 375;
    let leader = cluster.form().await;
    cluster.converge(&[1, 2, 3]).await;
    for node in &cluster.others(leader)[..slow] {
        cluster.disk(*node).set_sync_delay(Duration::from_millis(400));
    }
    cluster.power_cut(leader, 0).await;
    (cluster, leader)
}

#[test]
fn elections_end_though_a_sync_takes_longer_than_one() {
    for seed in 0..40 {
        SimRuntime::with_seed(seed).block_on(async {
            let (cluster, _) = leaderless_with_slow_disks(1 + seed as usize % 2).await;
            let committed = Rt::timeout(Duration::from_secs(4), cluster.commit("x")).await;
            assert!(committed.is_ok(), "seed {seed}");
            cluster.shutdown().await;
        });
    }
}

/// RFT-2
#[test]
fn a_power_cut_amid_slow_elections_takes_no_vote_back() {
    let mut found_ahead = 0;
    for seed in 0..180 {
        SimRuntime::with_seed(seed).block_on(async {
            let (mut cluster, dead) = leaderless_with_slow_disks(2).await;
            // This sleep, in virtual time, chooses the moment of the power cut.
            Rt::sleep(Duration::from_millis(500 + 15 * seed)).await;
            let mut cut = cluster.others(dead);
            // For some seeds, one node keeps running, and may already be the leader.
            cut.retain(|node| *node != seed % 4);
            for node in cut {
                let given = cluster.group(node).last_vote().unwrap();
                cluster.power_cut(node, 0).await;
                cluster.start(node).await;
                let found = cluster.group(node).last_vote().unwrap();
                assert!(
                    found == given || found.term > given.term,
                    "seed {seed}: {found:?} for {given:?}"
                );
                found_ahead += usize::from(found.term > given.term + 1);
            }
            cluster.start(dead).await;
            cluster.commit("x").await;
            cluster.converge(&[1, 2, 3]).await;
            cluster.shutdown().await;
        });
    }
    assert!(found_ahead > 0, "no cut met a term that lay ahead");
}

#[test]
fn a_change_of_members_waits_for_the_first_commit_of_a_new_leader() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, first_leader) = Cluster::<Rt>::formed(3, WriterMode::Task).await;
        cluster.commit("first").await;
        cluster.converge(&cluster.ids()).await;
        // Votes and heartbeats still arrive, so the successor is elected, but its first entry reaches nobody.
        cluster.hub.stall_bulk(true);
        let successor = cluster.others(first_leader)[0];
        let old_group = cluster.group(first_leader);
        old_group
            .transfer_leader(cluster.replica(successor), LIMIT)
            .await
            .unwrap();
        assert_eq!(cluster.leader().await, successor);

        let group = cluster.group(successor);
        let learner = 9;
        let mut adding = Box::pin(change(
            &group,
            MembershipChange::AddLearners([learner].into()),
            LIMIT,
        ));
        let early = Rt::timeout(Duration::from_millis(200), &mut adding).await;
        assert!(early.is_err(), "the change ended before the commit: {early:?}");
        cluster.hub.stall_bulk(false);
        assert_eq!(adding.await, Ok(()));
        cluster.shutdown().await;
    });
}
