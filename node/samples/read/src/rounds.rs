//! How many shards a query reads at the same time.
//!
//! A query waits for memory only between two rounds, so it reads one shard in each while the results are large. Shards
//! whose reads mostly wait, for a distant node or for a replica that lags, are read together.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::memory::QueryMemory;
use crate::session::Session;

/// The most shards that one query reads concurrently.
pub(crate) const SHARDS_AT_A_TIME: usize = 16;
/// A round has at most this many times the shards of the one before, because a few small shards say little of the others.
const GROWTH: usize = 4;
/// The results of one round should take no more memory than this.
const ROUND_BYTES: usize = 8 << 20;
/// Reading shards together gains little until a round has waited this long.
const LONG_WAIT: Duration = Duration::from_millis(20);

/// The results of `read` for `shards`, in their order. Those of missing shards are empty. It blocks while it reads.
pub(crate) fn read_shards<T: Default, F: Future<Output = Result<T, ApiError>>>(
    runtime: &Handle,
    (memory, session): (&Arc<QueryMemory>, &Session),
    shards: impl IntoIterator<Item = u32>,
    bytes_of: impl Fn(&T) -> usize,
    read: impl Fn(u32) -> F,
) -> impl Iterator<Item = Result<T, ApiError>> {
    let mut rounds = Rounds::new(shards.into_iter().filter(|shard| !session.is_missing(*shard)));
    let round = move || {
        let received = session.received(memory);
        let results = runtime.block_on(rounds.next(&bytes_of, &read))?;
        // A list of labels is far smaller than the series that another node has sent for it.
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
}

impl<I: Iterator<Item = u32>> Rounds<I> {
    fn new(shards: I) -> Self {
        Rounds {
            shards,
            most: 1,
            largest_bytes: 1,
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
    ) -> Option<Vec<(u32, Result<T, ApiError>)>> {
        let (count, read) = ((ROUND_BYTES / self.largest_bytes).clamp(1, self.most), &read);
        let reads = self.shards.by_ref().take(count);
        let (results, waited) = with_wait(join_all(
            reads.map(|shard| async move { (shard, read(shard).await) }),
        ))
        .await;
        if waited >= LONG_WAIT {
            self.most = (count * GROWTH).min(SHARDS_AT_A_TIME);
        }
        for result in results.iter().flat_map(|(_, result)| result) {
            self.note_bytes(bytes_of(result));
        }
        (!results.is_empty()).then_some(results)
    }
}

/// Also returns for how long `work` was pending. A local read works on this thread, so it can't overlap with another.
async fn with_wait<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let (mut work, mut waited, mut paused) = (pin!(work), Duration::ZERO, Instant::now());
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
    use super::*;

    /// The number of shards in each round, if each read takes `delay` and returns `bytes`.
    async fn rounds_of(shards: u32, delay: Duration, bytes: usize) -> Vec<usize> {
        let (mut rounds, mut counts, mut order) = (Rounds::new(0..shards), Vec::new(), Vec::new());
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
        // It waits one round trip for its own replica, and another one for the other node's.
        let (began, delay) = (Instant::now(), Duration::from_millis(810));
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

    #[tokio::test]
    async fn work_on_the_thread_of_the_query_is_no_wait() {
        let began = Instant::now();
        let ((), waited) = with_wait(async { std::thread::sleep(LONG_WAIT) }).await;
        assert!(waited + LONG_WAIT <= began.elapsed());
    }
}
