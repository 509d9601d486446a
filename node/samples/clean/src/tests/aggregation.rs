use quorate_api::CleaningApi as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::world::{TENANT, World, send};

#[tokio::test(start_paused = true)]
async fn every_output_of_two_windows() {
    let expected = [
        ("avg", [5.0, 8.0]),
        ("count_samples", [4.0, 1.0]),
        ("count_series", [2.0, 1.0]),
        ("increase", [18.0, 6.0]),
        ("increase_prometheus", [8.0, 6.0]),
        ("last", [2.0, 8.0]),
        ("max", [8.0, 8.0]),
        ("min", [2.0, 8.0]),
        ("rate_avg", [1.75, 1.2]),
        ("rate_sum", [3.5, 1.2]),
        ("stddev", [3.0, 0.0]),
        ("stdvar", [9.0, 0.0]),
        ("sum_samples", [20.0, 8.0]),
        ("total", [18.0, 24.0]),
        ("total_prometheus", [8.0, 14.0]),
        ("unique_samples", [2.0, 1.0]),
    ];
    let outputs = expected.map(|(name, _)| name).join(", ");
    let world = World::with(&format!("- {{match: m, interval: 10s, by: [__name__], ignore_first_sample_interval: 0s, outputs: [{outputs}, 'quantiles(0.25, 1)']}}")).await;
    tokio::spawn(world.node().run());
    let a = "m{i='a'}";
    let b = "m{i='b'}";
    send(
        &world.node(),
        &[
            (a, 0, 2.0),
            (a, 2_000, 8.0),
            (a, 9_000, f64::NAN),
            (b, 1_000, 8.0),
            (b, 5_000, 2.0),
            (b, 10_000, 8.0),
            ("other", 0, 1.0),
        ],
    )
    .await;
    world.at(200_000).await;
    let quantiles = [
        ("quantiles{quantile='0.25'}", [2.0, 8.0]),
        ("quantiles{quantile='1'}", [8.0, 8.0]),
    ];
    for (name, [first, second]) in expected.into_iter().chain(quantiles) {
        assert_eq!(
            world.samples(&format!("m:10s_{name}")),
            [(10_000, first), (20_000, second)],
            "{name}"
        );
    }
    assert_eq!((world.values(a), world.values("other")), (vec![], vec![1.0]));
}

/// Checks CLN-2. Two nodes aggregate at once, and die in the middle of windows. Each sample is sent to two nodes.
#[tokio::test(start_paused = true)]
async fn each_input_counts_once_while_nodes_die() {
    for seed in 0..10 {
        let world = World::with("- {interval: 10s, without: [i], outputs: [total, count_samples]}").await;
        let nodes = [world.node(), world.node()];
        let mut random = StdRng::seed_from_u64(seed);
        let mut running = [0, 1].map(|_| tokio::spawn(world.node().run()));
        for second in 0..200 {
            world.at(second * 1_000).await;
            for (node, task) in nodes.iter().zip(&mut running) {
                send(
                    node,
                    &["m{i='a'}", "m{i='b'}"].map(|series| (series, second * 1_000, 500.0 + second as f64)),
                )
                .await;
                if random.random_bool(0.4) {
                    std::mem::replace(
                        task,
                        tokio::spawn(world.slow_node(random.random_range(0..2_000)).run()),
                    )
                    .abort();
                }
            }
        }
        world.at(400_000).await;
        running.iter().for_each(|task| task.abort());
        assert_eq!(
            world.values("m:10s_without_i_count_samples"),
            [20.0; 20],
            "seed {seed}"
        );
        assert_eq!(
            world.values("m:10s_without_i_total"),
            Vec::from_iter((1..=20).map(|window| f64::from(20 * window - 2))),
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_total_outlasts_a_pause_a_late_sample_and_a_new_file() {
    let rule = "- {interval: 1m, staleness_interval: 2m, by: [__name__], outputs: [total]}";
    let world = World::with(rule).await;
    let node = world.node();
    tokio::spawn(node.clone().run());
    send(
        &node,
        &[("m", 0, 1_000.0), ("m", 1, 1_001.0), ("m", 2, f64::INFINITY)],
    )
    .await;
    world
        .apply(&format!("{rule}\n- {{interval: 7m, outputs: [min]}}"))
        .await
        .unwrap();
    world.at(3_600_000).await;
    let report = send(
        &node,
        &[
            ("m", 100_000, 1_002.0),
            ("m", 3_600_000, 1_005.0),
            ("m{is='new'}", 3_600_000, 2.0),
        ],
    )
    .await
    .report;
    assert_eq!((report.stored, report.refused_samples()), (2, 1));
    world.at(4_000_000).await;
    assert_eq!(world.values("m:1m_total"), [1.0, 1.0, 7.0, 7.0]);
    assert_eq!(
        world.samples("m:7m_min"),
        [(420_000, 1_000.0), (3_780_000, 1_005.0)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_catches_up_at_the_moment_that_it_becomes_the_owner() {
    let world = World::with("- {interval: 1m, outputs: [max]}").await;
    world.is_owner.send_replace(false);
    let node = world.node();
    tokio::spawn(node.clone().run());
    send(&node, &[("m", 0, 1.0), ("m", 60_000, 2.0)]).await;
    world.at(600_300).await;
    assert_eq!(world.samples("m:1m_max"), []);
    world.is_owner.send_replace(true);
    world.at(600_400).await;
    assert_eq!(world.samples("m:1m_max"), [(60_000, 1.0), (120_000, 2.0)]);
}

#[tokio::test(start_paused = true)]
async fn aggregation_follows_a_clock_that_is_set_back() {
    let world = World::with("- {interval: 1m, outputs: [max]}").await;
    let node = world.node();
    tokio::spawn(node.clone().run());
    world.clock_error_ms.send_replace(1 << 37);
    world.at(120_000).await;
    world.clock_error_ms.send_replace(0);
    let outcome = send(&node, &[("m", 120_001, 2.0)]).await;
    assert!(outcome.report.rejections.is_empty());
    world.at(360_000).await;
    assert_eq!(world.samples("m:1m_max"), [(180_000, 2.0)]);
}

#[tokio::test(start_paused = true)]
async fn what_misses_its_window_is_not_acknowledged() {
    for write_ms in [0, 900, 1_500, 5_000] {
        let world = World::with("- {interval: 1m, outputs: [last]}").await;
        tokio::spawn(world.node().run());
        world.at(119_990).await;
        let is_acknowledged = send(&world.slow_node(write_ms), &[("m", 59_999, 1.0)])
            .await
            .failure
            .is_none();
        world.at(200_000).await;
        assert!(
            world.values("m:1m_last") == [1.0] || !is_acknowledged,
            "{write_ms}"
        );
        assert_eq!(is_acknowledged, write_ms < 1_000);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rule_beyond_its_memory_is_reported_and_spares_the_others() {
    let world = World::with("aggregation: {keep_input: true, rules: [{name: wide, interval: 1m, outputs: [min]}, {interval: 1m, without: [i], outputs: [count_series]}]}").await;
    let node = world.node();
    tokio::spawn(node.clone().run());
    let samples = Vec::from_iter((0..100).map(|i| (format!("m{{i='{i}'}}"), 0, 1.0)));
    assert_eq!(send(&node, &samples).await.report.stored, 100);
    world.at(200_000).await;
    assert_eq!(
        ["m{i='7'}", "m:1m_without_i_count_series"].map(|series| world.values(series)),
        [[1.0], [100.0]]
    );
    assert!(
        node.describe(TENANT)
            .unwrap()
            .aggregation_problem
            .contains("rule wide: a window needs more")
    );
}
