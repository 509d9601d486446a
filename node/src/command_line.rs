//! The command line of the program.

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use quorate_cli::{self as cli, dev, print};
use quorate_config::ServerArgs;

use crate::{node, offline, server};

/// A metrics database that keeps every acknowledged sample on a majority of its nodes.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, about, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node.
    Server(ServerArgs),
    /// Check a configuration file, or print an example of one.
    Check(cli::check::CheckArgs),
    /// Run a cluster on this machine, to try things out.
    Dev(dev::DevArgs),
    /// Evaluate a PromQL expression.
    Query(cli::query::QueryArgs),
    /// List the series that match selectors.
    Series(cli::series::SeriesArgs),
    /// List label names, or the values of one.
    Labels(cli::labels::LabelsArgs),
    /// Look into what is stored.
    Tsdb(cli::tsdb::TsdbArgs),
    /// Send samples in the text exposition format.
    Write(cli::write::WriteArgs),
    /// Take over what a Prometheus has stored, or OpenMetrics text.
    Import(cli::import::ImportArgs),
    /// Write samples out as OpenMetrics text, or send them on by remote write.
    Export(cli::export::ExportArgs),
    /// Have the cluster scrape targets, and see how they are.
    Scrape(cli::scrape::ScrapeArgs),
    /// Relabel, deduplicate and aggregate what is pushed.
    Cleaning(cli::cleaning::CleaningArgs),
    /// Send this machine's metrics and scraped ones to a cluster, through a buffer on disk.
    Agent(cli::agent::AgentArgs),
    /// Check and test rule files, and have the cluster evaluate them.
    Rules(cli::rules::RulesArgs),
    /// Show what fires and who is told.
    Alerts(cli::alerts::AlertsArgs),
    /// Keep alerts quiet for a while.
    Silence(cli::alerts::SilenceArgs),
    /// Make, list and revoke the tokens by which clients log in.
    Access(cli::access::AccessArgs),
    /// Show who changed what.
    Audit(cli::audit::AuditArgs),
    /// Make the certificates by which nodes and clients know each other.
    Cert(cli::cert::CertArgs),
    /// Show the cluster, compare replicas, move leaders.
    Cluster(cli::cluster::ClusterArgs),
    /// Print what a shell needs to complete these commands.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Look at stored samples. The node must not run; nothing is changed.
    Storage(offline::storage::StorageArgs),
    /// Run Prometheus's PromQL test scripts.
    Promqltest(offline::promqltest::PromqltestArgs),
    /// Look at replicated logs. The node must not run; nothing is changed.
    RaftLog(offline::raft_log::RaftLogArgs),
}

/// Half of the cores. A write is many small tasks that wake each other, which is dear across threads; what is
/// long has threads of its own, and the log writer another.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2))
}

/// The command line as it is parsed: commands, flags and their help.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Reads the command line, does what it says, and gives the process's exit code.
pub fn run() -> ExitCode {
    let command = Cli::parse().command;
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
            Command::Check(args) => cli::check::run(args).await,
            Command::Dev(args) => dev::run(args).await,
            Command::Query(args) => cli::query::run(args).await,
            Command::Series(args) => cli::series::run(args).await,
            Command::Labels(args) => cli::labels::run(args).await,
            Command::Tsdb(args) => cli::tsdb::run(args).await,
            Command::Write(args) => cli::write::run(args).await,
            Command::Import(args) => cli::import::run(args).await,
            Command::Export(args) => cli::export::run(args).await,
            Command::Scrape(args) => cli::scrape::run(args).await,
            Command::Cleaning(args) => cli::cleaning::run(args).await,
            Command::Agent(args) => {
                tracing_subscriber::fmt()
                    .with_ansi(false)
                    .with_writer(std::io::stderr)
                    .init();
                cli::agent::run(args).await
            }
            Command::Rules(args) => cli::rules::run(args).await,
            Command::Alerts(args) => cli::alerts::run(args).await,
            Command::Silence(args) => cli::alerts::run_silence(args).await,
            Command::Access(args) => cli::access::run(args).await,
            Command::Audit(args) => cli::audit::run(args).await,
            Command::Cert(args) => cli::cert::run(args),
            Command::Cluster(args) => cli::cluster::run(args).await,
            Command::Completions { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut self::command(), "quorate", &mut script);
                print::text(String::from_utf8_lossy(&script))
            }
            Command::Storage(args) => offline::storage::run(args).await,
            Command::Promqltest(args) => offline::promqltest::run(args).await,
            Command::RaftLog(args) => offline::raft_log::run(args).await,
        }
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print::note(format_args!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
