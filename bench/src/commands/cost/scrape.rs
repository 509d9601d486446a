//! Each server scrapes the same targets, which serve the pages of a real node_exporter.

use std::num::NonZero;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::json;

use super::args::{Args, INTERVAL, INTERVAL_MS, Kind, USUAL_PRODUCTS};
use super::runs::{Runs, in_parallel};
use super::server::{POLL, Server, is_quorate};
use super::usage::{Usage, Window};
use crate::exporters::{instance, record_pages, serve_pages};
use crate::measure::now_ms;
use crate::servers::{Product, until};

const PAGES: usize = 8;
const BETWEEN_PAGES: Duration = Duration::from_millis(250);
/// The name of the scrape configuration. Prometheus finds it in its directory, and the other products are given the
/// same file.
pub(crate) const CONFIG_FILE: &str = "prometheus.yml";
/// How long to wait for all targets to be up. On a slow machine, a Prometheus with a million new series takes minutes
/// to catch up.
const ALL_UP: Duration = Duration::from_secs(300);
/// The number of scrapes before the measurement. Quorate stores each of a target's first two scrapes in two writes, so
/// the third scrape is the first typical one.
const WARM_UP_SCRAPES: u32 = 3;
const VISIBLE: Duration = Duration::from_secs(30);
/// The relative tolerance when checking that all samples were stored. It is needed because scrapes at the edges of the
/// measurement may fall on either side, and because VictoriaMetrics drops samples that are NaN.
const TOLERANCE: f64 = 0.03;
/// The number of file descriptors that a target needs: a listener, and a connection from each node of each product.
const FILES_PER_TARGET: u64 = 16;

/// Targets on loopback, which serve until the process ends.
pub(crate) struct Targets {
    pub(crate) count: usize,
    /// The mean number of samples on a page. Samples that scrapers add, such as `up`, are not counted.
    pub(crate) samples: f64,
    /// The configuration with which Prometheus scrapes the targets.
    pub(crate) config: serde_json::Value,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let products = args.products(&USUAL_PRODUCTS)?;
    let targets = Targets::open(args, |_| args.hosts.map_or(200, NonZero::get))?;
    let runs = Runs {
        kind: Kind::Scrape,
        title: format!(
            "{} targets with {:.0} samples of a real node_exporter, every {INTERVAL:?} for {:?}",
            targets.count,
            targets.samples,
            INTERVAL * args.intervals()
        ),
        count: args.runs.get(),
        together: args.together,
    };
    runs.repeat(&products, |products| measure(args, &targets, products))
}

impl Targets {
    /// Opens the targets. `count` gets the mean number of samples on a page, and returns how many targets to open.
    pub(crate) fn open(args: &Args, count: impl FnOnce(f64) -> usize) -> Result<Targets> {
        let exporter = Server::start(args, Product::NodeExporter, args.data.directory()?, |_| {})?;
        let pages = record_pages(&exporter.running.targets[0], PAGES, BETWEEN_PAGES)?;
        drop(exporter);
        let lines = pages.iter().flat_map(|page| page.lines());
        let samples = lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .count();
        let samples = samples as f64 / PAGES as f64;
        let count = count(samples);

        let mut files = getrlimit(Resource::Nofile);
        if files
            .current
            .is_some_and(|current| current / FILES_PER_TARGET < count as u64)
        {
            files.current = files.maximum;
            setrlimit(Resource::Nofile, files)?;
        }
        let addresses = serve_pages(&pages, count, INTERVAL)?;
        let groups: Vec<serde_json::Value> = addresses
            .iter()
            .enumerate()
            .map(|(host, address)| json!({"targets": [address], "labels": {"instance": instance(host)}}))
            .collect();
        let config = json!({
            "global": {"scrape_interval": format!("{}s", INTERVAL.as_secs())},
            "scrape_configs": [{"job_name": "node", "static_configs": groups}],
        });
        Ok(Targets {
            count,
            samples,
            config,
        })
    }

    /// Waits until all targets are up and have been scraped [`WARM_UP_SCRAPES`] times. In a quick run, one scrape is
    /// enough.
    pub(crate) fn await_scrapes(&self, args: &Args, server: &Server, begun: Instant) -> Result<()> {
        let scrapes = if args.quick { 1 } else { WARM_UP_SCRAPES };
        let window = ALL_UP.as_secs();
        let query =
            format!(r#"sum(up{{job="node"}} and count_over_time(up{{job="node"}}[{window}s]) >= {scrapes})"#);
        std::thread::sleep((INTERVAL * scrapes).saturating_sub(begun.elapsed()));
        loop {
            let up = server.running.query(&query, now_ms())?;
            if up == [self.count as f64] {
                return Ok(());
            }
            ensure!(
                begun.elapsed() < ALL_UP,
                "{up:?} of {} targets are up with {scrapes} scrapes after {ALL_UP:?}",
                self.count
            );
            std::thread::sleep(POLL);
        }
    }

    /// Measures all servers for `intervals` scrape intervals, and then checks that they stored every scrape. `samples`
    /// is the number of samples in one scrape of one target. `meanwhile` must return by the end of the last interval.
    pub(crate) fn measure(
        &self,
        servers: &[Server],
        intervals: u32,
        samples: f64,
        meanwhile: impl Fn(&Server) -> Result<()> + Sync,
    ) -> Result<Vec<Usage>> {
        eprintln!("measuring for {:?} ...", INTERVAL * intervals);
        let samples = (samples * self.count as f64 * f64::from(intervals)) as u64;
        let usages = in_parallel(servers, |server| {
            let window = Window::open(server, intervals)?;
            meanwhile(server)?;
            window.close(samples, None)
        })?;
        let end_ms = now_ms();
        in_parallel(servers, |server| {
            let stored = until(VISIBLE, || check(server, self, intervals, end_ms));
            stored.with_context(|| format!("{} has not stored all scrapes", server.product.name()))
        })?;
        Ok(usages)
    }
}

fn measure(args: &Args, targets: &Targets, products: &[Product]) -> Result<Vec<Usage>> {
    let mut servers = Vec::new();
    for &product in products {
        let directory = args.data.directory()?;
        let config = directory.path().join(CONFIG_FILE);
        std::fs::write(&config, targets.config.to_string())?;
        servers.push(Server::start(args, product, directory, |command| {
            if product == Product::VictoriaMetrics {
                command.arg(format!("-promscrape.config={}", config.display()));
            }
        })?);
    }
    in_parallel(&servers, |server| {
        warm_up(args, server, targets).with_context(|| format!("warming up {}", server.product.name()))
    })?;

    let usages = targets.measure(&servers, args.intervals(), targets.samples, |_| Ok(()))?;
    in_parallel(servers, Server::stop)?;
    Ok(usages)
}

fn warm_up(args: &Args, server: &Server, targets: &Targets) -> Result<()> {
    let mut begun = server.started;
    if is_quorate(server.product) {
        // A target is scraped by the leader of its shard, and so moves with that leader. Wait for the leaders to
        // settle, so that no node gets new targets during the measurement.
        server.await_leaders()?;
        apply(server, &server.directory.path().join(CONFIG_FILE))?;
        begun = Instant::now();
    }
    targets.await_scrapes(args, server, begun)
}

fn apply(server: &Server, config: &Path) -> Result<()> {
    let mut apply = server.running.command()?;
    apply.args(["scrape", "apply"]).arg(config).stdout(Stdio::null());
    ensure!(apply.status()?.success(), "{apply:?} failed");
    Ok(())
}

/// Checks that all targets were up and scraped in each interval that was measured, and that pages were stored in full.
fn check(server: &Server, targets: &Targets, intervals: u32, end_ms: i64) -> Result<()> {
    let window = format!("{}s", i64::from(intervals) * INTERVAL_MS / 1_000);
    let count = targets.count as f64;
    let scrapes = targets.count as f64 * f64::from(intervals);
    let every_tenth = r#"{job="node",instance=~"host-[0-9]+0[.].+",__name__!~"up|scrape_.+"}"#;
    for (query, expected, tolerance) in [
        (r#"sum(up{job="node"})"#.to_owned(), count, 0.0),
        (
            format!(r#"min(min_over_time(up{{job="node"}}[{window}]))"#),
            1.0,
            0.0,
        ),
        (
            format!("sum(count_over_time(node_load1[{window}]))"),
            scrapes,
            TOLERANCE,
        ),
        (
            format!("sum(sum_over_time(scrape_samples_scraped[{window}]))"),
            scrapes * targets.samples,
            TOLERANCE,
        ),
        (
            format!("count({every_tenth})"),
            (count / 10.0).ceil() * targets.samples,
            TOLERANCE,
        ),
    ] {
        let found = server.running.query(&query, end_ms)?;
        let is_near = found
            .first()
            .is_some_and(|found| (found - expected).abs() <= expected * tolerance);
        ensure!(is_near, "{query} is {found:?} instead of {expected:.0}");
    }
    Ok(())
}
