//! Damages the files of the database and the journal as a failing disk would. This is done while the node is down.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Rot, Tear, Wal};

/// The size of a disk sector, in bytes.
const SECTOR: u64 = 512;
/// The size in bytes of a block of a write-ahead log. `HEADER` is the size of the header before each part of a record.
pub(crate) const BLOCK: usize = 32 << 10;
pub(crate) const HEADER: usize = 7;
/// The payload size of the record that `Tear::Hole` damages. It covers several sectors.
const HOLED_BYTES: u64 = 8 << 10;
/// The number of bits that `rot` flips.
const FLIPS: usize = 8;

/// Simulates a torn write: appends an incomplete record to the newest write-ahead log in the data directory `data`.
/// Returns a description of the damage. Earlier records are left intact, because they may have been synced.
pub(super) fn tear_log_tail(data: &Path, wal: Wal, tear: Tear) -> Result<String> {
    let (path, length) = newest_log(data, wal)?;
    let payload_bytes = match tear {
        Tear::Short { bytes } | Tear::Zeros { bytes } => 2 * bytes,
        Tear::Hole => HOLED_BYTES,
    };
    let mut record = framed(length, usize::try_from(payload_bytes)?);
    let end = length + record.len() as u64;
    let lost = match tear {
        Tear::Short { bytes } | Tear::Zeros { bytes } => end - bytes..end,
        Tear::Hole => (length + SECTOR).next_multiple_of(SECTOR)..end / SECTOR * SECTOR,
    };
    let within = usize::try_from(lost.start - length)?..usize::try_from(lost.end - length)?;
    if matches!(tear, Tear::Short { .. }) {
        record.truncate(within.start);
    } else {
        record[within].fill(0);
    }
    let file = File::options().write(true).open(&path)?;
    file.write_all_at(&record, length)?;
    file.sync_all()?;
    Ok(format!("{}: bytes {lost:?} of {end} never came", name(&path)))
}

/// Returns a record as RocksDB writes it at the offset `at` of a log. Logs have blocks of 32 KiB. Each part of a record
/// has a header of 7 bytes: a checksum, the length in two bytes, and whether the part is a whole record, its first
/// part, a middle part or its last.
pub(crate) fn framed(at: u64, payload_bytes: usize) -> Vec<u8> {
    // The payload has no zeros, because zeros stand for lost bytes.
    let payload: Vec<u8> = (0..payload_bytes)
        .map(|offset| (offset % 251) as u8 + 1)
        .collect();
    let mut rest = &payload[..];
    let mut record = Vec::new();
    let mut begun = false;
    while !rest.is_empty() {
        let left = BLOCK - (at as usize + record.len()) % BLOCK;
        if left < HEADER {
            record.resize(record.len() + left, 0);
            continue;
        }
        let (part, after) = rest.split_at(rest.len().min(left - HEADER));
        let kind = match (!begun, after.is_empty()) {
            (true, true) => 1,
            (true, false) => 2,
            (false, false) => 3,
            (false, true) => 4,
        };
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&[kind]), part);
        let masked = checksum.rotate_right(15).wrapping_add(0xa282_ead8);
        record.extend(masked.to_le_bytes());
        record.extend((part.len() as u16).to_le_bytes());
        record.push(kind);
        record.extend(part);
        rest = after;
        begun = true;
    }
    record
}

/// Flips bits in the middle half of a file, and returns a description of the damage. The seed determines the bits.
pub(super) fn rot(data: &Path, what: Rot, seed: u64) -> Result<String> {
    let mut random = StdRng::seed_from_u64(seed);
    let (path, length) = match what {
        Rot::Wal(wal) => match newest_log(data, wal)? {
            // The database's log is empty from the node's start until its next flush, so the journal is damaged
            // instead.
            (_, 0) => newest_log(data, Wal::Journal)?,
            filled => filled,
        },
        Rot::Sst => {
            let all = files(&database(data), |name| name.ends_with(".sst"))?;
            // A new node has no SST file until its first flush, so the journal is damaged instead.
            if all.is_empty() {
                return rot(data, Rot::Wal(Wal::Journal), seed);
            }
            let chosen = random.random_range(0..all.len());
            all.into_iter().nth(chosen).context("no such file")?
        }
        Rot::Manifest => {
            let current = std::fs::read_to_string(database(data).join("CURRENT"))?;
            let path = database(data).join(current.trim());
            let length = path.metadata()?.len();
            (path, length)
        }
    };
    ensure!(length >= 4, "{} has {length} bytes", path.display());
    let file = File::options().read(true).write(true).open(&path)?;
    let mut offsets = Vec::new();
    for _ in 0..FLIPS {
        let offset = random.random_range(length / 4..length * 3 / 4);
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset)?;
        file.write_all_at(&byte.map(|byte| byte ^ (1 << random.random_range(0..8))), offset)?;
        offsets.push(offset);
    }
    file.sync_all()?;
    offsets.sort_unstable();
    Ok(format!(
        "{}: bits flipped at {offsets:?} of {length} bytes",
        name(&path)
    ))
}

fn database(data: &Path) -> PathBuf {
    data.join("db")
}

/// Returns the path and length of the newest log that isn't empty, or of the newest log if all are empty. A log can be
/// empty because it is new, or because everything has been flushed.
fn newest_log(data: &Path, wal: Wal) -> Result<(PathBuf, u64)> {
    let journal = database(data).join("journal");
    let folder = if wal == Wal::Journal && journal.is_dir() {
        journal
    } else {
        database(data)
    };
    let mut logs = files(&folder, |name| name.ends_with(".log"))?;
    let filled = logs.iter().rposition(|(_, length)| *length > 0);
    logs.truncate(filled.map_or(logs.len(), |last| last + 1));
    logs.pop()
        .with_context(|| format!("{} has no log", data.display()))
}

/// Returns the files in `folder` whose names are `wanted`, with their lengths, sorted by name.
fn files(folder: &Path, wanted: impl Fn(&str) -> bool) -> Result<Vec<(PathBuf, u64)>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(&wanted) {
            found.push((entry.path(), entry.metadata()?.len()));
        }
    }
    found.sort();
    Ok(found)
}

fn name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn database_with(files: &[(&str, &[u8])]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(database(directory.path())).unwrap();
        for (name, bytes) in files {
            std::fs::write(database(directory.path()).join(name), bytes).unwrap();
        }
        directory
    }

    #[test]
    fn what_was_in_the_newest_log_stays_and_a_torn_record_follows() {
        for (tear, added) in [
            (Tear::Short { bytes: 20 }, 27),
            (Tear::Zeros { bytes: 20 }, 47),
            (Tear::Hole, HOLED_BYTES as usize + HEADER),
        ] {
            let data = database_with(&[
                ("000009.log", b"older"),
                ("000010.log", b"newer"),
                ("000011.log", b""),
            ]);
            tear_log_tail(data.path(), Wal::Journal, tear).unwrap();
            let read = |name| std::fs::read(database(data.path()).join(name)).unwrap();
            assert_eq!(read("000009.log"), b"older");
            let log = read("000010.log");
            let (before, record) = log.split_at(5);
            assert_eq!((before, record.len()), (&b"newer"[..], added), "{tear:?}");
            let whole = framed(5, record.len().max(47) - HEADER);
            let missing = record.iter().zip(&whole).filter(|(is, was)| is != was).count();
            let expected = match tear {
                Tear::Short { .. } => 0,
                Tear::Zeros { bytes } => bytes as usize,
                Tear::Hole => 14 * SECTOR as usize,
            };
            assert_eq!(missing, expected, "{tear:?}");
        }
    }

    #[test]
    fn a_record_goes_on_in_the_next_block() {
        let room = 100;
        let record = framed((BLOCK - room) as u64, BLOCK);
        let kinds = [record[6], record[room + 6]];
        assert_eq!((kinds, record.len()), ([2, 4], BLOCK + 2 * HEADER));
        // The end of a block stays empty if it is too small for a header.
        assert_eq!(framed((BLOCK - 3) as u64, 1)[..3], [0; 3]);
    }

    #[test]
    fn a_node_without_a_table_gets_its_rot_in_the_log() {
        let data = database_with(&[("000010.log", &[0; 400])]);
        let detail = rot(data.path(), Rot::Sst, 1).unwrap();
        assert!(detail.starts_with("000010.log: bits flipped"), "{detail}");
    }

    #[test]
    fn rot_is_in_the_middle_and_the_same_for_the_same_seed() {
        let rotten = |seed| {
            let data = database_with(&[("CURRENT", b"MANIFEST-000005\n"), ("MANIFEST-000005", &[0; 400])]);
            let detail = rot(data.path(), Rot::Manifest, seed).unwrap();
            (
                detail,
                std::fs::read(database(data.path()).join("MANIFEST-000005")).unwrap(),
            )
        };
        let (detail, bytes) = rotten(1);
        assert!(detail.starts_with("MANIFEST-000005: bits flipped"), "{detail}");
        assert!(bytes[100..300].iter().any(|byte| *byte != 0), "{bytes:?}");
        assert!(
            bytes[..100].iter().chain(&bytes[300..]).all(|byte| *byte == 0),
            "{bytes:?}"
        );
        assert_eq!(rotten(1), (detail, bytes));
        assert_ne!(rotten(1), rotten(2));
    }

    #[test]
    fn nothing_to_damage_is_an_error() {
        let data = database_with(&[]);
        assert!(tear_log_tail(data.path(), Wal::Journal, Tear::Hole).is_err());
        assert!(rot(data.path(), Rot::Sst, 1).is_err());
    }

    #[test]
    fn an_empty_log_has_nothing_that_rots() {
        let data = database_with(&[("000007.log", &[])]);
        assert!(rot(data.path(), Rot::Wal(Wal::Journal), 1).is_err());
    }

    #[test]
    fn the_chosen_log_rots_unless_it_is_empty() {
        for (wal, rows, hit) in [
            (Wal::Journal, "rows", "01.log"),
            (Wal::Database, "rows", "07.log"),
            (Wal::Database, "", "01.log"),
        ] {
            let data = database_with(&[("07.log", rows.as_bytes())]);
            let journal = database(data.path()).join("journal");
            std::fs::create_dir(&journal).unwrap();
            std::fs::write(journal.join("01.log"), "entries").unwrap();
            let detail = rot(data.path(), Rot::Wal(wal), 1).unwrap();
            assert!(detail.starts_with(hit), "{wal:?}: {detail}");
        }
    }
}
