//! Upper bounds of the staleness of local replicas. The node polls the leaders for their read indexes. Once a replica
//! has applied such an index, its age counts from when that poll was sent.
//!
//! Times are counted since the machine started, including the time in which it slept. `Instant` doesn't include sleep,
//! so a machine that wakes up would consider its replicas as fresh as when it fell asleep.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::RwLock;
use quorate_cluster::groups::{LaggingReplicas, ReadIndexes};
use quorate_replica::Shards;
use quorate_runtime::next_tick;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// How often the leaders are asked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The poll interval while no query asks for staleness. If a query then needs a fresher replica, the query asks the
/// leader directly.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Polling slows down when no query has asked for staleness for this long.
const IDLE_AFTER: Duration = Duration::from_secs(10);

/// Returns the time since the machine started, including the time in which it slept.
fn since_start() -> Duration {
    let now = clock_gettime(ClockId::Boottime);
    // Neither field is ever negative.
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec.unsigned_abs() as u32)
}

#[derive(Debug, Clone, Copy)]
struct Poll {
    sent: Duration,
    index: u64,
}

#[derive(Debug, Default, Clone, Copy)]
struct ShardPolls {
    /// The newest poll that the replica has caught up with.
    reached: Option<Poll>,
    /// The poll that the replica has yet to catch up with.
    pending: Option<Poll>,
}

impl ShardPolls {
    /// Records the response to a poll. A pending poll is not replaced until the replica has reached it. Otherwise a
    /// replica that is always a little behind would never look fresh.
    fn polled(&mut self, poll: Poll, applied: u64) {
        self.settle(applied);
        if self.pending.is_none() {
            self.pending = Some(poll);
        }
        self.settle(applied);
    }

    fn settle(&mut self, applied: u64) {
        if let Some(pending) = self.pending
            && pending.index <= applied
        {
            self.reached = Some(pending);
            self.pending = None;
        }
    }

    /// Returns an upper bound of the age of a replica that has applied up to `applied`.
    fn age(mut self, applied: u64, now: Duration) -> Option<Duration> {
        self.settle(applied);
        // Check the index again, because the poll may have been reached by a previous replica of this shard on this
        // node, and not by the current replica.
        let reached = self.reached.filter(|poll| poll.index <= applied);
        reached.map(|poll| now.saturating_sub(poll.sent))
    }
}

/// Upper bounds of the age of local replicas.
#[derive(Default)]
pub struct Freshness {
    polls: RwLock<BTreeMap<u32, ShardPolls>>,
    /// When a query last asked for staleness.
    asked: RwLock<Duration>,
    /// Notified when a query asks again after [`IDLE_AFTER`].
    asked_again: Notify,
    pub(crate) lagging: LaggingReplicas,
}

impl Freshness {
    /// Returns an upper bound of the age of the local replica of `shard`, which has applied up to `applied`. Every
    /// write that was acknowledged longer ago than this age is visible in the replica. Returns `None` if the age is
    /// unknown, because the replica has not caught up with any poll yet.
    pub fn age(&self, shard: u32, applied: u64) -> Option<Duration> {
        let now = since_start();
        let before = std::mem::replace(&mut *self.asked.write(), now);
        if now.saturating_sub(before) >= IDLE_AFTER {
            self.asked_again.notify_one();
        }
        let polls = *self.polls.read().get(&shard)?;
        polls.age(applied, now)
    }

    /// Polls for all local replicas until cancelled.
    pub fn run(
        self: Arc<Self>,
        shards: Arc<Shards>,
        indexes: Arc<ReadIndexes>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Start with the short poll interval, because replicas open and elect their leaders in the first seconds.
            *self.asked.write() = since_start();
            loop {
                let sent = since_start();
                let wanted: Vec<u32> = shards.all().iter().map(|r| r.id()).collect();
                let (found, _) = indexes.try_once(&wanted, POLL_INTERVAL * 2).await;
                self.note(&shards, &wanted, sent, found);
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = self.next_poll() => {}
                }
            }
        })
    }

    async fn next_poll(&self) {
        if since_start().saturating_sub(*self.asked.read()) >= IDLE_AFTER {
            tokio::select! {
                () = next_tick(IDLE_POLL_INTERVAL) => {}
                () = self.asked_again.notified() => {}
            }
        } else {
            next_tick(POLL_INTERVAL).await;
        }
    }

    /// Records the read indexes that a poll has found for the shards `wanted`, which must be sorted.
    fn note(&self, shards: &Shards, wanted: &[u32], sent: Duration, found: BTreeMap<u32, u64>) {
        let mut polls = self.polls.write();
        polls.retain(|shard, _| wanted.binary_search(shard).is_ok());
        for (shard, index) in found {
            let Some(applied) = shards.get(shard).and_then(|r| r.storage().applied()) else {
                continue;
            };
            polls
                .entry(shard)
                .or_default()
                .polled(Poll { sent, index }, applied.index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_counts_from_the_sending_of_the_newest_reached_poll() {
        let poll = |n: u64, index| Poll {
            sent: Duration::from_millis(n),
            index,
        };
        let mut polls = ShardPolls::default();
        polls.polled(poll(0, 10), 9);
        assert!(polls.reached.is_none());
        // Later responses don't replace the pending poll.
        polls.polled(poll(1, 20), 9);
        polls.settle(15);
        assert_eq!(polls.reached.map(|p| p.index), Some(10));
        polls.polled(poll(2, 30), 40);
        assert_eq!(polls.reached.map(|p| p.index), Some(30));
        let now = Duration::from_millis(5);
        assert_eq!(polls.age(40, now), Some(Duration::from_millis(3)));
        assert_eq!(polls.age(29, now), None, "a new replica inherits nothing");
        polls.polled(poll(3, 50), 40);
        assert_eq!(polls.age(40, now), Some(Duration::from_millis(3)));
        assert_eq!(polls.age(50, now), Some(Duration::from_millis(2)));
    }

    /// Compares `since_start` with the kernel's uptime, which includes sleep.
    #[test]
    fn a_machine_that_sleeps_grows_older() {
        let uptime = || {
            let text = std::fs::read_to_string("/proc/uptime").unwrap();
            let seconds: f64 = text.split(' ').next().unwrap().parse().unwrap();
            Duration::from_secs_f64(seconds)
        };
        // The kernel counts in hundredths of a second.
        let step = Duration::from_millis(10);
        let before = uptime();
        let now = since_start();
        let after = uptime();
        assert!(
            before <= now && now <= after + step,
            "{before:?} {now:?} {after:?}"
        );
    }
}
