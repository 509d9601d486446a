//! Decides whether to trust a time that was only guessed from a line's content. The goal is that a search around the
//! current time finds a line that was just written. The agent, syslog, Kafka and JSON lines share this rule.

use jiff::Timestamp;

const MINUTE_NS: u64 = 60_000_000_000;
/// How far a sender's clock may be ahead.
pub const MAX_AHEAD_NS: u64 = 10 * MINUTE_NS;
/// The start of 1971. An earlier time is assumed to come from a clock that was never set, because such a clock counts
/// from 1970.
pub const MIN_SET_NS: u64 = 365 * 24 * 60 * MINUTE_NS;
/// A time in September 2001. A backlog is assumed to be newer than this time. The bound catches the many clocks that
/// begin in 2000 if they were never set.
pub(super) const MIN_BACKLOG_NS: u64 = 1_000_000_000 * 1_000_000_000;
/// A line counts as late if it arrives more than this long after its stated time.
const MAX_DELAY_NS: u64 = MINUTE_NS;
/// The offsets of time zones are assumed to differ by multiples of this duration.
const ZONE_STEP_NS: u64 = 30 * MINUTE_NS;
/// The range of differences between the offsets of two time zones. Half an hour is excluded, because a line that is
/// half an hour late was far more likely delayed by an outage.
const ZONE_DISTANCES_NS: std::ops::RangeInclusive<u64> = 60 * MINUTE_NS..=26 * 60 * MINUTE_NS;

/// The name of the structured metadata that keeps the stated time of a line that is stored at its arrival time instead.
pub const STATED_TIME: &str = "stated_time";

/// A time that a line states.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guess {
    /// Nanoseconds since the Unix epoch.
    pub time_ns: u64,
    /// Whether the line names its time zone.
    pub has_zone: bool,
}

/// How a [`Guess`] compares with the arrival time of its line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The time is close to the arrival.
    Recent,
    /// The time is earlier than the arrival, as in a backlog.
    Late,
    /// The time would be recent in another zone. That may be a coincidence: if the lines around it are late, the caller
    /// should treat this line as late too.
    OtherZone,
    /// The line can't have been written at the stated time.
    Implausible,
}

impl Guess {
    /// Judges the time of a line that can't have been written before `earliest_ns`.
    #[inline]
    pub fn verdict(self, earliest_ns: u64, arrival_ns: u64) -> Verdict {
        // An arrival time in 1970 is useless for comparison, so trust the stated time. A Kafka message has such an
        // arrival time if its producer's clock is not set.
        if arrival_ns < MIN_SET_NS {
            return Verdict::Recent;
        }
        if self.time_ns < earliest_ns || self.time_ns > arrival_ns.saturating_add(MAX_AHEAD_NS) {
            return Verdict::Implausible;
        }
        let delay_ns = arrival_ns.saturating_sub(self.time_ns);
        if delay_ns <= MAX_DELAY_NS {
            return Verdict::Recent;
        }
        let distance_ns = (delay_ns + ZONE_STEP_NS / 2) / ZONE_STEP_NS * ZONE_STEP_NS;
        let is_a_zone_away =
            ZONE_DISTANCES_NS.contains(&distance_ns) && delay_ns.abs_diff(distance_ns) <= MAX_DELAY_NS;
        if is_a_zone_away && !self.has_zone {
            Verdict::OtherZone
        } else {
            Verdict::Late
        }
    }

    /// Formats the time as the value of [`STATED_TIME`].
    pub fn stated(self) -> String {
        let time = Timestamp::from_nanosecond(self.time_ns.into());
        time.map_or_else(|_| self.time_ns.to_string(), |time| time.to_string())
    }
}
