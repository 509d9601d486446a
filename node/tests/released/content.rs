//! The data in a release's directories: a small amount of every kind.

use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use prost::Message;
use quorate_proto::TENANT_HEADER;
use quorate_proto::v1::cluster_client::ClusterClient;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{
    Exemplar, LimitChange, MetricMetadata, Sample, SetLimitsRequest, TimeSeries, WriteRequest,
};
use serde_json::Value;
use tonic::Request;

use super::NODES;
use super::answers::{Answers, Asked};
use super::samples::{DAY_MS, MINUTE_MS, count, families, histograms, numbers};
use crate::remote_write_2 as v2;
use crate::support::{Cluster, SNAPPY, agent, get, now_ms, post, series, wait_for, wait_until};

const HOUR_MS: i64 = 60 * MINUTE_MS;
/// The settings of the cluster. The retention is so long that nothing expires while this test exists.
const LASTING: [(&str, &str); 3] = [
    ("QUORATE_ENABLE_ADMIN_API", "true"),
    ("QUORATE_LIMITS_RETENTION", "36500d"),
    ("QUORATE_WRITE_START_TIMESTAMPS", "true"),
];
/// A `prometheus.WriteRequest`. Its contents have the same field numbers as our own messages.
#[derive(Clone, PartialEq, Message)]
struct RemoteWrite {
    #[prost(message, repeated, tag = "1")]
    series: Vec<TimeSeries>,
    #[prost(message, repeated, tag = "3")]
    families: Vec<MetricMetadata>,
}

/// Runs a released binary to fill a new cluster in `dir`, and returns the cluster's answers. The nodes are killed, so
/// the last writes are only in the Raft log.
pub(crate) async fn record(program: &dyn Fn() -> Command, dir: &Path) -> Answers {
    let first_ms = (now_ms() / DAY_MS - 3) * DAY_MS;
    let busy = [&LASTING[..], &[("QUORATE_FLUSH_INTERVAL", "1s")]].concat();
    let cluster = Cluster::start_by(program(), dir, NODES, &busy);
    set_limits(&cluster, Some("blue"), &[("max_series", 40), ("max_labels", 20)]).await;
    set_limits(&cluster, Some("green"), &[("max_samples_per_second", 100_000)]).await;
    let mut stored = 0;
    for part in 0..4 {
        let hours = part * 12..(part + 1) * 12;
        stored += write_all(&cluster, hours.map(|hour| first_ms + hour * HOUR_MS)).await;
        flushed(&cluster, stored);
    }
    wait_for("the merge of two days", || {
        let merged = |node| {
            let days = figures(&cluster, node, "quorate_group_generations");
            days.iter().all(|days| *days <= 2.0)
        };
        let has_compacted = |node| figures(&cluster, node, "quorate_compactions_total")[0] > 0.0;
        // It is enough that one node has merged its blocks, because a replica that flushed a few samples after its
        // compaction keeps them in a separate block for a while.
        ((0..NODES).all(has_compacted) && (0..NODES).any(merged)).then_some(())
    });
    let recent_ms = now_ms() / MINUTE_MS * MINUTE_MS - 20 * MINUTE_MS;
    for part in 0..2 {
        let minutes = part * 4..(part + 1) * 4;
        stored += write_all(&cluster, minutes.map(|minute| recent_ms + minute * MINUTE_MS)).await;
        flushed(&cluster, stored);
    }
    let hour = |hour: i64| first_ms + hour * HOUR_MS;
    delete(&cluster, "requests_total{job=\"b\"}", hour(5), hour(30));
    delete(&cluster, "{job=\"gone\"}", 0, now_ms());
    // All samples of this tenant are older than its new retention.
    set_limits(&cluster, Some("brief"), &[("retention", HOUR_MS as u64 * 2)]).await;
    cluster.stop();

    let cluster = Cluster::start_by(program(), dir, NODES, &LASTING);
    let minutes = 8..12;
    write_all(&cluster, minutes.map(|minute| recent_ms + minute * MINUTE_MS)).await;
    delete(&cluster, "latency", recent_ms, recent_ms + 9 * MINUTE_MS);
    set_limits(&cluster, None, &[("max_label_value_bytes", 2_000)]).await;
    let answers = Answers::of(&cluster, 0, &questions(first_ms, recent_ms)).await;
    for node in 1..NODES {
        let others = Answers::of(&cluster, node, &answers.questions()).await;
        answers.compare(&others, &format!("node {}", node + 1));
    }
    let addresses = cluster.nodes().to_vec();
    drop(cluster);
    wait_until("the death of all nodes", || {
        let mut all = addresses.iter().flat_map(|node| [&node.http, &node.grpc]);
        all.all(|address| TcpStream::connect(address).is_err())
    });
    answers
}

/// Writes and deletes in a cluster that an earlier release created, without changing the recorded answers.
pub(crate) async fn go_on(cluster: &Cluster) {
    let at_ms = now_ms();
    let number = |value: f64| {
        vec![Sample {
            value,
            timestamp: at_ms,
        }]
    };
    let labels = [("__name__", "requests_total"), ("job", "a")];
    let written = write(cluster, "later", vec![series(&labels, number(1.0), vec![])]).await;
    assert_eq!(written, 1);
    delete(cluster, "requests_total{job=\"nowhere\"}", 0, at_ms);
}

/// Writes at least one sample of every kind for each of the times, and returns the number of samples.
async fn write_all(cluster: &Cluster, times: impl Iterator<Item = i64>) -> u64 {
    let times: Vec<i64> = times.collect();
    let last_ms = times[times.len() - 1];
    let mut all = numbers(&times);
    all.extend(histograms(&times));
    all[0].exemplars = vec![Exemplar {
        labels: series(&[("trace_id", &format!("trace-{last_ms}"))], vec![], vec![]).labels,
        value: 0.25,
        timestamp: last_ms,
    }];
    let mut written = count(&all);
    let request = RemoteWrite {
        series: all,
        families: families(),
    };
    let (status, text) = cluster.write(0, &request);
    assert_eq!(status, 204, "{text}");
    // This sample is within the out-of-order window, and between two stored samples.
    let late: Vec<i64> = vec![last_ms - MINUTE_MS / 2];
    for (tenant, times) in [
        ("default", &late),
        ("blue", &times),
        ("green", &times),
        ("brief", &times),
    ] {
        let series = match tenant {
            "brief" if last_ms > now_ms() - DAY_MS => vec![],
            _ => numbers(times),
        };
        written += write(cluster, tenant, series).await;
    }
    written + start_timestamp(cluster, last_ms)
}

/// Writes over gRPC, and returns how many samples were stored.
async fn write(cluster: &Cluster, tenant: &str, timeseries: Vec<TimeSeries>) -> u64 {
    let sent = count(&timeseries);
    let mut request = Request::new(WriteRequest {
        timeseries,
        ..WriteRequest::default()
    });
    request
        .metadata_mut()
        .insert(TENANT_HEADER, tenant.parse().unwrap());
    let url = format!("http://{}", cluster.grpc(1));
    let answer = WriteClient::connect(url)
        .await
        .unwrap()
        .write(request)
        .await
        .unwrap()
        .into_inner();
    assert_eq!(
        (answer.samples_stored, &answer.error),
        (sent, &None),
        "{tenant}: {answer:?}"
    );
    sent
}

/// Writes a counter with a start timestamp by remote write 2.0, the only protocol that has them. Returns the number of
/// stored samples, which is 2 because the start timestamp is stored as a sample too.
fn start_timestamp(cluster: &Cluster, at_ms: i64) -> u64 {
    let symbols = ["", "__name__", "started_total", "job", "a"]
        .map(str::to_owned)
        .into();
    let sample = v2::Sample {
        value: 7.0,
        timestamp: at_ms,
        start_timestamp: at_ms - 10_000,
    };
    let series = v2::Series {
        labels_refs: vec![1, 2, 3, 4],
        samples: vec![sample],
        ..v2::Series::default()
    };
    let request = v2::Request {
        symbols,
        timeseries: vec![series],
    };
    let body = crate::support::compressed(&request.encode_to_vec());
    let (status, text) = post(
        cluster.http(2),
        "/api/v1/write",
        &[v2::CONTENT_TYPE, SNAPPY],
        body,
    );
    assert_eq!(status, 204, "{text}");
    2
}

async fn set_limits(cluster: &Cluster, tenant: Option<&str>, changes: &[(&str, u64)]) {
    let url = format!("http://{}", cluster.grpc(0));
    let change = |(name, value): &(&str, u64)| LimitChange {
        name: (*name).into(),
        value: Some(*value),
    };
    let request = SetLimitsRequest {
        tenant: tenant.map(str::to_owned),
        changes: changes.iter().map(change).collect(),
    };
    ClusterClient::connect(url)
        .await
        .unwrap()
        .set_limits(request)
        .await
        .unwrap();
}

fn delete(cluster: &Cluster, selector: &str, start_ms: i64, end_ms: i64) {
    let mut response = agent()
        .post(format!(
            "http://{}/api/v1/admin/tsdb/delete_series",
            cluster.http(0)
        ))
        .query_pairs([
            ("match[]", selector),
            ("start", &seconds(start_ms)),
            ("end", &seconds(end_ms)),
        ])
        .send_empty()
        .unwrap();
    let text = response.body_mut().read_to_string().unwrap();
    assert_eq!(response.status(), 204, "{text}");
}

fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

/// Returns the values of a metric's series on a node, except for the series of the meta group.
fn figures(cluster: &Cluster, node: usize, name: &str) -> Vec<f64> {
    let (_, text) = get(cluster.http(node), "/metrics", &[]);
    let lines = text.lines().filter_map(|line| line.strip_prefix(name));
    let lines = lines.filter(|rest| rest.starts_with([' ', '{']) && !rest.starts_with("{group=\"0\"}"));
    lines
        .map(|rest| rest.rsplit_once(' ').unwrap().1.parse().unwrap())
        .collect()
}

/// Waits until every node has flushed a total of `samples` samples from its log to storage.
fn flushed(cluster: &Cluster, samples: u64) {
    wait_until(&format!("the flush of {samples} samples"), || {
        let all = |node| {
            figures(cluster, node, "quorate_group_stored_samples")
                .iter()
                .sum::<f64>()
        };
        (0..NODES).all(|node| all(node) == samples as f64)
    });
}

/// Returns the questions to ask: every kind of request, about every kind of stored data.
fn questions(first_ms: i64, recent_ms: i64) -> Vec<Asked> {
    let first = seconds(first_ms);
    let recent = seconds(recent_ms + 12 * MINUTE_MS);
    let window = [("start", first.as_str()), ("end", recent.as_str())];
    let two_days = seconds(first_ms + 2 * DAY_MS);
    let range = [
        ("start", first.as_str()),
        ("end", two_days.as_str()),
        ("step", "4h"),
    ];
    let now = [("time", recent.as_str())];
    let ask = |tenant: &str, path: &str, query: &[(&str, &str)], more: &[(&str, &str)]| Asked {
        tenant: tenant.into(),
        path: format!("/api/v1/{path}"),
        parameters: query
            .iter()
            .chain(more)
            .map(|(name, value)| ((*name).into(), (*value).into()))
            .collect(),
        data: Value::Null,
    };
    let mut all = vec![
        ask(
            "default",
            "query_range",
            &[("query", "sum by (job) (rate(requests_total[4h]))")],
            &range,
        ),
        ask(
            "default",
            "query_range",
            &[("query", "histogram_quantile(0.9, rate(latency[4h]))")],
            &range,
        ),
        ask(
            "default",
            "query_range",
            &[("query", "histogram_sum(backlog)")],
            &range,
        ),
        ask("default", "query", &[("query", "histogram_count(sizes)")], &now),
        ask(
            "default",
            "query",
            &[("query", "count_over_time({job=~\"b|gone\"}[4d])")],
            &now,
        ),
        ask(
            "default",
            "query_exemplars",
            &[("query", "requests_total")],
            &window,
        ),
        ask("default", "metadata", &[], &[]),
        ask("default", "label/job/values", &[], &window),
    ];
    // The tenant `brief` has no samples within its retention. It gets only an instant query, because the time at which
    // its series are retired is not defined.
    all.push(ask("brief", "query", &[("query", "requests_total")], &now));
    for tenant in ["default", "blue", "green"] {
        all.push(ask(tenant, "query", &[("query", "requests_total")], &now));
        all.push(ask(tenant, "series", &[("match[]", "{job=~\".+\"}")], &window));
        all.push(ask(tenant, "labels", &[], &window));
    }
    all
}
