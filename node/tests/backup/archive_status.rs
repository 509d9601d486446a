//! What users see of the archive while its store works, refuses, hangs and loses objects.

use std::collections::BTreeSet;
use std::sync::mpsc;

use serde_json::Value;

use super::archive::import;
use super::mock_bucket::MockBucket;
use super::{SERIES, delete, value};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, get, now_ms, own_metric, own_series, tsdb_admin, wait_until};

const ALL: &str = "sum(sum_over_time(old[10d]))";
const RECENT: &str = "sum(count_over_time(old[1d]))";

fn status(nodes: &Nodes) -> Value {
    data(nodes.http(1), "/api/v1/status/archive", &[])
}

#[test]
fn the_archive_is_shown_and_recent_queries_do_not_wait_for_it() {
    let (bucket, store) = MockBucket::start();
    // With two nodes and one replica per shard, each node reads half of the shards from the other node.
    let flags = ["--backup-interval=1h", "--read-max-concurrent=1"];
    let nodes = store.nodes(&flags).bootstrapped(2, 1);
    turn_on(&nodes);
    import(&nodes, "first");
    nodes.run("backup create");
    wait_until("the archived days", || {
        let samples = &status(&nodes)["signals"][0];
        samples["archivedBytes"].as_u64() > Some(0) && samples["overdueMs"] == 0
    });
    assert_contains!(nodes.run("cluster status"), "The archive has ");
    assert!(own_metric(nodes.http(1), "quorate_archive_stored_bytes") > 0.0);
    nodes.assert_refused("backup disable", "the only copy of archived data");

    bucket.set_rule(|_| Some((403, "AccessDenied")));
    reads_fail_with_the_reason(&nodes);
    let archived = recent_queries_pass_one_that_hangs(&nodes, &bucket);
    // The nodes' reports are cached for a second, so they may be from before the archive was turned on.
    wait_until("the reads of both nodes", || {
        status(&nodes)["reads"].as_array().unwrap().len() == 2
    });
    assert!(own_metric(nodes.http(1), "quorate_archive_failed_requests_total") > 0.0);
    assert!(own_metric(nodes.http(1), "quorate_archive_cache_bytes") > 0.0);

    bucket.set_rule(move |request| archived.contains(request.key).then_some((404, "NoSuchKey")));
    lost_items_are_listed_and_given_up(&nodes);
}

fn turn_on(nodes: &Nodes) {
    assert_contains!(nodes.run("archive status"), "has no archive");
    assert!(!nodes.run("cluster status").contains("archive"));
    assert!(own_series(nodes.http(1), "quorate_archive_lost_items").is_empty());
    nodes.assert_refused("cluster limits set local_retention=23h", "0 or at least 1d");
    let set = nodes.try_run("cluster limits set local_retention=2d");
    assert!(set.is_success, "{}", set.stderr);
    assert_contains!(set.stderr, "the only copy");
    assert_contains!(set.stderr, "anomaly_score");
}

fn reads_fail_with_the_reason(nodes: &Nodes) {
    for (query, partial) in [
        (ALL, "false"),
        (ALL, "true"),
        ("old[10d]", "true"),
        ("anomaly_score(last_over_time(old[2h]))", "true"),
    ] {
        let parameters = [("query", query), ("partial_response", partial)];
        let (status, text) = get(nodes.http(1), "/api/v1/query", &parameters);
        assert_eq!(status, 503, "{query}: {text}");
        assert_contains!(text, "the archived samples of");
    }
    let start = (now_ms() / 1_000 - 10 * 86_400).to_string();
    let listed = |path| data(nodes.http(1), path, &[("match[]", "old"), ("start", &start)]);
    assert_eq!(listed("/api/v1/series").as_array().unwrap().len() as u64, SERIES);
    assert_eq!(listed("/api/v1/label/job/values")[0], "first");
}

/// Checks that queries of recent data aren't blocked by a query that hangs in the store. With `read.max_concurrent=1`,
/// the hanging query and its parts hold all permits of their queues. Returns the objects that the hanging query has
/// read.
fn recent_queries_pass_one_that_hangs(nodes: &Nodes, bucket: &MockBucket) -> BTreeSet<String> {
    let (release, released) = mpsc::channel::<()>();
    let (note_key, keys) = mpsc::channel();
    bucket.set_rule(move |request| {
        let _ = note_key.send(request.key.to_owned());
        // Block the request until the test drops `release`.
        let _ = released.recv();
        None
    });
    let address = nodes.http(1).to_owned();
    let hanging = std::thread::spawn(move || data(&address, "/api/v1/query", &[("query", ALL)]));
    let parts = "quorate_queue_running{queue=\"archive_query_parts\"}";
    wait_until("parts that hang on both nodes", || {
        [1, 2]
            .iter()
            .all(|node| own_metric(nodes.http(*node), parts) == 1.0)
    });
    assert_eq!(value(nodes, 1, RECENT), 24.0 * SERIES as f64);
    assert!(!hanging.is_finished());
    drop(release);
    assert_eq!(
        hanging.join().unwrap()["result"][0]["value"][1],
        (120 * SERIES).to_string()
    );
    keys.try_iter()
        .filter(|key| key.starts_with("objects/"))
        .collect()
}

fn lost_items_are_listed_and_given_up(nodes: &Nodes) {
    nodes.run("backup create --repair");
    wait_until("the lost items", || {
        [1, 2]
            .iter()
            .all(|node| own_metric(nodes.http(*node), "quorate_archive_lost_items") > 0.0)
    });
    nodes.assert_refused("archive status", "archived data is lost");
    assert_contains!(
        nodes.try_run("cluster status --check").stdout,
        "missing or damaged object"
    );
    assert_eq!(delete(nodes, "first", true).0, 204);
    let (code, text) = tsdb_admin(nodes.http(1), "clean_tombstones", &[]);
    assert_eq!(code, 200, "{text}");
    assert_contains!(text, "may still be in the archive");
    nodes.assert_refused("archive discard-lost", "add --yes");
    assert_contains!(nodes.run("archive discard-lost --yes"), "Gave up ");
    assert_contains!(nodes.run("audit"), "lost items");
    wait_until("an empty archive", || {
        let status = status(nodes);
        status["lostItems"] == 0 && status["signals"][0]["items"] == 0
    });
}
