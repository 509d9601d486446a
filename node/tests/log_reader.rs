//! `quorate server 2>&1 | head -1`: a node outlives whoever reads its log.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::Stdio;

use crate::support::{agent, now_ms, quorate, remote_write, series, wait_for};
use quorate_proto::v1::Sample;

#[test]
fn a_node_outlives_the_reader_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [http, grpc] = ports
        .each_ref()
        .map(|port| port.local_addr().unwrap().to_string());
    drop(ports);
    let (reader, writer) = std::io::pipe().unwrap();
    let mut server = quorate()
        .args([
            "server",
            "--node-id=1",
            "--replication-factor=1",
            "--shards=1",
            "--log-level=debug",
        ])
        .arg(format!("--data-dir={}", dir.path().join("data").display()))
        .args([format!("--http-listen={http}"), format!("--grpc-listen={grpc}")])
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let mut line = String::new();
    // Gone after it.
    BufReader::new(reader).read_line(&mut line).unwrap();
    assert!(!line.is_empty());
    wait_for("the node", || {
        let asked = agent().get(format!("http://{http}/-/ready")).call();
        assert!(server.try_wait().unwrap().is_none(), "the node ended");
        asked.is_ok_and(|answer| answer.status() == 200).then_some(())
    });
    let sample = Sample {
        timestamp: now_ms(),
        value: 1.0,
    };
    let sent = vec![series(&[("__name__", "up")], vec![sample], vec![])];
    assert_eq!(remote_write(&http, sent).0, 204);
    let pid = rustix::process::Pid::from_child(&server);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    assert!(server.wait().unwrap().success());
}
