//! Measures how many acknowledged samples are lost in a power cut or a SIGKILL, for Quorate and for Debian's Prometheus
//! and VictoriaMetrics.

use std::process::ExitCode;
use std::thread;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Parser;
use quorate_jepsen_like_tests::peers::load::LoadOptions;
use quorate_jepsen_like_tests::peers::server::Subject;
use quorate_jepsen_like_tests::peers::table::{self, Row};
use quorate_jepsen_like_tests::peers::{self, Options, Strike};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed};
use quorate_jepsen_like_tests::turn;

/// Count the acknowledged samples that are lost when the power fails or all processes are killed.
#[derive(Debug, Parser)]
struct Args {
    /// The number of power cuts, and also the number of kills.
    #[arg(long, default_value_t = 10)]
    strikes: usize,
    /// The number of graceful shutdowns. No sample may be missing after them.
    #[arg(long, default_value_t = 2)]
    controls: usize,
    /// The number of samples per second that are sent to each server.
    #[arg(long, default_value_t = 2_000)]
    rate: u64,
    /// Concurrent writers.
    #[arg(long, default_value_t = 4)]
    writers: u32,
    /// The number of series of each writer. A request holds one sample of each series.
    #[arg(long, default_value_t = 100)]
    series: u32,
    /// The shortest time under load before a power cut, kill or shutdown, in seconds.
    #[arg(long, default_value_t = 20.0)]
    shortest: f64,
    /// The longest time under load before a power cut, kill or shutdown, in seconds.
    #[arg(long, default_value_t = 60.0)]
    longest: f64,
    /// Keep the disks in memory, where syncing takes no time.
    #[arg(long)]
    in_memory: bool,
    /// The random seed that decides when faults happen.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

fn main() -> ExitCode {
    match compare(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("peers: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn compare(args: &Args) -> Result<()> {
    ensure!(
        args.shortest <= args.longest,
        "--shortest is longer than --longest"
    );
    ensure!(args.series > 0 && args.writers > 0 && args.rate > 0, "no load");
    let missing = Subject::ALL.into_iter().find_map(Subject::missing);
    if let Some(missing) = Testbed::missing().or(missing) {
        return Err(anyhow!("{missing}"));
    }
    let _turn = turn::take()?;
    println!(
        "{} samples a second to each server from {} writers, {} samples a request; struck after {} to {} s, seed {}; \
         disks {}",
        args.rate,
        args.writers,
        args.series,
        args.shortest,
        args.longest,
        args.seed,
        if args.in_memory { "in memory" } else { "on disk" }
    );
    for subject in Subject::ALL {
        println!(
            "{} {}: flags {}",
            subject.name(),
            subject.version()?,
            subject.flags()
        );
    }
    let mut wrong = 0;
    for (strike, strikes) in [
        (Strike::Stop, args.controls),
        (Strike::PowerCut, args.strikes),
        (Strike::Kill, args.strikes),
    ] {
        let rows = side_by_side(args, strike, strikes)?;
        let all = || rows.iter().flat_map(|row| &row.struck);
        ensure!(
            strike != Strike::Stop || all().all(|struck| struck.lost == 0),
            "samples are missing after an orderly stop, so what the harness finds is worth nothing:\n{}",
            table::markdown(&rows)
        );
        wrong += rows
            .iter()
            .flat_map(|row| &row.struck)
            .map(|struck| struck.wrong)
            .sum::<u64>();
        println!(
            "\n{} of all nodes at once\n\n{}",
            strike.name(),
            table::markdown(&rows)
        );
    }
    ensure!(
        wrong == 0,
        "{wrong} samples were returned that nobody sent, or with other values"
    );
    Ok(())
}

/// Runs all servers under the same load at the same time, so that changes in the machine's speed affect all of them.
fn side_by_side(args: &Args, strike: Strike, strikes: usize) -> Result<Vec<Row>> {
    let options = Options {
        strike,
        strikes,
        load: LoadOptions {
            samples_per_second: args.rate,
            writers: args.writers,
            series: args.series,
        },
        loaded_s: args.shortest..=args.longest,
        medium: if args.in_memory {
            Medium::Memory
        } else {
            Medium::Disk
        },
        seed: args.seed,
    };
    thread::scope(|scope| {
        let running: Vec<_> = Subject::ALL
            .into_iter()
            .map(|subject| {
                let options = &options;
                (
                    subject,
                    scope.spawn(move || peers::run(subject, options, |line| eprintln!("{line}"))),
                )
            })
            .collect();
        let row = |(subject, thread): (Subject, thread::ScopedJoinHandle<'_, Result<Vec<_>>>)| {
            let struck = thread.join().map_err(|_| anyhow!("a thread panicked"))?;
            Ok(Row {
                subject,
                version: subject.version()?,
                struck: struck.context(subject.name())?,
            })
        };
        running.into_iter().map(row).collect()
    })
}
