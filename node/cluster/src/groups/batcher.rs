//! Collects the parts of many requests at a group's leader into one Raft entry.
//!
//! A replication batch costs the same for one part as for a thousand: it wakes some forty tasks on three nodes. So an
//! entry collects parts until it is *closed* (proposed) at a *tick*. Ticks are a few milliseconds apart, and all groups
//! use the same ticks. The log writers can then sync the entries of all groups together, and the entries travel in the
//! same packets. Ticks follow the wall clock, so nodes whose clocks agree have the same ticks, although correctness
//! doesn't depend on this.
//!
//! A large entry gains little by waiting, and its sender loses time. So the time between two ticks is divided into
//! steps, and a large entry closes at the next step.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use parking_lot::{Mutex, RwLock};
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_runtime::{unix_time, until_multiple};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::replica::Replica;

/// An entry of at least this size, about 200 samples, closes at the next step instead of the next tick.
const LARGE_ENTRY_BYTES: usize = 1 << 10;
/// The maximum size of an entry with several parts, whatever is configured. The log accepts 4 MiB in one entry, and 8
/// MiB in flight.
const MAX_BATCH_BYTES: usize = 2_000 << 10;
/// A commit that takes longer than this is waiting for a distant follower, so more entries have to be in flight.
const DISTANT_COMMIT: Duration = Duration::from_millis(50);
/// The factor by which the limit of entries in flight is raised while commits take longer than `DISTANT_COMMIT`. It
/// applies only while less than half of `MAX_BATCH_BYTES` is in flight.
const DISTANT_FACTOR: usize = 8;
/// The number of steps between two ticks.
const STEPS: u32 = 5;

/// The limits that decide when an entry is closed.
#[derive(Debug, Clone, Copy)]
pub struct BatchLimits {
    /// An entry closes when its parts reach this size.
    pub bytes: usize,
    /// The time between two ticks. All open entries of the node close at each tick. With zero, an entry takes only the
    /// parts that are already waiting.
    pub linger: Duration,
    /// The maximum number of entries in flight per group. At the limit, parts accumulate for the next entry.
    pub in_flight: usize,
    /// The maximum number of waiting parts per group. Further parts are refused with `Overloaded`.
    pub queue: usize,
}

impl BatchLimits {
    /// The time between two moments at which large entries close.
    pub fn step(&self) -> Duration {
        self.linger / STEPS
    }

    /// Returns how many entries may be in flight. The limit is raised for distant followers, because a part that had to
    /// wait for a free slot would take another round trip.
    fn max_in_flight(&self, pace: &Pace) -> usize {
        if pace.last_commit > DISTANT_COMMIT && pace.bytes_in_flight < MAX_BATCH_BYTES / 2 {
            return self.in_flight * DISTANT_FACTOR;
        }
        self.in_flight
    }
}

/// The commit latency and the bytes in flight of one group.
#[derive(Default)]
struct Pace {
    /// How long the last commit took.
    last_commit: Duration,
    bytes_in_flight: usize,
}

/// Builds and commits the entries of one kind of group.
pub trait Proposer: Send + Sync + 'static {
    /// The result for one part.
    type Outcome: Send + 'static;

    /// Commits one entry that holds all `parts`, and returns an outcome for each, in their order.
    fn propose(
        &self,
        replica: &Replica,
        parts: Vec<Bytes>,
    ) -> impl Future<Output = Result<Vec<Self::Outcome>, ApiError>> + Send;
}

struct Submitted<P: Proposer> {
    part: Bytes,
    reply: oneshot::Sender<Result<P::Outcome, ApiError>>,
}

/// The queue of a batching task, and the replica that the task proposes at.
struct Queue<P: Proposer> {
    replica: Weak<Replica>,
    parts: mpsc::Sender<Submitted<P>>,
}

/// Batches proposals for the groups of one kind, with a task for each replica on this node.
pub struct Batchers<P: Proposer> {
    queues: RwLock<HashMap<GroupId, Queue<P>>>,
    limits: BatchLimits,
    proposer: Arc<P>,
}

impl<P: Proposer> Batchers<P> {
    /// Creates batchers that close entries according to `limits` and commit them with `proposer`.
    pub fn new(limits: BatchLimits, proposer: P) -> Batchers<P> {
        Batchers {
            queues: RwLock::default(),
            limits: BatchLimits {
                bytes: limits.bytes.min(MAX_BATCH_BYTES),
                ..limits
            },
            proposer: Arc::new(proposer),
        }
    }

    /// Commits a part at a replica that leads. The part isn't withdrawn if the caller stops waiting.
    pub async fn submit(&self, replica: &Arc<Replica>, part: Bytes) -> Result<P::Outcome, ApiError> {
        let closed = || {
            let what = format!("this node's replica of {} was closed; retry", replica.describe());
            ApiError::new(ErrorCode::NotLeader, what)
        };
        let (reply, outcome) = oneshot::channel();
        let queued = self.queue(replica).try_send(Submitted { part, reply });
        queued.map_err(|error| match error {
            TrySendError::Full(_) => {
                let what = format!(
                    "{} parts wait for {} already; retry",
                    self.limits.queue,
                    replica.describe()
                );
                ApiError::new(ErrorCode::Overloaded, what)
            }
            TrySendError::Closed(_) => closed(),
        })?;
        outcome.await.unwrap_or_else(|_| Err(closed()))
    }

    /// How many parts wait for a group.
    pub fn depth(&self, group: GroupId) -> usize {
        let queues = self.queues.read();
        let queue = queues.get(&group);
        queue.map_or(0, |queue| self.limits.queue - queue.parts.capacity())
    }

    /// Returns the queue of a replica. The queue's task starts at the first use, and ends when the replica is closed or
    /// the queue is dropped.
    fn queue(&self, replica: &Arc<Replica>) -> mpsc::Sender<Submitted<P>> {
        let existing = |queues: &HashMap<GroupId, Queue<P>>| {
            let queue = queues.get(&replica.id())?;
            std::ptr::eq(queue.replica.as_ptr(), Arc::as_ptr(replica)).then(|| queue.parts.clone())
        };
        if let Some(queue) = existing(&self.queues.read()) {
            return queue;
        }
        let mut queues = self.queues.write();
        existing(&queues).unwrap_or_else(|| {
            let (sender, parts) = mpsc::channel(self.limits.queue);
            let task = Task {
                replica: replica.clone(),
                limits: self.limits,
                proposer: self.proposer.clone(),
                parts,
                gathered: VecDeque::new(),
                bytes: 0,
            };
            tokio::spawn(task.run());
            let queue = Queue {
                replica: Arc::downgrade(replica),
                parts: sender.clone(),
            };
            queues.insert(replica.id(), queue);
            sender
        })
    }
}

struct Task<P: Proposer> {
    replica: Arc<Replica>,
    limits: BatchLimits,
    proposer: Arc<P>,
    parts: mpsc::Receiver<Submitted<P>>,
    gathered: VecDeque<Submitted<P>>,
    bytes: usize,
}

impl<P: Proposer> Task<P> {
    async fn run(mut self) {
        let mut in_flight: JoinSet<()> = JoinSet::new();
        let replica = self.replica.clone();
        let pace = Arc::new(Mutex::new(Pace::default()));
        loop {
            if self.gathered.is_empty() {
                tokio::select! {
                    () = replica.closed() => break,
                    part = self.parts.recv() => match part {
                        Some(part) => self.push(part),
                        None => break,
                    },
                    Some(_) = in_flight.join_next() => continue,
                }
            }
            self.gather().await;
            while in_flight.try_join_next().is_some() {}
            while in_flight.len() >= self.limits.max_in_flight(&pace.lock()) {
                tokio::select! {
                    _ = in_flight.join_next() => {}
                    Some(part) = self.parts.recv(), if self.bytes < self.limits.bytes => self.push(part),
                }
            }
            let batch = self.take();
            let bytes: usize = batch.iter().map(|submitted| submitted.part.len()).sum();
            pace.lock().bytes_in_flight += bytes;
            let began = Instant::now();
            let pace = pace.clone();
            let proposed = propose(self.replica.clone(), batch, self.proposer.clone());
            in_flight.spawn(proposed.map(move |()| {
                let mut pace = pace.lock();
                pace.last_commit = began.elapsed();
                pace.bytes_in_flight -= bytes;
            }));
        }
        while in_flight.join_next().await.is_some() {}
    }

    fn push(&mut self, part: Submitted<P>) {
        self.bytes += part.part.len();
        self.gathered.push_back(part);
    }

    /// Collects parts until the entry is full or is due to close.
    async fn gather(&mut self) {
        let mut closes = Instant::now() + self.limits.linger;
        while self.bytes < self.limits.bytes {
            closes = closes.min(Instant::now() + wait(self.limits.linger, self.bytes, unix_time()));
            tokio::select! {
                biased;
                part = self.parts.recv() => match part {
                    Some(part) => self.push(part),
                    None => return,
                },
                () = tokio::time::sleep_until(closes) => return,
            }
        }
    }

    /// Removes and returns the parts of the next entry: as many as fit, and at least one.
    fn take(&mut self) -> Vec<Submitted<P>> {
        let mut taken = Vec::with_capacity(self.gathered.len());
        let mut bytes = 0;
        while let Some(next) = self.gathered.front() {
            if !taken.is_empty() && bytes + next.part.len() > self.limits.bytes {
                break;
            }
            bytes += next.part.len();
            taken.extend(self.gathered.pop_front());
        }
        self.bytes -= bytes;
        taken
    }
}

/// Returns how long an entry of this size waits for more parts.
fn wait(linger: Duration, bytes: usize, since_epoch: Duration) -> Duration {
    let steps = if bytes < LARGE_ENTRY_BYTES { 1 } else { STEPS };
    until_multiple(since_epoch, linger / steps)
}

async fn propose<P: Proposer>(replica: Arc<Replica>, batch: Vec<Submitted<P>>, proposer: Arc<P>) {
    let (parts, replies): (Vec<Bytes>, Vec<_>) = batch.into_iter().map(|s| (s.part, s.reply)).unzip();
    let result = if replica.is_initialized() {
        proposer.propose(&replica, parts).await
    } else {
        let what = format!("{} is new and takes no writes yet; retry", replica.describe());
        Err(ApiError::new(ErrorCode::Starting, what))
    };
    match result {
        Ok(outcomes) => {
            for (reply, outcome) in replies.into_iter().zip(outcomes) {
                // The send fails if the requester has stopped waiting. That is ignored, because its part is stored
                // anyway.
                let _ = reply.send(Ok(outcome));
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_entries_are_in_flight_only_while_commits_are_slow_and_they_are_small() {
        let ms = Duration::from_millis;
        let limits = BatchLimits {
            bytes: MAX_BATCH_BYTES,
            linger: ms(10),
            in_flight: 4,
            queue: 1,
        };
        let states = [(5, 0), (150, 100_000), (150, 2 << 20)];
        assert_eq!(
            states.map(|(took_ms, bytes_in_flight)| limits.max_in_flight(&Pace {
                last_commit: ms(took_ms),
                bytes_in_flight
            })),
            [4, 32, 4]
        );
    }

    #[test]
    fn a_large_entry_closes_at_a_step_and_a_small_one_at_the_tick() {
        let ms = Duration::from_millis;
        let waits = |linger, bytes| [0, 3, 9].map(|at| wait(ms(linger), bytes, ms(1_000 + at)));
        assert_eq!(waits(10, 1_023), [10, 7, 1].map(ms));
        assert_eq!(waits(10, 1_024), [2, 1, 1].map(ms));
        assert_eq!(waits(0, 1_024), [Duration::ZERO; 3]);
    }
}
