//! Tests the assumptions that `net/heartbeats.rs` makes about openraft when it gives openraft responses that no member
//! has sent. If one of these tests fails after an upgrade of openraft, that module has to change.

use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, Role, WriterMode};
use quorate_virtual_time::SimRuntime;

use crate::support::Cluster;
use crate::support::network::{HEARTBEAT, NODE_HEARTBEAT, Node};

type Rt = SimRuntime;

/// The delay of a late response: longer than the interval of heartbeats, and shorter than the lease.
const LATE: Duration = Duration::from_millis(180);
const MANY_LEASES: Duration = Duration::from_secs(4);

/// Returns a cluster and its leader. Node heartbeats are refused, so the leader uses only openraft's heartbeats, and it
/// gets each response late.
async fn with_late_heartbeats() -> (Cluster<Rt>, Node) {
    let (cluster, leader) = Cluster::<Rt>::formed(3, WriterMode::Task).await;
    cluster.commit("first").await;
    cluster.converge(&cluster.ids()).await;
    cluster.hub.refuse(&[NODE_HEARTBEAT]);
    cluster.hub.set_round_trip(LATE);
    (cluster, leader)
}

/// `heartbeats.rs` hands a call over to a task shortly before openraft's `hard_ttl` expires. This relies on openraft
/// polling the call until then.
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

/// `heartbeats.rs` accepts heartbeats on a member's behalf. openraft must not take that as proof that the member has
/// any entry.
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
