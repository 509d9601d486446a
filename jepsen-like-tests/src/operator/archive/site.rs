//! The nodes and the stores of a sequence. The nodes run on loopback, so a sequence needs no testbed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_test_support::Server;
use tokio::runtime::Runtime;

use crate::http::Http;
use crate::operator::{ScenarioOptions, StoreKind};
use crate::process::{self, Process};
use crate::store::{self, Condition, Store};
use crate::testbed::flag;

/// How long a start or a command may take.
pub(super) const LIMIT: Duration = Duration::from_secs(120);
/// The node that clients use. It survives every recovery.
const FIRST: u64 = 1;

pub(super) struct Site {
    running: BTreeMap<u64, Process>,
    /// The members of the cluster.
    servers: Vec<Server>,
    /// The flags with which the members were bootstrapped.
    flags: Vec<String>,
    /// The number of the store in `store.url`.
    pub(super) own: usize,
    /// The settings in which a node differs from the others.
    pub(super) differences: BTreeMap<u64, (&'static str, String)>,
    pub(super) store: Store,
    store_kind: StoreKind,
    pub(super) runtime: Runtime,
    options: ScenarioOptions,
    steps: File,
    starts: u32,
}

impl Site {
    /// Creates a site on which no node runs yet.
    pub(super) fn new(options: &ScenarioOptions, store_kind: StoreKind) -> Result<Site> {
        let runtime = Runtime::new()?;
        let mut store = runtime.block_on(Store::start("127.0.0.1", options.seed))?;
        if store_kind == StoreKind::Minio {
            store.start_minio()?;
        }
        Ok(Site {
            running: BTreeMap::new(),
            servers: Vec::new(),
            flags: Vec::new(),
            own: 0,
            differences: BTreeMap::new(),
            store,
            store_kind,
            runtime,
            options: options.clone(),
            steps: File::create(options.out_dir.join("steps.log"))?,
            starts: 0,
        })
    }

    /// Adds a line to `steps.log`, with the time in the format of the nodes' logs.
    pub(super) fn note(&self, what: impl std::fmt::Display) {
        // A failed write is ignored, because the log only helps to understand a failure.
        let _unwritten = writeln!(&self.steps, "{:.3} {what}", jiff::Timestamp::now());
    }

    fn directory(&self, store: usize) -> PathBuf {
        self.store.directory().join(format!("store-{store}"))
    }

    pub(super) fn url(&self, store: usize) -> String {
        match self.store_kind {
            StoreKind::Directory => self.directory(store).display().to_string(),
            StoreKind::Mock => format!("{}/store-{store}", store::URL),
            StoreKind::Minio => format!("{}/store-{store}", Store::minio_url()),
        }
    }

    /// Returns the paths of the objects in the cluster's store, in a fixed order. The list is empty if the store is in
    /// a bucket.
    pub(super) fn object_files(&self) -> Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        if self.store_kind == StoreKind::Directory {
            for group in fs::read_dir(self.directory(self.own).join("objects"))? {
                for object in fs::read_dir(group?.path())? {
                    files.push(object?.path());
                }
            }
        }
        files.sort();
        Ok(files)
    }

    /// Creates an empty directory for a store, unless the directory exists.
    pub(super) fn provide(&self, store: usize) -> Result<()> {
        Ok(fs::create_dir_all(self.directory(store))?)
    }

    /// Runs `act` while the cluster's store refuses every request, or isn't mounted.
    pub(super) fn without_store<T>(&mut self, act: impl FnOnce(&mut Site) -> Result<T>) -> Result<T> {
        let mounted = self.directory(self.own);
        let aside = mounted.with_extension("aside");
        fs::rename(&mounted, &aside)?;
        self.store.set(Condition::Refuses(403));
        self.store.set_minio_refuses(true)?;
        let done = act(self);
        self.store.set(Condition::Working);
        self.store.set_minio_refuses(false)?;
        fs::rename(&aside, &mounted)?;
        done
    }

    pub(super) fn members(&self) -> usize {
        self.servers.len()
    }

    /// Replaces the cluster with a new one on empty disks. The flags in `once` apply only until the nodes are
    /// restarted.
    pub(super) fn bootstrap(&mut self, nodes: u64, once: &[String]) -> Result<()> {
        self.running.clear();
        let directory = self.store.directory().join(format!("cluster-{}", self.starts));
        let servers = (FIRST..=nodes).map(|id| Server::new(&directory, id));
        self.servers = servers.collect::<Result<_>>()?;
        fs::create_dir(directory)?;
        self.flags = vec![
            Server::peers_flag(&self.servers),
            format!("--replication-factor={nodes}"),
        ];
        self.restart_all(once)
    }

    /// Kills all nodes, starts them with the current `store.url` and with empty caches, and waits until they are ready.
    /// The flags in `once` apply only to this start.
    pub(super) fn restart_all(&mut self, once: &[String]) -> Result<()> {
        self.start_all(once)?;
        self.await_ready()
    }

    /// Like `restart_all`, but doesn't wait until the nodes are ready.
    pub(super) fn start_all(&mut self, once: &[String]) -> Result<()> {
        self.starts += 1;
        let starts = self.starts;
        let nodes = self.members();
        self.note(format_args!("start {starts} of {nodes} nodes {once:?}"));
        self.running.clear();
        for server in self.servers.clone() {
            let difference = self.differences.get(&server.id).cloned();
            let flags = [&self.flags, &self.store_flags_with(self.own, difference), once].concat();
            let process = self.start(server.clone(), "node", flags)?;
            self.running.insert(server.id, process);
        }
        Ok(())
    }

    /// Starts a process, whose log is named after its `role`.
    fn start(&self, mut server: Server, role: &str, mut flags: Vec<String>) -> Result<Process> {
        let name = format!("start-{:02}-{role}-{}.log", self.starts, server.id);
        server.log = self.options.out_dir.join(name);
        let mut program = Command::new(&self.options.binary);
        program.envs(self.options.environment.clone()).envs([
            ("QUORATE_OWN_METRICS_INTERVAL", "0"),
            ("QUORATE_ENABLE_ADMIN_API", "true"),
            ("QUORATE_DISK_RESERVE_BYTES", "1MiB"),
            ("QUORATE_BACKUP_INTERVAL", "0s"),
            ("QUORATE_TRACES_GROUPS", "1"),
            ("QUORATE_LOGS_GROUPS", "1"),
        ]);
        flags.push(format!("--node-id={}", server.id));
        server.start(program, &flags)
    }

    /// Returns a neighbour with an empty disk. A neighbour is a node that has the id of the first member, but is not a
    /// part of the cluster.
    pub(super) fn new_neighbour(&mut self) -> Result<Server> {
        self.starts += 1;
        let directory = self.store.directory().join(format!("neighbour-{}", self.starts));
        fs::create_dir(&directory)?;
        Server::new(&directory, FIRST)
    }

    /// Kills all nodes, and returns a neighbour with a copy of the first one's disk.
    pub(super) fn copy_first_disk(&mut self) -> Result<Server> {
        self.running.clear();
        let neighbour = self.new_neighbour()?;
        let mut copy = Command::new("cp");
        copy.arg("--archive")
            .arg(&self.servers[0].data_dir)
            .arg(&neighbour.data_dir);
        ensure!(copy.status()?.success(), "the data directory can't be copied");
        Ok(neighbour)
    }

    /// Starts a neighbour as a cluster of its own.
    pub(super) fn start_neighbour(&mut self, neighbour: &Server, mut flags: Vec<String>) -> Result<Process> {
        self.starts += 1;
        flags.push("--replication-factor=1".to_owned());
        self.start(neighbour.clone(), "neighbour", flags)
    }

    pub(super) fn await_ready(&mut self) -> Result<()> {
        for server in &self.servers {
            let node = self.running.get_mut(&server.id).context("a member doesn't run")?;
            node.await_ok(&server.http, "/-/ready", LIMIT)?;
        }
        Ok(())
    }

    /// Kills the first node, and returns another node that is still running.
    pub(super) fn kill_first(&mut self) -> Server {
        self.running.remove(&FIRST);
        self.servers[1].clone()
    }

    /// Kills all nodes but the first for good, and returns their ids.
    pub(super) fn lose_others(&mut self) -> Vec<u64> {
        self.running.retain(|id, _| *id == FIRST);
        self.servers.drain(1..).map(|server| server.id).collect()
    }

    /// Fails if a node has ended.
    pub(super) fn check_running(&mut self) -> Result<()> {
        self.running.values_mut().try_for_each(Process::check_running)
    }

    pub(super) fn http(&self) -> Http {
        Http::new(&self.servers[0].http, LIMIT)
    }

    /// The flags for a store, of which the first is `store.url`.
    pub(super) fn store_flags(&self, store: usize) -> Vec<String> {
        self.store_flags_with(store, None)
    }

    /// Like `store_flags`, but with another value for one setting.
    pub(super) fn store_flags_with(&self, store: usize, difference: Option<(&str, String)>) -> Vec<String> {
        let mut settings = self.store.settings(&self.url(store));
        if let Some((key, value)) = difference
            && let Some(setting) = settings.iter_mut().find(|setting| setting.0 == key)
        {
            setting.1 = value;
        }
        settings.iter().map(flag).collect()
    }

    /// Runs a `quorate` command against the cluster, and returns its output. Fails if the command is refused.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        self.run_at(&self.servers[0], line)
    }

    /// Like `run`, but against the given node.
    pub(super) fn run_at(&self, server: &Server, line: &str) -> Result<String> {
        self.run_with(line, &[format!("--endpoint={}", server.grpc)])
    }

    /// Like `run`, but for a command that works directly on a store.
    pub(super) fn run_on(&self, store: usize, line: &str) -> Result<String> {
        let mut arguments = self.store_flags(store);
        // Replace the flag for `store.url` with the bare URL, because these commands take it as a positional argument.
        arguments[0] = self.url(store);
        self.run_with(line, &arguments)
    }

    fn run_with(&self, line: &str, more: &[String]) -> Result<String> {
        let [out, errors] = ["out", "errors"].map(|name| self.store.directory().join(name));
        File::create(&errors)?;
        let mut command = Command::new(&self.options.binary);
        command.args(line.split(' ')).args(more);
        command.env("XDG_STATE_HOME", self.store.directory());
        let status = Process::spawn_with_output(line, command, File::create(&out)?, &errors)?.wait(LIMIT)?;
        let said = process::tail(&errors);
        self.note(format_args!("  quorate {line}: {status} {}", said.trim()));
        if !status.success() {
            bail!("quorate {line}: {said}");
        }
        Ok(fs::read_to_string(out)?)
    }
}
