//! Tests in which lane each part of a group's work runs.

use std::collections::HashSet;

use quorate_raft_log::{GroupStatus, Lane};

use crate::support::Cluster;
use crate::support::cluster::LIMIT;
use crate::{Rt, THREAD};

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_sent_and_applied_in_the_lane_of_their_group() {
    for lane in [Lane::High, Lane::Low] {
        let mut cluster = Cluster::<Rt>::new(3, THREAD);
        cluster.config.lane = lane;
        cluster.form().await;
        cluster.commit(vec![0; 8 << 10]).await;
        cluster.converge(&[1, 2, 3]).await;
        assert_eq!(*cluster.hub.lanes.lock(), HashSet::from([lane]));
        for node in cluster.ids() {
            assert_eq!(
                *cluster.machine(node).lanes.lock(),
                HashSet::from([("apply", lane)])
            );
        }
        cluster.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_large_snapshot_is_read_and_staged_in_the_low_lane_and_none_is_installed_there() {
    for lane in [Lane::High, Lane::Low] {
        let mut cluster = Cluster::<Rt>::new(3, THREAD);
        if lane == Lane::Low {
            cluster.make_large();
        }
        let leader = cluster.form().await;
        let lagging = cluster.others(leader)[0];
        cluster.power_cut(lagging, 0).await;
        let rest = cluster.others(lagging);
        let index = cluster.commit_among(&rest, "one").await;
        cluster.commit_among(&rest, "two").await;
        cluster.converge(&rest).await;
        for node in &rest {
            let group = cluster.group(*node);
            cluster.machine(*node).flush();
            group.purge(u64::MAX).await.unwrap();
            let is_purged = |status: &GroupStatus| status.purged.is_some_and(|at| at.index >= index);
            group.wait_for("the purge", LIMIT, is_purged).await.unwrap();
        }
        cluster.start(lagging).await;
        cluster.converge(&[1, 2, 3]).await;
        let mut seen = HashSet::new();
        for node in cluster.ids() {
            seen.extend(cluster.machine(node).lanes.lock().iter().copied());
        }
        let expected = [
            ("apply", Lane::High),
            ("read", lane),
            ("stage", lane),
            ("install", Lane::High),
        ];
        assert_eq!(seen, HashSet::from(expected));
        cluster.shutdown().await;
    }
}
