//! The loads that are sent as fast as a server accepts them.

use std::num::NonZero;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::args::{Args, INTERVAL_MS, Kind};
use super::report::{Column, Figures};
use super::runs::Runs;
use crate::fleet::Stamps;
use crate::load::{LoadOptions, Sent};
use crate::measure;
use crate::memory::{Memory, MemoryReader};
use crate::servers::{Product, Running};

/// How long requests are sent at half of a server's highest rate.
const AT_HALF: Duration = Duration::from_secs(10);
/// The maximum number of scrapes that are sent at half of the server's highest rate.
const AT_HALF_SCRAPES: u32 = 60;
/// The durations for measuring a server's idle CPU use: first the time in which the server settles, and then the length
/// of the measurement.
const IDLE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(10));

#[derive(Debug)]
struct Cost {
    product: &'static str,
    copies: u32,
    acked_samples: u64,
    /// User and system time of all server processes.
    cpu_us_per_sample: f64,
    samples_per_second: f64,
    p50_ms: f64,
    p99_ms: f64,
    /// The 99th percentile of the latency while the load is sent at half of `samples_per_second`.
    p99_at_half_ms: Option<f64>,
    memory: Memory,
    /// The memory per active series. It is the anonymous memory of a process at the end of the load, minus its memory
    /// before the load, divided by the number of series.
    memory_bytes_per_series: f64,
    /// Bytes written to disk for each copy of a sample, logs included.
    written_bytes_per_sample: f64,
    disk_bytes: u64,
    /// The CPU use of an idle process that holds all these series, in percent of a core.
    idle_percent: Option<f64>,
}

impl Figures for Cost {
    fn product(&self) -> &str {
        self.product
    }

    fn columns(&self) -> Vec<Column> {
        vec![
            Column::plain("copies", f64::from(self.copies), 0),
            Column::compared("CPU µs/sample", self.cpu_us_per_sample, 3),
            Column::compared("samples/s", self.samples_per_second, 0),
            Column::plain("p50 ms", self.p50_ms, 1),
            Column::plain("p99 ms", self.p99_ms, 1),
            Column::plain("at half", self.p99_at_half_ms, 1),
            Column::compared("peak anonymous MB", self.memory.peak_bytes as f64 / 1e6, 0),
            Column::plain("program MB", self.memory.program_bytes as f64 / 1e6, 0),
            Column::plain("B/series", self.memory_bytes_per_series, 0),
            Column::plain("written B/sample", self.written_bytes_per_sample, 1),
            Column::compared(
                "disk B/sample",
                self.disk_bytes as f64 / self.acked_samples as f64,
                2,
            ),
            Column::plain("idle %", self.idle_percent, 2),
        ]
    }

    fn conclude(results: &mut [Cost]) -> Option<String> {
        tls_percent(results).map(|percent| format!("TLS everywhere: {percent:+.1} % CPU a sample"))
    }
}

pub(crate) fn run(args: &Args, kind: Kind) -> Result<()> {
    let products = args.products(&[
        Product::Quorate,
        Product::QuorateEncrypted,
        Product::VictoriaMetrics,
        Product::Prometheus,
    ])?;
    let load_now = || options(args, kind, measure::now_ms() / 1_000 * 1_000);
    let load = load_now();
    let runs = Runs {
        kind,
        title: format!("{} series, {} scrapes", load.series, load.scrapes),
        count: args.runs.get(),
        together: false,
    };
    runs.repeat(&products, |products| {
        products
            .iter()
            .map(|product| measure_product(*product, load_now(), args))
            .collect::<Result<Vec<Cost>>>()
    })
}

fn options(args: &Args, kind: Kind, now_ms: i64) -> LoadOptions {
    let (series, scrapes) = match kind {
        Kind::Many => (1_000_000, 10),
        _ => (100_000, 100),
    };
    let scrapes = args.scrapes.map_or(scrapes, NonZero::get);
    LoadOptions {
        series: args.series.map_or(series, NonZero::get),
        scrapes,
        interval_ms: INTERVAL_MS,
        batch: args.batch.map_or(2_000, NonZero::get),
        scrapes_per_request: 1,
        connections: args.connections.map_or(2, NonZero::get),
        // The load starts early enough that all scrapes, including those at half speed, are already in the past.
        start_ms: now_ms - i64::from(scrapes + AT_HALF_SCRAPES + 1) * INTERVAL_MS,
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
    std::fs::create_dir(directory.path().join(product.name()))?;
    let running = product.start_program(&args.peer.program(product)?, directory.path(), |_| {})?;
    let processes = running.pids.len() as f64;
    let empty_bytes = running.anonymous_memory_bytes()?;
    let reader = MemoryReader::start(&running.pids)?;
    let cpu_before_s = running.cpu_seconds()?;
    let written_before = sum(&running, measure::written_bytes)?;
    let sent = running.send(&load)?;
    let used_s = running.cpu_seconds()? - cpu_before_s;
    let written: u64 = sum(&running, measure::written_bytes)? - written_before;
    let memory = reader.finish()?;
    let full_bytes = running.anonymous_memory_bytes()?;
    running
        .await_samples(&load)
        .with_context(|| format!("{} does not have what it took", product.name()))?;

    let mut idle_s = None;
    let mut half = None;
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
        cpu_us_per_sample: used_s * 1e6 / acked,
        samples_per_second: acked / sent.wall.as_secs_f64(),
        p50_ms: sent.latency_ms(0.5),
        p99_ms: sent.latency_ms(0.99),
        p99_at_half_ms: half.map(|half| half.latency_ms(0.99)),
        memory,
        memory_bytes_per_series: full_bytes.saturating_sub(empty_bytes) as f64
            / processes
            / load.series as f64,
        written_bytes_per_sample: written as f64 / acked / f64::from(product.copies()),
        // Measured after a graceful shutdown, when nothing is left to flush.
        disk_bytes: measure::disk_bytes(&data),
        idle_percent: idle_s.map(|idle_s| idle_s / IDLE.1.as_secs_f64() / processes * 100.0),
    })
}

/// Returns a load that continues after the scrapes of `load`, at half the rate that the server reached in `sent`.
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

/// Returns by how many percent TLS increases the CPU time. If a product was run several times, the mean of its runs is
/// used.
fn tls_percent(results: &[Cost]) -> Option<f64> {
    let mean = |product: Product| {
        let runs = results.iter().filter(|cost| cost.product == product.name());
        let runs: Vec<f64> = runs.map(|cost| cost.cpu_us_per_sample).collect();
        (!runs.is_empty()).then(|| runs.iter().sum::<f64>() / runs.len() as f64)
    };
    Some((mean(Product::QuorateEncrypted)? / mean(Product::Quorate)? - 1.0) * 100.0)
}
