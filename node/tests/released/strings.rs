//! Checks that a cluster of version 0.7.0 stores the values of varying fields as dictionary strings only after its
//! upgrade is finalized.

use std::path::Path;
use std::sync::Arc;

use quorate_attribute::Window;
use quorate_line_store::LINES;
use quorate_records::field::EVERY_RECORD;
use quorate_records::{Options, StoreError};
use serde_json::{Value, json};

use super::archive;
use super::archived::{BUCKET, NODE, SETTINGS};
use super::features::post;
use super::store::Store;
use crate::support::{Cluster, exposed_metric, now_ms, quorate, wait_until};

/// The number of the release's log lines that are not archived.
const LOCAL_LINES: usize = 40;
const REQUEST_LINES: usize = 100;

/// Returns a request whose lines have a field that varies.
fn body(time_ms: i64) -> String {
    let value = |number: usize| {
        let user = [number / 10, number % 10].map(|digit| char::from(b'k' + digit as u8));
        let time_ns = time_ms * 1_000_000 + number as i64;
        json!([time_ns.to_string(), format!("user={}", String::from_iter(user))])
    };
    let values = Value::from_iter((0..REQUEST_LINES).map(value));
    json!({"streams": [{"stream": {"service_name": "users"}, "values": values}]}).to_string()
}

/// Sends requests to a node that has `stored` lines, and stops the node once it has `REQUEST_LINES` more.
fn push_and_stop(cluster: Cluster, bodies: &[&str], stored: usize) {
    let address = cluster.http(0);
    let wait_for_lines = |lines: usize| {
        wait_until("the count of lines", || {
            exposed_metric(address, "quorate_stored_lines") >= lines as f64
        });
    };
    // A replica writes no strings until the task that counts its lines has seen the format level. The backup that is
    // due at the start can flush the replica before that, so the lines are sent only afterwards.
    wait_for_lines(stored);
    for body in bodies {
        post(address, "/loki/api/v1/push", body);
    }
    wait_for_lines(stored + REQUEST_LINES);
    cluster.stop();
}

/// Reads the blocks of the stopped node. Returns the number of lines from `start_ms` on, and the number of dictionary
/// strings in the row groups of these lines.
fn lines_and_strings(dir: &Path, start_ms: i64) -> (usize, usize) {
    let window = Window {
        start_ns: start_ms as u64 * 1_000_000,
        ..Window::ALL
    };
    let filter = EVERY_RECORD;
    let mut lines = 0;
    let mut strings = 0;
    for replica in std::fs::read_dir(dir.join("node-1/data/db/records")).unwrap() {
        let store = match quorate_records::Store::open(&LINES, &replica.unwrap().path(), Options::default()) {
            Err(StoreError::OtherSignal { .. }) => continue,
            opened => opened.unwrap(),
        };
        let reader = store.reader("default", Arc::new(|| false));
        let scan = reader.scan(&filter, window).unwrap();
        let counted = scan.run(&mut |matches| {
            lines += matches.rows.len();
            strings += matches.table.texts()?.strings();
            Ok(())
        });
        counted.unwrap();
    }
    (lines, strings)
}

/// Checks that row groups have strings only after the finalization. Also checks that a request is stored once if it is
/// sent both before and after the finalization.
pub(super) fn check(release: &Path) {
    let dir = tempfile::tempdir().unwrap();
    archive::unpack(&release.join(NODE), dir.path());
    let store = Store::unpack(&release.join(BUCKET));
    let start = || store.start_node(quorate(), dir.path(), &SETTINGS);
    let start_ms = now_ms() - 2_000;
    let first = body(start_ms);
    let second = body(start_ms + 1);

    push_and_stop(start(), &[&first], LOCAL_LINES);
    assert_eq!(lines_and_strings(dir.path(), start_ms), (REQUEST_LINES, 0));

    let cluster = start();
    cluster.run("cluster finalize");
    cluster.stop();
    push_and_stop(start(), &[&first, &second], LOCAL_LINES + REQUEST_LINES);
    assert_eq!(
        lines_and_strings(dir.path(), start_ms),
        (2 * REQUEST_LINES, REQUEST_LINES)
    );
}
