//! Measures the time and memory that advice takes over many series, and how much it delays another tenant. Half of the
//! series are host metrics, and the other half belong to one metric that has a label value for each user.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use serde::Deserialize;
use serde_json::json;

use super::queries;
use super::report::{self, mebibytes, row};
use crate::fleet::SERIES_PER_HOST;
use crate::load::LoadOptions;
use crate::measure::{self, now_ms};
use crate::servers::{Product, Running, until};
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

const METRIC: &str = "cart_updates_total";
const INSTANCES: usize = 50;
const SCRAPES: u32 = 3;
const INTERVAL_MS: i64 = 15_000;
const SERIES_PER_REQUEST: usize = 5_000;
const HISTORY: &str = "1s";
/// The pause between two queries of the other tenant.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of series, rounded down to thousands. Writing them must take less than four minutes, or they count as
    /// ended series.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    series: u32,
    /// How many reports of each kind are requested.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=20))]
    times: u32,
}

#[derive(Debug, Deserialize)]
struct Advised {
    advice: Vec<Line>,
    warnings: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Line {
    subject: String,
    amount: usize,
}

/// Writes `half` series of host metrics, and as many series of the per-user metric.
fn write(cluster: &Running, tenant: &Tenant, half: usize) -> Result<()> {
    let hosts = LoadOptions {
        series: half,
        scrapes: SCRAPES,
        interval_ms: INTERVAL_MS,
        batch: SERIES_PER_HOST,
        scrapes_per_request: SCRAPES,
        start_ms: now_ms() - i64::from(SCRAPES) * INTERVAL_MS,
        ..LoadOptions::DEFAULT
    };
    cluster.send(&hosts)?;
    for first in (0..half).step_by(SERIES_PER_REQUEST) {
        let mut request = Vec::new();
        for number in first..half.min(first + SERIES_PER_REQUEST) {
            let instance = format!("pod-{}:8080", number % INSTANCES);
            let user = (number / INSTANCES).to_string();
            let labels = [
                ("__name__", METRIC),
                ("instance", &instance),
                ("job", "shop"),
                ("user", &user),
            ];
            let sample = |scrape: u32| {
                (
                    hosts.start_ms + i64::from(scrape) * INTERVAL_MS,
                    f64::from(scrape),
                )
            };
            put_series(&mut request, &encode_labels(labels), (0..SCRAPES).map(sample));
        }
        tenant.write(&request)?;
    }
    cluster.await_samples(&hosts)
}

fn advise(tenant: &Tenant) -> Result<Advised> {
    tenant.get("analysis/advise", &[("history", HISTORY)])
}

/// Waits until every node has been recording which metrics are read for longer than `HISTORY`, the period that the
/// advice covers. A node stores its record when it sees a new read, so each attempt sends every node a new query.
fn await_observation(cluster: &Running, other: &Tenant) -> Result<()> {
    until(Duration::from_secs(60), || {
        for target in &cluster.targets {
            let of_node = Tenant::new("reader", vec![target.clone()]);
            queries::instant(&of_node, &format!("new_{}", now_ms()), now_ms() / 1_000)?;
        }
        let advised = advise(other)?;
        ensure!(
            !advised.advice.is_empty(),
            "no advice yet: {:?}",
            advised.warnings
        );
        Ok(())
    })
}

/// Runs `work` while the other tenant sends queries. Returns the result of `work`, its duration, and the duration of
/// the slowest query. Durations are in seconds.
fn beside<T>(other: &Tenant, work: impl FnOnce() -> Result<T>) -> Result<(T, f64, f64)> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let querying = scope.spawn(|| -> Result<f64> {
            let mut slowest_s = 0.0_f64;
            while !is_done.load(Ordering::Relaxed) {
                let began = Instant::now();
                queries::instant(other, "small", now_ms() / 1_000)?;
                slowest_s = slowest_s.max(began.elapsed().as_secs_f64());
                std::thread::sleep(PAUSE);
            }
            Ok(slowest_s)
        });
        let began = Instant::now();
        let result = work();
        let took_s = began.elapsed().as_secs_f64();
        is_done.store(true, Ordering::Relaxed);
        let slowest_s = querying
            .join()
            .map_err(|_| anyhow!("the other tenant's thread panicked"))??;
        Ok((result?, took_s, slowest_s))
    })
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let cluster = Product::Quorate.start_with(directory, |_| {})?;
    let [tenant, other] = ["default", "other"].map(|name| Tenant::new(name, cluster.targets.clone()));
    let half = args.series as usize / 1_000 * 500;
    eprintln!("writing ...");
    write(&cluster, &tenant, half)?;
    let mut request = Vec::new();
    put_series(
        &mut request,
        &encode_labels([("__name__", "small")]),
        [(now_ms(), 1.0)].into_iter(),
    );
    other.write(&request)?;
    await_observation(&cluster, &other)?;

    // The first node receives the requests for advice, so its memory is measured.
    let pid = *cluster.pids.first().context("no node")?;
    let before = measure::memory_bytes(pid)?;
    let title = format!("{} series", 2 * half);
    let mut rows = vec![row![
        title,
        "s",
        "s of CPU",
        "peak memory above the start, MiB",
        "slowest query of the other, ms"
    ]];
    for (what, subject, saved) in [
        ("the metric is unused", METRIC.to_owned(), half),
        (
            "a dashboard sums it",
            format!("user of {METRIC}"),
            half - INSTANCES,
        ),
    ] {
        for _ in 0..args.times {
            measure::reset_peak_memory(pid)?;
            let before_cpu_s = cluster.cpu_seconds()?;
            let (advised, took_s, slowest_s) = beside(&other, || advise(&tenant))?;
            let is_right = |line: &Line| line.subject == subject && line.amount == saved;
            ensure!(
                advised.advice.iter().any(is_right),
                "{subject} should save {saved} series: {advised:#?}"
            );
            rows.push(row![
                what,
                format!("{took_s:.2}"),
                format!("{:.2}", cluster.cpu_seconds()? - before_cpu_s),
                format!(
                    "{:.0}",
                    mebibytes(measure::peak_memory_bytes(pid)?.saturating_sub(before))
                ),
                format!("{:.0}", slowest_s * 1e3),
            ]);
        }
        let targets = json!([{"expr": format!("sum(rate({METRIC}[5m]))")}]);
        let dashboard = json!({"title": "Shop", "panels": [{"type": "timeseries", "targets": targets}]});
        tenant.ask("POST", "/api/v1/dashboards", &dashboard.to_string())?;
    }
    cluster.stop()?;
    report::print(&rows);
    Ok(())
}
