//! How many more bytes the alerts of a tenant may take (`alerting.max_alerts_bytes`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Evaluations run at the same time, so each reserves what it adds while it goes.
pub(crate) struct Room {
    pub(crate) limit: usize,
    used: AtomicUsize,
    reserved: AtomicUsize,
}

impl Room {
    pub(crate) fn new(limit: usize) -> Arc<Room> {
        Arc::new(Room {
            limit,
            used: AtomicUsize::new(0),
            reserved: AtomicUsize::new(0),
        })
    }

    pub(crate) fn set_used(&self, bytes: usize) {
        self.used.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn reservation(self: &Arc<Room>) -> Reservation {
        Reservation {
            room: self.clone(),
            bytes: 0,
        }
    }
}

/// Bytes that are taken until it is dropped.
pub(crate) struct Reservation {
    room: Arc<Room>,
    bytes: usize,
}

impl Reservation {
    /// Makes it at least so large. `false`: that exceeds the limit.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        let reserved = self.room.reserved.fetch_add(more, Ordering::Relaxed) + more;
        more == 0 || self.room.used.load(Ordering::Relaxed) + reserved <= self.room.limit
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.room.reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
