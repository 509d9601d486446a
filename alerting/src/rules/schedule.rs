//! When a group is evaluated: at the multiples of its interval, offset by a hash of its name, so that not all groups
//! are due at once.

/// The granularity of offsets. Offsets are whole seconds, so that groups that are due in the same second can share
/// their reads, writes and commits.
const STEP_MS: u64 = 1_000;

/// The offset of a group's evaluations within its interval. `name` should be unique in the cluster.
pub fn offset_ms(name: &str, interval_ms: i64) -> i64 {
    // The hash is FNV-1a, because its result is specified and so is the same in every version.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for byte in name.bytes() {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    let interval = interval_ms.max(1).unsigned_abs();
    i64::try_from(hash % interval / STEP_MS * STEP_MS).unwrap_or_default()
}

/// Returns the first evaluation time (tick) after `after_ms`.
pub fn next_tick(after_ms: i64, interval_ms: i64, offset_ms: i64) -> i64 {
    let interval_ms = interval_ms.max(1);
    let since = after_ms - offset_ms;
    (since.div_euclid(interval_ms) + 1) * interval_ms + offset_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_follow_each_other() {
        let offset = offset_ms("team/alerts", 15_000);
        assert!((0..15_000).contains(&offset) && offset % 1_000 == 0);
        let first = next_tick(1_000_000, 15_000, offset);
        assert!(first > 1_000_000 && first <= 1_015_000);
        assert_eq!(next_tick(first, 15_000, offset), first + 15_000);
        assert_eq!(next_tick(first - 1, 15_000, offset), first);
    }
}
