//! How a leader decides whether a member has caught up.

use quorate_raft_log::{MaxLag, MemberProgress};
use tokio::time::Instant;

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::{Rt, THREAD};

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stores_entries_and_does_not_apply_them_lags() {
    let (cluster, _) = Cluster::<Rt>::formed(3, THREAD).await;
    cluster.commit("first").await;
    cluster.converge(&cluster.ids()).await;
    let leader = cluster.leader().await;
    let slow = cluster.others(leader)[0];
    cluster.machine(slow).pause(true);
    for _ in 0..10 {
        cluster.commit("more").await;
    }
    // Polls until the progress is as expected, because a member that answers slowly once is briefly reported as silent
    // or lagging.
    let comes_to = async |unapplied_entries, expected| {
        let time = LIMIT;
        let began = Instant::now();
        let group = cluster.group(leader);
        let max_lag = MaxLag {
            time,
            unapplied_entries,
        };
        while group.progress_of(cluster.replica(slow), max_lag).await != expected {
            if began.elapsed() > LIMIT {
                return false;
            }
        }
        true
    };
    let while_paused = (
        comes_to(20, MemberProgress::CaughtUp).await,
        comes_to(5, MemberProgress::Lagging).await,
    );
    cluster.machine(slow).pause(false);
    assert_eq!(while_paused, (true, true));
    assert!(comes_to(0, MemberProgress::CaughtUp).await);
    cluster.shutdown().await;
}
