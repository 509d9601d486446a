//! One run of a fault test: it puts load on a cluster, injects overlapping faults, heals them, and checks all remaining
//! data.
//!
//! [`run`] starts a testbed, waits for leaders, puts load on it and runs a nemesis, which injects the faults. Then it
//! heals the cluster, waits until every shard acknowledges writes again, reads everything back from every node,
//! restarts all nodes, and reads once more. If a kind of fault had no effect, it is injected again. If it still has no
//! effect, the run is *void*: it proves nothing, and returns an error.

mod archived;
mod monitor;
mod outcome;
mod totals;
pub(crate) mod verify;

pub use archived::{Archived, Items};
pub use outcome::RunResult;
pub use totals::Totals;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use tokio::runtime::Runtime;

use crate::checker::describe_starvation;
use crate::cluster::Node;
use crate::cpu_monitor::CpuMonitor;
use crate::history::{Action, Recorder, Signal, Stage};
use crate::nemesis::context::FaultContext;
use crate::nemesis::mixes::Mix;
use crate::nemesis::{Injected, Nemesis, RESERVE_BYTES};
use crate::report_html;
use crate::store::{self, Condition, Store};
use crate::testbed::{Medium, Testbed, TestbedOptions};
use crate::workload::backups::Backups;
use crate::workload::records::{self, Records};
use crate::workload::services::{Brokers, Services};
use crate::workload::{
    self, ARCHIVE_SETTINGS, MONTHS_SETTINGS, RetentionWorkload, Workload, WorkloadOptions,
};

/// The size of each node's disk. It is far more than a run writes, so that only the nemesis can fill a disk.
const DISK_MIB: u64 = 1_024;

/// The pause between two requests of a client of records. Together the clients send about 50 spans and 50 lines a
/// second.
const RECORD_PAUSE: Duration = Duration::from_millis(400);

/// The factor by which the light load is slowed down in a run with an archive, to leave CPU time for backups.
const ARCHIVE_DIVISOR: u32 = 8;
/// The value of `RunOptions::rate` at which the clients of the mix `archive` run at full speed. A lower rate slows them
/// down, which is needed on machines where the clients would leave too little CPU time for backups.
const FULL_RATE: u64 = 20_000;

/// What to run.
#[derive(Debug, Clone)]
pub struct RunOptions {
    /// The seed of all random choices. The machine's timing still varies.
    pub seed: u64,
    /// The length of the phase in which new faults are injected. Healing and checking take additional time.
    pub duration: Duration,
    /// The kinds of faults to inject.
    pub mix: Mix,
    /// Whether the nodes' disks are in memory or on a real disk.
    pub medium: Medium,
    /// Load in samples per second.
    pub rate: u64,
    /// The `quorate` under test.
    pub binary: PathBuf,
    /// Whether nodes and clients have certificates.
    pub certificates: bool,
    /// The environment variables of the nodes, such as the one that selects a planted bug.
    pub environment: Vec<(String, String)>,
    /// The output directory. A run writes its history, its result and its report there. A run that fails or is void
    /// also leaves the nodes' logs.
    pub out_dir: PathBuf,
}

impl RunOptions {
    fn slowdown(&self) -> u32 {
        (FULL_RATE / self.rate.max(1)).clamp(1, 10) as u32
    }
}

/// The environment variable with the path of the file that names the crash point.
pub const CRASH_FILE: &str = "QUORATE_CRASH_FILE";
/// The name of the history file in the directory of the run.
pub const HISTORY: &str = "history.jsonl.zst";

/// Performs a run and checks its history. Violations are reported in the result. An error means that the run proves
/// nothing, because the machine or the harness failed, or because the run is void.
pub fn run(options: &RunOptions) -> Result<RunResult> {
    std::fs::create_dir_all(&options.out_dir)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let mut testbed = Testbed::prepare(&testbed_options(options)).context("the testbed")?;
    let brokers = options
        .mix
        .lasting_every
        .map(|_| Brokers::start(&mut testbed))
        .transpose()?;
    let store = if options.mix.archive {
        let store = runtime.block_on(Store::start(&testbed.clients_address(), options.seed))?;
        testbed.add_settings(&store.settings(store::URL));
        Some(Arc::new(store))
    } else {
        None
    };
    testbed.start_all().context("the testbed")?;
    let recorder = Recorder::to_file(&options.out_dir.join(HISTORY))?;
    recorder.record(
        Stage::Info,
        Action::Plan {
            seed: options.seed,
            wished: options.mix.kinds.to_vec(),
        },
    );
    let cpu_monitor = CpuMonitor::start(&recorder);
    let checked = inject_and_check(options, &testbed, brokers, store.clone(), &recorder, &runtime);
    drop(cpu_monitor);
    runtime.shutdown_timeout(Duration::from_secs(10));
    recorder.finish()?;
    let is_passed =
        |result: &RunResult| result.is_good() && result.ensure_not_void(options.mix.kinds).is_ok();
    if !checked.as_ref().is_ok_and(is_passed) {
        keep_logs(&testbed, &options.out_dir)?;
    }
    testbed.stop()?;
    let result = checked.map_err(|error| with_starvation(error, &recorder))?;
    let path = options.out_dir.join("result.json");
    serde_json::to_writer_pretty(File::create(path)?, &result)?;
    let page = options.out_dir.join("report.html");
    report_html::write(&page, &result.summary(options), &recorder.operations())?;
    result.ensure_not_void(options.mix.kinds)?;
    Ok(result)
}

/// Adds a note to the error if the nodes were starved of CPU time. The checkers would report that, but they don't run
/// if a run ends early.
fn with_starvation(error: anyhow::Error, recorder: &Recorder) -> anyhow::Error {
    let Some(starvation) = describe_starvation(&recorder.operations()) else {
        return error;
    };
    let seconds = Duration::from_micros(recorder.now_us()).as_secs();
    error.context(format!("the run ended after {seconds} s ({starvation})"))
}

fn testbed_options(options: &RunOptions) -> TestbedOptions {
    let mut settings = vec![("disk_reserve_bytes".to_owned(), RESERVE_BYTES.to_string())];
    // These settings also enable the admin API, which deletions of series need.
    settings.extend(records::SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())));
    if options.mix.small_logs {
        settings.push(("flush.interval".to_owned(), "4s".to_owned()));
        settings.push(("flush.log_bytes".to_owned(), "1MiB".to_owned()));
    }
    if options.mix.months {
        // With only three shards, each shard fills up with inactive series sooner, and has a longer log.
        let own = MONTHS_SETTINGS.into_iter().chain([("shards", "3")]);
        settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    if options.mix.archive {
        let own = ARCHIVE_SETTINGS.into_iter().chain([("shards", "3")]);
        settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
    TestbedOptions {
        nodes: 3,
        network: options.mix.wire,
        medium: options.medium,
        disk_mib: DISK_MIB,
        binary: options.binary.clone(),
        settings,
        certificates: options.certificates,
        named_peers: false,
        environment: options.environment.clone(),
        keep: false,
        seed: options.seed,
    }
}

fn inject_and_check(
    options: &RunOptions,
    testbed: &Testbed,
    brokers: Option<Brokers>,
    store: Option<Arc<Store>>,
    recorder: &Recorder,
    runtime: &Runtime,
) -> Result<RunResult> {
    let nodes = testbed.nodes();
    let shards = runtime
        .block_on(verify::await_leaders(&nodes))
        .context("at the start")?;
    let mut context = FaultContext::new(testbed, recorder.clone(), runtime.handle().clone())?;
    let variable = options.environment.iter().find(|(name, _)| name == CRASH_FILE);
    context.crash_file = variable.map(|(_, path)| PathBuf::from(path));
    context.store = store;
    let services = options
        .mix
        .lasting_every
        .map(|_| Services::start(testbed, brokers, recorder));
    let services = services.map(|start| runtime.block_on(start)).transpose()?;
    let backups = context.store.clone().map(|store| Backups::start(&nodes, store));
    let backups = backups.map(|start| runtime.block_on(start)).transpose()?;
    let (workload, retention) = runtime.block_on(start_load(options, &nodes, shards, recorder))?;
    // The mix `months` sends no records, because its shards have no room for the series of span metrics.
    let signals = Signal::ALL.into_iter().filter(|_| !options.mix.months);
    let pause = RECORD_PAUSE
        * if options.mix.archive {
            2 * options.slowdown()
        } else {
            1
        };
    let start = |signal| runtime.block_on(Records::start(signal, &nodes, pause, options.seed, recorder));
    let records = signals.map(start).collect::<Result<Vec<_>>>()?;
    if options.mix.archive {
        archived::await_first_items(testbed)?;
    }
    let (over, injected, mut troubles) = run_faults(options, &context);
    let mut result = RunResult::new(options, &injected);
    // Whatever went wrong, the cluster has to recover now.
    let healed = over.and_then(|()| verify::heal(testbed, &context).context("after healing"));
    let is_whole = healed.is_ok();
    let writes = healed.and_then(|()| {
        let from = recorder.len();
        runtime
            .block_on(verify::await_writes(recorder, from, shards))
            .context("after healing")
    });
    let probed = services.map_or(Ok(()), |services| runtime.block_on(services.stop()));
    let (stopped, concluded) = runtime.block_on(async { tokio::join!(workload.stop(), retention.stop()) });
    stopped?;
    let sent = records
        .into_iter()
        .try_for_each(|load| runtime.block_on(load.stop()));
    let backed_up = backups.map_or(Ok(()), |backups| runtime.block_on(backups.stop()));
    result.loaded_s = recorder.now_us() as f64 / 1e6;
    result.troubles.append(&mut troubles);
    let errors = [writes, probed, concluded, sent, backed_up]
        .into_iter()
        .filter_map(Result::err);
    result.troubles.extend(errors.map(|error| format!("{error:#}")));
    if is_whole {
        check_cluster(options, &context, runtime, &nodes, &mut result)?;
    }
    if let Some(archived) = &mut result.archived {
        archived.add_logs(testbed)?;
        let differing =
            (archived.disagreements > 0).then_some("a backup has found replicas with different data");
        result.troubles.extend(differing.map(str::to_owned));
    }
    result.measure(&recorder.operations());
    Ok(result)
}

async fn start_load(
    options: &RunOptions,
    nodes: &[Node],
    shards: u32,
    recorder: &Recorder,
) -> Result<(Workload, RetentionWorkload)> {
    let seed = options.seed;
    if options.mix.archive {
        let slowdown = options.slowdown();
        let workload = workload::start_light(nodes, shards, ARCHIVE_DIVISOR * slowdown, recorder).await?;
        return Ok((
            workload,
            RetentionWorkload::start_archive(nodes, slowdown, seed, recorder).await?,
        ));
    }
    if options.mix.months {
        let workload = workload::start_light(nodes, shards, 1, recorder).await?;
        return Ok((
            workload,
            RetentionWorkload::start_months(nodes, seed, recorder).await?,
        ));
    }
    let load = WorkloadOptions {
        samples_per_second: options.rate,
        shards,
        seed,
    };
    // With `Some(1)`, every fault runs alone and lasts long enough to check availability. Such a run doesn't measure
    // failovers, so it skips the probes of shards. They send most of the requests, and would slow down the checks of
    // availability.
    let workload = match options.mix.lasting_every {
        Some(1) => workload::start_without_probes(nodes, load, recorder)?,
        _ => workload::start_all(nodes, load, recorder).await?,
    };
    Ok((workload, RetentionWorkload::start(nodes, seed, recorder).await?))
}

/// Reads all data back, restarts all nodes, and reads all data again.
fn check_cluster(
    options: &RunOptions,
    context: &FaultContext<'_>,
    runtime: &Runtime,
    nodes: &[Node],
    result: &mut RunResult,
) -> Result<()> {
    let before = runtime.block_on(verify::read_all(nodes, &context.recorder));
    result.add_reading("healed", before);
    let in_order = options.seed.is_multiple_of(2);
    let restarted = match (&context.store, &mut result.archived) {
        (Some(store), Some(archived)) => {
            // The store refuses with 403 because nodes don't retry such requests, so reads of the archive fail at once.
            store.set(Condition::Refuses(403));
            let restarted = verify::restart_all(context, in_order).context("without their store");
            let needed = restarted
                .and_then(|()| runtime.block_on(verify::needs_store(store, nodes, &context.recorder)));
            needed.map(|needs_store| archived.needs_store = needs_store)
        }
        _ => verify::restart_all(context, in_order),
    };
    match restarted {
        Ok(()) => {
            let after = runtime.block_on(verify::read_all(&context.testbed.nodes(), &context.recorder));
            result.add_reading("restarted", after);
        }
        Err(error) => result
            .troubles
            .push(format!("after all nodes were restarted: {error:#}")),
    }
    Ok(())
}

/// Runs the nemesis, and monitors the cluster meanwhile. Returns three things: a result, the injected faults, and the
/// error messages of the process monitor. The result is an error if the nemesis or the leader monitor panicked.
fn run_faults(options: &RunOptions, context: &FaultContext<'_>) -> (Result<()>, Injected, Vec<String>) {
    let stop_faults = AtomicBool::new(false);
    let stop_monitors = AtomicBool::new(false);
    let nemesis = Nemesis::new(context, options.mix, options.seed, options.duration, &stop_faults);
    std::thread::scope(|scope| {
        let leaders = scope.spawn(|| monitor::leaders(context, &stop_monitors));
        let processes = scope.spawn(|| monitor::processes(context, &stop_monitors));
        let injected = scope.spawn(|| nemesis.run()).join();
        stop_monitors.store(true, Ordering::Relaxed);
        let troubles = processes
            .join()
            .unwrap_or_else(|_| vec!["the process monitor panicked".into()]);
        let looked = leaders.join();
        match (injected, looked) {
            (Ok(injected), Ok(())) => (Ok(()), injected, troubles),
            (injected, _) => (
                Err(anyhow!("the nemesis or the leader monitor panicked")),
                injected.unwrap_or_default(),
                troubles,
            ),
        }
    })
}

/// Copies the nodes' logs to the output directory.
pub(crate) fn keep_logs(testbed: &Testbed, out_dir: &Path) -> Result<()> {
    for id in testbed.ids() {
        let log = testbed.log(id)?;
        std::fs::copy(&log, out_dir.join(format!("node-{id}.log")))
            .with_context(|| log.display().to_string())?;
    }
    Ok(())
}
