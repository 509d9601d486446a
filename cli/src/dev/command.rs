//! The command `quorate dev`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, Subcommand};
use tokio::time::Instant;

use super::control::{self, Request};
use super::directory::{Directory, default_dir};
use super::supervise::Supervisor;
use super::{node, ports, ready, show};
use crate::print;

const DEFAULT_NODES: u64 = 3;
const MAX_NODES: u64 = 64;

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
    /// Print only one line of JSON, once the cluster is up. The OpenTelemetry ports 4317 and 4318 are not opened, and a
    /// new --dir gets arbitrary free ports instead of 7400 and 7401.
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
    let nodes = directory.node_count(args.nodes, DEFAULT_NODES)?;
    let mut saved = directory.ports().unwrap_or_else(|error| {
        print::warnings(&[format!("choosing new ports: {error:#}")]);
        ports::SavedPorts::default()
    });
    // Scripts start many clusters at once, and those would race for the default ports.
    let preferences = ports::Preferences {
        given: [args.http_port, args.grpc_port],
        defaults: (!args.json || args.dir.is_none()).then(ports::defaults),
    };
    let (mut addresses, notes) = ports::choose(nodes, preferences, &mut saved)?;
    print::warnings(&notes);
    directory.save_ports(&saved)?;
    if !args.json {
        ports::add_if_free(&mut addresses, &ports::OTLP);
    }
    let mut supervisor = Supervisor::start(directory, &addresses)?;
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
    let node = control::request_restart(&dir, &Request::Restart(id)).await?;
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
    print::line(format_args!(
        "node {id} runs, pid {}, HTTP {}, gRPC {}",
        node.pid, node.http, node.grpc
    ))
}
