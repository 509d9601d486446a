//! The bulk of the load: writers that append to their series, in every protocol.

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::pace::{Batches, write_paced};
use super::send::Target;
use crate::cluster::Node;
use crate::history::Recorder;

/// The writers of [`Load::start_many`]. Their numbers are above those of other loads.
const MANY_WRITERS: Range<u32> = 100..340;
/// The minimum number of series in a batch of `start_many`, so that a low rate leads to fewer requests rather than tiny
/// ones.
const MIN_BATCH_SERIES: u32 = 100;
/// The number of clients that the writers of `start_many` share: two for each protocol.
const SHARED_CLIENTS: u32 = 6;

/// The size of a load.
#[derive(Debug, Clone, Copy)]
pub struct LoadOptions {
    /// The rate of all writers together, in samples per second.
    pub samples_per_second: u64,
    /// The number of concurrent writers. They are assigned the protocols in turn.
    pub writers: u32,
    /// The number of series of each writer. A batch has one sample for each series.
    pub series: u32,
}

/// A running load. Unless it is stopped, it continues as long as the runtime lives.
#[derive(Debug)]
pub struct Load {
    stop: watch::Sender<bool>,
    writers: JoinSet<()>,
}

impl Load {
    /// Starts writing to all nodes.
    pub fn start(nodes: &[Node], options: LoadOptions, recorder: &Recorder) -> Result<Load> {
        let (stop, stopped) = watch::channel(false);
        let mut writers = JoinSet::new();
        let batches_per_second = options.samples_per_second as f64 / f64::from(options.series);
        let interval = Duration::from_secs_f64(f64::from(options.writers) / batches_per_second);
        for writer in 0..options.writers {
            let batches = Batches::new(writer, options.series, 0);
            let target = Target::new(nodes, writer)?;
            writers.spawn(write_paced(
                batches,
                interval,
                target,
                recorder.clone(),
                stopped.clone(),
            ));
        }
        Ok(Load { stop, writers })
    }

    /// Starts enough writers for all shards to get about the same share of the samples. Each writer sends at most one
    /// batch a second.
    pub fn start_many(nodes: &[Node], samples_per_second: u64, recorder: &Recorder) -> Result<Load> {
        let (stop, stopped) = watch::channel(false);
        let targets = (0..SHARED_CLIENTS).map(|client| Target::new(nodes, client));
        let targets = targets.collect::<Result<Vec<_>>>()?;
        let count = MANY_WRITERS.end - MANY_WRITERS.start;
        let series = u32::try_from(samples_per_second.div_ceil(count.into()))?.max(MIN_BATCH_SERIES);
        let interval = Duration::from_secs_f64(f64::from(series * count) / samples_per_second as f64);
        let mut writers = JoinSet::new();
        for (writer, target) in MANY_WRITERS.zip(targets.into_iter().cycle()) {
            let recorder = recorder.clone();
            let mut stopped = stopped.clone();
            writers.spawn(async move {
                // The writers are staggered, because they would otherwise all send at the same moment.
                tokio::select! {
                    () = tokio::time::sleep(interval * (writer - MANY_WRITERS.start) / count) => {}
                    _ = stopped.changed() => return,
                }
                write_paced(
                    Batches::new(writer, series, 0),
                    interval,
                    target,
                    recorder,
                    stopped,
                )
                .await;
            });
        }
        Ok(Load { stop, writers })
    }

    /// Stops sending and waits for the outcome of what was sent.
    pub async fn stop(mut self) -> Result<()> {
        self.stop.send_replace(true);
        while let Some(ended) = self.writers.join_next().await {
            ended?;
        }
        Ok(())
    }
}
