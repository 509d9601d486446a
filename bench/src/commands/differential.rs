//! Sends random queries to a cluster and to a real Prometheus, and prints the results that differ.

use anyhow::{Result, ensure};

use crate::differential;
use crate::servers::DataArgs;

/// Compare answers to random PromQL queries with those of a real Prometheus.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of queries.
    #[arg(long, default_value_t = 10_000)]
    queries: u64,
    #[command(flatten)]
    shared: SharedArgs,
}

/// The flags of every comparison.
#[derive(Debug, clap::Args)]
pub(super) struct SharedArgs {
    /// The seed of data and queries.
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// The maximum number of differences that are printed from each list.
    #[arg(long, default_value_t = 50)]
    pub(super) show: usize,
    /// Keep the servers running until Enter is pressed, for further queries.
    #[arg(long)]
    hold: bool,
    #[command(flatten)]
    pub(super) data: DataArgs,
}

impl SharedArgs {
    /// Prints the URLs of Quorate and of a peer, and waits for Enter, if `--hold` asks for that.
    pub(super) fn hold(&self, ours: &str, peer: &str, theirs: &str) {
        if self.hold {
            println!("quorate at {ours}, {peer} at {theirs}; Enter ends the run");
            let _line = std::io::stdin().read_line(&mut String::new());
        }
    }
}

pub(super) fn run(args: &Args) -> Result<()> {
    let directory = args.shared.data.directory()?;
    let hold = |ours: &str, theirs: &str| {
        args.shared.hold(
            &format!("http://{ours}"),
            "Prometheus",
            &format!("http://{theirs}"),
        );
    };
    let report = differential::run(args.shared.seed, args.queries, directory.path(), hold)?;
    for one in report.differences.iter().take(args.shared.show) {
        println!("{one}");
    }
    println!(
        "{} queries of seed {}, {} refused by both, {} without a result: {} answered differently",
        report.queries,
        args.shared.seed,
        report.refused,
        report.empty,
        report.differences.len()
    );
    ensure!(report.differences.is_empty(), "answers differ");
    Ok(())
}
