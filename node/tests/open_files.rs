//! Writes, flushes and queries keep working on a node whose process may open few files, while thousands of clients hold
//! idle connections.

use std::io::Write as _;
use std::net::TcpStream;

use crate::support::{
    Cluster, data, float_series, not_run, now_ms, own_metric, quorate_with_files, remote_write, say,
    wait_for, wait_until,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const IDLE: usize = 2_000;
/// The number of flushes of every shard that have to succeed while the connections are open.
const FLUSHES: u64 = 3;

/// Opens idle connections to a port. Every third connection begins a request and never ends it.
fn idle(address: &str) -> Vec<TcpStream> {
    let connect = |number: usize| {
        let mut stream = TcpStream::connect(address).unwrap();
        if number.is_multiple_of(3) {
            // An error is ignored, because the node may have closed the connection already.
            let _closed = stream.write_all(b"POST /api/v1/write HTTP/1.1\r\nhost: ");
        }
        stream
    };
    (0..IDLE).map(connect).collect()
}

fn store_through_idle_connections(nodes: usize, files: u64) {
    let dir = tempfile::tempdir().unwrap();
    let settings = [("QUORATE_FLUSH_INTERVAL", "1s")];
    let cluster = Cluster::start_by(quorate_with_files(files), dir.path(), nodes, &settings);
    let http = cluster.http(0);
    let grpc = cluster.grpc(0);
    let write = |value: usize| {
        let sample = [(now_ms(), value as f64)];
        // Write many series, so that every shard has something to flush.
        let name = |number: usize| float_series(&[("__name__", "load"), ("n", &number.to_string())], sample);
        remote_write(http, (0..100).map(name).collect())
    };
    let mut count = 0;
    let mut go_on = || {
        count += 1;
        assert_eq!(write(count), (204, String::new()));
        let found = data(http, "/api/v1/query", &[("query", "count(load)")]);
        assert_eq!(found["result"][0]["value"][1], "100", "{found}");
    };
    go_on();
    let base = own_metric(http, "process_open_fds");

    let held = [idle(http), idle(grpc)];
    for port in ["http", "grpc"] {
        let closed = format!("quorate_{port}_connections_closed_idle_total");
        wait_until(&closed, || own_metric(http, &closed) > 0.0);
    }
    let mut flushed = own_metric(http, "quorate_group_flushed_index");
    for _ in 0..FLUSHES {
        flushed = wait_for("a flush", || {
            go_on();
            Some(own_metric(http, "quorate_group_flushed_index")).filter(|now| *now > flushed)
        });
    }
    let most = own_metric(http, "process_open_fds");
    assert!(most < files as f64, "{most} of {files} files are open");
    let log = std::fs::read_to_string(dir.path().join("node-1/log")).unwrap();
    assert!(
        log.contains(&format!("the limit of open files is {files}, ")),
        "{log}"
    );
    assert!(!log.contains("ERROR"), "{log}");
    say(format_args!(
        "{nodes} nodes, {files} files each: {base} open before {} idle connections, {most} with them",
        2 * IDLE
    ));
    drop(held);
    cluster.stop();
}

#[test]
#[ignore = "long: make test-long"]
fn idle_connections_take_no_files_from_the_store() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, raised).unwrap();
    if maximum.is_some_and(|most| most < 3 * IDLE as u64) {
        return not_run("idle connections", "this process may not open enough files");
    }
    store_through_idle_connections(3, 1_024);
    store_through_idle_connections(1, 4_096);
}
