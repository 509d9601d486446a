//! The official Python client of the Model Context Protocol calls every tool of a cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::commands::with_input;
use crate::support::nodes::Nodes;
use crate::support::{
    JSON, assert_contains, float_series, get_with, now_ms, packages, post, store, wait_until,
};
use crate::traces;

const RULES: &str = "groups:\n- name: shop\n  interval: 1s\n  rules:\n  - alert: SlowCheckout\n    \
                     expr: latency_seconds{job=\"checkout\"} > 1\n";

/// Stores an incident: for three minutes, the database has waited for locks, and the checkout has been slow.
fn write_incident(nodes: &Nodes) {
    // Send the spans first. A busy machine stores spans slowly, and the samples must still be recent afterwards.
    traces::send(nodes, 1, &traces::body(1..13, 0));
    let end_ms = now_ms();
    let target = |name: &str, job: &str, before: f64, after: f64| {
        let value = |nth: i64| if nth > 0 { after } else { before } + (nth.pow(2) % 7) as f64 / 1e3;
        let samples = (-108..=12).map(|nth| (end_ms + (nth - 12) * 15_000, value(nth)));
        float_series(&[("__name__", name), ("job", job)], samples)
    };
    let series = vec![
        target("latency_seconds", "checkout", 0.2, 2.0),
        target("latency_seconds", "search", 0.1, 0.1),
        target("waiting_locks", "db", 1.0, 40.0),
    ];
    store(nodes.http(1), series);
    for (tenant, text) in [
        (
            "default",
            "# HELP orders_total Paid carts.\n# TYPE orders_total counter\norders_total 3\n",
        ),
        ("other", "orders_total 4\n"),
    ] {
        let (status, text) = post(
            nodes.http(1),
            "/api/v1/import/prometheus",
            &[("x-scope-orgid", tenant)],
            text,
        );
        assert_eq!(status, 204, "{text}");
    }
    let line = |nth: i64| {
        json!([
            format!("{}000000", end_ms - nth * 1_000),
            format!("lock timeout after {nth} ms")
        ])
    };
    let lines = json!({"streams": [{"stream": {"service_name": "db"}, "values": Value::from_iter((1..=30).map(line))}]});
    wait_until("a write of lines", || {
        post(nodes.http(1), "/loki/api/v1/push", &[JSON], lines.to_string()).0 == 204
    });
    nodes.apply("rules apply", RULES);
    nodes.run("silence add SlowCheckout --comment planned --author ann");
}

/// Returns each call, with a path into its result and the value that must be there.
#[rustfmt::skip]
fn calls() -> Vec<(&'static str, Value, &'static str, Value)> {
    let db = "{service_name=\"db\"}";
    let slow = "latency_seconds{job=\"checkout\"}";
    vec![
        ("list_alerts", json!({}), "/alerts/0/rule/query", format!("{slow} > 1").into()),
        ("list_rules", json!({"search": "checkout"}), "/rules/0/name", "SlowCheckout".into()),
        ("list_silences", json!({}), "/silences/0/comment", "planned".into()),
        ("diagnose", json!({"alert": "SlowCheckout"}), "/changes/0/metric/__name__", "waiting_locks".into()),
        ("explain", json!({"query": slow}), "/series/0/metric/job", "checkout".into()),
        ("list_metrics", json!({"search": "paid"}), "/metrics/0/type", "counter".into()),
        ("list_labels", json!({"label": "job", "match": "latency_seconds"}), "/values", json!(["checkout", "search"])),
        ("list_labels", json!({"signal": "logs", "label": "service_name"}), "/values", json!(["db"])),
        ("list_labels", json!({"signal": "traces", "label": "resource.service.name"}), "/values", json!(["cart", "shop"])),
        ("list_series", json!({"match": "{job=\"db\"}"}), "/series/0/__name__", "waiting_locks".into()),
        ("query", json!({"query": "orders_total"}), "/series/0/value", 3.into()),
        ("query", json!({"query": "sum("}), "/code", "bad_data".into()),
        ("query_range", json!({"query": "latency_seconds", "start": "now-20m"}), "/series/0/max/1", 2.004.into()),
        ("query_logs", json!({"query": db}), "/lines/0/line", "lock timeout after 1 ms".into()),
        ("query_logs", json!({"query": format!("sum(count_over_time({db}[1h]))")}), "/series/0/last", 30.into()),
        ("list_log_patterns", json!({"query": db}), "/patterns/0/lines", 30.into()),
        ("search_traces", json!({"query": "{ status = error }"}), "/traces/0/trace_id", format!("{:032x}", 10).into()),
        ("get_trace", json!({"trace_id": "a"}), "/failed_spans/0/service", "cart".into()),
    ]
}

fn converse(packages: &Path, connections: Value) -> Vec<Value> {
    let mut python = Command::new("python3");
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/assistant.py"));
    let output = with_input(python.env("PYTHONPATH", packages), connections.to_string());
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn the_official_client_reads_its_tenant_by_every_tool_and_changes_nothing() {
    let Some(packages) = packages::python("clients/assistant.txt") else {
        return;
    };
    let mut nodes = Nodes::bootstrap(2);
    write_incident(&nodes);
    nodes.token = Some(
        nodes
            .run("access token add admin --role admin@*")
            .trim()
            .to_owned(),
    );
    let [writer, reader, neighbour] = [
        "writer --role write@default",
        "reader --role read@default",
        "neighbour --role read@other",
    ]
    .map(|token| {
        format!(
            "Bearer {}",
            nodes.run(&format!("access token add {token}")).trim()
        )
    });
    let read = |node, path, token: &str| get_with(nodes.http(node), path, ("authorization", token));
    for node in [1, 2] {
        wait_until("the tokens and the alert", || {
            read(node, "/api/v1/labels", &writer).0 == 403
                && read(node, "/api/v1/labels", &neighbour).0 == 200
                && read(node, "/api/v1/alerts", &reader).1.contains("firing")
        });
    }
    let admin = format!("Bearer {}", nodes.token.as_ref().unwrap());
    let changes = read(1, "/api/v1/access/changes", &admin);

    let calls = calls();
    let connection = |node, mode: &str, headers: Value| {
        let calls = Value::from_iter(calls.iter().map(|(tool, arguments, ..)| json!([tool, arguments])));
        json!({"url": format!("http://{}/mcp", nodes.http(node)), "mode": mode, "headers": headers, "calls": calls})
    };
    let connections = json!([
        connection(1, "auto", json!({"Authorization": reader})),
        connection(
            2,
            "legacy",
            json!({"Authorization": admin, "X-Scope-OrgID": "default"})
        ),
        connection(2, "auto", json!({"Authorization": neighbour})),
        connection(
            1,
            "auto",
            json!({"Authorization": neighbour, "X-Scope-OrgID": "default"})
        ),
        connection(1, "auto", json!({"Authorization": writer})),
        connection(1, "auto", json!({})),
    ]);
    let outcomes = converse(&packages, connections);

    for (outcome, revision) in outcomes.iter().zip(["2026-07-28", "2025-11-25"]) {
        assert_eq!(outcome["revision"], revision, "{outcome}");
        let listed = outcome["read_only_tools"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str);
        assert_eq!(
            BTreeSet::from_iter(listed),
            BTreeSet::from_iter(calls.iter().map(|call| call.0))
        );
        for (nth, (tool, _, pointer, expected)) in calls.iter().enumerate() {
            let result = &outcome["results"][nth];
            assert_eq!(result.pointer(pointer), Some(expected), "{tool}: {result}");
            assert_eq!(result["is_error"], *pointer == "/code", "{tool}: {result}");
        }
    }
    assert_eq!(outcomes[2]["results"].as_array().unwrap().len(), calls.len());
    for (nth, (tool, _, pointer, expected)) in calls.iter().enumerate().filter(|(_, call)| call.2 != "/code")
    {
        let of_neighbour = &outcomes[2]["results"][nth];
        assert_ne!(
            of_neighbour.pointer(pointer),
            Some(expected),
            "{tool}: {of_neighbour}"
        );
    }
    let orders = calls.iter().position(|call| call.0 == "query").unwrap();
    assert_eq!(outcomes[2]["results"][orders]["series"][0]["value"], 4);
    let refusals = [
        "it needs read@default",
        "token writer may not",
        "this needs a credential",
    ];
    for (outcome, why) in outcomes[3..].iter().zip(refusals) {
        assert_contains!(outcome.to_string(), why);
    }
    assert_contains!(
        read(1, "/api/v1/access/refusals", &admin).1,
        "token writer",
        "POST /mcp"
    );
    assert_eq!(read(1, "/api/v1/access/changes", &admin), changes);
}
