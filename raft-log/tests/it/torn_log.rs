//! Tests how a node starts after a power cut or a failing disk has damaged RocksDB's write-ahead logs.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_raft_log::{
    DatabaseError, DeviceOp, ENTRIES_CF, EntryKind, LogDevice, LogKey, LogPosition, Record, RocksDevice,
    STATE_CF, StoredVote, column_families, open_database,
};
use rocksdb::{DBWithThreadMode, MultiThreaded, Options};
use tempfile::TempDir;

const LOG: LogKey = LogKey { group: 1, replica: 7 };
const SECTOR: usize = 512;
const PAGE: usize = 4096;
/// Bytes of a block of RocksDB's logs.
const BLOCK: usize = 32 << 10;

type Db = DBWithThreadMode<MultiThreaded>;

fn open(directory: &Path) -> Result<RocksDevice, DatabaseError> {
    Ok(open_both(directory)?.1)
}

fn open_both(directory: &Path) -> Result<(Arc<Db>, RocksDevice), DatabaseError> {
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let database = Arc::new(open_database(options, directory, column_families())?);
    let device = RocksDevice::new(database.clone()).unwrap();
    Ok((database, device))
}

fn entry(index: u64, bytes: usize) -> DeviceOp {
    // Like real data, the payload has no long runs of zeros.
    let payload: Vec<u8> = (0..bytes).map(|at| (at as u8 ^ index as u8) | 1).collect();
    let record = Record {
        position: LogPosition::new(1, index),
        kind: EntryKind::Command,
        payload: Bytes::from(payload),
    };
    DeviceOp::Append(LOG, vec![record])
}

/// A database whose process was killed, with the byte ranges of the records in its newest log.
struct Killed {
    directory: TempDir,
    log: PathBuf,
    records: Vec<Range<usize>>,
}

impl Killed {
    /// Returns a database that was killed after writing one entry of each length.
    fn after(lengths: &[usize]) -> Killed {
        let directory = tempfile::tempdir().unwrap();
        let device = open(directory.path()).unwrap();
        let mut ends = vec![0];
        for (index, length) in (0..).zip(lengths) {
            device.write(&[entry(index, *length)], true).unwrap();
            ends.push(newest(directory.path()).1);
        }
        drop(device);
        let log = newest(directory.path()).0;
        let records = ends.windows(2).map(|pair| pair[0]..pair[1]).collect();
        Killed {
            directory,
            log,
            records,
        }
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(&self.log).unwrap()
    }

    /// Opens a copy of the database whose newest log has the content `log`, and returns the indexes of the entries in
    /// that copy.
    fn reopened(&self, log: &[u8]) -> Result<Vec<u64>, DatabaseError> {
        let copy = tempfile::tempdir().unwrap();
        for file in fs::read_dir(self.directory.path()).unwrap() {
            let file = file.unwrap();
            fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
        let name = self.log.file_name().unwrap();
        fs::write(copy.path().join(name), log).unwrap();
        let found = indexes(&open(copy.path())?);
        let kept = fs::read(copy.path().join(name).with_added_extension("cut")).unwrap_or_default();
        assert!(log.ends_with(&kept), "what was cut off is kept");
        Ok(found)
    }
}

fn indexes(device: &RocksDevice) -> Vec<u64> {
    let entries = device.read(LOG, 0..100, usize::MAX).unwrap();
    entries.iter().map(|entry| entry.position.index).collect()
}

/// The newest log and its length.
fn newest(directory: &Path) -> (PathBuf, usize) {
    let files = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    // The file names have the same number of digits, so the greatest name is the newest log.
    let log = files
        .filter(|file| file.extension().is_some_and(|ending| ending == "log"))
        .max();
    let log = log.unwrap();
    let length = fs::metadata(&log).unwrap().len();
    (log, length as usize)
}

/// Writes the memtable of a column family to an SST file, which makes RocksDB begin a new write-ahead log.
fn flush(database: &Db, family: &str) {
    database.flush_cf(&database.cf_handle(family).unwrap()).unwrap();
}

#[test]
fn whatever_is_missing_of_the_last_record_it_is_cut_off() {
    let killed = Killed::after(&[10, 3_000, 40_000, 500, 100_000]);
    let whole = killed.bytes();
    let last = killed.records[4].clone();
    assert_eq!(killed.reopened(&whole).unwrap(), [0, 1, 2, 3, 4]);
    let page = |number: usize| last.start.next_multiple_of(PAGE) + number * PAGE;
    let holes = [
        ("its end", last.end - 100..last.end),
        (
            "all but its first block",
            last.start.next_multiple_of(BLOCK)..last.end,
        ),
        ("a page in its middle", page(9)..page(10)),
        ("its first page", last.start..page(0)),
        ("all of it", last.clone()),
    ];
    for (what, hole) in holes {
        let mut torn = whole.clone();
        torn[hole].fill(0);
        assert_eq!(killed.reopened(&torn).unwrap(), [0, 1, 2, 3], "{what} is missing");
    }
    for length in [last.start + 3, last.start + 7, last.start + 50_000, last.end - 1] {
        assert_eq!(
            killed.reopened(&whole[..length]).unwrap(),
            [0, 1, 2, 3],
            "{length}"
        );
    }
}

#[test]
fn what_is_damaged_before_a_readable_record_was_acknowledged() {
    let killed = Killed::after(&[10, 3_000, 90_000, 500, 600]);
    let whole = killed.bytes();
    for record in &killed.records[..4] {
        let inner = record.start + 8..record.end;
        for hole in [record.clone(), inner, record.start..record.start + 1] {
            let mut damaged = whole.clone();
            damaged[hole.clone()]
                .iter_mut()
                .for_each(|byte| *byte = byte.wrapping_add(1));
            let error = killed.reopened(&damaged).unwrap_err();
            assert!(error.is_damage(), "{error}");
            let expected = format!("can't be read at byte {},", record.start);
            assert!(error.to_string().contains(&expected), "{hole:?}: {error}");
            damaged[hole.clone()].fill(0);
            assert!(killed.reopened(&damaged).unwrap_err().is_damage(), "{hole:?}");
        }
    }
}

#[test]
fn a_last_record_that_lacks_nothing_was_changed_by_no_power_cut() {
    let killed = Killed::after(&[10, 3_000, 40_000]);
    let last = killed.records[2].clone();
    for at in [last.start, last.start + 20, last.start + 20_000, last.end - 1] {
        let mut changed = killed.bytes();
        changed[at] ^= 4;
        let error = killed.reopened(&changed).unwrap_err();
        assert!(
            error.is_damage() && error.to_string().contains("bytes have changed"),
            "{at}: {error}"
        );
    }
}

/// Creates a database with two write-ahead logs. RocksDB still needs the older log, because the column family of
/// entries wasn't flushed. `in_newer` says whether an entry is also written to the newer log.
fn with_two_logs(in_newer: bool) -> (TempDir, PathBuf, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let (database, device) = open_both(directory.path()).unwrap();
    let vote = StoredVote {
        term: 1,
        voted_for: 7,
        committed: true,
    };
    device
        .write(&[DeviceOp::Vote(LOG, vote), entry(0, 50)], true)
        .unwrap();
    device.write(&[entry(1, 50)], true).unwrap();
    let older = newest(directory.path()).0;
    flush(&database, STATE_CF);
    if in_newer {
        device.write(&[entry(2, 50)], true).unwrap();
    }
    drop((database, device));
    let newer = newest(directory.path()).0;
    assert_ne!(older, newer);
    (directory, older, newer)
}

fn lose_the_end(log: &Path) {
    let bytes = fs::read(log).unwrap();
    fs::write(log, &bytes[..bytes.len() - 5]).unwrap();
}

#[test]
fn the_tail_is_that_of_the_last_log_with_a_record() {
    let (directory, _, newer) = with_two_logs(true);
    lose_the_end(&newer);
    assert_eq!(indexes(&open(directory.path()).unwrap()), [0, 1]);

    let (directory, older, _) = with_two_logs(false);
    lose_the_end(&older);
    assert_eq!(indexes(&open(directory.path()).unwrap()), [0]);

    // Without our own check, RocksDB would open this database and lose entry 1.
    let (directory, older, newer) = with_two_logs(true);
    lose_the_end(&older);
    let error = open(directory.path()).err().unwrap();
    let expected = format!("at byte 0 of {}", newer.display());
    assert!(
        error.is_damage() && error.to_string().contains(&expected),
        "{error}"
    );
}

#[test]
fn a_log_that_is_no_longer_needed_may_be_damaged() {
    let (directory, older, _) = with_two_logs(true);
    let bytes = fs::read(&older).unwrap();
    let (database, device) = open_both(directory.path()).unwrap();
    for family in [ENTRIES_CF, STATE_CF] {
        flush(&database, family);
    }
    device.write(&[entry(3, 50)], true).unwrap();
    drop((database, device));
    assert!(!older.exists());
    fs::write(&older, &bytes[..20]).unwrap();
    assert_eq!(indexes(&open(directory.path()).unwrap()), [0, 1, 2, 3]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    /// Checks RFT-1 when the last record is not synced. Any of its sectors may be missing, and it may be truncated.
    #[test]
    fn what_was_synced_is_there_whatever_the_rest_lost(
        lengths in proptest::collection::vec(1usize..70_000, 1..5),
        lost in proptest::collection::vec(any::<prop::sample::Index>(), 0..6),
        sectors_each in 1usize..9,
        kept in any::<prop::sample::Index>(),
    ) {
        let killed = Killed::after(&lengths);
        let last = killed.records.last().unwrap().clone();
        let mut torn = killed.bytes();
        let sectors = last.len().div_ceil(SECTOR) + 1;
        for index in lost {
            let from = (last.start / SECTOR + index.index(sectors)) * SECTOR;
            let hole = from.max(last.start)..(from + sectors_each * SECTOR).min(last.end);
            if !hole.is_empty() {
                torn[hole].fill(0);
            }
        }
        torn.truncate(last.end - kept.index(last.len() + 1) * usize::from(sectors_each % 2 == 0));
        let found = killed.reopened(&torn).unwrap();
        let acknowledged: Vec<u64> = (0..lengths.len() as u64 - 1).collect();
        prop_assert!(found.starts_with(&acknowledged), "{found:?} of {}", lengths.len());
        prop_assert_eq!(found.len() == lengths.len(), torn == killed.bytes());
    }
}
