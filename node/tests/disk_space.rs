//! Deleted and expired samples leave the disks of real nodes.

use std::path::Path;

use crate::support::{Cluster, agent, data, get, now_ms, quorate, remote_write, say, series, wait_for};
use quorate_proto::v1::Sample;

const DAY_MS: i64 = 24 * 3_600_000;
const SERIES: usize = 500;
/// With these, the half megabyte that an empty node takes is a small part of the folder.
const SAMPLES: i64 = 2_000;
const ADMIN: (&str, &str) = ("QUORATE_ENABLE_ADMIN_API", "true");

/// Writes series of `noise` over four days that are over. Every fifth has `kept="true"`.
fn write_noise(address: &str, count: usize, samples: i64) {
    let start_ms = (now_ms() / DAY_MS - 6) * DAY_MS;
    let mut bits = 1u64;
    let mut sample = |step: i64| {
        bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        Sample {
            timestamp: start_ms + step * (4 * DAY_MS / samples),
            value: (bits >> 12) as f64,
        }
    };
    for first in (0..count).step_by(50) {
        let batch = (first..first + 50).map(|number| {
            let (sensor, kept) = (number.to_string(), (number % 5 == 0).to_string());
            let labels = [("__name__", "noise"), ("kept", &kept), ("sensor", &sensor)];
            series(&labels, (0..samples).map(&mut sample).collect(), Vec::new())
        });
        let (status, text) = remote_write(address, batch.collect());
        assert_eq!(status, 204, "{text}");
    }
}

fn admin(address: &str, call: &str, parameters: &[(&str, &str)]) -> (u16, String) {
    let url = format!("http://{address}/api/v1/admin/tsdb/{call}");
    let mut response = agent().post(url).send_form(parameters.iter().copied()).unwrap();
    let status = response.status().as_u16();
    (status, response.body_mut().read_to_string().unwrap())
}

fn delete_four_fifths(address: &str) {
    let deleted = admin(address, "delete_series", &[("match[]", "noise{kept=\"false\"}")]);
    assert_eq!(deleted, (204, String::new()));
}

/// The sum of a node's own metric.
fn metric(address: &str, name: &str) -> f64 {
    let (_, text) = get(address, "/metrics", &[]);
    let lines = text
        .lines()
        .filter(|line| line.split(['{', ' ']).next() == Some(name));
    let values = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
    values.reduce(|sum, value| sum + value).unwrap()
}

fn stored_samples(address: &str) -> i64 {
    metric(address, "quorate_group_stored_samples") as i64
}

fn visible_samples(address: &str) -> i64 {
    let query = [("query", "sum(count_over_time(noise[10d])) or vector(0)")];
    let found = data(address, "/api/v1/query", &query);
    found["result"][0]["value"][1].as_str().unwrap().parse().unwrap()
}

/// The lengths of all files in a folder. Some may go meanwhile.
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
    // This flushes and empties the log, so that no sample is counted twice.
    assert_eq!(admin(node, "clean_tombstones", &[]).0, 204);
    let (before, all) = (bytes_in(&folder), SERIES as i64 * SAMPLES);
    assert_eq!(stored_samples(node), all);
    assert!(before < 10 * all as u64, "{before} bytes");

    // Nothing else is written, and no flush is due for a quarter of an hour.
    delete_four_fifths(node);
    assert_eq!(admin(node, "clean_tombstones", &[]), (204, String::new()));
    let after = bytes_in(&folder);
    say(format_args!(
        "the data folder went from {before} to {after} bytes"
    ));
    assert!(after * 10 <= before * 3, "{after} of {before} bytes are left");
    assert_eq!((stored_samples(node), visible_samples(node)), (all / 5, all / 5));
    assert_eq!(metric(node, "quorate_tombstones") as u64, 0);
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
        let (id, kept): (String, _) = ((1..64).map(noise).collect(), (number % 5 == 0).to_string());
        let sample = Sample {
            timestamp: now_ms,
            value: 1.0,
        };
        series(
            &[("__name__", "noise"), ("id", &id), ("kept", &kept)],
            vec![sample],
            Vec::new(),
        )
    });
    for batch in labelled.collect::<Vec<_>>().chunks(1_000) {
        assert_eq!(remote_write(node, batch.to_vec()), (204, String::new()));
    }
    assert_eq!(admin(node, "clean_tombstones", &[]).0, 204);
    let before = bytes_in(&folder);
    delete_four_fifths(node);
    assert_eq!(admin(node, "clean_tombstones", &[]).0, 204);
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
    assert_eq!(admin(node, "clean_tombstones", &[]).0, 204);
    cluster.stop();
    // After a start, no pause between rounds has to be waited for.
    let cluster = Cluster::start_with(dir.path(), 1, &[ADMIN]);
    let (node, before) = (cluster.http(0), bytes_in(&folder));
    delete_four_fifths(node);
    assert!(metric(node, "quorate_compaction_pending_bytes") > 0.0);
    wait_for("the rewriting", || {
        (bytes_in(&folder) * 10 <= before * 3).then_some(())
    });
    wait_for("its end", || {
        (metric(node, "quorate_tombstones") < 1.0).then_some(())
    });
    assert_eq!(visible_samples(node), SERIES as i64 * SAMPLES / 5);
}

#[test]
#[ignore = "long: make test-long"]
fn every_replica_is_cleaned_and_a_node_that_is_away_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(dir.path(), 3, &[ADMIN]);
    write_noise(cluster.http(0), 50, 40);
    assert_eq!(admin(cluster.http(0), "clean_tombstones", &[]).0, 204);
    delete_four_fifths(cluster.http(1));
    assert_eq!(admin(cluster.http(2), "clean_tombstones", &[]).0, 204);
    assert_eq!([0, 1, 2].map(|node| stored_samples(cluster.http(node))), [400; 3]);

    // What a shorter retention hides goes at once, and for good.
    let set_retention = |retention: &str| {
        let mut command = quorate();
        command.args(["cluster", "limits", "set", retention, "--for", "default"]);
        let set = command.env("QUORATE_ENDPOINT", cluster.grpc(0)).output().unwrap();
        assert!(set.status.success(), "{set:?}");
    };
    set_retention("retention=1d");
    assert_eq!(admin(cluster.http(0), "clean_tombstones", &[]).0, 204);
    assert_eq!([0, 1, 2].map(|node| stored_samples(cluster.http(node))), [0; 3]);
    set_retention("retention=14d");
    assert_eq!(visible_samples(cluster.http(1)), 0);

    cluster.kill(2);
    let (status, text) = admin(cluster.http(0), "clean_tombstones", &[]);
    assert_eq!(status, 200, "{text}");
    assert!(
        text.contains("node 3 still has deleted samples on its disk"),
        "{text}"
    );
}
