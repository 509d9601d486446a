//! A cluster of `quorate server` processes that a test adds, kills and administers by the command line.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use quorate_test_support::Server;
use quorate_test_support::process::{self, KillOnDrop, Process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{TIMEOUT, quorate, say, unverifying_agent, wait_for};

const MAX_NODES: u64 = 5;
const SHARDS: u32 = 4;

/// A cluster whose nodes end with the test.
pub(crate) struct Nodes {
    /// All nodes, including those that have yet to join.
    servers: BTreeMap<u64, Server>,
    running: BTreeMap<u64, Process>,
    /// The nodes' directory, which is removed after they have ended.
    dir: TempDir,
    /// The flags of all nodes.
    settings: Vec<String>,
    /// The flags with which each node was last started, not including `settings`.
    flags: BTreeMap<u64, Vec<String>>,
    /// The token that commands log in with.
    pub(crate) token: Option<String>,
    /// The certificates that commands log in with, if the nodes have certificates.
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
    /// Bootstraps a cluster with a replica of each shard on each node, and returns when all nodes are ready.
    pub(crate) fn bootstrap(count: u64) -> Nodes {
        Nodes::new(&[]).bootstrapped(count, count)
    }

    /// Creates a cluster in which no node runs yet. Each node will get these flags.
    pub(crate) fn new(settings: &[String]) -> Nodes {
        let dir = tempfile::tempdir().unwrap();
        Nodes {
            servers: (1..=MAX_NODES)
                .map(|id| (id, Server::new(dir.path(), id).unwrap()))
                .collect(),
            dir,
            running: BTreeMap::new(),
            settings: settings.to_vec(),
            flags: BTreeMap::new(),
            token: None,
            certificates: None,
            environment: Vec::new(),
        }
    }

    /// Bootstraps a cluster with this replication factor, and returns when all nodes are ready.
    pub(crate) fn bootstrapped(mut self, count: u64, factor: u64) -> Nodes {
        self.start_initial_members(count, factor, |_| Vec::new());
        self.await_all_ready();
        self
    }

    /// Starts the nodes of a new cluster. Each node also gets its own flags from `own`.
    pub(crate) fn start_initial_members(
        &mut self,
        count: u64,
        factor: u64,
        own: impl Fn(u64) -> Vec<String>,
    ) {
        let peers = Server::peers_flag(self.servers.values().filter(|server| server.id <= count));
        for id in 1..=count {
            let mut flags = vec![
                format!("--node-id={id}"),
                peers.clone(),
                format!("--replication-factor={factor}"),
            ];
            flags.extend(own(id));
            if !self
                .settings
                .iter()
                .chain(&flags)
                .any(|flag| flag.starts_with("--shards"))
            {
                flags.push(format!("--shards={SHARDS}"));
            }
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

    /// Invites the next node, and starts it with the flags `own` in addition to the common ones.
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
        let mut program = quorate();
        // Turn off the node's own metrics, because checksums can be compared only while nothing is written.
        program
            .env("QUORATE_OWN_METRICS_INTERVAL", "0")
            .envs(self.environment.clone());
        program.env("QUORATE_DISK_RESERVE_BYTES", "1MiB");
        let all = [&self.settings[..], flags].concat();
        self.running
            .insert(id, self.servers[&id].start(program, &all).unwrap());
        self.flags.insert(id, flags.to_vec());
    }

    fn await_ready(&mut self, id: u64) {
        wait_for(&format!("the start of node {id}"), || {
            assert!(self.is_running(id), "node {id} has ended");
            self.readiness(id)?.0.then_some(())
        });
    }

    /// Returns whether a node is ready, and the body of its response. Returns `None` if the node doesn't respond.
    pub(crate) fn readiness(&self, id: u64) -> Option<(bool, String)> {
        let scheme = if self.certificates.is_some() {
            "https"
        } else {
            "http"
        };
        let request = unverifying_agent().get(format!("{scheme}://{}/-/ready", self.http(id)));
        // Use a short timeout, because a joining node has its port open but responds only once it has been admitted.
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

    /// Whether a node is running. If the node has exited on its own, its process handle is dropped.
    pub(crate) fn is_running(&mut self, id: u64) -> bool {
        self.running
            .retain(|other, node| *other != id || node.try_wait().unwrap().is_none());
        self.running.contains_key(&id)
    }

    /// Stops a node gracefully, so that it flushes.
    pub(crate) fn stop(&mut self, id: u64) {
        self.running.remove(&id).unwrap().terminate(TIMEOUT).unwrap();
    }

    /// Starts a node that has ended, and returns when it is ready.
    pub(crate) fn restart(&mut self, id: u64) {
        self.start_again(id);
        self.await_ready(id);
    }

    /// Starts a node that has ended, with its previous flags. Doesn't wait for it to be ready.
    pub(crate) fn start_again(&mut self, id: u64) {
        let flags = self.flags[&id].clone();
        self.start(id, &flags);
    }

    /// Gives a node a further flag from its next start on.
    pub(crate) fn add_flag(&mut self, id: u64, flag: String) {
        self.flags.get_mut(&id).unwrap().push(flag);
    }

    /// Shifts the clock by `error_days` for all nodes that start from now on.
    pub(crate) fn set_clock(&mut self, error_days: i64) {
        self.set_clock_minutes(error_days * 24 * 60);
    }

    pub(crate) fn set_clock_minutes(&mut self, error_minutes: i64) {
        let folders = std::fs::read_dir("/usr/lib").unwrap().flatten();
        let mut files = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
        let library = files
            .find(|file| file.exists())
            .expect("libfaketime is missing; run scripts/setup.sh");
        let faked = [
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME", format!("{error_minutes:+}m")),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
        ];
        self.environment = faked.into_iter().filter(|_| error_minutes != 0).collect();
    }

    /// Waits until a node has logged this text since its last start.
    pub(crate) fn await_log(&self, id: u64, text: &str) {
        wait_for(text, || self.log(id).find(text));
    }

    pub(crate) fn data_dir(&self, id: u64) -> PathBuf {
        self.servers[&id].data_dir.clone()
    }

    /// Ends a node at once, as a crash would.
    pub(crate) fn kill(&mut self, id: u64) {
        drop(self.running.remove(&id).unwrap());
    }

    /// Waits until a node ends on its own, and returns its status and its log.
    pub(crate) fn await_exit(&mut self, id: u64) -> (ExitStatus, String) {
        let status = self.running.remove(&id).unwrap().wait(TIMEOUT).unwrap();
        (status, self.log(id))
    }

    pub(crate) fn log(&self, id: u64) -> String {
        std::fs::read_to_string(&self.servers[&id].log).unwrap()
    }

    /// The lines at the level ERROR in the logs of the running nodes.
    pub(crate) fn logged_errors(&self) -> Vec<String> {
        let text: String = self.running.keys().map(|&id| self.log(id)).collect();
        let errors = text.lines().filter(|line| line.contains(" ERROR "));
        errors.map(str::to_owned).collect()
    }

    /// Writes `text` to a file, and runs a command line with that file as its last argument. Retries until the command
    /// succeeds.
    pub(crate) fn apply(&self, line: &str, text: &str) {
        let file = self.dir.path().join("applied.yml");
        std::fs::write(&file, text).unwrap();
        // The command may need retries, because the rules group is created a moment after the start.
        let line = format!("{line} {}", file.display());
        wait_for(&line, || self.try_run(&line).is_success.then_some(()));
    }

    pub(crate) fn http(&self, id: u64) -> &str {
        &self.servers[&id].http
    }

    pub(crate) fn grpc(&self, id: u64) -> &str {
        &self.servers[&id].grpc
    }

    /// The gRPC addresses of all nodes, present and future.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.servers.values().map(|node| node.grpc.clone()).collect()
    }

    /// A command line that talks to any running node.
    pub(crate) fn command(&self, line: &str) -> Command {
        let endpoints: Vec<&str> = self.running.keys().map(|&id| self.grpc(id)).collect();
        let mut command = quorate();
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
        let mut running = KillOnDrop(command.spawn().unwrap());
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

    /// Returns a node's entry in the membership, or null if it is not a member.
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

    /// Waits until every group has `count` replicas with equal content, and every shard has samples. Returns the
    /// checksum of each shard.
    pub(crate) fn equal_checksums(&self, count: usize) -> Vec<Value> {
        // Retry, because a replica is erased only a moment after it has left its group, and followers learn of the last
        // commit with a delay.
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
        let logs = self.servers.values().map(|server| server.log.clone());
        print_logs_on_failure(logs.chain([self.dir.path().join("stderr")]));
    }
}

/// Prints the end of each log if the test is failing.
pub(crate) fn print_logs_on_failure(logs: impl Iterator<Item = PathBuf>) {
    for log in logs.filter(|log| std::thread::panicking() && log.exists()) {
        say(format_args!("--- {}\n{}", log.display(), process::tail(&log)));
    }
}
