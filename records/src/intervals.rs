//! Tells the consumers of a log when its records have arrived.

use crate::scan::Scanner;
use crate::store::Store;

impl Scanner {
    /// An index through which about `max_records` arrived after `after_index`, and at least one entry with records. It is the
    /// applied index if fewer arrived. Flushed entries are counted in steps of about a row group.
    pub fn arrivals(&self, after_index: u64, max_records: usize) -> u64 {
        let (intervals, mut records) = (self.view.intervals(), 0);
        let mut later = intervals.filter(|interval| interval.last_index > after_index);
        let enough = later.find(|interval| {
            records += interval.records;
            records >= max_records as u64
        });
        enough.map_or(self.applied_index(), |interval| interval.last_index)
    }
}

impl Store {
    /// [`Scanner::arrivals`] of the records as they are now.
    pub fn arrivals(&self, after_index: u64, max_records: usize) -> u64 {
        self.scanner().arrivals(after_index, max_records)
    }

    /// The last entry that has brought records, or 0.
    pub fn last_arrival(&self) -> u64 {
        let view = self.view();
        let last = view.intervals().last();
        last.map_or(0, |interval| interval.last_index)
    }

    /// An index through which all records have waited for `wait_ms`, by the end of the entries through `through_index`. If no
    /// later entry has records, that end is `now_ms`. Flushed entries are judged in steps of up to a minute.
    pub fn waited_through(&self, through_index: u64, now_ms: i64, wait_ms: i64) -> u64 {
        let (view, log_ms) = (self.view(), self.now_ms());
        let earlier = || {
            view.intervals()
                .take_while(|interval| interval.last_index <= through_index)
        };
        let has_later = view
            .intervals()
            .any(|interval| interval.last_index > through_index);
        let last = earlier().last().filter(|_| has_later);
        let end_ms = last.map_or(now_ms, |last| last.last_ms.min(now_ms));
        // What a wrong clock has stamped ahead would wait until that time.
        let waited = earlier().take_while(|interval| {
            interval.last_ms < end_ms.saturating_sub(wait_ms) || interval.last_ms > log_ms
        });
        waited.last().map_or(0, |interval| interval.last_index)
    }
}
