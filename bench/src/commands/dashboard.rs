//! The latency and memory of a dashboard's panels over a day, and the time to refresh them a step later, with and
//! without the query cache.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};

use crate::fleet;
use crate::load::LoadOptions;
use crate::measure::now_ms;
use crate::memory::{Memory, MemoryReader};
use crate::servers::{DataArgs, Product, Running, ask, measure_each};
use crate::table;

/// How far in the future a sample may be for the servers to accept it.
const AHEAD_S: i64 = 600;
/// The scrapes in one request while the history is loaded.
const SCRAPES_PER_REQUEST: u32 = 240;
/// How many concurrent requests a browser sends to one server.
const BROWSER_CONNECTIONS: usize = 6;

/// The dashboard's panels. Some show the whole fleet, and others show one host, for which `$host` is the placeholder.
const PANELS: [(&str, &str); 30] = [
    (
        "CPU by mode",
        "sum by (mode) (rate(node_cpu_seconds_total{instance=\"$host\"}[5m]))",
    ),
    (
        "CPU busy",
        "1 - avg(rate(node_cpu_seconds_total{instance=\"$host\",mode=\"idle\"}[5m]))",
    ),
    (
        "CPU by core",
        "sum by (cpu) (rate(node_cpu_seconds_total{instance=\"$host\",mode!=\"idle\"}[5m]))",
    ),
    (
        "load",
        "{__name__=~\"node_load1|node_load5|node_load15\",instance=\"$host\"}",
    ),
    (
        "memory used",
        "node_memory_MemTotal_bytes{instance=\"$host\"} - node_memory_MemAvailable_bytes{instance=\"$host\"}",
    ),
    (
        "memory by kind",
        "{__name__=~\"node_memory_(Active|Inactive|Buffers|Cached|Slab)_bytes\",instance=\"$host\"}",
    ),
    (
        "swap",
        "node_memory_SwapTotal_bytes{instance=\"$host\"} - node_memory_SwapFree_bytes{instance=\"$host\"}",
    ),
    ("page faults", "rate(node_vmstat_pgfault{instance=\"$host\"}[5m])"),
    (
        "network received",
        "rate(node_network_receive_bytes_total{instance=\"$host\"}[5m]) * 8",
    ),
    (
        "network sent",
        "rate(node_network_transmit_bytes_total{instance=\"$host\"}[5m]) * 8",
    ),
    (
        "network errors",
        "sum(increase(node_network_receive_errs_total{instance=\"$host\"}[5m]))",
    ),
    (
        "TCP connections",
        "node_netstat_Tcp_CurrEstab{instance=\"$host\"}",
    ),
    (
        "TCP retransmitted",
        "rate(node_netstat_Tcp_RetransSegs{instance=\"$host\"}[5m]) / rate(node_netstat_Tcp_OutSegs{instance=\"$host\"}[5m])",
    ),
    ("sockets", "node_sockstat_sockets_used{instance=\"$host\"}"),
    (
        "disk read",
        "rate(node_disk_read_bytes_total{instance=\"$host\"}[5m])",
    ),
    (
        "disk written",
        "rate(node_disk_written_bytes_total{instance=\"$host\"}[5m])",
    ),
    (
        "disk busy",
        "rate(node_disk_io_time_seconds_total{instance=\"$host\"}[5m])",
    ),
    (
        "disk latency",
        "rate(node_disk_read_time_seconds_total{instance=\"$host\"}[5m]) / rate(node_disk_reads_completed_total{instance=\"$host\"}[5m])",
    ),
    (
        "space left",
        "node_filesystem_avail_bytes{instance=\"$host\"} / node_filesystem_size_bytes{instance=\"$host\"}",
    ),
    (
        "space in 4 hours",
        "predict_linear(node_filesystem_avail_bytes{instance=\"$host\",mountpoint=\"/\"}[1h], 4 * 3600)",
    ),
    ("fleet: hosts", "count(node_load1)"),
    ("fleet: load by cluster", "avg by (cluster) (node_load5)"),
    ("fleet: highest load", "topk(5, node_load15)"),
    (
        "fleet: memory available",
        "sum by (cluster) (node_memory_MemAvailable_bytes)",
    ),
    (
        "fleet: memory used, 95th",
        "quantile(0.95, 1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes)",
    ),
    (
        "fleet: received",
        "sum by (cluster) (rate(node_network_receive_bytes_total{device=\"eth0\"}[5m]))",
    ),
    (
        "fleet: sent",
        "sum by (cluster) (rate(node_network_transmit_bytes_total{device=\"eth0\"}[5m]))",
    ),
    (
        "fleet: CPU idle",
        "avg by (cluster) (rate(node_cpu_seconds_total{mode=\"idle\"}[5m]))",
    ),
    (
        "fleet: disk written",
        "sum(rate(node_disk_written_bytes_total[5m]))",
    ),
    (
        "fleet: space left",
        "min by (cluster) (node_filesystem_avail_bytes{mountpoint=\"/\"} / node_filesystem_size_bytes{mountpoint=\"/\"})",
    ),
];

/// Measure a dashboard over a day.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of series, 500 for each host. Loading 96,000 takes about ten minutes and 4 GB of memory.
    #[arg(long, default_value_t = 24_000)]
    series: usize,
    /// Hours of samples that are loaded and shown.
    #[arg(long, default_value_t = 24)]
    hours: u32,
    /// The scrape interval, in seconds.
    #[arg(long, default_value_t = 15)]
    interval: u32,
    /// The query step, in seconds.
    #[arg(long, default_value_t = 60)]
    step: u32,
    /// How often each panel is queried, after one query to warm up.
    #[arg(long, default_value_t = 20)]
    times: usize,
    /// How many times the dashboard is refreshed, with and without the cache. Each refresh moves the time range by one
    /// step.
    #[arg(long, default_value_t = 8)]
    refreshes: u32,
    /// What to measure, in this order.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "quorate")]
    products: Vec<Product>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug)]
struct Timing {
    product: &'static str,
    load_s: f64,
    /// The median latency of each panel, in milliseconds.
    p50_ms: Vec<f64>,
    p95_ms: Vec<f64>,
    /// The peak memory of each panel's evaluation, if the server reports it.
    peak_memory_bytes: Vec<Option<u64>>,
    /// The time to load all panels concurrently, as a browser does.
    dashboard_ms: f64,
    /// The median time to query all panels in sequence after the range has moved by a step, in milliseconds.
    refresh_ms: f64,
    /// Like `refresh_ms`, but with the query cache bypassed.
    refresh_uncached_ms: f64,
    /// The memory of the queried process, including its stored data.
    server_memory: Memory,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(
        args.series > 0 && args.times > 0 && args.step > 0 && args.interval > 0,
        "nothing to do"
    );
    let refreshed_s = i64::from(args.refreshes + 1) * i64::from(args.step.max(args.interval));
    let end_s = now_ms() / 1_000 - (refreshed_s - AHEAD_S).max(0);
    let end_s = end_s / i64::from(args.interval) * i64::from(args.interval);
    let results = measure_each(&args.products, |product| measure_product(product, args, end_s))?;
    results.iter().for_each(|timing| println!("{}", show(timing)));
    Ok(())
}

fn measure_product(product: Product, args: &Args, end_s: i64) -> Result<Timing> {
    let directory = args.data.directory()?;
    let running = product.start(directory.path())?;
    let reader = MemoryReader::start(&running.pids[..1])?;
    let began = Instant::now();
    load(&running, args, end_s)?;
    let load_s = began.elapsed().as_secs_f64();
    eprintln!("{}: loaded in {load_s:.0} s", product.name());
    let target = running.targets.first().context("no target")?;
    let mut p50_ms = Vec::new();
    let mut p95_ms = Vec::new();
    let mut peak_memory_bytes = Vec::new();
    for (panel, query) in PANELS {
        let answer = ask_panel(target, query, args, end_s, false)?;
        ensure!(
            answer.contains("\"success\"") && !answer.contains("\"result\":[]"),
            "{} has no answer for {panel}: {}",
            product.name(),
            answer.get(..200).unwrap_or(&answer)
        );
        peak_memory_bytes.push(peak_of(&answer)?);
        let mut took_ms = Vec::with_capacity(args.times);
        for _ in 0..args.times {
            let asked = Instant::now();
            ask_panel(target, query, args, end_s, false)?;
            took_ms.push(asked.elapsed().as_secs_f64() * 1e3);
        }
        took_ms.sort_by(f64::total_cmp);
        let quantile = |percent: usize| took_ms[(took_ms.len() * percent).div_ceil(100) - 1];
        p50_ms.push(quantile(50));
        p95_ms.push(quantile(95));
    }
    let dashboard_ms = ask_all(target, args, end_s)?;
    let (refresh_ms, refresh_uncached_ms) = refresh(&running, args, end_s)?;
    let server_memory = reader.finish()?;
    running.stop()?;
    Ok(Timing {
        product: product.name(),
        load_s,
        p50_ms,
        p95_ms,
        peak_memory_bytes,
        dashboard_ms,
        refresh_ms,
        refresh_uncached_ms,
        server_memory,
    })
}

/// Returns the options of a load that has `scrapes` scrapes and ends at `end_s`.
fn scrapes(args: &Args, scrapes: u32, end_s: i64) -> LoadOptions {
    LoadOptions {
        series: args.series,
        scrapes,
        interval_ms: i64::from(args.interval) * 1_000,
        batch: 100,
        scrapes_per_request: SCRAPES_PER_REQUEST,
        start_ms: (end_s - i64::from(scrapes) * i64::from(args.interval)) * 1_000,
        ..LoadOptions::DEFAULT
    }
}

fn load(running: &Running, args: &Args, end_s: i64) -> Result<()> {
    let scrapes_each = args.hours * 3_600 / args.interval;
    let load = scrapes(args, scrapes_each, end_s);
    load.send(&running.targets)?;
    running.await_samples(&load)
}

/// Queries a panel. If `cached` is true, the result may come from the query cache.
fn ask_panel(target: &str, query: &str, args: &Args, end_s: i64, cached: bool) -> Result<String> {
    let query = query.replace("$host", &fleet::names(0).1);
    let start_s = end_s - i64::from(args.hours) * 3_600;
    let parameters = [
        ("query", query.as_str()),
        ("start", &start_s.to_string()),
        ("end", &end_s.to_string()),
        ("step", &args.step.to_string()),
        ("stats", "all"),
        ("nocache", if cached { "0" } else { "1" }),
    ];
    ask(target, "query_range", &parameters)
}

/// The peak memory of the evaluation, as the server reports it.
fn peak_of(answer: &str) -> Result<Option<u64>> {
    let json: serde_json::Value = serde_json::from_str(answer)?;
    Ok(json["data"]["stats"]["samples"]["peakMemoryBytes"].as_u64())
}

/// Returns how many milliseconds it takes to load all panels.
fn ask_all(target: &str, args: &Args, end_s: i64) -> Result<f64> {
    let next = AtomicUsize::new(0);
    let began = Instant::now();
    std::thread::scope(|scope| {
        let ask_some = || -> Result<()> {
            while let Some((_, query)) = PANELS.get(next.fetch_add(1, Ordering::Relaxed)) {
                ask_panel(target, query, args, end_s, false)?;
            }
            Ok(())
        };
        let threads: Vec<_> = (0..BROWSER_CONNECTIONS).map(|_| scope.spawn(ask_some)).collect();
        let mut joined = threads.into_iter().map(|thread| thread.join());
        joined.try_for_each(|joined| joined.map_err(|_| anyhow::anyhow!("a browser panicked"))?)
    })?;
    Ok(began.elapsed().as_secs_f64() * 1e3)
}

/// Repeatedly writes enough scrapes to move the range by a step, and queries all panels in sequence. Returns the median
/// time with and without the query cache, in milliseconds.
fn refresh(running: &Running, args: &Args, mut end_s: i64) -> Result<(f64, f64)> {
    let target = running.targets.first().context("no target")?;
    let scrapes_each = (args.step / args.interval).max(1);
    let mut cached_ms = Vec::new();
    let mut uncached_ms = Vec::new();
    // There is one extra round, because the first one finds an empty cache.
    for refresh in 0..=args.refreshes {
        for cached in [false, true] {
            let began = Instant::now();
            for (_, query) in PANELS {
                ask_panel(target, query, args, end_s, cached)?;
            }
            let took_ms = began.elapsed().as_secs_f64() * 1e3;
            match cached {
                _ if refresh == 0 => {}
                true => cached_ms.push(took_ms),
                false => uncached_ms.push(took_ms),
            }
        }
        end_s += i64::from(scrapes_each) * i64::from(args.interval);
        scrapes(args, scrapes_each, end_s).send(&running.targets)?;
    }
    let median = |mut all: Vec<f64>| {
        all.sort_by(f64::total_cmp);
        all.get(all.len() / 2).copied().unwrap_or_default()
    };
    Ok((median(cached_ms), median(uncached_ms)))
}

fn show(timing: &Timing) -> String {
    let head = [timing.product, "p50 ms", "p95 ms", "peak MB"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for (at, (panel, _)) in PANELS.iter().enumerate() {
        let megabytes = |bytes: u64| format!("{:.1}", bytes as f64 / 1e6);
        rows.push(vec![
            (*panel).to_owned(),
            format!("{:.1}", timing.p50_ms[at]),
            format!("{:.1}", timing.p95_ms[at]),
            timing.peak_memory_bytes[at].map_or_else(String::new, megabytes),
        ]);
    }
    format!(
        "{}all panels, {BROWSER_CONNECTIONS} at a time: {:.0} ms; refreshed one by one: {:.0} ms, {:.0} ms without a cache; the server's peak anonymous memory: {:.0} MB; its program: {:.0} MB; loaded in {:.0} s",
        table::render(&rows),
        timing.dashboard_ms,
        timing.refresh_ms,
        timing.refresh_uncached_ms,
        timing.server_memory.peak_bytes as f64 / 1e6,
        timing.server_memory.program_bytes as f64 / 1e6,
        timing.load_s
    )
}
