//! Detects at startup that the journal or the database has lost its newest data (RFT-14). To that end, each of the two
//! records how far the other is synced.
//!
//! - The database has one row with the synced lengths of all segments. Each new row has the next serial number in its
//!   key, and replaces the previous row, which is deleted in the same batch.
//! - The journal's file `SYNCED` has the serial number of that row, and the length of the newest segment.
//!
//! If RocksDB's write-ahead log loses its end, the serial number in the database is lower than the one in the file. If
//! the write-ahead log loses an older file, a deleted row reappears.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use quorate_fault::mutant;
use rocksdb::{DEFAULT_COLUMN_FAMILY_NAME, Direction, IteratorMode};

use super::segments::{self, Segments};
use crate::log::device::{DeviceOp, LogDevice as _, RiderRow};
use crate::log::rocks::{Db, RocksDevice, damaged, failed};
use crate::log::wal::{LogDamage, Synced, TornTail};

const PREFIX: &[u8] = b"journal/synced/";

/// Writes the marker's row in the database, and the file `SYNCED`.
pub(super) struct SyncMarker {
    db: Arc<Db>,
    synced: Synced,
    file: Option<File>,
    /// RocksDB's sequence number after the row was written. If RocksDB's latest sequence number differs, something else
    /// has been written since.
    sequence: u64,
}

impl SyncMarker {
    /// Opens the marker. Fails if something that was synced is missing.
    pub(super) fn open(db: Arc<Db>) -> io::Result<SyncMarker> {
        Ok(SyncMarker {
            synced: check(&db, &[])?,
            file: None,
            sequence: db.latest_sequence_number(),
            db,
        })
    }

    /// Records that a segment is durable up to `length`. Returns whether that is a change.
    pub(super) fn reached(&mut self, segment: u32, length: u64) -> bool {
        self.synced.lengths.insert(segment, length) != Some(length)
    }

    /// Forgets the segments that were removed.
    pub(super) fn forget_before(&mut self, first: u32) {
        self.synced.lengths.retain(|segment, _| *segment >= first);
    }

    /// Returns whether the database was written to since the marker's last row was written.
    pub(super) fn is_behind(&self) -> bool {
        self.db.latest_sequence_number() != self.sequence
    }

    /// Writes `riders` and the next row in one synced batch, and then the file.
    pub(super) fn write_row(&mut self, database: &RocksDevice, mut riders: Vec<DeviceOp>) -> io::Result<()> {
        let next = Synced {
            serial: self.synced.serial + 1,
            lengths: self.synced.lengths.clone(),
        };
        let rows = [(self.synced.serial, None), (next.serial, Some(next.encode()))];
        let row = |(serial, value)| RiderRow {
            cf: DEFAULT_COLUMN_FAMILY_NAME,
            key: key(serial),
            value,
        };
        riders.push(DeviceOp::Rider(rows.map(row).into()));
        let count = |op: &DeviceOp| match op {
            DeviceOp::Rider(rows) => rows.len() as u64,
            _ => 0,
        };
        let sequence = self.db.latest_sequence_number() + riders.iter().map(count).sum::<u64>();
        database.write(&riders, true)?;
        self.synced = next;
        self.sequence = sequence;
        self.write_file()
    }

    /// Overwrites the file, without a sync.
    pub(super) fn write_file(&mut self) -> io::Result<()> {
        let Some((segment, length)) = self.synced.lengths.last_key_value() else {
            return Ok(());
        };
        let newest = Synced {
            serial: self.synced.serial,
            lengths: [(*segment, *length)].into(),
        };
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(Synced::open_file(self.db.path())?),
        };
        file.write_all_at(&newest.encode(), 0)
    }
}

fn key(serial: u64) -> Vec<u8> {
    [PREFIX, &serial.to_be_bytes()].concat()
}

/// Checks that neither the journal nor the database would lack synced data after the `torn` tails are cut off. Errors
/// of the kind `InvalidData` mean damage. Changes nothing.
pub fn check_synced(db: &Db, torn: &[TornTail]) -> io::Result<()> {
    check(db, torn).map(drop)
}

/// Runs the check and returns the content of the row.
fn check(db: &Db, torn: &[TornTail]) -> io::Result<Synced> {
    let rows = rows(db)?;
    let file = Synced::read_file(db.path())?;
    let row = rows.last().cloned().unwrap_or_default();
    if mutant!("shortened_log_unnoticed") {
        return Ok(row);
    }
    if rows.len() > 1 || row.serial < file.serial {
        return Err(damaged(format!(
            "rows that were synced are missing: a write-ahead log, {}, was emptied, shortened or removed",
            db.path().join("*.log").display()
        )));
    }
    let (segments, numbers) = (Segments::of(db), segments::numbers(db)?);
    let known = file.lengths.iter().chain(&row.lengths);
    for (number, &synced_bytes) in known.filter(|(number, _)| numbers.contains(number)) {
        let log = segments.path(*number);
        let sound_bytes = match torn.iter().find(|tail| tail.log == log) {
            Some(tail) => tail.sound_bytes,
            // A missing segment is reported when the journal is read.
            None if !log.try_exists()? => continue,
            None => log.metadata()?.len(),
        };
        if sound_bytes < synced_bytes {
            let damage = LogDamage::Shortened {
                log,
                sound_bytes,
                synced_bytes,
            };
            return Err(damaged(damage.to_string()));
        }
    }
    Ok(row)
}

fn rows(db: &Db) -> io::Result<Vec<Synced>> {
    let mut rows = Vec::new();
    for row in db.iterator(IteratorMode::From(PREFIX, Direction::Forward)) {
        let (found, value) = row.map_err(failed)?;
        if !found.starts_with(PREFIX) {
            break;
        }
        let sound = Synced::decode(&value).filter(|synced| *key(synced.serial) == *found);
        rows.push(sound.ok_or_else(|| damaged("the row journal/synced is damaged".to_owned()))?);
    }
    Ok(rows)
}
