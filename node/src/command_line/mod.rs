//! The command line of the program.

mod help;
mod offline;
mod stateful_set;
mod suggestions;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use quorate_access::ClusterIds;
use quorate_cli::print;
use quorate_cluster::{Identity, IdentityError};
use quorate_config::{Config, ServerArgs};
use quorate_proto::with_causes;
use quorate_server::{allocator, node, server};

use stateful_set::StatefulSetCommand;

/// Quorate is a replicated monitoring system for metrics, traces, logs, alerts and dashboards.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node.
    Server(ServerArgs),
    #[command(flatten)]
    Client(Box<quorate_cli::Command>),
    /// Run a node or a hook in Kubernetes. The Helm chart calls these commands.
    #[command(subcommand, hide = true)]
    StatefulSet(StatefulSetCommand),
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Inspect samples, spans and lines. The node must not run; nothing is changed.
    Storage(offline::storage::StorageArgs),
    /// Run Prometheus's PromQL test scripts.
    Promqltest(offline::promqltest::PromqltestArgs),
    /// Inspect Raft logs. The node must not run; nothing is changed.
    RaftLog(offline::raft_log::RaftLogArgs),
    /// Let a restored data directory take part again, if too few other nodes are left.
    ///
    /// A node stops if its data directory is older than the state that its peers have seen. As long as the other nodes
    /// have a majority, don't use this command. Move the directory away instead, and the node gets its data from its
    /// peers.
    ///
    /// Without a majority, accept the old directories, newest first, and only as many as a majority needs. Start these
    /// nodes while all nodes with newer data are running. Then move the other old directories away, one by one. Writes
    /// that no running node has are lost.
    ///
    /// A directory that "may hold the only copy" can't rejoin the nodes that continued without it. To read its data,
    /// accept it, start its node where it can't reach any peer, and export with --read local. To return the cluster to
    /// the directory's state, stop all nodes, accept the directory, and start its node first. Then restore the old
    /// images of the other nodes again, and continue as above.
    AcceptRollback(offline::rollback::RollbackArgs),
}

/// Returns the number of worker threads, which is half of the cores. A write consists of many small tasks that wake
/// each other, which is costly across threads. Long work and the log writer have threads of their own.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2))
}

/// For `config check`: fails if the node would refuse the data directory because it belongs to another node or another
/// cluster.
fn check_data(config: &Config, certified: Option<&str>) -> anyhow::Result<()> {
    let dir = &config.data_dir;
    let identity = match Identity::read(dir, config.node_id) {
        // If the directory can't be read, as when it belongs to another user, there is nothing to check.
        Err(IdentityError::Io { .. }) => None,
        identity => identity?,
    };
    if let (Some(identity), Some(certified)) = (identity, certified) {
        let opened = ClusterIds::named(certified).open(&identity.cluster_id);
        opened
            .map_err(|foreign| anyhow::anyhow!("data_dir {}: {}", dir.display(), foreign.for_machines()))?;
    }
    Ok(())
}

/// Returns the definition of the command line: commands, flags and their help.
pub fn command() -> clap::Command {
    help::with_groups(Cli::command())
}

/// Parses the command line, runs the command, and returns the process's exit code.
pub fn run() -> ExitCode {
    let matches = command().try_get_matches();
    let mut matches = matches.unwrap_or_else(|error| suggestions::improved(error, &command()).exit());
    let parsed = Cli::from_arg_matches_mut(&mut matches);
    let command = parsed
        .unwrap_or_else(|error| error.format(&mut command()).exit())
        .command;
    let is_server = matches!(
        command,
        Command::Server(_) | Command::StatefulSet(StatefulSetCommand::Node(_))
    );
    if is_server {
        allocator::limit_heaps();
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(workers());
    }
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print::note(format_args!("error: can't start: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let outcome = runtime.block_on(async {
        match command {
            Command::Server(args) => server::run(args.load()?, node::start).await,
            Command::Client(command) => {
                if matches!(*command, quorate_cli::Command::Agent(_)) {
                    tracing_subscriber::fmt()
                        .with_ansi(false)
                        .with_writer(std::io::stderr)
                        .init();
                }
                command
                    .run(check_data, offline::backup::read_shard, offline::tenant::READER)
                    .await
            }
            Command::StatefulSet(command) => stateful_set::run(command).await,
            Command::Completions { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut self::command(), "quorate", &mut script);
                print::text(String::from_utf8_lossy(&script))
            }
            Command::Storage(args) => offline::storage::run(args).await,
            Command::Promqltest(args) => offline::promqltest::run(args).await,
            Command::RaftLog(args) => offline::raft_log::run(args).await,
            Command::AcceptRollback(args) => offline::rollback::run(args),
        }
    });
    if let Err(error) = &outcome {
        print::note(format_args!("error: {}", with_causes(error.as_ref())));
    }
    let code = outcome.as_ref().map_or_else(server::exit_status, |()| 0);
    if is_server {
        drop(runtime);
        server::exit(code.into());
    }
    ExitCode::from(code)
}
