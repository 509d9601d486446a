//! Generates the reference of the metrics from the metrics that running nodes expose.
//!
//! A metric with labels appears only after its first use, so the test uses every feature that has such a metric. It
//! searches the source code for the names of metrics, and waits until it has seen each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use quorate_config::Config;
use quorate_metrics::Metrics;
use quorate_mocks::{MockServer, Response};
use quorate_test_support::wait;

use super::agent_metrics;
use super::exposition::{Metric, read};
use super::generated::{NOTICE, check, repository, table_head};
use crate::support::commands::output;
use crate::support::secured::{Node, certificates};
use crate::support::{Cluster, TIMEOUT, agent, free_address, get, get_with, now_ms, post, wait_for};

const INTRODUCTION: &str = "\
# Metrics

Each node serves its metrics at `/metrics` on its HTTP port. Unless `own_metrics_interval` is 0, it also stores them in
the tenant `default`, with the labels `job=\"quorate\"` and `instance`.

A metric with labels appears after its first use, and the metrics of the archive, Kafka, the operator's objects, sockets and OpenID Connect appear only if
that feature is configured. The label `group` is the id of a Raft group: 0 is the meta group, 65536 is the rules group,
those from 131072 on hold spans, those from 131136 on hold lines, and the others are shards. The labels `from` and `to` are node ids. A histogram has the series `_bucket`, `_sum` and `_count`.
";

const AGENT_INTRODUCTION: &str = "\
## Agent and development cluster

`quorate agent` and `quorate dev` send these metrics to the cluster, with the labels `job` and `instance`. The metrics of
the machine have the names that node_exporter gives them.
";

/// The sections of the page: a title, and the prefixes of its metrics' names after `quorate_`. A metric goes into the
/// first section that matches.
const SECTIONS: &[(&str, &[&str])] = &[
    (
        "Process",
        &[
            "process_",
            "build_info",
            "memory_",
            "log_lines_",
            "own_metrics_",
            "clock_",
            "removal_",
        ],
    ),
    (
        "Connections and access",
        &[
            "http_",
            "grpc_",
            "certificate",
            "declared_",
            "expiring_",
            "token_",
            "insecure",
            "oidc_",
            "refused_",
        ],
    ),
    (
        "Traces",
        &[
            "span_",
            "accepted_spans",
            "rejected_spans",
            "truncated_spans",
            "stored_spans",
            "own_spans_",
        ],
    ),
    (
        "Logs",
        &[
            "line_",
            "accepted_lines",
            "truncated_lines",
            "retimed_lines",
            "stored_lines",
            "own_lines_",
        ],
    ),
    (
        "Writes",
        &[
            "received_",
            "rejected_",
            "duplicate_",
            "skipped_",
            "shed_",
            "bytes_in_",
            "cached_",
            "start_",
        ],
    ),
    ("Limits", &["limit", "tenant_", "max_"]),
    (
        "Queries",
        &["queries", "query_", "queue_", "read_", "replica_reads"],
    ),
    ("Links between nodes", &["link_"]),
    ("Raft groups", &["group_", "format_level", "erased_"]),
    (
        "Moves and healing",
        &[
            "replica_moves",
            "under_replicated_",
            "healing_",
            "node_",
            "snapshot",
            "scrub_",
            "damaged_",
        ],
    ),
    ("Backups", &["backup_", "cluster_quiet"]),
    ("Archive", &["archive_"]),
    ("Log and disk", &["log_", "disk_"]),
    (
        "Storage",
        &["compaction", "tombstones", "retired_", "exemplars", "metadata_"],
    ),
    ("Anomaly functions", &["fit"]),
    ("Rules and notifications", &["rule", "alerts_", "notification"]),
    ("External Alertmanagers", &["alertmanager"]),
    ("Scraping", &["scrape", "operator_"]),
    ("The states of Kubernetes objects", &["kubernetes_"]),
    ("Cleaning", &["cleaning_", "pair_", "aggregation_"]),
    (
        "Kafka, sockets and the Pushgateway",
        &["kafka_", "socket_", "pushgateway_"],
    ),
];

/// Adds to `names` each string literal in a folder's code that looks like the name of a metric. Tests are skipped.
fn add_names_in_code(folder: &Path, names: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_string_lossy();
        // Skip tests, and also `targets.rs`: it lists logging targets, which are crate names and look like metric
        // names.
        if stem.ends_with("tests") || path.ends_with("server/targets.rs") {
            continue;
        }
        if path.is_dir() {
            add_names_in_code(&path, names);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            let pieces = text.split("mod tests {").next().unwrap().split('"');
            let is_name = |piece: &&str| {
                piece.starts_with("quorate_") && piece.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
            };
            names.extend(pieces.filter(is_name).map(str::to_owned));
        }
    }
}

/// A node with certificates, a socket, rules, a receiver, an Alertmanager, an archive and a limited tenant.
fn node_with_all_features(dir: &Path) -> Node {
    let server = MockServer::start(|_| Response::ok()).address();
    let graphite = free_address();
    certificates(dir);
    let store = dir.join("store");
    std::fs::create_dir(&store).unwrap();
    let settings = [
        "--insecure".to_owned(),
        format!("--sockets-graphite-listen={graphite}"),
        format!("--store-url={}", store.display()),
        "--store-encrypt=false".to_owned(),
        "--limits-local-retention=10d".to_owned(),
    ];
    let node = Node::start(dir, &settings);
    let rules = "groups: [{name: g, interval: 1s, rules: [{alert: Always, expr: vector(1)}]}]".to_owned();
    let receivers = format!(
        "route: {{receiver: r, group_wait: 0s}}\nreceivers: [{{name: r, webhook_configs: [{{url: 'http://{server}'}}]}}]"
    );
    let alertmanagers =
        format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{server}']}}]}}]}}");
    for (command, text) in [
        ("alerts config", receivers),
        ("scrape", alertmanagers),
        ("rules", rules),
    ] {
        let file = dir.join("applied.yml");
        std::fs::write(&file, text).unwrap();
        let words: Vec<&str> = command
            .split(' ')
            .chain(["apply", file.to_str().unwrap()])
            .collect();
        output(&mut node.admin(dir, &words));
    }
    output(&mut node.admin(
        dir,
        &[
            "cluster",
            "limits",
            "set",
            "max_series=100000",
            "max_labels=3",
            "--for",
            "limited",
        ],
    ));

    // Write a valid sample, a value that isn't a number, and a series with too many labels.
    let lines = format!(
        "a value=1,text=\"b\" {0}\na,b=1,c=1,d=1 value=1 {0}",
        now_ms() * 1_000_000
    );
    post(&node.http, "/write", &[("x-scope-orgid", "limited")], lines);
    assert_eq!(get(&node.http, "/api/v1/query", &[("query", "a")]).0, 200);
    let request = agent().post(format!("http://{}/v1/traces", node.http));
    let sent = request
        .content_type("application/json")
        .send(crate::traces::body(1..2, 0));
    assert_eq!(sent.unwrap().status(), 200);
    assert_eq!(post(&node.http, "/api/v1/import/logs", &[], "a line").0, 204);
    // The node drops a line of this length, and may close the connection before all of it is sent.
    let _sent = TcpStream::connect(graphite)
        .unwrap()
        .write_all(&vec![b'a'; 1 << 20]);
    node
}

/// Returns the metrics of a node that has an identity provider, after the node has refused a request without a
/// credential.
fn metrics_after_a_refusal(dir: &Path) -> String {
    let provider = MockServer::start(|_| Response::ok());
    std::fs::create_dir(dir).unwrap();
    certificates(dir);
    let settings = [
        "--insecure".to_owned(),
        format!("--oidc-issuer=http://{}", provider.address()),
        "--oidc-audience=quorate".to_owned(),
    ];
    let node = Node::start(dir, &settings);
    let token = output(&mut node.admin(dir, &["access", "token", "add", "admin", "--role", "admin@*"]));
    assert_eq!(get(&node.http, "/api/v1/query", &[("query", "a")]).0, 401);
    let login = format!("Bearer {}", token.trim());
    get_with(&node.http, "/metrics", ("authorization", &login)).1
}

/// The metrics of a node that has measured the link to a peer.
fn metrics_with_a_peer(dir: &Path) -> String {
    let cluster = Cluster::start(dir, 2);
    wait_for("a round trip", || {
        let (_, text) = get(cluster.http(0), "/metrics", &[]);
        text.contains("quorate_link_round_trip_seconds{").then_some(text)
    })
}

/// Starts nodes, and returns every metric that a node can expose, keyed by name.
fn node_metrics() -> BTreeMap<String, Metric> {
    let dir = tempfile::tempdir().unwrap();
    let optional = Metrics::new(&Config::default());
    quorate_kafka::register_example_metrics(&optional);
    optional.register(quorate_access::register_example_metrics);
    optional.register(quorate_operator::register_example_metrics);
    let mut found = read(&optional.render_text().unwrap());
    found.extend(read(&metrics_after_a_refusal(&dir.path().join("refusing"))));
    found.extend(read(&metrics_with_a_peer(&dir.path().join("pair"))));

    let mut missing = BTreeSet::new();
    for folder in ["node", "cli/agent"] {
        add_names_in_code(&repository().join(folder), &mut missing);
    }
    assert!(missing.len() > 100, "the search found only {missing:?}");
    // This string looks like the name of a metric, but is the name of a cookie.
    missing.remove("quorate_session");
    let of_agent = agent_metrics::listed();
    missing.retain(|name| !of_agent.contains_key(name));
    let node = node_with_all_features(dir.path());
    let complete = wait::until_every(Duration::from_millis(100), "all metrics", TIMEOUT, || {
        found.extend(read(&get(&node.http, "/metrics", &[]).1));
        missing.retain(|name| !found.contains_key(name) && !found.contains_key(&format!("{name}_total")));
        anyhow::ensure!(
            missing.is_empty(),
            "no sample of {missing:?}: make this test use the feature that has them"
        );
        Ok(())
    });
    complete.unwrap();
    found
}

fn table(metrics: &BTreeMap<String, Metric>) -> String {
    let rows: String = metrics.iter().map(|(name, metric)| metric.row(name)).collect();
    table_head(&["Metric", "Type", "Labels", "Description"]) + &rows
}

#[test]
fn the_reference_of_the_metrics_is_current() {
    let mut rest = node_metrics();
    let mut page = format!("{NOTICE}\n\n{INTRODUCTION}");
    for (title, starts) in SECTIONS {
        let belongs = |name: &str| {
            starts
                .iter()
                .any(|start| name.trim_start_matches("quorate_").starts_with(start))
        };
        let (section, others) = rest.into_iter().partition(|(name, _)| belongs(name));
        page += &format!("\n## {title}\n\n{}", table(&section));
        rest = others;
    }
    assert!(rest.is_empty(), "add these to SECTIONS: {:?}", rest.keys());
    page += &format!("\n{AGENT_INTRODUCTION}\n{}", table(&agent_metrics::listed()));
    check("docs/reference/metrics.md", &page);
}
