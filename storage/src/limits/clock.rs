//! The log's time, and the retention cut that follows from it.

use quorate_fault::mutant;

use crate::limits::Limits;

/// What apply needs besides series: replicated clocks and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The highest "now" of all entries, Unix milliseconds.
    pub(crate) now_ms: i64,
    /// Samples before it are gone. Never goes back.
    pub(crate) cut_ms: i64,
    /// `None` until an entry set them.
    pub(crate) limits: Option<Limits>,
}

impl Clock {
    pub(crate) const START: Self = Self {
        now_ms: i64::MIN,
        cut_ms: i64::MIN,
        limits: None,
    };

    pub(crate) fn limits(&self) -> Limits {
        self.limits.unwrap_or_default()
    }

    /// Takes an entry's time; both clocks only move forward.
    pub(crate) fn advance(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        let now_ms = match mutant!("retention_by_local_clock") {
            true => quorate_fault::local_now_ms(),
            false => self.now_ms,
        };
        self.cut_ms = self
            .cut_ms
            .max(now_ms.saturating_sub_unsigned(self.limits().retention_ms));
    }
}
