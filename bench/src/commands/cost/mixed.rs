//! Measures the cost of shards when each request mixes many targets, and so touches most shards.

use std::num::NonZero;
use std::time::Instant;

use anyhow::Result;

use super::args::{Args, INTERVAL, INTERVAL_MS, Kind};
use super::paced::WARM_UP_SCRAPES;
use super::report::{Column, Figures};
use super::runs::{Runs, in_parallel};
use super::server::await_leaders;
use crate::fleet::Hosts;
use crate::load::{LoadOptions, Pace};
use crate::measure::now_ms;
use crate::servers::{Running, start_nodes};

#[derive(Debug)]
struct Cost {
    cluster: String,
    /// User and system time of all nodes.
    cpu_us_per_sample: f64,
    /// `cpu_us_per_sample` as a multiple of the first cluster's.
    to_first: Option<f64>,
    p50_ms: f64,
    p99_ms: f64,
}

impl Figures for Cost {
    fn product(&self) -> &str {
        &self.cluster
    }

    fn columns(&self) -> Vec<Column> {
        vec![
            Column::plain("CPU µs/sample", self.cpu_us_per_sample, 3),
            Column::plain("ratio", self.to_first, 2),
            Column::plain("p50 ms", self.p50_ms, 1),
            Column::plain("p99 ms", self.p99_ms, 1),
        ]
    }

    fn conclude(results: &mut [Self]) -> Option<String> {
        let first = results.first()?.cpu_us_per_sample;
        for cost in results {
            cost.to_first = Some(cost.cpu_us_per_sample / first);
        }
        None
    }
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let load = LoadOptions {
        series: args.series.map_or(100_000, NonZero::get),
        scrapes: args.intervals(),
        batch: args.batch.map_or(500, NonZero::get),
        connections: args.connections.map_or(4, NonZero::get),
        ..LoadOptions::DEFAULT
    };
    let targets = load.hosts().div_ceil(load.connections).min(load.batch);
    let runs = Runs {
        kind: Kind::Mixed,
        title: format!(
            "{} series every {INTERVAL:?} for {:?}, {} samples of {targets} targets a request, {} connections in turns",
            load.series,
            INTERVAL * load.scrapes,
            load.batch,
            load.connections
        ),
        count: args.runs.get(),
        together: args.together,
    };
    runs.repeat(&args.shards([8, 32]), |shards| measure_all(args, shards, load))
}

fn measure_all(args: &Args, shards: &[u32], load: LoadOptions) -> Result<Vec<Cost>> {
    let start = |shards: &u32| {
        eprintln!("starting three nodes with {shards} shards ...");
        let directory = args.data.directory()?;
        Ok((start_nodes(directory.path(), *shards)?, directory))
    };
    let clusters = shards.iter().map(start).collect::<Result<Vec<_>>>()?;
    let started = Instant::now();
    in_parallel(&clusters, |(nodes, _)| await_leaders(nodes, started))?;
    let costs = in_parallel(clusters.iter().zip(shards), |((nodes, _), shards)| {
        measure(nodes, *shards, load)
    })?;
    for (nodes, _directory) in clusters {
        // Kill the nodes, because in a graceful shutdown the last nodes of a cluster would wait for a majority.
        nodes.into_iter().try_for_each(Running::kill)?;
    }
    Ok(costs)
}

fn measure(nodes: &[Running], shards: u32, load: LoadOptions) -> Result<Cost> {
    let targets: Vec<String> = nodes.iter().flat_map(|node| node.targets.clone()).collect();
    let cpu_seconds = || nodes.iter().map(Running::cpu_seconds).sum::<Result<f64>>();
    let mut fleets = load.fleets();
    fleets.iter_mut().for_each(Hosts::interleave);
    let start_ms = now_ms() - INTERVAL_MS;
    let warm_up = LoadOptions {
        scrapes: WARM_UP_SCRAPES,
        start_ms: start_ms - i64::from(WARM_UP_SCRAPES) * INTERVAL_MS,
        ..load
    };
    warm_up.send_fleets(&mut fleets, &targets, None, None)?;

    eprintln!("measuring for {:?} ...", INTERVAL * load.scrapes);
    let before_s = cpu_seconds()?;
    let begin = Instant::now();
    let is_staggered = true;
    let pace = Some(Pace { begin, is_staggered });
    let sent = LoadOptions { start_ms, ..load }.send_fleets(&mut fleets, &targets, None, pace)?;
    let used_s = cpu_seconds()? - before_s;
    nodes[0].await_samples(&LoadOptions {
        scrapes: WARM_UP_SCRAPES + load.scrapes,
        ..warm_up
    })?;
    Ok(Cost {
        cluster: format!("quorate, {shards} shards"),
        cpu_us_per_sample: used_s * 1e6 / sent.acked as f64,
        to_first: None,
        p50_ms: sent.latency_ms(0.5),
        p99_ms: sent.latency_ms(0.99),
    })
}
