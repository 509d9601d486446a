//! What a sample costs: the same scrapes sent to three quorate nodes and to single servers, each by itself.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use clap::{Parser, ValueEnum};
use quorate_bench::fleet::Stamps;
use quorate_bench::history::HistoryArgs;
use quorate_bench::load::{LoadOptions, Sent};
use quorate_bench::servers::{DataArgs, Product, Running, measure_each};
use quorate_bench::{measure, table};
use serde::Serialize;

/// How long requests are sent at half of a server's highest rate.
const AT_HALF: Duration = Duration::from_secs(10);
/// The most scrapes that are sent at half of the rate.
const AT_HALF_SCRAPES: u32 = 60;
/// How long a server that has settled gets no requests, to measure its idle CPU time.
const IDLE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(10));

/// What is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    /// 100,000 series, 100 scrapes.
    Steady,
    /// The same, every series with timestamps of its own.
    Stamps,
    /// 1,000,000 series, 10 scrapes: mostly new series.
    Many,
    /// 100,000 series, of which 5 % are new in every scrape.
    Churn,
}

/// Compare the cost of a sample: CPU, memory, disk, throughput and latency.
#[derive(Debug, Parser)]
struct Args {
    /// What is sent, in this order.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "steady,stamps,many,churn"
    )]
    loads: Vec<Kind>,
    /// Active series, instead of the load's default.
    #[arg(long)]
    series: Option<usize>,
    /// Samples of each series, instead of the load's default.
    #[arg(long)]
    scrapes: Option<u32>,
    /// Samples of a request.
    #[arg(long, default_value_t = 2_000)]
    batch: usize,
    /// Concurrent connections.
    #[arg(long, default_value_t = 2)]
    connections: usize,
    /// What to measure, in this order.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "quorate,quorate-tls,victoria-metrics,prometheus"
    )]
    products: Vec<Product>,
    /// How often each load is run. Ratios of medians follow.
    #[arg(long, default_value_t = 1)]
    runs: usize,
    /// Skip the measurements of idle servers and at half of the rate.
    #[arg(long)]
    quick: bool,
    #[command(flatten)]
    data: DataArgs,
    #[command(flatten)]
    history: HistoryArgs,
}

/// A line of the history.
#[derive(Debug, Serialize)]
struct Run {
    load: Kind,
    series: usize,
    scrapes: u32,
    batch: usize,
    connections: usize,
    results: Vec<Cost>,
}

#[derive(Debug, Serialize)]
struct Cost {
    product: &'static str,
    copies: u32,
    acked_samples: u64,
    retries: u64,
    /// User and system time of all server processes.
    cpu_us_per_sample: f64,
    /// The same, divided by what Debian's VictoriaMetrics, or else Prometheus, needed in this run.
    cpu_ratio: Option<f64>,
    samples_per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    /// The 99th percentile of the latency at half of `samples_per_second`.
    p99_at_half_ms: Option<f64>,
    peak_memory_bytes: u64,
    /// Resident memory of a process at the end, less that of an empty one, for each active series.
    memory_bytes_per_series: f64,
    /// Bytes written to disk for each copy of a sample, logs included.
    written_bytes_per_sample: f64,
    disk_bytes: u64,
    wire_bytes_per_sample: f64,
    /// CPU of a process that has all these series and nothing to do, in percent of a core.
    idle_percent: Option<f64>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    ensure!(args.batch > 0 && args.connections > 0, "nothing to send");
    for kind in &args.loads {
        let mut all = Vec::new();
        for _ in 0..args.runs {
            all.extend(run(&args, *kind)?);
        }
        if args.runs > 1 {
            println!(
                "{kind:?}: medians of {} runs\n{}",
                args.runs,
                medians(&args.products, &all)
            );
        }
    }
    Ok(())
}

fn run(args: &Args, kind: Kind) -> Result<Vec<Cost>> {
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let load = options(args, kind, i64::try_from(now_s)? * 1_000);
    ensure!(load.series > 0 && load.scrapes > 0, "nothing to send");
    let mut results = measure_each(&args.products, |product| measure_product(product, load, args))?;
    let base = base(&results).map(|cost| cost.cpu_us_per_sample);
    for cost in &mut results {
        cost.cpu_ratio = base.map(|base| cost.cpu_us_per_sample / base);
    }
    println!("{kind:?}: {} series, {} scrapes", load.series, load.scrapes);
    println!("{}", show(&results));
    if let Some(percent) = tls_percent(&results) {
        println!("TLS everywhere: {percent:+.1} % CPU a sample");
    }
    let run = Run {
        load: kind,
        series: load.series,
        scrapes: load.scrapes,
        batch: load.batch,
        connections: load.connections,
        results,
    };
    args.history.record("cost", &run)?;
    Ok(run.results)
}

fn options(args: &Args, kind: Kind, now_ms: i64) -> LoadOptions {
    let (series, scrapes) = match kind {
        Kind::Many => (1_000_000, 10),
        Kind::Steady | Kind::Stamps | Kind::Churn => (100_000, 100),
    };
    let scrapes = args.scrapes.unwrap_or(scrapes);
    let interval_ms = 15_000;
    LoadOptions {
        series: args.series.unwrap_or(series),
        scrapes,
        interval_ms,
        batch: args.batch,
        scrapes_per_request: 1,
        connections: args.connections,
        // The last scrape, and those at half of the speed, are over when this begins.
        start_ms: now_ms - i64::from(scrapes + AT_HALF_SCRAPES + 1) * interval_ms,
        stamps: if kind == Kind::Stamps {
            Stamps::Series
        } else {
            Stamps::Target
        },
        churn_percent: if kind == Kind::Churn { 5 } else { 0 },
        rate: None,
    }
}

fn measure_product(product: Product, load: LoadOptions, args: &Args) -> Result<Cost> {
    eprintln!(
        "{}: {} series, {} scrapes ...",
        product.name(),
        load.series,
        load.scrapes
    );
    let directory = args.data.directory()?;
    let running = product.start(directory.path())?;
    let processes = running.pids.len() as f64;
    let empty_bytes: u64 = sum(&running, measure::memory_bytes)?;
    let (cpu_before_s, written_before) = (running.cpu_seconds()?, sum(&running, measure::written_bytes)?);
    let sent = running.send(&load)?;
    let used_s = running.cpu_seconds()? - cpu_before_s;
    let written: u64 = sum(&running, measure::written_bytes)? - written_before;
    let peak_memory_bytes = sum(&running, measure::peak_memory_bytes)?;
    let full_bytes: u64 = sum(&running, measure::memory_bytes)?;
    running
        .await_samples(&load)
        .with_context(|| format!("{} does not have what it took", product.name()))?;

    let (mut idle_s, mut half) = (None, None);
    if !args.quick {
        std::thread::sleep(IDLE.0);
        let idle_from_s = running.cpu_seconds()?;
        std::thread::sleep(IDLE.1);
        idle_s = Some(running.cpu_seconds()? - idle_from_s);
        half = Some(running.send(&at_half(&load, &sent))?);
    }
    let data = running.directory.clone();
    running
        .stop()
        .with_context(|| format!("stopping {}", product.name()))?;

    let acked = sent.acked as f64;
    Ok(Cost {
        product: product.name(),
        copies: product.copies(),
        acked_samples: sent.acked,
        retries: sent.retries,
        cpu_us_per_sample: used_s * 1e6 / acked,
        cpu_ratio: None,
        samples_per_second: acked / sent.wall.as_secs_f64(),
        p50_ms: quantile_ms(&sent, 0.5),
        p99_ms: quantile_ms(&sent, 0.99),
        p99_at_half_ms: half.map(|half| quantile_ms(&half, 0.99)),
        peak_memory_bytes,
        memory_bytes_per_series: full_bytes.saturating_sub(empty_bytes) as f64
            / processes
            / load.series as f64,
        written_bytes_per_sample: written as f64 / acked / f64::from(product.copies()),
        // Measured after a graceful shutdown, when nothing is left to flush.
        disk_bytes: measure::disk_bytes(&data),
        wire_bytes_per_sample: sent.sent_bytes as f64 / acked,
        idle_percent: idle_s.map(|idle_s| idle_s / IDLE.1.as_secs_f64() / processes * 100.0),
    })
}

/// Sends the scrapes that follow those of `load`, at half of the rate that the server reached for those.
fn at_half(load: &LoadOptions, sent: &Sent) -> LoadOptions {
    let rate = sent.acked as f64 / sent.wall.as_secs_f64() / 2.0;
    let scrapes = (rate * AT_HALF.as_secs_f64() / load.series as f64).ceil();
    LoadOptions {
        scrapes: (scrapes as u32).clamp(1, AT_HALF_SCRAPES),
        start_ms: load.end_ms(),
        churn_percent: 0,
        rate: Some(rate),
        ..*load
    }
}

fn sum<T: std::iter::Sum>(running: &Running, of: impl Fn(u32) -> Result<T>) -> Result<T> {
    running.pids.iter().map(|pid| of(*pid)).sum()
}

fn quantile_ms(sent: &Sent, quantile: f64) -> f64 {
    sent.latency_us.value_at_quantile(quantile) as f64 / 1e3
}

/// What encryption adds to the CPU time. A product that is named several times counts with its mean.
fn tls_percent(results: &[Cost]) -> Option<f64> {
    let mean = |product: Product| {
        let runs = results.iter().filter(|cost| cost.product == product.name());
        let runs: Vec<f64> = runs.map(|cost| cost.cpu_us_per_sample).collect();
        (!runs.is_empty()).then(|| runs.iter().sum::<f64>() / runs.len() as f64)
    };
    Some((mean(Product::QuorateEncrypted)? / mean(Product::Quorate)? - 1.0) * 100.0)
}

/// What the others are compared with: VictoriaMetrics, or else Prometheus.
fn base(results: &[Cost]) -> Option<&Cost> {
    let of = |product: Product| results.iter().find(|cost| cost.product == product.name());
    of(Product::VictoriaMetrics).or_else(|| of(Product::Prometheus))
}

/// The median CPU time of each product, and its ratio to that of [`base`].
fn medians(products: &[Product], all: &[Cost]) -> String {
    let median_us = |name: &str| {
        let own = all.iter().filter(|cost| cost.product == name);
        let mut own_us: Vec<f64> = own.map(|cost| cost.cpu_us_per_sample).collect();
        own_us.sort_by(f64::total_cmp);
        own_us.get(own_us.len() / 2).copied()
    };
    let base_us = base(all).and_then(|base| median_us(base.product));
    let mut rows = vec![["", "CPU µs/sample", "ratio"].map(str::to_owned).to_vec()];
    rows.extend(products.iter().filter_map(|product| {
        let own_us = median_us(product.name())?;
        let ratio = base_us.map_or("-".into(), |base_us| format!("{:.2}", own_us / base_us));
        Some(vec![product.name().into(), format!("{own_us:.3}"), ratio])
    }));
    table::render(&rows)
}

/// The results beside one another, with ratios to [`base`].
fn show(results: &[Cost]) -> String {
    let base = base(results);
    let head = [
        "",
        "copies",
        "CPU µs/sample",
        "ratio",
        "samples/s",
        "ratio",
        "p50 ms",
        "p99 ms",
        "at half",
        "peak MB",
        "ratio",
        "B/series",
        "written B/sample",
        "disk B/sample",
        "ratio",
        "idle %",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for cost in results {
        let ratio =
            |of: fn(&Cost) -> f64| base.map_or("-".to_owned(), |base| format!("{:.2}", of(cost) / of(base)));
        rows.push(vec![
            cost.product.to_owned(),
            cost.copies.to_string(),
            format!("{:.3}", cost.cpu_us_per_sample),
            ratio(|cost| cost.cpu_us_per_sample),
            format!("{:.0}", cost.samples_per_second),
            ratio(|cost| cost.samples_per_second),
            format!("{:.1}", cost.p50_ms),
            format!("{:.1}", cost.p99_ms),
            cost.p99_at_half_ms.map_or("-".into(), |ms| format!("{ms:.1}")),
            format!("{:.0}", cost.peak_memory_bytes as f64 / 1e6),
            ratio(|cost| cost.peak_memory_bytes as f64),
            format!("{:.0}", cost.memory_bytes_per_series),
            format!("{:.1}", cost.written_bytes_per_sample),
            format!("{:.2}", cost.disk_bytes as f64 / cost.acked_samples as f64),
            ratio(|cost| cost.disk_bytes as f64),
            cost.idle_percent
                .map_or("-".into(), |percent| format!("{percent:.2}")),
        ]);
    }
    table::render(&rows)
}
