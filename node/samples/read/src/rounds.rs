//! Decides how many shards a query reads at the same time. The shards that are read together form a *round*.
//!
//! A query can wait for memory only between two rounds, so it reads one shard per round while the results are large. If
//! reads spend most of their time waiting for a distant node or a lagging replica, several reads run concurrently. If
//! reads are CPU-bound, they are divided among the query's threads, as far as the node has memory for their results.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use quorate_query::threads::each_on_a_thread;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::memory::QueryMemory;
use crate::session::Session;

/// The maximum number of shards that one query reads concurrently.
pub(crate) const SHARDS_AT_A_TIME: usize = 16;
/// The maximum factor by which the number of shards grows from one round to the next. It is limited because a few small
/// shards say little about the size of the others.
const GROWTH: usize = 4;
/// The results of one round should take no more memory than this.
const ROUND_BYTES: usize = 8 << 20;
/// Shards are read concurrently only after a round has waited at least this long, because shorter waits leave little to
/// gain.
const LONG_WAIT: Duration = Duration::from_millis(20);
/// Shards are read on several threads only if each takes at least this much CPU time. For a shorter read, starting and
/// joining a thread takes longer than the read itself.
const WORK_FOR_THREADS: Duration = Duration::from_micros(300);

/// Calls `read` for each of `shards`, and yields the results in the same order. Shards that are already known to be
/// missing from a partial response are skipped, and a shard that turns out to be missing yields an empty result. The
/// iterator blocks while it reads.
pub(crate) fn read_shards<T: Default + Send, F: Future<Output = Result<T, ApiError>>>(
    (runtime, threads): (&Handle, usize),
    (memory, session): (&Arc<QueryMemory>, &Session),
    shards: impl IntoIterator<Item = u32>,
    bytes_of: impl Fn(&T) -> usize,
    read: impl Fn(u32) -> F + Sync,
) -> impl Iterator<Item = Result<T, ApiError>> {
    let shards = shards.into_iter().filter(|shard| !session.is_missing(*shard));
    let mut rounds = Rounds::new(shards, threads, memory.bytes_for_threads());
    let round = move || {
        let received = session.received(memory);
        let results = if rounds.uses_threads() {
            rounds.next_on_threads(runtime, &bytes_of, &read)
        } else {
            runtime.block_on(rounds.next(&bytes_of, &read))
        }?;
        // Count the received bytes too, because a result such as a list of labels may be far smaller than the series
        // that another node has sent for it.
        rounds.note_bytes(received.bytes() as usize / results.len());
        Some(results)
    };
    let results = std::iter::from_fn(round).flatten();
    results.map(|(shard, result)| session.or_missing(shard, result))
}

struct Rounds<I> {
    shards: I,
    most: usize,
    largest_bytes: usize,
    threads: usize,
    /// The maximum number of shards in the next round that runs on several threads.
    most_on_threads: usize,
    /// The memory that the results of a round on several threads may take.
    bytes_for_threads: usize,
    /// Whether the last sequential round took at least `WORK_FOR_THREADS` of CPU time per shard.
    is_much_work: bool,
}

type Results<T> = Vec<(u32, Result<T, ApiError>)>;

async fn read_all<T, F: Future<Output = Result<T, ApiError>>>(
    shards: impl Iterator<Item = u32>,
    read: &impl Fn(u32) -> F,
) -> Results<T> {
    join_all(shards.map(|shard| async move { (shard, read(shard).await) })).await
}

impl<I: Iterator<Item = u32>> Rounds<I> {
    fn new(shards: I, threads: usize, bytes_for_threads: usize) -> Self {
        Rounds {
            shards,
            most: 1,
            largest_bytes: 1,
            threads,
            most_on_threads: threads.min(GROWTH),
            bytes_for_threads,
            is_much_work: false,
        }
    }

    /// Notes the memory that the read of a shard has taken.
    fn note_bytes(&mut self, bytes: usize) {
        self.largest_bytes = self.largest_bytes.max(bytes);
    }

    async fn next<T, F: Future<Output = Result<T, ApiError>>>(
        &mut self,
        bytes_of: impl Fn(&T) -> usize,
        read: impl Fn(u32) -> F,
    ) -> Option<Results<T>> {
        let count = (ROUND_BYTES / self.largest_bytes).clamp(1, self.most);
        let began = Instant::now();
        let (results, waited) = with_wait(read_all(self.shards.by_ref().take(count), &read)).await;
        if waited >= LONG_WAIT {
            self.most = (count * GROWTH).min(SHARDS_AT_A_TIME);
        }
        self.is_much_work = began.elapsed() >= waited + WORK_FOR_THREADS * count as u32;
        self.finish(results, bytes_of)
    }

    fn uses_threads(&self) -> bool {
        self.is_much_work && self.most == 1 && self.threads.min(self.shards_for_threads()) > 1
    }

    fn shards_for_threads(&self) -> usize {
        (self.bytes_for_threads / self.largest_bytes).min(self.most_on_threads.min(SHARDS_AT_A_TIME))
    }

    /// Reads the next round on several threads, and blocks until it is done.
    fn next_on_threads<T: Send, F: Future<Output = Result<T, ApiError>>>(
        &mut self,
        runtime: &Handle,
        bytes_of: impl Fn(&T) -> usize,
        read: impl Fn(u32) -> F + Sync,
    ) -> Option<Results<T>> {
        let count = self.shards_for_threads();
        self.most_on_threads = count * GROWTH;
        let shards: Vec<u32> = self.shards.by_ref().take(count).collect();
        let shares = shards.chunks(shards.len().div_ceil(self.threads).max(1));
        let mut shares = Vec::from_iter(shares.map(|shards| (shards, Vec::new())));
        each_on_a_thread(&mut shares, |(shards, results)| {
            *results = runtime.block_on(read_all(shards.iter().copied(), &read));
        });
        let results = shares.into_iter().flat_map(|(_, results)| results).collect();
        self.finish(results, bytes_of)
    }

    fn finish<T>(&mut self, results: Results<T>, bytes_of: impl Fn(&T) -> usize) -> Option<Results<T>> {
        for result in results.iter().flat_map(|(_, result)| result) {
            self.note_bytes(bytes_of(result));
        }
        (!results.is_empty()).then_some(results)
    }
}

/// Awaits `work`, and also returns how long it was pending. Only the pending time can be saved by reading shards
/// together: a local read computes on this thread, so it can't overlap with another read.
async fn with_wait<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let mut work = pin!(work);
    let mut waited = Duration::ZERO;
    let mut paused = Instant::now();
    let done = poll_fn(|context| {
        waited += paused.elapsed();
        let polled = work.as_mut().poll(context);
        paused = Instant::now();
        polled
    })
    .await;
    (done, waited)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    /// The number of shards in each round, if each read takes `delay` and returns `bytes`.
    async fn rounds_of(shards: u32, delay: Duration, bytes: usize) -> Vec<usize> {
        let mut rounds = Rounds::new(0..shards, 1, 0);
        let mut counts = Vec::new();
        let mut order = Vec::new();
        let read = |_| async move {
            tokio::time::sleep(delay).await;
            Ok(bytes)
        };
        while let Some(round) = rounds.next(|bytes| *bytes, read).await {
            counts.push(round.len());
            order.extend(round.into_iter().map(|(shard, _)| shard));
        }
        assert_eq!(order, Vec::from_iter(0..shards));
        counts
    }

    #[tokio::test(start_paused = true)]
    async fn a_distant_node_whose_replicas_lag_does_not_wait_for_each_shard_in_turn() {
        let began = Instant::now();
        // The delay stands for two round trips of a read: one for the local replica, and one for another node's.
        let delay = Duration::from_millis(810);
        assert_eq!(rounds_of(8, delay, 1_000).await, [1, 4, 3]);
        assert_eq!(began.elapsed(), 3 * delay);
        assert_eq!(rounds_of(40, delay, 0).await, [1, 4, 16, 16, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn quick_reads_and_large_results_take_a_round_each() {
        assert_eq!(rounds_of(4, LONG_WAIT / 2, 1_000).await, [1; 4]);
        assert_eq!(rounds_of(4, LONG_WAIT, ROUND_BYTES + 1).await, [1; 4]);
        assert_eq!(rounds_of(8, LONG_WAIT, ROUND_BYTES / 3).await, [1, 3, 3, 1]);
    }

    /// Returns, for each round, its shards and the number of threads that read them. Each read keeps its thread busy
    /// for a long time, and returns `bytes`.
    fn working_rounds(threads: usize, bytes: usize) -> Vec<(Vec<u32>, usize)> {
        let runtime = tokio::runtime::Builder::new_multi_thread().build().unwrap();
        let mut rounds = Rounds::new(0..8, threads, 1_000);
        let mut all = Vec::new();
        let read = |_| async {
            thread::sleep(WORK_FOR_THREADS);
            Ok(thread::current().id())
        };
        loop {
            let round = if rounds.uses_threads() {
                rounds.next_on_threads(runtime.handle(), |_| bytes, read)
            } else {
                runtime.block_on(rounds.next(|_| bytes, read))
            };
            let Some(round) = round else { return all };
            let (shards, readers): (Vec<u32>, std::collections::HashSet<_>) =
                round.into_iter().map(|(shard, id)| (shard, id.unwrap())).unzip();
            all.push((shards, readers.len()));
        }
    }

    #[test]
    fn work_is_divided_among_threads_in_order_as_far_as_there_is_memory() {
        assert_eq!(
            working_rounds(2, 10),
            [(vec![0], 1), (vec![1, 2], 2), (Vec::from_iter(3..8), 2)]
        );
        assert_eq!(
            working_rounds(8, 300),
            [(vec![0], 1), (vec![1, 2, 3], 3), (vec![4, 5, 6], 3), (vec![7], 1)]
        );
        for (threads, bytes) in [(1, 10), (8, 501)] {
            assert_eq!(
                working_rounds(threads, bytes),
                Vec::from_iter((0..8).map(|shard| (vec![shard], 1)))
            );
        }
    }

    #[tokio::test]
    async fn work_on_the_thread_of_the_query_is_no_wait() {
        let began = Instant::now();
        let ((), waited) = with_wait(async { thread::sleep(LONG_WAIT) }).await;
        assert!(waited + LONG_WAIT <= began.elapsed());
    }
}
