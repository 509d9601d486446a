//! Compaction: merges flushed blocks, and rewrites them without deleted samples. It works in the background on one
//! shard at a time, at a bounded rate. For *passes*, see the module `passes`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quorate_raft_log::ReplicaId;
use quorate_storage::{CompactedBlock, Compaction, Urgency};
use tokio::task::JoinHandle;

use super::cleanings::CleaningError;
use super::flush::{flush_and_purge, purge_flushed, swap};
use super::pace::Throttle;
use super::passes::{Backlog, Passes, Step, is_pressing};
use super::{RaftLog, Resources, ShardReplica, Shards};

/// The maximum number of index flushes per replica in one pass, so that the pass ends even if deletions keep coming.
/// One flush removes up to a quarter of a million deleted series from the index.
const INDEX_FLUSHES_MAX: u32 = 1_000;
/// After an ordinary merge (one that isn't part of a pass) has failed, no other ordinary merge begins for this long. A
/// retry would probably fail too, and each attempt may fill the disk.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);

/// What merges did since the start of the process.
#[derive(Debug, Default)]
pub struct CompactionStats {
    merges: AtomicU64,
    generations: AtomicU64,
    samples: AtomicU64,
    failures: AtomicU64,
}

impl CompactionStats {
    /// Name, help and value of each counter.
    pub fn counters(&self) -> [(&'static str, &'static str, u64); 4] {
        let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        [
            ("quorate_compactions", "Completed compactions", of(&self.merges)),
            (
                "quorate_compaction_generations",
                "Generations (sets of flushed samples) that compactions replaced",
                of(&self.generations),
            ),
            (
                "quorate_compaction_samples",
                "Samples that compactions wrote",
                of(&self.samples),
            ),
            (
                "quorate_compaction_failures",
                "Failed compactions, which leave their input in place",
                of(&self.failures),
            ),
        ]
    }
}

/// Frees the disk space that the purged entries of a node's logs still take.
pub trait LogSpace: Send + Sync {
    /// Closes the journal's current segment. Only closed segments can be removed, so this allows all entries that were
    /// written so far to be removed once they are purged.
    fn close_segment(&self);
    /// Removes the closed segments now, including those with entries that are not purged. Returns `false` if it has to
    /// be called again. This call blocks.
    fn remove_closed_segments(&self) -> io::Result<bool>;
    /// Frees the disk space that is still in use after the logs were reclaimed. This call blocks.
    fn release(&self) -> io::Result<()>;
}

/// The result of a job: a merged block that has yet to replace its inputs, `None` if there is nothing to apply, or why
/// the job failed.
type Outcome = Result<Option<(Arc<ShardReplica>, CompactedBlock)>, String>;

/// Work on a thread that may block.
struct Job {
    handle: JoinHandle<Outcome>,
    /// Set once the job has ended.
    outcome: Option<Outcome>,
    /// The step of a pass that the job belongs to, or `None` for an ordinary merge.
    step: Option<Step>,
}

/// Merges for all shards of a node.
pub(crate) struct Merges {
    shards: Arc<Shards>,
    log: RaftLog,
    space: Arc<dyn LogSpace>,
    stats: Arc<CompactionStats>,
    resources: Arc<dyn Resources>,
    throttle: Throttle,
    passes: Passes,
    running: Option<Job>,
    /// Whether the last job failed or did not take effect. If so, the next job waits for the caller's timer.
    has_failed: bool,
    /// When an ordinary merge last failed. A merge is *ordinary* if it isn't part of a pass.
    ordinary_failed_at: Option<Instant>,
    /// The shard that was merged last. The search for the next merge starts after it.
    last: u32,
    /// The number of ordinary merges since the last step of a pass.
    ordinary: usize,
}

impl Merges {
    pub(crate) fn new(
        (shards, log, space): (Arc<Shards>, RaftLog, Arc<dyn LogSpace>),
        stats: Arc<CompactionStats>,
        resources: Arc<dyn Resources>,
        throttle: Throttle,
        flush_interval: Duration,
    ) -> Merges {
        Merges {
            shards,
            log,
            space,
            stats,
            resources,
            throttle,
            passes: Passes::new(flush_interval),
            running: None,
            has_failed: false,
            ordinary_failed_at: None,
            last: 0,
            ordinary: 0,
        }
    }

    /// Whether no job is running, and neither a retry nor a pass is waiting to begin.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_none() && !self.has_failed && self.passes.is_idle()
    }

    /// Waits until there is a step to take: a job has ended, a pass has further steps, or a pass is requested. The
    /// future may be cancelled at any time.
    pub(crate) async fn news(&mut self) {
        let has_steps = self.passes.current.is_some() || self.shards.cleanings.waiting().is_some();
        if has_steps && self.running.is_none() && !self.has_failed {
            return tokio::task::yield_now().await;
        }
        let ended = async {
            match self.running.as_mut().filter(|job| job.outcome.is_none()) {
                // A panic aborts the process through the panic hook, so an error can only mean that the job was
                // cancelled at shutdown.
                Some(job) => job.outcome = Some((&mut job.handle).await.unwrap_or(Ok(None))),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = ended => {}
            () = self.shards.cleanings.news() => {}
        }
    }

    /// Applies the result of a finished job, and begins the next job. The caller must not flush meanwhile, because a
    /// shard accepts only one change at a time.
    pub(crate) async fn step(&mut self, all: &[Arc<ShardReplica>]) {
        let request = self.shards.cleanings.waiting();
        let presses = |replica: &Arc<ShardReplica>| is_pressing(replica.storage().tombstone_bytes());
        self.throttle.lift(request.is_some() || all.iter().any(presses));
        self.has_failed = match self.running.take_if(|job| job.outcome.is_some()) {
            Some(job) => !self.take_up(job).await,
            None => false,
        };
        if self.has_failed || self.running.is_some() || self.throttle.is_stopped() {
            return;
        }
        self.begin_pass(all);
        // Between two steps of a pass, there may be as many ordinary merges as there are replicas. So neither kind of
        // work starves the other.
        let is_their_turn = self.passes.current.is_none() || self.ordinary < all.len();
        if is_their_turn && self.begin_ordinary(all) {
            return;
        }
        self.ordinary = 0;
        match self.passes.current.as_mut().map(|pass| pass.steps.pop_front()) {
            Some(Some(step)) => self.take_step(step, all).await,
            Some(None) => self.end_pass(),
            None => {}
        }
    }

    fn begin_pass(&mut self, all: &[Arc<ShardReplica>]) {
        let request = self.shards.cleanings.waiting();
        if request.is_some() && !self.passes.is_requested() {
            let replicas = all.iter().map(|replica| replica.replica());
            self.passes.begin(replicas, request, Instant::now());
        } else if self.passes.current.is_none() {
            let backlogs: Vec<Backlog> = all.iter().map(|replica| backlog(replica)).collect();
            self.passes.begin_if_due(&backlogs, Instant::now());
        }
    }

    fn end_pass(&mut self) {
        if let Some(pass) = self.passes.end(Instant::now())
            && let Some(request) = pass.request
        {
            let error = pass.failure.map(CleaningError::Failed);
            self.shards.cleanings.complete(request, error);
        }
    }

    /// Begins an ordinary merge for the next shard that needs one. Returns whether one was due.
    fn begin_ordinary(&mut self, all: &[Arc<ShardReplica>]) -> bool {
        if self
            .ordinary_failed_at
            .is_some_and(|at| at.elapsed() < FAILURE_PAUSE)
        {
            return false;
        }
        let (behind, ahead): (Vec<_>, Vec<_>) = all.iter().partition(|replica| replica.id() > self.last);
        let mut turns = behind.into_iter().chain(ahead);
        let Some(replica) = turns.find(|replica| replica.storage().compaction_due()) else {
            return false;
        };
        self.last = replica.id();
        self.ordinary += 1;
        self.begin_compaction(replica.clone(), Compaction::Due, None);
        true
    }

    async fn take_step(&mut self, step: Step, all: &[Arc<ShardReplica>]) {
        // A replica that has left this node isn't found, and its step is skipped. Such a replica is erased as a whole
        // anyway.
        let find = |id: ReplicaId| all.iter().find(|replica| replica.replica() == id).cloned();
        match step {
            Step::List(id) => {
                if let Some(replica) = find(id) {
                    self.list(&replica).await;
                }
            }
            Step::Rewrite(id, day) => {
                if let Some(replica) = find(id) {
                    self.begin_compaction(replica, Compaction::Hidden(day), Some(step));
                }
            }
            Step::FlushIndex(id, left) => {
                if let Some(replica) =
                    find(id).filter(|replica| left > 0 && replica.storage().index_rewrite_due())
                    && self.flush(&replica).await
                {
                    self.do_next(Step::FlushIndex(id, left - 1));
                }
            }
            Step::Compact(id) => {
                if let Some(replica) = find(id) {
                    self.compact(replica).await;
                }
            }
            Step::Release => self.release().await,
        }
    }

    /// Flushes a replica, and returns whether the disk had space for the flush. If it didn't, the pass is marked as
    /// failed, but continues with the other replicas.
    async fn flush(&mut self, replica: &ShardReplica) -> bool {
        let flushed = flush_and_purge(replica, &self.log, &*self.resources).await;
        if let (Err(error), Some(pass)) = (flushed, &mut self.passes.current) {
            pass.failure
                .get_or_insert(format!("shard {}: {error}", replica.id()));
        }
        flushed.is_ok()
    }

    /// Queues the steps of the pass for a replica. The replica is flushed first, for two reasons. The flush makes its
    /// deletions durable. And only a flush retires series and advances the tenants' retention cutoffs that a merge
    /// uses.
    async fn list(&mut self, replica: &ShardReplica) {
        if !self.flush(replica).await {
            return;
        }
        let id = replica.replica();
        let shard = replica.storage();
        self.passes.note_size(id, shard.stats().flushed_bytes);
        let urgency = match self.passes.current.as_ref().and_then(|pass| pass.request) {
            Some(_) => Urgency::Now,
            None => Urgency::Background,
        };
        self.do_next(Step::Compact(id));
        self.do_next(Step::FlushIndex(id, INDEX_FLUSHES_MAX));
        for day in shard.rewrites(urgency).days.into_iter().rev() {
            self.do_next(Step::Rewrite(id, day));
        }
    }

    fn do_next(&mut self, step: Step) {
        if let Some(pass) = &mut self.passes.current {
            pass.steps.push_front(step);
        }
    }

    async fn compact(&mut self, replica: Arc<ShardReplica>) {
        let id = replica.replica();
        if !self.passes.compacts(id, replica.storage().stats().flushed_bytes) {
            return;
        }
        if let Some(pass) = &mut self.passes.current
            && pass.steps.back() != Some(&Step::Release)
        {
            pass.steps.push_back(Step::Release);
            self.space.close_segment();
        }
        // The flush also deletes replaced rows that readers were still using at the time of the replacement.
        if !self.flush(&replica).await {
            return;
        }
        purge_flushed(&replica).await;
        self.begin(Some(Step::Compact(id)), move || {
            let compacted = replica.storage().compact_deleted_rows();
            compacted.map(|()| None).map_err(|error| error.to_string())
        });
    }

    async fn release(&mut self) {
        // Sync the log first, because the journal removes nothing until its last purge is synced.
        let synced = self.log.write_rider(Vec::new()).await;
        let reclaimed = synced.and(self.log.reclaim().await);
        let space = self.space.clone();
        self.begin(Some(Step::Release), move || {
            let released = reclaimed.and_then(|()| space.release()).map(|()| None);
            released.map_err(|error| format!("the space of the log was not given back: {error}"))
        });
    }

    fn begin_compaction(&mut self, replica: Arc<ShardReplica>, compaction: Compaction, step: Option<Step>) {
        let mut pace = self.throttle.pace();
        self.begin(step, move || {
            let merged = replica
                .storage()
                .compact(compaction, &mut |bytes| pace.read(bytes));
            let merged = merged.map_err(|error| error.to_string())?;
            if pace.has_filled_disk {
                return Err(format!(
                    "a compaction of shard {} needs more free disk space; add some, or shorten the retention of all \
                     tenants by whole days, which needs none",
                    replica.id()
                ));
            }
            Ok(merged.map(|merged| (replica, merged)))
        });
    }

    fn begin(&mut self, step: Option<Step>, work: impl FnOnce() -> Outcome + Send + 'static) {
        self.running = Some(Job {
            handle: tokio::task::spawn_blocking(work),
            outcome: None,
            step,
        });
    }

    /// Applies the result of a finished job. Returns `false` if the job failed, or if its merge did not take effect.
    async fn take_up(&mut self, job: Job) -> bool {
        match job.outcome {
            Some(Ok(Some((replica, merged)))) => {
                if merged.needs_flush()
                    && let Err(error) = flush_and_purge(&replica, &self.log, &*self.resources).await
                {
                    self.note_failure(job.step, format!("shard {}: {error}", replica.id()));
                    return false;
                }
                let took_effect = self.put_in_place(&replica, merged).await;
                // If the merge took no effect, a snapshot or the retention has replaced its inputs. The step is
                // repeated, because the day may still hold hidden samples.
                if let Some(step) = job.step.filter(|_| !took_effect) {
                    self.do_next(step);
                }
                took_effect
            }
            Some(Err(error)) => {
                self.note_failure(job.step, error);
                false
            }
            Some(Ok(None)) | None => true,
        }
    }

    fn note_failure(&mut self, step: Option<Step>, error: String) {
        self.stats.failures.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(%error, "stored generations were not merged; they stay as they are");
        if step.is_none() {
            self.ordinary_failed_at = Some(Instant::now());
        } else if let Some(pass) = &mut self.passes.current {
            pass.failure.get_or_insert(error);
        }
    }

    /// Replaces the inputs of a merge with its result. Returns whether that took effect.
    async fn put_in_place(&self, replica: &ShardReplica, merged: CompactedBlock) -> bool {
        let inputs = merged.inputs() as u64;
        let samples = merged.samples();
        let swapped = swap(replica.storage(), merged, &self.log).await;
        let took_effect = swapped.unwrap_or_else(|error| {
            // Abort without a panic, as after a failed flush: the cause is the disk, so a backtrace would not help.
            tracing::error!(shard = replica.id(), %error, "a merge failed; stopping so that nothing is lost");
            std::process::abort();
        });
        if took_effect && inputs > 0 {
            self.stats.merges.fetch_add(1, Ordering::Relaxed);
            self.stats.generations.fetch_add(inputs, Ordering::Relaxed);
            self.stats.samples.fetch_add(samples, Ordering::Relaxed);
        }
        took_effect
    }

    /// Waits until the running merge has ended. A result that is not applied yet is discarded.
    pub(crate) async fn finish(&mut self) {
        self.shards
            .cleanings
            .complete(u64::MAX, Some(CleaningError::Stopping));
        if let Some(job) = self.running.take().filter(|job| job.outcome.is_none()) {
            let _ = job.handle.await;
        }
    }
}

fn backlog(replica: &ShardReplica) -> Backlog {
    let shard = replica.storage();
    let tombstone_bytes = shard.tombstone_bytes();
    Backlog {
        replica: replica.replica(),
        tombstone_bytes,
        waits: tombstone_bytes > 0
            || shard.index_rewrite_due()
            || !shard.rewrites(Urgency::Background).days.is_empty(),
    }
}
