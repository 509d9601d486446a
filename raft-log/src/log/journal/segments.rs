//! The files of the journal, and the two rows of the database that say which of these files are live.

use std::fs::{self, File};
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quorate_fault::mutant;

use super::changes::Location;
use super::record::decode_entry;
use crate::log::device::{DeviceOp, RiderRow};
use crate::log::record::{EntryKind, Record};
use crate::log::rocks::{Db, damaged, failed};
use crate::log::wal::{self, format};
use crate::position::{LogKey, LogPosition};

/// Keys of the numbers of the oldest and the newest segment.
pub(super) const FIRST: &str = "journal/first";
pub(super) const LAST: &str = "journal/last";

/// The folder of the segments.
pub(super) struct Segments(PathBuf);

impl Segments {
    pub(super) fn of(db: &Db) -> Segments {
        Segments(db.path().join(wal::JOURNAL))
    }

    pub(super) fn path(&self, number: u32) -> PathBuf {
        self.0.join(format!("{number:010}.log"))
    }

    pub(super) fn open(&self, number: u32) -> io::Result<File> {
        let path = self.path(number);
        File::open(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damaged(format!("{} is missing", path.display())),
            _ => error,
        })
    }

    /// Creates an empty segment, and syncs it so that it survives a power cut. A crash may have left a file of that
    /// name. Such a file is always empty, so it is safe to overwrite.
    pub(super) fn create(&self, number: u32) -> io::Result<File> {
        fs::create_dir_all(&self.0)?;
        let file = File::create(self.path(number))?;
        file.sync_all()?;
        for folder in self.0.ancestors().take(2) {
            File::open(folder)?.sync_all()?;
        }
        Ok(file)
    }

    /// Opens a segment for appending, and returns the file and its length.
    ///
    /// The last record, which begins at `unsure_from`, may be unsynced if the process was killed, so it is rewritten
    /// and synced. A sync alone wouldn't be enough, because after a failed sync the kernel wrongly considers the pages
    /// synced.
    pub(super) fn resume(&self, number: u32, unsure_from: u64) -> io::Result<(File, u64)> {
        let file = File::options().read(true).write(true).open(self.path(number))?;
        let length = file.metadata()?.len();
        let mut unsure = vec![0; (length - unsure_from) as usize];
        file.read_exact_at(&mut unsure, unsure_from)?;
        file.write_all_at(&unsure, unsure_from)?;
        file.sync_data()?;
        Ok((file, length))
    }

    /// Removes the segments before `first`, together with the files that hold their cut-off torn tails.
    pub(super) fn remove_before(&self, first: u32) -> io::Result<()> {
        let number = |path: &Path| path.file_prefix()?.to_str()?.parse::<u32>().ok();
        for file in fs::read_dir(&self.0)? {
            let path = file?.path();
            if number(&path).is_some_and(|number| number < first) {
                match fs::remove_file(path) {
                    // A concurrent removal may already have deleted the file.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    removed => removed?,
                }
            }
        }
        Ok(())
    }

    /// Reads the entries at `locations`. The first has the index `from`.
    pub(super) fn entries(
        &self,
        log: LogKey,
        from: u64,
        locations: Vec<Location>,
    ) -> impl Iterator<Item = io::Result<Record>> {
        let mut open: Option<(u32, File)> = None;
        locations.into_iter().zip(from..).map(move |(location, index)| {
            let (_, file) = match &open {
                Some(open) if open.0 == location.segment => open,
                _ => open.insert((location.segment, self.open(location.segment)?)),
            };
            let bytes = format::read_content(file, location.at.into(), location.bytes as usize)?;
            match decode_entry(&bytes.into()) {
                Some(entry) if entry.position.index == index => Ok(entry),
                Some(next) if mutant!("wal_checksum_skipped") => Ok(Record {
                    position: LogPosition::new(next.position.term, index),
                    kind: EntryKind::Blank,
                    payload: Bytes::new(),
                }),
                _ => {
                    let at = location.at;
                    let path = self.path(location.segment);
                    Err(damaged(format!(
                        "{log}: entry {index} is damaged, at byte {at} of {}",
                        path.display()
                    )))
                }
            }
        })
    }
}

/// Preallocates a segment, so that the node has time to refuse writes if something else fills the disk.
pub(super) fn reserve(file: &File, bytes: u64) {
    let disk = rustix::fs::fstatvfs(file);
    reserve_of(
        disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
        file,
        bytes,
    );
}

/// Preallocates at most a quarter of `free_bytes`, to leave most of the free space to flushes. This matters because a
/// deletion of data begins a new segment even when the disk is nearly full.
pub(super) fn reserve_of(free_bytes: u64, file: &File, bytes: u64) {
    let bytes = bytes.min(free_bytes / 4);
    // An error is ignored, because not every file system supports preallocation. If the disk is full already, the write
    // itself fails.
    let _ = rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, 0, bytes);
}

/// Frees the unused preallocated space of a segment that was closed early.
pub(super) fn release(file: &File) {
    // If this fails, the space comes back with the segment's removal.
    let _ = file.metadata().and_then(|metadata| file.set_len(metadata.len()));
}

/// Drops a segment from the page cache each time it grows by another MiB. `added` is the byte range that is about to be
/// written. Entries are seldom read again, and the kernel can reuse recently freed pages most cheaply.
pub(super) fn uncache(file: &File, added: Range<u64>) {
    const PIECE_BYTES: u64 = 1 << 20;
    if added.start / PIECE_BYTES < added.end / PIECE_BYTES {
        // Keep the last page cached, because otherwise the next write would have to read it again.
        let length = NonZeroU64::new(added.start.saturating_sub(1));
        let _ = rustix::fs::fadvise(file, 0, length, rustix::fs::Advice::DontNeed);
    }
}

/// The numbers of the live segments. Empty until the journal begins.
pub(super) fn numbers(db: &Db) -> io::Result<Range<u32>> {
    let number = |key| {
        let row = db.get(key).map_err(failed)?;
        let read = |row: Vec<u8>| {
            let number = row
                .get(1..)
                .and_then(|rest| Some(u32::from_le_bytes(*rest.first_chunk()?)));
            let sound = number.filter(|number| encode_number(*number) == row);
            sound.ok_or_else(|| damaged(format!("the row {key} is damaged")))
        };
        row.map(read).transpose()
    };
    Ok(number(FIRST)?.unwrap_or(1)..number(LAST)?.unwrap_or(0) + 1)
}

/// Sets [`FIRST`] or [`LAST`].
pub(super) fn set_number(key: &str, number: u32) -> DeviceOp {
    DeviceOp::Rider(vec![RiderRow {
        cf: rocksdb::DEFAULT_COLUMN_FAMILY_NAME,
        key: key.into(),
        value: Some(encode_number(number)),
    }])
}

fn encode_number(number: u32) -> Vec<u8> {
    const VERSION: u8 = 1;
    let mut row = vec![VERSION];
    row.extend(number.to_le_bytes());
    row.extend(crc32c::crc32c(&row).to_le_bytes());
    row
}
