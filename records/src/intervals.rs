//! Reports when records arrived, for the code that processes them in log order.

use crate::scan::Scanner;
use crate::store::Store;

impl Scanner {
    /// Returns the index of the last entry of a batch that begins after `after_index` and has about `max_records`
    /// records. The batch has at least one entry with records. If fewer than `max_records` records have arrived after
    /// `after_index`, returns the applied index instead.
    ///
    /// For flushed entries, the end of the batch is only accurate to about a row group.
    pub fn arrivals(&self, after_index: u64, max_records: usize) -> u64 {
        let intervals = self.view.intervals();
        let mut records = 0;
        let mut later = intervals.filter(|interval| interval.last_index > after_index);
        let enough = later.find(|interval| {
            records += interval.records;
            records >= max_records as u64
        });
        enough.map_or(self.applied_index(), |interval| interval.last_index)
    }
}

impl Store {
    /// Calls [`Scanner::arrivals`] on the current state.
    pub fn arrivals(&self, after_index: u64, max_records: usize) -> u64 {
        self.scanner().arrivals(after_index, max_records)
    }

    /// Returns the index of the last entry that wrote records, or 0.
    pub fn last_arrival(&self) -> u64 {
        let view = self.view();
        let last = view.intervals().last();
        last.map_or(0, |interval| interval.last_index)
    }

    /// Returns an index, at most `through_index`, up to which all records arrived more than `wait_ms` before a
    /// reference time. Returns 0 if there are no such records.
    ///
    /// If an entry after `through_index` has records, the reference time is that of the last arrival at or before
    /// `through_index`, but at most `now_ms`. Otherwise the reference time is `now_ms`. For flushed entries, the result
    /// is only accurate to a minute.
    pub fn waited_through(&self, through_index: u64, now_ms: i64, wait_ms: i64) -> u64 {
        let view = self.view();
        let log_ms = self.now_ms();
        let earlier = || {
            view.intervals()
                .take_while(|interval| interval.last_index <= through_index)
        };
        let has_later = view
            .intervals()
            .any(|interval| interval.last_index > through_index);
        let last = earlier().last().filter(|_| has_later);
        let end_ms = last.map_or(now_ms, |last| last.last_ms.min(now_ms));
        // Records that a wrong clock has stamped in the future count as having waited long enough. Otherwise they would
        // have to wait until that future time.
        let waited = earlier().take_while(|interval| {
            interval.last_ms < end_ms.saturating_sub(wait_ms) || interval.last_ms > log_ms
        });
        waited.last().map_or(0, |interval| interval.last_index)
    }
}
