//! Collects the parts of many requests at a shard's leader into one Raft entry.
//!
//! A round costs the same for one sample as for a thousand: it wakes some forty tasks on three nodes. So
//! entries are closed at ticks, a few milliseconds apart, and those of all shards at the same tick: then the
//! log writers sync them together, and they travel in the same packets. Ticks go by the wall clock, so that
//! nodes whose clocks agree share them too; nothing depends on that.
//!
//! An entry of some hundred samples gains little by waiting, and its sender loses time. It closes at a step between ticks.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_api::{ApiError, until_multiple};
use quorate_cluster::{Gate, propose_error};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupStatus, Role};
use quorate_replica::{ShardReplica, decode_outcome};
use quorate_storage::{PartOutcome, check_part, encode_write_entry};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// An entry of this size, about 200 samples, doesn't wait for the tick.
const LARGE_ENTRY_BYTES: usize = 1 << 10;
/// No entry of several parts is larger, whatever is configured. The log takes 4 MiB in one, and 8 MiB in flight.
const MAX_BATCH_BYTES: usize = 2_000 << 10;
/// From one tick to the next.
const STEPS: u32 = 5;

/// A node's own metrics take some ten KiB. A larger part than this is admitted as any other.
const MAX_OWN_PART_BYTES: usize = 1 << 20;

/// Whose samples a write holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Anybody's: they are refused while a node is short of memory.
    Outside,
    /// A node's own metrics, which have to tell of that shortage. Each node sends one round of them at a time.
    OwnMetrics,
}

impl Origin {
    fn ignores_memory(self, part_bytes: usize) -> bool {
        self == Origin::OwnMetrics && part_bytes <= MAX_OWN_PART_BYTES
    }
}

/// When an entry is closed.
#[derive(Debug, Clone, Copy)]
pub struct BatchLimits {
    /// An entry closes when its parts reach this size.
    pub bytes: usize,
    /// Between two ticks; at each, all open entries of the node close. Zero: an entry takes what is there.
    pub linger: Duration,
    /// Entries in flight per shard; when all are, parts gather.
    pub in_flight: usize,
    /// Parts waiting per shard; further ones are refused as overload.
    pub queue: usize,
}

/// A committed and applied part.
#[derive(Debug, Clone)]
pub struct Committed {
    /// What apply decided.
    pub outcome: PartOutcome,
    /// Term of the entry.
    pub term: u64,
    /// Log index of the entry.
    pub index: u64,
}

type Reply = oneshot::Sender<Result<Committed, ApiError>>;

struct Submitted {
    part: Bytes,
    reply: Reply,
}

/// The batchers of the replicas on this node.
pub struct Batchers {
    open: RwLock<HashMap<u32, (Weak<ShardReplica>, Batcher)>>,
    limits: BatchLimits,
    gate: Arc<Gate>,
}

impl Batchers {
    /// They batch by `limits`, while `gate` lets them.
    pub fn new(limits: BatchLimits, gate: Arc<Gate>) -> Batchers {
        Batchers {
            open: RwLock::default(),
            limits,
            gate,
        }
    }

    /// The batcher of a replica, started when it is first asked for.
    pub fn of(&self, replica: &Arc<ShardReplica>) -> Batcher {
        let its = |open: &HashMap<u32, (Weak<ShardReplica>, Batcher)>| {
            let (of, batcher) = open.get(&replica.id())?;
            std::ptr::eq(of.as_ptr(), Arc::as_ptr(replica)).then(|| batcher.clone())
        };
        if let Some(batcher) = its(&self.open.read()) {
            return batcher;
        }
        let mut open = self.open.write();
        its(&open).unwrap_or_else(|| {
            let batcher = Batcher::start(replica.clone(), self.limits, self.gate.clone());
            open.insert(replica.id(), (Arc::downgrade(replica), batcher.clone()));
            batcher
        })
    }

    /// Parts that wait for a shard.
    pub fn depth(&self, shard: u32) -> usize {
        self.open
            .read()
            .get(&shard)
            .map_or(0, |(_, batcher)| batcher.depth())
    }
}

/// Hands parts to the batching task of one local replica.
#[derive(Clone)]
pub struct Batcher {
    queue: mpsc::Sender<Submitted>,
    limit: usize,
    gate: Arc<Gate>,
}

impl Batcher {
    /// Starts the batching task; it ends when the replica is closed or the last handle is dropped.
    pub fn start(replica: Arc<ShardReplica>, limits: BatchLimits, gate: Arc<Gate>) -> Batcher {
        let (queue, parts) = mpsc::channel(limits.queue);
        let task = Task {
            replica,
            limits: BatchLimits {
                bytes: limits.bytes.min(MAX_BATCH_BYTES),
                ..limits
            },
            gate: gate.clone(),
            parts,
            gathered: VecDeque::new(),
            bytes: 0,
        };
        tokio::spawn(task.run());
        Batcher {
            queue,
            limit: limits.queue,
            gate,
        }
    }

    /// Parts waiting.
    pub fn depth(&self) -> usize {
        self.limit - self.queue.capacity()
    }

    /// Commits a part. It was checked to be well-formed before.
    pub async fn submit(&self, part: Bytes, origin: Origin) -> Result<Committed, ApiError> {
        if origin.ignores_memory(part.len()) {
            self.gate.check()?;
        } else {
            self.gate.admit()?;
        }
        let (reply, outcome) = oneshot::channel();
        self.queue
            .try_send(Submitted { part, reply })
            .map_err(|e| match e {
                mpsc::error::TrySendError::Full(_) => ApiError::new(
                    ErrorCode::Overloaded,
                    format!("{} parts wait for this shard already; retry", self.limit),
                ),
                mpsc::error::TrySendError::Closed(_) => {
                    ApiError::new(ErrorCode::NotLeader, "the shard's replica was closed; retry")
                }
            })?;
        outcome.await.unwrap_or_else(|_| {
            Err(ApiError::new(
                ErrorCode::NotLeader,
                "the shard's replica was closed; retry",
            ))
        })
    }
}

struct Task {
    replica: Arc<ShardReplica>,
    limits: BatchLimits,
    gate: Arc<Gate>,
    parts: mpsc::Receiver<Submitted>,
    gathered: VecDeque<Submitted>,
    bytes: usize,
}

impl Task {
    async fn run(mut self) {
        let mut in_flight: JoinSet<()> = JoinSet::new();
        let replica = self.replica.clone();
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
            while in_flight.len() >= self.limits.in_flight {
                tokio::select! {
                    _ = in_flight.join_next() => {}
                    Some(part) = self.parts.recv(), if self.bytes < self.limits.bytes => self.push(part),
                }
            }
            let batch = self.take();
            in_flight.spawn(propose(self.replica.clone(), batch, self.gate.clone()));
        }
        while in_flight.join_next().await.is_some() {}
    }

    fn push(&mut self, part: Submitted) {
        self.bytes += part.part.len();
        self.gathered.push_back(part);
    }

    /// Takes parts until the entry is full or its time has come.
    async fn gather(&mut self) {
        let mut closes = Instant::now() + self.limits.linger;
        while self.bytes < self.limits.bytes {
            let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            closes = closes.min(Instant::now() + wait(self.limits.linger, self.bytes, since_epoch));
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

    /// The parts of the next entry: as many as fit, at least one.
    fn take(&mut self) -> Vec<Submitted> {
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

/// For how long an entry of this size waits for more parts.
fn wait(linger: Duration, bytes: usize, since_epoch: Duration) -> Duration {
    let steps = if bytes < LARGE_ENTRY_BYTES { 1 } else { STEPS };
    until_multiple(since_epoch, linger / steps)
}

async fn propose(replica: Arc<ShardReplica>, batch: Vec<Submitted>, gate: Arc<Gate>) {
    let (parts, replies): (Vec<Bytes>, Vec<Reply>) = batch.into_iter().map(|s| (s.part, s.reply)).unzip();
    // Without limits in its log, a shard would take what it must not.
    let limited = match replica.storage().limits() {
        Some(_) => Ok(()),
        None => Err(ApiError::new(
            ErrorCode::Starting,
            "the shard is new and has no limits yet; retry",
        )),
    };
    let result = match limited.and_then(|()| gate.stamp()) {
        Ok(now_ms) => commit(&replica, &parts, now_ms).await,
        Err(closed) => Err(closed),
    };
    match result {
        Ok(committed) => {
            for (reply, one) in replies.into_iter().zip(committed) {
                // The requester may be gone; its samples are stored all the same.
                let _ = reply.send(Ok(one));
            }
        }
        Err(error) => {
            for reply in replies {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}

async fn commit(replica: &ShardReplica, parts: &[Bytes], now_ms: i64) -> Result<Vec<Committed>, ApiError> {
    let entry = encode_write_entry(now_ms, parts);
    if mutant!("ack_before_quorum") {
        return answer_early(replica, entry, parts, |status| status.last_log).await;
    }
    if mutant!("reply_before_apply") {
        let committed = |status: &GroupStatus| status.committed.map(|at| at.index);
        return answer_early(replica, entry, parts, committed).await;
    }
    let committed = replica
        .group()
        .propose(entry)
        .await
        .map_err(|e| propose_error(&e))?;
    let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
    let outcomes = decode_outcome(&committed.reply)
        .map_err(|e| internal(format!("shard {}: unreadable outcome: {e}", replica.id())))?;
    if outcomes.len() != parts.len() {
        return Err(internal(format!(
            "shard {}: {} outcomes for {} parts",
            replica.id(),
            outcomes.len(),
            parts.len()
        )));
    }
    let (term, index) = (committed.position.term, committed.position.index);
    Ok(outcomes
        .into_iter()
        .map(|outcome| Committed { outcome, term, index })
        .collect())
}

/// Answers as soon as `reached` of the leader's state goes beyond where its log ends now, which is where the
/// entry will be. What apply will decide is not known then, so every sample is said to be stored.
async fn answer_early(
    replica: &ShardReplica,
    entry: Bytes,
    parts: &[Bytes],
    reached: fn(&GroupStatus) -> Option<u64>,
) -> Result<Vec<Committed>, ApiError> {
    let before = replica.group().status();
    let (group, mut status) = (replica.group().clone(), replica.group().watch());
    let proposed = tokio::spawn(async move { group.propose(entry).await });
    let there = |now: &GroupStatus| now.role == Role::Leader && reached(now) > before.last_log;
    tokio::select! {
        biased;
        Ok(Err(error)) = proposed => return Err(propose_error(&error)),
        Ok(_) = status.wait_for(there) => {}
        else => return Err(ApiError::new(ErrorCode::NotLeader, "the shard's replica was closed; retry")),
    }
    let (term, index) = (before.term, before.last_log.unwrap_or(0) + 1);
    let stored = |part: &Bytes| check_part(part).map_or(0, |info| info.samples);
    let outcome = |part| PartOutcome {
        stored: stored(part),
        ..PartOutcome::default()
    };
    Ok(parts
        .iter()
        .map(|part| Committed {
            outcome: outcome(part),
            term,
            index,
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_metrics_of_a_bounded_size_pass_the_memory_gate() {
        assert!(Origin::OwnMetrics.ignores_memory(MAX_OWN_PART_BYTES));
        assert!(!Origin::OwnMetrics.ignores_memory(MAX_OWN_PART_BYTES + 1));
        assert!(!Origin::Outside.ignores_memory(1));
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
