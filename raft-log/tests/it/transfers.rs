//! The rate, the admission and the resumption of snapshots, in virtual time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use openraft::Instant as _;
use quorate_raft_log::{AsyncRuntime, GroupStatus, WriterMode};
use quorate_virtual_time::SimRuntime;

use crate::support::Cluster;
use crate::support::cluster::LIMIT;

type Rt = SimRuntime;
type Moment = <Rt as AsyncRuntime>::Instant;

/// The kinds of control messages that older versions don't know: the offer, and the request for progress.
const NEW_KINDS: [u32; 2] = [9, 10];
/// The size of the snapshot: 20 commands of 96 bytes, each with its length.
const SIZE: u64 = 2_000;

/// Three nodes, of which `lagging` is down and needs a snapshot.
struct Fixture {
    cluster: Cluster<Rt>,
    leader: u64,
    lagging: u64,
}

impl Fixture {
    async fn new(prepare: impl FnOnce(&mut Cluster<Rt>)) -> Fixture {
        let mut cluster = Cluster::<Rt>::new(3, WriterMode::Task);
        prepare(&mut cluster);
        let leader = cluster.form().await;
        let lagging = cluster.others(leader)[0];
        cluster.power_cut(lagging, 0).await;
        for n in 0..20 {
            cluster.commit(vec![n; 96]).await;
        }
        let rest = cluster.others(lagging);
        cluster.converge(&rest).await;
        for node in rest {
            cluster.machine(node).flush();
            let group = cluster.group(node);
            let is_purged = |status: &GroupStatus| status.purged.is_some();
            group.purge(u64::MAX).await.unwrap();
            group.wait_for("the purge", LIMIT, is_purged).await.unwrap();
        }
        Fixture {
            cluster,
            leader,
            lagging,
        }
    }

    /// Starts the lagging node, with these rates at the sending and the receiving end.
    async fn start(&mut self, sending: u64, receiving: u64) {
        self.cluster.log(self.leader).bucket().set_rate(sending);
        self.cluster.start(self.lagging).await;
        self.cluster.log(self.lagging).bucket().set_rate(receiving);
    }

    /// Waits until the snapshot is installed, and returns how many seconds that took.
    async fn installed(&self) -> u64 {
        let began = Moment::now();
        let group = self.cluster.group(self.lagging);
        group.wait_applied(20, Duration::from_secs(3_600)).await.unwrap();
        let seconds = began.elapsed().as_secs();
        assert_eq!(
            self.cluster
                .machine(self.lagging)
                .snapshots_installed
                .load(SeqCst),
            1
        );
        assert!(self.cluster.converge(&[1, 2, 3]).await.len() >= 20);
        seconds
    }

    /// Returns the number of bytes that the leader has sent, and the number that it has skipped.
    fn sent(&self) -> (u64, u64) {
        let stats = self.cluster.log(self.leader).transfer_stats();
        (stats.sent_bytes, stats.skipped_bytes)
    }
}

/// At the rate that this test sets, each chunk takes longer than both the idle timeout and the install timeout.
#[test]
fn a_slow_transfer_keeps_the_rate_of_either_end_and_never_times_out() {
    for (sending, receiving) in [(40, 0), (0, 40), (40, 40)] {
        Rt::new(1).block_on(async move {
            let mut fixture = Fixture::new(|cluster| {
                cluster.make_large();
                cluster.config.snapshot_idle_timeout_ms = 500;
                cluster.config.snapshot_install_timeout_ms = 500;
            })
            .await;
            fixture.start(sending, receiving).await;
            let seconds = fixture.installed().await;
            assert!((SIZE / 40 - 3..SIZE / 40 + 3).contains(&seconds), "{seconds} s");
            assert_eq!(fixture.sent(), (SIZE + 8, 0));
            assert_eq!(
                fixture
                    .cluster
                    .log(fixture.lagging)
                    .transfer_stats()
                    .received_bytes,
                SIZE + 8
            );
            fixture.cluster.shutdown().await;
        });
    }
}

#[test]
fn a_small_snapshot_waits_neither_for_the_rate_nor_for_space() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(|_| {}).await;
        fixture.start(1, 1).await;
        fixture
            .cluster
            .log(fixture.lagging)
            .follow_free_space(|_| Some(0));
        assert!(fixture.installed().await < 3);
        fixture.cluster.shutdown().await;
    });
}

#[test]
fn a_snapshot_that_does_not_fit_is_not_sent_until_there_is_space() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(Cluster::make_large).await;
        fixture.start(0, 0).await;
        let log = fixture.cluster.log(fixture.lagging);
        let free = Arc::new(AtomicU64::new(SIZE - 1));
        let disk = free.clone();
        log.follow_free_space(move |_| Some(disk.load(SeqCst)));
        Rt::sleep(Duration::from_secs(30)).await;
        assert!(log.transfer_stats().refused > 1);
        assert_eq!(fixture.sent(), (0, 0));
        free.store(SIZE, SeqCst);
        assert!(fixture.installed().await < 3);
        fixture.cluster.shutdown().await;
    });
}

#[test]
fn an_interrupted_transfer_is_resumed_and_needs_space_only_for_the_rest() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(Cluster::make_large).await;
        fixture.start(20, 0).await;
        Rt::sleep(Duration::from_secs(SIZE / 40)).await;
        fixture.cluster.hub.isolate(fixture.lagging);
        fixture.cluster.power_cut(fixture.lagging, 0).await;
        Rt::sleep(Duration::from_secs(5)).await;
        fixture.cluster.hub.heal();
        fixture.start(20, 0).await;
        fixture
            .cluster
            .log(fixture.lagging)
            .follow_free_space(|_| Some(SIZE * 6 / 10));
        fixture.installed().await;
        let (sent, skipped) = fixture.sent();
        assert!(
            sent < SIZE * 11 / 10 && skipped > SIZE * 4 / 10,
            "{sent}, {skipped}"
        );
        fixture.cluster.shutdown().await;
    });
}

#[test]
fn a_receiver_of_an_older_version_gets_the_snapshot_without_an_offer() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(Cluster::make_large).await;
        fixture.cluster.hub.refuse(&NEW_KINDS);
        fixture.start(20, 0).await;
        assert!((95..105).contains(&fixture.installed().await));
        assert_eq!(fixture.sent(), (SIZE + 8, 0));
        fixture.cluster.shutdown().await;
    });
}

#[test]
fn a_transfer_that_makes_no_progress_is_begun_again() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(Cluster::make_large).await;
        fixture.cluster.hub.gate_snapshots(Some(3));
        fixture.start(0, 0).await;
        Rt::sleep(Duration::from_secs(15)).await;
        assert!(fixture.sent().1 > 0, "a second attempt has resumed the first");
        fixture.cluster.hub.gate_snapshots(None);
        fixture.installed().await;
        fixture.cluster.shutdown().await;
    });
}

/// RFT-7
#[test]
fn a_long_transfer_goes_on_with_a_newer_snapshot_and_releases_the_log() {
    Rt::new(1).block_on(async {
        let mut fixture = Fixture::new(|cluster| {
            cluster.make_large();
            cluster.config.snapshot_max_hold_ms = 30_000;
        })
        .await;
        fixture.start(20, 0).await;
        Rt::sleep(Duration::from_secs(10)).await;
        let index = fixture.cluster.commit("later").await;
        fixture.cluster.machine(fixture.leader).flush();
        let group = fixture.cluster.group(fixture.leader);
        assert_eq!(group.purge(u64::MAX).await.unwrap(), None);
        Rt::sleep(Duration::from_secs(30)).await;
        assert_eq!(group.purge(u64::MAX).await.unwrap(), Some(index));
        fixture.installed().await;
        assert!(fixture.sent().0 < SIZE * 11 / 10, "{:?}", fixture.sent());
        fixture.cluster.shutdown().await;
    });
}
