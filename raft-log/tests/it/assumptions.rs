//! What `net/matching.rs` and `net/heartbeats.rs` assume of openraft, which gets responses from them that no member has sent.
//! If one of these tests fails after an upgrade of openraft, the module that it names has to change.

use std::time::Duration;

use openraft_rt_sim::SimRuntime;
use quorate_raft_log::{AsyncRuntime, Role, Target, WriterMode};

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::support::network::{HEARTBEAT, NODE_HEARTBEAT, Node, PRE_VOTE};

type Rt = SimRuntime;

/// The delay of a late response: longer than the interval of heartbeats, and shorter than the lease.
const LATE: Duration = Duration::from_millis(180);
const MANY_LEASES: Duration = Duration::from_secs(4);

/// A group whose leader has only openraft's heartbeats, and gets each response late.
async fn with_late_heartbeats() -> (Cluster<Rt>, Node) {
    let (cluster, leader) = Cluster::<Rt>::formed(3, WriterMode::Task).await;
    cluster.commit("first").await;
    cluster.converge(&cluster.ids()).await;
    cluster.hub.refuse(&[NODE_HEARTBEAT]);
    cluster.hub.set_round_trip(LATE);
    (cluster, leader)
}

/// Returns a group whose log takes many requests to send, and its leader.
async fn with_long_log() -> (Cluster<Rt>, Node) {
    let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
    cluster.config.max_append_entries = 4;
    let leader = cluster.form().await;
    for number in 0..200 {
        cluster.commit(format!("{number}")).await;
    }
    cluster.converge(&cluster.ids()).await;
    (cluster, leader)
}

async fn hand_over(cluster: &Cluster<Rt>, from: Node, to: Node) {
    let group = cluster.group(from);
    group.transfer_leader(cluster.replica(to), LIMIT).await.unwrap();
    cluster.commit("handed over").await;
    cluster.converge(&cluster.ids()).await;
}

/// `heartbeats.rs` hands a call over to a task shortly before the `hard_ttl`, so openraft must not drop it sooner.
#[test]
fn openraft_waits_for_a_heartbeat_as_long_as_it_says() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = with_late_heartbeats().await;
        let term = cluster.group(leader).status().term;
        Rt::sleep(MANY_LEASES).await;
        let group = cluster.group(leader);
        group.propose("late".into()).await.unwrap();
        assert_eq!((group.status().role, group.status().term), (Role::Leader, term));
        cluster.shutdown().await;
    });
}

/// `heartbeats.rs` accepts a heartbeat in the member's name, so that must not count as a copy of any entry.
#[test]
fn openraft_commits_nothing_because_a_heartbeat_was_accepted() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, leader) = with_late_heartbeats().await;
        Rt::sleep(MANY_LEASES).await;
        let group = cluster.group(leader);
        let before = group.status();
        let heartbeats = cluster.hub.recorded(HEARTBEAT).len();

        cluster.hub.stall_bulk(true);
        let proposed = group.propose_within("alone".into(), MANY_LEASES).await;
        assert!(proposed.is_err());
        assert!(cluster.hub.recorded(HEARTBEAT).len() > heartbeats + 10);
        let after = group.status();
        assert!(after.last_log > before.last_log);
        assert_eq!(after.committed, before.committed);
        for other in cluster.others(leader) {
            let replica = cluster.replica(other);
            assert_eq!(after.matched[&replica], before.matched[&replica]);
        }
        cluster.hub.stall_bulk(false);
        cluster.shutdown().await;
    });
}

/// `matching.rs` keeps the end of a member's log in its client, so openraft must make a new client for each term.
#[test]
fn openraft_makes_new_clients_when_a_replica_leads_again() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, first) = with_long_log().await;
        let (second, third) = (cluster.others(first)[0], cluster.others(first)[1]);
        let probes = || {
            let sent = cluster.hub.recorded(PRE_VOTE);
            let is_to_third = |target: &&Target| target.replica == cluster.replica(third);
            sent.iter().map(|(target, _)| target).filter(is_to_third).count()
        };
        for (from, to) in [(first, second), (second, first), (first, second)] {
            let before = probes();
            hand_over(&cluster, from, to).await;
            assert_eq!(probes(), before + 1, "node {to} asked where the log ends");
        }
        cluster.shutdown().await;
    });
}

/// `matching.rs` answers only the first request of a stream, so each step of openraft's search must have a stream of
/// its own, and the search must continue after that stream has ended.
#[test]
fn openraft_finishes_its_search_without_the_network() {
    SimRuntime::with_seed(1).block_on(async {
        let (cluster, first) = with_long_log().await;
        let (second, third) = (cluster.others(first)[0], cluster.others(first)[1]);
        let old_end = cluster.group(third).status().last_log.unwrap();
        cluster.hub.stall_bulk(true);
        let (old, new) = (cluster.group(first), cluster.group(second));
        old.transfer_leader(cluster.replica(second), LIMIT).await.unwrap();

        // The last step has the new leader's first entry, so it is sent.
        let searched = Some(old_end - cluster.config.max_append_entries);
        let replica = cluster.replica(third);
        let matched = new.wait_for("the search", LIMIT, |status| {
            status.matched.get(&replica).is_some_and(|at| *at >= searched)
        });
        let status = matched.await.map(|_| new.status()).unwrap();
        assert!(status.matched[&replica] <= Some(old_end));
        cluster.hub.stall_bulk(false);
        cluster.shutdown().await;
    });
}
