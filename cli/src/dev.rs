//! `quorate dev`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use quorate_client::Client;
use quorate_dev::{Options, default_dir};

use crate::connect::NodesArgs;
use crate::membership::remove_and_wait;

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
    /// Don't collect host metrics or the nodes' own logs.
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
        #[command(flatten)]
        dir: DirArgs,
        /// The node's id.
        id: u64,
    },
    /// Add a node to a running development cluster. It then receives its share of the data.
    Add {
        #[command(flatten)]
        dir: DirArgs,
        #[command(flatten)]
        connect: NodesArgs,
    },
    /// Move the data off a node of a running development cluster, remove the node and stop it.
    Remove {
        #[command(flatten)]
        dir: DirArgs,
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

#[derive(Debug, Args)]
struct DirArgs {
    /// The cluster's directory. Default: ~/.local/share/quorate/dev
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl DirArgs {
    fn path(self) -> anyhow::Result<PathBuf> {
        self.dir.map_or_else(default_dir, Ok)
    }
}

pub(crate) async fn run(args: DevArgs) -> anyhow::Result<()> {
    match args.command {
        Some(DevCommand::Restart { dir, id }) => quorate_dev::restart(&dir.path()?, id).await,
        Some(DevCommand::Add { dir, connect }) => {
            let dir = dir.path()?;
            quorate_dev::add(&dir, &client(&dir, connect).await?).await
        }
        Some(DevCommand::Remove { dir, id, connect }) => {
            let dir = dir.path()?;
            let drain = async { remove_and_wait(&client(&dir, connect).await?, &[id]).await };
            quorate_dev::remove(&dir, id, drain).await
        }
        Some(DevCommand::Exec { parent, config }) => quorate_dev::become_server(parent, &config),
        None => {
            let options = Options {
                nodes: args.nodes,
                dir: args.dir,
                collects: !args.no_collector,
                json: args.json,
                ports: [args.http_port, args.grpc_port],
            };
            quorate_dev::run(options).await
        }
    }
}

async fn client(dir: &Path, connect: NodesArgs) -> anyhow::Result<Client> {
    let endpoints = quorate_dev::nodes(dir)?.into_iter().map(|node| node.grpc);
    connect.client_among(endpoints.collect()).await
}
