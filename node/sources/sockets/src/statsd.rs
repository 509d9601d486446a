//! Stores the metrics that StatsD has aggregated. Counters and timers are stored as deltas, so the shards add up the
//! values from all nodes.

use quorate_config::SocketProtocol;
use quorate_ingest::Pace;
use quorate_ingest::push::statsd;
use quorate_runtime::off_worker;

use crate::intake::Intake;

/// The maximum number of series in a write. With the longest labels, they still fit the default limits of a request.
const SERIES_AT_ONCE: usize = 4_000;

/// Flushes at each interval, and once more when the `readers` have ended.
pub(crate) async fn flush_until(intake: &Intake, readers: impl Future) {
    let config = &intake.config.sockets;
    if config.statsd_listen.is_none() {
        readers.await;
        return;
    }
    tokio::pin!(readers);
    let forget_ms = i64::try_from(config.statsd_forget_after.as_millis()).unwrap_or(i64::MAX);
    let mut time_ms = i64::MIN;
    let mut is_last = false;
    while !is_last {
        is_last = tokio::time::timeout(config.statsd_flush_interval, readers.as_mut())
            .await
            .is_ok();
        let now_ms = intake.clock.now_ms();
        time_ms = own_time_ms(intake.config.node_id, now_ms).max(time_ms + 1_000);
        let flushed = off_worker(true, || {
            intake.statsd.lock().flush(now_ms.saturating_sub(forget_ms))
        });
        for some in flushed.chunks(SERIES_AT_ONCE) {
            let _logged = intake
                .store(
                    SocketProtocol::Statsd,
                    time_ms,
                    0,
                    Pace::Prompt,
                    |context, batch| Ok(statsd::fill(some, context, batch)?),
                )
                .await;
        }
    }
}

/// Returns the latest time up to `now_ms` whose millisecond within the second is assigned to this node. If two nodes
/// used the same timestamp, their deltas would be mistaken for one delta that was sent twice.
fn own_time_ms(node_id: u64, now_ms: i64) -> i64 {
    // Multiplying by 337 gives each of 1,000 consecutive ids its own millisecond, because 337 and 1,000 have no common
    // factor. It also puts the milliseconds of the first node ids far apart.
    let own_ms = (node_id % 1_000 * 337).cast_signed();
    now_ms - (now_ms - own_ms).rem_euclid(1_000)
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_two_nodes_flush_at_one_time() {
        let mut times_ms: Vec<_> = (1..=1_000).map(|node| super::own_time_ms(node, 5_123)).collect();
        times_ms.sort_unstable();
        assert!(times_ms.into_iter().eq(4_124..=5_123));
    }
}
