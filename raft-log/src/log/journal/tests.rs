use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use rocksdb::Options;

use super::*;
use crate::log::{
    EntryKind, MemDisk, RiderRow, STATE_CF, StoredVote, column_families, inspect_logs, open_database,
};
use crate::position::LogPosition;

const LOG: LogKey = LogKey { group: 1, replica: 2 };

fn open(dir: &Path, segment_bytes: u64) -> io::Result<(JournalDevice, Arc<Db>)> {
    let mut options = Options::default()
        .get_options_from_string("allow_fallocate=false")
        .unwrap();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let opened = open_database(options, dir, column_families());
    let db = Arc::new(opened.map_err(|error| {
        if error.is_damage() {
            damaged(error.to_string())
        } else {
            io::Error::other(error)
        }
    })?);
    Ok((JournalDevice::open(db.clone(), segment_bytes)?, db))
}

/// Returns a temporary directory, in memory if possible, because real syncs are of no use here.
fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

/// Returns an entry with a payload of `bytes`. Payloads of an even length are compressible.
fn entry(term: u64, index: u64, bytes: usize) -> Record {
    let mut noise = term << 32 | index;
    let next = |_| {
        noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        if bytes.is_multiple_of(2) {
            index as u8 | 1
        } else {
            (noise >> 56) as u8
        }
    };
    Record {
        position: LogPosition::new(term, index),
        kind: EntryKind::Command,
        payload: (0..bytes).map(next).collect(),
    }
}

fn vote(term: u64) -> StoredVote {
    StoredVote {
        term,
        voted_for: 2,
        committed: true,
    }
}

#[test]
fn a_segment_that_is_closed_early_goes_with_its_entries() {
    let dir = scratch();
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    device.begin();
    for index in 0..10 {
        device.write(&[append(index)], true).unwrap();
    }
    let full = device.bytes();
    device.close_segment();
    let purge = DeviceOp::Purge(LOG, 0..10, LogPosition::new(1, 9));
    device.write(&[purge, append(10)], true).unwrap();
    device.reclaim().unwrap();
    assert!(device.bytes() < full / 4, "{} of {full}", device.bytes());
    drop(device);
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    assert_eq!(device.recover(LOG).unwrap().first, Some(10));
}

#[test]
fn segments_that_are_closed_early_keep_no_preallocated_space() {
    let dir = scratch();
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    device.begin();
    for index in 0..10 {
        device.close_segment();
        device.write(&[append(index)], true).unwrap();
    }
    let files = fs::read_dir(dir.path().join("journal")).unwrap();
    let blocks = files.map(|file| std::os::unix::fs::MetadataExt::blocks(&file.unwrap().metadata().unwrap()));
    let bytes = blocks.sum::<u64>() * 512;
    assert!((1 << 20..2 << 20).contains(&bytes), "{bytes}");
}

#[test]
fn the_space_for_a_move_stays_claimed_until_the_entries_are_written() {
    struct Claim<'a>(&'a JournalDevice);
    impl Drop for Claim<'_> {
        fn drop(&mut self) {
            assert_eq!(self.0.database.recover(LOG).unwrap().first, Some(0));
        }
    }
    let dir = scratch();
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    device.begin();
    device.write(&[append(0)], true).unwrap();
    device.close_segment();
    device.write(&[append(1)], true).unwrap();
    assert!(device.remove_closed_segments(|_| Some(Claim(&device))).unwrap());
}

/// An entry that has moved to the database must be deleted there after it is purged, without waiting for the removal of
/// the next segment.
#[test]
fn removing_closed_segments_also_deletes_what_was_purged_after_it_had_moved() {
    let dir = scratch();
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    device.begin();
    device.write(&[append(0)], true).unwrap();
    device.close_segment();
    assert!(!device.remove_closed_segments(Some).unwrap());
    device.write(&[append(1)], true).unwrap();
    assert!(device.remove_closed_segments(Some).unwrap());
    assert_eq!(device.database.recover(LOG).unwrap().first, Some(0));
    let purge = DeviceOp::Purge(LOG, 0..1, LogPosition::new(1, 0));
    device.write(&[purge], true).unwrap();
    assert!(device.remove_closed_segments(Some).unwrap());
    assert_eq!(device.database.recover(LOG).unwrap().first, None);
    drop(device);
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    assert_eq!(device.recover(LOG).unwrap().first, Some(1));
}

/// Returns a device with ten entries in five segments.
fn filled(dir: &Path) -> JournalDevice {
    filled_with(dir, 10)
}

fn filled_with(dir: &Path, entries: u64) -> JournalDevice {
    let (device, _) = open(dir, 2_000).unwrap();
    device.begin();
    for index in 0..entries {
        device.write(&[append(index)], true).unwrap();
    }
    device
}

fn append(index: u64) -> DeviceOp {
    DeviceOp::Append(LOG, vec![entry(1, index, 1_001)])
}

fn rider() -> DeviceOp {
    DeviceOp::Rider(vec![RiderRow {
        cf: "default",
        key: b"rider".into(),
        value: Some(Vec::new()),
    }])
}

/// Returns the error with which opening the device fails. Asserts that the error reports damage, and that a second
/// attempt reports damage too.
fn refusal(dir: &Path) -> String {
    let [first, _] = [(); 2].map(|()| {
        let error = open(dir, 2_000).err().expect("the damage is noticed");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
        error.to_string()
    });
    first
}

fn synced_file(dir: &Path) -> PathBuf {
    dir.join("journal/SYNCED")
}

/// RocksDB's write-ahead logs, the oldest first.
fn write_ahead_logs(dir: &Path) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    files
        .filter(|file| file.extension().is_some_and(|ending| ending == "log"))
        .collect()
}

fn change(file: &Path, how: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    how(&mut bytes);
    fs::write(file, bytes).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(std::env::var("PROPTEST_CASES").map_or(24, |n| n.parse().unwrap())))]

    #[test]
    fn logs_are_as_in_memory_whatever_is_moved_and_read_again(
        steps in prop::collection::vec((0..16, 0..3u32, 0..4u64, prop_oneof![5 => 0..300usize, 1 => 0..70_000usize]), 1..90),
        begin_at in 0..15u64,
        segment_bytes in prop::sample::select(vec![1, 500, 100_000]),
    ) {
        let dir = scratch();
        let model = MemDisk::new().mount();
        let (mut device, mut db) = open(dir.path(), segment_bytes).unwrap();
        let key = |group| LogKey { group, replica: 7 };
        for (term, (what, group, count, bytes)) in (1..).zip(steps) {
            let log = key(group);
            let now = model.recover(key(group)).unwrap();
            let first = now.purged.map_or(0, |purged| purged.index + 1);
            let end = now.last.map_or(first, |last| last.index + 1);
            let mut ops = Vec::new();
            match what {
                0..=5 => ops.push(DeviceOp::Append(log, (end..=end + count).map(|at| entry(term, at, bytes)).collect())),
                6 => ops.extend([DeviceOp::Vote(log, vote(term)), DeviceOp::Committed(log, now.last)]),
                7 | 8 => ops.push(DeviceOp::Truncate(log, end.saturating_sub(count).max(first))),
                9 | 10 => ops.push(DeviceOp::Purge(log, first..first + count + 1, LogPosition::new(0, first + count))),
                11 if count == 0 => ops.push(DeviceOp::Erase(log)),
                11 => device.reclaim().unwrap(),
                12 | 13 => {
                    let closed = device.index.lock().sizes.keys().rev().nth(count as usize + 1).copied();
                    closed.into_iter().for_each(|segment| _ = device.remove_up_to(segment, Some).unwrap());
                }
                _ => {
                    drop((device, db));
                    (device, db) = open(dir.path(), segment_bytes).unwrap();
                }
            }
            if term > begin_at {
                device.begin();
            }
            model.write(&ops, true).unwrap();
            device.write(&ops, true).unwrap();
            let reports = inspect_logs(&db, |_, _, _, _| ControlFlow::Continue(())).unwrap();
            for log in (0..3).map(key) {
                let expected = model.recover(log).unwrap();
                prop_assert_eq!(&device.recover(log).unwrap(), &expected);
                let report = reports.get(&log).cloned().unwrap_or_default();
                prop_assert_eq!(
                    (report.vote, report.committed, report.purged, report.first.map(|at| at.index), report.last),
                    (expected.vote, expected.committed, expected.purged, expected.first, expected.last)
                );
                for (skipped, max_bytes) in [(0, usize::MAX), (count, 400)] {
                    let range = expected.first.unwrap_or(0) + skipped..1_000;
                    let found = device.read(log, range.clone(), max_bytes).unwrap();
                    prop_assert!(found == model.read(log, range, max_bytes).unwrap());
                }
            }
        }
    }
}

#[test]
fn a_segment_keeps_its_bytes() {
    let dir = scratch();
    let (device, db) = open(dir.path(), 1 << 20).unwrap();
    device.begin();
    let entries: Vec<_> = (0..)
        .zip([3, 5_000, 0, 1])
        .map(|(at, bytes)| entry(3, at, bytes))
        .collect();
    let ops = [
        DeviceOp::Erase(LOG),
        DeviceOp::Vote(LOG, vote(3)),
        DeviceOp::Append(LOG, entries.clone()),
        DeviceOp::Committed(LOG, Some(entries[1].position)),
        DeviceOp::Truncate(LOG, 3),
        DeviceOp::Purge(LOG, 0..1, entries[0].position),
    ];
    device.write(&ops, true).unwrap();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/segment_v1.bin");
    if !golden.exists() && std::env::var_os("QUORATE_WRITE_GOLDEN").is_some() {
        fs::copy(device.segments.path(1), &golden).unwrap();
    }
    assert_eq!(
        fs::read(device.segments.path(1)).unwrap(),
        fs::read(golden).unwrap()
    );
    assert_eq!(db.get(LAST).unwrap().unwrap(), [1, 1, 0, 0, 0, 33, 179, 38, 160]);
    let row = db.get(b"journal/synced/\0\0\0\0\0\0\0\x01").unwrap().unwrap();
    assert_eq!(
        row,
        [
            1, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 241, 62, 98, 197
        ]
    );
    assert_eq!(
        fs::read(synced_file(dir.path())).unwrap(),
        [
            1, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 73, 1, 0, 0, 0, 0, 0, 0, 246, 160, 102, 188
        ]
    );
    drop((device, db));
    let (device, _) = open(dir.path(), 1 << 20).unwrap();
    assert_eq!(device.read(LOG, 1..9, usize::MAX).unwrap(), entries[1..3]);
}

#[test]
fn purged_and_erased_segments_leave_the_disk() {
    let dir = scratch();
    let device = filled(dir.path());
    let after = |op| {
        device.write(&[op], true).unwrap();
        device.reclaim().unwrap();
        (1..9)
            .filter(|number| device.segments.path(*number).exists())
            .collect::<Vec<_>>()
    };
    assert_eq!(after(DeviceOp::Vote(LOG, vote(1))), [1, 2, 3, 4, 5, 6]);
    assert_eq!(
        after(DeviceOp::Purge(LOG, 0..5, LogPosition::new(1, 4))),
        [3, 4, 5, 6]
    );
    assert_eq!(device.logs().unwrap(), [LOG]);
    assert_eq!(after(DeviceOp::Erase(LOG)), [6]);
    assert_eq!(device.logs().unwrap(), []);
}

#[test]
fn a_torn_record_is_cut_off_and_the_journal_goes_on() {
    let tears: [fn(&mut Vec<u8>); 2] = [|bytes| bytes.truncate(1_500), |bytes| bytes[1_536..].fill(0)];
    for tear in tears {
        let dir = scratch();
        let device = filled_with(dir.path(), 9);
        device.write(&[append(9)], false).unwrap();
        change(&device.segments.path(5), tear);
        drop(device);
        for index in [9, 10] {
            let (device, _) = open(dir.path(), 2_000).unwrap();
            assert_eq!(device.read(LOG, 0..99, usize::MAX).unwrap().len() as u64, index);
            device
                .write(&[DeviceOp::Append(LOG, vec![entry(2, index, 9)])], true)
                .unwrap();
        }
    }
}

#[test]
fn a_journal_that_lost_synced_bytes_is_refused() {
    let harms: [fn(&Segments); 7] = [
        |all| change(&all.path(1), Vec::clear),
        |all| fs::remove_file(all.path(1)).unwrap(),
        |all| fs::remove_file(all.path(5)).unwrap(),
        |all| change(&all.path(3), Vec::clear),
        |all| change(&all.path(2), |bytes| bytes.truncate(1_500)),
        |all| change(&all.path(5), |bytes| bytes[1_500] ^= 1),
        |all| drop(fs::copy(all.path(5), all.path(6))),
    ];
    for (number, harm) in harms.into_iter().enumerate() {
        let dir = scratch();
        harm(&filled(dir.path()).segments);
        let refusal = open(dir.path(), 2_000).err().map(|error| error.kind());
        assert_eq!(refusal, Some(io::ErrorKind::InvalidData), "harm {number}");
    }
}

#[test]
fn a_segment_that_is_cut_at_the_end_of_a_record_is_refused() {
    for (segment, records) in [(5, 0), (5, 1), (4, 1), (1, 1)] {
        let dir = scratch();
        let path = filled(dir.path()).segments.path(segment);
        let length = fs::metadata(&path).unwrap().len() as usize;
        change(&path, |bytes| bytes.truncate(records * length / 2));
        let expected = format!(
            "{} ends at byte {}, but {length} bytes",
            path.display(),
            records * length / 2
        );
        let refusal = refusal(dir.path());
        assert!(refusal.contains(&expected), "{refusal}");
    }
}

#[test]
fn without_the_file_the_newest_length_is_known_from_the_last_rider() {
    let dir = scratch();
    let device = filled(dir.path());
    device.write(&[rider()], true).unwrap();
    change(&device.segments.path(5), Vec::clear);
    fs::remove_file(synced_file(dir.path())).unwrap();
    drop(device);
    assert!(refusal(dir.path()).contains("emptied or shortened"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// RFT-14.
    #[test]
    fn a_synced_byte_is_missed_wherever_the_cut_is(segment in 1..=5u32, at: prop::sample::Index, zeros: bool) {
        let dir = scratch();
        change(&filled(dir.path()).segments.path(segment), |bytes| {
            let length = bytes.len();
            bytes.truncate(at.index(length - 8));
            if zeros {
                bytes.resize(length, 0);
            }
        });
        refusal(dir.path());
    }

    /// Simulates a power cut: the file `SYNCED` is left with any of its earlier contents or is unreadable, and the
    /// unsynced record is cut off at any point.
    #[test]
    fn a_power_cut_is_never_damage(
        synced in 0..7u64,
        file_of: prop::sample::Index,
        kept: prop::sample::Index,
    ) {
        let dir = scratch();
        let device = filled_with(dir.path(), 0);
        let mut files = vec![Vec::new(), vec![0; 25]];
        for index in 0..synced {
            device.write(&[append(index)], true).unwrap();
            files.push(fs::read(synced_file(dir.path())).unwrap());
        }
        device.write(&[append(synced), rider()], false).unwrap();
        files.push(fs::read(synced_file(dir.path())).unwrap());
        change(&device.segments.path(synced as u32 / 2 + 1), |bytes| {
            let record = bytes.len() / (synced as usize % 2 + 1);
            bytes.truncate(bytes.len() - record + kept.index(record));
        });
        drop(device);
        fs::write(synced_file(dir.path()), file_of.get(&files)).unwrap();
        let (device, _) = open(dir.path(), 2_000).unwrap();
        prop_assert_eq!(device.read(LOG, 0..99, usize::MAX).unwrap().len() as u64, synced);
    }
}

#[test]
fn a_label_that_looks_like_a_record_does_not_make_a_torn_tail_damage() {
    let dir = scratch();
    let device = filled_with(dir.path(), 1);
    let mut framed = Vec::new();
    format::frame(b"a label", 0, &mut framed);
    framed.extend([1; 100]);
    let entry = Record {
        payload: framed.into(),
        ..entry(1, 1, 0)
    };
    device
        .write(&[DeviceOp::Append(LOG, vec![entry])], false)
        .unwrap();
    change(&device.segments.path(1), |bytes| bytes.truncate(bytes.len() - 50));
    drop(device);
    let (device, _) = open(dir.path(), 2_000).unwrap();
    assert_eq!(device.read(LOG, 0..9, usize::MAX).unwrap().len(), 1);
}

#[test]
fn segments_of_a_version_that_records_no_lengths_are_taken_over() {
    let dir = scratch();
    let ahead = scratch();
    let device = filled_with(dir.path(), 3);
    let written = filled(ahead.path());
    // Simulate a version without the sync marker: it writes up to segment 5 and removes the first segment, but updates
    // neither the marker's row nor its file.
    for number in 2..=5 {
        fs::copy(written.segments.path(number), device.segments.path(number)).unwrap();
    }
    let purge = DeviceOp::Purge(LOG, 0..2, LogPosition::new(1, 1));
    let rows = [set_number(FIRST, 2), set_number(LAST, 5), purge];
    device.database.write(&rows, true).unwrap();
    device.segments.remove_before(2).unwrap();
    drop(device);
    let (device, _) = open(dir.path(), 2_000).unwrap();
    assert_eq!(device.read(LOG, 2..99, usize::MAX).unwrap().len(), 8);
    change(&device.segments.path(4), |bytes| bytes.truncate(bytes.len() / 2));
    drop(device);
    assert!(refusal(dir.path()).contains("emptied or shortened"));
}

#[test]
fn a_write_ahead_log_that_lost_rows_which_are_relied_on_is_refused() {
    let relies: [fn(&JournalDevice); 3] = [
        |device| device.write(&[rider()], true).unwrap(),
        |device| {
            let purge = DeviceOp::Purge(LOG, 0..1, LogPosition::new(1, 0));
            device.write(&[purge], true).unwrap();
        },
        |device| device.reclaim().unwrap(),
    ];
    let harms: [fn(&Path); 2] = [|log| change(log, Vec::clear), |log| fs::remove_file(log).unwrap()];
    for (rely, harm) in relies.into_iter().flat_map(|rely| harms.map(|harm| (rely, harm))) {
        let dir = scratch();
        drop(filled_with(dir.path(), 1));
        let (device, db) = open(dir.path(), 2_000).unwrap();
        db.put("of the store", "").unwrap();
        rely(&device);
        drop((device, db));
        write_ahead_logs(dir.path()).iter().for_each(|log| harm(log));
        assert!(refusal(dir.path()).contains("rows that were synced are missing"));
    }
}

#[test]
fn an_older_write_ahead_log_is_missed_too() {
    let dir = scratch();
    drop(filled_with(dir.path(), 1));
    let (device, db) = open(dir.path(), 2_000).unwrap();
    device.write(&[rider()], true).unwrap();
    // Flushing another column family makes RocksDB begin a new write-ahead log.
    device
        .database
        .write(&[DeviceOp::Vote(LOG, vote(1))], true)
        .unwrap();
    db.flush_cf(&db.cf_handle(STATE_CF).unwrap()).unwrap();
    device.write(&[rider()], true).unwrap();
    drop((device, db));
    change(
        write_ahead_logs(dir.path()).iter().nth_back(1).unwrap(),
        Vec::clear,
    );
    assert!(refusal(dir.path()).contains("rows that were synced are missing"));
}

#[test]
fn an_entry_that_rots_after_the_start_is_not_handed_out() {
    let dir = scratch();
    let device = filled(dir.path());
    change(&device.segments.path(2), |bytes| bytes[500] ^= 1);
    let error = device.read(LOG, 0..9, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("entry 2 is damaged"), "{error}");
}

#[test]
fn the_database_learns_nothing_before_the_journal_is_synced() {
    let dir = scratch();
    drop(filled(dir.path()));
    let (device, db) = open(dir.path(), 2_000).unwrap();
    let purge = DeviceOp::Purge(LOG, 0..9, LogPosition::new(1, 8));
    device.write(&[purge, rider()], false).unwrap();
    for sync in [false, true] {
        device.write(&[], sync).unwrap();
        device.reclaim().unwrap();
        assert_eq!(db.get("rider").unwrap().is_some(), sync);
        assert_eq!(device.database.recover(LOG).unwrap().purged.is_some(), sync);
    }
}

#[test]
fn a_new_segment_takes_at_most_a_quarter_of_the_free_space() {
    let dir = scratch();
    for (free_bytes, taken_bytes) in [(1 << 20, 256 << 10), (1 << 30, 4 << 20)] {
        let file = fs::File::create(dir.path().join(format!("{free_bytes}"))).unwrap();
        super::segments::reserve_of(free_bytes, &file, 4 << 20);
        let blocks = std::os::unix::fs::MetadataExt::blocks(&file.metadata().unwrap());
        assert_eq!(blocks * 512, taken_bytes);
    }
}
