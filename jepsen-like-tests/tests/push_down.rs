//! With five nodes and three copies, no node has every series. A query's result is the same with and without push-down,
//! with all nodes up and with one killed. If some shards have no majority, only a partial result is available.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::Series;
use quorate_jepsen_like_tests::cluster::{Cluster, Node, client_of};
use quorate_jepsen_like_tests::http::{Http, Response};
use quorate_jepsen_like_tests::report::say;
use quorate_jepsen_like_tests::workload::now_ms;
use quorate_jepsen_like_tests::{prometheus, turn, wait};
use quorate_proto::v1::MetricMetadata;
use serde_json::Value;

const HOSTS: i64 = 60;
const MODES: [&str; 3] = ["idle", "user", "system"];
const STEP_MS: i64 = 15_000;
const SCRAPES: i64 = 80;
const HEAL: Duration = Duration::from_secs(60);
/// The relative tolerance between results. It is needed because sums are added up in another order.
const TOLERANCE: f64 = 1e-12;
/// The metric that counts the bytes which a node has received from other nodes for queries.
const RECEIVED: &str = "quorate_read_received_bytes_total";
/// The maximum number of bytes that a node may receive from its peers for a short list, such as a list of label values.
/// Receiving all series of three shards would take about 6,000 bytes.
const MAX_LIST_BYTES: f64 = 1_500.0;
/// The number of series of the metric `dense`, which are all in one shard. Ten minutes of their samples fill almost
/// three parts of a streamed response.
const DENSE_SERIES: i64 = 300;

const QUERIES: [&str; 19] = [
    "p_cpu_seconds_total{mode=\"user\"}",
    "p_temperature{instance=\"host-7\", job=\"node\"}",
    "rate(p_cpu_seconds_total[5m])",
    "sum by (mode) (rate(p_cpu_seconds_total[5m]))",
    "avg without (mode) (irate(p_cpu_seconds_total[1m]) * 100 > 0.5)",
    "max(p_temperature) - min(p_temperature offset 2m)",
    "count by (mode) (p_cpu_seconds_total) + on () group_left () group(p_temperature)",
    "topk(3, max_over_time(p_temperature[10m]))",
    "bottomk by (mode) (2, floor(rate(p_cpu_seconds_total[5m])))",
    "count by (__name__) ({job=\"node\"})",
    "sum by (mode) (rate(p_cpu_seconds_total[5m]) / on (job, instance) group_left () p_temperature)",
    "absent(p_temperature > 1000) or absent(p_temperature)",
    "absent_over_time(p_temperature[1m]) or absent_over_time(p_temperature[5s] offset 5s)",
    "quantile(0.9, avg_over_time(rate(p_cpu_seconds_total[1m])[5m:30s]))",
    "stddev by (job) (p_temperature @ end())",
    "count({__name__=~\"p_.*\"})",
    "rate({__name__=~\"p_.*\"}[2m])",
    "sum(rate(p_cpu_seconds_total[5m])) / count(p_temperature)",
    "absent(p_missing) + scalar(sum(p_temperature))",
];

/// Timestamps with values, by the labels of their series.
type SamplesByLabels = BTreeMap<String, Vec<(i64, f64)>>;

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_does_not_depend_on_where_it_is_worked_out() -> Result<()> {
    let _turn = turn::take()?;
    // `Cluster::start` returns once every shard has a leader. The test doesn't call `await_leaders`, because no single
    // node knows all leaders.
    let cluster = Cluster::start(5)?;
    let end_ms = now_ms() / STEP_MS * STEP_MS;
    fill(&cluster, end_ms).await?;
    let everyone: Vec<&Node> = cluster.nodes().iter().collect();
    let (pushed, gathered) = compare(&everyone, end_ms)?;
    say(format_args!(
        "push_down: {} queries at 5 nodes: {pushed} bytes between nodes, {gathered} if all is worked out at the node asked",
        QUERIES.len()
    ));
    ensure!(
        pushed > 0.0 && pushed < gathered / 2.0,
        "{pushed} bytes pushed down, {gathered} gathered"
    );

    check_lists(&everyone)?;
    check_metadata(&cluster).await?;
    fill_dense(&cluster, end_ms).await?;
    check_raw_reads(&everyone, end_ms)?;

    cluster.kill(2)?;
    let survivors: Vec<&Node> = cluster.nodes().iter().filter(|node| node.id != 2).collect();
    wait::until("linearizable answers after the kill", HEAL, || {
        survivors.iter().try_for_each(|node| {
            let response = request(node, "query", &[("query", "count(p_temperature)")])?;
            ensure!(response.status == 200, "{}", response.text());
            Ok(())
        })
    })?;
    compare(&survivors, end_ms).context("with node 2 killed")?;

    let status = client_of(cluster.node(1)?)?.status().await?;
    let shared_shards = |other: &u64| {
        let shards = status.groups.iter().filter(|group| group.group != 0);
        let shared = shards.filter(|group| {
            let mut nodes = group.replicas.iter().map(|replica| replica.node);
            nodes.clone().any(|node| node == 2) && nodes.any(|node| node == *other)
        });
        shared.count()
    };
    let other = (3..=5)
        .filter(|other| shared_shards(other) > 0)
        .max_by_key(shared_shards);
    let other = other.context("no shard has two replicas on nodes 2 to 5")?;
    cluster.kill(other)?;
    let asked = cluster.node(1)?;
    wait::until("an error for shards without a majority", HEAL, || {
        let failed = request(asked, "query", &[("query", "count(p_temperature)")])?;
        ensure!(failed.status == 503, "{}: {}", failed.status, failed.text());
        Ok(())
    })?;
    check_partial_query(asked)?;
    check_reads_without_warnings(asked, end_ms)?;
    cluster.stop()
}

/// Checks that a partial response lacks some series, and that each of its warnings names exactly one shard.
fn check_partial_query(asked: &Node) -> Result<()> {
    let response = request(
        asked,
        "query",
        &[("query", "count(p_temperature)"), ("partial_response", "true")],
    )?;
    let json: Value = serde_json::from_slice(&response.body)?;
    let warnings = json["warnings"].as_array().context("no warnings")?;
    ensure!(
        response.status == 200
            && warnings
                .iter()
                .all(|text| text.to_string().contains("partial response: shard")),
        "{json}"
    );
    for warning in warnings.iter().filter_map(Value::as_str) {
        let after_the_word = warning.split("shard ").skip(1);
        let numbers = after_the_word.filter_map(|text| text.split([' ', ':', ',']).next()?.parse().ok());
        let cited: BTreeSet<u32> = numbers.collect();
        ensure!(cited.len() == 1, "{warning}");
    }
    let counted = values(&json["data"])?
        .values()
        .flatten()
        .map(|(_, value)| *value)
        .sum::<f64>();
    ensure!(
        counted < HOSTS as f64,
        "{counted} series, though some shards are missing"
    );
    Ok(())
}

/// Checks that federation and remote read fail when shards are missing, because their responses can't carry a warning.
fn check_reads_without_warnings(asked: &Node, end_ms: i64) -> Result<()> {
    let http = Http::new(&asked.http, HEAL);
    let federated = http.get("/federate?match[]=p_temperature&partial_response=true")?;
    ensure!(federated.status == 503, "/federate: {}", federated.status);
    let body = prometheus::read_request(end_ms - STEP_MS, end_ms)?;
    let read = http.post("/api/v1/read?partial_response=true", &[], &body)?;
    ensure!(read.status == 503, "remote read: {}", read.status);
    Ok(())
}

/// Writes counters of several modes and a gauge for each host.
async fn fill(cluster: &Cluster, end_ms: i64) -> Result<()> {
    let client = cluster.client().connect()?;
    let times = || (1 - SCRAPES..=0).map(|scrape| (scrape + SCRAPES, end_ms + scrape * STEP_MS));
    for host in 0..HOSTS {
        let series = |metric: &str| {
            Series::new(metric)
                .label("instance", format!("host-{host}"))
                .label("job", "node")
        };
        let mut all = Vec::new();
        for (number, mode) in MODES.iter().enumerate() {
            let mut counter = series("p_cpu_seconds_total").label("mode", *mode);
            for (scrape, at_ms) in times() {
                let ticks = scrape % 50 * (host + 1);
                counter.push(at_ms, ticks as f64 * 0.1 + number as f64);
            }
            all.push(counter);
        }
        let mut gauge = series("p_temperature");
        times().for_each(|(scrape, at_ms)| {
            gauge.push(at_ms, 20.3 + host as f64 / 7.0 + (scrape % 7) as f64 / 10.0)
        });
        all.push(gauge);
        let result = client.write(all).await?;
        ensure!(result.rejections.is_empty(), "{:?}", result.rejections);
    }
    Ok(())
}

/// Runs every query on every node, as an instant and as a range query, with and without push-down. Returns how many
/// bytes the nodes sent each other in each of these two modes.
fn compare(nodes: &[&Node], end_ms: i64) -> Result<(f64, f64)> {
    let end = seconds(end_ms);
    let start = seconds(end_ms - 40 * STEP_MS);
    let mut bytes = [0.0; 2];
    for query in QUERIES {
        for node in nodes {
            for (path, times) in [
                ("query", vec![("time", end.as_str())]),
                (
                    "query_range",
                    vec![("start", &start), ("end", &end), ("step", "30")],
                ),
            ] {
                let mut found = Vec::new();
                for (way, push_down) in ["true", "false"].into_iter().enumerate() {
                    let before = received(node)?;
                    let mut parameters = vec![("query", query), ("push_down", push_down)];
                    parameters.extend(&times);
                    let response = request(node, path, &parameters)?;
                    let context = || format!("{query} at node {}: {}", node.id, response.text());
                    ensure!(response.status == 200, "{}", context());
                    let json: Value = serde_json::from_slice(&response.body)?;
                    ensure!(json["warnings"].is_null(), "{}", context());
                    found.push((
                        values(&json["data"]).with_context(context)?,
                        json["infos"].clone(),
                    ));
                    bytes[way] += received(node)? - before;
                }
                let [pushed, gathered] = found.as_slice() else {
                    anyhow::bail!("two ways to ask")
                };
                ensure!(!gathered.0.is_empty(), "{query} finds nothing");
                ensure!(
                    are_same(&pushed.0, &gathered.0) && pushed.1 == gathered.1,
                    "{path} {query} at node {}:\n{pushed:?}\ninstead of\n{gathered:?}",
                    node.id
                );
            }
        }
    }
    Ok((bytes[0], bytes[1]))
}

/// Asks every node for label lists and for the first few series. The node's peers must send it only their results, and
/// not all of their series.
fn check_lists(nodes: &[&Node]) -> Result<()> {
    let of_host = |mode: &str| serde_json::json!({"__name__": "p_cpu_seconds_total", "instance": "host-0", "job": "node", "mode": mode});
    let lists = [
        (
            "label/mode/values",
            "9",
            serde_json::json!(["idle", "system", "user"]),
        ),
        (
            "labels",
            "9",
            serde_json::json!(["__name__", "instance", "job", "mode"]),
        ),
        (
            "series",
            "2",
            serde_json::json!([of_host("idle"), of_host("system")]),
        ),
    ];
    for node in nodes {
        for (path, limit, expected) in &lists {
            let before = received(node)?;
            let response = request(node, path, &[("match[]", "{job=\"node\"}"), ("limit", limit)])?;
            let json: Value = serde_json::from_slice(&response.body)?;
            ensure!(json["data"] == *expected, "{path} at node {}: {json}", node.id);
            let bytes = received(node)? - before;
            ensure!(
                bytes < MAX_LIST_BYTES,
                "{path} at node {} has received {bytes} bytes",
                node.id
            );
        }
    }
    Ok(())
}

/// Asks every node for the metadata of the first two of many metric families. The node's peers must not send it all of
/// their metadata.
async fn check_metadata(cluster: &Cluster) -> Result<()> {
    let family = |number| MetricMetadata {
        metric_family_name: format!("a_{number:03}"),
        help: "One of many families.".to_owned(),
        ..MetricMetadata::default()
    };
    let client = cluster.client().connect()?;
    client.describe((0..500).map(family).collect()).await?;
    for node in cluster.nodes() {
        let (response, bytes) = measured_get(node, "/api/v1/metadata?limit=2")?;
        let json: Value = serde_json::from_slice(&response.body)?;
        let families = json["data"].as_object().context("no families")?;
        ensure!(families.keys().eq(["a_000", "a_001"]), "{json}");
        ensure!(
            bytes < MAX_LIST_BYTES,
            "node {} has received {bytes} bytes",
            node.id
        );
    }
    Ok(())
}

/// Writes ten minutes of `dense`, with a sample in each second. The values compress badly.
async fn fill_dense(cluster: &Cluster, end_ms: i64) -> Result<()> {
    let mut all = Vec::new();
    for number in 0..DENSE_SERIES {
        let mut series = Series::new("dense")
            .label("job", "dense")
            .label("instance", "one")
            .label("number", number.to_string());
        for second in -599..=0 {
            series.push(end_ms + second * 1_000, ((second + number) as f64).sin());
        }
        all.push(series);
    }
    let result = cluster.client().connect()?.write(all).await?;
    ensure!(result.rejections.is_empty(), "{:?}", result.rejections);
    Ok(())
}

/// Checks that a node doesn't fetch all samples of `dense` from another node, either for federation or when a diagnosis
/// probes the sample intervals.
fn check_raw_reads(nodes: &[&Node], end_ms: i64) -> Result<()> {
    let end = seconds(end_ms);
    let middle = seconds(end_ms - 300_000);
    let mut pages = BTreeSet::new();
    let mut nodes_without_replica = 0;
    for node in nodes {
        let (page, federated) = measured_get(node, "/federate?match[]=dense&lookback_delta=1h")?;
        let newest = page.text().matches(&format!(" {end_ms}\n")).count();
        ensure!(newest == DENSE_SERIES as usize, "{}", page.text());
        pages.insert(page.body);
        // Skip a node that has a replica of the shard of `dense`, because it receives only the empty responses of other
        // shards.
        if federated < MAX_LIST_BYTES {
            continue;
        }
        nodes_without_replica += 1;
        let (_, whole) = measured_get(node, &format!("/api/v1/query?query=dense[10m]&time={end}"))?;
        ensure!(
            federated < whole / 20.0,
            "{federated} bytes of {whole} for /federate"
        );
        let path = format!("/api/v1/analysis/diagnose?match[]=dense&time={middle}&before=30s&after=10s");
        let (_, diagnosed) = measured_get(node, &path)?;
        ensure!(
            diagnosed < whole * 0.7,
            "{diagnosed} bytes of {whole} for a diagnosis"
        );
    }
    ensure!(pages.len() == 1, "the nodes federate different samples");
    ensure!(nodes_without_replica > 0, "every node has the series");
    Ok(())
}

/// Returns a successful response, and the bytes that the node has received from its peers for it.
fn measured_get(node: &Node, path: &str) -> Result<(Response, f64)> {
    let before = received(node)?;
    let response = Http::new(&node.http, HEAL).get(path)?;
    ensure!(
        response.status == 200,
        "{path} at node {}: {}",
        node.id,
        response.text()
    );
    Ok((response, received(node)? - before))
}

fn are_same(a: &SamplesByLabels, b: &SamplesByLabels) -> bool {
    let close = |(a, b): (&(i64, f64), &(i64, f64))| a.0 == b.0 && (a.1 - b.1).abs() <= TOLERANCE * b.1.abs();
    a.len() == b.len()
        && a.iter().zip(b).all(|((a_labels, a), (b_labels, b))| {
            a_labels == b_labels && a.len() == b.len() && a.iter().zip(b).all(close)
        })
}

fn received(node: &Node) -> Result<f64> {
    Http::new(&node.http, HEAL).figure(RECEIVED)
}

fn request(node: &Node, path: &str, parameters: &[(&str, &str)]) -> Result<Response> {
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(parameters)
        .finish();
    Http::new(&node.http, HEAL).get(&format!("/api/v1/{path}?{query}"))
}

/// Returns the samples of a query result, keyed by the labels of their series.
fn values(data: &Value) -> Result<SamplesByLabels> {
    let sample = |pair: &Value| -> Result<(i64, f64)> {
        let time = pair[0].as_f64().context("no time")?;
        Ok((
            (time * 1000.0) as i64,
            pair[1].as_str().context("no value")?.parse()?,
        ))
    };
    let series = data["result"].as_array().context("no result")?.iter();
    series
        .map(|one| {
            let samples = match one["values"].as_array() {
                Some(samples) => samples.iter().map(sample).collect::<Result<_>>()?,
                None => vec![sample(&one["value"])?],
            };
            Ok((one["metric"].to_string(), samples))
        })
        .collect()
}

fn seconds(ms: i64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}
