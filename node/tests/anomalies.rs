//! Anomaly scores on a real cluster in which no node holds every shard.

use quorate_proto::v1::Sample;
use serde_json::Value;

use crate::support::nodes::Nodes;
use crate::support::{
    PROTOBUF, SNAPPY, assert_contains, data, exposed_metric, now_ms, post, remote_write_body, series,
    wait_for,
};

const MINUTE_MS: i64 = 60_000;
const LOAD: &str = "avg(last_over_time(work[30m]))by(job)";

/// Writes two days of samples for twelve hosts. The values of the job `web` triple in the last 20 minutes.
fn fill(nodes: &Nodes, end_ms: i64) {
    let host = |host: i64| {
        let job = ["web", "db"][host as usize % 2];
        let sample = |ago: i64| Sample {
            timestamp: end_ms - ago * 5 * MINUTE_MS,
            value: (if job == "web" && ago < 4 { 300.0 } else { 100.0 } + (ago * (host + 7) % 13) as f64)
                / (host + 3) as f64,
        };
        let labels = [
            ("__name__", "work"),
            ("instance", &host.to_string()),
            ("job", job),
        ];
        series(&labels, (0..576).rev().map(sample).collect(), Vec::new())
    };
    let body = remote_write_body((0..12).map(host).collect());
    let (status, text) = post(
        nodes.http(1),
        "/api/v1/write?backfill=true",
        &[PROTOBUF, SNAPPY],
        body,
    );
    assert_eq!(status, 204, "{text}");
}

fn cache_hits(nodes: &Nodes, node: u64) -> u64 {
    exposed_metric(nodes.http(node), "quorate_fit_cache_hits_total") as u64
}

/// Waits until the rule fires for the job `web` only. Returns the node that evaluates the rule.
fn await_firing(nodes: &Nodes, alive: &[u64]) -> u64 {
    let before = Vec::from_iter(alive.iter().map(|node| (*node, cache_hits(nodes, *node))));
    let (ruler, _) = *wait_for("an evaluation", || {
        before
            .iter()
            .find(|(node, hits)| cache_hits(nodes, *node) > *hits)
    });
    wait_for("the alert", || {
        let alerts = data(nodes.http(ruler), "/api/v1/alerts", &[])["alerts"].take();
        (alerts[0]["state"] == "firing" && alerts[0]["labels"]["job"] == "web" && alerts[1].is_null())
            .then_some(ruler)
    })
}

#[test]
fn all_nodes_compute_the_same_scores_also_after_a_failover() {
    let mut nodes = Nodes::new(&[]).bootstrapped(4, 3);
    let end_ms = now_ms() / 1000 * 1000;
    fill(&nodes, end_ms);
    let score = format!("anomaly_score({LOAD})");
    let time = (end_ms / 1000).to_string();
    let rules = format!(
        "groups: [{{name: odd, interval: 1s, rules: [{{alert: Odd, expr: '{score} > 1', for: 2s}}]}}]"
    );
    nodes.apply("rules apply", &rules);
    let mut alive = vec![1, 2, 3, 4];
    let ruler = await_firing(&nodes, &alive);

    let scores = |nodes: &Nodes, node: u64, push_down: &str| {
        let parameters = [
            ("query", score.as_str()),
            ("time", &time),
            ("push_down", push_down),
        ];
        data(nodes.http(node), "/api/v1/query", &parameters)["result"].take()
    };
    let expected = scores(&nodes, ruler, "true");
    assert_eq!(expected[1]["metric"]["job"], "web");
    let compare = |nodes: &Nodes, alive: &[u64]| {
        for node in alive {
            assert_eq!(
                scores(nodes, *node, ["true", "false"][*node as usize % 2]),
                expected,
                "node {node}"
            );
            let start = (end_ms / 1000 - 4 * 3600).to_string();
            let range = [
                ("query", score.as_str()),
                ("start", &start),
                ("end", &time),
                ("step", "20m"),
            ];
            let range = data(nodes.http(*node), "/api/v1/query_range", &range);
            assert_eq!(
                range["result"][1]["values"][12], expected[1]["value"],
                "node {node}"
            );
        }
    };
    compare(&nodes, &alive);

    let rule = format!("{score} > 1");
    let explained = data(
        nodes.http(1),
        "/api/v1/analysis/explain",
        &[("query", &rule), ("time", &time)],
    );
    assert_eq!(
        explained["series"][0]["score"],
        serde_json::from_str::<Value>(expected[1]["value"][1].as_str().unwrap()).unwrap()
    );
    let explain = |flags: &str| nodes.run(&format!("explain {} --at {time}{flags}", rule.replace(' ', "")));
    assert_eq!(
        serde_json::from_str::<Value>(&explain(" --json")).unwrap(),
        explained
    );
    let text = explain(" --limit 1");
    assert_contains!(text, "is unusually high", "1 more");

    nodes.kill(ruler);
    alive.retain(|node| *node != ruler);
    await_firing(&nodes, &alive);
    compare(&nodes, &alive);
}
