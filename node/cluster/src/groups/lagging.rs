//! Decides how long a read waits for a replica on this node to catch up, before it asks another replica.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_replica::Group;
use tokio::time::Instant;

use crate::peers::Peers;

/// The usual wait. It is limited because a replica that is cut off, or out of space, may never catch up.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The wait for a replica that is unlikely to catch up. A query may read its shards one after the other, so it can't
/// wait `TIMEOUT` for each.
const SHORT_TIMEOUT: Duration = Duration::from_millis(10);
/// How long waits stay short after a timeout. This applies to all replicas of the node, because whatever delays one
/// replica usually delays the others too.
const SHORT_FOR: Duration = Duration::from_secs(5);

/// Remembers when a replica of this node last failed to catch up.
#[derive(Default)]
pub struct LaggingReplicas(Mutex<Option<Instant>>);

impl LaggingReplicas {
    /// Waits until the local replica has applied `index`, for at most `remaining`. Fails with an error that makes the
    /// read try another replica.
    pub async fn wait(
        &self,
        group: &Group,
        index: u64,
        peers: &Peers,
        remaining: Duration,
    ) -> Result<(), ApiError> {
        if group.applied().is_some_and(|at| at.index >= index) {
            return Ok(());
        }
        let round_trip = || {
            let round_trips = peers
                .others()
                .into_iter()
                .filter_map(|node| peers.round_trip(node));
            round_trips.min().unwrap_or_default()
        };
        let timeout = self.timeout(group.quorum_lost().is_some(), round_trip);
        let waited = group.wait_applied(index, timeout.min(remaining)).await;
        if waited.is_err() && timeout <= remaining {
            self.timed_out(timeout);
        }
        waited.map_err(|error| ApiError::new(ErrorCode::TooStale, error.to_string()))
    }

    /// Returns how long to wait for a replica. If the replica `is_cut_off` from its group, it gets no entries, so the
    /// wait is `SHORT_TIMEOUT`. After a recent timeout, the wait is `SHORT_TIMEOUT` plus one `round_trip`, but the
    /// added time is at most half of `TIMEOUT`. The round trip is added because reading from another replica would cost
    /// one too, and because a replica normally lags one round trip behind a distant leader.
    fn timeout(&self, is_cut_off: bool, round_trip: impl FnOnce() -> Duration) -> Duration {
        let has_failed = self.0.lock().is_some_and(|at| at.elapsed() < SHORT_FOR);
        if is_cut_off {
            SHORT_TIMEOUT
        } else if has_failed {
            SHORT_TIMEOUT + round_trip().min(TIMEOUT / 2)
        } else {
            TIMEOUT
        }
    }

    /// Records that a replica has not caught up within `timeout`. A timeout shorter than `TIMEOUT` is ignored, because
    /// it proves nothing, and counting it would keep the waits short forever.
    fn timed_out(&self, timeout: Duration) {
        if timeout == TIMEOUT {
            *self.0.lock() = Some(Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_query_waits_long_for_one_shard_at_most() {
        let lagging = LaggingReplicas::default();
        assert_eq!(lagging.timeout(true, Duration::default), SHORT_TIMEOUT);
        let began = Instant::now();
        for _ in 0..128 {
            let timeout = lagging.timeout(false, Duration::default);
            tokio::time::advance(timeout).await;
            lagging.timed_out(timeout);
        }
        assert_eq!(began.elapsed(), TIMEOUT + 127 * SHORT_TIMEOUT);
        tokio::time::advance(SHORT_FOR - 127 * SHORT_TIMEOUT).await;
        assert_eq!(lagging.timeout(false, Duration::default), TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_distant_node_waits_for_its_replica_as_long_as_another_one_would_take() {
        let lagging = LaggingReplicas::default();
        let round_trip = Duration::from_millis(400);
        lagging.timed_out(TIMEOUT);
        assert_eq!(lagging.timeout(false, || round_trip), round_trip + SHORT_TIMEOUT);
        assert_eq!(lagging.timeout(true, || round_trip), SHORT_TIMEOUT);
        assert!(lagging.timeout(false, || 10 * round_trip) < TIMEOUT);
    }
}
