//! Sending one batch after another at a set pace, with a bounded number of them in flight.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

use super::now_ms;
use super::send::{MAX_IN_FLIGHT, Target, send};
use crate::history::Recorder;
use crate::values::{Batch, Kind};

/// The maximum delay of a late sample. The cluster accepts a sample that is up to half an hour older than the newest
/// sample of its series.
const LATEST_MS: i64 = 20 * 60 * 1_000;

/// A writer's batches, one after another.
#[derive(Debug)]
pub(super) struct Batches {
    next: Batch,
    rng: StdRng,
    /// The timestamps that were used, for a writer whose timestamps don't simply increase.
    used: BTreeSet<i64>,
}

impl Batches {
    pub(super) fn new(writer: u32, series: u32, seed: u64) -> Batches {
        Batches {
            next: Batch {
                writer,
                number: 0,
                series,
                timestamp_ms: 0,
            },
            rng: StdRng::seed_from_u64(seed),
            used: BTreeSet::new(),
        }
    }

    /// The next batch, to be sent now.
    pub(super) fn next(&mut self, now_ms: i64) -> Batch {
        let next = &mut self.next;
        next.timestamp_ms = match Kind::of(next.writer) {
            // The first batch is in order, so that later samples can be older than the series' newest sample. After
            // that, one batch in four is in order.
            Kind::Late if next.number > 0 && !self.rng.random_ratio(1, 4) => {
                now_ms - self.rng.random_range(1..LATEST_MS)
            }
            Kind::Late => now_ms,
            _ => now_ms.max(next.timestamp_ms + 1),
        };
        if Kind::of(next.writer) == Kind::Late {
            while !self.used.insert(next.timestamp_ms) {
                next.timestamp_ms += 1;
            }
        }
        let batch = *next;
        next.number += 1;
        batch
    }
}

/// Permits for requests in flight, handed out at a set pace.
#[derive(Debug)]
pub(super) struct Pace {
    permits: Arc<Semaphore>,
    interval: Duration,
    due: Instant,
    stopped: watch::Receiver<bool>,
}

impl Pace {
    pub(super) fn new(interval: Duration, stopped: watch::Receiver<bool>) -> Pace {
        Pace {
            permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            interval,
            due: Instant::now(),
            stopped,
        }
    }

    /// Waits until the next request is due, and returns its permit. Returns `None` when it is time to stop.
    pub(super) async fn next(&mut self) -> Option<OwnedSemaphorePermit> {
        let permits = self.permits.clone();
        let due = self.due;
        let interval = self.interval;
        let permit = async {
            tokio::time::sleep_until(due).await;
            permits.acquire_owned().await.ok()
        };
        if *self.stopped.borrow() {
            return None;
        }
        let permit = tokio::select! {
            permit = permit => permit,
            _ = self.stopped.changed() => None,
        };
        // Requests that were missed while the cluster stalled are not sent later.
        self.due = (due + interval).max(Instant::now());
        permit
    }

    /// Returns an additional permit as soon as one is free, without waiting until the next request is due.
    pub(super) async fn another(&self) -> Option<OwnedSemaphorePermit> {
        self.permits.clone().acquire_owned().await.ok()
    }

    /// Waits until every permit is free, which means that every outcome has been recorded.
    pub(super) async fn drain(self) {
        let _all = self.permits.acquire_many(MAX_IN_FLIGHT as u32).await;
    }
}

/// Sends a writer's batches until it is time to stop.
pub(super) async fn write_paced(
    mut batches: Batches,
    interval: Duration,
    target: Target,
    recorder: Recorder,
    stopped: watch::Receiver<bool>,
) {
    let mut pace = Pace::new(interval, stopped);
    while let Some(permit) = pace.next().await {
        send(batches.next(now_ms()), &target, &recorder, permit).await;
    }
    pace.drain().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_batches_are_within_the_window_and_never_at_one_time_twice() {
        let now_ms = 10_000_000;
        let mut batches = Batches::new(Kind::Late.writer(0), 3, 7);
        let all: Vec<Batch> = (0..5_000).map(|at| batches.next(now_ms + at)).collect();
        let times: BTreeSet<i64> = all.iter().map(|batch| batch.timestamp_ms).collect();
        assert_eq!(times.len(), all.len());
        assert_eq!(all[0].timestamp_ms, now_ms);
        let newest = times.last().unwrap();
        assert!(times.first().unwrap() > &(newest - 25 * 60 * 1_000));
        let in_order = all
            .windows(2)
            .filter(|pair| pair[0].timestamp_ms < pair[1].timestamp_ms);
        assert!((1_000..4_500).contains(&in_order.count()));
    }

    #[test]
    fn other_batches_are_in_order_even_if_the_clock_stands_still() {
        let mut batches = Batches::new(3, 3, 7);
        let all: Vec<Batch> = (0..10).map(|_| batches.next(50)).collect();
        assert!(
            all.windows(2)
                .all(|pair| pair[0].timestamp_ms < pair[1].timestamp_ms)
        );
        assert_eq!(all[9].number, 9);
    }
}
