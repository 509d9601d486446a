//! Sends random queries to a cluster and to a real Prometheus, and prints the results that differ.

use anyhow::{Result, ensure};

use crate::differential;
use crate::servers::DataArgs;

/// Compare answers to random PromQL queries with those of a real Prometheus.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// How many queries.
    #[arg(long, default_value_t = 10_000)]
    queries: u64,
    /// The seed of data and queries.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Differences printed in full.
    #[arg(long, default_value_t = 50)]
    show: usize,
    /// Keep the servers running until Enter is pressed, for further queries.
    #[arg(long)]
    hold: bool,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    let directory = args.data.directory()?;
    let hold = |ours: &str, theirs: &str| {
        if args.hold {
            println!("quorate at http://{ours}, Prometheus at http://{theirs}; Enter ends both");
            let _line = std::io::stdin().read_line(&mut String::new());
        }
    };
    let report = differential::run(args.seed, args.queries, directory.path(), hold)?;
    for one in report.differences.iter().take(args.show) {
        println!("{one}");
    }
    println!(
        "{} queries of seed {}, {} refused by both, {} without a result: {} answered differently",
        report.queries,
        args.seed,
        report.refused,
        report.empty,
        report.differences.len()
    );
    ensure!(report.differences.is_empty(), "answers differ");
    Ok(())
}
