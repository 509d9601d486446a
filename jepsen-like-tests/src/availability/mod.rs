//! Measures the availability of a cluster during partial network failures. The program `availability` prints the
//! figures.
//!
//! Each measurement has one cluster with default settings, under a light load and the probes of
//! [`crate::workload::services`]. Faults are applied one after another, and in the end all checkers run.

mod cuts;
mod idle;
mod larger;
mod latency;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tokio::runtime::Runtime;

pub use cuts::{Cut, cuts};
pub use idle::idle_bytes_per_second;
pub use larger::larger;
pub use latency::{distant, regions};

use crate::checker::{Availability, MAX_DELAY, RECOVERY, STARVED, Verdict, Violation, check_availability};
use crate::cpu_monitor::CpuMonitor;
use crate::history::{FaultKind, Impairment, Operation, Recorder};
use crate::nemesis::context::FaultContext;
use crate::report::{against, say};
use crate::run::{HISTORY, keep_logs, verify};
use crate::testbed::{Testbed, TestbedOptions, Wire};
use crate::workload::services::{Brokers, Services};
use crate::{nemesis, readback, workload};

/// The shortest duration of a fault that is worth checking. If a request is sent in the first two seconds after
/// `RECOVERY`, the fault lasts at least `MAX_DELAY` longer, which is enough to detect that the request hangs.
pub const MIN_HOLD: Duration = RECOVERY
    .saturating_add(MAX_DELAY)
    .saturating_add(Duration::from_secs(2));
/// How long a healed cluster may take until its replicas are equal.
const CONVERGENCE: Duration = Duration::from_secs(120);

/// What all measurements have in common.
#[derive(Debug, Clone)]
pub struct Options {
    /// The `quorate` under test.
    pub binary: PathBuf,
    /// The seed of all random choices.
    pub seed: u64,
    /// The rate of the background load that runs in addition to the probes, in samples per second.
    pub rate: u64,
    /// Whether the cluster consumes from Kafka, whose mock needs packages from PyPI.
    pub kafka: bool,
    /// Each cluster leaves its history and logs in a directory below this one.
    pub out_dir: PathBuf,
}

/// A measured value and its upper limit.
#[derive(Debug, Clone)]
pub struct Figure {
    /// What was measured.
    pub name: String,
    /// The value.
    pub value: f64,
    /// The highest value that is acceptable.
    pub max: f64,
}

/// The result of the measurement of one cluster.
#[derive(Debug)]
pub struct Report {
    /// What the checker of availability found.
    pub availability: Availability,
    /// What all checkers found.
    pub verdict: Verdict,
    /// The figures that depend on the machine's speed.
    pub figures: Vec<Figure>,
    /// Where the history and the logs are.
    pub directory: PathBuf,
}

impl Report {
    /// Whether no rule was broken and every figure is within its limit.
    pub fn is_good(&self) -> bool {
        self.verdict.violations == 0 && self.figures.iter().all(|figure| figure.value <= figure.max)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let availability = &self.availability;
        let verdict = &self.verdict;
        writeln!(
            f,
            "{} faults were checked, {} of them with a connected majority; {} samples were acknowledged",
            availability.periods, availability.with_majority, verdict.acked
        )?;
        for violation in &availability.violations {
            if let Violation::Unavailable { rule, detail } = violation {
                writeln!(f, "  {rule}: {detail}")?;
            }
        }
        for violation in &verdict.shown {
            if !matches!(violation, Violation::Unavailable { .. }) {
                writeln!(f, "  {}: {violation:?}", violation.checker())?;
            }
        }
        let starved = verdict.by_checker.get(STARVED).copied().unwrap_or(0) as f64;
        if starved > 0.0 {
            writeln!(f, "the run is void, because other work has starved the nodes")?;
        }
        let outages = availability.violations.len() as f64 - starved;
        writeln!(f, "{}", against("violations of availability", outages, 0.0))?;
        let others = verdict.violations as f64 - outages - starved;
        writeln!(f, "{}", against("violations of safety", others, 0.0))?;
        for figure in &self.figures {
            writeln!(f, "{}", against(&figure.name, figure.value, figure.max))?;
        }
        write!(f, "the history and the logs are in {}", self.directory.display())
    }
}

/// A cluster under load, to which faults are applied one after another.
struct Experiment<'a> {
    context: FaultContext<'a>,
    seed: u64,
}

impl Experiment<'_> {
    /// Applies a fault for the duration `hold`, heals it, and waits until the cluster has recovered.
    fn impair(&self, kind: FaultKind, impairments: Vec<Impairment>, hold: Duration) -> Result<()> {
        self.impair_and_restart(kind, impairments, None, hold)
    }

    /// Like `impair`, but also kills and restarts the node `restarted` at the beginning.
    fn impair_and_restart(
        &self,
        kind: FaultKind,
        impairments: Vec<Impairment>,
        restarted: Option<u64>,
        hold: Duration,
    ) -> Result<()> {
        let context = &self.context;
        say(format_args!("{hold:?} of {}", Impairment::describe(&impairments)));
        nemesis::impair_and_restart(context, kind, impairments, restarted, hold, self.seed)?;
        if let Some(dead) = context
            .ids()
            .into_iter()
            .find(|id| !context.testbed.is_running(*id))
        {
            bail!("node {dead} has exited: {:?}", context.testbed.exit_of(dead));
        }
        verify::heal(context.testbed, context).context("after healing")
    }
}

/// The cluster of a measurement.
#[derive(Debug, Clone, Copy)]
struct Shape {
    nodes: usize,
    /// The number of voters of each group.
    replicas: usize,
    network: Wire,
    /// Whether nodes address each other by DNS names instead of IP addresses.
    has_names: bool,
}

impl Shape {
    /// A cluster in which every node votes in every group.
    fn all_voting(nodes: usize, network: Wire) -> Shape {
        Shape {
            nodes,
            replicas: nodes,
            network,
            has_names: false,
        }
    }
}

/// Starts a cluster, runs `faults`, and checks the cluster. Once every request has ended, `figures` is called with the
/// result of `faults` and the history.
fn measure<T>(
    options: &Options,
    name: &str,
    shape: Shape,
    faults: impl FnOnce(&Experiment<'_>) -> Result<T>,
    figures: impl FnOnce(T, &[Operation]) -> Vec<Figure>,
) -> Result<Report> {
    let directory = options.out_dir.join(format!("{}-{name}", options.seed));
    std::fs::create_dir_all(&directory)?;
    // Set the default of `spread` explicitly, because the testbed would otherwise use a different value.
    let settings = [("replication_factor", shape.replicas), ("spread", 1)];
    let mut testbed = Testbed::prepare(&TestbedOptions {
        nodes: shape.nodes,
        network: shape.network,
        named_peers: shape.has_names,
        binary: options.binary.clone(),
        settings: Vec::from(settings.map(|(key, value)| (key.to_owned(), value.to_string()))),
        seed: options.seed,
        ..TestbedOptions::default()
    })?;
    let brokers = options.kafka.then(|| Brokers::start(&mut testbed)).transpose()?;
    testbed.start_all()?;
    let runtime = Runtime::new()?;
    let recorder = Recorder::to_file(&directory.join(HISTORY))?;
    let outcome = (|| {
        let _cpu_monitor = CpuMonitor::start(&recorder);
        let context = FaultContext::new(&testbed, recorder.clone(), runtime.handle().clone())?;
        let nodes = testbed.nodes();
        verify::heal(&testbed, &context).context("at the start")?;
        let services = runtime.block_on(Services::start(&testbed, brokers, &recorder))?;
        let workload = runtime
            .block_on(async { workload::start_appends(&nodes, options.rate, options.seed, &recorder) })?;
        let seed = options.seed;
        let measured = faults(&Experiment { context, seed })?;
        runtime.block_on(async { tokio::try_join!(services.stop(), workload.stop()) })?;
        let verdict = runtime.block_on(readback::final_check(&nodes, &recorder, CONVERGENCE))?;
        anyhow::Ok((measured, verdict))
    })();
    runtime.shutdown_timeout(Duration::from_secs(10));
    recorder.finish()?;
    keep_logs(&testbed, &directory)?;
    let history = recorder.operations();
    let availability = check_availability(&history);
    let (measured, verdict) = outcome.with_context(|| {
        format!(
            "the run in {} ended early, after {:#?}",
            directory.display(),
            availability.violations
        )
    })?;
    testbed.stop()?;
    Ok(Report {
        availability,
        verdict,
        figures: figures(measured, &history),
        directory,
    })
}
