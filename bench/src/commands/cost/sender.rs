//! Measures the products under a real sender. The sender scrapes the pages of a real node_exporter and writes the
//! samples to all products at once, while a dashboard keeps querying each product. Quorate evaluates its standard
//! rules, and the run lasts until every shard has been flushed.

use std::num::NonZero;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::args::{Args, FLUSH_INTERVALS, INTERVAL, Kind};
use super::files::Space;
use super::runs::{Runs, in_parallel};
use super::scrape::{CONFIG_FILE, Targets};
use super::server::{Server, is_quorate, with_standard_rules};
use super::usage::Usage;
use super::viewer::view;
use crate::servers::Product;

const PRODUCTS: [Product; 2] = [Product::Quorate, Product::VictoriaMetrics];

/// How many series a sender adds to each page: `up`, and those whose names begin with `scrape_`.
fn added_samples(sender: Product) -> f64 {
    if sender == Product::Vmagent { 7.0 } else { 5.0 }
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let products = args.products(&PRODUCTS)?;
    let senders = args.senders()?;
    let series = args.series.map_or(1_000_000, NonZero::get);
    let targets = Targets::open(args, |samples| {
        (series as f64 / (samples + added_samples(Product::Prometheus))).ceil() as usize
    })?;
    let intervals = args.intervals_or(FLUSH_INTERVALS);
    let outcomes = senders.into_iter().map(|sender| {
        // These are the default batch sizes of vmagent, and of Prometheus since 2.44.
        let usual = if sender == Product::Vmagent { 10_000 } else { 2_000 };
        let batch = args.batch.map_or(usual, NonZero::get);
        let runs = Runs {
            kind: Kind::Sender,
            title: format!(
                "{} writes {series} series of {} targets every {INTERVAL:?} for {:?}, up to {batch} samples a request",
                sender.name(),
                targets.count,
                INTERVAL * intervals
            ),
            count: args.runs.get(),
            together: true,
        };
        runs.repeat(&products, |products| {
            measure(args, &targets, products, intervals, (sender, batch))
        })
    });
    // Run all senders before returning the first error, so that a failing sender doesn't keep the next one from
    // running.
    outcomes.collect::<Vec<_>>().into_iter().collect()
}

fn measure(
    args: &Args,
    targets: &Targets,
    products: &[Product],
    intervals: u32,
    (sender, batch): (Product, usize),
) -> Result<Vec<Usage>> {
    let start = |product: &Product| {
        Server::start(args, *product, args.data.directory()?, |command| {
            with_standard_rules(command);
            if *product == Product::VictoriaMetrics {
                // Turn VictoriaMetrics's cache back on, because Quorate answers the dashboard from its query cache too.
                command.arg("-search.disableCache=false");
            }
        })
    };
    let servers = products.iter().map(start).collect::<Result<Vec<Server>>>()?;
    in_parallel(&servers, Server::await_leaders)?;

    let running_sender = start_sender(args, targets, &servers, sender, batch)?;
    let begun = Instant::now();
    in_parallel(&servers, |server| {
        let warm = targets.await_scrapes(args, server, begun);
        warm.with_context(|| format!("warming up {}", server.product.name()))
    })?;
    let usages = targets.measure(
        &servers,
        intervals,
        targets.samples + added_samples(sender),
        |server| {
            let viewed = view(&server.running.targets[0], INTERVAL * intervals);
            viewed.with_context(|| format!("the dashboard at {}", server.product.name()))
        },
    )?;
    // Kill the sender. A graceful stop would first send its queue, which is not part of the measurement.
    running_sender.running.kill()?;

    in_parallel(servers.into_iter().zip(usages), |(server, usage)| {
        if is_quorate(server.product) && intervals >= FLUSH_INTERVALS {
            let flushed = server.running.figure("quorate_group_stored_samples")?;
            ensure!(flushed > 0.0, "no shard was flushed during the run");
        }
        let product = server.product;
        let data = server.running.directory.clone();
        let _directory = server.stop()?;
        let space = Space::of(product, &data)?;
        Ok(usage.with_bytes_at_rest(space.data_bytes + space.log_bytes))
    })
}

/// Starts the program that scrapes. It writes to the first node of a cluster, which forwards to the others.
fn start_sender(
    args: &Args,
    targets: &Targets,
    servers: &[Server],
    sender: Product,
    batch: usize,
) -> Result<Server> {
    let urls = servers
        .iter()
        .map(|server| format!("http://{}/api/v1/write", server.running.targets[0]));
    let mut config = targets.config.clone();
    if sender == Product::Prometheus {
        // Prometheus's documentation recommends a capacity of 3 to 10 times `max_samples_per_send`.
        let queue = json!({"max_samples_per_send": batch, "capacity": 5 * batch});
        let queues = urls.clone().map(|url| json!({"url": url, "queue_config": queue}));
        config["remote_write"] = queues.collect();
    }
    let directory = args.data.directory()?;
    let file = directory.path().join(CONFIG_FILE);
    std::fs::write(&file, config.to_string())?;
    Server::start(args, sender, directory, |command| {
        if sender == Product::Vmagent {
            command.arg(format!("-promscrape.config={}", file.display()));
            command.arg(format!("-remoteWrite.maxRowsPerBlock={batch}"));
            command.args(urls.map(|url| format!("-remoteWrite.url={url}")));
        }
    })
}
