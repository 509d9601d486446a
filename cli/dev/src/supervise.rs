//! The supervisor: starts the nodes, reports their exits, restarts, adds and removes them on request, and stops them.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_access::NewSecret;
use quorate_agent::{Collector, CollectorOptions, Target};
use quorate_client::Client;
use quorate_proto::with_causes;
use quorate_terminal::print;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cluster_file::{ClusterFile, NodeEntry};
use crate::control::{self, Call, Reply, Request};
use crate::directory::Directory;
use crate::node::{self, Nodes, Stop};
use crate::ports;
use crate::ready::{self, Progress};
use crate::show::{LiveLine, restart_command};

/// The maximum number of nodes of a development cluster.
pub(crate) const MAX_NODES: u64 = 64;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);
/// How often the collector's client refreshes its list of the cluster's members.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// The number of lines from a dead node's log that are shown in the error message.
const LOG_TAIL_LINES: usize = 15;

/// The id and exit status of a node whose process has ended.
type Exit = (u64, std::io::Result<ExitStatus>);

/// The cluster's processes.
pub(crate) struct Supervisor {
    directory: Directory,
    cluster: ClusterFile,
    addresses: Nodes,
    /// For each running node, the channel on which it is asked to stop.
    running: BTreeMap<u64, oneshot::Sender<Stop>>,
    exits: JoinSet<Exit>,
    targets: watch::Sender<Vec<Target>>,
    calls: mpsc::Receiver<Call>,
    interrupts: Interrupts,
    /// The supervisor's token, for when access control is on. The nodes know only its hash.
    token: String,
    stores_own_logs: bool,
}

/// SIGINT and SIGTERM.
struct Interrupts(Signal, Signal);

impl Interrupts {
    async fn next(&mut self) {
        tokio::select! {
            _ = self.0.recv() => {}
            _ = self.1.recv() => {}
        }
    }
}

impl Supervisor {
    /// Writes every node's configuration and starts it.
    pub(crate) fn start(
        directory: Directory,
        addresses: Nodes,
        stores_own_logs: bool,
    ) -> anyhow::Result<Self> {
        // Install the handlers first, so that a signal from now on stops the nodes gracefully.
        let interrupts = Interrupts(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let nodes: Vec<NodeEntry> = addresses
            .iter()
            .map(|(id, own)| entry(&directory, *id, own))
            .collect();
        for node in &nodes {
            node::configure(&node.dir, node.id, &addresses)?;
        }
        let calls = control::listen(directory.path())?;
        let mut supervisor = Self {
            directory,
            cluster: ClusterFile { nodes },
            addresses,
            running: BTreeMap::new(),
            exits: JoinSet::new(),
            targets: watch::Sender::new(Vec::new()),
            calls,
            interrupts,
            stores_own_logs,
            token: NewSecret::random().text,
        };
        for at in 0..supervisor.cluster.nodes.len() {
            supervisor.start_node(at)?;
        }
        supervisor.publish()?;
        Ok(supervisor)
    }

    pub(crate) fn cluster(&self) -> &ClusterFile {
        &self.cluster
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Waits until all nodes are ready and every group has a leader. Returns `None` if a signal arrives first.
    pub(crate) async fn wait_ready(&mut self) -> anyhow::Result<Option<Progress>> {
        let mut line = LiveLine::default();
        let deadline = Instant::now() + READY_TIMEOUT;
        let started = Instant::now();
        loop {
            let progress = tokio::select! {
                progress = ready::progress(&self.cluster.nodes, &self.token) => progress,
                Some(exit) = self.exits.join_next() => {
                    line.close();
                    let (id, status) = exit.context("a task of the supervisor failed")?;
                    if node::is_no_member(&self.directory.node(id), &status) {
                        self.report_exit(id, &status)?;
                        continue;
                    }
                    bail!("node {id} {} while the cluster came up\n{}", describe(&status), self.tail(id));
                }
                () = self.interrupts.next() => {
                    line.close();
                    return Ok(None);
                }
            };
            let mut text = format!("starting: {}", progress.describe());
            if std::io::stderr().is_terminal() {
                text.push_str(&format!(" ({:.1} s)", started.elapsed().as_secs_f64()));
            }
            line.show(&text);
            if progress.is_complete() {
                line.close();
                return Ok(Some(progress));
            }
            if Instant::now() > deadline {
                line.close();
                bail!(
                    "the cluster isn't up after {READY_TIMEOUT:?}: {}",
                    progress.describe()
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts a collector that pushes this machine's and the nodes' metrics to the cluster.
    pub(crate) fn collect(&self) -> anyhow::Result<Collector> {
        let endpoints = self.cluster.nodes.iter().map(|node| node.grpc.clone());
        let client = Client::builder()
            .endpoints(endpoints)
            .follow_membership(FOLLOW_INTERVAL)
            .token(&self.token)?
            .connect()?;
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let options = CollectorOptions {
            interval: COLLECT_INTERVAL,
            host_instance: format!("{hostname}:9100"),
        };
        Ok(Collector::start(client, self.targets.subscribe(), options))
    }

    /// Handles requests and the exits of nodes until SIGINT or SIGTERM arrives.
    pub(crate) async fn serve(&mut self) -> anyhow::Result<()> {
        loop {
            tokio::select! {
                () = self.interrupts.next() => return Ok(()),
                Some(exit) = self.exits.join_next() => {
                    let (id, status) = exit.context("a task of the supervisor failed")?;
                    self.report_exit(id, &status)?;
                }
                Some(call) = self.calls.recv() => {
                    let reply = match &call.request {
                        Request::Restart(id) => self.restart(*id).await.map(Reply::Started),
                        Request::Add(token) => self.add(token).map(Reply::Started),
                        Request::Remove(id) => self.remove(*id).await.map(|()| Reply::Removed),
                    };
                    let reply = reply.unwrap_or_else(|error| Reply::Failed(with_causes(error.as_ref())));
                    if let Err(error) = call.respond(&reply).await {
                        tracing::debug!(%error, "the caller is gone");
                    }
                }
            }
        }
    }

    /// Stops all nodes gracefully, or with SIGKILL after a timeout or a second signal.
    pub(crate) async fn stop(mut self) {
        for (_, stop) in std::mem::take(&mut self.running) {
            // An error is ignored, because it means that the node has already exited.
            let _ended = stop.send(Stop::Graceful);
        }
        loop {
            tokio::select! {
                exit = self.exits.join_next() => if exit.is_none() { break },
                () = self.interrupts.next() => {
                    print::note("killing the nodes");
                    // Aborting the tasks leaves the nodes running, but the kernel kills them when this process exits.
                    self.exits.abort_all();
                }
            }
        }
        self.directory.unpublish();
    }

    async fn restart(&mut self, id: u64) -> anyhow::Result<NodeEntry> {
        self.stop_node(id).await?;
        let at = self.cluster.nodes.iter().position(|node| node.id == id);
        let at = at.with_context(|| format!("there is no node {id}"))?;
        // Write the configuration again, because nodes may have been added or removed since this node was last started.
        node::configure(&self.directory.node(id), id, &self.addresses)?;
        self.start_node(at)?;
        self.publish()?;
        let node = self.cluster.nodes[at].clone();
        print::note(format_args!("node {id} started again, pid {}", node.pid));
        Ok(node)
    }

    fn add(&mut self, token: &str) -> anyhow::Result<NodeEntry> {
        let id = self.directory.next_id();
        let at = self.cluster.nodes.len();
        ensure!(
            (at as u64) < MAX_NODES,
            "a development cluster has at most {MAX_NODES} nodes"
        );
        let mut saved = self.directory.ports()?;
        let (own, notes) = ports::add(id, &mut saved)?;
        print::warnings(&notes);
        self.directory.save_ports(&saved)?;
        let dir = self.directory.node(id);
        node::invite(&dir, token)?;
        self.cluster.nodes.push(entry(&self.directory, id, &own));
        self.addresses.insert(id, own);
        node::configure(&dir, id, &self.addresses)?;
        self.start_node(at)?;
        self.publish()?;
        let node = self.cluster.nodes[at].clone();
        print::note(format_args!("node {id} joins, pid {}", node.pid));
        Ok(node)
    }

    async fn remove(&mut self, id: u64) -> anyhow::Result<()> {
        self.stop_node(id).await?;
        self.retire(id)
    }

    /// Forgets a node that has ended and is no longer a member. Does nothing if the node is already forgotten. The
    /// node's directory is kept, because it has the log.
    fn retire(&mut self, id: u64) -> anyhow::Result<()> {
        if self.addresses.remove(&id).is_none() {
            return Ok(());
        }
        self.cluster.nodes.retain(|node| node.id != id);
        let dir = self.directory.node(id);
        let aside = self.directory.removed_node(id);
        std::fs::rename(&dir, &aside).with_context(|| format!("can't move {}", dir.display()))?;
        print::note(format_args!(
            "node {id} is no member; its directory is now {}",
            aside.display()
        ));
        self.publish()
    }

    /// Stops a node gracefully, if it runs.
    async fn stop_node(&mut self, id: u64) -> anyhow::Result<()> {
        let Some(stop) = self.running.remove(&id) else {
            return Ok(());
        };
        let _ended = stop.send(Stop::Graceful);
        while let Some(exit) = self.exits.join_next().await {
            let (ended, status) = exit.context("a task of the supervisor failed")?;
            if ended == id {
                break;
            }
            self.report_exit(ended, &status)?;
        }
        Ok(())
    }

    fn start_node(&mut self, at: usize) -> anyhow::Result<()> {
        let node = &mut self.cluster.nodes[at];
        let child = node::start(&node.dir, &self.token, self.stores_own_logs)?;
        let id = node.id;
        node.pid = child.id().with_context(|| format!("node {id} ended at once"))?;
        let (stop, stopped) = oneshot::channel();
        self.running.insert(id, stop);
        self.exits
            .spawn(async move { (id, node::end(child, stopped).await) });
        Ok(())
    }

    /// Reports a node that has ended without being asked to, and forgets the node if it is no longer a member.
    fn report_exit(&mut self, id: u64, status: &std::io::Result<ExitStatus>) -> anyhow::Result<()> {
        self.running.remove(&id);
        self.watch_running();
        let dir = self.directory.node(id);
        if node::is_no_member(&dir, status) {
            print::note(format_args!(
                "node {id} {}: {}",
                describe(status),
                node::log_tail(&dir, 1)?
            ));
            return self.retire(id);
        }
        let again = restart_command(self.path(), id);
        print::note(format_args!(
            "node {id} {}; start it again with `{again}`",
            describe(status)
        ));
        Ok(())
    }

    fn publish(&self) -> anyhow::Result<()> {
        self.watch_running();
        self.directory.publish(&self.cluster)
    }

    fn watch_running(&self) {
        let target = |node: &NodeEntry| Target {
            instance: node.http.clone(),
            pid: self.running.contains_key(&node.id).then_some(node.pid),
        };
        self.targets
            .send_replace(self.cluster.nodes.iter().map(target).collect());
    }

    fn tail(&self, id: u64) -> String {
        let dir = self.directory.node(id);
        match node::log_tail(&dir, LOG_TAIL_LINES) {
            Ok(tail) => format!("the end of {}/log:\n{tail}", dir.display()),
            Err(error) => format!("its log {}/log can't be read: {error}", dir.display()),
        }
    }
}

fn entry(directory: &Directory, id: u64, own: &ports::Addresses) -> NodeEntry {
    NodeEntry {
        id,
        pid: 0,
        http: own.http.clone(),
        grpc: own.grpc.clone(),
        dir: directory.node(id),
    }
}

fn describe(status: &std::io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => format!("ended ({status})"),
        Err(error) => format!("was lost ({error})"),
    }
}
