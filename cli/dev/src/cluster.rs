//! Runs a development cluster, and changes a cluster that is already running.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use quorate_client::{Client, InviteRequest};
use quorate_proto::with_causes;
use quorate_terminal::print;
use tokio::time::Instant;

use crate::cluster_file::{NodeEntry, default_dir, running_cluster};
use crate::control::{self, Request};
use crate::directory::Directory;
use crate::supervise::{MAX_NODES, Supervisor};
use crate::{ports, ready, show};

const DEFAULT_NODES: u64 = 3;

/// How long to wait for a restarted node, which responds only after it has replayed its log.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How a development cluster is run.
pub struct Options {
    /// The number of nodes. `None` means as many as the directory already has, or `DEFAULT_NODES` for a new cluster.
    pub nodes: Option<u64>,
    /// The cluster's directory. `None` means [`default_dir`].
    pub dir: Option<PathBuf>,
    /// Whether host metrics and the nodes' logs are collected.
    pub collects: bool,
    /// Whether a script runs the cluster, and wants only its addresses as JSON.
    pub json: bool,
    /// The first node's HTTP and gRPC ports, if the user has given them.
    pub ports: [Option<u16>; 2],
}

/// Runs a cluster until the process is interrupted.
pub async fn run(options: Options) -> anyhow::Result<()> {
    if let Some(nodes) = options.nodes {
        ensure!(
            (1..=MAX_NODES).contains(&nodes),
            "expected 1 to {MAX_NODES} nodes, found {nodes}"
        );
    }
    let dir = options.dir.clone().map_or_else(default_dir, Ok)?;
    let directory = Directory::open(&dir)?;
    let ids = directory.node_ids(options.nodes, DEFAULT_NODES)?;
    let mut saved = directory.ports().unwrap_or_else(|error| {
        print::warnings(&[format!("choosing new ports: {}", with_causes(error.as_ref()))]);
        ports::SavedPorts::default()
    });
    // A cluster with JSON output and an explicitly given directory doesn't try the default ports. Scripts start many
    // such clusters at once, and they would race for those ports.
    let preferences = ports::Preferences {
        given: options.ports,
        defaults: (!options.json || options.dir.is_none()).then(ports::defaults),
    };
    // A node's ports are derived from its id. So ports are chosen for all ids up to the highest, and those of removed
    // nodes stay unused.
    let (addresses, notes) = ports::choose(ids.last().copied().unwrap_or(0), preferences, &mut saved)?;
    let addresses = (1..).zip(addresses).filter(|(id, _)| ids.contains(id));
    let mut addresses: Vec<_> = addresses.map(|(_, own)| own).collect();
    print::warnings(&notes);
    directory.save_ports(&saved)?;
    if !options.json {
        ports::add_if_free(&mut addresses, &ports::OTLP);
    }
    let mut supervisor = Supervisor::start(
        directory,
        ids.into_iter().zip(addresses.clone()).collect(),
        options.collects,
    )?;
    let outcome = match supervisor.wait_ready().await {
        Ok(Some(progress)) => {
            let text = if options.json {
                serde_json::to_string(supervisor.cluster())? + "\n"
            } else {
                show::overview(supervisor.path(), supervisor.cluster(), &progress, &addresses)
            };
            serve(&mut supervisor, &text, options.collects).await
        }
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    if outcome.is_ok() && !options.json {
        print::note("stopping");
    }
    supervisor.stop().await;
    outcome
}

async fn serve(supervisor: &mut Supervisor, announcement: &str, collect: bool) -> anyhow::Result<()> {
    let collector = if collect {
        Some(supervisor.collect()?)
    } else {
        None
    };
    print::text(announcement)?;
    let outcome = supervisor.serve().await;
    if let Some(collector) = collector {
        collector.stop().await;
    }
    outcome
}

/// Restarts a node of the cluster that runs in `dir`.
pub async fn restart(dir: &Path, id: u64) -> anyhow::Result<()> {
    let node = start(dir, &Request::Restart(id)).await?;
    let deadline = Instant::now() + RESTART_TIMEOUT;
    while !ready::is_responding(node.grpc.clone()).await {
        ensure!(
            Instant::now() < deadline,
            "node {id} (pid {}) doesn't respond; see {}",
            node.pid,
            node.dir.join("log").display()
        );
        tokio::time::sleep(RESTART_POLL_INTERVAL).await;
    }
    print_running(&node)
}

/// Adds a node to the cluster that runs in `dir`, which `client` is connected to.
pub async fn add(dir: &Path, client: &Client) -> anyhow::Result<()> {
    let request = InviteRequest {
        host: "127.0.0.1".into(),
        node_id: None,
    };
    let token = client.invite(&request).await?.token;
    let node = start(dir, &Request::Add(token)).await?;
    let id = node.id;
    let deadline = Instant::now() + RESTART_TIMEOUT;
    while !ready::is_ready(&node.http).await {
        let is_listed = nodes(dir)?.iter().any(|listed| listed.id == id);
        ensure!(
            is_listed,
            "node {id} wasn't admitted; the output of `quorate dev` says why"
        );
        let log = node.dir.join("log");
        ensure!(
            Instant::now() < deadline,
            "node {id} isn't ready; see {}",
            log.display()
        );
        tokio::time::sleep(RESTART_POLL_INTERVAL).await;
    }
    print_running(&node)
}

/// Awaits `drain`, which removes a node from the cluster, and then stops the node permanently.
pub async fn remove(
    dir: &Path,
    id: u64,
    drain: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    ensure!(
        nodes(dir)?.iter().any(|node| node.id == id),
        "there is no node {id}"
    );
    drain.await?;
    control::send(dir, &Request::Remove(id)).await?;
    print::line(format_args!("node {id} is removed and stopped"))
}

/// Returns the nodes of the cluster that runs in `dir`.
pub fn nodes(dir: &Path) -> anyhow::Result<Vec<NodeEntry>> {
    let cluster =
        running_cluster(dir).with_context(|| format!("no `quorate dev` runs in {}", dir.display()))?;
    Ok(cluster.nodes)
}

/// Sends a request that starts a node.
async fn start(dir: &Path, request: &Request) -> anyhow::Result<NodeEntry> {
    control::send(dir, request)
        .await?
        .context("`quorate dev` has started no node")
}

fn print_running(node: &NodeEntry) -> anyhow::Result<()> {
    let NodeEntry {
        id, pid, http, grpc, ..
    } = node;
    print::line(format_args!(
        "node {id} runs, pid {pid}, HTTP {http}, gRPC {grpc}"
    ))
}
