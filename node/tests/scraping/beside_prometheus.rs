//! Gives a node and a Prometheus the same configuration file, and checks that they show the same targets and the same
//! series.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_test_support::wait;

use super::*;
use crate::support::{Prometheus, TIMEOUT, is_missing, wait_until};

const TEXT: &str = r#"# HELP requests_total Requests, \\ and\nmore.
# TYPE requests_total counter
requests_total{code="200",wanted="200",path="C:\\a \"b\"\n}"} 1e3
requests_total{code="500",wanted="200",} 3
clash{job="theirs",exported_job="older",zone="z"} -Inf
pushed{instance=""} NaN
# TYPE took histogram
took_bucket{le="1"} 1
took_bucket{le="+Inf"} 2
took_sum 0.25
took_count 2
"#;
const OPENMETRICS: &str = "# TYPE sent_bytes counter\n# UNIT sent_bytes bytes\n# HELP sent_bytes Sent.\n\
                           sent_bytes_total 7 # {trace_id=\"abc\"} 2\nsent_bytes_created 1.5\n# EOF\n";

/// Returns the series and targets of a server, one per line. The node and Prometheus must agree on these lines.
fn shown(address: &str) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    let series = r#"{__name__=~".+", __name__!~"ALERTS.*|scrape_(duration_seconds|series_added)"}"#;
    for mut sample in query(address, series) {
        let labels = &mut sample["metric"];
        // Skip this series, because the number of Prometheus's own metrics grows between scrapes.
        if labels["job"] == "real" && labels["__name__"] == "scrape_samples_scraped" {
            continue;
        }
        // Normalize `le`, because Prometheus 2 keeps bucket bounds as the target wrote them.
        if let Some(bound) = labels.get_mut("le") {
            *bound = bound.as_str().unwrap().trim_end_matches(".0").into();
        }
        lines.insert(format!("{} {}", sample["metric"], sample["value"][1]));
    }
    for target in data(address, "/api/v1/targets", &[])["activeTargets"]
        .as_array()
        .unwrap()
    {
        let keys = [
            "scrapePool",
            "scrapeUrl",
            "labels",
            "discoveredLabels",
            "health",
            "scrapeInterval",
            "scrapeTimeout",
        ];
        lines.insert(keys.map(|key| target[key].to_string()).join(" "));
    }
    for metric in ["requests_total", "sent_bytes"] {
        lines.insert(data(address, "/api/v1/metadata", &[("metric", metric)]).to_string());
    }
    lines
}

#[test]
fn the_same_file_gives_the_same_targets_and_series() {
    if is_missing("scraping beside Prometheus", &["prometheus"]) {
        return;
    }
    static HAS_PASSED: AtomicBool = AtomicBool::new(false);
    let server = serve(|path, head| match path {
        "/metrics" if HAS_PASSED.load(Ordering::Relaxed) => (200, "text/plain", TEXT.into()),
        "/metrics" => (200, "text/plain", format!("{TEXT}passing 1\n")),
        "/open" => (
            200,
            "application/openmetrics-text; version=1.0.0",
            OPENMETRICS.into(),
        ),
        "/list" => {
            let head = head.to_lowercase();
            let host = head.lines().find_map(|line| line.strip_prefix("host: "));
            (
                200,
                "application/json",
                json!([{"targets": [host], "labels": {"from": "list"}}]).to_string(),
            )
        }
        _ => (404, "text/plain", String::new()),
    });
    let node = Node::start(&[]);
    let config = include_str!("beside_prometheus.yml").replace("SERVER", &server);
    node.write(
        "targets-1.yml",
        &format!("- targets: ['{server}']\n  labels: {{rack: 1.10, spare: no}}\n"),
    );
    let prometheus = Prometheus::start(node.dir.path(), &config, &[]);
    node.write(
        "real.json",
        &json!([{"targets": [prometheus.address]}]).to_string(),
    );
    node.apply(&config);
    let agree = |condition: &str| {
        let lines = wait::until_every(Duration::from_millis(500), condition, TIMEOUT, || {
            let holds = !query(node.http(), condition).is_empty();
            let ours = shown(node.http());
            let theirs = shown(&prometheus.address);
            anyhow::ensure!(
                holds && ours == theirs,
                "{holds}\nonly here: {:#?}\nonly there: {:#?}",
                &ours - &theirs,
                &theirs - &ours
            );
            Ok(ours.len())
        });
        crate::support::say(format_args!(
            "scraping: {} lines as in Prometheus",
            lines.unwrap()
        ));
    };
    agree("sum(up) == 8 and count(passing) == 5");
    let exemplars = data(
        node.http(),
        "/api/v1/query_exemplars",
        &[("query", "sent_bytes_total")],
    );
    assert_eq!(exemplars[0]["exemplars"][0]["labels"]["trace_id"], "abc");

    // Remove a series and a target, and change a job's scrape protocol.
    HAS_PASSED.store(true, Ordering::Relaxed);
    node.write("targets-1.yml", "");
    node.apply(&format!("{config}    scrape_protocols: [PrometheusProto]\n"));
    agree("sum(up) == 7 and absent(passing)");
}

/// The target is the node's own federation endpoint, because no other target here exposes native histograms.
#[test]
fn native_histograms_are_scraped() {
    use quorate_proto::v1::{BucketSpan, Histogram, histogram::Count};
    let node = Node::start(&[]);
    let histogram = Histogram {
        count: Some(Count::CountInt(6)),
        sum: Some(2.5),
        schema: 1,
        positive_spans: vec![BucketSpan {
            offset: -1,
            length: 2,
        }],
        positive_deltas: vec![3, -1],
        negative_spans: vec![BucketSpan { offset: 2, length: 1 }],
        negative_deltas: vec![1],
        timestamp: crate::support::now_ms(),
        ..Histogram::default()
    };
    crate::support::remote_write(
        node.http(),
        vec![crate::support::series(
            &[("__name__", "h")],
            Vec::new(),
            vec![histogram],
        )],
    );
    let job = json!({
        "job_name": "copy", "scrape_interval": "1s", "scrape_native_histograms": true, "honor_timestamps": false,
        "metrics_path": "/federate", "params": {"match[]": ["h{job=''}"]}, "static_configs": [{"targets": [node.http()]}],
    });
    node.apply(&json!({"scrape_configs": [job]}).to_string());
    let both = wait_for("the copy", || {
        Some(query(node.http(), "h")).filter(|all| all.len() == 2)
    });
    assert_eq!(both[0]["histogram"], both[1]["histogram"]);
    node.run("scrape delete").unwrap();
    wait_until("its end", || query(node.http(), "h").len() == 1);
}
