//! Measures what clients notice while two nodes join, one is drained, and one dies for good.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use super::change::Change;
use super::figures::{Queries, Writes, against_targets};
use super::machines::{Machines, Programs, Shape};
use super::run::{Demand, Run};
use crate::history::{Outcomes, Recorder};
use crate::probes::Probes;
use crate::report::{against, say};

const DRAINED: u64 = 1;
/// The node that is killed and never restarted. Remote write goes to the first two machines, so no sender depends on
/// this node.
const LOST: u64 = 3;
const ALERTS: u64 = 20;
/// The load runs for this long before the quiet period, so that its series exist.
const WARM_UP: Duration = Duration::from_secs(5);

/// What to measure.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Samples a second, without the scraped ones.
    pub samples_per_second: u64,
    /// The number of scraped targets.
    pub targets: u64,
    /// The number of shards.
    pub shards: u32,
    /// The length of the quiet period before the first change, which is the baseline. The later periods in which no
    /// replica may move have the same length.
    pub quiet: Duration,
    /// The seed of the load.
    pub seed: u64,
}

/// Runs the scenario and prints its figures. An error means a violation, or that the run proves nothing.
pub async fn run(programs: &Programs, options: Options, directory: &Path) -> Result<()> {
    let shape = Shape {
        machines: 5,
        shards: options.shards,
        flush_interval: Duration::from_secs(30),
    };
    let demand = Demand {
        samples_per_second: options.samples_per_second,
        targets: options.targets,
        alerts: ALERTS,
        deletes: false,
        seed: options.seed,
    };
    let mut run = Run::start(programs, shape, demand, directory).await?;
    let recorder = run.recorder.clone();
    let mut probes = BTreeMap::new();
    probe_new_nodes(&mut probes, &run.machines, &recorder)?;
    run.rest(WARM_UP).await?;
    let began_us = recorder.now_us();
    let mut moves_at_rest = run.rest(options.quiet).await?;
    let mut periods = vec![("quiet".to_owned(), began_us..recorder.now_us())];
    let mut changes = Vec::new();
    for change in [
        Change::Join(1),
        Change::Join(1),
        Change::Drain(DRAINED),
        Change::Lose(LOST),
    ] {
        if let Change::Lose(id) = change
            && let Some(probe) = probes.remove(&id)
        {
            probe.stop().await?;
        }
        let name = change.to_string();
        let began_us = recorder.now_us();
        changes.push(run.measure(change).await?);
        periods.push((name, began_us..recorder.now_us()));
        probe_new_nodes(&mut probes, &run.machines, &recorder)?;
        // Check for needless moves only with five or four nodes. With three, the planner has no choice.
        if matches!(changes.len(), 2 | 3) {
            moves_at_rest += run.rest(options.quiet).await?;
        }
    }
    run.measure(Change::Remove(vec![LOST])).await?;
    for probe in probes.into_values() {
        probe.stop().await?;
    }
    let verdict = run.check().await;
    report_clients(&recorder, &periods);
    say(against_targets(&changes, moves_at_rest));
    verdict?.into_result().map(drop)
}

fn probe_new_nodes(
    probes: &mut BTreeMap<u64, Probes>,
    machines: &Machines,
    recorder: &Recorder,
) -> Result<()> {
    for node in machines.running() {
        if let Entry::Vacant(entry) = probes.entry(node.id) {
            entry.insert(Probes::start_queries(&node, recorder)?);
        }
    }
    Ok(())
}

/// Prints a line for each period, and compares the worst with the first, which is the quiet one.
fn report_clients(recorder: &Recorder, periods: &[(String, Range<u64>)]) {
    let history = recorder.operations();
    let outcomes = Outcomes::of(&history);
    let mut quiet_ms = None;
    let mut worst_ms = 0.0_f64;
    say("period                 samples/s  p99 of writes  unacknowledged  queries  failed  longest outage");
    for (name, span_us) in periods {
        let writes = Writes::of(&outcomes, span_us);
        let queries = Queries::of(&history, span_us);
        say(format_args!(
            "{name:<22} {:>9.0} {:>11.1} ms {:>15} {:>8} {:>7} {:>13.2} s",
            writes.samples_per_second,
            writes.p99_ms,
            writes.unacknowledged,
            queries.sent,
            queries.failed,
            queries.longest_outage_s
        ));
        match quiet_ms {
            None => quiet_ms = Some(writes.p99_ms),
            Some(_) => worst_ms = worst_ms.max(writes.p99_ms),
        }
    }
    let quiet_ms = quiet_ms.unwrap_or(f64::NAN);
    let start_us = periods.first().map_or(0, |(_, span_us)| span_us.start);
    let outage_s = Queries::of(&history, &(start_us..u64::MAX)).longest_outage_s;
    say(against(
        "longest run of failed linearizable queries, in s",
        outage_s,
        2.0,
    ));
    say(against(
        "p99 of writes in the worst period, times the quiet one",
        worst_ms / quiet_ms,
        3.0,
    ));
}
