//! Repeats joins, drains and removals. During each, it kills a node that is involved, and chooses the step and the
//! node's role so that all combinations are covered.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::change::{Change, POLL, Progress};
use super::machines::{Machines, Programs, Shape};
use super::run::{Demand, Run};
use super::steps::{Operation, Step, Steps, Victim};
use crate::checker::{META_GROUP, RULES_GROUP};
use crate::report::say;

/// The operations that take a cluster from three nodes to five and back. With five nodes, the meta group has five
/// voters.
const CYCLE: [Operation; 10] = {
    use Operation::{Drain, Join, Remove, Undrain};
    [
        Join, Drain, Undrain, Remove, Join, Join, Drain, Undrain, Remove, Remove,
    ]
};
/// The shape of the cluster. Its logs are purged frequently, so that new replicas need snapshots.
const SHAPE: Shape = Shape {
    machines: 5,
    shards: 6,
    flush_interval: Duration::from_secs(4),
};
/// After this time the cluster is checked and a new one is bootstrapped, which bounds the size of a history.
const RUN_LENGTH: Duration = Duration::from_secs(600);
/// The interval at which the status is polled while a kill waits for its step.
const FAST_POLL: Duration = Duration::from_millis(15);
const MAX_KILLS_PER_OPERATION: usize = 3;
/// The longest time that a killed node stays down. Some nodes are back before an election, and most after it.
const MAX_DOWNTIME_MS: u64 = 3_000;

/// The options of the scenario.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// No operation begins once the scenario has run for this long. The time for bootstrapping and checking a cluster
    /// doesn't count.
    pub duration: Duration,
    /// The maximum number of operations to begin.
    pub operations: usize,
    /// The seed of all random choices. The machine's timing still varies.
    pub seed: u64,
}

type Case = (Operation, Step, Victim);

/// The kills so far.
#[derive(Debug, Default)]
struct Tally {
    kills: BTreeMap<Case, u32>,
    /// For each case, how often an operation has ended while a kill was still waiting for that case.
    misses: BTreeMap<Case, u32>,
    /// The kills during moves, by the kind of the group.
    by_group: BTreeMap<&'static str, u32>,
}

/// Runs the scenario and prints the table of kills. An error means a violation, or that the run proves nothing.
pub async fn run(programs: &Programs, options: Options, directory: &Path) -> Result<()> {
    let mut tally = Tally::default();
    let outcome = run_all(programs, options, directory, &mut tally).await;
    say(&tally);
    outcome?;
    ensure!(
        !tally.kills.is_empty(),
        "no node was killed, so the run proves nothing"
    );
    Ok(())
}

async fn run_all(programs: &Programs, options: Options, directory: &Path, tally: &mut Tally) -> Result<()> {
    let mut rng = StdRng::seed_from_u64(options.seed);
    let mut time_left = options.duration;
    let mut operations_left = options.operations;
    let mut clusters = 0;
    while !time_left.is_zero() && operations_left > 0 {
        clusters += 1;
        let demand = Demand {
            samples_per_second: 0,
            targets: 20,
            alerts: 4,
            deletes: true,
            seed: rng.random(),
        };
        let own = directory.join(format!("cluster-{clusters}"));
        let mut run = Run::start(programs, SHAPE, demand, &own).await?;
        let began = Instant::now();
        let mut subject = 0;
        for operation in CYCLE.into_iter().cycle().take(operations_left) {
            subject = match operation {
                Operation::Join => run.machines.ids.iter().max().map_or(1, |highest| highest + 1),
                Operation::Undrain => subject,
                _ => {
                    run.machines
                        .running()
                        .choose(&mut rng)
                        .context("no node runs")?
                        .id
                }
            };
            interrupt(operation, subject, &mut run.machines, tally, &mut rng).await?;
            operations_left -= 1;
            if began.elapsed() >= time_left.min(RUN_LENGTH) {
                break;
            }
        }
        time_left = time_left.saturating_sub(began.elapsed());
        run.check().await?.into_result()?;
    }
    Ok(())
}

/// Carries out an operation, and kills nodes meanwhile, one at a time.
async fn interrupt(
    operation: Operation,
    subject: u64,
    machines: &mut Machines,
    tally: &mut Tally,
    rng: &mut StdRng,
) -> Result<()> {
    let change = match operation {
        Operation::Join => Change::Join(1),
        Operation::Drain => Change::Drain(subject),
        Operation::Undrain => Change::Undrain(subject),
        Operation::Remove => Change::Remove(vec![subject]),
    };
    let began = Instant::now();
    let mut kills = Vec::new();
    let mut wanted = tally.rarest(operation, Step::Invited, rng);
    // Usually don't aim an operation's first kill at a move of the rules group. That group stays in the step
    // `Switching` for 10 s, and would otherwise get nearly all kills at that step.
    let spares_rules = rng.random_ratio(3, 4);
    let mut progress = Progress::begin(change, machines).await?;
    let mut steps = Steps::new(operation, subject);
    loop {
        let status = progress
            .next(machines, wanted.map_or(POLL, |_| FAST_POLL))
            .await?;
        let mut moments = steps.moments(&status);
        moments.retain(|moment| !(spares_rules && kills.is_empty() && moment.group == Some(RULES_GROUP)));
        if let Some(case @ (_, step, victim)) = wanted
            && let Some(moment) = moments
                .iter()
                .find(|moment| moment.step == step && moment.node(victim, &status).is_some())
            && let Some(node) = moment.node(victim, &status)
            && machines.kill(node)?
        {
            tally.count(case, moment.group);
            let group = moment
                .group
                .map(|group| format!(" of group {group}"))
                .unwrap_or_default();
            kills.push(format!("node {node} as {victim:?} at {step:?}{group}"));
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..MAX_DOWNTIME_MS))).await;
            machines
                .restart(node)
                .with_context(|| format!("{operation:?} of node {subject}, after killing {kills:?}"))?;
            // Start tracking anew, so that a move that has ended in the meantime doesn't count as a current step.
            steps = Steps::new(operation, subject);
            wanted = tally.rarest(operation, step.max(Step::Copying).min(Step::Finished), rng);
            wanted = wanted.filter(|_| kills.len() < MAX_KILLS_PER_OPERATION && step != Step::Removed);
        } else if progress.is_complete(&status, machines) {
            break;
        }
    }
    if let Some(case) = wanted.filter(|_| kills.is_empty()) {
        *tally.misses.entry(case).or_default() += 1;
    }
    say(format_args!(
        "{operation:?} of node {subject}: {:.0} s; killed {kills:?}",
        began.elapsed().as_secs_f64()
    ));
    progress.finish(machines)
}

impl Tally {
    /// Picks a random case among those with the fewest kills, at the step `from` or later. Each entry in `misses`
    /// counts as half a kill, so that a step that is too short to be observed isn't picked forever.
    fn rarest(&self, operation: Operation, from: Step, rng: &mut StdRng) -> Option<Case> {
        let mut cases = Vec::new();
        for step in operation.steps().iter().filter(|step| **step >= from) {
            cases.extend(step.victims().iter().map(|victim| (operation, *step, *victim)));
        }
        let attempts =
            |case: &Case| 2 * self.kills.get(case).unwrap_or(&0) + self.misses.get(case).unwrap_or(&0);
        let fewest = cases.iter().map(attempts).min()?;
        cases.retain(|case| attempts(case) == fewest);
        cases.choose(rng).copied()
    }

    fn count(&mut self, case: Case, group: Option<u32>) {
        *self.kills.entry(case).or_default() += 1;
        let kind = match group {
            None => return,
            Some(META_GROUP) => "the meta group",
            Some(RULES_GROUP) => "the rules group",
            Some(_) => "shards",
        };
        *self.by_group.entry(kind).or_default() += 1;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "operation  step            source      target      leader meta leader"
        )?;
        let mut cases = 0;
        for operation in [
            Operation::Join,
            Operation::Drain,
            Operation::Undrain,
            Operation::Remove,
        ] {
            for step in operation.steps() {
                write!(f, "{:<10} {:<10}", format!("{operation:?}"), format!("{step:?}"))?;
                for victim in [Victim::Source, Victim::Target, Victim::Leader, Victim::MetaLeader] {
                    if step.victims().contains(&victim) {
                        write!(
                            f,
                            "{:>12}",
                            self.kills.get(&(operation, *step, victim)).unwrap_or(&0)
                        )?
                    } else {
                        write!(f, "{:>12}", "-")?
                    }
                }
                cases += step.victims().len();
                writeln!(f)?;
            }
        }
        let kills: u32 = self.kills.values().sum();
        write!(f, "{kills} kills in {} of {cases} cases", self.kills.len())?;
        self.by_group
            .iter()
            .try_for_each(|(kind, kills)| write!(f, "; {kills} in moves of {kind}"))
    }
}
