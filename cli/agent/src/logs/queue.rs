//! The buffer of log requests. A request becomes durable atomically with the read positions at which its lines end.
//!
//! The request is synced first. Then the record with the read positions is written. That record refers to the request,
//! so writing it commits both. Only then is the request sent.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use quorate_fault::mutant;
use tokio::sync::Notify;

use super::batch::Batch;
use super::checkpoints::{Change, CheckpointFile};
use super::stats::Stats;
use crate::buffer::Buffer;

/// The number of removed requests after which the directory is synced. So at most this many requests that were already
/// sent can reappear after a power cut. After a restart, only this many of the oldest requests need the costly check
/// for duplicates, instead of the whole backlog.
const UNSYNCED_REMOVALS: usize = 16;

/// Why a batch was not stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stall {
    #[error("the buffer of logs is full (--logs-buffer-mib)")]
    Full,
    #[error("the buffer of logs can't be written: {0}")]
    Disk(#[from] io::Error),
}

/// A request that waits to be sent.
pub(super) struct Waiting {
    pub number: u64,
    pub body: Vec<u8>,
    /// When the request was written, if an earlier run wrote it and may have sent it.
    pub written_earlier: Option<SystemTime>,
}

pub(super) struct Queue {
    buffer: Mutex<Buffer>,
    /// The sequence number of the first request that was certainly not sent by an earlier run.
    first_unsent: u64,
    pub committed: Notify,
    pub stats: Arc<Stats>,
}

impl Queue {
    pub(super) fn open(
        folder: &Path,
        max_bytes: u64,
        stats: Arc<Stats>,
    ) -> io::Result<(Queue, CheckpointFile)> {
        // Only the owner gets access, because the lines may come from files that other users can't read.
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let mut buffer = Buffer::open(folder, max_bytes, "lines")?;
        let checkpoints = CheckpointFile::open(folder)?;
        let uncommitted = checkpoints.state.next_request;
        if buffer.next > uncommitted + 1 {
            tracing::warn!(
                ?folder,
                "the stored read positions are damaged or missing, so lines may be sent twice"
            );
        } else if !mutant!("agent_sends_uncommitted") {
            // Remove an uncommitted request, because its lines are read again. If its file can't be removed, the next
            // request overwrites it.
            buffer.remove(uncommitted);
            buffer.next = uncommitted;
        }
        buffer.next = buffer.next.max(uncommitted);
        stats.buffer_bytes.set(buffer.bytes);
        let queue = Queue {
            first_unsent: buffer.number_at(UNSYNCED_REMOVALS),
            buffer: Mutex::new(buffer),
            committed: Notify::new(),
            stats,
        };
        Ok((queue, checkpoints))
    }

    /// Stores the lines of `batch` together with the read positions after them, and empties the batch.
    pub(super) fn commit(
        &self,
        batch: &mut Batch,
        checkpoints: &mut CheckpointFile,
        changes: &[Change],
    ) -> Result<(), Stall> {
        if batch.lines == 0 {
            let next = self.buffer.lock().next;
            return Ok(checkpoints.commit(next, changes)?);
        }
        if !self.buffer.lock().has_room(batch.size_bytes()) {
            return Err(Stall::Full);
        }
        let body = batch.compressed();
        let mut buffer = self.buffer.lock();
        buffer.push_if(&body, |next| checkpoints.commit(next, changes))?;
        self.stats.buffer_bytes.set(buffer.bytes);
        self.stats.lines.add(batch.lines);
        self.stats.split_lines.add(batch.split);
        self.stats.retimed_lines.add(batch.retimed);
        self.committed.notify_one();
        batch.clear();
        Ok(())
    }

    pub(super) fn requests(&self) -> usize {
        self.buffer.lock().requests()
    }

    pub(super) fn oldest(&self) -> Option<Waiting> {
        let mut buffer = self.buffer.lock();
        let oldest = buffer.oldest();
        self.stats.losses.add(std::mem::take(&mut buffer.lost));
        oldest.map(|(number, body)| Waiting {
            number,
            body,
            written_earlier: (number < self.first_unsent).then(|| buffer.written(number)),
        })
    }

    pub(super) fn remove(&self, number: u64) {
        let mut buffer = self.buffer.lock();
        buffer.remove(number);
        if number.is_multiple_of(UNSYNCED_REMOVALS as u64)
            && let Err(error) = buffer.sync()
        {
            tracing::warn!(%error, "the buffer of logs can't be synced, so a power cut may repeat lines");
        }
        self.stats.buffer_bytes.set(buffer.bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::logs::clock::Clock;

    fn commit(queue: &Queue, checkpoints: &mut CheckpointFile, text: &str) -> Result<(), Stall> {
        let mut batch = Batch::default();
        batch.push("{}", &mut Clock::default(), 1, text.as_bytes(), &[]);
        queue.commit(&mut batch, checkpoints, &[])
    }

    #[test]
    fn a_request_whose_checkpoints_were_not_stored_is_never_sent() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Queue::open(folder.path(), u64::MAX, Arc::default()).unwrap();
        let (queue, mut checkpoints) = open();
        commit(&queue, &mut checkpoints, "a").unwrap();
        let stored = fs::read(folder.path().join("places")).unwrap();
        commit(&queue, &mut checkpoints, "b").unwrap();
        // Simulate an agent that was killed after writing the request but before writing its record. The lock file is
        // removed, because a forked child of another test may hold the lock.
        fs::write(folder.path().join("places"), stored).unwrap();
        fs::remove_file(folder.path().join("LOCK")).unwrap();
        let (queue, _) = open();
        assert_eq!(queue.requests(), 1);
        assert!(queue.oldest().unwrap().written_earlier.is_some());
    }

    #[test]
    fn only_the_oldest_requests_of_a_backlog_may_have_been_sent() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Queue::open(folder.path(), u64::MAX, Arc::default()).unwrap();
        let (queue, mut checkpoints) = open();
        (0..=UNSYNCED_REMOVALS).for_each(|_| commit(&queue, &mut checkpoints, "a").unwrap());
        fs::remove_file(folder.path().join("LOCK")).unwrap();
        let (queue, _) = open();
        let requests = std::iter::from_fn(|| queue.oldest().inspect(|request| queue.remove(request.number)));
        let doubtful = requests.filter(|request| request.written_earlier.is_some());
        assert_eq!((doubtful.count(), queue.requests()), (UNSYNCED_REMOVALS, 0));
    }

    #[test]
    fn a_full_buffer_drops_nothing_and_takes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let (queue, mut checkpoints) = Queue::open(folder.path(), 8_192, Arc::default()).unwrap();
        let outcomes = ["a", "b", "c"].map(|text| commit(&queue, &mut checkpoints, text));
        assert!(matches!(outcomes, [Ok(()), Ok(()), Err(Stall::Full)]));
        assert_eq!((queue.requests(), checkpoints.state.next_request), (2, 2));
        queue.remove(0);
        commit(&queue, &mut checkpoints, "c").unwrap();
    }
}
