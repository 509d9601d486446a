//! Bits flip in the data files of real nodes, and the cluster repairs them from intact replicas.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{assert_contains, exposed_metric, float_series, get, now_ms, remote_write, wait_until};

const SERIES: u64 = 40;
/// The number of samples in each series. The values compress badly, so each shard gets a file of several RocksDB
/// blocks.
const SAMPLES: i64 = 2_000;
/// A RocksDB property that only the files written by shards have. The log's files lack it.
const INGESTED: &[u8] = b"external_sst_file";
/// Among the files that shards write, only those with samples are this large.
const MIN_FILE_BYTES: usize = 40_000;
/// A number of entries that exceeds what a flush leaves in the log, so that a new replica needs a snapshot.
const ENTRIES: i64 = 600;

/// Writes the samples, which end before `end_ms`.
fn fill(nodes: &Nodes, end_ms: i64) {
    let write = |range: std::ops::Range<i64>| {
        let all = (0..SERIES).map(|number| {
            let sample = |step: i64| (end_ms - SAMPLES + step, (number as f64 + step as f64 / 7.0).sin());
            float_series(
                &[("__name__", "noise"), ("n", &number.to_string())],
                range.clone().map(sample),
            )
        });
        let all: Vec<_> = all.collect();
        // Retry, as a real sender would, because a write can fail while leaders change.
        wait_until("a write", || remote_write(nodes.http(1), all.clone()).0 == 204);
    };
    write(0..SAMPLES - ENTRIES);
    (SAMPLES - ENTRIES..SAMPLES).for_each(|step| write(step..step + 1));
}

/// Status and text of the response to a query that reads every sample through a node.
fn read(nodes: &Nodes, id: u64, end_ms: i64) -> (u16, String) {
    let time = (end_ms / 1_000 + 1).to_string();
    let query = [("query", "sum_over_time(noise[1h])"), ("time", &time)];
    get(nodes.http(id), "/api/v1/query", &query)
}

/// Stops a node, flips one bit in each of its files of samples, and starts the node. The bit is at `tenths` / 10 of the
/// file's length. Returns those files.
fn rot(nodes: &mut Nodes, id: u64, tenths: usize) -> Vec<PathBuf> {
    nodes.stop(id);
    let mut rotten = Vec::new();
    for file in std::fs::read_dir(nodes.data_dir(id).join("db")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "sst") {
            continue;
        }
        let mut bytes = std::fs::read(&path).unwrap();
        let is_of_shard = bytes.windows(INGESTED.len()).any(|window| window == INGESTED);
        if is_of_shard && bytes.len() >= MIN_FILE_BYTES {
            let at = bytes.len() * tenths / 10;
            bytes[at] ^= 8;
            std::fs::write(&path, bytes).unwrap();
            rotten.push(path);
        }
    }
    assert!(!rotten.is_empty(), "node {id} has no file of samples");
    nodes.restart(id);
    rotten
}

fn scrubs(nodes: &Nodes) -> Vec<Value> {
    serde_json::from_value(nodes.membership()["scrubs"].take()).unwrap()
}

/// Waits until the rotten files are erased, and asserts that every node has every sample.
fn assert_repaired(nodes: &Nodes, rotten: &[PathBuf], end_ms: i64, expected: &(u16, String)) {
    wait_until("the erasure of the rotten files", || {
        rotten.iter().all(|file| !file.exists())
    });
    nodes.await_voters(&[1, 2, 3]);
    nodes.equal_checksums(3);
    assert!(scrubs(nodes).iter().all(|scrub| scrub["damage"].is_null()));
    for id in 1..=3 {
        wait_until("all samples", || read(nodes, id, end_ms) == *expected);
    }
}

/// Checks SCB-1 and SCB-2.
#[test]
fn rotten_leaders_and_followers_are_repaired_from_the_intact_replica() {
    let mut nodes = Nodes::bootstrap(3);
    let end_ms = now_ms();
    fill(&nodes, end_ms);
    let expected = read(&nodes, 1, end_ms);
    assert_eq!(
        expected.1.matches("\"metric\"").count() as u64,
        SERIES,
        "{expected:?}"
    );
    // Restart node 3, so that it flushes and purges its log.
    nodes.stop(3);
    nodes.restart(3);

    // Damage two replicas of each shard, in different places. Each of the two nodes is the preferred leader of a shard.
    let mut rotten = rot(&mut nodes, 1, 5);
    rotten.extend(rot(&mut nodes, 2, 7));
    wait_until("leaders on the rotten nodes", || {
        let membership = nodes.membership();
        let shards = &membership["groups"].as_array().unwrap()[1..=4];
        let leads = |id: u64| shards.iter().any(|shard| shard["leaderNode"] == id);
        leads(1) && leads(2)
    });
    let said = nodes.run("cluster scrub");
    assert_contains!(said, "All replicas are intact, after 8 repairs.");
    assert_repaired(&nodes, &rotten, end_ms, &expected);
    let found = [1, 2, 3].map(|id| exposed_metric(nodes.http(id), "quorate_damaged_replicas_found_total"));
    assert_eq!(found, [4.0, 4.0, 0.0]);
    assert_contains!(nodes.run("audit --json"), "start a scrub");

    // A node also repairs damage that an ordinary read finds, without a scrub. The test damages the first RocksDB block
    // of each file, so that reads are sure to find the damage.
    let rotten = rot(&mut nodes, 3, 0);
    wait_until("a reader that meets the damage", || {
        read(&nodes, 3, end_ms - 1_000);
        rotten.iter().all(|file| !file.exists())
    });
    assert_repaired(&nodes, &rotten, end_ms, &expected);
}

#[test]
#[ignore = "long: make test-long"]
fn the_schedule_finds_rot_in_an_only_copy_which_is_kept_and_reported() {
    let mut nodes = Nodes::bootstrap(1);
    let end_ms = now_ms();
    fill(&nodes, end_ms);
    assert_contains!(nodes.run("cluster scrub"), "All replicas are intact.");
    let before = scrubs(&nodes);
    let rotten = rot(&mut nodes, 1, 5);
    assert_eq!(scrubs(&nodes), before, "the last scrubs outlast a restart");

    nodes.run("cluster set scrub_interval=2s");
    wait_until("the scheduled scrubs", || {
        exposed_metric(nodes.http(1), "quorate_damaged_replicas_blocked") == 4.0
    });
    nodes.assert_refused("cluster scrub", "damage remains in 4 replicas");
    assert_contains!(nodes.run("cluster status"), "no other voting replica");
    assert_eq!(nodes.membership()["moves"], json!([]));
    assert!(rotten.iter().all(|file| file.exists()));
}
