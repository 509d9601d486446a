//! Chooses the [gap](crate::block::Holding::gap) of an archived block: a time range in which the block has no records
//! of a tenant. The gap should cover the times that reads of recent data ask for, so that those reads can skip the
//! block.

use std::collections::BTreeMap;

use quorate_attribute::Window;

use crate::block::NO_GAP;

const HOUR_NS: u64 = 3_600_000_000_000;
const DAY_NS: u64 = 24 * HOUR_NS;
/// A record that starts more than this long after the last arrival of its block comes from a clock that is ahead.
const AHEAD_NS: u64 = HOUR_NS;

/// The times of one tenant's records in a block.
pub(crate) struct Times {
    /// Records that start after this time come from clocks that are ahead.
    usual_until_ns: u64,
    /// The time just after the end of all records that start by `usual_until_ns`.
    after_usual_ns: u64,
    /// The time ranges of the records from clocks that are ahead. The key is the binary logarithm of how far ahead the
    /// records are.
    ahead: BTreeMap<u32, Window>,
}

impl Times {
    pub(crate) fn new(last_arrival_ms: i64) -> Times {
        Times {
            usual_until_ns: to_ns(last_arrival_ms).saturating_add(AHEAD_NS),
            after_usual_ns: 0,
            ahead: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, start_ns: u64, duration_ns: u64) {
        let end_ns = start_ns.saturating_add(duration_ns);
        let Some(distance) = start_ns.saturating_sub(self.usual_until_ns).checked_ilog2() else {
            self.after_usual_ns = self.after_usual_ns.max(end_ns.saturating_add(1));
            return;
        };
        let window = self.ahead.entry(distance).or_insert(Window { start_ns, end_ns });
        window.start_ns = window.start_ns.min(start_ns);
        window.end_ns = window.end_ns.max(end_ns);
    }

    /// Returns the time range without records that is most useful from `now_ms` on. The near future counts more than
    /// the far future, because the block may expire before a distant gap is reached. For example, with `now_ms` as
    /// day 1, a gap from day 1 to day 10 is worth as much as a gap from day 10 to day 100.
    pub(crate) fn best_gap(&self, now_ms: i64) -> Window {
        if self.ahead.is_empty() && self.after_usual_ns < u64::MAX {
            return Window {
                start_ns: self.after_usual_ns,
                end_ns: u64::MAX,
            };
        }
        let distance = |time_ns: u64| time_ns.saturating_sub(to_ns(now_ms)) as f64 + DAY_NS as f64;
        let mut best = NO_GAP;
        let mut best_worth = 0.0;
        let mut start_ns = self.after_usual_ns;
        for records in self.ahead.values() {
            let end_ns = records.start_ns - 1;
            let worth = distance(end_ns) / distance(start_ns);
            if start_ns <= end_ns && worth > best_worth {
                best = Window { start_ns, end_ns };
                best_worth = worth;
            }
            start_ns = start_ns.max(records.end_ns.saturating_add(1));
        }
        best
    }
}

fn to_ns(time_ms: i64) -> u64 {
    u64::try_from(time_ms).unwrap_or(0).saturating_mul(1_000_000)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ARRIVAL_MS: i64 = 1_800_000_000_000;

    /// Returns the bounds of the gap in hours after the records' arrival. `ahead` says how many hours ahead each record
    /// is.
    fn gap_hours(ahead: &[u64], archived_after_hours: i64) -> (u64, u64) {
        let mut times = Times::new(ARRIVAL_MS);
        for hours in ahead {
            times.add(to_ns(ARRIVAL_MS) + hours * HOUR_NS, 0);
        }
        let gap = times.best_gap(ARRIVAL_MS + archived_after_hours * 3_600_000);
        let hours = |time_ns| (time_ns + 1 - to_ns(ARRIVAL_MS)) / HOUR_NS;
        (hours(gap.start_ns), hours(gap.end_ns))
    }

    #[test]
    fn the_gap_is_the_one_in_which_the_next_weeks_lie() {
        assert_eq!(gap_hours(&[0, 8_760], 0), (0, 8_760));
        assert_eq!(gap_hours(&[0, 2, 8_760], 0), (2, 8_760));
        assert_eq!(gap_hours(&[0, 2, 9, 8_760, 87_600], 0), (9, 8_760));
        assert_eq!(gap_hours(&[0, 720, 8_760], 24), (0, 720));
        assert_eq!(gap_hours(&[0, 720, 8_760], 840), (720, 8_760));
    }

    proptest! {
        #[test]
        fn no_record_touches_the_gap(records in prop::collection::vec((any::<u64>(), any::<u64>(), 0..64u32), 0..20)) {
            let arrival_ns = to_ns(ARRIVAL_MS);
            let records = Vec::from_iter(records.into_iter().map(|(ahead, duration, shift)| {
                (arrival_ns.saturating_add(ahead >> shift), duration >> shift >> 2)
            }));
            let mut times = Times::new(ARRIVAL_MS);
            records.iter().for_each(|(start_ns, duration_ns)| times.add(*start_ns, *duration_ns));
            let gap = times.best_gap(ARRIVAL_MS);
            for (start_ns, duration_ns) in records {
                let is_apart = start_ns.saturating_add(duration_ns) < gap.start_ns || start_ns > gap.end_ns;
                prop_assert!(is_apart || gap.start_ns > gap.end_ns);
            }
        }
    }
}
