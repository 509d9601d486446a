//! When deleted and expired samples are removed from the disk, and in which steps.
//!
//! A pass goes once over the days of all local replicas that have something to remove. Deletions that arrive meanwhile
//! wait for the next pass, so that a stream of deletions does not cause one day to be rewritten again and again.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use quorate_raft_log::ReplicaId;

/// The limit on the memory of a shard's tombstones. At this size, which is about 180,000 deletions of one series each,
/// the shard's leader holds further deletions back. The tombstones are stored in the meta row, which has to fit into a
/// frame of a snapshot. They take less space in that row than in memory.
pub const MAX_TOMBSTONE_BYTES: u64 = 32 << 20;
/// If a shard's tombstones take at least this much memory, passes are not throttled, so that deletions seldom have to
/// wait.
const UNTHROTTLED_BYTES: u64 = MAX_TOMBSTONE_BYTES / 2;
/// If a shard's tombstones take at least this much memory, passes run without a pause between them.
const CONTINUOUS_BYTES: u64 = MAX_TOMBSTONE_BYTES / 16;
/// Once there is work, a background pass normally waits at least this long, so that it covers further deletions too.
const GATHER: Duration = Duration::from_secs(5);
/// The pause after a pass is the duration of the pass times this factor. It is raised to [`MIN_PAUSE`], and then capped
/// at the flush interval.
const PAUSE_FACTOR: u32 = 10;
const MIN_PAUSE: Duration = Duration::from_secs(30);

/// What a pass does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Flush a replica, and queue the steps for its days that have to be rewritten.
    List(ReplicaId),
    /// Rewrite one day of a replica.
    Rewrite(ReplicaId, i64),
    /// Flush a replica, at most this number of times, until its index has no labels of deleted series.
    FlushIndex(ReplicaId, u32),
    /// Purge a replica's log and compact its labels, if enough was removed to justify the cost.
    Compact(ReplicaId),
    /// Free the disk space of the purged logs.
    Release,
}

/// One pass over the replicas.
#[derive(Debug)]
pub(crate) struct Pass {
    pub(crate) steps: VecDeque<Step>,
    /// The last request that the pass answers, or `None` for a background pass.
    pub(crate) request: Option<u64>,
    /// The first thing that went wrong.
    pub(crate) failure: Option<String>,
    began: Instant,
}

/// The work that a pass would have to do on a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    pub(crate) replica: ReplicaId,
    pub(crate) tombstone_bytes: u64,
    /// Whether the replica needs a pass, because it has tombstones, labels of deleted series, or days that are older
    /// than a tenant's retention.
    pub(crate) waits: bool,
}

/// Whether merges should run at full speed because of this amount of tombstones.
pub(crate) fn is_pressing(tombstone_bytes: u64) -> bool {
    tombstone_bytes >= UNTHROTTLED_BYTES
}

/// The passes of a node.
#[derive(Debug)]
pub(crate) struct Passes {
    pub(crate) current: Option<Pass>,
    flush_interval: Duration,
    /// The time since which some replica has had work for a pass.
    waiting_since: Option<Instant>,
    /// When the last pass ended, and the pause after it.
    ended: Option<(Instant, Duration)>,
    has_failed: bool,
    /// For each replica, the largest size of its samples that was seen since its last compaction.
    fullest: HashMap<ReplicaId, u64>,
}

impl Passes {
    pub(crate) fn new(flush_interval: Duration) -> Self {
        Self {
            current: None,
            flush_interval,
            waiting_since: None,
            ended: None,
            has_failed: false,
            fullest: HashMap::new(),
        }
    }

    /// Whether no pass is under way, and no work is waiting for a pass.
    pub(crate) fn is_idle(&self) -> bool {
        self.current.is_none() && self.waiting_since.is_none()
    }

    /// Whether the current pass was requested by an operator.
    pub(crate) fn is_requested(&self) -> bool {
        self.current.as_ref().is_some_and(|pass| pass.request.is_some())
    }

    /// Begins a pass, which replaces the current pass if there is one.
    pub(crate) fn begin(
        &mut self,
        replicas: impl Iterator<Item = ReplicaId>,
        request: Option<u64>,
        now: Instant,
    ) {
        self.waiting_since = None;
        self.current = Some(Pass {
            steps: replicas.map(Step::List).collect(),
            request,
            failure: None,
            began: now,
        });
    }

    /// Begins a pass in the background if one is due.
    pub(crate) fn begin_if_due(&mut self, backlogs: &[Backlog], now: Instant) {
        self.fullest
            .retain(|replica, _| backlogs.iter().any(|backlog| backlog.replica == *replica));
        let waiting = || backlogs.iter().filter(|backlog| backlog.waits);
        if waiting().next().is_none() {
            self.waiting_since = None;
            return;
        }
        let since = *self.waiting_since.get_or_insert(now);
        let has_gathered = now.duration_since(since) >= GATHER.min(self.flush_interval);
        let has_paused = self
            .ended
            .is_none_or(|(at, pause)| now.duration_since(at) >= pause);
        // After a failure, the pause applies even if there are many tombstones, because an immediate retry would fail
        // again.
        let is_continuous =
            !self.has_failed && waiting().any(|backlog| backlog.tombstone_bytes >= CONTINUOUS_BYTES);
        if is_continuous || (has_gathered && has_paused) {
            self.begin(waiting().map(|backlog| backlog.replica), None, now);
        }
    }

    /// Ends the current pass.
    pub(crate) fn end(&mut self, now: Instant) -> Option<Pass> {
        let pass = self.current.take()?;
        let pause = now.duration_since(pass.began).saturating_mul(PAUSE_FACTOR);
        self.ended = Some((now, pause.max(MIN_PAUSE).min(self.flush_interval)));
        self.has_failed = pass.failure.is_some();
        Some(pass)
    }

    /// Notes the bytes of samples that a replica has before it is rewritten.
    pub(crate) fn note_size(&mut self, replica: ReplicaId, bytes: u64) {
        let fullest = self.fullest.entry(replica).or_default();
        *fullest = bytes.max(*fullest);
    }

    /// Whether to compact a replica that has `bytes` of samples left. A replica is compacted on request, or when it has
    /// shrunk by more than a quarter. It isn't compacted more often, because a compaction rewrites all of its labels,
    /// and purges its log, so that any offline replica needs a snapshot.
    pub(crate) fn compacts(&mut self, replica: ReplicaId, bytes: u64) -> bool {
        let fullest = self.fullest.get(&replica).copied().unwrap_or_default();
        let compacts = self.is_requested() || bytes < fullest - fullest / 4;
        if compacts {
            self.fullest.remove(&replica);
        }
        compacts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(900);

    /// Simulates an hour in which there are always tombstones and each pass takes `pass_s` seconds. Returns the seconds
    /// at which passes begin.
    fn start_times(tombstone_bytes: u64, pass_s: u64, fails: bool) -> Vec<u64> {
        let mut passes = Passes::new(INTERVAL);
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let backlog = Backlog {
            replica: 7,
            tombstone_bytes,
            waits: true,
        };
        let mut found = Vec::new();
        let mut second = 0;
        while second < 3600 {
            passes.begin_if_due(&[backlog], at(second));
            if let Some(pass) = &mut passes.current {
                pass.failure = fails.then(String::new);
                found.push(second);
                second += pass_s;
                passes.end(at(second));
            }
            second += 1;
        }
        found
    }

    #[test]
    fn a_stream_of_deletions_leaves_pauses_between_passes() {
        assert_eq!(start_times(200, 1, false)[..3], [5, 36, 67]);
        assert_eq!(start_times(200, 20, false)[..3], [5, 225, 445]);
        assert_eq!(start_times(200, 600, false), [5, 1505, 3005]);
    }

    #[test]
    fn many_tombstones_leave_none_unless_the_pass_has_failed() {
        assert_eq!(start_times(CONTINUOUS_BYTES, 20, false)[..3], [0, 21, 42]);
        assert_eq!(start_times(CONTINUOUS_BYTES, 20, true)[..3], [0, 220, 440]);
    }

    #[test]
    fn small_deletions_add_up_to_a_compaction() {
        let mut passes = Passes::new(INTERVAL);
        let compacted = [100, 90, 80, 70].map(|bytes| {
            passes.note_size(7, bytes);
            passes.compacts(7, bytes - 10)
        });
        assert_eq!(compacted, [false, false, true, false]);
    }
}
