//! Logs on real nodes: writes, pages, and the commands that search, follow, export and delete.

use std::fs::File;
use std::ops::Range;

use quorate_test_support::process::Process;
use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{JSON, assert_contains, data, now_ms, post, wait_for};

/// A selector for all lines. It has no spaces, because command lines are split at spaces.
pub(crate) const ALL: &str = r#"{service_name=~".+"}"#;

/// Returns a request with the lines of these numbers. Every third line belongs to `cart`, and each run of ten lines
/// shares a timestamp.
pub(crate) fn body(start_ms: i64, numbers: Range<i64>) -> String {
    let stream = |number: i64| {
        let service = if number % 3 == 0 { "cart" } else { "shop" };
        let time_ns = (start_ms + number / 10) * 1_000_000 + 1;
        let value = json!([time_ns.to_string(), text(number), {"user": format!("u{}", number % 7)}]);
        json!({"stream": {"service_name": service}, "values": [value]})
    };
    json!({"streams": Vec::from_iter(numbers.map(stream))}).to_string()
}

fn text(number: i64) -> String {
    format!("order={number:05} done")
}

/// Sends a request until it is acknowledged, as a shipper does.
pub(crate) fn push(nodes: &Nodes, node: u64, body: &str) {
    wait_for("a write of lines", || {
        let (status, text) = post(nodes.http(node), "/loki/api/v1/push", &[JSON], body);
        assert!([204, 503].contains(&status), "{status} {text}");
        (status == 204).then_some(())
    });
}

/// Returns all lines of a tenant as `logs export` prints them, sorted.
pub(crate) fn exported(nodes: &Nodes, tenant: &str) -> Vec<String> {
    sorted(&nodes.run(&format!("logs export {ALL} --tenant {tenant}")))
}

fn sorted(output: &str) -> Vec<String> {
    let mut lines = Vec::from_iter(output.lines().map(str::to_owned));
    lines.sort();
    lines
}

/// Returns the texts of all lines, read in pages. The nodes take turns to serve the pages. The page size is chosen so
/// that pages end between lines with the same timestamp.
fn paged(nodes: &Nodes, start_ms: i64) -> Vec<String> {
    let [start, end] = [start_ms, start_ms + 60_000].map(|ms| format!("{ms}000000"));
    let mut texts = String::new();
    let mut cursor = None::<String>;
    for node in (1..=3).cycle() {
        let mut parameters = vec![("query", ALL), ("start", &start), ("end", &end), ("limit", "17")];
        parameters.extend(cursor.as_deref().map(|cursor| ("cursor", cursor)));
        let page = data(nodes.http(node), "/loki/api/v1/query_range", &parameters);
        for stream in page["result"].as_array().unwrap() {
            let values = stream["values"].as_array().unwrap();
            texts.extend(
                values
                    .iter()
                    .map(|value| format!("{}\n", value[1].as_str().unwrap())),
            );
        }
        cursor = page["nextCursor"].as_str().map(str::to_owned);
        if cursor.is_none() {
            break;
        }
    }
    sorted(&texts)
}

fn the_commands_search_export_and_import(nodes: &Nodes) {
    let search = |rest: &str| {
        Vec::from_iter(
            nodes
                .run(&format!("logs search {rest}"))
                .lines()
                .map(str::to_owned),
        )
    };
    let cart = r#"{service_name="cart"}"#;
    assert_eq!(search(&format!("{cart} --limit 2 --raw")), [96, 99].map(text));
    assert_eq!(
        search(&format!("{cart} --limit 2 --raw --forward")),
        [0, 3].map(text)
    );
    assert_eq!(
        search(&format!(r#"{ALL}|="r=00030" -B2 -A1 --raw"#)),
        [24, 27, 30, 33].map(text)
    );
    assert_contains!(
        search(&format!(r#"{ALL}|="00008"|logfmt --labels"#))[0],
        "order=00008 s",
        "user=u1"
    );
    let count = format!("sum(count_over_time({cart}[1h])) --json");
    let result = |flags| {
        serde_json::from_str::<Value>(&search(&format!("{count}{flags}"))[0]).unwrap()["data"]["result"][0]
            .take()
    };
    assert_eq!(result("")["value"][1], "34");
    assert_eq!(result(" --since 10s")["values"][0][1], "34");
    nodes.assert_refused(
        &format!("logs search {count} --follow"),
        "a query that returns lines",
    );

    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().display();
    nodes.run(&format!("logs export {ALL} --output-file {path}"));
    for outcome in ["Imported 100 lines", "Imported 0 lines"] {
        assert_contains!(nodes.run(&format!("logs import {path} --tenant copy")), outcome);
    }
    assert_eq!(exported(nodes, "copy"), exported(nodes, "default"));
}

fn following_survives_a_node(nodes: &mut Nodes, start_ms: i64) {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("out");
    let log = dir.path().join("log");
    let command = nodes.command(&format!("logs search {ALL} --follow --raw"));
    let _following = Process::spawn_with_output("logs", command, File::create(&out).unwrap(), &log).unwrap();
    let assert_printed = |count| {
        let printed = wait_for("the followed lines", || {
            let printed = std::fs::read_to_string(&out).unwrap();
            (printed.matches('\n').count() >= count as usize).then_some(printed)
        });
        assert_eq!(sorted(&printed), Vec::from_iter((0..count).map(text)));
    };
    assert_printed(100);
    push(nodes, 1, &body(start_ms, 100..120));
    nodes.kill(1);
    // These lines are older than all lines that were printed so far.
    push(nodes, 2, &body(start_ms - 1_000, 120..140));
    assert_printed(140);
    push(nodes, 3, &body(start_ms, 140..150));
    assert_printed(150);
}

#[test]
fn lines_are_stored_once_paged_followed_exported_and_deleted() {
    let mut nodes = Nodes::new(&["--enable-admin-api".to_owned()]).bootstrapped(3, 3);
    assert_eq!(nodes.run(&format!("logs search {ALL}")), "");
    let start_ms = now_ms() - 60_000;
    for node in [1, 2] {
        push(&nodes, node, &body(start_ms, 0..100));
    }
    assert_eq!(paged(&nodes, start_ms), Vec::from_iter((0..100).map(text)));
    the_commands_search_export_and_import(&nodes);
    following_survives_a_node(&mut nodes, start_ms);

    let nested = format!(
        r#"{}user="u1"{}"#,
        "(".repeat(70),
        r#")and(user="u2")or(user="u3")"#.repeat(70)
    );
    nodes.assert_refused(
        &format!("logs delete {ALL}|{nested} --yes"),
        "nothing was deleted",
    );
    let delete = format!(r#"logs delete {ALL}|="order=0001""#);
    nodes.assert_refused(&delete, "(10 lines), add --yes");
    assert_contains!(nodes.run(&format!("{delete} --yes")), "hidden", "Backups");
    let left = sorted(&nodes.run(&format!("logs search {ALL} --limit 1000 --raw")));
    assert_eq!(left, Vec::from_iter((0..10).chain(20..150).map(text)));
    assert_contains!(nodes.run("logs deletions"), "Node 1 doesn't respond");
    nodes.restart(1);
    assert_contains!(nodes.run("logs deletions --wait 100s"), "are erased");
    assert_contains!(nodes.run("audit"), "delete lines");
    assert_eq!(exported(&nodes, "copy").len(), 100);
}

#[test]
fn a_node_stores_its_own_log_and_cleaning_drops_and_redacts_lines_before_the_disk() {
    let nodes = Nodes::new(&["--logs-store-own".to_owned()]).bootstrapped(1, 1);
    let own = format!(
        r#"logs search {{job="quorate",instance="{}"}}|logfmt|level="info" --raw"#,
        nodes.http(1)
    );
    let logged = wait_for("the node's own lines", || {
        Some(nodes.run(&own)).filter(|lines| !lines.is_empty())
    });
    assert_contains!(logged, "level=info msg=", " target=quorate_");

    let rules = r#"lines: {drop: ['{service_name="cart"}'], redact: [{fields: user}, {regex: 'order=\d+'}]}"#;
    nodes.apply("cleaning apply", rules);
    push(&nodes, 1, &body(now_ms() - 60_000, 0..9));
    let kept = nodes.run(r#"logs export {service_name!="quorate",service_name=~".+"}"#);
    assert_eq!(kept.lines().count(), 6);
    for line in kept
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
    {
        assert_eq!(
            (&line["text"], &line["metadata"]["user"]),
            (&json!("[redacted] done"), &json!("[redacted]"))
        );
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), kept.replace("[redacted] done", "order=7 done")).unwrap();
    assert_contains!(
        nodes.run(&format!("logs import {}", file.path().display())),
        "Imported 0 lines"
    );
}
