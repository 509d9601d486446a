//! The metrics that the agent sends. It sends no metadata, so `agent_metrics.txt` describes them, and a test compares
//! that list with a running agent.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;

use quorate_test_support::process::KillOnDrop;

use super::exposition::Metric;
use crate::support::{Cluster, data, quorate, wait_for};

/// Returns the listed metrics. A name that ends in `*` stands for all metrics with that prefix.
pub(super) fn listed() -> BTreeMap<String, Metric> {
    let lines = include_str!("agent_metrics.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let metric = |line: &str| {
        let [name, labels, help] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("expected name | labels | help, found {line}")
        };
        let is_counter = name.ends_with("_total")
            || [
                "node_vmstat_*",
                "node_netstat_*",
                "node_pressure_*",
                "node_softnet_*",
            ]
            .contains(&name);
        let metric = Metric {
            kind: if is_counter { "counter" } else { "gauge" }.to_owned(),
            labels: labels.split_whitespace().map(str::to_owned).collect(),
            help: format!("{help}."),
        };
        (name.to_owned(), metric)
    };
    lines.map(metric).collect()
}

#[test]
fn every_metric_of_the_agent_is_listed_with_its_labels() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&dir.path().join("cluster"), 1);
    let mut agent = quorate();
    agent.args(["agent", "--buffer-dir", "buffer", "--instance", "here", "--url"]);
    agent.arg(format!("http://{}", cluster.http(0)));
    let _agent = KillOnDrop(agent.current_dir(&dir).stderr(Stdio::null()).spawn().unwrap());
    let series = wait_for("the agent's metrics", || {
        let found = data(
            cluster.http(0),
            "/api/v1/series",
            &[("match[]", "{instance='here'}")],
        );
        let found: Vec<BTreeMap<String, String>> = serde_json::from_value(found).unwrap();
        let has = |name: &str| found.iter().any(|labels| labels["__name__"] == name);
        (has("node_load1") && has("quorate_agent_buffer_bytes")).then_some(found)
    });
    let listed = listed();
    for mut labels in series {
        let name = labels.remove("__name__").unwrap();
        let covers = |pattern: &str| {
            pattern
                .strip_suffix('*')
                .map_or(pattern == name, |start| name.starts_with(start))
        };
        let metric = listed.iter().find(|(pattern, _)| covers(pattern));
        let (_, metric) = metric.unwrap_or_else(|| panic!("add {name} to agent_metrics.txt"));
        let labels: BTreeSet<String> = labels
            .into_keys()
            .filter(|label| label != "job" && label != "instance")
            .collect();
        assert!(
            labels.is_subset(&metric.labels),
            "{name} has the labels {labels:?}"
        );
    }
}
