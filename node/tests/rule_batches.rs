//! Tests rules on a real cluster in which no node holds every shard, so that their pushed-down parts are fetched in
//! batches.

use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{data, exposed_metric, float_series, now_ms, store, wait_for, wait_until};

const NODES: u64 = 4;
const HOSTS: i64 = 12;
/// The number of rules, which is more than one batch can hold.
const RULES: usize = 66;
const QUERIES: [&str; 11] = [
    "work",
    "work{job='web', instance='2'}",
    "1 - avg by (job) (sum_over_time(work[30m]))",
    "max by (job) (work{instance=~'1|2|3'})",
    "work / capacity < 10",
    "sum(work / capacity)",
    "topk(2, work)",
    "absent(missing{job='web'})",
    "max_over_time(sum(work)[10m:1m] @ END)",
    // These two rules are fetched outside of a batch: the first looks back too far, and the second has too many series
    // in one shard.
    "count_over_time(work[3h])",
    "count(large)",
];

fn fill(nodes: &Nodes, end_ms: i64) {
    let mut all = Vec::new();
    for host in 0..HOSTS {
        let job = ["web", "db"][host as usize % 2];
        let instance = host.to_string();
        for (name, factor) in [("work", 7), ("capacity", 3)] {
            let labels = [("__name__", name), ("instance", &instance), ("job", job)];
            let sample = |ago: i64| (end_ms - ago * 60_000, (1 + host * factor + ago) as f64 / 3.0);
            all.push(float_series(&labels, (0..5).rev().map(sample)));
        }
    }
    for number in 0..=1_000 {
        let number = number.to_string();
        let labels = [
            ("__name__", "large"),
            ("instance", "0"),
            ("job", "web"),
            ("n", &number),
        ];
        all.push(float_series(&labels, [(end_ms, 1.0)]));
    }
    store(nodes.http(1), all);
}

/// Returns the labels and values of a query's result, without the name of the metric and in a fixed order.
fn result(nodes: &Nodes, query: &str) -> Vec<(String, Value)> {
    let mut found = data(nodes.http(1), "/api/v1/query", &[("query", query)]);
    let mut series = Vec::new();
    for one in found["result"].as_array_mut().unwrap() {
        one["metric"].as_object_mut().unwrap().remove("__name__");
        series.push((one["metric"].to_string(), one["value"][1].take()));
    }
    series.sort_by(|a, b| a.0.cmp(&b.0));
    series
}

#[test]
fn batched_rules_record_what_the_same_queries_return() {
    // With one replica of each shard, every node has remote shards, wherever the ruler runs.
    let nodes = Nodes::new(&[]).bootstrapped(NODES, 1);
    let end_ms = now_ms();
    fill(&nodes, end_ms);
    let queries = QUERIES.map(|query| query.replace("END", &(end_ms / 1000).to_string()));
    let rule =
        |index: usize| json!({"record": format!("rule:{index}"), "expr": queries[index % queries.len()]});
    let mut rules = Vec::from_iter((0..RULES).map(rule));
    rules.push(json!({"record": "tick", "expr": "work * 0 + time()"}));
    rules.push(json!({"record": "tick:age", "expr": "time() - min(tick) + 0 * max(tick)"}));
    let groups = json!({"groups": [{"name": "many", "interval": "5s", "rules": rules}]});
    nodes.apply("rules apply", &groups.to_string());

    let batched = |node| exposed_metric(nodes.http(node), "quorate_read_batched_parts_total");
    wait_until("a batch", || {
        (1..=NODES).map(batched).sum::<f64>() >= RULES as f64
    });
    wait_until("a second evaluation", || {
        !result(&nodes, "count_over_time(tick:age[5m]) > 1").is_empty()
    });
    // A rule reads what an earlier rule of its group has written in the same evaluation.
    let oldest = result(&nodes, "max_over_time(tick:age[5m])");
    assert_eq!(oldest[0].1, "0");
    let expected = queries.each_ref().map(|query| result(&nodes, query));
    for index in 0..RULES {
        let recorded = wait_for("a recorded result", || {
            Some(result(&nodes, &format!("rule:{index}"))).filter(|series| !series.is_empty())
        });
        let query = index % queries.len();
        assert_eq!(recorded, expected[query], "rule {index}: {}", queries[query]);
    }
}
