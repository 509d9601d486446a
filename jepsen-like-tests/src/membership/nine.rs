//! Grows a cluster from three nodes to nine, and shrinks it again, under a light load.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use super::change::Change;
use super::figures::against_targets;
use super::machines::{Programs, REPLICATION_FACTOR, Shape};
use super::run::{Demand, Run};
use crate::report::say;

const NODES: usize = 9;

/// What to measure.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Samples a second.
    pub samples_per_second: u64,
    /// The number of shards.
    pub shards: u32,
    /// The length of the two periods in which no replica may move: one with the first three nodes, and one with all
    /// nine.
    pub quiet: Duration,
    /// The seed of the load.
    pub seed: u64,
}

/// Runs the scenario and prints its figures. An error means a violation, or that the run proves nothing.
pub async fn run(programs: &Programs, options: Options, directory: &Path) -> Result<()> {
    let shape = Shape {
        machines: NODES as u64,
        shards: options.shards,
        flush_interval: Duration::from_secs(30),
    };
    let demand = Demand {
        samples_per_second: options.samples_per_second,
        targets: 20,
        alerts: 2,
        deletes: false,
        seed: options.seed,
    };
    let mut run = Run::start(programs, shape, demand, directory).await?;
    let mut moves_at_rest = run.rest(options.quiet).await?;
    let grown = run.measure(Change::Join(NODES - REPLICATION_FACTOR)).await?;
    moves_at_rest += run.rest(options.quiet).await?;
    // Remove the oldest nodes, including all initial members, so that all data has to move.
    let oldest = run.machines.ids.iter().copied().take(NODES - REPLICATION_FACTOR);
    let shrunk = run.measure(Change::Remove(oldest.collect())).await?;
    let verdict = run.check().await;
    say(against_targets(&[grown, shrunk], moves_at_rest));
    verdict?.into_result().map(drop)
}
