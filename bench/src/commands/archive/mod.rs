//! Measures what the archive costs and saves, and prints each figure next to its target.

mod node;
mod outage;
mod proxy;
mod records;
mod report;
mod samples;
mod store;
mod year;

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use quorate_test_support::process::quorate_binary;

use crate::servers::{DataArgs, check_program};
use report::Report;
use store::{Store, StoreArgs};

/// Measure the archive of samples, spans and lines. The run fails if an answer changes.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The parts to run.
    #[arg(value_enum, default_values = ["samples", "year", "records"])]
    parts: Vec<Part>,
    /// Make the default sizes so small that all parts take about a quarter of an hour on two cores.
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    data: DataArgs,
    #[command(flatten)]
    samples: samples::SamplesArgs,
    #[command(flatten)]
    year: year::YearArgs,
    #[command(flatten)]
    records: records::RecordsArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Run the queries of `bench quarter` after archiving, after a restore into more shards, while the store is down,
    /// and after a move.
    Samples,
    /// Measure a query over all days of `bench year`, and the node's memory and startup time.
    Year,
    /// The spans, lines and searches of `bench traces` and `bench logs`.
    Records,
}

/// The inputs that each part of the benchmark gets.
struct Setup<'a> {
    /// The path of the `quorate` program.
    program: &'a Path,
    /// An empty directory.
    directory: &'a Path,
    store: &'a StoreArgs,
}

impl Setup<'_> {
    /// An empty store, in a new folder with this name.
    fn new_store(&self, name: &str) -> Result<Store> {
        let folder = self.directory.join(name);
        std::fs::create_dir(&folder)?;
        Store::create(self.store, &folder)
    }
}

pub(super) fn run(args: &Args) -> Result<()> {
    check_program("--minio", args.store.minio.as_deref())?;
    args.samples.check()?;
    args.records.check()?;
    let program = quorate_binary()?;
    let store = args.store.describe();
    if args.quick {
        println!("The default sizes are those of --quick.");
    }
    println!("The store is {store}. A cold query is the first after a restart, which empties the cache.\n");
    let mut problems = Vec::new();
    for part in &args.parts {
        let directory = args.data.directory()?;
        let began = Instant::now();
        let mut report = Report::default();
        let setup = Setup {
            program: &program,
            directory: &std::path::absolute(directory.path())?,
            store: &args.store,
        };
        let (name, result) = match part {
            Part::Samples => ("samples", samples::measure(&args.samples, &setup, &mut report)),
            Part::Year => ("year", year::measure(&args.year, &setup, &mut report)),
            Part::Records => ("records", records::measure(&args.records, &setup, &mut report)),
        };
        eprintln!("the part {name} has taken {:.0?}", began.elapsed());
        // Note a failure and continue. The figures so far took minutes to measure, and the other parts don't depend on
        // this one.
        report.note_failure(result);
        println!("{}", report.show(name));
        problems.extend(report.problems.iter().map(|problem| format!("{name}: {problem}")));
    }
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    Ok(())
}
