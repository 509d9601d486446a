//! Measures the disk space that each product needs at rest for the same recorded pages of real exporters.

use std::num::NonZero;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tempfile::TempDir;

use super::args::{Args, INTERVAL, INTERVAL_MS, Kind, USUAL_PRODUCTS};
use super::files::Space;
use super::report::{Column, Figures};
use super::runs::{Runs, in_parallel};
use super::server::{Server, is_quorate};
use crate::exporters::{Recording, Replay, record_pages};
use crate::large_node::DAY_MS;
use crate::measure::now_ms;
use crate::servers::{Product, until};

const VISIBLE: Duration = Duration::from_secs(60);
const MERGED: Duration = Duration::from_secs(600);
const QUIET_PERIOD: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct AtRest {
    product: &'static str,
    copies: u32,
    samples: u64,
    /// The space that all copies take together.
    space: Space,
}

impl Figures for AtRest {
    fn product(&self) -> &str {
        self.product
    }

    fn columns(&self) -> Vec<Column> {
        let of_a_copy = |bytes: u64| bytes as f64 / f64::from(self.copies);
        vec![
            Column::plain("copies", f64::from(self.copies), 0),
            Column::compared(
                "B/sample and copy",
                of_a_copy(self.space.data_bytes) / self.samples as f64,
                3,
            ),
            Column::plain(
                "samples and index, MB/copy",
                of_a_copy(self.space.data_bytes) / 1e6,
                2,
            ),
            Column::plain("write-ahead logs", of_a_copy(self.space.log_bytes) / 1e6, 2),
            Column::plain("other files", of_a_copy(self.space.other_bytes) / 1e6, 2),
        ]
    }
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let products = args.products(&USUAL_PRODUCTS)?;
    let replay = record(args)?;
    let series = replay.hosts * replay.recordings.iter().map(Recording::series).sum::<usize>();
    let mut title = format!(
        "{series} series, {} scrapes {INTERVAL:?} apart. {} hosts replay one real node_exporter and one Prometheus, each \
         from another page on.\nThe pages were recorded {} ms apart.",
        replay.scrapes, replay.hosts, args.record_ms
    );
    if i64::from(args.record_ms) < INTERVAL_MS {
        title.push_str(" Values change less in that time, and so compress better; see --record-ms.");
    }
    let runs = Runs {
        kind: Kind::Disk,
        title,
        count: 1,
        together: false,
    };
    runs.repeat(&products, |products| {
        let measure = |product: &Product| measure(args, &replay, *product).context(product.name());
        products.iter().map(measure).collect::<Result<Vec<AtRest>>>()
    })
}

fn record(args: &Args) -> Result<Replay> {
    let (hosts, scrapes) = if args.quick { (20, 60) } else { (50, 240) };
    let hosts = args.hosts.map_or(hosts, NonZero::get);
    let scrapes = args.scrapes.map_or(scrapes, NonZero::get) as usize;
    let exporter = Server::start(args, Product::NodeExporter, args.data.directory()?, |_| {})?;
    // Prometheus is given something to scrape, because most metrics of an idle Prometheus never change.
    let config = json!({
        "global": {"scrape_interval": "1s"},
        "scrape_configs": [{"job_name": "node", "static_configs": [{"targets": exporter.running.targets}]}],
    });
    let directory = args.data.directory()?;
    std::fs::write(directory.path().join("prometheus.yml"), config.to_string())?;
    let prometheus = Server::start(args, Product::Prometheus, directory, |_| {})?;

    let pages = hosts + scrapes - 1;
    let between = Duration::from_millis(args.record_ms.into());
    eprintln!("recording for {:.0?} ...", between.mul_f64(pages as f64));
    let recordings = in_parallel(
        [("node", &exporter), ("prometheus", &prometheus)],
        |(job, source)| Recording::parse(job, &record_pages(&source.running.targets[0], pages, between)?),
    )?;
    Ok(Replay {
        recordings,
        hosts,
        scrapes,
        start_ms: start_ms(now_ms(), scrapes as i64 * INTERVAL_MS),
        interval_ms: INTERVAL_MS,
    })
}

/// Returns the start of the newest time range of this length that doesn't cross midnight. Quorate and VictoriaMetrics
/// store some things once per day, so the result would otherwise depend on the time of the run.
fn start_ms(now_ms: i64, length_ms: i64) -> i64 {
    let midnight_ms = now_ms - now_ms % DAY_MS;
    let end_ms = if now_ms - length_ms < midnight_ms {
        midnight_ms
    } else {
        now_ms
    };
    end_ms - length_ms
}

fn measure(args: &Args, replay: &Replay, product: Product) -> Result<AtRest> {
    let server = start(args, product, args.data.directory()?)?;
    let samples = replay.send(&server.running.targets[0])?;
    await_samples(&server, replay)?;
    let data = server.running.directory.clone();
    let _directory = match product {
        Product::Prometheus => snapshot(server)?,
        Product::VictoriaMetrics => merge(server)?,
        _ => flush(args, server, samples)?,
    };
    Ok(AtRest {
        product: product.name(),
        copies: product.copies(),
        samples,
        space: Space::of(product, &data)?,
    })
}

fn start(args: &Args, product: Product, directory: TempDir) -> Result<Server> {
    Server::start(args, product, directory, |command| {
        if product == Product::Prometheus {
            command.arg("--web.enable-admin-api");
        }
        // Quorate's own metrics are turned off, because all products must hold the same samples.
        if is_quorate(product) {
            command.env("QUORATE_OWN_METRICS_INTERVAL", "0");
        }
    })
}

/// Waits until the server returns all samples of a metric that both exporters have.
fn await_samples(server: &Server, replay: &Replay) -> Result<()> {
    let length_ms = replay.scrapes as i64 * replay.interval_ms;
    let query = format!("sum(count_over_time(go_goroutines[{}s]))", length_ms / 1_000 + 1);
    let expected = (replay.recordings.len() * replay.hosts * replay.scrapes) as f64;
    until(VISIBLE, || {
        let found = server.running.query(&query, replay.start_ms + length_ms)?;
        ensure!(
            found == [expected],
            "go_goroutines has {found:?} of {expected} samples"
        );
        Ok(())
    })
}

/// Makes Prometheus write its head as a block, and stops it.
fn snapshot(server: Server) -> Result<TempDir> {
    ureq::post(format!(
        "http://{}/api/v1/admin/tsdb/snapshot",
        server.running.targets[0]
    ))
    .send_empty()?;
    server.stop()
}

/// Makes VictoriaMetrics merge all its parts, and stops it.
fn merge(server: Server) -> Result<TempDir> {
    for action in ["force_flush", "force_merge"] {
        ureq::post(format!("http://{}/internal/{action}", server.running.targets[0])).send_empty()?;
        server.running.await_quiet(QUIET_PERIOD)?;
    }
    until(MERGED, || {
        ensure!(
            server.running.figure("vm_active_force_merges")? == 0.0,
            "it still merges"
        );
        Ok(())
    })?;
    server.stop()
}

/// Flushes a cluster by stopping it, then starts and stops it once more. The restart moves the data in RocksDB's
/// write-ahead log into tables, and checks that all copies of all samples were flushed.
fn flush(args: &Args, server: Server, samples: u64) -> Result<TempDir> {
    let product = server.product;
    server.running.await_quiet(QUIET_PERIOD)?;
    let server = start(args, product, server.stop()?)?;
    let expected = samples as f64 * f64::from(product.copies());
    until(VISIBLE, || {
        let flushed = server.running.figure("quorate_group_stored_samples")?;
        ensure!(flushed >= expected, "{flushed} of {expected} samples are flushed");
        Ok(())
    })?;
    server.stop()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_lies_within_a_day() {
        assert_eq!(start_ms(5 * DAY_MS + 700, 500), 5 * DAY_MS + 200);
        assert_eq!(start_ms(5 * DAY_MS + 300, 500), 5 * DAY_MS - 500);
    }
}
