//! The single writer of a node's log. It gathers the operations of all groups, writes them as one batch, syncs once,
//! and then completes them in order. While it syncs, the next batch accumulates in the queue, which also decides what
//! is written first.
//!
//! Every batch is synced before the next is written, even one that nobody waits for. That costs an extra sync when
//! writes pause, and lets recovery distinguish a torn tail from corruption (`wal/mod.rs`).

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::AsyncRuntime;
use parking_lot::Mutex;
use quorate_fault::{crash_point, mutant};
use quorate_lanes::Lane;
use tokio::sync::{Semaphore, watch};

use super::device::{DeviceOp, LogDevice, OnFatal};
use super::queue::Queue;
use super::request::{Done, Request};
use super::stats::{Counters, WriterStats};
use super::view::LogView;
use super::watchdog;
use crate::config::{LogOptions, WriterMode};
use crate::position::LogKey;

/// The handle through which operations are sent to the writer.
pub(crate) struct LogWriter {
    queue: Arc<Queue>,
    room: Arc<Room>,
    max_queue_bytes: usize,
    counters: Arc<Counters>,
    thread: Mutex<Option<std::thread::JoinHandle<()>>>,
    stalled: watch::Receiver<bool>,
}

/// The free space in the queue, in KiB so that any size fits tokio's semaphore. Each lane has its own space, so that a
/// flood in one lane doesn't block appends in the other.
struct Room {
    high: Semaphore,
    low: Semaphore,
}

impl Room {
    fn of(&self, lane: Lane) -> &Semaphore {
        match lane {
            Lane::High => &self.high,
            Lane::Low => &self.low,
        }
    }
}

/// Room in the queue for one append.
pub(crate) struct Reserved {
    lane: Lane,
    bytes: usize,
    permits: u32,
}

impl LogWriter {
    pub(crate) fn start<R: AsyncRuntime>(
        device: Arc<dyn LogDevice>,
        options: &LogOptions,
        on_fatal: OnFatal,
    ) -> io::Result<Self> {
        let queue = Arc::new(Queue::new(options));
        let [high, low] = [options.max_queue_bytes.div_ceil(1024); 2].map(Semaphore::new);
        let room = Arc::new(Room { high, low });
        let counters = Arc::new(Counters::default());
        let stalled = watchdog::start::<R>(&counters, options, on_fatal.clone());
        let worker = Worker {
            device,
            queue: queue.clone(),
            room: room.clone(),
            counters: counters.clone(),
            on_fatal,
            failed: None,
        };
        let thread = match options.writer {
            WriterMode::Thread => {
                let builder = std::thread::Builder::new().name("raft-log".into());
                Some(builder.spawn(move || worker.run_thread())?)
            }
            WriterMode::Task => {
                drop(R::spawn(worker.run_task::<R>()));
                None
            }
        };
        Ok(Self {
            queue,
            room,
            max_queue_bytes: options.max_queue_bytes,
            counters,
            thread: Mutex::new(thread),
            stalled,
        })
    }

    /// Waits until the queue has room for `bytes` of entries, for [`append`](Self::append).
    pub(crate) async fn reserve(&self, lane: Lane, bytes: usize) -> io::Result<Reserved> {
        let permits = bytes.min(self.max_queue_bytes).div_ceil(1024) as u32;
        let permit = self.room.of(lane).acquire_many(permits).await;
        permit.map_err(|_| stopped())?.forget();
        Ok(Reserved { lane, bytes, permits })
    }

    /// Queues entries; `done` is called when they are durable.
    pub(crate) fn append(
        &self,
        op: DeviceOp,
        Reserved { lane, bytes, permits }: Reserved,
        view: (Arc<LogView>, u64),
        done: Done,
    ) -> io::Result<()> {
        self.push(Request {
            lane,
            permits,
            append: Some(view),
            done: Some(done),
            ..Request::new(op, true, bytes)
        })
    }

    /// Queues an operation that must be written in order, but needn't be durable. It is written along with the next
    /// operation that must be durable, or after a second.
    pub(crate) fn order(&self, op: DeviceOp) -> io::Result<()> {
        self.push(Request::new(op, false, 0))
    }

    /// Queues an operation and waits until it is durable.
    pub(crate) async fn durable(&self, op: DeviceOp) -> io::Result<()> {
        let (tx, rx) = tokio::sync::oneshot::channel();
        let done: Done = Box::new(move |result| {
            // An error is ignored: it only means that the caller has stopped waiting for the write.
            let _ = tx.send(result);
        });
        self.push(Request {
            done: Some(done),
            ..Request::new(op, true, 0)
        })?;
        rx.await.map_err(|_| stopped())?
    }

    fn push(&self, request: Request) -> io::Result<()> {
        let bytes = request.bytes;
        self.counters.queued(bytes);
        if self.queue.push(request) {
            return Ok(());
        }
        self.counters.refused(bytes);
        Err(stopped())
    }

    /// Returns a receiver whose value is true while the device does not respond.
    pub(crate) fn stalled(&self) -> watch::Receiver<bool> {
        self.stalled.clone()
    }

    pub(crate) fn stats(&self) -> WriterStats {
        self.counters.snapshot()
    }

    /// Writes the queued operations and stops the writer. Blocks until the writer's thread has ended.
    pub(crate) fn stop(&self) {
        self.queue.close();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread
            && thread.thread().id() != std::thread::current().id()
        {
            // A panic of the writer was reported through `on_fatal` already.
            let _ = thread.join();
        }
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        self.queue.close();
    }
}

fn stopped() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log writer has stopped")
}

struct Worker {
    device: Arc<dyn LogDevice>,
    queue: Arc<Queue>,
    room: Arc<Room>,
    counters: Arc<Counters>,
    on_fatal: OnFatal,
    /// Why the writer has stopped writing.
    failed: Option<String>,
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Report a panic as fatal, because a writer that dies with pending callbacks would leave every group waiting
        // forever.
        if std::thread::panicking() {
            (self.on_fatal)("the log writer panicked");
        }
        self.queue.abandon();
    }
}

struct Batch {
    ops: Vec<DeviceOp>,
    completions: Vec<Completion>,
    bytes: usize,
}

struct Completion {
    lane: Lane,
    permits: u32,
    append: Option<(Arc<LogView>, u64)>,
    done: Option<Done>,
}

fn gather(requests: Vec<Request>) -> Batch {
    let mut batch = Batch {
        ops: Vec::with_capacity(requests.len()),
        completions: Vec::with_capacity(requests.len()),
        bytes: 0,
    };
    for request in requests {
        batch.bytes += request.bytes;
        batch.ops.push(request.op);
        batch.completions.push(Completion {
            lane: request.lane,
            permits: request.permits,
            append: request.append,
            done: request.done,
        });
    }
    keep_newest_commits(&mut batch.ops);
    batch
}

/// Drops commit indexes that are replaced later in the same batch.
fn keep_newest_commits(ops: &mut Vec<DeviceOp>) {
    let mut seen: Vec<LogKey> = Vec::new();
    let mut kept: Vec<DeviceOp> = Vec::with_capacity(ops.len());
    for op in ops.drain(..).rev() {
        if let DeviceOp::Committed(log, _) = &op {
            if seen.contains(log) {
                continue;
            }
            seen.push(*log);
        }
        kept.push(op);
    }
    kept.reverse();
    *ops = kept;
}

impl Worker {
    fn run_thread(mut self) {
        while let Some(requests) = self.queue.next_blocking() {
            let batch = gather(requests);
            self.counters.writes();
            let started = Instant::now();
            let result = self.write(&batch.ops, true);
            self.complete(batch, started.elapsed(), result);
        }
    }

    async fn run_task<R: AsyncRuntime>(mut self) {
        while let Some(requests) = self.queue.next::<R>().await {
            let batch = gather(requests);
            self.counters.writes();
            let started = <R::Instant as openraft::Instant>::now();
            let mut result = self.write(&batch.ops, false);
            if result.is_ok() {
                let delay = self.device.simulated_sync();
                if !delay.is_zero() {
                    R::sleep(delay).await;
                }
                result = self.write(&[], true);
            }
            self.complete(batch, openraft::Instant::elapsed(&started), result);
        }
    }

    fn write(&mut self, ops: &[DeviceOp], sync: bool) -> io::Result<()> {
        if let Some(reason) = &self.failed {
            return Err(io::Error::other(reason.clone()));
        }
        crash_point!("log_before_write");
        crash_point!("log_before_sync", self.device.write(ops, false));
        let sync = sync && !mutant!("ack_before_fsync");
        let mut result = self.device.write(ops, sync);
        crash_point!("log_after_sync");
        if mutant!("eio_ignored") {
            result = Ok(());
        }
        if let Err(error) = &result {
            let reason = format!("the log could not be written: {error}");
            self.counters.failed();
            self.failed = Some(reason.clone());
            (self.on_fatal)(&reason);
        }
        result
    }

    fn complete(&self, batch: Batch, took: Duration, result: io::Result<()>) {
        self.counters.wrote(batch.completions.len(), batch.bytes, took);
        self.queue.wrote(took);
        for complete in batch.completions {
            if let (Some((view, append)), Ok(())) = (&complete.append, &result) {
                view.written(*append);
            }
            self.room.of(complete.lane).add_permits(complete.permits as usize);
            if let Some(done) = complete.done {
                // `io::Error` is not `Clone`, so a new error is built for each waiter.
                done(
                    result
                        .as_ref()
                        .copied()
                        .map_err(|e| io::Error::new(e.kind(), e.to_string())),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::{MemDisk, TokioRuntime};

    #[tokio::test]
    async fn a_full_low_lane_leaves_the_high_one_its_room() {
        let options = LogOptions::default();
        let never = Arc::new(|reason: &str| panic!("{reason}"));
        let writer = LogWriter::start::<TokioRuntime>(MemDisk::new().mount(), &options, never).unwrap();
        let has_room = |lane, bytes| writer.reserve(lane, bytes).now_or_never().is_some();
        assert!(has_room(Lane::Low, options.max_queue_bytes));
        assert!(!has_room(Lane::Low, 1));
        assert!(has_room(Lane::High, options.max_queue_bytes));
    }
}
