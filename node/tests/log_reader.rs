//! `quorate server 2>&1 | head -1`: a node outlives whoever reads its log.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use crate::support::{now_ms, quorate, remote_write, series, wait_for};
use quorate_proto::v1::Sample;
use quorate_test_support::Server;
use quorate_test_support::process::{self, KillOnDrop};

#[test]
fn a_node_outlives_the_reader_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::new(dir.path(), 1).unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    let child = server
        .command(quorate())
        .args([
            "--node-id=1",
            "--replication-factor=1",
            "--shards=1",
            "--log-level=debug",
        ])
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .stdin(Stdio::null())
        .spawn();
    let mut node = KillOnDrop(child.unwrap());
    let mut line = String::new();
    // The reader is closed after the first line.
    BufReader::new(reader).read_line(&mut line).unwrap();
    assert!(!line.is_empty());
    wait_for("the node", || {
        assert!(node.0.try_wait().unwrap().is_none(), "the node ended");
        process::probe(&server.http, "/-/ready").ok()
    });
    let sample = Sample {
        timestamp: now_ms(),
        value: 1.0,
    };
    let sent = vec![series(&[("__name__", "up")], vec![sample], vec![])];
    assert_eq!(remote_write(&server.http, sent).0, 204);
    process::send(node.0.id(), rustix::process::Signal::TERM).unwrap();
    assert!(node.0.wait().unwrap().success());
}
