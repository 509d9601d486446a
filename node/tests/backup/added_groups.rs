//! Groups of spans and of lines are added to a running cluster.

use std::fs::File;
use std::ops::{Range, RangeInclusive};

use quorate_test_support::process::Process;
use serde_json::Value;

use super::Store;
use crate::logs::{self, ALL, exported, push};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, now_ms, wait_for};
use crate::traces::{self, await_value, search, send};

const MINUTE_MS: i64 = 60_000;
const ADDED_SPAN_GROUPS: (&str, RangeInclusive<u64>) = ("spans", 0x2_0003..=0x2_0004);
const ADDED_LINE_GROUPS: (&str, RangeInclusive<u64>) = ("lines", 0x2_0043..=0x2_0045);
const CALLS: &str = r#"{ resource.service.name = "shop" } >> { resource.service.name = "cart" }"#;

/// Returns one request for each number in `minutes`. It has six lines in two streams, from that number of minutes
/// before `now_ms`.
fn lines(now_ms: i64, minutes: Range<i64>) -> Vec<String> {
    let body = |minute| logs::body(now_ms - minute * MINUTE_MS, minute * 6..minute * 6 + 6);
    minutes.map(body).collect()
}

/// Waits until the replicas of some groups agree, and returns the number of `spans` or `lines` in these groups.
fn records_in(nodes: &Nodes, (name, ids): (&str, RangeInclusive<u64>)) -> u64 {
    wait_for("equal checksums", || {
        let checksums: Value =
            serde_json::from_str(&nodes.try_run("cluster checksums --json").stdout).ok()?;
        let groups = checksums["groups"].as_array().unwrap().iter();
        let groups = groups.filter(|group| ids.contains(&group["group"].as_u64().unwrap()));
        let records = |group: &Value| {
            group["replicas"][0][name]
                .as_u64()
                .filter(|_| group["verdict"] == "equal")
        };
        groups.map(records).sum()
    })
}

/// Returns a cluster with 70 traces and 72 lines. Of these, 30 traces and 12 lines were written before the cluster got
/// more groups.
fn grown(store: &Store) -> Nodes {
    // Added groups take records only a quarter of an hour after they were added, so the cluster's clock begins in the
    // past.
    let mut nodes = store.nodes(&["--traces-metrics-interval=1s"]);
    nodes.set_clock_minutes(-30);
    let mut nodes = nodes.bootstrapped(3, 3);
    let now_ms = now_ms();
    let earlier = lines(now_ms, 30..32);
    push(&nodes, 1, &earlier[0]);
    send(&nodes, 1, &traces::body(1..31, 0));

    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("out");
    let log = dir.path().join("log");
    let command = nodes.command(&format!("logs search {ALL} --follow --raw"));
    let _following = Process::spawn_with_output("logs", command, File::create(&out).unwrap(), &log).unwrap();
    let await_followed = |count: usize| {
        let printed = wait_for("the followed lines", || {
            Some(std::fs::read_to_string(&out).unwrap()).filter(|text| text.matches('\n').count() >= count)
        });
        let mut distinct = Vec::from_iter(printed.lines());
        distinct.sort_unstable();
        distinct.dedup();
        assert_eq!((printed.lines().count(), distinct.len()), (count, count));
    };
    await_followed(6);

    nodes.assert_refused(
        "cluster set span_groups=5 line_groups=2",
        "line_groups is 3, and can't be lowered",
    );
    assert_contains!(nodes.run("cluster status"), "span_groups=3 line_groups=3");
    let set = nodes.try_run("cluster set span_groups=5 line_groups=6");
    assert!(set.is_success, "{}", set.stderr);
    assert_contains!(
        set.stderr,
        "Adding 2 span groups",
        "runs across that moment",
        "Adding 3 line groups"
    );
    assert_contains!(nodes.run("audit"), "span_groups=5", "line_groups=6");
    push(&nodes, 2, &earlier[1]);
    nodes.await_log(1, "go to 5 groups");
    nodes.await_log(1, "go to 6 groups");
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "90");

    (1..=3).for_each(|node| nodes.kill(node));
    nodes.set_clock_minutes(0);
    (1..=3).for_each(|node| nodes.start_again(node));
    nodes.await_all_ready();
    for node in [2, 3] {
        for body in earlier.iter().chain(&lines(now_ms, 1..11)) {
            push(&nodes, node, body);
        }
    }
    send(&nodes, 2, &traces::body(31..71, 0));
    await_followed(72);
    nodes
}

fn assert_complete(nodes: &Nodes) {
    assert_eq!(search(nodes, 1, CALLS), Vec::from_iter(1..71));
    assert_eq!(exported(nodes, "default").len(), 72);
    for added in [ADDED_SPAN_GROUPS, ADDED_LINE_GROUPS] {
        assert!(records_in(nodes, added.clone()) > 0, "{added:?}");
    }
}

/// Checks TRC-5, TRC-7, LIN-2 and LIN-4.
#[test]
fn added_groups_take_records_and_are_followed_counted_backed_up_and_deleted_from() {
    let store = Store::directory();
    let nodes = grown(&store);
    assert_complete(&nodes);
    await_value(
        &nodes,
        "sum(traces_service_graph_request_total{server='cart'})",
        "70",
    );

    nodes.run("backup create");
    nodes.run(&format!("logs delete {ALL} --yes --no-backup"));
    assert_eq!(exported(&nodes, "default"), [""; 0]);
    let restored = nodes.run(&format!("backup restore {} --kind lines", store.flag()));
    assert_contains!(restored, "72 added");
}

#[test]
#[ignore = "long: make test-long"]
fn a_restored_cluster_has_the_added_groups() {
    let store = Store::directory();
    let nodes = grown(&store);
    nodes.run("backup create");
    let restored = store.restore(&store.newest(&nodes), 1);
    assert_complete(&restored);
    assert_contains!(restored.run("cluster status"), "span_groups=5 line_groups=6");
    let before = records_in(&restored, ADDED_SPAN_GROUPS);
    send(&restored, 1, &traces::body(71..111, 0));
    assert!(records_in(&restored, ADDED_SPAN_GROUPS) > before);
}
