//! Starts nodes that have certificates, and runs commands as their administrator.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_test_support::Server;
use quorate_test_support::process::Process;
use serde_json::Value;

use super::commands::{output, succeeded, write_text};
use super::{TIMEOUT, quorate, wait_for};

/// A node. It ends with the test.
pub(crate) struct Node {
    process: Process,
    pub(crate) http: String,
    pub(crate) grpc: String,
}

impl Node {
    /// Starts one node with certificates and these settings. Returns when the node responds.
    pub(crate) fn start(dir: &Path, settings: &[String]) -> Node {
        let mut all = vec!["--replication-factor=1".to_owned(), certificates_of(dir, 1)];
        all.extend_from_slice(settings);
        let node = Node::start_as(dir, Server::new(dir, 1).unwrap(), &all);
        wait_for("the node's start", || {
            succeeded(&mut node.admin(dir, &["cluster", "status"]))
        });
        node
    }

    /// Starts a node without waiting for it. All starts of all nodes append to the file `log` in `dir`.
    pub(crate) fn start_as(dir: &Path, server: Server, settings: &[String]) -> Node {
        let mut command = server.command(quorate());
        let log = dir.join("log");
        command
            .args(["--shards=2", &format!("--node-id={}", server.id)])
            .args(settings);
        let out = File::options().create(true).append(true).open(&log).unwrap();
        Node {
            process: Process::spawn_with_output("the node", command, out, &log).unwrap(),
            http: server.http,
            grpc: server.grpc,
        }
    }

    /// Returns the node's command line, which every user of this machine can see.
    pub(crate) fn command_line(&self) -> String {
        std::fs::read_to_string(format!("/proc/{}/cmdline", self.process.pid())).unwrap()
    }

    /// Stops the node gracefully, and starts it with other settings.
    pub(crate) fn restart(&mut self, dir: &Path, server: Server, settings: &[String]) {
        self.process.terminate(TIMEOUT).unwrap();
        *self = Node::start_as(dir, server, settings);
    }

    /// Returns a command that calls this node as the administrator.
    pub(crate) fn admin(&self, dir: &Path, arguments: &[&str]) -> Command {
        admin(dir, &self.grpc, arguments)
    }
}

/// Returns a command that calls `endpoint` as the administrator, with the certificates in `dir`.
pub(crate) fn admin(dir: &Path, endpoint: &str, arguments: &[&str]) -> Command {
    let mut command = quorate();
    command
        .args(arguments)
        .args(["--endpoint", endpoint, "--certificates-dir"]);
    command.arg(dir.join("certificates/admin"));
    command
}

pub(crate) fn certificates_of(dir: &Path, node: u64) -> String {
    let folder = dir.join(format!("certificates/node-{node}"));
    format!("--certificates-dir={}", folder.display())
}

pub(crate) fn certificates(dir: &Path) {
    output(
        quorate()
            .args(["cert", "init", "--nodes", "1=127.0.0.1", "--out"])
            .arg(dir.join("certificates")),
    );
}

/// Returns the timestamps of the first series in the response to a range selector, in milliseconds.
pub(crate) fn times(data: &Value) -> BTreeSet<i64> {
    let values = data["result"][0]["values"].as_array().into_iter().flatten();
    values
        .map(|pair| (pair[0].as_f64().unwrap() * 1_000.0).round() as i64)
        .collect()
}

/// Sets a writer's stop flag when dropped. Otherwise a failing test would hang, because `thread::scope` waits for the
/// writer's thread.
pub(crate) struct Stop<'a>(pub(crate) &'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Writes one sample at a time until `stop` is set. The values count up from `written`, which is incremented after each
/// acknowledgement.
pub(crate) fn write_until(stop: &AtomicBool, written: &AtomicU64, mut command: impl FnMut() -> Command) {
    while !stop.load(Ordering::Relaxed) {
        let next = written.load(Ordering::Relaxed);
        write_text(
            &mut command(),
            &format!("acknowledged{{number=\"{next}\"}} {next}\n"),
        );
        written.store(next + 1, Ordering::Relaxed);
    }
}
