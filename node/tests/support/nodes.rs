//! A cluster of `quorate server` processes that a test adds, kills and administers by the command line.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::secured::free_address;
use super::{quorate_or_mutant, say, unverifying_agent, wait_for};

const MAX_NODES: u64 = 5;
const SHARDS: u32 = 4;
/// How many lines of each node's log a failed test prints.
const LOG_LINES: usize = 60;

struct Addresses {
    http: String,
    grpc: String,
}

/// The nodes end with the test.
pub(crate) struct Nodes {
    dir: TempDir,
    /// Also of the nodes that have yet to join.
    addresses: BTreeMap<u64, Addresses>,
    running: BTreeMap<u64, Child>,
    /// The flags of all nodes.
    settings: Vec<String>,
    /// The flags with which each node was last started.
    flags: BTreeMap<u64, Vec<String>>,
    /// What commands log in with.
    pub(crate) token: Option<String>,
    /// The same for nodes with certificates.
    pub(crate) certificates: Option<PathBuf>,
    /// The environment of the nodes that start from now on.
    environment: Vec<(&'static str, String)>,
}

/// How a command has ended.
pub(crate) struct Outcome {
    pub(crate) is_success: bool,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Nodes {
    /// Founds a cluster with a replica of each shard on each node, and returns when all nodes are ready.
    pub(crate) fn found(count: u64) -> Nodes {
        Nodes::new(&[]).founded(count, count)
    }

    /// No node runs yet. Each will get these flags.
    pub(crate) fn new(settings: &[String]) -> Nodes {
        let addresses = || Addresses {
            http: free_address(),
            grpc: free_address(),
        };
        Nodes {
            dir: tempfile::tempdir().unwrap(),
            addresses: (1..=MAX_NODES).map(|id| (id, addresses())).collect(),
            running: BTreeMap::new(),
            settings: settings.to_vec(),
            flags: BTreeMap::new(),
            token: None,
            certificates: None,
            environment: Vec::new(),
        }
    }

    /// Founds a cluster with this replication factor, and returns when all nodes are ready.
    pub(crate) fn founded(mut self, count: u64, factor: u64) -> Nodes {
        self.start_founders(count, factor, |_| Vec::new());
        self.await_all_ready();
        self
    }

    /// Starts the nodes of a new cluster, each with `own` flags too.
    pub(crate) fn start_founders(&mut self, count: u64, factor: u64, own: impl Fn(u64) -> Vec<String>) {
        let peers: Vec<String> = (1..=count).map(|id| format!("{id}={}", self.grpc(id))).collect();
        for id in 1..=count {
            let mut flags = vec![
                format!("--node-id={id}"),
                format!("--peers={}", peers.join(",")),
                format!("--shards={SHARDS}"),
                format!("--replication-factor={factor}"),
            ];
            flags.extend(own(id));
            self.start(id, &flags);
        }
    }

    pub(crate) fn await_all_ready(&mut self) {
        for id in Vec::from_iter(self.running.keys().copied()) {
            self.await_ready(id);
        }
    }

    /// Invites and starts the next node, which must get this id.
    pub(crate) fn join(&mut self, id: u64) {
        self.start_joining(id, &[]);
        self.await_ready(id);
        wait_for("the new node's appearance", || {
            (self.member(id)["up"] == true).then_some(())
        });
    }

    /// Invites the next node, and starts it with `own` flags too.
    pub(crate) fn start_joining(&mut self, id: u64, own: &[String]) {
        let invitation: Value =
            serde_json::from_str(&self.run("cluster invite --host 127.0.0.1 --json")).unwrap();
        let members = invitation["join"].as_array().unwrap().iter();
        let members: Vec<&str> = members.map(|address| address.as_str().unwrap()).collect();
        let flags = [
            format!("--join={}", members.join(",")),
            format!("--join-token={}", invitation["token"].as_str().unwrap()),
        ];
        self.start(id, &[&flags[..], own].concat());
    }

    pub(crate) fn start(&mut self, id: u64, flags: &[String]) {
        let log = File::create(self.log(id)).unwrap();
        let child = quorate_or_mutant()
            .args(["server", "--disk-reserve-bytes=1MiB"])
            .arg(format!("--http-listen={}", self.http(id)))
            .arg(format!("--grpc-listen={}", self.grpc(id)))
            .arg(format!("--data-dir={}", self.data_dir(id).display()))
            .args(&self.settings)
            .args(flags)
            // Checksums can be compared only when nothing is written.
            .env("QUORATE_OWN_METRICS_INTERVAL", "0")
            .envs(self.environment.clone())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        self.running.insert(id, child);
        self.flags.insert(id, flags.to_vec());
    }

    fn await_ready(&mut self, id: u64) {
        wait_for(&format!("the start of node {id}"), || {
            assert!(self.is_running(id), "node {id} has ended");
            self.readiness(id)?.0.then_some(())
        });
    }

    /// Whether a node is ready, and what it says; `None` if it doesn't answer.
    pub(crate) fn readiness(&self, id: u64) -> Option<(bool, String)> {
        let scheme = if self.certificates.is_some() {
            "https"
        } else {
            "http"
        };
        let request = unverifying_agent().get(format!("{scheme}://{}/-/ready", self.http(id)));
        // A node with `join` has its port open, but serves only once it is admitted.
        let request = request
            .config()
            .timeout_global(Some(Duration::from_secs(2)))
            .build();
        let mut response = request.call().ok()?;
        Some((
            response.status().is_success(),
            response.body_mut().read_to_string().ok()?,
        ))
    }

    /// Forgets a node that has ended on its own.
    pub(crate) fn is_running(&mut self, id: u64) -> bool {
        self.running
            .retain(|other, child| *other != id || child.try_wait().unwrap().is_none());
        self.running.contains_key(&id)
    }

    /// Has a node flush and end.
    pub(crate) fn stop(&mut self, id: u64) {
        kill_process(Pid::from_child(&self.running[&id]), Signal::TERM).unwrap();
        let (status, log) = self.await_exit(id);
        assert!(status.success(), "{log}");
    }

    /// Starts a node that has ended, and returns when it is ready.
    pub(crate) fn restart(&mut self, id: u64) {
        self.start_again(id);
        self.await_ready(id);
    }

    /// Starts a node that has ended.
    pub(crate) fn start_again(&mut self, id: u64) {
        let flags = self.flags[&id].clone();
        self.start(id, &flags);
    }

    /// The nodes that start from now on have clocks that are wrong by this many days.
    pub(crate) fn set_clock(&mut self, error_days: i64) {
        let folders = std::fs::read_dir("/usr/lib").unwrap().flatten();
        let mut files = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
        let library = files
            .find(|file| file.exists())
            .expect("libfaketime is missing; run scripts/setup.sh");
        let faked = [
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME", format!("{error_days:+}d")),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ];
        self.environment = faked.into_iter().filter(|_| error_days != 0).collect();
    }

    /// Waits until a node has logged this text since its last start.
    pub(crate) fn await_log(&self, id: u64, text: &str) {
        wait_for(text, || {
            std::fs::read_to_string(self.log(id))
                .unwrap()
                .contains(text)
                .then_some(())
        });
    }

    pub(crate) fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("data-{id}"))
    }

    /// Ends a node at once, as a crash would.
    pub(crate) fn kill(&mut self, id: u64) {
        let mut child = self.running.remove(&id).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Waits until a node ends on its own, and returns its status and its log.
    pub(crate) fn await_exit(&mut self, id: u64) -> (ExitStatus, String) {
        let child = self.running.get_mut(&id).unwrap();
        let status = wait_for(&format!("the exit of node {id}"), || child.try_wait().unwrap());
        self.running.remove(&id);
        (status, std::fs::read_to_string(self.log(id)).unwrap())
    }

    fn log(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("log-{id}"))
    }

    /// The lines at the level ERROR in the logs of the running nodes.
    pub(crate) fn logged_errors(&self) -> Vec<String> {
        let logs = self
            .running
            .keys()
            .map(|&id| std::fs::read_to_string(self.log(id)).unwrap());
        let text: String = logs.collect();
        let errors = text.lines().filter(|line| line.contains(" ERROR "));
        errors.map(str::to_owned).collect()
    }

    /// Runs a command line with a file that holds `text` as its last argument, until it succeeds.
    pub(crate) fn apply(&self, line: &str, text: &str) {
        let file = self.dir.path().join("applied.yml");
        std::fs::write(&file, text).unwrap();
        // The rules group is founded a moment after the start.
        let line = format!("{line} {}", file.display());
        wait_for(&line, || self.try_run(&line).is_success.then_some(()));
    }

    pub(crate) fn http(&self, id: u64) -> &str {
        &self.addresses[&id].http
    }

    pub(crate) fn grpc(&self, id: u64) -> &str {
        &self.addresses[&id].grpc
    }

    /// The gRPC addresses of all nodes, present and future.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.addresses.values().map(|node| node.grpc.clone()).collect()
    }

    /// A command line that talks to any running node.
    pub(crate) fn command(&self, line: &str) -> Command {
        let endpoints: Vec<&str> = self.running.keys().map(|&id| self.grpc(id)).collect();
        let mut command = quorate_or_mutant();
        command
            .args(line.split(' '))
            .env("QUORATE_ENDPOINT", endpoints.join(","))
            .envs(self.token.iter().map(|token| ("QUORATE_TOKEN", token)))
            .envs(
                self.certificates
                    .iter()
                    .map(|folder| ("QUORATE_CERTIFICATES_DIR", folder)),
            )
            .env("XDG_STATE_HOME", self.dir.path())
            .stdin(Stdio::null());
        command
    }

    /// Runs a command line until it ends, which it must do in time.
    pub(crate) fn try_run(&self, line: &str) -> Outcome {
        let [stdout, stderr] = ["stdout", "stderr"].map(|name| self.dir.path().join(name));
        let mut command = self.command(line);
        command.stdout(File::create(&stdout).unwrap());
        command.stderr(File::create(&stderr).unwrap());
        let mut running = Running(command.spawn().unwrap());
        let status = wait_for(line, || running.0.try_wait().unwrap());
        Outcome {
            is_success: status.success(),
            stdout: std::fs::read_to_string(stdout).unwrap(),
            stderr: std::fs::read_to_string(stderr).unwrap(),
        }
    }

    /// The output of a command line that must succeed.
    pub(crate) fn run(&self, line: &str) -> String {
        let started = Instant::now();
        let Outcome {
            is_success,
            stdout,
            stderr,
        } = self.try_run(line);
        assert!(is_success, "{line}:\n{stdout}{stderr}");
        if started.elapsed().as_secs() >= 2 {
            say(format_args!("{line} took {:.1?}", started.elapsed()));
        }
        stdout
    }

    /// Asserts that a command line fails with a message that contains `reason`.
    pub(crate) fn assert_refused(&self, line: &str, reason: &str) {
        let Outcome {
            is_success,
            stdout,
            stderr,
        } = self.try_run(line);
        assert!(
            !is_success && stderr.contains(reason),
            "{line}:\n{stdout}{stderr}"
        );
    }

    /// The field `membership` of `quorate cluster status --json`.
    pub(crate) fn membership(&self) -> Value {
        let mut status: Value = serde_json::from_str(&self.run("cluster status --json")).unwrap();
        status["membership"].take()
    }

    /// A node's entry in it; null if it is no member.
    pub(crate) fn member(&self, id: u64) -> Value {
        let membership = self.membership();
        let mut members = membership["members"].as_array().unwrap().iter();
        members
            .find(|member| member["id"] == id)
            .cloned()
            .unwrap_or_default()
    }

    /// Waits until every group, the rules group included, has exactly these voters and no move.
    pub(crate) fn await_voters(&self, expected: &[u64]) {
        wait_for(&format!("the placement on nodes {expected:?}"), || {
            let membership = self.membership();
            let groups = membership["groups"].as_array().unwrap();
            let is_placed = |group: &Value| {
                let mut voters: Vec<u64> = serde_json::from_value(group["voters"].clone()).unwrap();
                voters.sort_unstable();
                voters == expected
            };
            let has_rules = groups.iter().any(|group| group["group"] == 0x1_0000);
            (has_rules && groups.iter().all(is_placed) && membership["moves"] == json!([])).then_some(())
        });
    }

    /// Asserts that each shard has this many replicas, with the same content. Returns the checksum of each shard.
    pub(crate) fn equal_checksums(&self, count: usize) -> Vec<Value> {
        // A replica is erased a moment after it has left, and followers learn of the last commit a moment later too.
        wait_for("equal checksums", || {
            let checksums: Value = serde_json::from_str(&self.run("cluster checksums --json")).unwrap();
            let groups = checksums["groups"].as_array().unwrap();
            let is_equal = |group: &Value| {
                group["verdict"] == "equal" && group["replicas"].as_array().unwrap().len() == count
            };
            let shards = Vec::from_iter(
                groups
                    .iter()
                    .filter(|group| group["group"].as_u64() <= Some(0xffff)),
            );
            let has_samples =
                !shards.is_empty() && shards.iter().all(|shard| shard["replicas"][0]["samples"] != 0);
            let of_shards = shards
                .iter()
                .map(|shard| shard["replicas"][0]["checksum"].clone());
            (has_samples && groups.iter().all(is_equal)).then(|| of_shards.collect())
        })
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        std::mem::take(&mut self.running)
            .into_values()
            .map(Running)
            .for_each(drop);
        if !std::thread::panicking() {
            return;
        }
        let logs = self.addresses.keys().map(|&id| self.log(id));
        for path in logs.chain([self.dir.path().join("stderr")]) {
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let last = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
            say(format_args!("--- {}\n{last}", path.display()));
        }
    }
}

/// A process that is killed if the test fails before it ends.
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
