//! Adds, drains, removes and kills the nodes of a cluster under load, and checks that it loses nothing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::{Parser, Subcommand, value_parser};
use quorate_jepsen_like_tests::membership::{Programs, kills, load, nine};
use quorate_jepsen_like_tests::{process, turn};

/// Change the members of a cluster under load. A violated invariant fails the run. Speed and balance are only printed.
#[derive(Debug, Parser)]
struct Args {
    #[command(subcommand)]
    scenario: Scenario,
    /// The `quorate` binary of a release. That release bootstraps the cluster, which is then upgraded before the first
    /// membership change.
    #[arg(long, global = true)]
    from: Option<PathBuf>,
    /// A new directory in which to keep data, logs and histories. By default, they are kept only after a failure.
    #[arg(long, global = true)]
    dir: Option<PathBuf>,
    /// The seed of all random choices. Default: a random one.
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Run beside other fault tests instead of waiting for them.
    #[arg(long, global = true)]
    no_wait: bool,
}

#[derive(Debug, Subcommand)]
enum Scenario {
    /// Add a fourth and a fifth node, drain one node, kill another permanently, and measure the effect on clients.
    Load {
        /// The number of samples per second, not counting scraped samples.
        #[arg(long, default_value_t = 50_000, value_parser = value_parser!(u64).range(1_000..=1_000_000))]
        rate: u64,
        /// Targets that are scraped every 5 s.
        #[arg(long, default_value_t = 500, value_parser = value_parser!(u64).range(1..=10_000))]
        targets: u64,
        /// The number of shards.
        #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(4..=1_024))]
        shards: u32,
        /// The length in seconds of the quiet period before the first change, and of each later period in which no
        /// replica may move. An idle planner runs once a minute.
        #[arg(long, default_value_t = 65, value_parser = value_parser!(u64).range(1..=3_600))]
        quiet: u64,
    },
    /// Repeat joins, drains and removals, and kill a node at each of their steps.
    Kills {
        /// For how many minutes new operations are started.
        #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(1..=10_000))]
        minutes: u64,
    },
    /// Grow from three nodes to nine, and shrink again.
    Nine {
        /// The number of samples per second.
        #[arg(long, default_value_t = 5_000, value_parser = value_parser!(u64).range(1_000..=1_000_000))]
        rate: u64,
        /// The number of shards.
        #[arg(long, default_value_t = 32, value_parser = value_parser!(u32).range(4..=1_024))]
        shards: u32,
        /// How many seconds to wait before the nodes join, and again afterwards. No replica may move during these
        /// waits.
        #[arg(long, default_value_t = 65, value_parser = value_parser!(u64).range(1..=3_600))]
        quiet: u64,
    },
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("membership: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(args: Args) -> Result<()> {
    let _turn = (!args.no_wait).then(turn::take).transpose()?;
    let seed = args.seed.unwrap_or_else(rand::random);
    let programs = Programs {
        binary: process::quorate_binary()?,
        from: args.from,
    };
    println!("{}, seed {seed}", programs.binary.display());
    if let Some(directory) = args.dir {
        return play(args.scenario, &programs, seed, &directory).await;
    }
    let directory = tempfile::Builder::new().prefix("quorate-membership-").tempdir()?;
    let outcome = play(args.scenario, &programs, seed, directory.path()).await;
    if outcome.is_err() {
        eprintln!("logs and histories stay in {}", directory.keep().display());
    }
    outcome
}

async fn play(scenario: Scenario, programs: &Programs, seed: u64, directory: &Path) -> Result<()> {
    match scenario {
        Scenario::Load {
            rate,
            targets,
            shards,
            quiet,
        } => {
            let quiet = Duration::from_secs(quiet);
            let options = load::Options {
                samples_per_second: rate,
                targets,
                shards,
                quiet,
                seed,
            };
            load::run(programs, options, directory).await
        }
        Scenario::Kills { minutes } => {
            let options = kills::Options {
                duration: Duration::from_secs(60 * minutes),
                operations: usize::MAX,
                seed,
            };
            kills::run(programs, options, directory).await
        }
        Scenario::Nine { rate, shards, quiet } => {
            let options = nine::Options {
                samples_per_second: rate,
                shards,
                quiet: Duration::from_secs(quiet),
                seed,
            };
            nine::run(programs, options, directory).await
        }
    }
}
