//! Remote write at the pace of agents: a sample of each known series in every interval.

use std::num::NonZero;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::args::{Args, INTERVAL, INTERVAL_MS, Kind, USUAL_PRODUCTS};
use super::runs::{Runs, in_parallel};
use super::server::{Server, with_standard_rules};
use super::usage::{Usage, Window};
use crate::fleet::Hosts;
use crate::load::{LoadOptions, Pace};
use crate::measure::now_ms;
use crate::servers::Product;

/// The number of scrapes before the measurement. The first scrape creates the series. The second fills the caches,
/// because a series is cached only when it is seen again.
pub(super) const WARM_UP_SCRAPES: u32 = 2;
/// The time within which VictoriaMetrics writes its in-memory data to disk.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

pub(crate) fn run(args: &Args, kind: Kind) -> Result<()> {
    let load = options(args, kind);
    let timing = if args.staggered { "in turns" } else { "in step" };
    let runs = Runs {
        kind,
        title: format!(
            "{} series every {INTERVAL:?} for {:?}, {} samples a request, {} connections {timing}",
            load.series,
            INTERVAL * load.scrapes,
            load.batch,
            load.connections
        ),
        count: args.runs.get(),
        together: args.together,
    };
    runs.repeat(&args.products(&USUAL_PRODUCTS)?, |products| {
        measure(args, kind, products)
    })
}

/// Returns the load that is measured. It starts one interval in the past, so that no sample is in the future.
fn options(args: &Args, kind: Kind) -> LoadOptions {
    let (series, batch) = match kind {
        Kind::PacedMany => (1_000_000, 2_000),
        _ => (100_000, 500),
    };
    LoadOptions {
        series: args.series.map_or(series, NonZero::get),
        scrapes: args.intervals(),
        interval_ms: INTERVAL_MS,
        batch: args.batch.map_or(batch, NonZero::get),
        connections: args.connections.map_or(6, NonZero::get),
        start_ms: now_ms() / 1_000 * 1_000 - INTERVAL_MS,
        ..LoadOptions::DEFAULT
    }
}

fn measure(args: &Args, kind: Kind, products: &[Product]) -> Result<Vec<Usage>> {
    let start = |product: &Product| {
        Server::start(args, *product, args.data.directory()?, |command| {
            if args.rules {
                with_standard_rules(command);
            }
        })
    };
    let servers = products.iter().map(start).collect::<Result<Vec<Server>>>()?;
    let load = options(args, kind);
    let warm_up = LoadOptions {
        scrapes: WARM_UP_SCRAPES,
        start_ms: load.start_ms - i64::from(WARM_UP_SCRAPES) * INTERVAL_MS,
        ..load
    };
    // Warm the servers up one after another. The warm-up runs at full speed, so servers in parallel would compete for
    // the cores, and their queues would grow.
    let mut fleets: Vec<Vec<Hosts>> = Vec::new();
    for server in &servers {
        let running = &server.running;
        let mut hosts = load.fleets();
        let sent = warm_up.send_fleets(
            &mut hosts,
            &running.targets,
            running.authority()?.as_deref(),
            None,
        );
        sent.with_context(|| format!("warming up {}", server.product.name()))?;
        fleets.push(hosts);
    }
    in_parallel(&servers, |server| {
        server.running.await_quiet(QUIET_PERIOD)?;
        server.await_leaders()
    })?;

    eprintln!("measuring for {:?} ...", INTERVAL * load.scrapes);
    let usages = in_parallel(
        servers.iter().zip(fleets).enumerate(),
        |(turn, (server, mut hosts))| {
            // The products get their requests at different moments, so that they don't wait for each other.
            let senders = if args.staggered { load.connections } else { 1 };
            std::thread::sleep(
                load.request_period()
                    .mul_f64(turn as f64 / (products.len() * senders) as f64),
            );
            let running = &server.running;
            let authority = server.running.authority()?;
            let window = Window::open(server, load.scrapes)?;
            let pace = Pace {
                begin: window.begin,
                is_staggered: args.staggered,
            };
            let sent = load.send_fleets(&mut hosts, &running.targets, authority.as_deref(), Some(pace))?;
            window.close(sent.acked, Some(&sent))
        },
    )?;

    let whole = LoadOptions {
        scrapes: WARM_UP_SCRAPES + load.scrapes,
        ..warm_up
    };
    in_parallel(servers, |server| {
        let stored = server.running.await_samples(&whole);
        stored.with_context(|| format!("{} does not have what it took", server.product.name()))?;
        server.stop()
    })?;
    Ok(usages)
}
