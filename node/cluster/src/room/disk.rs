//! The free space of the disk that holds the data directory.
//!
//! New data is refused when the free space drops to the *reserve*. Below the reserve, only work that frees space
//! continues, until the free space drops to the *floor*. The floor is left for the journal and for flushes, because a
//! failed write of either ends the process. For the same reason, a flush claims its space first.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_api::is_disk_low;
use quorate_fault::mutant;
use quorate_replica::{DiskClaim, NoSpaceToFlush};
use quorate_runtime::next_tick;
use tokio_util::sync::CancellationToken;

use super::Room;

/// How often the free space is read.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between readings while at least [`AMPLE_BYTES`] are free beyond the reserve.
const AMPLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between readings while a compaction writes into the reserve.
const COMPACTION_CHECK_INTERVAL: Duration = Duration::from_millis(2);
/// The free space beyond the reserve above which the disk is checked less often. A node writes less than this within
/// [`AMPLE_CHECK_INTERVAL`].
const AMPLE_BYTES: u64 = 2 << 30;
/// The floor is the reserve divided by this, and at most [`MAX_FLOOR_BYTES`].
const RESERVE_PER_FLOOR_BYTE: u64 = 4;
const MAX_FLOOR_BYTES: u64 = 256 << 20;
/// The free space that is always kept for the journal. Neither a flush nor a compaction may use it.
const JOURNAL_BYTES: u64 = 4 << 20;
/// The log of one group may take `1 / HEADROOM_PER_LOG_BYTE` of the free space above the reserve, and always at least
/// [`MIN_LOG_BYTES`]. So the logs don't fill a small disk, and the reserve is large enough to flush them.
const HEADROOM_PER_LOG_BYTE: u64 = 16;
const MIN_LOG_BYTES: u64 = 4 << 20;
/// The time between two warnings that a flush waits for space.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
struct Reading {
    free_bytes: u64,
    reserve_bytes: u64,
    at: Instant,
}

impl Reading {
    fn floor_bytes(self) -> u64 {
        MAX_FLOOR_BYTES.min(self.reserve_bytes / RESERVE_PER_FLOOR_BYTE)
    }
}

/// What [`monitor_disk`] watches.
#[derive(Debug)]
struct Watched {
    dir: PathBuf,
    reserve_bytes: u64,
}

/// The last reading of the free space, and what flushes have claimed of it.
#[derive(Debug, Default)]
pub struct DiskSpace {
    watched: OnceLock<Watched>,
    reading: Mutex<Option<Reading>>,
    /// Whether less than the reserve is free. This is an atomic, so that every write can check it without a lock.
    is_below_reserve: AtomicBool,
    claimed_bytes: Arc<AtomicU64>,
    /// When the last warning about a waiting flush was logged. The lock also serializes claims.
    warned_at: Mutex<Option<Instant>>,
}

impl DiskSpace {
    /// Records a reading, and returns whether the free space has crossed the reserve since the last one.
    pub(super) fn note(&self, free_bytes: u64, reserve_bytes: u64) -> bool {
        let mut reading = self.reading.lock();
        *reading = Some(Reading {
            free_bytes,
            reserve_bytes,
            at: Instant::now(),
        });
        let is_below = free_bytes < reserve_bytes;
        self.is_below_reserve.swap(is_below, Ordering::Relaxed) != is_below
    }

    /// Reads the free space now. Does nothing until the disk is monitored.
    fn read(&self) -> rustix::io::Result<()> {
        let Some(Watched { dir, reserve_bytes }) = self.watched.get() else {
            return Ok(());
        };
        let stat = rustix::fs::statvfs(dir)?;
        let free = stat.f_bavail.saturating_mul(stat.f_frsize);
        if self.note(free, *reserve_bytes) {
            let low = self.is_below_reserve();
            tracing::warn!(free, reserve_bytes, low, "free disk space crossed the reserve");
        }
        Ok(())
    }

    /// The free space that no flush has claimed, by a reading that is at most `max_age` old.
    fn unclaimed_bytes(&self, max_age: Duration) -> Option<u64> {
        if self
            .reading()
            .is_none_or(|reading| reading.at.elapsed() >= max_age)
        {
            // The monitor reports the error, and the last reading is used instead.
            let _unread = self.read();
        }
        let claimed_bytes = self.claimed_bytes.load(Ordering::Relaxed);
        Some(self.reading()?.free_bytes.saturating_sub(claimed_bytes))
    }

    fn reading(&self) -> Option<Reading> {
        *self.reading.lock()
    }

    /// Whether less than the reserve is free.
    pub fn is_below_reserve(&self) -> bool {
        self.is_below_reserve.load(Ordering::Relaxed)
    }

    /// Whether less than twice the reserve is free.
    pub fn is_low(&self) -> bool {
        let is_low = |reading: Reading| is_disk_low(reading.free_bytes, reading.reserve_bytes);
        self.reading().is_some_and(is_low)
    }

    /// How many bytes can be written before the reserve is reached; `None` while that is unknown.
    pub fn headroom_bytes(&self) -> Option<u64> {
        let reading = self.reading()?;
        Some(reading.free_bytes.saturating_sub(reading.reserve_bytes))
    }

    /// Returns the log size at which a group is flushed, even if `flush.log_bytes` allows a larger log.
    pub fn max_log_bytes(&self) -> u64 {
        let of_headroom = |bytes: u64| MIN_LOG_BYTES.max(bytes / HEADROOM_PER_LOG_BYTE);
        self.headroom_bytes().map_or(u64::MAX, of_headroom)
    }

    /// Sets space aside for a flush that writes up to `bytes`.
    pub fn claim(&self, bytes: u64) -> Result<DiskClaim, NoSpaceToFlush> {
        let mut warned_at = self.warned_at.lock();
        let free_bytes = self.unclaimed_bytes(Duration::ZERO).unwrap_or(u64::MAX);
        let needed_bytes = bytes.saturating_add(JOURNAL_BYTES);
        if free_bytes >= needed_bytes || mutant!("flush_claims_no_space") {
            return Ok(DiskClaim::new(self.claimed_bytes.clone(), bytes));
        }
        let error = NoSpaceToFlush {
            needed_bytes,
            free_bytes,
        };
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(%error, "a flush waits, and its entries stay in the log");
        }
        Err(error)
    }

    pub(super) fn above_floor_bytes(&self) -> Option<u64> {
        let reading = self.reading()?;
        Some(reading.free_bytes.saturating_sub(reading.floor_bytes()))
    }

    pub(super) fn has_half_of_reserve(&self) -> bool {
        let has_half = |reading: Reading| reading.free_bytes >= reading.reserve_bytes / 2;
        self.reading().is_some_and(has_half)
    }

    pub(super) fn is_at_floor(&self) -> bool {
        self.is_below_reserve() && self.above_floor_bytes() == Some(0)
    }

    /// Returns the amount of free space at which a compaction that begins now has to stop. A compaction may use half of
    /// the free space even if that goes below the floor, because compacting may be the only way to free more. It may
    /// never use the last `JOURNAL_BYTES`.
    pub fn compaction_floor_bytes(&self) -> u64 {
        let floor_of = |reading: Reading| reading.floor_bytes().min(reading.free_bytes / 2);
        JOURNAL_BYTES.max(self.reading().map_or(0, floor_of))
    }

    /// Whether the free space that no flush has claimed is known to be less than `bytes`. Always returns `false` while
    /// the free space is above the reserve.
    pub fn has_less_than(&self, bytes: u64) -> bool {
        self.is_below_reserve()
            && self
                .unclaimed_bytes(COMPACTION_CHECK_INTERVAL)
                .is_some_and(|free_bytes| free_bytes < bytes)
    }
}

/// Monitors the free space under `dir` until cancelled.
pub async fn monitor_disk(room: Arc<Room>, dir: PathBuf, reserve_bytes: u64, stop: CancellationToken) {
    let disk = room.disk();
    let watched = disk.watched.get_or_init(|| Watched { dir, reserve_bytes });
    loop {
        if let Err(error) = disk.read() {
            tracing::warn!(%error, dir = %watched.dir.display(), "can't tell the free disk space");
        }
        let interval = match disk.headroom_bytes() {
            Some(..AMPLE_BYTES) => CHECK_INTERVAL,
            _ => AMPLE_CHECK_INTERVAL,
        };
        tokio::select! {
            () = stop.cancelled() => return,
            () = next_tick(interval) => {}
        }
    }
}
