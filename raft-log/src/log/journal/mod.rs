//! The production device. It writes to its own files, the *journal*, which sit in front of the database.
//!
//! Most entries are purged a few minutes after they were written, without ever being read. In RocksDB, each entry would
//! be copied to a memtable and written twice. The journal instead appends each batch to a *segment*, and keeps only the
//! entries' locations in memory. Before an old segment is removed, its few remaining entries move to the database.
//!
//! So a log consists of its state in the database, with all *steps* (appends, votes, truncations and so on) in the
//! segments applied on top. The database may already reflect some steps that are still in the segments, but replaying
//! those steps gives the same log.

mod changes;
mod index;
mod record;
mod segments;
mod sync_marker;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use parking_lot::{Mutex, RwLock};
use quorate_fault::mutant;

use super::device::{DeviceOp, LogDevice, RecoveredLog};
use super::record::Record;
use super::rocks::{Db, RocksDevice, damaged};
use super::wal::format;
use crate::position::LogKey;
use changes::{Location, Marks};
pub(super) use index::Index;
use record::Encoder;
use segments::{FIRST, LAST, Segments, release, reserve, set_number, uncache};
use sync_marker::SyncMarker;
pub use sync_marker::check_synced;

/// A [`LogDevice`] that writes to the database until [`begin`](Self::begin) starts its journal.
pub struct JournalDevice {
    database: RocksDevice,
    segments: Segments,
    segment_bytes: u64,
    has_begun: AtomicBool,
    /// Segments with numbers up to this one are closed even if they aren't full (see `close_segment`).
    close_up_to: AtomicU32,
    // The following locks must be taken in the order in which they are declared.
    /// Held for reading by readers, so that no segment is removed while they read.
    removal: RwLock<()>,
    end: Mutex<End>,
    index: Mutex<Index>,
}

/// The end of the journal, where records are appended.
struct End {
    file: Option<File>,
    segment: u32,
    length: u64,
    is_synced: bool,
    /// The riders (`RiderRow`) that wait for the next sync. They must not become durable before the operations that
    /// were written ahead of them.
    riders: Vec<DeviceOp>,
    /// Whether entries were purged since the last sync. Purged entries can't be applied again, so their effects exist
    /// only in the database. The next sync must therefore also record how far the database is written
    /// (`sync_marker.rs`).
    has_purged: bool,
    sync_marker: SyncMarker,
    encoder: Encoder,
    framed: Vec<u8>,
}

impl JournalDevice {
    /// Reads the journal of a database that [`open_database`](crate::open_database) has opened. A segment is closed
    /// when its size reaches `segment_bytes`. Errors of the kind `InvalidData` mean damage.
    pub fn open(db: Arc<Db>, segment_bytes: u64) -> io::Result<JournalDevice> {
        let segments = Segments::of(&db);
        let mut index = Index::default();
        let mut sync_marker = SyncMarker::open(db.clone())?;
        let last_at = index.replay(&db)?;
        let newest = index.sizes.keys().last().copied();
        let (file, length) = newest
            .map(|number| segments.resume(number, last_at))
            .transpose()?
            .unzip();
        if let Some(file) = &file {
            reserve(file, segment_bytes);
        }
        let database = RocksDevice::new(db)?;
        // An older version closes segments without recording their lengths, so record any missing lengths now.
        let mut has_unrecorded = false;
        sync_marker.forget_before(index.sizes.keys().next().copied().unwrap_or(0));
        for number in index.sizes.keys().copied() {
            let has_grown = sync_marker.reached(number, segments.open(number)?.metadata()?.len());
            has_unrecorded |= has_grown && Some(number) != newest;
        }
        if has_unrecorded {
            sync_marker.write_row(&database, Vec::new())?;
        } else {
            sync_marker.write_file()?;
        }
        Ok(JournalDevice {
            database,
            segments,
            segment_bytes,
            has_begun: AtomicBool::new(newest.is_some()),
            close_up_to: AtomicU32::new(0),
            removal: RwLock::default(),
            end: Mutex::new(End {
                file,
                segment: newest.unwrap_or(0),
                length: length.unwrap_or(0),
                is_synced: true,
                riders: Vec::new(),
                has_purged: false,
                sync_marker,
                encoder: Encoder::new(),
                framed: Vec::new(),
            }),
            index: Mutex::new(index),
        })
    }

    /// Makes the device write to the journal from now on, and also after a restart. Versions without a journal can't
    /// read those writes.
    pub fn begin(&self) {
        self.has_begun.store(true, SeqCst);
    }

    /// Makes the next write begin a new segment, so that the current one can be removed when its entries are purged.
    pub fn close_segment(&self) {
        let newest = self.index.lock().sizes.keys().last().copied();
        self.close_up_to.store(newest.unwrap_or(0), SeqCst);
    }

    /// Removes the segments that [`Self::close_segment`] has closed, and deletes the purged entries from the database.
    /// The segments are removed no matter how many of their entries have to move to the database.
    ///
    /// `claim` reserves the disk space for a segment's entries in the database. Each claim is held until those entries
    /// are written. Returns false if `claim` refuses, if no later segment has been begun yet, or if the journal has
    /// unsynced writes.
    pub fn remove_closed_segments<Claim>(&self, claim: impl Fn(u64) -> Option<Claim>) -> io::Result<bool> {
        let last = self.close_up_to.load(SeqCst);
        if self.end.lock().segment <= last {
            return Ok(false);
        }
        let mut closed = Vec::from_iter(self.index.lock().sizes.range(..last).map(|(number, _)| *number));
        // Include `last` even if that segment has already been removed. Its entries may have moved to the database and
        // been purged afterwards, in which case they must still be deleted there.
        closed.push(last);
        for segment in closed {
            if !self.remove_up_to(segment, &claim)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Bytes in the journal, purged ones included.
    pub fn bytes(&self) -> u64 {
        self.index.lock().sizes.values().sum()
    }

    fn append(&self, end: &mut End, ops: &[DeviceOp]) -> io::Result<()> {
        let Some(record) = end.encoder.encode(ops)? else {
            return Ok(());
        };
        let is_open = end.length < self.segment_bytes && end.segment > self.close_up_to.load(SeqCst);
        let file = match &end.file {
            Some(file) if is_open || !end.is_synced => file,
            closed => {
                if let Some(closed) = closed {
                    release(closed);
                }
                let file = self.segments.create(end.segment + 1)?;
                reserve(&file, self.segment_bytes);
                end.sync_marker.reached(end.segment + 1, 0);
                end.sync_marker
                    .write_row(&self.database, vec![set_number(LAST, end.segment + 1)])?;
                end.segment += 1;
                end.length = 0;
                end.file.insert(file)
            }
        };
        let at = format::frame(record, end.length, &mut end.framed);
        end.is_synced = false;
        uncache(file, end.length..end.length + end.framed.len() as u64);
        file.write_all_at(&end.framed, end.length)?;
        end.length += end.framed.len() as u64;
        self.index.lock().take(end.segment, at, record)
    }

    /// Returns the state of a log in the database, or an empty state if the journal has erased the log since.
    fn stored(&self, log: LogKey, marks: Marks) -> io::Result<RecoveredLog> {
        match marks.erasures {
            0 => self.database.recover(log),
            _ => Ok(RecoveredLog::default()),
        }
    }

    fn entries(&self, log: LogKey, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Record>> {
        let marks = self.index.lock().marks(log);
        if marks.purged.is_some_and(|purged| range.start <= purged.index) {
            return Ok(Vec::new());
        }
        let stored = range.start..range.end.min(marks.stored_below());
        let mut found = if stored.is_empty() {
            Vec::new()
        } else {
            self.database.read(log, stored, max_bytes)?
        };
        let mut bytes: usize = found.iter().map(Record::cost).sum();
        let from = range.start + found.len() as u64;
        let locations = self.index.lock().locations(log, from..range.end, max_bytes);
        for entry in self.segments.entries(log, from, locations) {
            let entry = entry?;
            bytes += entry.cost();
            if bytes > max_bytes && !found.is_empty() {
                break;
            }
            found.push(entry);
        }
        Ok(found)
    }

    /// Moves the remaining entries of the segments up to `segment` to the database, and removes those segments. Returns
    /// false, and does nothing, if the journal is not synced or if `claim` refuses to reserve space for those entries.
    fn remove_up_to<Claim>(
        &self,
        mut segment: u32,
        claim: impl Fn(u64) -> Option<Claim>,
    ) -> io::Result<bool> {
        let alone = self.removal.write();
        let mut logs: Vec<(LogKey, Marks, Vec<Location>)> = Vec::new();
        {
            let (end, index) = (self.end.lock(), self.index.lock());
            // The database must not get changes that a power cut could still remove from the journal.
            if !end.is_synced {
                return Ok(false);
            }
            let Some(first) = index.sizes.keys().next() else {
                return Ok(true);
            };
            // Another caller may already have removed later segments, so advance `segment` to the last removed one.
            segment = segment.max(first.saturating_sub(1));
            for (log, changes) in &index.logs {
                let left = changes.locations.range(..changes.count_up_to(segment));
                logs.push((*log, changes.marks, left.copied().collect()));
            }
        }
        let mut ops = vec![set_number(FIRST, segment + 1)];
        let mut moved_bytes = 0;
        for (log, marks, locations) in &mut logs {
            ops.extend(catch_up(*log, *marks, &self.stored(*log, *marks)?));
            let left = self
                .segments
                .entries(*log, marks.from.unwrap_or(0), std::mem::take(locations));
            if !mutant!("segment_removed_with_entries") {
                let entries: Vec<Record> = left.collect::<io::Result<_>>()?;
                moved_bytes += entries.iter().map(Record::cost).sum::<usize>();
                ops.push(DeviceOp::Append(*log, entries));
            }
        }
        let Some(claimed) = claim(moved_bytes as u64) else {
            return Ok(false);
        };
        let held = (!mutant!("claim_ends_before_move")).then_some(claimed);
        self.database.write(&ops, true)?;
        drop(held);
        {
            let mut index = self.index.lock();
            index.sizes.retain(|number, _| *number > segment);
            for (log, marks, _) in logs {
                let changes = index.logs.entry(log).or_default();
                changes.marks.erasures -= marks.erasures;
                changes.drop_oldest(changes.count_up_to(segment));
            }
            index.logs.retain(|_, changes| changes.marks != Marks::default());
        }
        // Release the lock before removing the files, which can take long. No reader can find these segments any more.
        drop(alone);
        self.end.lock().sync_marker.forget_before(segment + 1);
        self.segments.remove_before(segment + 1).map(|()| true)
    }
}

/// Returns the operations that record `marks` in the database. Ranges are deleted only where the database has entries,
/// because each range deletion slows its reads.
fn catch_up(log: LogKey, marks: Marks, stored: &RecoveredLog) -> impl Iterator<Item = DeviceOp> {
    let cut_from = marks
        .from
        .filter(|from| stored.last.is_some_and(|last| last.index >= *from));
    let purged = marks.purged.filter(|_| marks.purged != stored.purged);
    let ops = [
        (marks.erasures > 0).then_some(DeviceOp::Erase(log)),
        marks.vote.map(|vote| DeviceOp::Vote(log, vote)),
        marks.committed.map(|at| DeviceOp::Committed(log, at)),
        cut_from.map(|from| DeviceOp::Truncate(log, from)),
        purged.map(|upto| DeviceOp::Purge(log, stored.first.unwrap_or(u64::MAX)..upto.index + 1, upto)),
    ];
    ops.into_iter().flatten()
}

impl LogDevice for JournalDevice {
    fn write(&self, ops: &[DeviceOp], sync: bool) -> io::Result<()> {
        if !self.has_begun.load(SeqCst) {
            return self.database.write(ops, sync);
        }
        let end = &mut *self.end.lock();
        self.append(end, ops)?;
        let riders = ops.iter().filter(|op| matches!(op, DeviceOp::Rider(_)));
        end.riders.extend(riders.cloned());
        end.has_purged |= ops.iter().any(|op| matches!(op, DeviceOp::Purge(..)));
        if !sync {
            return Ok(());
        }
        let riders = std::mem::take(&mut end.riders);
        let Some(file) = &end.file else {
            return self.database.write(&riders, true);
        };
        if !end.is_synced {
            file.sync_data()?;
        }
        end.is_synced = true;
        end.sync_marker.reached(end.segment, end.length);
        let relies_on_database = std::mem::take(&mut end.has_purged) && end.sync_marker.is_behind();
        if relies_on_database || !riders.is_empty() {
            end.sync_marker.write_row(&self.database, riders)
        } else {
            end.sync_marker.write_file()
        }
    }

    fn read(&self, log: LogKey, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Record>> {
        let _reading = self.removal.read();
        self.entries(log, range, max_bytes)
    }

    fn recover(&self, log: LogKey) -> io::Result<RecoveredLog> {
        let _reading = self.removal.read();
        let (marks, held) = {
            let index = self.index.lock();
            (index.marks(log), index.held(log))
        };
        let stored = self.stored(log, marks)?;
        let mut found = marks.over(&stored);
        let unpurged = found.purged.map(|purged| purged.index + 1);
        let older_end = stored
            .last
            .map_or(0, |last| marks.stored_below().min(last.index + 1));
        let older = stored.first.max(unpurged).unwrap_or(0)..older_end;
        let mut next = unpurged;
        let missing = |index| damaged(format!("{log}: entry {index} is missing"));
        for indexes in [older, held].into_iter().filter(|indexes| !indexes.is_empty()) {
            if let Some(next) = next.filter(|next| *next != indexes.start) {
                return Err(missing(next));
            }
            found.first.get_or_insert(indexes.start);
            next = Some(indexes.end);
        }
        if let Some(end) = found.first.and(next) {
            let last = self.entries(log, end - 1..end, 0)?.pop();
            found.last = Some(last.ok_or_else(|| missing(end - 1))?.position);
        }
        Ok(found)
    }

    fn logs(&self) -> io::Result<Vec<LogKey>> {
        let _reading = self.removal.read();
        let mut logs: BTreeSet<LogKey> = self.database.logs()?.into_iter().collect();
        let index = self.index.lock();
        logs.extend(index.keys());
        Ok(logs
            .into_iter()
            .filter(|log| !index.marks(*log).is_erased())
            .collect())
    }

    fn reclaim(&self) -> io::Result<()> {
        let spent = self.index.lock().spent_segments(self.segment_bytes);
        // Remove the segments one by one, because the entries that move to the database are held in memory. No disk
        // space is claimed for them, because this removal is how a full disk gets space back.
        spent
            .into_iter()
            .try_for_each(|segment| self.remove_up_to(segment, Some).map(drop))?;
        {
            // Compactions of the series store write rows straight to the database, and rely on those rows being
            // durable. Write a new marker row, so that the next start also detects the loss of those rows.
            let end = &mut *self.end.lock();
            if end.file.is_some() && end.sync_marker.is_behind() {
                end.sync_marker.write_row(&self.database, Vec::new())?;
            }
        }
        self.database.reclaim()
    }

    fn reclaim_erased(&self, log: LogKey) -> io::Result<()> {
        self.reclaim()?;
        self.database.reclaim_erased(log)
    }
}
