//! Paces the disk writes of threads in the low lane.
//!
//! A sync of the journal waits for everything that was sent to the disk before it. So threads of the low lane sync
//! their files in small pieces, and the whole process syncs only one piece at a time. After each piece, the threads
//! pause for as long as the piece's sync took, up to `MAX_PAUSE`. As a result, they slow down when the disk does. They
//! use at most half of the disk's time, unless a sync takes longer than `MAX_PAUSE`.
//!
//! `sync_file_range` would not work here, because it leaves the piece in the device's cache, which the journal's next
//! sync then has to flush.

use std::fs::File;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{Lane, thread_lane};

/// The number of bytes that are written between two syncs. With pieces of a quarter of this size, the fixed cost of
/// each sync would halve the throughput.
pub const PIECE_BYTES: usize = 1 << 20;
/// The longest pause after a piece. Without this cap, a disk that hung for a minute would cause a needless pause of
/// another minute.
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// The earliest time at which the next piece may be synced. Only threads of the low lane take this lock, and they hold
/// it during the pause and the sync.
static NEXT_PIECE: Mutex<Option<Instant>> = Mutex::new(None);

/// Paces the writes to a file that a library writes. Use [`PacedFile`] for other files.
#[derive(Debug, Default)]
pub struct Pacer {
    unsynced_bytes: usize,
}

impl Pacer {
    /// Notes that the file has grown by `bytes`. If this thread is in the low lane and at least `PIECE_BYTES` are
    /// unsynced, waits until the next piece may be synced and then calls `sync`.
    pub fn wrote(&mut self, bytes: usize, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if thread_lane() == Lane::High {
            return Ok(());
        }
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes < PIECE_BYTES {
            return Ok(());
        }
        self.unsynced_bytes = 0;
        let mut next_piece = NEXT_PIECE.lock();
        if let Some(due) = *next_piece {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        let began = Instant::now();
        let synced = sync();
        *next_piece = Some(Instant::now() + began.elapsed().min(MAX_PAUSE));
        synced
    }
}

/// A file whose writes are paced if they come from a thread of the low lane. The caller still has to sync the file at
/// the end, because the last piece isn't synced automatically.
#[derive(Debug)]
pub struct PacedFile {
    file: File,
    pacer: Pacer,
}

impl PacedFile {
    /// Wraps a file that is open for writing.
    pub fn new(file: File) -> PacedFile {
        let pacer = Pacer::default();
        PacedFile { file, pacer }
    }

    /// As [`File::sync_all`].
    pub fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

impl Write for PacedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = PIECE_BYTES - self.pacer.unsynced_bytes;
        let written = self.file.write(&bytes[..bytes.len().min(room)])?;
        self.pacer.wrote(written, || self.file.sync_data())?;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::at_low_priority;

    /// Makes ten writes of a quarter of a piece, and returns the numbers of those that were followed by a sync.
    fn synced_after() -> Vec<usize> {
        let mut pacer = Pacer::default();
        let mut synced = Vec::new();
        for write in 1..=10 {
            let sync = || {
                synced.push(write);
                Ok(())
            };
            pacer.wrote(PIECE_BYTES / 4, sync).unwrap();
        }
        synced
    }

    #[test]
    fn only_the_low_lane_syncs_each_piece() {
        assert_eq!(at_low_priority(synced_after), [4, 8]);
        assert_eq!(synced_after(), []);
    }

    #[test]
    fn files_take_turns_and_the_disk_rests_for_as_long_as_a_piece_took() {
        const SYNC: Duration = Duration::from_millis(5);
        let syncs = Mutex::new(Vec::new());
        let sync = || {
            let began = Instant::now();
            std::thread::sleep(SYNC);
            syncs.lock().push(began..Instant::now());
            Ok(())
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| at_low_priority(|| Pacer::default().wrote(PIECE_BYTES, sync).unwrap()));
            }
        });
        let syncs = syncs.into_inner();
        assert_eq!(syncs.len(), 4);
        assert!(syncs.is_sorted_by(|first, next| first.end + SYNC <= next.start));
    }

    #[test]
    fn a_failed_sync_is_reported() {
        let fails = || Err(io::ErrorKind::StorageFull.into());
        let error = at_low_priority(|| Pacer::default().wrote(PIECE_BYTES, fails)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }

    #[test]
    fn a_large_write_is_cut_at_the_end_of_each_piece() {
        let stored = tempfile::NamedTempFile::new().unwrap();
        let bytes: Vec<u8> = (0..PIECE_BYTES * 5 / 2).map(|at| (at % 251) as u8).collect();
        at_low_priority(|| {
            let mut file = PacedFile::new(stored.reopen().unwrap());
            file.write_all(&bytes[..10]).unwrap();
            assert_eq!(file.write(&bytes[10..]).unwrap(), PIECE_BYTES - 10);
            file.write_all(&bytes[PIECE_BYTES..]).unwrap();
            assert_eq!(file.pacer.unsynced_bytes, PIECE_BYTES / 2);
        });
        assert!(std::fs::read(stored.path()).unwrap() == bytes);
    }
}
