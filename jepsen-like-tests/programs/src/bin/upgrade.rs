//! Upgrades a running cluster node by node, and checks that it keeps its samples.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::Parser;
use quorate_jepsen_like_tests::upgrade::{self, Options};
use quorate_jepsen_like_tests::{process, turn};

/// Upgrade three nodes under load, one by one. No acknowledged write may be lost, and no request may be refused
/// unnecessarily.
#[derive(Debug, Parser)]
struct Args {
    /// The `quorate` binary that the nodes run before the upgrade.
    #[arg(long)]
    from: PathBuf,
    /// The `quorate` binary that the nodes run after the upgrade. Default: the binary in this program's directory.
    #[arg(long)]
    to: Option<PathBuf>,
    /// How many seconds the load runs before the first node is upgraded, and after each node's upgrade.
    #[arg(long, default_value_t = 30)]
    pause: u64,
    /// The approximate number of samples per second.
    #[arg(long, default_value_t = 5_000)]
    rate: u64,
    /// The directory in which to keep data, logs and the history. By default, they are kept only after a failure.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// The seed of the load. Default: a random one.
    #[arg(long)]
    seed: Option<u64>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("upgrade: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(args: Args) -> Result<()> {
    let _turn = turn::take()?;
    let seed = args.seed.unwrap_or_else(rand::random);
    let options = Options {
        from: args.from,
        to: args.to.map_or_else(process::quorate_binary, Ok)?,
        pause: Duration::from_secs(args.pause),
        samples_per_second: args.rate,
        seed,
    };
    println!(
        "from {} to {}, seed {seed}",
        options.from.display(),
        options.to.display()
    );
    let Some(directory) = args.dir else {
        let directory = tempfile::Builder::new().prefix("quorate-upgrade-").tempdir()?;
        let outcome = upgrade::run(&options, directory.path()).await;
        if outcome.is_err() {
            eprintln!("logs and history stay in {}", directory.keep().display());
        }
        return outcome;
    };
    std::fs::create_dir_all(&directory)?;
    upgrade::run(&options, &directory).await
}
