//! The command `quorate dev`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use quorate_client::{Client, InviteRequest};
use tokio::time::Instant;

use super::control::{self, Request};
use super::directory::Directory;
use super::supervise::{MAX_NODES, Supervisor};
use super::{node, ports, ready, show};
use crate::connect::NodesArgs;
use crate::dev_cluster::{NodeEntry, default_dir, running_cluster};
use crate::membership::remove_and_wait;
use crate::print;

const DEFAULT_NODES: u64 = 3;

/// A restarted node responds only after it has replayed its log.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Flags of `quorate dev`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DevArgs {
    #[command(subcommand)]
    command: Option<DevCommand>,
    /// The number of nodes. Default: 3, or the number that the directory already has.
    #[arg(long)]
    nodes: Option<u64>,
    /// The directory for the nodes' data, configuration and logs. Default: ~/.local/share/quorate/dev
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Don't collect host metrics.
    #[arg(long)]
    no_collector: bool,
    /// For scripts: print the addresses as one line of JSON once the cluster is up, and nothing else. A new cluster
    /// then listens on free ports instead of 7400 and 7401. The OpenTelemetry ports 4317 and 4318 stay closed.
    #[arg(long)]
    json: bool,
    /// The first node's HTTP port; other nodes use the ports after it. Default: the ports of the last start, or else
    /// 7400, 7410, … if they are free.
    #[arg(long, value_name = "PORT")]
    http_port: Option<u16>,
    /// The first node's gRPC port; other nodes use the ports after it. Default: the ports of the last start, or else
    /// 7401, 7411, … if they are free.
    #[arg(long, value_name = "PORT")]
    grpc_port: Option<u16>,
}

#[derive(Debug, Subcommand)]
enum DevCommand {
    /// Restart a node of a running development cluster, or start one that has stopped.
    Restart {
        /// The cluster's directory. Default: ~/.local/share/quorate/dev
        #[arg(long)]
        dir: Option<PathBuf>,
        /// The node's id.
        id: u64,
    },
    /// Add a node to a running development cluster. It then receives its share of the data.
    Add {
        /// The cluster's directory. Default: ~/.local/share/quorate/dev
        #[arg(long)]
        dir: Option<PathBuf>,
        #[command(flatten)]
        connect: NodesArgs,
    },
    /// Move the data off a node of a running development cluster, remove the node and stop it.
    Remove {
        /// The cluster's directory. Default: ~/.local/share/quorate/dev
        #[arg(long)]
        dir: Option<PathBuf>,
        /// The node's id.
        id: u64,
        #[command(flatten)]
        connect: NodesArgs,
    },
    /// Run as a node of a development cluster.
    #[command(hide = true)]
    Exec {
        #[arg(long)]
        parent: u32,
        #[arg(long)]
        config: PathBuf,
    },
}

/// Runs `quorate dev`.
pub async fn run(args: DevArgs) -> anyhow::Result<()> {
    match args.command {
        Some(DevCommand::Restart { dir, id }) => restart(dir, id).await,
        Some(DevCommand::Add { dir, connect }) => add(dir, connect).await,
        Some(DevCommand::Remove { dir, id, connect }) => remove(dir, id, connect).await,
        Some(DevCommand::Exec { parent, config }) => node::become_server(parent, &config),
        None => cluster(args).await,
    }
}

async fn cluster(args: DevArgs) -> anyhow::Result<()> {
    if let Some(nodes) = args.nodes {
        ensure!(
            (1..=MAX_NODES).contains(&nodes),
            "expected 1 to {MAX_NODES} nodes, found {nodes}"
        );
    }
    let dir = args.dir.clone().map_or_else(default_dir, Ok)?;
    let directory = Directory::open(&dir)?;
    let ids = directory.node_ids(args.nodes, DEFAULT_NODES)?;
    let mut saved = directory.ports().unwrap_or_else(|error| {
        print::warnings(&[format!("choosing new ports: {error:#}")]);
        ports::SavedPorts::default()
    });
    // Scripts start many clusters at once, and those would race for the default ports.
    let preferences = ports::Preferences {
        given: [args.http_port, args.grpc_port],
        defaults: (!args.json || args.dir.is_none()).then(ports::defaults),
    };
    // Ports follow from ids, so those of removed nodes are skipped.
    let (addresses, notes) = ports::choose(ids.last().copied().unwrap_or(0), preferences, &mut saved)?;
    let addresses = (1..).zip(addresses).filter(|(id, _)| ids.contains(id));
    let mut addresses: Vec<_> = addresses.map(|(_, own)| own).collect();
    print::warnings(&notes);
    directory.save_ports(&saved)?;
    if !args.json {
        ports::add_if_free(&mut addresses, &ports::OTLP);
    }
    let mut supervisor = Supervisor::start(directory, ids.into_iter().zip(addresses.clone()).collect())?;
    let outcome = match supervisor.wait_ready().await {
        Ok(Some(progress)) => {
            let text = match args.json {
                true => serde_json::to_string(supervisor.cluster())? + "\n",
                false => show::overview(supervisor.path(), supervisor.cluster(), &progress, &addresses),
            };
            serve(&mut supervisor, &text, !args.no_collector).await
        }
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    if outcome.is_ok() && !args.json {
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

async fn restart(dir: Option<PathBuf>, id: u64) -> anyhow::Result<()> {
    let dir = dir.map_or_else(default_dir, Ok)?;
    let node = start(&dir, &Request::Restart(id)).await?;
    let deadline = Instant::now() + RESTART_TIMEOUT;
    while !ready::is_responding(node.grpc.clone()).await {
        ensure!(
            Instant::now() < deadline,
            "node {id} (pid {}) doesn't answer; see {}",
            node.pid,
            node.dir.join("log").display()
        );
        tokio::time::sleep(RESTART_POLL_INTERVAL).await;
    }
    print_running(&node)
}

async fn add(dir: Option<PathBuf>, connect: NodesArgs) -> anyhow::Result<()> {
    let dir = dir.map_or_else(default_dir, Ok)?;
    let client = client(&dir, connect).await?;
    let request = InviteRequest {
        host: "127.0.0.1".into(),
        node_id: None,
    };
    let token = client.invite(&request).await?.token;
    let node = start(&dir, &Request::Add(token)).await?;
    let (id, deadline) = (node.id, Instant::now() + RESTART_TIMEOUT);
    while !ready::is_ready(&node.http).await {
        let is_listed = nodes(&dir)?.iter().any(|listed| listed.id == id);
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

async fn remove(dir: Option<PathBuf>, id: u64, connect: NodesArgs) -> anyhow::Result<()> {
    let dir = dir.map_or_else(default_dir, Ok)?;
    ensure!(
        nodes(&dir)?.iter().any(|node| node.id == id),
        "there is no node {id}"
    );
    remove_and_wait(&client(&dir, connect).await?, &[id]).await?;
    control::send(&dir, &Request::Remove(id)).await?;
    print::line(format_args!("node {id} is removed and stopped"))
}

/// The nodes of the cluster that runs in `dir`.
fn nodes(dir: &Path) -> anyhow::Result<Vec<NodeEntry>> {
    let cluster =
        running_cluster(dir).with_context(|| format!("no `quorate dev` runs in {}", dir.display()))?;
    Ok(cluster.nodes)
}

async fn client(dir: &Path, connect: NodesArgs) -> anyhow::Result<Client> {
    connect
        .client_among(nodes(dir)?.into_iter().map(|node| node.grpc).collect())
        .await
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
