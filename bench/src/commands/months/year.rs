//! Checks that a node's memory and restart time don't grow with the number of ended series. The load is one target
//! whose series are replaced daily.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use super::{mebibytes, yes_or_no};
use crate::churn::{Churn, Player, Refusals, SERIES_PER_POD, Targets};
use crate::large_node::DAY_MS;
use crate::measure::{disk_bytes, median, now_ms};
use crate::servers::{DataArgs, Product, Running};
use crate::table;

pub(crate) const RETENTION_DAYS: u32 = 400;
/// The most memory and restart time that a year of data may take, as a multiple of what a month takes.
const MAX_RATIO: f64 = 1.5;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of series that are active at a time, rounded up to pods of 30 series.
    #[arg(long, default_value_t = 24_000, value_parser = clap::value_parser!(u32).range(1..))]
    series: u32,
    /// The number of days that make up the year.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..i64::from(RETENTION_DAYS)))]
    days: u32,
    /// The number of days in the month that the year is compared with.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    month_days: u32,
    /// Samples of each series.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=5_760))]
    samples_per_day: u32,
    /// The number of samples per series in each request.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    scrapes_per_request: u32,
    /// The number of graceful restarts. The median is reported.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    restarts: u32,
    /// How long the node must have been idle to count as at rest, in seconds.
    #[arg(long, default_value_t = 5)]
    quiet_seconds: u64,
    #[command(flatten)]
    data: DataArgs,
}

/// The states that are compared.
#[derive(Debug)]
struct Run {
    series: usize,
    /// A separate node with a month of data that ends today.
    month: State,
    /// The node that gets a year of data, measured after its first month. That month is long past, so none of its
    /// series is active.
    early: State,
    year: State,
}

/// A node after some days. Memory is anonymous resident memory.
#[derive(Debug)]
struct State {
    days: u32,
    refusals: Refusals,
    /// The number of series from the first and the last day that are missing after the restarts.
    missing_series: f64,
    written_mib: f64,
    at_rest_mib: f64,
    restarted_mib: f64,
    restart_ms: f64,
    restart_after_kill_ms: f64,
    disk_mib: f64,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    ensure!(
        args.month_days < args.days,
        "--month-days must be less than --days"
    );
    let [month] = play(args, [args.month_days])?;
    let [early, year] = play(args, [args.month_days, args.days])?;
    let run = Run {
        series: pods(args.series) * SERIES_PER_POD,
        month,
        early,
        year,
    };
    println!("{}", show(&run));
    for state in [&run.month, &run.early, &run.year] {
        if let Some(refusal) = &state.refusals.first {
            bail!("{refusal}");
        }
        ensure!(
            state.missing_series == 0.0,
            "series are missing on day {}",
            state.days
        );
    }
    Ok(())
}

fn pods(series: u32) -> usize {
    (series as usize).div_ceil(SERIES_PER_POD)
}

/// Returns the history of the last `days` days, in which the series are replaced daily.
pub(crate) fn up_to_now(series: u32, days: u32, samples_per_day: u32) -> Churn {
    Churn {
        pods: pods(series),
        targets: Targets::One,
        life_scrapes: samples_per_day,
        scrapes: days * samples_per_day,
        scrapes_per_request: 1,
        interval_ms: DAY_MS / i64::from(samples_per_day),
        end_ms: now_ms(),
    }
}

/// Writes a history that ends now to a new node. `days` lists the numbers of days after which the node is measured.
fn play<const N: usize>(args: &Args, days: [u32; N]) -> Result<[State; N]> {
    let churn = Churn {
        scrapes_per_request: args.scrapes_per_request,
        ..up_to_now(args.series, days[N - 1], args.samples_per_day)
    };
    let directory = args.data.directory()?;
    let mut player = Player::new(churn);
    let mut states = Vec::new();
    for day in days {
        eprintln!("writing up to day {day} of {} ...", days[N - 1]);
        let (node, _) = start(directory.path())?;
        let began = Instant::now();
        let scrapes = day * args.samples_per_day;
        player.play(scrapes, &[&node.targets[0]])?;
        eprintln!(
            "written in {:.0?}, with {:.0} s of the node's CPU",
            began.elapsed(),
            node.cpu_seconds()?
        );
        let mut state = examine(node, directory.path(), args, day, player.refusals.clone())?;
        let (node, _) = start(directory.path())?;
        for scrape in [0, scrapes - 1] {
            let found = node.query("count({job=\"kubelet\"})", churn.time_ms(scrape))?;
            state.missing_series += (churn.pods * SERIES_PER_POD) as f64 - found.iter().sum::<f64>();
        }
        node.stop()?;
        states.push(state);
    }
    Ok(states.try_into().expect("each day has added a state"))
}

/// Starts the node. Also returns the milliseconds until it answered its first query.
fn start(directory: &Path) -> Result<(Running, f64)> {
    let began = Instant::now();
    let node = Product::QuorateServer.start_with(directory, |command| {
        command.env("QUORATE_LIMITS_RETENTION", format!("{RETENTION_DAYS}d"));
    })?;
    // A linearizable query waits until every shard has applied its log.
    node.query("no_such_metric", now_ms())?;
    Ok((node, began.elapsed().as_secs_f64() * 1e3))
}

/// Measures a node right after its samples were written, and leaves it stopped.
fn examine(node: Running, directory: &Path, args: &Args, days: u32, refusals: Refusals) -> Result<State> {
    let written_mib = mebibytes(node.anonymous_memory_bytes()?);
    node.await_quiet(Duration::from_secs(args.quiet_seconds))?;
    let at_rest_mib = mebibytes(node.anonymous_memory_bytes()?);
    let disk_mib = mebibytes(disk_bytes(&node.directory));
    node.kill()?;
    let (node, restart_after_kill_ms) = start(directory)?;
    node.stop()?;
    let mut restarts_ms = Vec::new();
    let mut restarted_mib = Vec::new();
    for _ in 0..args.restarts {
        let (node, took_ms) = start(directory)?;
        restarts_ms.push(took_ms);
        restarted_mib.push(mebibytes(node.anonymous_memory_bytes()?));
        node.stop()?;
    }
    Ok(State {
        days,
        refusals,
        missing_series: 0.0,
        written_mib,
        at_rest_mib,
        restarted_mib: median(restarted_mib),
        restart_ms: median(restarts_ms),
        restart_after_kill_ms,
        disk_mib,
    })
}

fn show(run: &Run) -> String {
    let figures = |name: &str, of: fn(&State) -> f64| {
        let cells = [&run.month, &run.early, &run.year].map(|state| format!("{:.0}", of(state)));
        [&[name.to_owned()], &cells[..]].concat()
    };
    let compared = |name: &str, of: fn(&State) -> f64| {
        let [to_month, to_early] = [&run.month, &run.early].map(|state| of(&run.year) / of(state));
        let ratios = [format!("{to_month:.2}"), format!("{to_early:.2}")];
        [
            &figures(name, of),
            &ratios[..],
            &[yes_or_no(to_month.max(to_early) <= MAX_RATIO)],
        ]
        .concat()
    };
    table::render(&[
        vec![
            format!("{} series, replaced daily", run.series),
            format!("A: {} days up to now", run.month.days),
            format!("B: day {} of {}", run.early.days, run.year.days),
            format!("day {}", run.year.days),
            "to A".to_owned(),
            "to B".to_owned(),
            format!("at most {MAX_RATIO}"),
        ],
        figures("requests refused", |state| state.refusals.refused as f64),
        figures("requests sent again", |state| state.refusals.retries as f64),
        figures("series missing", |state| state.missing_series),
        figures("disk, MiB", |state| state.disk_mib),
        compared("memory after the last write, MiB", |state| state.written_mib),
        compared("memory at rest, MiB", |state| state.at_rest_mib),
        compared("memory after a restart, MiB", |state| state.restarted_mib),
        compared("restart, ms", |state| state.restart_ms),
        compared("restart after a kill, ms", |state| state.restart_after_kill_ms),
    ])
}
