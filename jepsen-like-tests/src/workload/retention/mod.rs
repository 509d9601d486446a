//! The retention workload, which imitates an operator during faults. Samples are written, deleted and written again,
//! retentions change, and a tenant sends more series than its limit allows.

mod archive;
mod executor;
mod limited;
mod months;
mod read;
mod steady;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::pace::Pace;
use crate::cluster::Node;
use crate::history::Recorder;
use crate::retention::Order;
use executor::Executor;

pub use archive::ARCHIVE_SETTINGS;
pub use months::MONTHS_SETTINGS;
pub use read::read_kept;

/// A kind of recurring request: its interval in milliseconds, and the function that chooses the next request.
type Duty = (u64, fn(&Executor, &mut StdRng) -> Option<Order>);

/// The recurring requests of every run without an archive.
const ALWAYS: [Duty; 6] = [
    (200, steady::next_page),
    (1_300, steady::next_deletion),
    (5_000, steady::next_retention),
    (300, limited::next_page),
    (1_100, limited::next_deletion),
    (1_500, limited::next_read),
];

/// The running tasks of the retention workload.
#[derive(Debug)]
pub struct RetentionWorkload {
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    executor: Arc<Executor>,
    ending: Ending,
}

/// The work that is left when the faults are over.
#[derive(Debug, Clone, Copy)]
enum Ending {
    Nothing,
    Months,
    Archive,
}

impl RetentionWorkload {
    /// Sets the first limits, and starts the workload. The nodes need `enable_admin_api`.
    pub async fn start(nodes: &[Node], seed: u64, recorder: &Recorder) -> Result<RetentionWorkload> {
        RetentionWorkload::start_with(nodes, &[(5_000, limited::next_limit)], seed, recorder).await
    }

    /// Like [`RetentionWorkload::start`], but the series limit never changes.
    ///
    /// Use this in runs that also check scrapes. A change of the limit voids the quotas of all tenants. A scrape's new
    /// series then have to wait for quota, and are stored after the rest of the scrape. A failover in between would
    /// leave the scrape only partly stored.
    pub async fn start_with_fixed_limit(
        nodes: &[Node],
        seed: u64,
        recorder: &Recorder,
    ) -> Result<RetentionWorkload> {
        RetentionWorkload::start_with(nodes, &[], seed, recorder).await
    }

    async fn start_with(
        nodes: &[Node],
        more: &[Duty],
        seed: u64,
        recorder: &Recorder,
    ) -> Result<RetentionWorkload> {
        let executor = Arc::new(Executor::new(nodes, recorder)?);
        let first = executor.carry_out(Order::MaxSeries(limited::FIRST_LIMIT)).await;
        first.context("the first limit of series")?;
        Ok(RetentionWorkload::run(
            executor,
            &[&ALWAYS[..], more].concat(),
            Ending::Nothing,
            seed,
        ))
    }

    /// Like [`RetentionWorkload::start`], but also backfills and deletes months of short-lived series while their
    /// retention changes. The nodes also need [`MONTHS_SETTINGS`].
    pub async fn start_months(nodes: &[Node], seed: u64, recorder: &Recorder) -> Result<RetentionWorkload> {
        let executor = Arc::new(Executor::new(nodes, recorder)?);
        months::prepare(&executor, months::EXPIRES_IN_MS)
            .await
            .context("the first samples")?;
        let duties = [ALWAYS, months::DUTIES].concat();
        Ok(RetentionWorkload::run(executor, &duties, Ending::Months, seed))
    }

    /// Like [`RetentionWorkload::start_months`], but with local retentions and without the limited tenant. The nodes
    /// need a store and [`ARCHIVE_SETTINGS`]. The times between requests are multiplied by `slowdown`.
    pub async fn start_archive(
        nodes: &[Node],
        slowdown: u32,
        seed: u64,
        recorder: &Recorder,
    ) -> Result<RetentionWorkload> {
        let executor = Arc::new(Executor::new(nodes, recorder)?.without_backups());
        archive::prepare(&executor).await.context("the first samples")?;
        let duties = archive::DUTIES.map(|(interval_ms, next)| (interval_ms * u64::from(slowdown), next));
        Ok(RetentionWorkload::run(executor, &duties, Ending::Archive, seed))
    }

    fn run(executor: Arc<Executor>, duties: &[Duty], ending: Ending, seed: u64) -> RetentionWorkload {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        let mut rng = StdRng::seed_from_u64(seed);
        for &(interval_ms, next) in duties {
            let executor = executor.clone();
            let mut rng = StdRng::seed_from_u64(rng.random());
            let mut pace = Pace::new(Duration::from_millis(interval_ms), stopped.clone());
            tasks.spawn(async move {
                while let Some(permit) = pace.next().await {
                    let Some(order) = next(&executor, &mut rng) else {
                        continue;
                    };
                    let executor = executor.clone();
                    tokio::spawn(async move {
                        // The result is ignored, because `carry_out` has recorded the outcome in the history.
                        let _ = executor.carry_out(order).await;
                        drop(permit);
                    });
                }
                pace.drain().await;
            });
        }
        RetentionWorkload {
            stop,
            tasks,
            executor,
            ending,
        }
    }

    /// Stops, and waits for the outcome of every request. After [`RetentionWorkload::start_months`] or `start_archive`,
    /// it also undoes every shortening of a retention. After `start_months`, it also uses the quota that deletions have
    /// freed. These steps need a healed cluster.
    pub async fn stop(mut self) -> Result<()> {
        self.stop.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            ended?;
        }
        match self.ending {
            Ending::Nothing => Ok(()),
            Ending::Months => months::conclude(&self.executor).await,
            Ending::Archive => months::settle(&self.executor).await,
        }
    }
}
