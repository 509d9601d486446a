//! The changes that the journal holds for a log, on top of what the database has.

use std::collections::VecDeque;
use std::io;

use quorate_fault::mutant;

use super::record::Step;
use crate::log::device::{RecoveredLog, StoredVote};
use crate::log::rocks::damaged;
use crate::position::{LogKey, LogPosition};

/// The location of an entry in the journal.
#[derive(Debug, Clone, Copy)]
pub(super) struct Location {
    pub segment: u32,
    pub at: u32,
    pub bytes: u32,
}

/// A log's state other than its entries. Where a field is `None`, the database's value applies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::log) struct Marks {
    pub vote: Option<StoredVote>,
    pub committed: Option<Option<LogPosition>>,
    pub purged: Option<LogPosition>,
    /// The index from which the journal supersedes the database's entries.
    pub from: Option<u64>,
    /// The number of times that this log was erased in the journal, but not yet in the database. While the number isn't
    /// zero, the database's rows of this log are ignored.
    pub erasures: u32,
}

impl Marks {
    /// Returns the index below which the database's entries are still valid.
    pub(in crate::log) fn stored_below(&self) -> u64 {
        match self.erasures {
            0 => self.from.unwrap_or(u64::MAX),
            _ => 0,
        }
    }

    /// Whether the log was erased, and nothing has been written to it since.
    pub(in crate::log) fn is_erased(&self) -> bool {
        self.erasures > 0 && Marks { erasures: 0, ..*self } == Marks::default()
    }

    /// Returns the effective vote and positions: those of these marks, or those of the database (`stored`) where a mark
    /// isn't set.
    pub(super) fn over(&self, stored: &RecoveredLog) -> RecoveredLog {
        RecoveredLog {
            vote: self.vote.or(stored.vote),
            committed: self.committed.unwrap_or(stored.committed),
            purged: self.purged.or(stored.purged),
            ..RecoveredLog::default()
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Changes {
    pub marks: Marks,
    /// The locations of the entries from `marks.from` on.
    pub locations: VecDeque<Location>,
}

impl Changes {
    /// Returns the index after that of the newest entry.
    pub(super) fn end(&self) -> u64 {
        self.marks.from.unwrap_or(0) + self.locations.len() as u64
    }

    /// Applies a step. If the step has an entry, the entry begins at byte `at` of `segment`.
    pub(super) fn take(&mut self, log: LogKey, step: Step, segment: u32, at: u32) -> io::Result<()> {
        match step {
            Step::Entry { index, bytes } => {
                let location = Location { segment, at, bytes };
                self.truncate(index);
                if self.locations.is_empty() {
                    self.marks.from = Some(index);
                }
                while mutant!("wal_checksum_skipped") && self.end() < index {
                    self.locations.push_back(location);
                }
                if self.end() != index {
                    return Err(damaged(format!(
                        "{log}: entry {} is missing in the journal",
                        self.end()
                    )));
                }
                self.locations.push_back(location);
            }
            Step::Vote(vote) => self.marks.vote = Some(vote),
            Step::Committed(at) => self.marks.committed = Some(at),
            Step::Truncate(from) => self.truncate(from),
            Step::Purge(upto) => {
                self.marks.purged = Some(upto);
                let purged = self
                    .marks
                    .from
                    .map_or(0, |from| (upto.index + 1).saturating_sub(from));
                self.drop_oldest(purged.min(self.locations.len() as u64) as usize);
            }
            Step::Erase => {
                let erasures = self.marks.erasures + 1;
                *self = Changes::default();
                self.marks.erasures = erasures;
            }
        }
        Ok(())
    }

    fn truncate(&mut self, index: u64) {
        let from = self.marks.from.map_or(index, |from| from.min(index));
        self.locations.truncate((index - from) as usize);
        self.marks.from = Some(from);
    }

    /// Returns the number of entries in `segment` and in all older segments.
    pub(super) fn count_up_to(&self, segment: u32) -> usize {
        self.locations
            .partition_point(|location| location.segment <= segment)
    }

    /// Forgets the oldest `count` entries, after they were purged or moved to the database.
    pub(super) fn drop_oldest(&mut self, count: usize) {
        self.locations.drain(..count);
        self.marks.from = self.marks.from.map(|from| from + count as u64);
    }
}
