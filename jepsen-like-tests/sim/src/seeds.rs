//! Runs many seeds on several threads, until one fails.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::move_counts::MoveCounts;
use crate::observer::Violation;
use crate::plan::Plan;
use crate::records::RecordCounts;
use crate::run::{Outcome, RunOptions, run};
use crate::series::Catalogue;

/// The totals of many runs.
#[derive(Debug, Default)]
pub struct Summary {
    /// Runs that ended.
    pub seeds: u64,
    /// Virtual time of all runs.
    pub simulated: Duration,
    /// Real time.
    pub took: Duration,
    /// The numbers of kills, power cuts and aborted processes.
    pub crashes: (u64, u64, u64),
    /// The numbers of partitions, flushes, installed snapshots and replaced disks.
    pub others: (u64, u64, u64, u64),
    /// Crashes in the middle of a snapshot.
    pub snapshot_crashes: u64,
    /// The number of crashes that were injected near a `Point`, such as a flush or a vote.
    pub near: u64,
    /// Moves, and the crashes in their steps.
    pub moves: MoveCounts,
    /// What happened to replicas of records.
    pub records: RecordCounts,
    /// The number of acknowledged requests, and the number of acknowledged samples.
    pub acked: (u64, u64),
    /// The number of reads that were compared with the model, and how many of them were linearizable.
    pub reads: (u64, u64),
    /// Entries committed.
    pub entries: u64,
    /// Checksums compared.
    pub compared: u64,
    /// The numbers of deletions, of retired series, and of series that a limit refused.
    pub storage: (u64, u64, u64),
    /// Series that ended.
    pub ended: u64,
    /// The first seed that broke a rule.
    pub failed: Option<(u64, Violation)>,
}

impl Summary {
    fn add(&mut self, outcome: &Outcome) {
        self.seeds += 1;
        self.simulated += outcome.simulated;
        let counts = outcome.counts;
        self.crashes.0 += counts.kills;
        self.crashes.1 += counts.power_cuts;
        self.crashes.2 += counts.aborts;
        self.others.0 += counts.partitions;
        self.others.1 += counts.flushes;
        self.others.2 += counts.snapshots;
        self.others.3 += counts.wipes;
        self.snapshot_crashes += counts.snapshot_crashes;
        self.near += counts.near;
        self.moves.add(&counts.moves);
        self.records.add(&counts.records);
        self.acked.0 += outcome.acked.0;
        self.acked.1 += outcome.acked.1;
        self.reads.0 += outcome.reads.0;
        self.reads.1 += outcome.reads.1;
        self.entries += outcome.entries;
        self.compared += outcome.compared;
        self.storage.0 += outcome.gone.0;
        self.storage.1 += outcome.gone.1;
        self.ended += outcome.ended;
        self.storage.2 += outcome.over_limit;
    }

    /// Returns the number of runs per second of real time.
    pub fn seeds_per_second(&self) -> f64 {
        self.seeds as f64 / self.took.as_secs_f64().max(1e-9)
    }

    /// Returns the seconds of virtual time per second of real time.
    pub fn speed(&self) -> f64 {
        self.simulated.as_secs_f64() / self.took.as_secs_f64().max(1e-9)
    }
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (kills, cuts, aborts) = self.crashes;
        let (partitions, flushes, snapshots, wipes) = self.others;
        writeln!(
            f,
            "{} seeds in {:.1} s: {:.2} seeds/s, {:.0} simulated seconds per second",
            self.seeds,
            self.took.as_secs_f64(),
            self.seeds_per_second(),
            self.speed()
        )?;
        writeln!(
            f,
            "{kills} kills, {cuts} power cuts, {aborts} failed syncs, {partitions} partitions, {wipes} disks replaced; \
             {flushes} flushes, {snapshots} snapshots installed; {} crashes in a snapshot, {} near a flush, purge, vote, cut or install",
            self.snapshot_crashes, self.near
        )?;
        writeln!(f, "{}", self.moves)?;
        let (deletions, retired, refused) = self.storage;
        if self.records == RecordCounts::default() {
            writeln!(
                f,
                "{deletions} deletions, {} series ended, {retired} retired, {refused} refused because of a limit",
                self.ended
            )?;
        } else {
            writeln!(f, "{}", self.records)?;
        }
        write!(
            f,
            "{} entries, {} requests with {} samples acknowledged; {} reads compared, {} of them linearizable; \
             {} checksums compared",
            self.entries, self.acked.0, self.acked.1, self.reads.0, self.reads.1, self.compared
        )
    }
}

/// Runs the seeds of the range in order, until all have run, time is up, or a seed fails. `plan` makes the plan for
/// each seed.
pub fn run_seeds(
    plan: fn(u64) -> Plan,
    seeds: Range<u64>,
    limit: Option<Duration>,
    threads: usize,
) -> anyhow::Result<Summary> {
    let started = Instant::now();
    let catalogue = Arc::new(Catalogue::new());
    let next = AtomicU64::new(seeds.start);
    let stop = AtomicBool::new(false);
    let summary: Mutex<Summary> = Mutex::default();
    let work = || -> anyhow::Result<()> {
        while !stop.load(SeqCst) && limit.is_none_or(|limit| started.elapsed() < limit) {
            let seed = next.fetch_add(1, SeqCst);
            if seed >= seeds.end {
                return Ok(());
            }
            let outcome = run(plan(seed), &catalogue, RunOptions::default());
            let outcome = outcome.inspect_err(|_| stop.store(true, SeqCst))?;
            let mut summary = summary.lock();
            summary.add(&outcome);
            if let Some(violation) = outcome.violation {
                stop.store(true, SeqCst);
                let earlier = summary.failed.as_ref().is_some_and(|(other, _)| *other < seed);
                if !earlier {
                    summary.failed = Some((seed, violation));
                }
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(work)).collect();
        for thread in threads {
            thread
                .join()
                .map_err(|_| anyhow::anyhow!("a thread of the simulation panicked"))??;
        }
        Ok::<_, anyhow::Error>(())
    })?;
    let mut summary = summary.into_inner();
    summary.took = started.elapsed();
    Ok(summary)
}
