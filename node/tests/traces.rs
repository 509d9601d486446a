//! Traces on real nodes: writes, reads, limits, deletions, metrics from spans, and moves.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::support::nodes::Nodes;
use crate::support::{JSON, agent, data, get, now_ms, quorate, wait_for};

/// The spans of a request from `shop` to `cart`. Every tenth trace fails.
fn request(trace: u64, start_ms: i64, payload: &str) -> [Value; 2] {
    let span = |id: u64, name: &str, kind: u8| {
        json!({
            "traceId": format!("{trace:032x}"),
            "spanId": format!("{id:016x}"),
            "parentSpanId": if id > 1 { format!("{:016x}", id - 1) } else { String::new() },
            "name": name,
            "kind": kind,
            "startTimeUnixNano": (start_ms * 1_000_000).to_string(),
            "endTimeUnixNano": ((start_ms + 10 - id as i64) * 1_000_000).to_string(),
            "status": {"code": if id == 3 && trace.is_multiple_of(10) { 2 } else { 0 }},
            "attributes": [{"key": "payload", "value": {"stringValue": payload}}],
        })
    };
    let of = |service: &str, spans: Vec<Value>| {
        let name = json!({"key": "service.name", "value": {"stringValue": service}});
        json!({"resource": {"attributes": [name]}, "scopeSpans": [{"spans": spans}]})
    };
    [
        of("shop", vec![span(1, "GET /", 2), span(2, "call", 3)]),
        of("cart", vec![span(3, "GET /cart", 2)]),
    ]
}

/// Returns an OTLP request with these traces. Each trace has three spans, and `noise_bytes` sets the size of their
/// incompressible payload.
pub(crate) fn body(traces: std::ops::Range<u64>, noise_bytes: usize) -> String {
    let noise = || String::from_iter((0..noise_bytes).map(|_| rand::random_range('#'..='Z')));
    let resources = traces.flat_map(|trace| request(trace, now_ms(), &noise()));
    json!({"resourceSpans": Vec::from_iter(resources)}).to_string()
}

fn post(nodes: &Nodes, node: u64, tenant: &str, body: &str) -> (u16, String) {
    let request = agent().post(format!("http://{}/v1/traces", nodes.http(node)));
    let request = request
        .header("content-type", "application/json")
        .header("x-scope-orgid", tenant);
    let mut response = request.send(body).unwrap();
    (
        response.status().as_u16(),
        response.body_mut().read_to_string().unwrap(),
    )
}

/// Sends a request until it is acknowledged, as an SDK does.
pub(crate) fn send(nodes: &Nodes, node: u64, body: &str) {
    wait_for("a write of spans", || {
        let (status, text) = post(nodes, node, "default", body);
        assert!([200, 503].contains(&status), "{status} {text}");
        (status == 200).then_some(())
    });
}

fn read(nodes: &Nodes, node: u64, path: &str, parameters: &[(&str, &str)]) -> Value {
    let text = wait_for(path, || {
        Some(get(nodes.http(node), path, parameters)).filter(|(status, _)| *status != 503)
    })
    .1;
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{path}: {text}"))
}

/// The ids of the traces that a search finds, in ascending order.
pub(crate) fn search(nodes: &Nodes, node: u64, query: &str) -> Vec<u64> {
    let found = read(
        nodes,
        node,
        "/tempo/api/search",
        &[("q", query), ("limit", "2000")],
    );
    let id = |trace: &Value| u64::from_str_radix(trace["traceID"].as_str().unwrap(), 16).unwrap();
    let mut ids: Vec<u64> = found["traces"].as_array().unwrap().iter().map(id).collect();
    ids.sort_unstable();
    ids
}

fn spans_of(nodes: &Nodes, node: u64, trace: u64) -> Vec<Value> {
    let found = read(nodes, node, &format!("/jaeger/api/traces/{trace:x}"), &[]);
    found["data"][0]["spans"].as_array().cloned().unwrap_or_default()
}

pub(crate) fn await_value(nodes: &Nodes, query: &str, expected: &str) {
    wait_for(&format!("{query} = {expected}"), || {
        let found = data(nodes.http(1), "/api/v1/query", &[("query", query)]);
        (found["result"][0]["value"][1] == expected).then_some(())
    });
}

fn with_flags(flags: &[&str]) -> Nodes {
    Nodes::new(&Vec::from_iter(flags.iter().map(ToString::to_string)))
}

fn counts_each_span_once(nodes: &Nodes) {
    await_value(nodes, "sum(traces_spanmetrics_calls_total)", "150");
    await_value(
        nodes,
        "sum(traces_service_graph_request_total{client='shop', server='cart'})",
        "50",
    );
    await_value(nodes, "sum(traces_service_graph_request_failed_total)", "5");
    let failed = "traces_spanmetrics_latency_bucket{status_code='STATUS_CODE_ERROR'}";
    let exemplars = data(nodes.http(2), "/api/v1/query_exemplars", &[("query", failed)]);
    let trace = exemplars[0]["exemplars"][0]["labels"]["trace_id"]
        .as_str()
        .unwrap();
    assert_eq!(u64::from_str_radix(trace, 16).unwrap() % 10, 0);
    let edges = read(nodes, 3, "/jaeger/api/dependencies", &[]);
    assert!(
        edges["data"]
            .as_array()
            .unwrap()
            .iter()
            .any(|edge| edge["child"] == "cart"),
        "{edges}"
    );
}

fn limits_hold_for_one_tenant(nodes: &Nodes) {
    nodes.run("cluster limits set max_spans_per_second=1 --for slow");
    let refused = wait_for("the limit", || {
        Some(post(nodes, 1, "slow", &body(1..9, 0))).filter(|(status, _)| *status != 200)
    });
    assert!(
        refused.0 == 503 && refused.1.contains("max_spans_per_second=1"),
        "{refused:?}"
    );
    send(nodes, 1, &body(51..52, 100_000));
    let tags = &spans_of(nodes, 2, 51)[0]["tags"];
    let payload = tags
        .as_array()
        .unwrap()
        .iter()
        .find(|tag| tag["key"] == "payload")
        .unwrap();
    assert!((2_000..=2_048).contains(&payload["value"].as_str().unwrap().len()));
}

/// Checks TRC-1, TRC-2 and TRC-5.
#[test]
fn spans_are_stored_once_found_on_every_node_counted_and_deleted() {
    let mut nodes = with_flags(&["--traces-metrics-interval=1s", "--enable-admin-api"]).bootstrapped(3, 3);
    assert_eq!(search(&nodes, 1, "{}"), [0; 0]);
    assert!(!nodes.data_dir(1).join("db/records").exists());
    let spans = body(1..51, 10);
    for node in 1..=3 {
        send(&nodes, node, &spans);
    }
    for node in 1..=3 {
        assert_eq!(spans_of(&nodes, node, 7).len(), 3);
        let query = "{ resource.service.name = \"shop\" } >> { status = error }";
        assert_eq!(search(&nodes, node, query), [10, 20, 30, 40, 50]);
    }
    assert_eq!(
        read(&nodes, 2, "/jaeger/api/services", &[])["data"],
        json!(["cart", "shop"])
    );
    assert!(nodes.run("traces show a").contains("GET /cart"));
    counts_each_span_once(&nodes);
    limits_hold_for_one_tenant(&nodes);

    nodes.run("traces delete a 14 --yes");
    nodes.assert_refused("traces delete --match {}>{} --yes", "span set");
    assert!(nodes.run("audit").contains("0014"));
    nodes.stop(1);
    let log = quorate()
        .args(["raft-log", "verify"])
        .arg(nodes.data_dir(1))
        .output()
        .unwrap();
    assert!(log.status.success(), "{log:?}");
    nodes.kill(2);
    nodes.kill(3);
    (1..=3).for_each(|node| nodes.start_again(node));
    nodes.await_all_ready();
    for node in 1..=3 {
        assert_eq!(search(&nodes, node, "{ status = error }"), [30, 40, 50]);
        assert_eq!(search(&nodes, node, "{}").len(), 49);
    }
}

/// Whether any file below `dir` contains `text`. Files may be created and removed during the search.
fn is_on_disk(dir: &Path, text: &str) -> bool {
    let has_it = |entry: std::fs::DirEntry| match std::fs::read(entry.path()) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).contains(text),
        Err(_) => is_on_disk(&entry.path(), text),
    };
    std::fs::read_dir(dir).is_ok_and(|entries| entries.flatten().any(has_it))
}

#[test]
fn a_deleted_span_is_erased_from_the_raft_log() {
    const SECRET: &str = "kQ7vZ2pXw9";
    let nodes = with_flags(&["--enable-admin-api"]).bootstrapped(1, 1);
    let span =
        json!([{"traceId": "7", "id": "1", "timestamp": now_ms() * 1_000, "tags": {"password": SECRET}}]);
    wait_for("the write", || {
        (crate::support::post(nodes.http(1), "/api/v2/spans", &[JSON], span.to_string()).0 == 202)
            .then_some(())
    });
    assert!(is_on_disk(&nodes.data_dir(1), SECRET));
    nodes.run("traces delete 7 --yes");
    wait_for("the erasure", || {
        (!is_on_disk(&nodes.data_dir(1), SECRET)).then_some(())
    });
}

#[test]
fn span_metrics_leave_old_spans_out_and_go_on_with_other_labels_and_buckets() {
    let nodes = with_flags(&["--traces-metrics-interval=1s"]).bootstrapped(1, 1);
    send(&nodes, 1, &body(1..3, 0));
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "6");
    nodes.assert_refused("traces span-metrics set --attributes le", "reserved");
    nodes.run("traces span-metrics set --attributes payload --buckets 8ms,1m");
    let shown = nodes.run("traces span-metrics show");
    assert!(shown.contains("8ms,1m"), "{shown}");
    let spans = [
        request(3, now_ms() - 3_600_000, "old"),
        request(4, now_ms(), "new"),
    ];
    send(&nodes, 1, &json!({"resourceSpans": spans.concat()}).to_string());
    await_value(
        &nodes,
        "sum(traces_spanmetrics_latency_bucket{payload='new', le='0.008'})",
        "2",
    );
    wait_for("the count of old spans", || {
        let (_, metrics) = get(nodes.http(1), "/metrics", &[]);
        metrics
            .contains("quorate_span_metric_old_spans_total 3")
            .then_some(())
    });
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "9");
}

/// The directory of a node's replica of the only span group.
fn replica_dir(nodes: &Nodes, node: u64) -> PathBuf {
    let mut replicas = nodes.data_dir(node).join("db/records").read_dir().unwrap();
    replicas.next().unwrap().unwrap().path()
}

/// Flips a bit in the span data of the largest file, at a position that isn't read when the replica is opened.
fn rot(dir: &Path) {
    let files = dir.read_dir().unwrap().map(|file| file.unwrap().path());
    let path = files.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.len() / 3;
    bytes[at] ^= 8;
    std::fs::write(path, bytes).unwrap();
}

/// Corrupts the manifest of a stopped node's replica of the only span group, so that the replica can't be opened.
/// Returns its directory.
pub(crate) fn destroy_manifest(nodes: &Nodes, node: u64) -> PathBuf {
    let dir = replica_dir(nodes, node);
    std::fs::write(dir.join("MANIFEST"), "rot").unwrap();
    dir
}

/// Waits until the cluster status, and a search on each of these nodes, recommend `quorate cluster recover` for a span
/// group that has lost its quorum.
pub(crate) fn await_advice(nodes: &Nodes, ids: &[u64]) {
    const REMEDY: &str = "`quorate cluster recover`";
    wait_for("the advice in the status", || {
        nodes
            .try_run("cluster status")
            .stdout
            .contains(REMEDY)
            .then_some(())
    });
    for &node in ids {
        wait_for("the advice in the error of a search", || {
            let (status, text) = get(nodes.http(node), "/tempo/api/search", &[("q", "{}")]);
            (status == 503 && text.contains(REMEDY)).then_some(())
        });
    }
}

fn verify(nodes: &Nodes, node: u64) -> (bool, String) {
    let output = quorate()
        .args(["storage", "verify"])
        .arg(nodes.data_dir(node))
        .output()
        .unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn without_a_majority_only_a_read_is_advised_to_be_local() {
    const ADVICE: &str = "a local read";
    let mut nodes = with_flags(&["--traces-groups=1"]).bootstrapped(3, 3);
    send(&nodes, 1, &body(1..2, 0));
    nodes.stop(2);
    nodes.stop(3);
    wait_for("the advice in the error of a search", || {
        let (status, text) = get(nodes.http(1), "/tempo/api/search", &[("q", "{}")]);
        (status == 503 && text.contains(ADVICE)).then_some(())
    });
    let (status, text) = post(&nodes, 1, "default", &body(2..3, 0));
    assert_eq!(status, 503, "{text}");
    assert!(text.contains("`quorate cluster status`"), "{text}");
    assert!(!text.contains(ADVICE), "{text}");
}

/// Checks SCB-1 and SCB-2.
#[test]
fn damaged_span_replicas_are_reported_and_repaired_and_their_nodes_are_ready() {
    let mut nodes = with_flags(&["--traces-groups=1"]).bootstrapped(3, 3);
    send(&nodes, 1, &body(1..21, 500));
    for node in 1..=3 {
        assert_eq!(search(&nodes, node, "{}").len(), 20);
    }
    (1..=3).for_each(|node| nodes.stop(node));
    let dirs = [1, 2].map(|node| replica_dir(&nodes, node));
    let (is_sound, said) = verify(&nodes, 1);
    assert!(is_sound && said.contains("span group 131072"), "{said}");
    rot(&dirs[0]);
    let (is_sound, said) = verify(&nodes, 1);
    assert!(!is_sound && said.contains("the hash in its name"), "{said}");
    let assert_repaired = |nodes: &Nodes, dir: &Path| {
        wait_for("the erasure", || (!dir.exists()).then_some(()));
        nodes.await_voters(&[1, 2, 3]);
        for (node, trace) in (1..=3).flat_map(|node| (1..=20).map(move |trace| (node, trace))) {
            assert_eq!(spans_of(nodes, node, trace).len(), 3);
        }
    };

    (1..=3).for_each(|node| nodes.start_again(node));
    nodes.await_all_ready();
    let scrubbed = nodes.try_run("cluster scrub");
    let said = format!("{}{}", scrubbed.stderr, scrubbed.stdout);
    assert!(said.contains("span group 131072 on node 1 is damaged"), "{said}");
    assert!(
        said.contains("All replicas are intact, after 1 repair."),
        "{said}"
    );
    assert_repaired(&nodes, &dirs[0]);

    // A replica that can't be opened is repaired automatically, without a command.
    nodes.stop(2);
    std::fs::remove_file(dirs[1].join("MANIFEST")).unwrap();
    nodes.restart(2);
    assert_repaired(&nodes, &dirs[1]);
    wait_for("equal checksums", || {
        let found: Value = serde_json::from_str(&nodes.run("cluster checksums --json")).unwrap();
        let group = found["groups"].as_array().unwrap().last().unwrap();
        let spans = group["replicas"]
            .as_array()
            .unwrap()
            .iter()
            .map(|replica| &replica["spans"]);
        (group["verdict"] == "equal" && spans.eq(&[60; 3])).then_some(())
    });

    // Nodes keep serving metrics even if all replicas of the span group are damaged, so that none can be repaired.
    (1..=3).for_each(|node| nodes.stop(node));
    for node in 1..=3 {
        destroy_manifest(&nodes, node);
        nodes.start_again(node);
    }
    nodes.await_all_ready();
    await_value(&nodes, "absent(up)", "1");
    nodes.assert_refused("cluster checksums", "were not compared");
    nodes.assert_refused("cluster scrub", "damage remains in 3 replicas");

    // The spans are discarded only if the operator asks for that explicitly.
    nodes.assert_refused("cluster recover --yes", "--no-backup");
    assert!(
        nodes
            .run("cluster recover --yes --no-backup")
            .contains("ALL ITS DATA")
    );
    send(&nodes, 1, &body(21..22, 10));
    assert_eq!(search(&nodes, 2, "{}"), [21]);
}

/// Checks IDS-6.
#[test]
#[ignore = "long: make test-long"]
fn a_span_group_with_one_replica_left_keeps_no_node_unready_and_is_recovered_from_it() {
    let mut nodes = with_flags(&["--traces-groups=1"]).bootstrapped(3, 3);
    send(&nodes, 1, &body(1..21, 10));
    for node in 1..=3 {
        assert_eq!(search(&nodes, node, "{}").len(), 20);
    }
    nodes.assert_refused("cluster recover --yes", "nothing has to be recovered");
    (1..=3).for_each(|node| nodes.stop(node));
    let dirs = [1, 2].map(|node| destroy_manifest(&nodes, node));
    (1..=3).for_each(|node| nodes.start_again(node));
    nodes.await_all_ready();
    await_advice(&nodes, &[3]);

    let compared = nodes.try_run("cluster checksums --json");
    let found: Value = serde_json::from_str(&compared.stdout).unwrap();
    let count = |list: &Value| list.as_array().unwrap().len();
    let of_shard = count(&found["groups"][0]["replicas"]);
    let errors = count(&found["errors"]);
    assert_eq!((compared.is_success, of_shard, errors), (false, 3, 2), "{found}");

    nodes.assert_refused("cluster recover", "add --yes");
    assert!(dirs.iter().all(|dir| dir.exists()));
    assert!(nodes.run("cluster recover --yes").contains("node 3"));
    wait_for("the erasure", || {
        dirs.iter().all(|dir| !dir.exists()).then_some(())
    });
    nodes.await_voters(&[1, 2, 3]);
    send(&nodes, 1, &body(21..22, 10));
    for node in 1..=3 {
        assert_eq!(search(&nodes, node, "{}"), Vec::from_iter(1..=21));
    }
    nodes.assert_refused("cluster recover --yes", "nothing has to be recovered");
}

#[test]
fn a_node_stores_its_own_requests_in_the_trace_of_their_caller() {
    let nodes = with_flags(&["--traces-own-min-duration=1h"]).bootstrapped(1, 1);
    for (trace, flags) in [(1, "00"), (2, "01")] {
        let request = agent().get(format!("http://{}/api/v1/query?query=up", nodes.http(1)));
        let request = request.header("traceparent", format!("00-{trace:032x}-{:016x}-{flags}", 9));
        assert_eq!(request.call().unwrap().status(), 200);
    }
    let query = "{ kind = server && resource.service.name = \"quorate\" } > { span.db.query.text = \"up\" }";
    assert_eq!(
        wait_for("the trace", || Some(search(&nodes, 1, query))
            .filter(|ids| !ids.is_empty())),
        [2]
    );
    assert_eq!(search(&nodes, 1, "{}"), [2]);
}

#[test]
#[ignore = "long: make test-long"]
fn span_groups_move_by_snapshots_and_are_erased() {
    let mut nodes = with_flags(&["--flush-interval=1s"]).bootstrapped(1, 1);
    // Write more entries than a flush leaves in the Raft logs, so that the logs get purged.
    for trace in 1..=1_900 {
        send(&nodes, 1, &body(trace..trace + 1, 100));
    }
    nodes.join(2);
    assert_eq!(search(&nodes, 2, "{}").len(), 1_900);
    nodes.run("cluster drain 1");
    let records = nodes.data_dir(1).join("db/records");
    wait_for("the erasure", || {
        records.read_dir().unwrap().next().is_none().then_some(())
    });
    send(&nodes, 1, &body(1_901..1_902, 100));
    for node in 1..=2 {
        assert_eq!(search(&nodes, node, "{}"), Vec::from_iter(1..=1_901));
    }

    // Once the span stores are removed, the only evidence of the loss is that the Raft logs have been purged.
    // Verification must detect the loss both before and after a restart creates empty stores.
    nodes.stop(2);
    assert!(verify(&nodes, 2).0);
    std::fs::remove_dir_all(nodes.data_dir(2).join("db/records")).unwrap();
    let assert_lost = |nodes: &Nodes| {
        let (is_sound, said) = verify(nodes, 2);
        assert!(!is_sound && said.contains("the log no longer has"), "{said}");
    };
    assert_lost(&nodes);
    nodes.restart(2);
    nodes.stop(2);
    assert_lost(&nodes);
}

#[test]
#[ignore = "long: make test-long"]
fn the_oldest_spans_go_when_their_disk_space_or_their_retention_ends() {
    const LIMIT_BYTES: u64 = 16 << 20;
    let flags = [
        "--traces-groups=1",
        "--traces-max-disk-bytes=16MiB",
        "--memory-budget-bytes=1GiB",
    ];
    let nodes = with_flags(&flags).bootstrapped(1, 1);
    let disk_bytes = || {
        let replicas = nodes.data_dir(1).join("db/records").read_dir().unwrap();
        let files = replicas.flat_map(|replica| replica.unwrap().path().read_dir().unwrap());
        files
            .filter_map(|file| Some(file.ok()?.metadata().ok()?.len()))
            .sum::<u64>()
    };
    let mut next = 1;
    wait_for("the first cut", || {
        send(&nodes, 1, &body(next..next + 100, 2_000));
        next += 100;
        spans_of(&nodes, 1, 1).is_empty().then_some(())
    });
    wait_for("the space", || (disk_bytes() <= LIMIT_BYTES).then_some(()));
    send(&nodes, 1, &body(next..next + 1, 10));
    assert_eq!(post(&nodes, 1, "brief", &body(1..2, 10)).0, 200);

    nodes.run("cluster limits set span_retention=1m --for brief");
    let has_trace = || {
        let request = agent().get(format!("http://{}/tempo/api/traces/1", nodes.http(1)));
        request.header("x-scope-orgid", "brief").call().unwrap().status() == 200
    };
    assert!(has_trace());
    wait_for("the retention", || (!has_trace()).then_some(()));
    assert_eq!(spans_of(&nodes, 1, next).len(), 3);
}

/// Release 0.6.0 doesn't have the gRPC methods for the settings of span metrics, so a gRPC server without any methods
/// stands in for that release.
#[tokio::test(flavor = "multi_thread")]
async fn the_settings_of_span_metrics_need_a_newer_node() {
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let node = incoming.local_addr().unwrap();
    let server = Server::builder().add_routes(Routes::default());
    tokio::spawn(server.serve_with_incoming(incoming));
    for (command, verb) in [("show", "show"), ("set --max-age 1m", "change")] {
        let line = format!("traces span-metrics {command} --endpoint {node}");
        let output = quorate().args(line.split(' ')).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        let expected = format!("an older version, which can't {verb} the settings of span metrics");
        assert!(!output.status.success() && said.contains(&expected), "{said}");
    }
}
