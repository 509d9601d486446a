//! The in-memory index of the segments, for all logs. It is rebuilt from the segments at startup.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use super::changes::{Changes, Location, Marks};
use super::record::for_each_step;
use super::segments::{self, Segments};
use crate::log::record::Record;
use crate::log::rocks::{Db, damaged};
use crate::log::wal::format;
use crate::position::LogKey;

#[derive(Default)]
pub(in crate::log) struct Index {
    pub(super) logs: BTreeMap<LogKey, Changes>,
    /// The total size of the records in each segment, keyed by segment number.
    pub(super) sizes: BTreeMap<u32, u64>,
}

impl Index {
    /// Reads the journal of a database into the index. Returns the offset of the last record in the newest segment.
    /// After an error, the index has everything before the error.
    pub(in crate::log) fn replay(&mut self, db: &Db) -> io::Result<u64> {
        let (segments, numbers) = (Segments::of(db), segments::numbers(db)?);
        let mut last_at = 0;
        for number in numbers.clone() {
            last_at = 0;
            self.sizes.insert(number, 0);
            let read = format::for_each_record(segments.open(number)?, |at, record| {
                last_at = at;
                self.take(number, at, record)
            });
            let named =
                |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", segments.path(number).display()));
            read.map_err(named)?;
            if self.sizes[&number] == 0 && number + 1 < numbers.end {
                return Err(named(damaged(
                    "it is empty, though a later one was begun".to_owned(),
                )));
            }
        }
        // A segment is written to only after the database has recorded its number. So a later segment with content
        // means that the database has lost writes.
        let next = segments.path(numbers.end);
        if next.metadata().is_ok_and(|file| file.len() > 0) {
            return Err(damaged(format!("the database is older than {}", next.display())));
        }
        Ok(last_at)
    }

    /// Adds the record that begins at byte `at` of `segment` to the index.
    pub(super) fn take(&mut self, segment: u32, at: u64, record: &[u8]) -> io::Result<()> {
        *self.sizes.entry(segment).or_default() += record.len() as u64;
        for_each_step(record, |log, step, offset| {
            let at = u32::try_from(format::file_offset(at, offset)).map_err(io::Error::other)?;
            self.logs.entry(log).or_default().take(log, step, segment, at)
        })
    }

    pub(in crate::log) fn marks(&self, log: LogKey) -> Marks {
        self.logs
            .get(&log)
            .map(|changes| changes.marks)
            .unwrap_or_default()
    }

    pub(in crate::log) fn keys(&self) -> impl Iterator<Item = LogKey> {
        self.logs.keys().copied()
    }

    /// Returns the range of indexes of a log's entries in the journal.
    pub(super) fn held(&self, log: LogKey) -> Range<u64> {
        let held = |changes: &Changes| changes.marks.from.unwrap_or(0)..changes.end();
        self.logs.get(&log).map_or(0..0, held)
    }

    /// Returns the locations of the entries from the start of `range`. Stops after the entry that takes their total
    /// size beyond `max_bytes`. The result is empty if the journal doesn't hold the first entry.
    pub(super) fn locations(&self, log: LogKey, range: Range<u64>, max_bytes: usize) -> Vec<Location> {
        let held = self.held(log);
        let Some(changes) = self.logs.get(&log).filter(|_| held.contains(&range.start)) else {
            return Vec::new();
        };
        let mut bytes = 0;
        let locations = changes.locations.range((range.start - held.start) as usize..);
        let wanted = locations.zip(range).map(|(location, _)| *location);
        let fitting = wanted.take_while(|location| {
            let fits = bytes <= max_bytes;
            bytes += location.bytes as usize;
            fits
        });
        fitting.collect()
    }

    /// Calls `visit` with each entry that the journal holds for a log. If `visit` returns `false`, stops and returns
    /// `false`.
    pub(in crate::log) fn visit(
        &self,
        db: &Db,
        log: LogKey,
        mut visit: impl FnMut(Record) -> bool,
    ) -> io::Result<bool> {
        let held = self.held(log);
        for entry in Segments::of(db).entries(log, held.start, self.locations(log, held, usize::MAX)) {
            if !visit(entry?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns the oldest segments that are worth removing.
    ///
    /// Removing a segment means rewriting its live entries. So a segment qualifies only if nearly all its entries are
    /// purged, or if at least two thirds of the journal from this segment on is purged data. For the first condition, a
    /// segment that was closed early counts as having the size `segment_bytes`, so that small segments don't pile up.
    pub(super) fn spent_segments(&self, segment_bytes: u64) -> Vec<u32> {
        let mut live: BTreeMap<u32, u64> = BTreeMap::new();
        for changes in self.logs.values() {
            let (older, newer) = changes.locations.as_slices();
            let same = |one: &Location, next: &Location| one.segment == next.segment;
            for run in older.chunk_by(same).chain(newer.chunk_by(same)) {
                *live.entry(run[0].segment).or_default() +=
                    run.iter().map(|location| u64::from(location.bytes)).sum::<u64>();
            }
        }
        let mut all_live: u64 = live.values().sum();
        let mut all: u64 = self.sizes.values().sum();
        let closed = self.sizes.iter().take(self.sizes.len().saturating_sub(1));
        let spent = closed.take_while(|(number, size)| {
            let live = live.get(number).copied().unwrap_or(0);
            let is_spent = live <= segment_bytes.max(**size) / 16 || all_live <= all / 3;
            all_live -= live;
            all -= **size;
            is_spent
        });
        spent.map(|(number, _)| *number).collect()
    }
}
