//! Query latency: the same queries over the same hour of samples, on one product at a time.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};

use crate::fleet::Stamps;
use crate::load::LoadOptions;
use crate::measure::{median, now_ms};
use crate::peer::PeerArgs;
use crate::servers::{DataArgs, Product, Running, ask};
use crate::table;

/// The scrape interval, which is also the step of range queries.
const INTERVAL_S: i64 = 15;

/// Each query, and whether it is a range query or an instant query.
const QUERIES: [(&str, bool, &str); 9] = [
    (
        "one series, raw",
        true,
        "node_cpu_seconds_total{instance=\"node-00010.eu-west.example.com:9100\",cpu=\"3\",mode=\"idle\"}",
    ),
    (
        "rates of one host",
        true,
        "sum by (mode) (rate(node_cpu_seconds_total{instance=\"node-00010.eu-west.example.com:9100\"}[5m]))",
    ),
    (
        "sum of rates of one metric",
        true,
        "sum by (cluster) (rate(node_network_receive_bytes_total[5m]))",
    ),
    (
        "quantile over one metric",
        true,
        "quantile(0.99, rate(node_disk_read_bytes_total[5m]))",
    ),
    ("topk", false, "topk(10, rate(node_disk_written_bytes_total[5m]))"),
    (
        "count by regular expression",
        false,
        "count by (cluster) ({__name__=~\"node_(load|memory).*\",instance=~\"node-0000.+\"})",
    ),
    ("count of all series", false, "count({__name__=~\".+\"})"),
    (
        "join",
        true,
        "sum by (instance) (node_filesystem_avail_bytes) / on (instance) sum by (instance) (node_filesystem_size_bytes)",
    ),
    (
        "max_over_time of an hour",
        false,
        "max by (cluster) (max_over_time(node_load5[1h]))",
    ),
];

/// Compare how long queries take.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Series, each with an hour of samples, 15 s apart.
    #[arg(long, default_value_t = 48_000)]
    series: usize,
    /// How often a query runs, after one run to warm up. Queries of a millisecond need many runs.
    #[arg(long, default_value_t = 25)]
    times: usize,
    /// What to measure, in this order.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "quorate,victoria-metrics,prometheus"
    )]
    products: Vec<Product>,
    #[command(flatten)]
    peer: PeerArgs,
    #[command(flatten)]
    data: DataArgs,
}

#[derive(Debug)]
struct Timing {
    product: &'static str,
    /// The median latency of each query, in milliseconds.
    median_ms: Vec<f64>,
    /// The CPU time of one run of each query: user and system time of all server processes, in milliseconds.
    cpu_ms: Vec<f64>,
    sum_of_medians_ms: f64,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.series > 0 && args.times > 0, "nothing to do");
    let end_s = now_ms() / 1_000 / INTERVAL_S * INTERVAL_S;
    if let Some(version) = args.peer.version()? {
        println!("VictoriaMetrics: {version}\n");
    }
    let products = args.peer.installed(&args.products)?.into_iter();
    let results = products.map(|product| measure_product(product, args, end_s));
    let results = results.collect::<Result<Vec<Timing>>>()?;
    println!("{}", show(&results));
    Ok(())
}

fn measure_product(product: Product, args: &Args, end_s: i64) -> Result<Timing> {
    eprintln!("{} ...", product.name());
    let directory = args.data.directory()?;
    let running = load(product, args, end_s, directory.path())?;
    let mut median_ms = Vec::new();
    let mut cpu_ms = Vec::new();
    for (_, is_range, query) in QUERIES {
        let start = (end_s - 3_600).to_string();
        let end = end_s.to_string();
        let step = INTERVAL_S.to_string();
        let target = running.targets.first().context("no target")?;
        let ask = || {
            if is_range {
                ask(
                    target,
                    "query_range",
                    &[
                        ("query", query),
                        ("start", &start),
                        ("end", &end),
                        ("step", &step),
                        // The same query is repeated, so caches must be off.
                        ("nocache", "1"),
                    ],
                )
            } else {
                ask(target, "query", &[("query", query), ("time", &end)])
            }
        };
        let answer = ask()?;
        ensure!(
            answer.contains("\"success\"") && !answer.contains("\"result\":[]"),
            "{} has no answer to {query}",
            product.name()
        );
        let before_s = running.cpu_seconds()?;
        let mut took_ms = Vec::with_capacity(args.times);
        for _ in 0..args.times {
            let asked = Instant::now();
            ask()?;
            took_ms.push(asked.elapsed().as_secs_f64() * 1e3);
        }
        median_ms.push(median(took_ms));
        cpu_ms.push((running.cpu_seconds()? - before_s) * 1e3 / args.times as f64);
    }
    running.stop()?;
    Ok(Timing {
        product: product.name(),
        sum_of_medians_ms: median_ms.iter().sum(),
        median_ms,
        cpu_ms,
    })
}

/// A server with an hour of samples up to `end_s`.
fn load(product: Product, args: &Args, end_s: i64, directory: &Path) -> Result<Running> {
    let scrapes = 3_600 / INTERVAL_S as u32;
    let load = LoadOptions {
        series: args.series,
        scrapes,
        interval_ms: INTERVAL_S * 1_000,
        batch: 2_000,
        scrapes_per_request: 1,
        connections: 2,
        start_ms: (end_s - 3_600) * 1_000,
        stamps: Stamps::Target,
        churn_percent: 0,
        rate: None,
    };
    let running = product.start_program(&args.peer.program(product)?, directory, |_| {})?;
    load.send(&running.targets)?;
    running.await_samples(&load)?;
    Ok(running)
}

/// Prints the medians side by side, and the ratio of the first product to the best of the others.
fn show(results: &[Timing]) -> String {
    let mut head = vec!["median ms (CPU ms)".to_owned()];
    head.extend(results.iter().map(|timing| timing.product.to_owned()));
    head.push("ratio to the best other".to_owned());
    let mut rows = vec![head];
    for (at, (name, ..)) in QUERIES.iter().enumerate() {
        let cell = |timing: &Timing| format!("{:.1} ({:.0})", timing.median_ms[at], timing.cpu_ms[at]);
        let mut row = vec![(*name).to_owned()];
        row.extend(results.iter().map(cell));
        row.push(ratio(results, |timing| timing.median_ms[at]));
        rows.push(row);
    }
    let mut row = vec!["sum of medians".to_owned()];
    row.extend(
        results
            .iter()
            .map(|timing| format!("{:.1}", timing.sum_of_medians_ms)),
    );
    row.push(ratio(results, |timing| timing.sum_of_medians_ms));
    rows.push(row);
    table::render(&rows)
}

fn ratio(results: &[Timing], of: impl Fn(&Timing) -> f64) -> String {
    let Some((first, others)) = results.split_first() else {
        return String::new();
    };
    let best = others.iter().map(&of).min_by(f64::total_cmp);
    best.map_or_else(String::new, |best| format!("{:.2}", of(first) / best))
}
