//! Measures what rules cost. Each product evaluates the same rules over the same fleet, while scrapes keep arriving.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::fleet::{self, SERIES_PER_HOST};
use crate::load::LoadOptions;
use crate::measure::now_ms;
use crate::servers::{DataArgs, Product, Running, measure_each};
use crate::table;

/// The interval of scrapes and of rule evaluations.
const INTERVAL: Duration = Duration::from_secs(15);
const INTERVAL_MS: i64 = INTERVAL.as_millis() as i64;
/// Scrapes before the rules are applied, enough to fill their ranges.
const HISTORY: u32 = 20;

/// The rules of a group. Each group has its own `NUMBER`, and looks at one `HOST` and its `CLUSTER`.
const RULES: [(&str, &str, &str); 10] = [
    (
        "record",
        "cpu:busy:NUMBER",
        "1 - avg by (instance) (rate(node_cpu_seconds_total{HOST,mode='idle'}[5m]))",
    ),
    (
        "record",
        "network:in:NUMBER",
        "sum by (device) (rate(node_network_receive_bytes_total{CLUSTER}[5m]))",
    ),
    (
        "record",
        "load:most:NUMBER",
        "max by (cluster) (node_load1{CLUSTER})",
    ),
    ("alert", "CpuBusy", "cpu:busy:NUMBER > 1"),
    (
        "alert",
        "MemoryShort",
        "node_memory_MemAvailable_bytes{HOST} / node_memory_MemTotal_bytes{HOST} < 0.1",
    ),
    (
        "alert",
        "DiskFull",
        "node_filesystem_avail_bytes{HOST,fstype=~'ext4|xfs'} < 1e7",
    ),
    (
        "alert",
        "DiskSlow",
        "rate(node_disk_io_time_seconds_total{HOST}[5m]) > 1e6",
    ),
    (
        "alert",
        "NetworkErrors",
        "increase(node_network_receive_errs_total{HOST,device!='lo'}[5m]) > 0",
    ),
    (
        "alert",
        "LoadHigh",
        "avg_over_time(node_load5{CLUSTER}[5m]) > 9950",
    ),
    ("alert", "HostSilent", "absent(node_load1{HOST})"),
];

/// Compare the CPU time of rules.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Series, each with a sample every 15 s.
    #[arg(long, default_value_t = 100_000)]
    series: usize,
    /// Rules, in groups of ten that are evaluated every 15 s.
    #[arg(long, default_value_t = 10_000)]
    rules: usize,
    /// Intervals that are measured, after one to warm up.
    #[arg(long, default_value_t = 2)]
    intervals: u32,
    /// What to measure, in this order.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "quorate,prometheus")]
    products: Vec<Product>,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug)]
struct Cost {
    product: &'static str,
    /// The number of cores that all processes of the server used, including for ingestion.
    cores: f64,
    cores_without_rules: f64,
    /// The number of rule evaluations per interval. If this is less than the number of rules, the server is falling
    /// behind.
    rules_per_interval: f64,
    alerts: f64,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(
        args.series > 0 && args.rules > 0 && args.intervals > 0,
        "nothing to do"
    );
    ensure!(
        !args.products.contains(&Product::VictoriaMetrics),
        "VictoriaMetrics evaluates no rules"
    );
    let results = measure_each(&args.products, |product| measure(product, args))?;
    let head = ["", "cores", "without rules", "rules in 15 s", "alerts"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(results.iter().map(|cost| {
        vec![
            cost.product.to_owned(),
            format!("{:.3}", cost.cores),
            format!("{:.3}", cost.cores_without_rules),
            format!("{:.0}", cost.rules_per_interval),
            cost.alerts.to_string(),
        ]
    }));
    println!("{}", table::render(&rows));
    Ok(())
}

fn group(number: usize, hosts: usize) -> Value {
    let (cluster, instance) = fleet::names(number % hosts);
    let fill = |text: &str| {
        text.replace("NUMBER", &number.to_string())
            .replace("HOST", &format!("instance='{instance}'"))
            .replace("CLUSTER", &format!("cluster='{cluster}'"))
    };
    let rules = RULES.map(|(kind, name, expr)| match kind {
        "record" => json!({"record": fill(name), "expr": fill(expr)}),
        _ => json!({
            "alert": name,
            "expr": fill(expr),
            "labels": {"team": fill("team-NUMBER")},
            "annotations": {"summary": "{{ $labels.instance }} is at {{ $value | humanize }}"},
        }),
    });
    json!({"name": fill("group-NUMBER"), "interval": "15s", "rules": rules})
}

fn measure(product: Product, args: &Args) -> Result<Cost> {
    eprintln!("{} ...", product.name());
    let directory = args.data.directory()?;
    let running = product.start(directory.path())?;
    let mut load = LoadOptions {
        series: args.series,
        scrapes: HISTORY,
        interval_ms: INTERVAL_MS,
        connections: 1,
        start_ms: now_ms() - i64::from(HISTORY + 1) * INTERVAL_MS,
        ..LoadOptions::DEFAULT
    };
    load.send(&running.targets)?;
    running.await_samples(&load)?;
    let cores_without_rules = scrape(&running, &mut load, 1)?;
    let groups = (0..args.rules.div_ceil(RULES.len())).map(|number| group(number, load.hosts()));
    running.apply_rules(product, &groups.collect::<Vec<_>>())?;
    scrape(&running, &mut load, 1)?;
    let prefix = if product == Product::Prometheus {
        "prometheus"
    } else {
        "quorate"
    };
    let evaluations = || running.figure(&format!("{prefix}_rule_evaluations_total"));
    let before = evaluations()?;
    let began = Instant::now();
    eprintln!("measuring the processes {:?}", running.pids);
    let cores = scrape(&running, &mut load, args.intervals)?;
    let rules_per_interval = (evaluations()? - before) / began.elapsed().div_duration_f64(INTERVAL);
    let failures = running.figure(&format!("{prefix}_rule_evaluation_failures_total"))?;
    ensure!(failures == 0.0, "{failures} evaluations failed");
    let alerts = running.query("count(ALERTS{team!=''})", now_ms())?.iter().sum();
    running.stop()?;
    Ok(Cost {
        product: product.name(),
        cores,
        cores_without_rules,
        rules_per_interval,
        alerts,
    })
}

/// Sends the next scrapes in real time, and returns how many cores the servers used meanwhile.
fn scrape(running: &Running, load: &mut LoadOptions, scrapes: u32) -> Result<f64> {
    load.start_ms = load.end_ms();
    load.scrapes = scrapes;
    load.rate = Some((load.hosts() * SERIES_PER_HOST) as f64 / INTERVAL.as_secs_f64());
    let before_s = running.cpu_seconds()?;
    let began = Instant::now();
    load.send(&running.targets)?;
    std::thread::sleep((INTERVAL * scrapes).saturating_sub(began.elapsed()));
    Ok((running.cpu_seconds()? - before_s) / began.elapsed().as_secs_f64())
}
