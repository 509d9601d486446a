//! Lists the metrics that a cluster exposes about itself.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1::Sample;

use crate::support::{Cluster, get, get_with, now_ms, remote_write, series, store};

/// Returns a line `name{label,label} type` for each metric. Users' queries and alerts depend on the name, the label
/// names and the type.
pub(crate) async fn metrics(cluster: &Cluster) -> BTreeSet<String> {
    use_all(cluster).await;
    let mut found = BTreeSet::new();
    for node in 0..cluster.nodes().len() {
        let openmetrics = ("accept", "application/openmetrics-text");
        read(
            &get_with(cluster.http(node), "/metrics", openmetrics).1,
            &mut found,
        );
    }
    found
}

/// Uses the cluster's features, because some metrics appear only once there was something to count.
async fn use_all(cluster: &Cluster) {
    let at_ms = now_ms();
    let sample = |timestamp: i64, value: f64| vec![Sample { value, timestamp }];
    let labels = [("__name__", "used"), ("job", "metrics")];
    store(cluster.http(0), vec![series(&labels, sample(at_ms, 1.0), vec![])]);
    // Cause two refusals: a second value for the same timestamp, and a series with too many labels.
    let names: Vec<String> = (0..100).map(|number| format!("label_{number}")).collect();
    let many = names.iter().map(|name| (name.as_str(), "x"));
    let many: Vec<(&str, &str)> = many.chain([("__name__", "used")]).collect();
    for wrong in [
        series(&labels, sample(at_ms, 2.0), vec![]),
        series(&many, sample(at_ms, 1.0), vec![]),
    ] {
        let (status, text) = remote_write(cluster.http(0), vec![wrong]);
        assert_eq!(status, 400, "{text}");
    }
    for node in 0..cluster.nodes().len() {
        let (status, text) = get(cluster.http(node), "/api/v1/query", &[("query", "used")]);
        assert_eq!(status, 200, "{text}");
        cluster.read(node, "used").await;
    }
}

fn read(text: &str, found: &mut BTreeSet<String>) {
    let mut types = BTreeMap::new();
    for line in text.lines() {
        if let Some(family) = line.strip_prefix("# TYPE ") {
            let (name, kind) = family.split_once(' ').unwrap();
            types.insert(name.to_owned(), kind.to_owned());
            continue;
        }
        if line.starts_with('#') {
            continue;
        }
        let name = line.split(['{', ' ']).next().unwrap();
        let suffixes = ["", "_total", "_info", "_bucket", "_count", "_sum"];
        let mut families = suffixes
            .iter()
            .filter_map(|suffix| types.get(name.strip_suffix(suffix)?));
        let kind = families
            .next_back()
            .unwrap_or_else(|| panic!("{name} has no type"));
        let labels = line.strip_prefix(name).and_then(|rest| rest.strip_prefix('{'));
        let mut labels: Vec<&str> = labels.map(label_names).unwrap_or_default();
        labels.sort_unstable();
        found.insert(format!("{name}{{{}}} {kind}", labels.join(",")));
    }
}

/// Returns the label names in a text such as `a="b",c="d"} 1`. No value here contains a quote.
fn label_names(labels: &str) -> Vec<&str> {
    let parts = labels.split('"').step_by(2);
    let names = parts.filter_map(|part| part.strip_suffix('='));
    names.map(|name| name.trim_start_matches(',')).collect()
}

#[test]
fn figures_are_read() {
    let text = "# HELP a A.\n# TYPE a counter\na_total{b=\"x, y\",a=\"\"} 1\n# TYPE c_total gauge\nc_total 1.0\n# EOF\n";
    let mut found = BTreeSet::new();
    read(text, &mut found);
    let found: Vec<&str> = found.iter().map(String::as_str).collect();
    assert_eq!(found, ["a_total{a,b} counter", "c_total{} gauge"]);
}
