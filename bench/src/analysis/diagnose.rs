//! The time and memory of a diagnosis over many series: hosts with node_exporter's series, and services with
//! counters, gauges and histograms. One service becomes slow, and the front end fails with it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::queries::{self, HOUR_S, MINUTE_S};
use super::ranking::{Diagnosis, Truth, rank_or_none};
use super::report::{self, mebibytes, row};
use crate::fleet::SERIES_PER_HOST;
use crate::load::LoadOptions;
use crate::measure::{self, median, now_ms};
use crate::random::Random;
use crate::servers::{Product, Running};
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

const MAX_SECONDS: f64 = 2.0;
const INTERVAL_S: i64 = 15;
/// The scrapes cover two and a half hours. The fault lasts for the final half hour.
const SCRAPES: u32 = 600;
const FAULT_AFTER_S: i64 = 2 * HOUR_S;
const ROUTES: usize = 10;
const BOUNDS: [f64; 12] = [
    0.005,
    0.01,
    0.025,
    0.05,
    0.1,
    0.25,
    0.5,
    1.0,
    2.5,
    5.0,
    10.0,
    f64::INFINITY,
];
const GAUGES: [&str; 3] = [
    "http_requests_in_flight",
    "app_queue_length",
    "app_cache_size_bytes",
];
/// The number of series of one service. Each route has a histogram with its sum and count, three counters, and the
/// gauges.
const SERIES_PER_SERVICE: usize = ROUTES * (BOUNDS.len() + 2 + 3 + GAUGES.len());
const TRUTH: Truth<'_> = Truth {
    label: "job",
    culprit: "service-1",
    alerting: "service-0",
};
const SUBJECT: &str = r#"sum(rate(http_requests_total{job="service-0",code="500"}[1m]))"#;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of series, rounded down to thousands. Half belong to hosts, and half to services.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(2_000..))]
    series: u32,
    /// How many diagnoses are run. The median is reported.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(i64).range(1..=20))]
    times: i64,
    /// How long the nodes must have been idle after loading, in seconds.
    #[arg(long, default_value_t = 2)]
    quiet_seconds: u64,
}

/// Appends all samples of one route of a service to a request.
fn put_route(request: &mut Vec<u8>, service: usize, route: usize, start_s: i64) {
    let mut random = Random::new((service * ROUTES + route) as u64);
    let load = 100.0 + 900.0 * random.unit();
    let usual_s = 0.005 + 0.05 * random.unit();
    let mut buckets = [0.0; BOUNDS.len()];
    let mut sum_s = 0.0;
    let mut codes = [0.0; 3];
    let mut drift = 1.0_f64;
    let mut cache_bytes = 1e8;
    let mut scrapes: Vec<Vec<f64>> = Vec::new();
    for scrape in 0..i64::from(SCRAPES) {
        let is_faulty = scrape * INTERVAL_S >= FAULT_AFTER_S && route == 0;
        drift = (drift + 0.04 * (random.unit() - 0.5)).clamp(0.5, 2.0);
        cache_bytes += (1e5 * (random.unit() - 0.45)).round();
        let requests = (load * drift * (0.9 + 0.2 * random.unit())).round();
        let mean_s =
            usual_s * (0.8 + 0.4 * random.unit()) * if is_faulty && service == 1 { 10.0 } else { 1.0 };
        // Durations are distributed exponentially.
        for (bucket, bound) in buckets.iter_mut().zip(BOUNDS) {
            *bucket += (requests * (1.0 - (-bound / mean_s).exp())).round();
        }
        sum_s += requests * mean_s;
        let failing = 0.004 * random.unit() + if is_faulty && service == 0 { 0.25 } else { 0.0 };
        let not_found = (requests * 0.02 * random.unit()).round();
        let failed = (requests * failing).round();
        codes = [
            codes[0] + requests - not_found - failed,
            codes[1] + not_found,
            codes[2] + failed,
        ];
        let others = [
            sum_s,
            buckets[BOUNDS.len() - 1],
            random.below(8) as f64,
            random.below(3) as f64,
            cache_bytes,
        ];
        scrapes.push([&buckets[..], &codes, &others].concat());
    }
    let bucket = |bound: f64| {
        (
            "http_request_duration_seconds_bucket",
            Some(("le", bound.to_string().replace("inf", "+Inf"))),
        )
    };
    let mut names = BOUNDS.map(bucket).to_vec();
    names.extend(["200", "404", "500"].map(|code| ("http_requests_total", Some(("code", code.to_owned())))));
    names.extend(
        [
            "http_request_duration_seconds_sum",
            "http_request_duration_seconds_count",
        ]
        .map(|name| (name, None)),
    );
    names.extend(GAUGES.map(|name| (name, None)));
    let job = format!("service-{service}");
    let instance = format!("pod-{service}:8080");
    let route = format!("/route/{route}");
    for (column, (name, label)) in names.iter().enumerate() {
        let mut labels = BTreeMap::from([
            ("__name__", *name),
            ("instance", &instance),
            ("job", &job),
            ("route", &route),
        ]);
        labels.extend(label.iter().map(|(name, value)| (*name, value.as_str())));
        let samples = (0..)
            .zip(&scrapes)
            .map(|(scrape, values)| ((start_s + scrape * INTERVAL_S) * 1_000, values[column]));
        put_series(request, &encode_labels(labels), samples);
    }
}

/// Writes the series, and returns their number.
fn write(cluster: &Running, tenant: &Tenant, series: usize, start_s: i64) -> Result<usize> {
    let hosts = LoadOptions {
        series: series / 2 / SERIES_PER_HOST * SERIES_PER_HOST,
        scrapes: SCRAPES,
        interval_ms: INTERVAL_S * 1_000,
        batch: SERIES_PER_HOST,
        scrapes_per_request: 200,
        start_ms: start_s * 1_000,
        ..LoadOptions::DEFAULT
    };
    cluster.send(&hosts)?;
    cluster.await_samples(&hosts)?;
    let services = (series - hosts.series) / SERIES_PER_SERVICE;
    for service in 0..services {
        let mut request = Vec::new();
        (0..ROUTES).for_each(|route| put_route(&mut request, service, route, start_s));
        tenant.write(&request)?;
    }
    let written = hosts.series + services * SERIES_PER_SERVICE;
    let stored = queries::instant(tenant, r#"count({job!=""})"#, hosts.end_ms() / 1_000)?;
    let stored: f64 = stored.iter().map(|(_, count)| count).sum();
    ensure!(
        stored == written as f64,
        "the cluster has {stored} of {written} series"
    );
    Ok(written)
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let cluster = Product::Quorate.start_with(directory, |command| {
        command.env("QUORATE_OWN_METRICS_INTERVAL", "0s");
    })?;
    let tenant = Tenant::new("default", cluster.targets.clone());
    let start_s = now_ms() / 1_000 / MINUTE_S * MINUTE_S - i64::from(SCRAPES) * INTERVAL_S;
    eprintln!("writing ...");
    let began = Instant::now();
    let series = write(&cluster, &tenant, args.series as usize / 1_000 * 1_000, start_s)?;
    cluster.await_quiet(Duration::from_secs(args.quiet_seconds))?;
    eprintln!("written in {:.0?}", began.elapsed());

    let mut rows = vec![row![
        format!("{series} series"),
        "s",
        "s of CPU",
        "peak memory, MiB",
        "above the start",
        "compared",
        "the culprit's line"
    ]];
    let before: Vec<u64> = cluster
        .pids
        .iter()
        .map(|pid| measure::memory_bytes(*pid))
        .collect::<Result<_>>()?;
    let mut seconds = Vec::new();
    let mut found = 0;
    for turn in 0..args.times {
        cluster
            .pids
            .iter()
            .try_for_each(|pid| measure::reset_peak_memory(*pid))?;
        // Each diagnosis asks about a different time, so that the node can't reuse an earlier result.
        let time = (start_s + FAULT_AFTER_S + turn * INTERVAL_S).to_string();
        let began = Instant::now();
        let before_cpu_s = cluster.cpu_seconds()?;
        let diagnosis = Diagnosis::ask(&tenant, &[("query", SUBJECT), ("time", &time)])?;
        let took_s = began.elapsed().as_secs_f64();
        let peaks: Vec<u64> = cluster
            .pids
            .iter()
            .map(|pid| measure::peak_memory_bytes(*pid))
            .collect::<Result<_>>()?;
        let growth = peaks
            .iter()
            .zip(&before)
            .map(|(peak, before)| peak.saturating_sub(*before));
        let rank = diagnosis.ranks(TRUTH).own;
        rows.push(row![
            format!("diagnosis {}", turn + 1),
            format!("{took_s:.2}"),
            format!("{:.2}", cluster.cpu_seconds()? - before_cpu_s),
            format!("{:.0}", mebibytes(peaks.iter().copied().max().unwrap_or(0))),
            format!("{:.0}", mebibytes(growth.max().unwrap_or(0))),
            diagnosis.compared,
            rank_or_none(rank),
        ]);
        seconds.push(took_s);
        found += i64::from(rank.is_some_and(|rank| rank <= 3));
        if turn == 0 {
            diagnosis.show(TRUTH.culprit);
        }
    }
    cluster.stop()?;
    let median_s = median(seconds);
    report::print(&rows);
    report::print_bars(&[
        (
            "median, s",
            format!("{median_s:.2}"),
            format!("at most {MAX_SECONDS}"),
            median_s <= MAX_SECONDS,
        ),
        (
            "the culprit among the first three lines",
            found.to_string(),
            args.times.to_string(),
            found == args.times,
        ),
    ]);
    Ok(())
}
