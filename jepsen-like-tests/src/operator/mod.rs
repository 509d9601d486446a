//! The mix `operator`, which plays an operator's mistakes: restoring old disk images, replacing disks too early,
//! deleting files in a clean-up, and bootstrapping a cluster again.
//!
//! Many of these mistakes destroy data on purpose, so they don't share one history as other faults do. Each is a
//! [`Scenario`] on a fresh cluster under the usual workload. [`crate::checker::check_mistake`] has the rules. The
//! scenarios with an archive are sequences of steps, and have rules of their own, as do the scenarios of the mix
//! [`full`].

mod archive;
mod check;
mod clients;
mod files;
pub mod full;
mod mistakes;
mod scenarios;
mod stage;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use parking_lot::Mutex;

pub use scenarios::{CleanUp, Images, Moments, Newest, Reach, Scenario, Script, StoreKind, Taken};

use crate::testbed::Medium;
use stage::{NODES, Stage};

/// The name of the mix.
pub const NAME: &str = "operator";
/// How many scenarios are played side by side. Most of a scenario's time goes into waiting.
const LANES: usize = 2;

/// How a scenario is played.
#[derive(Debug, Clone)]
pub struct ScenarioOptions {
    /// The seed of the random choices: the nodes, the leaders, how nodes are stopped, and how much is written between
    /// the steps.
    pub seed: u64,
    /// The `quorate` under test.
    pub binary: PathBuf,
    /// The storage medium that backs the nodes' disks.
    pub medium: Medium,
    /// Whether nodes and clients have certificates. A cluster that is bootstrapped again always has them.
    pub certificates: bool,
    /// Environment of the nodes, e.g. which bug a mutant has.
    pub environment: Vec<(String, String)>,
    /// Where the steps, the history and the nodes' logs are put.
    pub out_dir: PathBuf,
}

/// The result of a scenario.
#[derive(Debug, Clone)]
pub struct ScenarioResult {
    /// The scenario.
    pub scenario: Scenario,
    /// The seed that repeats the scenario.
    pub seed: u64,
    /// The directory with the scenario's steps, its history and the nodes' logs.
    pub out_dir: PathBuf,
    /// The time from the creation of the testbed to the verdict.
    pub took: Duration,
    /// Samples that were acknowledged.
    pub acked: u64,
    /// Acknowledged samples that are gone, and whose loss a node reported.
    pub lost_reported: u64,
    /// Acknowledged samples that are gone, and whose loss no node can detect.
    pub lost_unknowable: u64,
    /// The message with which each node has reported the mistake, keyed by node id.
    pub reports: BTreeMap<u64, String>,
    /// For scenarios with an archive, how often each kind of step was carried out, and how often it was refused.
    pub steps: BTreeMap<String, [u64; 2]>,
    /// For each broken rule, the number of violations and a description of the first.
    pub violations: BTreeMap<&'static str, (u64, String)>,
    /// The error that kept the scenario from its verdict.
    pub trouble: Option<String>,
}

impl ScenarioResult {
    /// Whether the scenario ran to its end without a violation.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty() && self.trouble.is_none()
    }

    fn blame(&mut self, checker: &'static str, what: impl fmt::Display) {
        self.blame_times(checker, 1, what);
    }

    /// Records that a rule was broken `times` times. The highest count is kept, because a later check sees the same
    /// samples again.
    fn blame_times(&mut self, checker: &'static str, times: u64, first: impl fmt::Display) {
        let (max, _) = self
            .violations
            .entry(checker)
            .or_insert_with(|| (0, first.to_string()));
        *max = times.max(*max);
    }
}

/// Formats the result as one line, followed by lines with the details if it is a failure.
impl fmt::Display for ScenarioResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scenario = self.scenario;
        let seed = self.seed;
        let seconds = self.took.as_secs();
        write!(
            f,
            "scenario {scenario} seed {seed}: {} acknowledged samples in {seconds} s",
            self.acked
        )?;
        if !self.reports.is_empty() {
            write!(
                f,
                ", reported by nodes {:?}",
                self.reports.keys().collect::<Vec<_>>()
            )?;
        }
        if !self.steps.is_empty() {
            let [taken, refused] = [0, 1].map(|at| self.steps.values().map(|counts| counts[at]).sum::<u64>());
            write!(f, ", {taken} steps taken and {refused} refused")?;
        }
        if self.lost_reported > 0 {
            write!(f, ", {} lost with their majority", self.lost_reported)?;
        }
        if self.lost_unknowable > 0 {
            write!(f, ", {} newer than every image", self.lost_unknowable)?;
        }
        if self.is_good() {
            return write!(f, "; no violation");
        }
        let word = if self.violations.is_empty() {
            "NOT FINISHED"
        } else {
            "VIOLATIONS"
        };
        write!(f, "; {word}\n  kept in {}:", self.out_dir.display())?;
        for (checker, (count, first)) in &self.violations {
            write!(f, "\n  {checker} {count}: {first}")?;
        }
        for (node, report) in &self.reports {
            write!(f, "\n  node {node} said: {report}")?;
        }
        self.trouble
            .iter()
            .try_for_each(|trouble| write!(f, "\n  {trouble}"))
    }
}

/// Plays one scenario and checks it.
pub fn play(scenario: Scenario, options: &ScenarioOptions) -> ScenarioResult {
    let began = Instant::now();
    let mut result = ScenarioResult {
        scenario,
        seed: options.seed,
        out_dir: options.out_dir.clone(),
        took: Duration::ZERO,
        acked: 0,
        lost_reported: 0,
        lost_unknowable: 0,
        reports: BTreeMap::new(),
        steps: BTreeMap::new(),
        violations: BTreeMap::new(),
        trouble: None,
    };
    result.trouble = play_into(options, &mut result)
        .err()
        .map(|error| format!("{error:#}"));
    result.took = began.elapsed();
    result
}

fn play_into(options: &ScenarioOptions, result: &mut ScenarioResult) -> Result<()> {
    let scenario = result.scenario;
    std::fs::create_dir_all(&options.out_dir)?;
    if let Scenario::Archive(script) = scenario {
        return archive::play(script, options, result);
    }
    if let Scenario::Full(full) = scenario {
        return full::play(full, options, result);
    }
    // `DisksInTurn` needs a long log, and a single shard gets one sooner than two.
    let shards = if scenario == Scenario::DisksInTurn { 1 } else { 2 };
    let certificates = options.certificates || matches!(scenario, Scenario::BootstrappedAgain(_));
    let mut stage = Stage::new(options, shards, certificates)?;
    let mistake = stage
        .bootstrap()
        .and_then(|()| mistakes::make(&mut stage, scenario));
    let checked = mistake.and_then(|mistake| check::check_and_repair(&mut stage, &mistake, result));
    stage.testbed.kill_all()?;
    for id in NODES {
        std::fs::copy(
            stage.testbed.log(id)?,
            options.out_dir.join(format!("node-{id}.log")),
        )?;
    }
    stage.runtime.shutdown_background();
    checked.and(stage.recorder.finish())
}

/// Plays scenarios until there is none left, and calls `done` for each as it ends. Their seeds count up from
/// `options.seed`, and each has a directory below `options.out_dir`.
pub fn play_all(
    scenarios: impl Iterator<Item = Scenario> + Send,
    options: &ScenarioOptions,
    done: impl FnMut(ScenarioResult) + Send,
) {
    let scenarios = Mutex::new((0..).zip(scenarios));
    let done = Mutex::new(done);
    let next = || scenarios.lock().next();
    std::thread::scope(|scope| {
        for _ in 0..LANES {
            scope.spawn(|| {
                while let Some((number, scenario)) = next() {
                    let seed = options.seed.wrapping_add(number);
                    let out_dir = options.out_dir.join(format!("{seed}-{scenario}"));
                    let result = play(
                        scenario,
                        &ScenarioOptions {
                            seed,
                            out_dir,
                            ..options.clone()
                        },
                    );
                    done.lock()(result);
                }
            });
        }
    });
}
