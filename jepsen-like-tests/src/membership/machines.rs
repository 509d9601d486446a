//! A fixed set of addresses, on which nodes bootstrap a cluster, join, are killed and leave. Clients know all addresses
//! from the start, and a node that joins takes over the address of one that has left.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quorate_client::{Client, InviteRequest, MembershipStatus};
use quorate_test_support::Server;
use rustix::process::Signal;

use crate::certificates::{self, Login};
use crate::cluster::{Node, client_of_all, without_own_series};
use crate::history::{Action, Recorder, Stage};
use crate::process::Process;
use crate::workload::now_ms;
use crate::{ports, upgrade, wait};

/// The number of initial members, and of the voters of each shard.
pub(super) const REPLICATION_FACTOR: usize = 3;
/// How long a node may take to start or to stop, and the cluster to accept a command.
pub(super) const LIMIT: Duration = Duration::from_secs(120);
/// The message that a node logs before it exits because it is no longer a member.
pub(super) const REMOVED: &str = "was removed from the cluster";
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// The programs under test.
#[derive(Debug, Clone)]
pub struct Programs {
    /// The `quorate` that changes its members.
    pub binary: PathBuf,
    /// The binary of an earlier release. If it is set, the cluster is bootstrapped with it, and upgraded to `binary`
    /// under load before the first change.
    pub from: Option<PathBuf>,
}

/// The size of a cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    /// The maximum number of nodes at a time.
    pub(super) machines: u64,
    pub(super) shards: u32,
    /// The nodes' flush interval. Only flushed data is sent as a snapshot.
    pub(super) flush_interval: Duration,
}

/// A node with its directory.
#[derive(Debug)]
struct Installation {
    /// The node's id, which is unknown until the cluster lists the node.
    id: Option<u64>,
    directory: PathBuf,
    /// The flags by which the node finds its cluster.
    flags: Vec<String>,
    process: Option<Process>,
    starts: u32,
    is_ready: bool,
    /// Whether the node may exit because it was removed.
    is_leaving: bool,
}

#[derive(Debug)]
struct Machine {
    /// The machine's addresses. The `id` in it is the number of the machine, not of a node.
    address: Node,
    client: Client,
    node: Option<Installation>,
}

/// The machines and their processes. A process is killed when the thread that started it ends, so all calls have to
/// come from one thread.
#[derive(Debug)]
pub(super) struct Machines {
    all: Vec<Machine>,
    /// The binary with which nodes are started from now on.
    program: PathBuf,
    is_release: bool,
    directory: PathBuf,
    recorder: Recorder,
    installations: usize,
    /// Counts the requests for the status, which go to each node in turn.
    turn: usize,
    newest_index: u64,
    pub(super) shape: Shape,
    /// The id of every node so far.
    pub(super) ids: Vec<u64>,
    /// The nodes that were removed, with their directories.
    pub(super) removed: Vec<(u64, PathBuf)>,
    /// When nodes were killed, in milliseconds since the Unix epoch.
    pub(super) kills_ms: Vec<i64>,
}

impl Machines {
    /// Bootstraps a cluster on the first three machines, and waits until it is ready.
    pub(super) fn bootstrap(
        programs: &Programs,
        shape: Shape,
        directory: &Path,
        recorder: &Recorder,
    ) -> Result<Machines> {
        let program = programs.from.as_ref().unwrap_or(&programs.binary);
        let certificates = directory.join("certificates");
        let names = "1=127.0.0.1,2=127.0.0.1,3=127.0.0.1";
        certificates::make(program, &["init", "--nodes", names], &certificates)?;
        let login = Login::read(&certificates.join("admin"))?;
        let mut all = Vec::new();
        for id in 1..=shape.machines {
            let address = Node {
                id,
                pid: 0,
                http: ports::free_address()?,
                grpc: ports::free_address()?,
                dir: PathBuf::new(),
                login: Some(login.clone()),
            };
            let client = address
                .client()
                .max_attempts(1)
                .timeout(STATUS_TIMEOUT)
                .connect()?;
            all.push(Machine {
                address,
                client,
                node: None,
            });
        }
        let initial = all.iter().take(REPLICATION_FACTOR);
        let peers =
            Vec::from_iter(initial.map(|machine| format!("{}={}", machine.address.id, machine.address.grpc)));
        let mut machines = Machines {
            all,
            program: program.clone(),
            is_release: programs.from.is_some(),
            directory: directory.to_owned(),
            recorder: recorder.clone(),
            installations: 0,
            turn: 0,
            newest_index: 0,
            shape,
            ids: (1..).take(REPLICATION_FACTOR).collect(),
            removed: Vec::new(),
            kills_ms: Vec::new(),
        };
        for (at, id) in machines.ids.clone().into_iter().enumerate() {
            let flags = vec![
                format!("--node-id={id}"),
                format!("--peers={}", peers.join(",")),
                format!("--shards={}", shape.shards),
                format!("--replication-factor={REPLICATION_FACTOR}"),
            ];
            let own = machines.install(at, Some(id), flags)?;
            std::fs::rename(certificates.join(format!("node-{id}")), own.join("certificates"))?;
            machines.start(at)?;
        }
        machines.await_ready()?;
        Ok(machines)
    }

    /// Upgrades the nodes to `program` one after another, and finalizes the upgrade.
    pub(super) async fn upgrade(&mut self, program: &Path) -> Result<()> {
        self.program = program.to_owned();
        self.is_release = false;
        for id in self.ids.clone() {
            let at = self.position(id)?;
            let mut process = self.take_process(at, id)?;
            process.signal(Signal::TERM)?;
            process.wait(LIMIT)?;
            self.restart(id)?;
        }
        upgrade::finalize(&self.running()).await
    }

    /// Invites a node, and starts it on a free machine.
    pub(super) async fn join(&mut self) -> Result<()> {
        let free = self.all.iter().position(|machine| machine.node.is_none());
        let at = free.context("no machine is free")?;
        let request = InviteRequest {
            host: "127.0.0.1".into(),
            ..InviteRequest::default()
        };
        let client = self.client()?;
        let invitation = wait::until_async("an invitation", LIMIT, async || {
            Ok(client.invite(&request).await?)
        })
        .await?;
        let flags = vec![
            format!("--join={}", invitation.join.join(",")),
            format!("--join-token={}", invitation.token),
        ];
        self.install(at, None, flags)?;
        self.start(at)
    }

    /// Makes the directory of a new node, and returns it.
    fn install(&mut self, at: usize, id: Option<u64>, flags: Vec<String>) -> Result<PathBuf> {
        self.installations += 1;
        let directory = self.directory.join(format!("node-{}", self.installations));
        // Every node gets the certificate authority, so that the cluster can still sign certificates after any node is
        // removed.
        std::fs::create_dir_all(directory.join("authority"))?;
        for file in std::fs::read_dir(self.directory.join("certificates/authority"))? {
            let file = file?;
            std::fs::copy(file.path(), directory.join("authority").join(file.file_name()))?;
        }
        self.all[at].node = Some(Installation {
            id,
            directory: directory.clone(),
            flags,
            process: None,
            starts: 0,
            is_ready: false,
            is_leaving: false,
        });
        Ok(directory)
    }

    /// The command that runs a node with the certificates in `directory`, without the flags that name its cluster.
    pub(super) fn command(&self, directory: &Path, server: &Server) -> Command {
        let mut command = server.command(without_own_series(&self.program));
        command.args(["--enable-admin-api=true", "--disk-reserve-bytes=16MiB"]);
        command.arg(format!(
            "--flush-interval={}s",
            self.shape.flush_interval.as_secs()
        ));
        command
            .arg("--certificates-dir")
            .arg(directory.join("certificates"));
        if !self.is_release {
            command.arg("--authority-dir").arg(directory.join("authority"));
        }
        command
    }

    fn start(&mut self, at: usize) -> Result<()> {
        let Node { id, http, grpc, .. } = self.all[at].address.clone();
        let node = self.node(at)?;
        node.starts += 1;
        let directory = node.directory.clone();
        let flags = node.flags.clone();
        let data_dir = directory.join("data");
        let log = directory.join(format!("start-{}.log", node.starts));
        let server = Server {
            id,
            http,
            grpc,
            data_dir,
            log,
        };
        let mut command = self.command(&directory, &server);
        command.args(flags);
        self.node(at)?.process = Some(Process::spawn(
            &directory.display().to_string(),
            command,
            &server.log,
        )?);
        Ok(())
    }

    fn node(&mut self, at: usize) -> Result<&mut Installation> {
        self.all[at].node.as_mut().context("the machine has no node")
    }

    /// Returns the index of the machine that has node `id`. An id that no node has had yet refers to the node that is
    /// joining.
    fn position(&self, id: u64) -> Result<usize> {
        let wanted = self.ids.contains(&id).then_some(id);
        let has_it = |machine: &Machine| machine.node.as_ref().is_some_and(|node| node.id == wanted);
        self.all
            .iter()
            .position(has_it)
            .with_context(|| format!("no machine has node {id}"))
    }

    fn take_process(&mut self, at: usize, id: u64) -> Result<Process> {
        let orphaned = Vec::new();
        self.recorder
            .record(Stage::Info, Action::Kill { node: id, orphaned });
        let node = self.node(at)?;
        node.is_ready = false;
        node.process
            .take()
            .with_context(|| format!("node {id} doesn't run"))
    }

    /// Sends SIGKILL. Returns false if the node had stopped already.
    pub(super) fn kill(&mut self, id: u64) -> Result<bool> {
        self.reap()?;
        if !self.is_running(id) {
            return Ok(false);
        }
        self.kills_ms.push(now_ms());
        drop(self.take_process(self.position(id)?, id)?);
        Ok(true)
    }

    /// Starts a node again, and waits until it is ready or has exited because it was removed.
    pub(super) fn restart(&mut self, id: u64) -> Result<()> {
        self.recorder.record(Stage::Info, Action::Restart { node: id });
        self.start(self.position(id)?)?;
        self.await_ready()
    }

    /// Waits until every node that runs has said that it is ready.
    pub(super) fn await_ready(&mut self) -> Result<()> {
        wait::until("all nodes to be ready", LIMIT, || {
            if let Err(crash) = self.reap() {
                return Ok(Err(crash));
            }
            for Machine { address, node, .. } in &mut self.all {
                if let Some(node) = node
                    .as_mut()
                    .filter(|node| node.process.is_some() && !node.is_ready)
                {
                    let ready = address.await_ready(Duration::ZERO);
                    ready.with_context(|| node.directory.display().to_string())?;
                    node.is_ready = true;
                }
            }
            Ok(Ok(()))
        })?
    }

    /// Notes that a node is expected to exit when it learns of its removal, so that the exit doesn't count as a crash.
    pub(super) fn expect_removal(&mut self, id: u64) -> Result<()> {
        self.node(self.position(id)?)?.is_leaving = true;
        Ok(())
    }

    /// Frees the machine of a node that was removed and has exited.
    pub(super) fn release(&mut self, id: u64) -> Result<()> {
        let at = self.position(id)?;
        let node = self.all[at].node.take();
        self.removed.extend(node.map(|node| (id, node.directory)));
        Ok(())
    }

    /// Collects the processes that have exited. Fails if a process has exited for any reason other than its removal
    /// from the cluster.
    pub(super) fn reap(&mut self) -> Result<()> {
        for node in self.all.iter_mut().filter_map(|machine| machine.node.as_mut()) {
            if let Some(process) = &mut node.process
                && let Err(exit) = process.check_running()
            {
                if !node.is_leaving || !process.log_tail().contains(REMOVED) {
                    bail!("crashed: {exit:#}");
                }
                node.process = None;
                node.is_ready = false;
            }
        }
        Ok(())
    }

    /// Asks the ready nodes in turn for the membership status, one node per call. Fails if that status is older than
    /// one that was returned before.
    pub(super) async fn membership(&mut self) -> Result<MembershipStatus> {
        let is_ready = |machine: &&Machine| machine.node.as_ref().is_some_and(|node| node.is_ready);
        self.turn += 1;
        let count = self.all.iter().filter(is_ready).count().max(1);
        let machine = self.all.iter().filter(is_ready).nth(self.turn % count);
        let status = machine.context("no node is ready")?.client.membership().await?;
        ensure!(
            status.meta_index >= self.newest_index,
            "node {} is behind",
            status.node
        );
        self.newest_index = status.meta_index;
        for Machine { address, node, .. } in &mut self.all {
            if let Some(node) = node.as_mut().filter(|node| node.id.is_none()) {
                let member = status.members.iter().find(|member| member.grpc == address.grpc);
                node.id = member.map(|member| member.id);
                self.ids.extend(node.id);
            }
        }
        Ok(status)
    }

    /// Whether the process of a node runs.
    pub(super) fn is_running(&self, id: u64) -> bool {
        let node = self.position(id).ok().and_then(|at| self.all[at].node.as_ref());
        node.is_some_and(|node| node.process.is_some())
    }

    /// Whether a node has been started that the cluster doesn't list yet.
    pub(super) fn is_joining(&self) -> bool {
        let mut nodes = self.all.iter().filter_map(|machine| machine.node.as_ref());
        nodes.any(|node| node.id.is_none())
    }

    /// The addresses of all machines, whether they have a node or not.
    pub(super) fn addresses(&self) -> Vec<Node> {
        self.all.iter().map(|machine| machine.address.clone()).collect()
    }

    /// The members that run, with their ids.
    pub(super) fn running(&self) -> Vec<Node> {
        let running = |machine: &Machine| {
            let node = machine.node.as_ref().filter(|node| node.process.is_some())?;
            Some(Node {
                id: node.id?,
                ..machine.address.clone()
            })
        };
        self.all.iter().filter_map(running).collect()
    }

    /// A client of the members that run now.
    pub(super) fn client(&self) -> Result<Client> {
        Ok(client_of_all(&self.running()).connect()?)
    }
}
