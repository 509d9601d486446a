//! Clients that put every kind of load on all nodes at a set pace, and record all outcomes. [`crate::values::Kind`]
//! says what each kind of writer does.

pub mod alerts;
mod append;
pub mod backups;
pub mod deltas;
mod execute;
mod overwrite;
mod pace;
mod pages;
pub mod probes;
mod queries;
mod readers;
pub mod records;
mod retention;
pub mod scrapes;
mod send;
pub mod services;
mod storm;

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::Node;
use crate::history::Recorder;
use crate::values::Kind;
use pace::Batches;
use probes::Probes;
use queries::Catalogue;
use send::Target;

pub use append::{Load, LoadOptions};
pub use execute::read_level;
pub use readers::query_in_the_end;
pub use retention::{ARCHIVE_SETTINGS, MONTHS_SETTINGS, RetentionWorkload, read_kept};
pub use send::{conclude, remote_series_of, series_of};

/// The number of series of each load writer.
const LOAD_SERIES: u32 = 200;
/// The number of load writers.
const LOAD_WRITERS: u32 = 6;
/// [`start_all`] divides the rate of the probes by this number. At their full rate, the probes would send three quarters
/// of all requests, and the run would need more than two slow cores even without a fault.
const PROBES_DIVISOR: u32 = 3;
const LIGHT_LOAD: LoadOptions = LoadOptions {
    samples_per_second: 300,
    writers: 3,
    series: 10,
};

/// The size and the seed of a workload.
#[derive(Debug, Clone, Copy)]
pub struct WorkloadOptions {
    /// The approximate rate of all writers together, in samples a second.
    pub samples_per_second: u64,
    /// The number of shards in the cluster.
    pub shards: u32,
    /// The seed of all random choices.
    pub seed: u64,
}

/// A small writer that runs beside the load.
#[derive(Debug, Clone, Copy)]
struct Side {
    kind: Kind,
    writers: u32,
    series: u32,
    /// The rate of each writer.
    batches_per_second: u32,
}

/// The small writers that send one batch after another at a fixed pace.
const SIDES: [Side; 3] = [
    Side {
        kind: Kind::Whole,
        writers: 3,
        series: 24,
        batches_per_second: 4,
    },
    Side {
        kind: Kind::Late,
        writers: 2,
        series: 12,
        batches_per_second: 4,
    },
    Side {
        kind: Kind::Churn,
        writers: 2,
        series: 10,
        batches_per_second: 3,
    },
];

/// All running workloads. Unless they are stopped, they continue as long as the runtime lives.
#[derive(Debug)]
pub struct Workload {
    load: Load,
    probes: Option<Probes>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

/// Starts every kind of writer and reader. The cluster must accept writes, because the probes first look for a series
/// in each shard.
pub async fn start_all(nodes: &[Node], options: WorkloadOptions, recorder: &Recorder) -> Result<Workload> {
    let probes = Probes::start_slower(nodes, options.shards, PROBES_DIVISOR, recorder).await?;
    let others = start_without_probes(nodes, options, recorder)?;
    Ok(Workload {
        probes: Some(probes),
        ..others
    })
}

/// Starts only the probes and a load of a few series, for clusters whose shards have no room for more. The rates of the
/// probes and of the load are divided by `divisor`.
pub async fn start_light(nodes: &[Node], shards: u32, divisor: u32, recorder: &Recorder) -> Result<Workload> {
    let load = LoadOptions {
        samples_per_second: LIGHT_LOAD.samples_per_second / u64::from(divisor),
        ..LIGHT_LOAD
    };
    Ok(Workload {
        probes: Some(Probes::start_slower(nodes, shards, divisor, recorder).await?),
        load: Load::start(nodes, load, recorder)?,
        stop: watch::channel(false).0,
        tasks: JoinSet::new(),
    })
}

/// Starts only a few appending writers, and readers that query rarely. That is enough to detect lost samples and stale
/// reads, and leaves the CPU to the work that is being measured.
pub fn start_appends(
    nodes: &[Node],
    samples_per_second: u64,
    seed: u64,
    recorder: &Recorder,
) -> Result<Workload> {
    let load = LoadOptions {
        samples_per_second,
        writers: LOAD_WRITERS,
        series: LOAD_SERIES,
    };
    let (stop, stopped) = watch::channel(false);
    let mut tasks = JoinSet::new();
    let mut catalogue = Catalogue::default();
    (0..load.writers).for_each(|writer| catalogue.add(writer, load.series));
    readers::start(
        &mut tasks,
        nodes,
        catalogue,
        5 * readers::INTERVAL,
        seed,
        recorder,
        &stopped,
    )?;
    Ok(Workload {
        load: Load::start(nodes, load, recorder)?,
        probes: None,
        stop,
        tasks,
    })
}

/// Like [`start_all`], but without the probes, which send most of the requests. It is for runs that measure no outages.
pub fn start_without_probes(
    nodes: &[Node],
    options: WorkloadOptions,
    recorder: &Recorder,
) -> Result<Workload> {
    let mut rng = StdRng::seed_from_u64(options.seed);
    let (stop, stopped) = watch::channel(false);
    let mut tasks = JoinSet::new();
    let mut catalogue = Catalogue::default();
    for side in SIDES {
        for at in 0..side.writers {
            let writer = side.kind.writer(at);
            let batches = Batches::new(writer, side.series, rng.random());
            let interval = std::time::Duration::from_secs(1) / side.batches_per_second;
            let target = Target::new(nodes, at)?;
            tasks.spawn(pace::write_paced(
                batches,
                interval,
                target,
                recorder.clone(),
                stopped.clone(),
            ));
            catalogue.add(writer, side.series);
        }
    }
    for at in 0..2 {
        let writer = Kind::Storm.writer(at);
        storm::start(&mut tasks, nodes, writer, recorder, &stopped)?;
        catalogue.add(writer, storm::SERIES);
        let writer = Kind::Overwrite.writer(at);
        overwrite::start(&mut tasks, nodes, writer, rng.random(), recorder, &stopped)?;
        catalogue.add(writer, overwrite::SERIES);
    }
    for writer in 0..LOAD_WRITERS {
        catalogue.add(writer, LOAD_SERIES);
    }
    readers::start(
        &mut tasks,
        nodes,
        catalogue,
        readers::INTERVAL,
        rng.random(),
        recorder,
        &stopped,
    )?;
    let sides: u32 = SIDES
        .iter()
        .map(|side| side.writers * side.series * side.batches_per_second)
        .sum();
    let load = LoadOptions {
        samples_per_second: options
            .samples_per_second
            .saturating_sub(u64::from(sides))
            .max(100),
        writers: LOAD_WRITERS,
        series: LOAD_SERIES,
    };
    let load = Load::start(nodes, load, recorder)?;
    Ok(Workload {
        load,
        probes: None,
        stop,
        tasks,
    })
}

impl Workload {
    /// Stops sending and waits for the outcome of everything that was sent.
    pub async fn stop(self) -> Result<()> {
        let Workload {
            load,
            probes,
            stop,
            mut tasks,
        } = self;
        stop.send_replace(true);
        let others = async {
            while let Some(ended) = tasks.join_next().await {
                ended?;
            }
            Ok(())
        };
        let probes = async {
            match probes {
                Some(probes) => probes.stop().await,
                None => Ok(()),
            }
        };
        let (load, probes, others) = tokio::join!(load.stop(), probes, others);
        load.and(probes).and(others)
    }
}

/// Milliseconds since the Unix epoch.
pub fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
