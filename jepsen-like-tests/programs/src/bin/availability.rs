//! `make availability`: measures how well a cluster serves requests during partial network failures.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::{Parser, ValueEnum};
use quorate_jepsen_like_tests::availability::{self, Cut, MIN_HOLD, Options, Report};
use quorate_jepsen_like_tests::checker::RECOVERY;
use quorate_jepsen_like_tests::testbed::Testbed;
use quorate_jepsen_like_tests::{process, turn};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

const SECONDS_PER_DAY: f64 = 86_400.0;

/// Cuts and slows the links of real nodes, and prints each figure next to its target. The exit status is 1 if a target
/// is missed.
#[derive(Debug, Parser)]
struct Args {
    /// What to measure.
    #[arg(value_enum, default_values_t = [Suite::Cuts, Suite::Regions, Suite::Distant, Suite::Larger])]
    parts: Vec<Suite>,
    /// The number of random cuts in a cluster of three nodes. There are 127 possible cuts.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(..=127))]
    three: u8,
    /// The number of random cuts in a cluster of five nodes.
    #[arg(long, default_value_t = 10)]
    five: usize,
    /// A cut to apply instead of the random ones, such as lost:1-2,3-1 or refused:2-1 or closed:2-1. It can be repeated.
    #[arg(long, conflicts_with_all = ["three", "five"])]
    cut: Vec<Cut>,
    /// How long each cut lasts, in seconds.
    #[arg(long, default_value_t = MIN_HOLD.as_secs(), value_parser = clap::value_parser!(u64).range(MIN_HOLD.as_secs()..))]
    cut_seconds: u64,
    /// How long `regions` measures, in seconds.
    #[arg(long, default_value_t = 600, value_parser = measured_seconds())]
    regions_seconds: u64,
    /// How long `distant` measures each case, and the quiet time before it, in seconds.
    #[arg(long, default_value_t = 60, value_parser = measured_seconds())]
    distant_seconds: u64,
    /// The number of nodes in `larger`.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u8).range(5..=9))]
    larger_nodes: u8,
    /// The number of random cuts in `larger`.
    #[arg(long, default_value_t = 5)]
    larger_cuts: usize,
    /// The background load that runs in addition to the probes, in samples per second.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(100..))]
    rate: u64,
    /// Leaves out Kafka, whose mock brokers need packages from PyPI.
    #[arg(long)]
    no_kafka: bool,
    /// The binary under test. Default: `QUORATE_BIN`, or the one beside this program.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// The seed of all random choices. Default: a random one. It is always printed.
    #[arg(long)]
    seed: Option<u64>,
    /// Where histories and logs are kept.
    #[arg(long, default_value = "availability-runs")]
    out: PathBuf,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Suite {
    /// Directed cuts of links in clusters of three and of five nodes, which either drop packets or refuse connections.
    Cuts,
    /// Round trips of 150 ms between all nodes, with 20 ms of jitter and 1 % loss in each direction.
    Regions,
    /// One node has a delay of 100 ms, 400 ms or 2 s, or a bandwidth of 1 Mbit/s.
    Distant,
    /// A cluster with more nodes than a group has replicas (three). It is measured across two sites, while no new
    /// connections can be made, and with cuts.
    Larger,
    /// The traffic between two nodes that get no client requests. This figure has no target.
    Idle,
}

/// Returns the parser for the length of a measurement. It rejects lengths that are too short for the checker.
fn measured_seconds() -> clap::builder::RangedU64ValueParser {
    clap::value_parser!(u64).range((MIN_HOLD - RECOVERY).as_secs()..)
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("availability: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs the measurements, and returns whether all targets are met.
fn run(args: &Args) -> Result<bool> {
    if let Some(missing) = Testbed::missing() {
        bail!("this machine can't: {missing}");
    }
    let _turn = turn::take()?;
    let options = Options {
        binary: std::path::absolute(args.binary.clone().map_or_else(process::quorate_binary, Ok)?)?,
        seed: args.seed.unwrap_or_else(|| rand::random::<u32>().into()),
        rate: args.rate,
        kafka: !args.no_kafka,
        out_dir: std::path::absolute(&args.out)?,
    };
    println!(
        "availability: {}, seed {}",
        options.binary.display(),
        options.seed
    );
    let mut is_good = true;
    let seconds = Duration::from_secs;
    let mut print = |report: Report| {
        println!("{report}\n");
        is_good &= report.is_good();
    };
    for part in &args.parts {
        match part {
            Suite::Cuts => {
                for cuts in chosen_cuts(args, options.seed)?.chunk_by(|a, b| a.nodes() == b.nodes()) {
                    print(availability::cuts(&options, cuts, seconds(args.cut_seconds))?);
                }
            }
            Suite::Regions => print(availability::regions(&options, seconds(args.regions_seconds))?),
            Suite::Distant => print(availability::distant(&options, seconds(args.distant_seconds))?),
            Suite::Larger => print(availability::larger(
                &options,
                args.larger_nodes.into(),
                args.larger_cuts,
            )?),
            Suite::Idle => {
                for interval in ["15s", "0s"] {
                    let rate = availability::idle_bytes_per_second(&options, interval)?;
                    let mb_per_day = rate * SECONDS_PER_DAY / 1e6;
                    println!(
                        "with own_metrics_interval: {interval}, two idle nodes exchange {rate:.0} bytes a second, or {mb_per_day:.0} MB a day"
                    );
                }
            }
        }
    }
    Ok(is_good)
}

/// The cuts, sorted by the size of their cluster.
fn chosen_cuts(args: &Args, seed: u64) -> Result<Vec<Cut>> {
    let mut cuts = args.cut.clone();
    let mut rng = StdRng::seed_from_u64(seed);
    if cuts.is_empty() {
        cuts.extend(Cut::all_of_three(&mut rng).into_iter().take(args.three.into()));
        cuts.extend((0..args.five).map(|_| Cut::of_five(&mut rng)));
    }
    ensure!(
        !cuts.is_empty(),
        "--three and --five are both 0, so there is no cut"
    );
    cuts.sort_by_key(Cut::nodes);
    Ok(cuts)
}
