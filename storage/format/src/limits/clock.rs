//! The log's time, and the retention watermark that follows from it.

use quorate_fault::mutant;
use quorate_series::MAX_CLOCK_LAG_MS;

use crate::limits::Limits;

/// The grace period after a retention is shortened. During it, samples are only hidden and not removed, so that a
/// mistake can be corrected. It applies from format level 6 on.
pub const RETENTION_GRACE_MS: i64 = 3_600_000;
/// The maximum time by which the removal time normally lags behind the log's time. With a larger lag, the log's time
/// may be wrong.
const MAX_NORMAL_DELAY_MS: i64 = 3_600_000;
/// The longest time for which a watermark is *held*, that is, kept from advancing. A restore holds it for this long.
const MAX_HOLD_MS: i64 = 24 * 3_600_000;

/// The replicated clocks and limits, which applying an entry needs besides the series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// The log's time: the highest `now_ms` of all entries since the last [`Self::set_back`], Unix milliseconds.
    pub now_ms: i64,
    /// The removal time, which decides which expired samples are removed. It is at most `now_ms`, and is `None` until
    /// an entry of format level 7 sets it.
    pub removal_ms: Option<i64>,
    /// The retention watermark: samples before this time are gone. Only [`Self::set_limits`] and [`Self::set_back`]
    /// move it back.
    pub watermark_ms: i64,
    /// The watermark does not advance until [`Self::expiry_ms`] reaches this time, because the retention was shortened
    /// or the shard was restored.
    pub held_until_ms: i64,
    /// The shard's limits, or `None` until an entry sets them.
    pub limits: Option<Limits>,
}

impl Clock {
    /// The clock before the first entry.
    pub const START: Self = Self {
        now_ms: i64::MIN,
        removal_ms: None,
        watermark_ms: i64::MIN,
        held_until_ms: i64::MIN,
        limits: None,
    };

    /// The limits in force.
    #[inline]
    pub fn limits(&self) -> Limits {
        self.limits.unwrap_or_default()
    }

    /// Returns the time from which watermarks are computed: the removal time if one is set, or else the log's time.
    #[inline]
    pub fn expiry_ms(&self) -> i64 {
        self.removal_ms
            .filter(|_| !mutant!("cut_follows_log_time"))
            .unwrap_or(self.now_ms)
    }

    /// Returns the time that decides which samples are refused as too old. Normally this is the log's time. If the
    /// log's time is so far ahead that it may be wrong, the removal time is used instead, because the senders' clocks
    /// may still be right.
    #[inline]
    pub(crate) fn admission_ms(&self) -> i64 {
        if self.now_ms.saturating_sub(self.expiry_ms()) > MAX_NORMAL_DELAY_MS {
            return self.expiry_ms();
        }
        self.now_ms
    }

    /// Advances the removal time, at most to the log's time. Does nothing unless `Limits::active_series` is set.
    pub fn allow_removal(&mut self, removal_ms: i64) {
        if self.limits().active_series {
            self.removal_ms = Some(self.expiry_ms().max(removal_ms.min(self.now_ms)));
            self.advance(self.now_ms);
        }
    }

    /// Whether an entry with the time `now_ms` shows that the leaders' clocks were set back. That is the case if it
    /// lags more than `MAX_CLOCK_LAG_MS` behind the log's time. Always false until there is a removal time.
    pub fn is_set_back_by(&self, now_ms: i64) -> bool {
        self.removal_ms.is_some()
            && self.now_ms.saturating_sub(now_ms) > MAX_CLOCK_LAG_MS
            && !mutant!("log_time_stays_ahead")
    }

    /// Sets the clock back to an earlier time. If the watermark goes back too, the caller has to delete the samples
    /// before the old watermark.
    pub fn set_back(&mut self, now_ms: i64) {
        self.removal_ms = Some(self.expiry_ms().min(now_ms));
        self.now_ms = now_ms;
        self.held_until_ms = self.held_until_ms.min(self.latest_hold_ms());
        let watermark_ms = self
            .expiry_ms()
            .saturating_sub_unsigned(self.limits().retention_ms);
        self.watermark_ms = self.watermark_ms.min(watermark_ms);
    }

    /// Returns the latest plausible end of a hold. A hold that ends later was set by a wrong clock.
    pub(crate) fn latest_hold_ms(&self) -> i64 {
        self.now_ms.saturating_add(MAX_HOLD_MS)
    }

    /// Applies new limits. If the watermark goes back, the caller has to delete the samples before the old watermark.
    pub fn set_limits(&mut self, limits: Limits) {
        if limits.active_series {
            if self
                .limits
                .is_some_and(|old| limits.retention_ms < old.retention_ms)
            {
                self.held_until_ms = self.grace_ends_ms();
            }
            self.watermark_ms = self
                .watermark_ms
                .min(self.expiry_ms().saturating_sub_unsigned(limits.retention_ms));
        }
        self.limits = Some(limits);
        self.advance(self.now_ms);
    }

    /// Returns the end of the grace period for a retention that is shortened now.
    pub(crate) fn grace_ends_ms(&self) -> i64 {
        if mutant!("shorter_retention_drops_at_once") {
            return self.expiry_ms();
        }
        self.expiry_ms().saturating_add(RETENTION_GRACE_MS)
    }

    /// Returns the time before which samples are hidden from reads, though they may still be stored.
    pub fn visible_ms(&self) -> i64 {
        self.watermark_ms
            .max(self.now_ms.saturating_sub_unsigned(self.limits().retention_ms))
    }

    /// Advances the log's time to `now_ms`, the time of an entry. The watermark advances too, unless it is held.
    /// Neither goes back.
    pub fn advance(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        if self.expiry_ms() < self.held_until_ms {
            return;
        }
        let now_ms = if mutant!("retention_by_local_clock") {
            quorate_fault::local_now_ms()
        } else {
            self.expiry_ms()
        };
        self.watermark_ms = self
            .watermark_ms
            .max(now_ms.saturating_sub_unsigned(self.limits().retention_ms));
    }
}
