//! Sends random TraceQL queries to a node and to a real Tempo, and prints the results that differ.

use std::path::PathBuf;

use anyhow::{Result, ensure};

use super::differential::SharedArgs;
use crate::differential::traceql::{self, Count, Report};
use crate::servers::check_program;
use crate::table;

const KINDS: [&str; 2] = ["searches", "metrics queries"];

/// Compare answers to random TraceQL queries with those of a real Tempo.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The program of Tempo 3.0.
    #[arg(long, value_name = "PATH")]
    tempo: PathBuf,
    /// The number of searches.
    #[arg(long, default_value_t = 2_000)]
    searches: u64,
    /// The number of metrics queries.
    #[arg(long, default_value_t = 500)]
    metrics: u64,
    #[command(flatten)]
    shared: SharedArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    check_program("--tempo", Some(&args.tempo))?;
    let directory = args.shared.data.directory()?;
    let look = |reports: &[Report; 2], ours: &str, theirs: &str| {
        print(reports, args.shared.show);
        args.shared.hold(ours, "Tempo", theirs);
    };
    let counts = [args.searches, args.metrics];
    let reports = traceql::run((args.shared.seed, counts), (&args.tempo, directory.path()), look)?;
    ensure!(
        reports.iter().all(|report| report.differences.is_empty()),
        "answers differ"
    );
    Ok(())
}

fn print(reports: &[Report; 2], show: usize) {
    let row = |name: &str, count: Count| {
        vec![
            name.to_owned(),
            count.queries.to_string(),
            count.non_empty.to_string(),
        ]
    };
    for (kind, report) in KINDS.into_iter().zip(reports) {
        report
            .differences
            .iter()
            .take(show)
            .for_each(|one| println!("{one}"));
        let mut rows = vec![
            [kind, "all", "not empty"].map(String::from).to_vec(),
            row("equal", report.equal),
            row("equal without the causes of known differences", report.excused),
        ];
        rows.extend(
            report
                .causes
                .iter()
                .map(|(name, count)| row(&format!("  {name}"), *count)),
        );
        rows.push(vec!["different".to_owned(), report.differences.len().to_string()]);
        println!("{}", table::render(&rows));
    }
}
