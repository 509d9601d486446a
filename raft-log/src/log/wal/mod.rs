//! Distinguishes a torn tail of the write-ahead log from corruption, before RocksDB opens it. A *torn tail* is a last
//! record that a power cut has left incomplete. In this module, a *log* is one file of RocksDB's write-ahead log, or
//! one segment of the journal.
//!
//! **What is known.** Every write to the database is synced before the next one begins. [`LogWriter`] requests a sync
//! with each batch, and the series store does so with each of its writes. RocksDB admits one group of writers to its
//! log at a time, writes the group as one record, and syncs that record before it admits the next group. So at any
//! moment only the last record can be unsynced, and that record has not been acknowledged.
//!
//! **The rule.** The first unreadable record falls into one of three cases:
//!
//! - A readable record follows it, in this log or in a later one. The unreadable record was therefore synced, and
//!   acknowledged entries are missing. This is damage.
//! - No readable record follows it, and it lacks bytes. They may be missing at its end or in its middle, because a
//!   power cut can lose any of the unsynced pages. This is a torn tail, which was never acknowledged. It is cut off and
//!   kept in a file beside the log.
//! - No readable record follows it, and it lacks no bytes, so some bytes have changed. A power cut doesn't do that.
//!   This is damage.
//!
//! The same rule applies to the journal's segments, which have the same format. For the newest segment, the synced
//! length is known too ([`Synced`]): a tail that begins before that length is also damage.
//!
//! RocksDB itself only recognizes a tail that is *short*. It refuses a tail of full length with missing bytes, and it
//! silently skips zeros in the middle of a log (`db/log_reader.cc`, `kBadRecord`).
//!
//! [`LogWriter`]: super::LogWriter

pub(super) mod format;
mod manifest;
mod synced;

use std::cmp::Ordering;
use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use format::{BLOCK, Blocks, Fragment, HEADER};
pub(super) use synced::{JOURNAL, Synced};

/// The smallest unit that disks write at once.
const SECTOR: usize = 512;
/// This many zeros at the end of a sector count as missing bytes. Real entries rarely have this many zeros in a row.
const ZEROS: usize = 32;
/// The extension of the files that hold what was cut off.
const CUT: &str = "cut";

/// Why the write-ahead log of a database can't be used.
#[derive(Debug, thiserror::Error)]
pub enum LogDamage {
    /// A record can't be read, but a later one can.
    #[error(
        "{} can't be read at byte {at}, but what was written later can, at byte {later_at} of {}: \
         entries that this node has acknowledged are missing", .log.display(), .later.display()
    )]
    Middle {
        /// The damaged log.
        log: PathBuf,
        /// Where the first unreadable record begins.
        at: u64,
        /// A log with a later record that can be read.
        later: PathBuf,
        /// Where that record begins.
        later_at: u64,
    },
    /// The last record's bytes differ from those that were written.
    #[error(
        "the last record of {}, at byte {at}, has its full length and a wrong checksum: bytes have changed, which \
         is no trace of a power cut, so an entry that this node has acknowledged may be lost", .log.display()
    )]
    Changed {
        /// The damaged log.
        log: PathBuf,
        /// Where the record begins.
        at: u64,
    },
    /// A segment of the journal is shorter than its synced length.
    #[error(
        "{} ends at byte {sound_bytes}, but {synced_bytes} bytes of it were synced: it was emptied or shortened, and \
         entries that this node has acknowledged are missing", .log.display()
    )]
    Shortened {
        /// The damaged segment.
        log: PathBuf,
        /// The length up to which the segment can be read.
        sound_bytes: u64,
        /// The length up to which the segment was synced.
        synced_bytes: u64,
    },
    /// A file system operation failed.
    #[error("the write-ahead log in {}: {cause}", .database.display())]
    Io {
        /// The database.
        database: PathBuf,
        /// The cause.
        cause: io::Error,
    },
}

/// The end of a log that a power cut left incomplete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornTail {
    /// The log.
    pub log: PathBuf,
    /// The length up to which the log is intact.
    pub sound_bytes: u64,
    /// The number of bytes after that.
    pub torn_bytes: u64,
}

/// Finds the torn tails of a database that is not open, in its write-ahead log and in its journal. Returns one item for
/// each affected file: a tail spans several files if the newer files have no readable record. Changes nothing.
pub fn torn_tail(database: &Path) -> Result<Vec<TornTail>, LogDamage> {
    torn_tail_within(database, usize::MAX)
}

/// Like `torn_tail`, but reads only the last `newest_segments` segments of the journal.
pub(super) fn torn_tail_within(database: &Path, newest_segments: usize) -> Result<Vec<TornTail>, LogDamage> {
    let failed = |cause| LogDamage::Io {
        database: database.to_owned(),
        cause,
    };
    let oldest = manifest::oldest_needed(database).map_err(failed)?;
    let mut torn = torn_of(logs(database, oldest).map_err(failed)?, |_| None, failed)?;
    let mut segments = logs(&database.join(JOURNAL), 0).map_err(failed)?;
    segments.drain(..segments.len().saturating_sub(newest_segments));
    let newest = Synced::read_file(database).map_err(failed)?.lengths.pop_last();
    let synced_bytes = |log: &Path| {
        let (segment, length) = newest?;
        match number_of(log)?.cmp(&segment.into()) {
            Ordering::Less => None,
            Ordering::Equal => Some(length),
            Ordering::Greater => Some(0),
        }
    };
    for tail in torn_of(segments, synced_bytes, failed)? {
        if let Some(synced_bytes) = synced_bytes(&tail.log).filter(|synced| tail.sound_bytes < *synced) {
            return Err(LogDamage::Shortened {
                log: tail.log,
                sound_bytes: tail.sound_bytes,
                synced_bytes,
            });
        }
        torn.push(tail);
    }
    Ok(torn)
}

/// Finds the torn tail in a sequence of logs that were written one after another.
fn torn_of(
    logs: Vec<PathBuf>,
    synced_bytes: impl Fn(&Path) -> Option<u64>,
    failed: impl Fn(io::Error) -> LogDamage + Copy,
) -> Result<Vec<TornTail>, LogDamage> {
    let mut torn: Vec<TornTail> = Vec::new();
    for log in logs {
        let file = File::open(&log).map_err(failed)?;
        let length = file.metadata().map_err(failed)?.len();
        let sound_bytes = match torn.first() {
            None => match first_unreadable(file, synced_bytes(&log)).map_err(failed)? {
                None => continue,
                Some(Unreadable {
                    at,
                    later: Some(later_at),
                    ..
                }) => {
                    let later = log.clone();
                    return Err(LogDamage::Middle {
                        log,
                        at,
                        later,
                        later_at,
                    });
                }
                Some(Unreadable { at, lacks: false, .. }) => return Err(LogDamage::Changed { log, at }),
                Some(Unreadable { at, .. }) => at,
            },
            Some(first) => match first_record(file).map_err(failed)? {
                None if length == 0 => continue,
                None => 0,
                Some(later_at) => {
                    let (log, at, later) = (first.log.clone(), first.sound_bytes, log);
                    return Err(LogDamage::Middle {
                        log,
                        at,
                        later,
                        later_at,
                    });
                }
            },
        };
        torn.push(TornTail {
            log,
            sound_bytes,
            torn_bytes: length - sound_bytes,
        });
    }
    Ok(torn)
}

/// Cuts torn tails off the logs of a database that is not open, and keeps each in a file next to its log. The files of
/// earlier cuts are removed if their logs no longer exist.
pub(super) fn cut(database: &Path, torn: &[TornTail]) -> io::Result<()> {
    for old in files(database, CUT)? {
        if !old.with_extension("").exists() {
            fs::remove_file(old)?;
        }
    }
    // The newest tail is cut first, so that after a crash between two cuts, the rest is still recognized as a torn
    // tail.
    torn.iter().rev().try_for_each(TornTail::cut)
}

impl TornTail {
    /// Returns the path of the file in which the tail is kept after it is cut off.
    pub fn kept(&self) -> PathBuf {
        self.log.with_added_extension(CUT)
    }

    fn cut(&self) -> io::Result<()> {
        let mut log = File::options().read(true).write(true).open(&self.log)?;
        log.seek(SeekFrom::Start(self.sound_bytes))?;
        let mut copy = File::create(self.kept())?;
        io::copy(&mut log, &mut copy)?;
        copy.sync_all()?;
        log.set_len(self.sound_bytes)?;
        log.sync_all()
    }
}

/// The logs of a folder from the number `oldest` on, in the order in which they were written.
fn logs(folder: &Path, oldest: u64) -> io::Result<Vec<PathBuf>> {
    let mut logs: Vec<_> = files(folder, "log")?
        .into_iter()
        .filter_map(|log| Some((number_of(&log)?, log)))
        .filter(|(number, _)| *number >= oldest)
        .collect();
    logs.sort_unstable();
    Ok(logs.into_iter().map(|(_, log)| log).collect())
}

fn number_of(log: &Path) -> Option<u64> {
    log.file_stem()?.to_str()?.parse().ok()
}

/// Returns the files of a directory that have this extension, or none if the directory doesn't exist.
fn files(directory: &Path, ending: &str) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == ending) {
            found.push(path);
        }
    }
    Ok(found)
}

/// The first record of a log that can't be read.
struct Unreadable {
    at: u64,
    /// Where the next readable record begins.
    later: Option<u64>,
    /// Whether bytes are missing between the unreadable record and the end of the log.
    lacks: bool,
}

fn first_unreadable(log: File, synced_bytes: Option<u64>) -> io::Result<Option<Unreadable>> {
    let mut blocks = Blocks::of(log);
    // The offset of the record that has begun but whose last fragment hasn't been read yet.
    let mut begun = None;
    let mut found: Option<Unreadable> = None;
    while let Some((block_at, block)) = blocks.next()? {
        let mut from = 0;
        if found.is_none() {
            from = read_records(block_at, block, &mut begun);
            let rest = block.get(from..).unwrap_or_default();
            // Any remaining bytes are an unreadable fragment, with one exception: in a full block, a remainder that is
            // shorter than a header is padding. In the last block, even such a short remainder is the beginning of a
            // fragment.
            if rest.len() >= HEADER || (block.len() < BLOCK && !rest.is_empty()) {
                found = Some(Unreadable {
                    at: begun.unwrap_or(block_at + from as u64),
                    later: None,
                    lacks: block.len() < BLOCK && runs_over_end(rest),
                });
            }
        }
        if let Some(found) = &mut found {
            found.lacks |= lacks_bytes(block, from);
            // The search for a later record skips a torn fragment only if the fragment lies past the synced length.
            // Within the synced part, the fragment's length field may be damaged, so skipping that many bytes could
            // miss acknowledged records.
            if synced_bytes.is_some_and(|synced| synced <= found.at) {
                from += torn_fragment(block, from).unwrap_or(0);
            }
            found.later = record_in(block, from).map(|later| block_at + later as u64);
            if found.later.is_some() {
                break;
            }
        }
    }
    Ok(found.or(begun.map(|at| Unreadable {
        at,
        later: None,
        lacks: true,
    })))
}

/// Reads fragments as long as they are valid and in a valid order. Returns the offset in the block at which they end.
fn read_records(block_at: u64, block: &[u8], begun: &mut Option<u64>) -> usize {
    let mut from = 0;
    while let Some(fragment) = Fragment::read(block.get(from..).unwrap_or_default())
        && fragment.begins() == begun.is_none()
    {
        if fragment.ends() {
            *begun = None;
        } else {
            begun.get_or_insert(block_at + from as u64);
        }
        from += fragment.size();
    }
    from
}

/// Whether the fragment at the start of `rest` extends past the end of the log.
fn runs_over_end(rest: &[u8]) -> bool {
    match rest.first_chunk::<HEADER>() {
        Some([_, _, _, _, l0, l1, _]) => HEADER + usize::from(u16::from_le_bytes([*l0, *l1])) > rest.len(),
        None => true,
    }
}

/// Returns the size of the fragment at `from` if it is torn, which means that its header has reached the disk but some
/// of its bytes have not. The caller skips such a fragment, because anything in it that looks like a record is only
/// data of an entry, such as a label.
fn torn_fragment(block: &[u8], from: usize) -> Option<usize> {
    let [_, _, _, _, l0, l1, 1..=4] = block.get(from..)?.first_chunk::<HEADER>()? else {
        return None;
    };
    let size = HEADER + usize::from(u16::from_le_bytes([*l0, *l1]));
    let is_torn = block
        .get(..from + size)
        .is_none_or(|whole| lacks_bytes(whole, from));
    (from + size <= BLOCK && is_torn).then_some(size)
}

/// Returns whether some bytes after `from` appear to have never reached the disk. A lost page, or a lost append to a
/// page, reads as zeros at least up to the end of a sector.
fn lacks_bytes(block: &[u8], from: usize) -> bool {
    let before = from / SECTOR * SECTOR;
    let first = from % SECTOR;
    let mut sectors = block.get(before..).unwrap_or_default().chunks(SECTOR);
    let rest_of_first = sectors.next().and_then(|sector| sector.get(first..));
    rest_of_first.into_iter().chain(sectors).any(|sector| {
        let zeros = sector.iter().rev().take_while(|byte| **byte == 0).count();
        zeros > 0 && (zeros >= ZEROS || zeros == sector.len())
    })
}

/// Returns the offset of the first readable record in a block, at or after `from`. Lengths can't be trusted after a
/// damaged fragment, so the record may begin anywhere. Later fragments of a record that began earlier don't count.
fn record_in(block: &[u8], from: usize) -> Option<usize> {
    let mut at = from;
    while at + HEADER <= block.len() {
        at += match Fragment::read(block.get(at..)?) {
            Some(fragment) if fragment.begins() => return Some(at),
            Some(fragment) => fragment.size(),
            None => 1,
        };
    }
    None
}

fn first_record(log: File) -> io::Result<Option<u64>> {
    let mut blocks = Blocks::of(log);
    while let Some((block_at, block)) = blocks.next()? {
        if let Some(at) = record_in(block, 0) {
            return Ok(Some(block_at + at as u64));
        }
    }
    Ok(None)
}
