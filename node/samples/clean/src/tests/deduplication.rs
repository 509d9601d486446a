use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::CleaningApi as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::world::{TENANT, World, send};
use crate::Backend as _;

const A: &str = "m{cluster='eu',__replica__='a'}";
const B: &str = "m{cluster='eu',__replica__='b'}";
const INTERVAL_MS: i64 = 5_000;
const END_MS: i64 = 300_000;

/// Checks CLN-1. Each server has one queue per counter, and each queue has its own lag. Server `a` is cut off, and
/// later sends all samples that it has buffered. Then server `b` dies. The servers' clocks differ, but the value of a
/// counter is the true time of its scrape.
#[tokio::test(start_paused = true)]
async fn a_takeover_leaves_no_gap_and_no_reset() {
    for seed in 0..30 {
        let world = &World::with("pairs:").await;
        let mut random = StdRng::seed_from_u64(seed);
        let nodes = &[world.node(), world.node(), world.slow_node(300)];
        let cut_ms = random.random_range(40_000..60_000);
        let mut queues = Vec::new();
        for (replica, begins_ms, away) in [
            ("a", 0, cut_ms..120_000),
            ("b", 20_000, cut_ms + 130_000..2 * END_MS),
        ] {
            let skew_ms = random.random_range(0..2_000);
            for queue in 0..4 {
                let offset_ms = random.random_range(0..INTERVAL_MS);
                let lag_ms = random.random_range(0..10_000);
                let away = away.clone();
                queues.push(async move {
                    let series = format!("m{queue}{{cluster='eu',__replica__='{replica}'}}");
                    let mut nodes = nodes.iter().cycle().skip(queue);
                    for time_ms in (begins_ms + offset_ms..END_MS).step_by(INTERVAL_MS as usize) {
                        world.at(time_ms + lag_ms).await;
                        loop {
                            if away.contains(&world.now_ms()) {
                                world.at(away.end).await;
                            }
                            if world.now_ms() >= 2 * END_MS
                                || send(
                                    nodes.next().unwrap(),
                                    &[(&series, time_ms + skew_ms, time_ms as f64)],
                                )
                                .await
                                .failure
                                .is_none()
                            {
                                break;
                            }
                            sleep(Duration::from_millis(100)).await;
                        }
                    }
                });
            }
        }
        join_all(queues).await;
        for queue in 0..4 {
            let stored = world.samples(&format!("m{queue}{{cluster='eu'}}"));
            for two in stored.windows(2) {
                assert!(
                    two[1].0 - two[0].0 <= INTERVAL_MS + 2_000,
                    "seed {seed}: a gap: {two:?}"
                );
                assert!(two[1].1 >= two[0].1, "seed {seed}: a reset: {two:?}");
            }
            assert!(
                (stored.len() as i64).abs_diff(END_MS / INTERVAL_MS) <= 2,
                "seed {seed}: {stored:?}"
            );
        }
        assert_eq!(
            nodes
                .iter()
                .map(|node| node.node.metrics.takeovers.get())
                .sum::<u64>(),
            2,
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_missed_a_takeover_stores_nothing_new_of_the_old_server() {
    let world = World::with("pairs:").await;
    send(&world.node(), &[(A, 0, 1.0)]).await;
    let deaf = world.deaf_node();
    world.at(40_000).await;
    send(&world.node(), &[(B, 39_000, 3.0)]).await;
    assert!(
        send(&deaf, &[(A, 39_500, 2.0)])
            .await
            .failure
            .unwrap()
            .code
            .retryable()
    );
    assert_eq!(world.values("m{cluster='eu'}"), [1.0, 3.0]);
}

/// After an outage of the cluster, both servers send again at the same moment.
#[tokio::test(start_paused = true)]
async fn nobody_takes_over_while_a_write_is_under_way() {
    let world = World::with("pairs:").await;
    let slow = world.slow_node(1_000);
    let quick = world.node();
    send(&quick, &[(A, 0, 1.0)]).await;
    world.at(100_000).await;
    tokio::join!(send(&slow, &[(A, 2_000, 3.0)]), async {
        world.at(100_500).await;
        send(&quick, &[(B, 2_100, 2.0)]).await
    });
    assert_eq!(world.values("m{cluster='eu'}"), [1.0, 3.0]);
}

#[tokio::test(start_paused = true)]
async fn each_series_is_judged_and_only_a_standby_alone_waits() {
    let world = World::with("pairs:").await;
    let node = world.node();
    send(&node, &[(A, i64::MIN, 1.0), (A, i64::MAX, 1.0)]).await;
    for other in [A, "m{cluster='us',__replica__='b'}", "m{__replica__='b'}"] {
        let report = send(&node, &[(B, 1, 2.0), (other, 2, 1.0)]).await.report;
        assert_eq!((report.stored, report.duplicates), (1, 1), "{other}");
    }
    let too_large_to_wait = send(&node, &[(B, 1, 2.0); 500]).await;
    assert!(too_large_to_wait.failure.unwrap().code.retryable() && world.now_ms() < 1_000);
    world.apply("pairs: {hold_standby: false}").await.unwrap();
    assert_eq!(send(&node, &[(B, 1, 2.0)]).await.report.duplicates, 1);
    assert_eq!(world.values("m{cluster='eu'}"), [1.0; 3]);
}

#[tokio::test(start_paused = true)]
async fn pairs_are_bounded_and_forgotten() {
    let world = World::with("pairs: {max_pairs: 1}").await;
    let node = world.node();
    let second = [("m{cluster='us',__replica__='c'}", 0, 1.0)];
    send(&node, &[(A, 0, 1.0)]).await;
    let refusal = send(&node, &second).await.failure.unwrap();
    assert!(refusal.code.retryable() && refusal.message.contains("max_pairs=1"));
    world.at(4_000_000).await;
    assert_eq!(send(&node, &second).await.report.stored, 1);
    assert_eq!(node.describe(TENANT).unwrap().elected[0].replica, "c");
    world.apply("").await.unwrap();
    assert!(world.ha_pairs(TENANT).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_sample_from_the_future_does_not_hold_a_standby_up() {
    let world = World::with("pairs:").await;
    let node = world.node();
    for time_ms in [20_000, 25_000] {
        world.at(time_ms).await;
        send(&node, &[(A, time_ms, 1.0)]).await;
    }
    let outcome = send(&node, &[(B, 1_000, 2.0), (B, 3_600_000, 2.0)]).await;
    assert!(outcome.failure.is_none());
    assert_eq!(outcome.report.duplicates, 2);
}

#[tokio::test(start_paused = true)]
async fn a_standby_takes_over_from_a_server_that_was_elected_in_the_future() {
    let world = World::with("pairs:").await;
    let node = world.node();
    let wrong_ms = 1 << 37;
    world.clock_error_ms.send_replace(wrong_ms);
    for time_ms in [wrong_ms, wrong_ms + INTERVAL_MS] {
        send(&node, &[(A, time_ms, 1.0)]).await;
    }
    world.clock_error_ms.send_replace(0);
    world.at(60_000).await;
    send(&node, &[(B, 60_000, 2.0)]).await;
    assert_eq!(world.samples("m{cluster='eu'}")[0], (60_000, 2.0));
}

#[tokio::test(start_paused = true)]
async fn old_samples_fill_gaps_also_after_a_takeover() {
    let world = World::with("pairs:").await;
    let node = world.node();
    let at = |series, minute: i32| (series, i64::from(minute) * 60_000, f64::from(minute));
    world.at(3_600_000).await;
    send(&node, &[20, 22, 58, 60].map(|minute| at(A, minute))).await;
    world.at(3_660_000).await;
    send(&node, &[at(B, 61)]).await;
    for minutes in [[1, 2, 3], [4, 21, 23], [24, 40, 59]] {
        send(&node, &minutes.map(|minute| at(B, minute))).await;
    }
    assert_eq!(
        world.values("m{cluster='eu'}"),
        [1, 2, 3, 4, 20, 22, 23, 24, 40, 58, 60, 61].map(f64::from)
    );
}

#[tokio::test(start_paused = true)]
async fn one_slow_clock_elects_no_standby() {
    let world = World::with("pairs:").await;
    world.at(3_600_000).await;
    for time_ms in [3_585_000, 3_600_000] {
        send(&world.node(), &[(A, time_ms, 1.0)]).await;
    }
    let mut slow = world.clone();
    slow.clock_error_ms = tokio::sync::watch::Sender::new(-600_000);
    slow.is_clock_trusted = false;
    send(&slow.node(), &[(B, 3_600_001, 2.0)]).await;
    assert!(!world.values("m{cluster='eu'}").contains(&2.0));
}
