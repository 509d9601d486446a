//! Timers for periodic work.

use std::sync::OnceLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::{Instant, Sleep};

/// Waits until the next multiple of `period` on a time grid that the whole process shares. The wait is at most
/// `period`. Periodic tasks then wake together, which matters because on an idle node the wake-up costs more than their
/// work.
pub fn next_tick(period: Duration) -> Sleep {
    let now = Instant::now();
    tokio::time::sleep_until(now + until_multiple(tick_time(now), period))
}

/// Converts an instant to the time on the grid of [`next_tick`]. That time starts from the Unix time at the first call,
/// and is monotonic from then on. So nodes whose clocks agree have the same ticks, although correctness doesn't depend
/// on this.
pub fn tick_time(at: Instant) -> Duration {
    static START: OnceLock<(Instant, Duration)> = OnceLock::new();
    let (start, unix_time) = *START.get_or_init(|| (at, unix_time()));
    unix_time + at.saturating_duration_since(start)
}

/// The time since the Unix epoch by the machine's clock.
pub fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the duration from the time `since` to the next multiple of `period`.
pub fn until_multiple(since: Duration, period: Duration) -> Duration {
    let into_ns = since.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    period - Duration::from_nanos(u64::try_from(into_ns).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ticks_that_begin_apart_end_together() {
        let period = Duration::from_secs(3_600);
        let first = next_tick(period).deadline();
        tokio::task::yield_now().await;
        assert_eq!(next_tick(period).deadline(), first);
        let longer = next_tick(2 * period).deadline();
        assert_eq!(until_multiple(tick_time(longer), 2 * period), 2 * period);
        assert!((first..=first + period).contains(&longer));
        assert_eq!(until_multiple(tick_time(first), period), period);
    }

    #[test]
    fn a_tick_is_never_due_twice() {
        let ms = Duration::from_millis;
        let waits = [0, 1, 9, 10, 25].map(|since| until_multiple(ms(since), ms(10)));
        assert_eq!(waits, [10, 9, 1, 10, 5].map(ms));
        assert_eq!(until_multiple(ms(7), Duration::ZERO), Duration::ZERO);
    }
}
