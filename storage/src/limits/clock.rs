//! The log's time, and the retention cut that follows from it.

use quorate_fault::mutant;

use crate::limits::Limits;

/// For how long a shorter retention only hides samples, so that a mistake can be corrected. From format level 6 on.
pub const RETENTION_GRACE_MS: i64 = 3_600_000;

/// What apply needs besides series: replicated clocks and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The highest "now" of all entries, Unix milliseconds.
    pub(crate) now_ms: i64,
    /// Samples before it are gone. Only [`Self::set_limits`] moves it back.
    pub(crate) cut_ms: i64,
    /// The cut does not advance until then, because the retention was shortened.
    pub(crate) held_until_ms: i64,
    /// `None` until an entry set them.
    pub(crate) limits: Option<Limits>,
}

impl Clock {
    pub(crate) const START: Self = Self {
        now_ms: i64::MIN,
        cut_ms: i64::MIN,
        held_until_ms: i64::MIN,
        limits: None,
    };

    pub(crate) fn limits(&self) -> Limits {
        self.limits.unwrap_or_default()
    }

    /// Takes up new limits. If the cut goes back, the caller deletes what lies before the old one.
    pub(crate) fn set_limits(&mut self, limits: Limits) {
        if limits.active_series {
            if self
                .limits
                .is_some_and(|old| limits.retention_ms < old.retention_ms)
            {
                self.held_until_ms = self.grace_ends_ms();
            }
            self.cut_ms = self
                .cut_ms
                .min(self.now_ms.saturating_sub_unsigned(limits.retention_ms));
        }
        self.limits = Some(limits);
        self.advance(self.now_ms);
    }

    /// When the grace period ends for a retention that is shortened now.
    pub(crate) fn grace_ends_ms(&self) -> i64 {
        if mutant!("shorter_retention_drops_at_once") {
            return self.now_ms;
        }
        self.now_ms.saturating_add(RETENTION_GRACE_MS)
    }

    /// Samples before this time are neither read nor accepted, though they may still be stored.
    pub(crate) fn visible_ms(&self) -> i64 {
        self.cut_ms
            .max(self.now_ms.saturating_sub_unsigned(self.limits().retention_ms))
    }

    /// Takes an entry's time; both clocks only move forward.
    pub(crate) fn advance(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        if self.now_ms < self.held_until_ms {
            return;
        }
        let now_ms = match mutant!("retention_by_local_clock") {
            true => quorate_fault::local_now_ms(),
            false => self.now_ms,
        };
        self.cut_ms = self
            .cut_ms
            .max(now_ms.saturating_sub_unsigned(self.limits().retention_ms));
    }
}
