//! Decides whether this node's wall clock may be used for the timestamps of Raft entries (CLK-1).
//!
//! On every replica, the time of a Raft entry moves the shard's retention watermark, and the bounds beyond which
//! samples are too old or too new (STO-6). A single entry from a clock that jumped a year ahead would hide all of the
//! shard's data until the next entry. Clocks are compared with the other nodes only every second or two, which would
//! detect a wrong clock too late. So between comparisons, the wall clock is checked against the monotonic clock.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The maximum difference between a leader's clock and the clocks of its peers.
pub(super) const MAX_CLOCK_SKEW_MS: i64 = 60_000;
/// The maximum time between two comparisons. After a longer gap, the wall clock is distrusted, because the monotonic
/// clock may have jumped too.
const MAX_GAP: Duration = Duration::from_secs(10);

/// A reading of both clocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    /// Milliseconds since the Unix epoch.
    pub(super) wall_ms: i64,
    /// The monotonic clock at the same moment.
    pub(super) at: Instant,
}

/// The result of one comparison of clocks. The counts include this node if it is a voter of the meta group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Comparison {
    /// The number of voters of the meta group.
    pub(super) nodes: usize,
    /// The number of nodes that reported their time.
    pub(super) answered: usize,
    /// The number of nodes whose time is close enough to this node's clock.
    pub(super) agreeing: usize,
}

#[derive(Debug, Clone, Copy)]
struct Anchor {
    /// A reading that a majority agreed with.
    agreed: Reading,
    /// When clocks were last compared without finding a reason to distrust this node's clock.
    compared: Instant,
}

/// The last reading that a majority of the nodes agreed with.
#[derive(Debug, Default)]
pub(super) struct ClockAnchor(Mutex<Option<Anchor>>);

impl ClockAnchor {
    /// Records the result of a comparison. If a majority of the nodes disagrees with this node's clock, the clock is no
    /// longer trusted. If there is no majority either way, the clock stays trusted as long as it hasn't jumped since a
    /// majority last agreed with it. So a node that is down does not stop the others.
    pub(super) fn compared(&self, reading: Reading, found: Comparison) {
        let majority = |count: usize| 2 * count > found.nodes;
        let mut anchor = self.0.lock();
        if majority(found.agreeing) {
            *anchor = Some(Anchor {
                agreed: reading,
                compared: reading.at,
            });
        } else if majority(found.answered.saturating_sub(found.agreeing)) {
            *anchor = None;
        } else if let Some(anchor) = anchor.as_mut()
            && reading.at.saturating_duration_since(anchor.compared) <= MAX_GAP
        {
            anchor.compared = reading.at;
        }
    }

    /// Returns why a reading can't be trusted, or `None` if it can.
    pub(super) fn distrusts(&self, reading: Reading) -> Option<String> {
        let Some(anchor) = *self.0.lock() else {
            return Some("no majority of the nodes agrees with this node's clock; check NTP".into());
        };
        let gap = reading.at.saturating_duration_since(anchor.compared);
        if gap > MAX_GAP {
            return Some(format!(
                "this node's clock was last compared with the others' {gap:.0?} ago"
            ));
        }
        let passed = reading.at.saturating_duration_since(anchor.agreed.at);
        let passed_ms = i64::try_from(passed.as_millis()).unwrap_or(i64::MAX);
        let expected_ms = anchor.agreed.wall_ms.saturating_add(passed_ms);
        let off_ms = reading.wall_ms.saturating_sub(expected_ms);
        (off_ms.saturating_abs() > MAX_CLOCK_SKEW_MS)
            .then(|| format!("this node's clock jumped by {off_ms} ms; check NTP"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR_MS: i64 = 365 * 86_400_000;

    /// Returns a reading `passed_ms` after `start`, with the wall clock ahead by `ahead_ms`.
    fn at(start: Instant, passed_ms: u64, ahead_ms: i64) -> Reading {
        Reading {
            wall_ms: 1_700_000_000_000 + passed_ms as i64 + ahead_ms,
            at: start + Duration::from_millis(passed_ms),
        }
    }

    fn of_three(answered: usize, agreeing: usize) -> Comparison {
        Comparison {
            nodes: 3,
            answered,
            agreeing,
        }
    }

    /// CLK-1
    #[test]
    fn a_jump_between_comparisons_is_refused_at_once() {
        let start = Instant::now();
        let anchor = ClockAnchor::default();
        anchor.compared(at(start, 0, 0), of_three(3, 3));
        assert_eq!(anchor.distrusts(at(start, 500, 0)), None);
        assert_eq!(anchor.distrusts(at(start, 500, MAX_CLOCK_SKEW_MS)), None);
        for ahead_ms in [MAX_CLOCK_SKEW_MS + 1, YEAR_MS, -YEAR_MS, i64::MAX / 2] {
            assert!(anchor.distrusts(at(start, 500, ahead_ms)).is_some(), "{ahead_ms}");
        }
        // The next comparison shows that the other nodes disagree with the clock. It then stays distrusted even after
        // it jumps back, until a majority agrees with it.
        anchor.compared(at(start, 1_000, YEAR_MS), of_three(3, 1));
        assert!(anchor.distrusts(at(start, 1_000, 0)).is_some());
        anchor.compared(at(start, 2_000, 0), of_three(3, 3));
        assert_eq!(anchor.distrusts(at(start, 2_500, 0)), None);
    }

    #[test]
    fn a_jump_is_refused_while_a_node_is_down() {
        let start = Instant::now();
        let anchor = ClockAnchor::default();
        anchor.compared(at(start, 0, 0), of_three(3, 3));
        // Only one other node responds, and it disagrees. The comparison can't show which clock is wrong, but this
        // clock is distrusted because it jumped.
        for second in 1..=20 {
            anchor.compared(at(start, 1_000 * second, YEAR_MS), of_three(2, 1));
            assert!(anchor.distrusts(at(start, 1_000 * second, YEAR_MS)).is_some());
        }
        // Now take the view of the other node, which sees the same disagreement. Its clock did not jump, so that clock
        // stays trusted.
        let anchor = ClockAnchor::default();
        anchor.compared(at(start, 0, 0), of_three(3, 3));
        for second in 1..=20 {
            anchor.compared(at(start, 1_000 * second, 0), of_three(2, 1));
            assert_eq!(anchor.distrusts(at(start, 1_000 * second + 500, 0)), None);
        }
    }

    #[test]
    fn nothing_is_stamped_before_a_majority_agreed() {
        let start = Instant::now();
        let anchor = ClockAnchor::default();
        assert!(anchor.distrusts(at(start, 0, 0)).is_some());
        anchor.compared(at(start, 0, 0), of_three(1, 1));
        anchor.compared(at(start, 1_000, 0), of_three(2, 1));
        assert!(anchor.distrusts(at(start, 1_000, 0)).is_some());
        anchor.compared(at(start, 2_000, 0), of_three(2, 2));
        assert_eq!(anchor.distrusts(at(start, 2_000, 0)), None);
        // A cluster of one node has no peer to compare with, so the node's own clock is the majority.
        let alone = Comparison {
            nodes: 1,
            answered: 1,
            agreeing: 1,
        };
        let anchor = ClockAnchor::default();
        anchor.compared(at(start, 0, 0), alone);
        assert_eq!(anchor.distrusts(at(start, 0, 0)), None);
    }

    #[test]
    fn both_clocks_jumping_together_are_refused_until_compared() {
        let start = Instant::now();
        let anchor = ClockAnchor::default();
        anchor.compared(at(start, 0, 0), of_three(3, 3));
        assert!(anchor.distrusts(at(start, YEAR_MS as u64, 0)).is_some());
        // On its own, the node can't tell whether a year has really passed.
        anchor.compared(at(start, YEAR_MS as u64, 0), of_three(1, 1));
        assert!(anchor.distrusts(at(start, YEAR_MS as u64, 0)).is_some());
        anchor.compared(at(start, YEAR_MS as u64, 0), of_three(3, 3));
        assert_eq!(anchor.distrusts(at(start, YEAR_MS as u64, 0)), None);
    }
}
