//! Old spans and lines move to the store, and stay readable through deletions and restores.

use std::sync::mpsc;

use serde_json::{Value, json};

use super::mock_bucket::MockBucket;
use super::{Store, metric};
use crate::logs::{self, ALL, exported, push};
use crate::support::nodes::Nodes;
use crate::support::{JSON, assert_contains, get, now_ms, post, wait_until};
use crate::traces::{self, await_value, search, send};

const FLAGS: [&str; 6] = [
    "--limits-span-local-retention=1s",
    "--limits-line-local-retention=1s",
    "--backup-interval=1h",
    "--traces-groups=1",
    "--logs-groups=1",
    "--traces-metrics-interval=1s",
];
const HOUR_MS: i64 = 3_600_000;

/// A trace of one span.
fn one_span(trace: u64, start_ms: i64, parent: &str) -> String {
    let span = json!({
        "traceId": format!("{trace:032x}"),
        "spanId": "0000000000000002",
        "parentSpanId": parent,
        "name": "consume",
        "startTimeUnixNano": (start_ms * 1_000_000).to_string(),
        "endTimeUnixNano": (start_ms * 1_000_000 + 1).to_string(),
    });
    json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]}).to_string()
}

fn trace(nodes: &Nodes, trace: u64) -> (u16, String) {
    get(nodes.http(1), &format!("/jaeger/api/traces/{trace:x}"), &[])
}

#[test]
fn archived_spans_and_lines_are_read_deleted_and_restored() {
    let store = Store::directory();
    let nodes = store.nodes(&FLAGS).bootstrapped(3, 3);
    let stored = |node| ["span", "line"].map(|one| metric(&nodes, node, &format!("quorate_stored_{one}s")));
    send(&nodes, 1, &traces::body(1..51, 100));
    push(&nodes, 1, &logs::body(now_ms() - 3 * HOUR_MS, 0..500));
    let lines = exported(&nodes, "default");
    wait_until("the counts of records", || {
        (1..=3).all(|node| stored(node) == [150.0, 500.0])
    });
    // Wait until the span metrics have counted all spans. Otherwise they would later read the spans from the archive,
    // and so put them into the cache.
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "150");
    wait_until("all replicas have dropped their copies", || {
        nodes.run("backup create");
        (1..=3).all(|node| stored(node) == [0.0; 2])
    });

    // Nothing is cached yet, so reads of the archive fail without the store. Only a recent trace can be read: one that
    // is more than an hour newer than the archived traces.
    store.take_away(&nodes);
    let (status, text) = trace(&nodes, 7);
    assert!(
        status == 503 && text.contains("the archive can't be read"),
        "{status} {text}"
    );
    let (status, text) = get(
        nodes.http(1),
        "/loki/api/v1/query_range",
        &[("query", ALL), ("since", "24h")],
    );
    assert!(
        status == 503 && text.contains("the archive can't be read"),
        "{status} {text}"
    );
    push(&nodes, 2, &logs::body(now_ms() - 60_000, 500..501));
    assert_eq!(
        nodes
            .run(&format!("logs search {ALL} --since 1h"))
            .lines()
            .count(),
        1
    );
    for (id, parent) in [(51, ""), (52, "0000000000000001")] {
        send(&nodes, 2, &one_span(id, now_ms() + 2 * HOUR_MS, parent));
        let (status, text) = trace(&nodes, id);
        assert_eq!(
            (status, text.contains("may lack older spans")),
            (200, id == 52),
            "{text}"
        );
        assert_eq!(text.contains("the archive was not searched"), id == 51, "{text}");
        let (_, text) = get(nodes.http(1), &format!("/tempo/api/v2/traces/{id:032x}"), &[]);
        assert_eq!(text.contains("PARTIAL"), id == 52, "{text}");
        assert_contains!(text, "the archive");
    }
    std::fs::rename(store.path("away"), &store.url).unwrap();
    let whole: Value = serde_json::from_str(&trace(&nodes, 7).1).unwrap();
    assert_eq!(whole["data"][0]["spans"].as_array().map(Vec::len), Some(3));
    assert!(!trace(&nodes, 52).1.contains("may lack"));
    let all = exported(&nodes, "default");
    assert!(all.len() == 501 && lines.iter().all(|line| all.contains(line)));

    nodes.run("traces delete 7 --yes --no-backup");
    nodes.run(&format!(r#"logs delete {ALL}|="order=0000" --yes --no-backup"#));
    let kept = exported(&nodes, "default");
    assert_eq!((trace(&nodes, 7).0, kept.len()), (404, 491));
    nodes.run("backup create");
    nodes.run("logs deletions --wait 30s");
    // The backup that has rewritten the archived items still has their old versions, together with the deletions that
    // hide the deleted records.
    let restore = format!("backup restore {} --kind lines --to-tenant copy", store.flag());
    assert_contains!(nodes.run(&restore), "491 added");
    let backup = store.newest(&nodes);
    drop(nodes);

    let restored = store.restore(&backup, 1);
    assert!(exported(&restored, "default") == kept);
    let found = search(&restored, 1, r#"{name="call"}"#);
    assert_eq!(found, Vec::from_iter((1..51).filter(|trace| *trace != 7)));
}

#[test]
fn a_tenant_whose_deletions_wait_for_the_archive_is_refused_at_once_and_stops_no_other() {
    let store = Store::directory();
    let nodes = store.nodes(&FLAGS).bootstrapped(1, 1);
    let body = logs::body(now_ms() - HOUR_MS, 0..100);
    push(&nodes, 1, &body);
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", "other")];
    assert_eq!(post(nodes.http(1), "/loki/api/v1/push", &headers, &body).0, 204);
    let stored = || metric(&nodes, 1, "quorate_stored_lines");
    wait_until("the count of lines", || stored() == 200.0);
    wait_until("archived lines", || {
        nodes.run("backup create");
        stored() == 0.0
    });
    let delete = |tenant: &str, order: u32| {
        format!(r#"logs delete {ALL}|="order={order:05}" --tenant {tenant} --yes --no-backup"#)
    };
    for (tenant, allowed) in [("default", 100), ("other", 10)] {
        (0..allowed).for_each(|order| drop(nodes.run(&delete(tenant, order))));
        let refused = nodes.try_run(&delete(tenant, allowed)).stderr;
        assert_contains!(refused, "100 deletions of lines", "they wait for a backup");
        assert!(!refused.contains("attempt"), "{refused}");
    }
    nodes.run("backup create");
    nodes.run(&delete("other", 10));
    assert_eq!(exported(&nodes, "other").len(), 89);
}

#[test]
fn a_write_names_the_store_that_hangs_and_a_successor_is_warned_of_the_archive() {
    let (bucket, store) = MockBucket::start();
    let flags = [&FLAGS[..], &["--write-request-timeout=3s"]].concat();
    let former = store.nodes(&flags).bootstrapped(1, 1);
    let body = logs::body(now_ms() - HOUR_MS, 0..100);
    push(&former, 1, &body);
    let stored = || metric(&former, 1, "quorate_stored_lines");
    wait_until("the count of lines", || stored() == 100.0);
    wait_until("archived lines", || {
        former.run("backup create");
        stored() == 0.0
    });

    let (release, released) = mpsc::channel::<()>();
    bucket.set_rule(move |_| {
        // Block the request until the test drops `release`.
        let _ = released.recv();
        None
    });
    let resend = || {
        post(
            former.http(1),
            "/loki/api/v1/push?only_missing=true",
            &[JSON],
            &body,
        )
    };
    let (status, text) = resend();
    drop(release);
    assert_eq!(status, 503, "{text}");
    assert_contains!(text, "were not read within write.request_timeout", &store.url);
    assert_eq!(resend().0, 204);
    assert_eq!(exported(&former, "default").len(), 100);
    drop(former);

    let successor = store.nodes(&FLAGS).bootstrapped(1, 1);
    let last = store.newest(&successor);
    successor.run("backup create --take-over");
    let warnings = |line: String| {
        let outcome = successor.try_run(&format!("{line} {}", store.flag()));
        assert!(outcome.is_success, "{line}: {}", outcome.stderr);
        outcome.stderr
    };
    let warning = "that only a former owner of the store uses";
    assert!(!warnings(format!("backup release {}", store.newest(&successor))).contains(warning));
    assert_contains!(
        warnings(format!("backup release {last}")),
        warning,
        "Hold the backup again"
    );
    assert_contains!(
        warnings(format!("backup delete {last} --yes")),
        warning,
        "Keep that backup"
    );
}
