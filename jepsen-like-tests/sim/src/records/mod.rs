//! Simulates a record group instead of a shard. It runs the production store of spans or lines and its state machine,
//! in the same world and under the same faults. In a crash the store's files lose unsynced data, and a process can
//! crash just before any sync.

pub mod files;
mod lines;
pub mod metrics;
pub mod model;
pub mod orders;
mod plan;
pub mod record;
pub(crate) mod spans;

use std::fmt;

use files::Work;

/// Counts of what happened to the replicas of records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecordCounts {
    /// Parts that were recognized as resends and not stored again.
    pub repeats: u64,
    /// Records that deletions have hidden.
    pub deleted: u64,
    /// Records that watermarks have hidden.
    pub expired: u64,
    /// Steps of compaction.
    pub compactions: u64,
    /// Installed snapshots that skipped files which an interrupted snapshot had already transferred.
    pub resumed: u64,
    /// Steps of span metrics that were counted again.
    pub repeated_steps: u64,
    /// Crashes before a sync, in the order of [`Work::ALL`].
    pub crashes: [u64; Work::ALL.len()],
}

impl RecordCounts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &RecordCounts) {
        self.repeats += other.repeats;
        self.deleted += other.deleted;
        self.expired += other.expired;
        self.compactions += other.compactions;
        self.resumed += other.resumed;
        self.repeated_steps += other.repeated_steps;
        for (sum, crashes) in self.crashes.iter_mut().zip(other.crashes) {
            *sum += crashes;
        }
    }
}

impl fmt::Display for RecordCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} parts repeated, {} records deleted, {} expired; {} compactions, {} snapshots resumed, {} steps of span \
             metrics repeated; crashes before a sync: {:?}",
            self.repeats,
            self.deleted,
            self.expired,
            self.compactions,
            self.resumed,
            self.repeated_steps,
            Vec::from_iter(Work::ALL.iter().zip(self.crashes))
        )
    }
}
