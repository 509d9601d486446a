//! Existing client programs for Prometheus, pointed at a node.

use std::path::Path;
use std::process::Command;

use crate::support::commands::{output, refusal};
use crate::support::{
    Cluster, Prometheus, alike, assert_contains, data, float_series, is_missing, now_ms, packages, series,
    store,
};
use quorate_proto::v1::Histogram;
use serde_json::json;

/// The time between two samples.
const STEP_MS: i64 = 15_000;
const SAMPLES: i64 = 120;

/// Starts a cluster and writes counters, a gauge that goes stale, and native histograms. Also returns the time of the
/// last samples.
fn filled(dir: &Path) -> (Cluster, i64) {
    let cluster = Cluster::start(dir, 1);
    let last_ms = (now_ms() / STEP_MS - 1) * STEP_MS;
    let time = |step: i64| last_ms - (SAMPLES - 1 - step) * STEP_MS;
    let counter = |code, job, rate: i64| {
        let samples = (0..SAMPLES).map(|step| (time(step), (step % 70 * rate) as f64));
        float_series(
            &[("__name__", "requests_total"), ("code", code), ("job", job)],
            samples,
        )
    };
    let mut gauge = Vec::from_iter((0..80).map(|step| (time(step), (step as f64).sin())));
    gauge.push((time(80), f64::from_bits(0x7ff0_0000_0000_0002)));
    let histogram = |step: i64| Histogram {
        schema: 2,
        reset_hint: 0,
        ..crate::histograms::integer(time(step), step)
    };
    let all = vec![
        counter("200", "a", 7),
        counter("500", "a", 2),
        counter("200", "b", 3),
        float_series(
            &[("__name__", "temperature"), ("job", "b"), ("room", "ü \"1\"")],
            gauge,
        ),
        series(
            &[("__name__", "latency"), ("job", "a")],
            vec![],
            (0..SAMPLES).map(histogram).collect(),
        ),
    ];
    store(cluster.http(0), all);
    (cluster, last_ms)
}

fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Returns what promtool prints for a query to a node.
fn promtool(cluster: &Cluster, question: &str, flags: &[&str], last: &[&str]) -> String {
    let mut command = Command::new("promtool");
    command.args(["query", question]).args(flags);
    output(command.arg(format!("http://{}", cluster.http(0))).args(last))
}

#[test]
fn the_clients_of_prometheus_read_from_a_node() {
    // Install the packages before writing samples. The installation can take so long that the samples would no longer
    // be current.
    let packages = packages::python("clients/requirements.txt");
    let dir = tempfile::tempdir().unwrap();
    let (cluster, last_ms) = filled(&dir.path().join("quorate"));
    if let Some(packages) = packages {
        the_python_client_gets_what_it_asks_for(&cluster, last_ms, &packages);
    }
    if !is_missing("promtool", &["promtool"]) {
        promtool_asks_all_that_it_can(&cluster, last_ms);
    }
    if !is_missing("remote_read", &["prometheus"]) {
        a_prometheus_that_reads_from_a_node_answers_as_the_node(&cluster, last_ms, dir.path());
    }
}

fn promtool_asks_all_that_it_can(cluster: &Cluster, last_ms: i64) {
    let start = (last_ms - 30_000) / 1_000;
    let end = last_ms / 1_000;
    let time = format!("--time={end}");

    let sums = promtool(
        cluster,
        "instant",
        &[&time],
        &["sort(sum by (job) (requests_total))"],
    );
    assert_eq!(
        sums,
        format!("{{job=\"b\"}} => 147 @[{end}]\n{{job=\"a\"}} => 441 @[{end}]\n"),
    );
    assert_eq!(
        promtool(cluster, "instant", &[&time], &["1e-7 * 1"]),
        format!("scalar: 0.0000001 @[{end}]\n")
    );
    let window = [
        format!("--start={start}"),
        format!("--end={end}"),
        "--step=15s".to_owned(),
    ];
    let window = window.each_ref().map(String::as_str);
    let steps = promtool(cluster, "range", &window, &["requests_total{code=\"500\"}"]);
    let rows: Vec<&str> = steps.lines().collect();
    assert_eq!(rows[0], "requests_total{code=\"500\", job=\"a\"} =>");
    assert_eq!(rows.len(), 4);
    assert!(rows[3].starts_with("98 @["), "{steps}");

    let all = promtool(
        cluster,
        "series",
        &["--match=requests_total", "--match=latency"],
        &[],
    );
    assert_eq!(
        all.lines().collect::<Vec<_>>(),
        [
            "{__name__=\"latency\", job=\"a\"}",
            "{__name__=\"requests_total\", code=\"200\", job=\"a\"}",
            "{__name__=\"requests_total\", code=\"200\", job=\"b\"}",
            "{__name__=\"requests_total\", code=\"500\", job=\"a\"}",
        ]
    );
    assert_eq!(promtool(cluster, "labels", &[], &["job"]), "a\nb\n");
    assert_eq!(promtool(cluster, "labels", &[], &["room"]), "ü \"1\"\n");

    let url = format!("http://{}", cluster.http(0));
    let said = refusal(Command::new("promtool").args(["query", "instant", &url, "sum("]));
    assert_contains!(said, "bad_data: invalid parameter \"query\": 1:5: parse error");
}

/// Sends a request to both servers, and compares the series after sorting them.
fn compare(ours: &str, theirs: &str, path: &str, parameters: &[(&str, &str)]) {
    let ask = |address: &str| {
        let mut data = data(address, path, parameters);
        if let Some(all) = data["result"].as_array_mut() {
            all.sort_by_key(|one| one["metric"].to_string());
        }
        data
    };
    let ours = ask(ours);
    let theirs = ask(theirs);
    assert!(
        alike(&ours, &theirs),
        "{parameters:?}\nours   {ours}\ntheirs {theirs}"
    );
}

fn a_prometheus_that_reads_from_a_node_answers_as_the_node(cluster: &Cluster, last_ms: i64, dir: &Path) {
    let config = format!(
        "remote_read:\n  - url: http://{}/api/v1/read\n    read_recent: true\n",
        cluster.http(0)
    );
    let prometheus = Prometheus::start(&dir.join("prometheus"), &config, &[]);
    // Only floats are compared, because Prometheus 2.42 doesn't read histograms from a remote store yet. The queries
    // end between samples, because a window includes its left end in 2.42 but not in 3.x.
    let end_ms = last_ms + 1_000;
    let start = seconds(end_ms - 20 * 60_000);
    let end = seconds(end_ms);
    for query in [
        "requests_total",
        "temperature",
        "sum by (job) (rate(requests_total[5m]))",
        "requests_total{job=~\"a|b\",code!=\"500\",room=\"\"}",
        "{__name__!~\"requests.*\",job=\"b\"}",
        "increase(requests_total[2m] offset 3m)",
        "max_over_time(temperature[10m:30s])",
        "absent(temperature) or absent(nothing)",
        "count_over_time(temperature[30m])",
        "topk(1, requests_total) / on(job) group_left count by (job) (requests_total)",
    ] {
        let at = [("query", query), ("time", end.as_str())];
        compare(cluster.http(0), &prometheus.address, "/api/v1/query", &at);
        let over = [
            ("query", query),
            ("start", &start),
            ("end", &end),
            ("step", "30s"),
        ];
        compare(cluster.http(0), &prometheus.address, "/api/v1/query_range", &over);
    }
    let raw = [("query", "temperature[1h]"), ("time", end.as_str())];
    compare(cluster.http(0), &prometheus.address, "/api/v1/query", &raw);
    let matches = [("match[]", "{job=\"a\"}"), ("start", &start), ("end", &end)];
    let ask = |address: &str| data(address, "/api/v1/series", &matches);
    let as_text = |value: serde_json::Value| {
        let mut all: Vec<String> = value
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one.to_string())
            .collect();
        all.sort();
        all
    };
    assert_eq!(as_text(ask(cluster.http(0))), as_text(ask(&prometheus.address)));
}

fn the_python_client_gets_what_it_asks_for(cluster: &Cluster, last_ms: i64, packages: &Path) {
    let last = last_ms / 1_000;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/prometheus_api.py");
    let arguments = [script, &format!("http://{}", cluster.http(0)), &last.to_string()];
    let printed = output(
        Command::new("python3")
            .args(arguments)
            .env("PYTHONPATH", packages),
    );
    let answers: serde_json::Value = serde_json::from_str(&printed).unwrap();

    let counter = |code: &str, job: &str| json!({"__name__": "requests_total", "code": code, "job": job});
    let of_b = |steps: [i64; 2]| {
        let sample = |step: i64| json!([last - 15 * (SAMPLES - 1 - step), (step % 70 * 3).to_string()]);
        json!({"metric": counter("200", "b"), "values": steps.map(sample)})
    };
    let error = answers["error"].as_str().unwrap();
    assert!(
        error.starts_with("HTTP Status Code 400 ") && error.contains("1:5: parse error"),
        "{error}"
    );
    let expected = json!({
        "connected": true,
        "metrics": ["latency", "requests_total", "temperature"],
        "label_names": ["__name__", "code", "job", "room"],
        "label_values": ["a", "b"],
        "series": [counter("200", "b")],
        "current": [{"metric": counter("500", "a"), "value": [last, "98"]}],
        "samples": [of_b([116, 117]), of_b([118, 119])],
        "query": [{"metric": {}, "value": [last, "588"]}],
        "range": [{"metric": {}, "values": [[last - 60, "3"], [last - 30, "3"], [last, "3"]]}],
        "metadata": [],
        "targets": {"activeTargets": [], "droppedTargets": [], "droppedTargetCounts": {}},
        "error": error,
    });
    assert_eq!(answers, expected);
}
