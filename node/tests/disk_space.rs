//! Deleted and expired samples leave the disks of real nodes.

use std::path::Path;

use crate::support::{
    Cluster, assert_contains, exposed_metric, float_series, instant_value, now_ms, say, store, tsdb_admin,
    wait_until,
};

const DAY_MS: i64 = 24 * 3_600_000;
const SERIES: usize = 500;
/// The number of samples is large enough that the half megabyte of an empty node is only a small part of the folder.
const SAMPLES: i64 = 2_000;
const ADMIN: (&str, &str) = ("QUORATE_ENABLE_ADMIN_API", "true");

/// Writes series of `noise` over four past days. Every fifth series has `kept="true"`.
fn write_noise(address: &str, count: usize, samples: i64) {
    let start_ms = (now_ms() / DAY_MS - 6) * DAY_MS;
    let mut bits = 1u64;
    let mut sample = |step: i64| {
        bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (start_ms + step * (4 * DAY_MS / samples), (bits >> 12) as f64)
    };
    for first in (0..count).step_by(50) {
        let batch = (first..first + 50).map(|number| {
            let sensor = number.to_string();
            let kept = (number % 5 == 0).to_string();
            let labels = [("__name__", "noise"), ("kept", &kept), ("sensor", &sensor)];
            float_series(&labels, (0..samples).map(&mut sample))
        });
        store(address, batch.collect());
    }
}

fn delete_four_fifths(address: &str) {
    let deleted = tsdb_admin(address, "delete_series", &[("match[]", "noise{kept=\"false\"}")]);
    assert_eq!(deleted, (204, String::new()));
}

fn stored_samples(address: &str) -> i64 {
    exposed_metric(address, "quorate_group_stored_samples") as i64
}

fn visible_samples(address: &str) -> i64 {
    instant_value(address, "sum(count_over_time(noise[10d])) or vector(0)").unwrap() as i64
}

/// Returns the total size of the files in a folder. A file that is deleted meanwhile counts as empty.
fn bytes_in(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_in(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

#[test]
fn deleting_80_percent_of_the_series_gives_70_percent_of_the_folder_back() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(dir.path(), 1, &[ADMIN]);
    let (node, folder) = (cluster.http(0), dir.path().join("node-1/data"));
    write_noise(node, SERIES, SAMPLES);
    // `clean_tombstones` flushes the shards and purges their logs, so that no sample is on the disk twice.
    assert_eq!(tsdb_admin(node, "clean_tombstones", &[]).0, 204);
    let before = bytes_in(&folder);
    let all = SERIES as i64 * SAMPLES;
    assert_eq!(stored_samples(node), all);
    assert!(before < 10 * all as u64, "{before} bytes");

    // Nothing else is written, and no flush is due for a quarter of an hour. So only `clean_tombstones` can free the
    // space.
    delete_four_fifths(node);
    assert_eq!(tsdb_admin(node, "clean_tombstones", &[]), (204, String::new()));
    let after = bytes_in(&folder);
    say(format_args!(
        "the data folder went from {before} to {after} bytes"
    ));
    assert!(after * 10 <= before * 3, "{after} of {before} bytes are left");
    assert_eq!((stored_samples(node), visible_samples(node)), (all / 5, all / 5));
    assert_eq!(exposed_metric(node, "quorate_tombstones") as u64, 0);
}

#[test]
#[ignore = "long: make test-long"]
fn labels_of_deleted_series_leave_the_disk_too() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(dir.path(), 1, &[ADMIN]);
    let (node, folder) = (cluster.http(0), dir.path().join("node-1/data"));
    let now_ms = now_ms();
    let labelled = (0..10_000u64).map(|number| {
        let noise = |part: u64| {
            format!(
                "{:x}",
                (number * 64 + part)
                    .wrapping_pow(7)
                    .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            )
        };
        let id: String = (1..64).map(noise).collect();
        let kept = (number % 5 == 0).to_string();
        float_series(
            &[("__name__", "noise"), ("id", &id), ("kept", &kept)],
            [(now_ms, 1.0)],
        )
    });
    for batch in labelled.collect::<Vec<_>>().chunks(1_000) {
        store(node, batch.to_vec());
    }
    assert_eq!(tsdb_admin(node, "clean_tombstones", &[]).0, 204);
    let before = bytes_in(&folder);
    delete_four_fifths(node);
    assert_eq!(tsdb_admin(node, "clean_tombstones", &[]).0, 204);
    let after = bytes_in(&folder);
    assert!(after * 10 <= before * 3, "{after} of {before} bytes are left");
}

#[test]
#[ignore = "long: make test-long"]
fn deleted_samples_leave_an_idle_node_unasked() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(dir.path(), 1, &[ADMIN]);
    let (node, folder) = (cluster.http(0), dir.path().join("node-1/data"));
    write_noise(node, SERIES, SAMPLES);
    assert_eq!(tsdb_admin(node, "clean_tombstones", &[]).0, 204);
    cluster.stop();
    // Restart the node, so that the next compaction pass doesn't have to wait for the pause that follows the previous
    // pass.
    let cluster = Cluster::start_with(dir.path(), 1, &[ADMIN]);
    let node = cluster.http(0);
    let before = bytes_in(&folder);
    delete_four_fifths(node);
    assert!(exposed_metric(node, "quorate_compaction_pending_bytes") > 0.0);
    wait_until("the rewriting", || bytes_in(&folder) * 10 <= before * 3);
    wait_until("its end", || exposed_metric(node, "quorate_tombstones") < 1.0);
    assert_eq!(visible_samples(node), SERIES as i64 * SAMPLES / 5);
}

#[test]
#[ignore = "long: make test-long"]
fn every_replica_is_cleaned_and_a_node_that_is_away_is_named() {
    let cluster = Cluster::temporary(3, &[ADMIN]);
    write_noise(cluster.http(0), 50, 40);
    assert_eq!(tsdb_admin(cluster.http(0), "clean_tombstones", &[]).0, 204);
    delete_four_fifths(cluster.http(1));
    assert_eq!(tsdb_admin(cluster.http(2), "clean_tombstones", &[]).0, 204);
    assert_eq!([0, 1, 2].map(|node| stored_samples(cluster.http(node))), [400; 3]);

    // The samples that a shorter retention hides are removed at once, and permanently.
    let set_retention =
        |retention: &str| cluster.run(&format!("cluster limits set {retention} --for default"));
    set_retention("retention=1d");
    assert_eq!(tsdb_admin(cluster.http(0), "clean_tombstones", &[]).0, 204);
    assert_eq!([0, 1, 2].map(|node| stored_samples(cluster.http(node))), [0; 3]);
    set_retention("retention=14d");
    assert_eq!(visible_samples(cluster.http(1)), 0);

    cluster.kill(2);
    let (status, text) = tsdb_admin(cluster.http(0), "clean_tombstones", &[]);
    assert_eq!(status, 200, "{text}");
    assert_contains!(text, "node 3 still has deleted samples on its disk");
}
