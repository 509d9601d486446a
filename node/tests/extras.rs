//! Exemplars and metadata in a cluster of processes. They are sent to one node by remote write, and read over HTTP from
//! every node, including nodes that lack a replica of some shard. They are read again after a flush and a restart.
//!
//! They are also sent through a real Prometheus.

use std::collections::BTreeSet;

use crate::support::{
    Cluster, Prometheus, agent, assert_contains, exposed_metric, is_missing, now_ms, verify, wait_until,
};
use quorate_mocks::{MockServer, Response};
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{
    Exemplar, ExemplarsRequest, Label, MetadataRequest, MetricMetadata, Sample, SeriesExemplars, TimeSeries,
    WriteRequest,
};
use quorate_test_support::DevNode;
use serde_json::{Value, json};

/// A `prometheus.WriteRequest`. Its contents have the same field numbers as our own messages.
#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(message, repeated, tag = "1")]
    series: Vec<TimeSeries>,
    #[prost(message, repeated, tag = "3")]
    families: Vec<MetricMetadata>,
}

const JOBS: usize = 12;

fn labels(pairs: &[(&str, &str)]) -> Vec<Label> {
    let label = |(name, value): &(&str, &str)| Label {
        name: (*name).into(),
        value: (*value).into(),
    };
    pairs.iter().map(label).collect()
}

fn job(number: usize) -> String {
    format!("job-{number:02}")
}

fn series(number: usize, samples: Vec<Sample>, exemplars: Vec<Exemplar>) -> TimeSeries {
    TimeSeries {
        labels: labels(&[
            ("__name__", "requests_total"),
            ("instance", "a"),
            ("job", &job(number)),
        ]),
        samples,
        exemplars,
        ..TimeSeries::default()
    }
}

fn exemplar(trace: &str, value: f64, timestamp: i64) -> Exemplar {
    Exemplar {
        labels: labels(&[("trace_id", trace)]),
        value,
        timestamp,
    }
}

/// Returns a request with a sample of each job, two exemplars with or after each sample, and the metadata of 30
/// metrics.
fn request(start_ms: i64) -> Request {
    let mut all = Vec::new();
    for number in 0..JOBS {
        let sample = Sample {
            timestamp: start_ms,
            value: 1.0,
        };
        let first = exemplar("first", 0.5, start_ms);
        let second = exemplar("second", 2.0, start_ms + 1_500);
        // Send both forms. Prometheus sends a separate series for each exemplar, and other senders put exemplars in the
        // same series as the sample.
        if number % 2 == 0 {
            all.push(series(number, vec![sample], vec![first, second]));
        } else {
            all.push(series(number, vec![sample], vec![]));
            all.push(series(number, vec![], vec![first]));
            all.push(series(number, vec![], vec![second]));
        }
    }
    let family = |number: i32| MetricMetadata {
        r#type: number % 8,
        metric_family_name: format!("metric_{number:02}"),
        help: format!("Help of \"{number}\"."),
        unit: "seconds".into(),
    };
    Request {
        series: all,
        families: (0..30).map(family).collect(),
    }
}

fn expected_exemplars(start_ms: i64) -> Value {
    let time = |ms: i64| ms as f64 / 1e3;
    let of_job = |number: usize| {
        json!({
            "seriesLabels": {"__name__": "requests_total", "instance": "a", "job": job(number)},
            "exemplars": [
                {"labels": {"trace_id": "first"}, "value": "0.5", "timestamp": time(start_ms)},
                {"labels": {"trace_id": "second"}, "value": "2", "timestamp": time(start_ms + 1_500)},
            ],
        })
    };
    (0..JOBS).map(of_job).collect()
}

fn expected_metadata() -> Value {
    let types = [
        "unknown",
        "counter",
        "gauge",
        "histogram",
        "gaugehistogram",
        "summary",
        "info",
        "stateset",
    ];
    let family = |number: usize| {
        let metadata = json!([{
            "type": types[number % 8], "unit": "seconds", "help": format!("Help of \"{number}\"."),
        }]);
        (format!("metric_{number:02}"), metadata)
    };
    Value::Object((0..30).map(family).collect())
}

/// Returns the `data` of a response, and the nodes whose replicas were read for it.
fn get(address: &str, path: &str, parameters: &[(&str, &str)], tenant: &str) -> (Value, BTreeSet<u64>) {
    let mut request = agent().get(format!("http://{address}/api/v1/{path}"));
    for (name, value) in parameters {
        request = request.query(*name, *value);
    }
    let mut response = request.header("x-scope-orgid", tenant).call().unwrap();
    let nodes = response.headers().get("quorate-read-report").map(|report| {
        let report: Value = serde_json::from_str(report.to_str().unwrap()).unwrap();
        let shards = report["shards"].as_array().unwrap().iter();
        shards.map(|shard| shard["node"].as_u64().unwrap()).collect()
    });
    let mut answer: Value = serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap();
    assert_eq!(answer["status"], "success", "{answer}");
    (answer["data"].take(), nodes.unwrap_or_default())
}

fn check_every_node(cluster: &Cluster, start_ms: i64, when: &str) {
    let mut elsewhere = 0;
    for (at, DevNode { http, .. }) in cluster.nodes().iter().enumerate() {
        let own = at as u64 + 1;
        let query = [("query", "rate(requests_total[5m])")];
        let (found, nodes) = get(http, "query_exemplars", &query, "default");
        assert_eq!(found, expected_exemplars(start_ms), "node {own}, {when}");
        elsewhere += nodes.iter().filter(|node| **node != own).count();
        let (found, nodes) = get(http, "metadata", &[], "default");
        assert_eq!(found, expected_metadata(), "node {own}, {when}");
        elsewhere += nodes.iter().filter(|node| **node != own).count();
        let one = [("metric", "metric_07")];
        let (found, _) = get(http, "metadata", &one, "default");
        assert_eq!(
            found["metric_07"],
            expected_metadata()["metric_07"],
            "node {own}, {when}"
        );
        assert_eq!(found.as_object().unwrap().len(), 1);
        let (found, _) = get(http, "metadata", &[], "another");
        assert_eq!(found, json!({}), "another tenant has none");
        let (found, _) = get(http, "query_exemplars", &query, "another");
        assert_eq!(found, json!([]), "another tenant has none");
        let end = ((start_ms + 1_000) as f64 / 1e3).to_string();
        let narrow = [("query", "{job=~\"job-0[01]\"}"), ("end", end.as_str())];
        let (found, _) = get(http, "query_exemplars", &narrow, "default");
        let series = found.as_array().unwrap();
        assert_eq!(series.len(), 2);
        assert!(
            series
                .iter()
                .all(|s| s["exemplars"].as_array().unwrap().len() == 1)
        );
    }
    assert!(elsewhere > 0, "no node had to ask another one, {when}");
}

/// Returns the sum of a counter over all nodes.
fn sum_of(cluster: &Cluster, name: &str) -> u64 {
    let of_node = |node: &DevNode| exposed_metric(&node.http, name) as u64;
    cluster.nodes().iter().map(of_node).sum()
}

#[test]
fn exemplars_and_metadata_are_read_from_every_node() {
    let dir = tempfile::tempdir().unwrap();
    let start_ms = now_ms() - 60_000;
    // With four nodes and three replicas of each shard, every node lacks some shards.
    let cluster = Cluster::start(dir.path(), 4);
    let (status, text) = cluster.write(0, &request(start_ms));
    assert_eq!(status, 204, "{text}");
    check_every_node(&cluster, start_ms, "as written");
    // Data that is repeated, late or can't be stored causes no error, and changes nothing.
    let (status, text) = cluster.write(1, &request(start_ms));
    assert_eq!(status, 204, "{text}");
    let late = series(0, vec![], vec![exemplar("late", 7.0, start_ms - 1)]);
    let too_long = series(1, vec![], vec![exemplar(&"x".repeat(129), 7.0, start_ms + 9_000)]);
    let nameless = MetricMetadata {
        help: "Of nothing.".into(),
        ..MetricMetadata::default()
    };
    let odd = Request {
        series: vec![late, too_long],
        families: vec![nameless],
    };
    let (status, text) = cluster.write(2, &odd);
    assert_eq!(status, 204, "{text}");
    check_every_node(&cluster, start_ms, "after a resend");
    // The sum includes every replica. Followers apply a little later than leaders, so wait for them.
    let stored = 3 * 2 * JOBS as u64;
    wait_until("all replicas to have applied everything", || {
        sum_of(&cluster, "quorate_exemplars") == stored && sum_of(&cluster, "quorate_metadata_families") == 90
    });
    assert_eq!(sum_of(&cluster, "quorate_exemplars_stored_total"), stored);
    let dropped = |reason: &str| {
        let line = format!("quorate_exemplars_dropped_total{{reason=\"{reason}\"}}");
        sum_of(&cluster, &line)
    };
    // In the repeated request, a series' last exemplar is counted as a duplicate, but the exemplar before it is counted
    // as out of order.
    wait_until("all replicas to have counted", || {
        dropped("duplicate") + dropped("out_of_order") >= stored + 3
    });
    assert_eq!(dropped("invalid"), 1);
    assert_eq!(
        sum_of(&cluster, "quorate_metadata_dropped_total{reason=\"invalid\"}"),
        1
    );
    cluster.stop();

    let said = verify(dir.path(), 1);
    assert_contains!(said, "samples");
    let cluster = Cluster::start(dir.path(), 4);
    check_every_node(&cluster, start_ms, "after a restart");
    cluster.stop();
}

#[tokio::test]
async fn grpc_takes_and_gives_what_http_does() {
    let start_ms = now_ms() - 60_000;
    let cluster = Cluster::temporary(4, &[]);
    let url = |node: usize| format!("http://{}", cluster.grpc(node));
    let sent = request(start_ms);
    let message = WriteRequest {
        sequence: 1,
        timeseries: sent.series,
        metadata: sent.families.clone(),
    };
    let mut writer = WriteClient::connect(url(0)).await.unwrap();
    let stored = writer.write(message).await.unwrap().into_inner();
    assert_eq!((stored.samples_stored, stored.error), (JOBS as u64, None));
    check_every_node(&cluster, start_ms, "as written over gRPC");

    let expected: Vec<SeriesExemplars> = (0..JOBS)
        .map(|number| SeriesExemplars {
            labels: series(number, vec![], vec![]).labels,
            exemplars: vec![
                exemplar("first", 0.5, start_ms),
                exemplar("second", 2.0, start_ms + 1_500),
            ],
        })
        .collect();
    for node in 0..4 {
        let mut client = QueryClient::connect(url(node)).await.unwrap();
        let mut exemplars = ExemplarsRequest {
            query: "rate(requests_total[5m])".into(),
            ..ExemplarsRequest::default()
        };
        let found = client.exemplars(exemplars.clone()).await.unwrap().into_inner();
        assert_eq!(found.series, expected, "node {node}");
        assert!(!found.report.unwrap().shards.is_empty());
        exemplars.end_ms = start_ms;
        let found = client.exemplars(exemplars.clone()).await.unwrap().into_inner();
        assert!(found.series.iter().all(|series| series.exemplars.len() == 1));
        exemplars.query = "rate(".into();
        let refused = client.exemplars(exemplars).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::InvalidArgument);
        assert_eq!(refused.message(), "1:6: parse error: unclosed left parenthesis");

        let mut metadata = MetadataRequest::default();
        let found = client.metadata(metadata.clone()).await.unwrap().into_inner();
        assert_eq!(found.metadata, sent.families, "node {node}");
        metadata.limit = 7;
        let found = client.metadata(metadata.clone()).await.unwrap().into_inner();
        assert_eq!((found.metadata.len(), found.warnings.len()), (7, 1));
        metadata.metric = "metric_07".into();
        let found = client.metadata(metadata).await.unwrap().into_inner();
        assert_eq!(found.metadata, sent.families[7..8]);
    }
}

/// Returns the exposition that Prometheus scrapes.
fn page(start_ms: i64) -> String {
    let time = |ms: i64| format!("{:.3}", (start_ms + ms) as f64 / 1e3);
    let a = time(0);
    let b = time(7);
    let c = time(20);
    [
        "# HELP requests Requests that were served.",
        "# TYPE requests counter",
        &format!("requests_total{{path=\"/\"}} 17 # {{trace_id=\"abc\"}} 1 {a}"),
        "# HELP latency_seconds How long it took, \\\"all\\\" of it.",
        "# TYPE latency_seconds histogram",
        "# UNIT latency_seconds seconds",
        &format!("latency_seconds_bucket{{le=\"0.1\"}} 8 # {{trace_id=\"KOO5S4vxi0o\"}} 0.067 {b}"),
        &format!(
            "latency_seconds_bucket{{le=\"+Inf\"}} 17 # {{trace_id=\"oHg5SJYRHA0\",span=\"7\"}} 9.8 {c}"
        ),
        "latency_seconds_count 17",
        "latency_seconds_sum 32.5",
        "# HELP temperature Celsius.",
        "# TYPE temperature gauge",
        "temperature -4.5",
        "# EOF\n",
    ]
    .join("\n")
}

/// Starts a server that responds to every request with `page`, and returns its address.
fn serve(page: String) -> String {
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    MockServer::start(move |_| Response::new(200, page.clone()).header("content-type", content_type))
        .address()
}

#[test]
fn what_a_real_prometheus_sends_is_answered_as_it_answers_itself() {
    if is_missing("exemplars and metadata of a Prometheus", &["prometheus"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&dir.path().join("cluster"), 3);
    let target = serve(page(now_ms() - 30_000));
    let config = format!(
        "global: {{scrape_interval: 1s}}\n\
         remote_write:\n\
         - url: http://{}/api/v1/write\n  send_exemplars: true\n  metadata_config: {{send_interval: 1s}}\n\
         scrape_configs:\n\
         - job_name: page\n  static_configs: [{{targets: ['{target}']}}]\n",
        cluster.http(1)
    );
    let flags = ["--enable-feature=exemplar-storage"];
    let prometheus = Prometheus::start(&dir.path().join("prometheus"), &config, &flags);
    let own = &prometheus.address;
    let query = [("query", "requests_total or latency_seconds_bucket")];
    wait_until("Prometheus to have scraped", || {
        get(own, "query_exemplars", &query, "")
            .0
            .as_array()
            .unwrap()
            .len()
            == 3
    });
    let (exemplars, _) = get(own, "query_exemplars", &query, "");
    let (metadata, _) = get(own, "metadata", &[], "");
    assert_eq!(metadata["latency_seconds"][0]["unit"], "seconds", "{metadata}");
    for DevNode { http, .. } in cluster.nodes() {
        wait_until("everything to have been sent", || {
            get(http, "query_exemplars", &query, "default")
                .0
                .as_array()
                .unwrap()
                .len()
                == 3
                && get(http, "metadata", &[], "default").0.as_object().unwrap().len()
                    == metadata.as_object().unwrap().len()
        });
        assert_eq!(get(http, "query_exemplars", &query, "default").0, exemplars);
        assert_eq!(get(http, "metadata", &[], "default").0, metadata);
    }
    cluster.stop();
}
