//! Nodes with certificates, and what their administrator does.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde_json::Value;

use super::{quorate, wait_for};

/// A node. It ends with the test.
pub(crate) struct Node {
    child: Child,
    pub(crate) http: String,
    pub(crate) grpc: String,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// An address that is free now, and that no running test has been given before. Its port is below the kernel's range for
/// outgoing connections, so that none of those takes it before a node does.
pub(crate) fn free_address() -> String {
    // Tests run in several processes, and a stopped node's port looks free. So each port is held by the name of a socket.
    static GIVEN: Mutex<Vec<UnixDatagram>> = Mutex::new(Vec::new());
    let reserve = |port: &u16| {
        let name = SocketAddr::from_abstract_name(format!("quorate-test-port-{port}")).unwrap();
        UnixDatagram::bind_addr(&name)
            .map(|held| GIVEN.lock().unwrap().push(held))
            .is_ok()
    };
    let ports = (0..1_000).map(|_| rand::random_range(20_000..32_000));
    let mut addresses = ports.filter(reserve).map(|port| format!("127.0.0.1:{port}"));
    let free = addresses.find(|address| TcpListener::bind(address).is_ok());
    free.expect("no port on loopback is free")
}

impl Node {
    /// One node with certificates and these settings. Returns when it answers.
    pub(crate) fn start(dir: &Path, settings: &[String]) -> Node {
        let mut all = vec!["--replication-factor=1".to_owned(), certificates_of(dir, 1)];
        all.extend_from_slice(settings);
        let node = Node::start_as(dir, 1, (free_address(), free_address()), &all);
        wait_for("the node's start", || {
            let asked = node.admin(dir, &["cluster", "status"]).output().unwrap();
            asked.status.success().then_some(())
        });
        node
    }

    pub(crate) fn start_as(dir: &Path, id: u64, (http, grpc): (String, String), settings: &[String]) -> Node {
        let log = File::options()
            .create(true)
            .append(true)
            .open(dir.join("log"))
            .unwrap();
        let child = quorate()
            .args(["server", "--shards=2"])
            .arg(format!("--node-id={id}"))
            .arg(format!("--http-listen={http}"))
            .arg(format!("--grpc-listen={grpc}"))
            .arg(format!("--data-dir={}", dir.join(format!("data-{id}")).display()))
            .args(settings)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        Node { child, http, grpc }
    }

    /// What everybody on this machine can see of it.
    pub(crate) fn command_line(&self) -> String {
        std::fs::read_to_string(format!("/proc/{}/cmdline", self.child.id())).unwrap()
    }

    /// Stops it in order, and starts it with other settings.
    pub(crate) fn restart(&mut self, dir: &Path, id: u64, settings: &[String]) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success());
        *self = Node::start_as(dir, id, (self.http.clone(), self.grpc.clone()), settings);
    }

    /// A command of the administrator.
    pub(crate) fn admin(&self, dir: &Path, arguments: &[&str]) -> Command {
        let mut command = quorate();
        command
            .args(arguments)
            .args(["--endpoint", &self.grpc, "--certificates-dir"])
            .arg(dir.join("certificates/admin"));
        command
    }
}

pub(crate) fn certificates_of(dir: &Path, node: u64) -> String {
    let folder = dir.join(format!("certificates/node-{node}"));
    format!("--certificates-dir={}", folder.display())
}

pub(crate) fn output(command: &mut Command) -> String {
    let done = command.stderr(Stdio::piped()).output().unwrap();
    let (said, complained) = (
        String::from_utf8(done.stdout).unwrap(),
        String::from_utf8_lossy(&done.stderr),
    );
    assert!(done.status.success(), "{command:?}: {said}{complained}");
    said
}

pub(crate) fn certificates(dir: &Path) {
    output(
        quorate()
            .args(["cert", "init", "--nodes", "1=127.0.0.1", "--out"])
            .arg(dir.join("certificates")),
    );
}

/// The times at which a series has samples, by an answer to a range selector.
pub(crate) fn times(data: &Value) -> BTreeSet<i64> {
    let values = data["result"][0]["values"].as_array().into_iter().flatten();
    values
        .map(|pair| (pair[0].as_f64().unwrap() * 1_000.0).round() as i64)
        .collect()
}

/// Ends a writer also when the test fails: a scope waits for its threads.
pub(crate) struct Stop<'a>(pub(crate) &'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Writes a sample with each value from `written` on until told to stop, each acknowledged before the next.
pub(crate) fn write_until(stop: &AtomicBool, written: &AtomicU64, mut command: impl FnMut() -> Command) {
    while !stop.load(Ordering::Relaxed) {
        let next = written.load(Ordering::Relaxed);
        let mut writer = command()
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let sample = format!("acknowledged{{number=\"{next}\"}} {next}\n");
        writer.stdin.take().unwrap().write_all(sample.as_bytes()).unwrap();
        let done = writer.wait_with_output().unwrap();
        assert!(
            done.status.success(),
            "{next}: {}",
            String::from_utf8_lossy(&done.stderr)
        );
        written.store(next + 1, Ordering::Relaxed);
    }
}
