//! How many shards a query reads at the same time.
//!
//! A query waits for memory only between two rounds, so it reads one shard in each while the results are large. Shards
//! whose reads mostly wait, for a distant node or for a replica that lags, are read together.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::ApiError;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::session::Session;

/// The most shards that one query reads concurrently.
pub(crate) const SHARDS_AT_A_TIME: usize = 16;
/// The results of one round should take no more memory than this.
const ROUND_BYTES: usize = 8 << 20;
/// Reading shards together gains little until a round has taken this long.
const SLOW_ROUND: Duration = Duration::from_millis(20);

/// The results of `read` for `shards`, in their order. Those of missing shards are empty. It blocks while it reads.
pub(crate) fn read_shards<T: Default, F: Future<Output = Result<T, ApiError>>>(
    runtime: &Handle,
    session: &Session,
    shards: impl IntoIterator<Item = u32>,
    bytes_of: impl Fn(&T) -> usize,
    read: impl Fn(u32) -> F,
) -> impl Iterator<Item = Result<T, ApiError>> {
    let mut rounds = Rounds::new(shards.into_iter().filter(|shard| !session.is_missing(*shard)));
    let results = std::iter::from_fn(move || runtime.block_on(rounds.next(&bytes_of, &read))).flatten();
    results.map(|(shard, result)| session.or_missing(shard, result))
}

struct Rounds<I> {
    shards: I,
    was_slow: bool,
    largest_bytes: usize,
}

impl<I: Iterator<Item = u32>> Rounds<I> {
    fn new(shards: I) -> Self {
        Rounds {
            shards,
            was_slow: false,
            largest_bytes: 1,
        }
    }

    async fn next<T, F: Future<Output = Result<T, ApiError>>>(
        &mut self,
        bytes_of: impl Fn(&T) -> usize,
        read: impl Fn(u32) -> F,
    ) -> Option<Vec<(u32, Result<T, ApiError>)>> {
        let most = if self.was_slow { SHARDS_AT_A_TIME } else { 1 };
        let count = (ROUND_BYTES / self.largest_bytes).clamp(1, most);
        let (began, read) = (Instant::now(), &read);
        let reads = self.shards.by_ref().take(count);
        let results = join_all(reads.map(|shard| async move { (shard, read(shard).await) })).await;
        self.was_slow |= began.elapsed() >= SLOW_ROUND;
        let sizes = results.iter().flat_map(|(_, result)| result).map(bytes_of);
        self.largest_bytes = sizes.fold(self.largest_bytes, usize::max);
        (!results.is_empty()).then_some(results)
    }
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
        assert_eq!(rounds_of(8, delay, 1_000).await, [1, 7]);
        assert_eq!(began.elapsed(), 2 * delay);
        assert_eq!(rounds_of(40, delay, 0).await, [1, 16, 16, 7]);
    }

    #[tokio::test(start_paused = true)]
    async fn quick_reads_and_large_results_take_a_round_each() {
        assert_eq!(rounds_of(4, SLOW_ROUND / 2, 1_000).await, [1; 4]);
        assert_eq!(rounds_of(4, SLOW_ROUND, ROUND_BYTES + 1).await, [1; 4]);
        assert_eq!(rounds_of(8, SLOW_ROUND, ROUND_BYTES / 3).await, [1, 3, 3, 1]);
    }
}
