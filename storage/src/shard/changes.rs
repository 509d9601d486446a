//! When each time range last changed, for the query cache.
//!
//! This is kept in memory only. A stretch that isn't remembered counts as changed by the latest entry that may have
//! done so: after a start, by the entry at which the state was loaded. An answer that was right at an entry is
//! right at a later one if nothing it was computed from has changed in between. It doesn't matter which replicas
//! were asked, as all apply the same log.

use std::collections::BTreeMap;

use crate::error::StorageError;
use crate::shard::Shard;

const SPAN_BITS: u32 = 16;
/// The length of the stretches that are told apart: about a minute, so that what agents send now and then leaves all but
/// the newest samples untouched. A power of two, so that apply tells them apart by a shift.
pub const CHANGE_SPAN_MS: i64 = 1 << SPAN_BITS;
/// The most stretches that are remembered: three days of samples that come in time, in some 100 KB.
const SPANS_MAX: usize = 4_096;
/// No span lies between these.
const NONE: (i64, i64) = (i64::MAX, i64::MIN);

/// The last change of each span of time, of all tenants together.
#[derive(Debug)]
pub(crate) struct Changes {
    /// By the span's number, the index of the last entry that changed it.
    spans: BTreeMap<i64, u64>,
    /// An upper bound of the last change of every span that is not in `spans`.
    others: u64,
    /// The entry that is being applied.
    entry: u64,
    /// The first and the last of some spans in a row that it has changed.
    current: (i64, i64),
}

impl Changes {
    /// Starts from a state that was loaded at this entry, with no history of changes.
    pub(crate) fn after(entry: u64) -> Self {
        Self {
            spans: BTreeMap::new(),
            others: entry,
            entry,
            current: NONE,
        }
    }

    /// Attributes the following changes to this entry.
    pub(crate) fn begin(&mut self, entry: u64) {
        self.entry = entry;
        self.current = NONE;
    }

    /// A sample of this time was stored. Nearly always its span is noted already.
    #[inline]
    pub(crate) fn mark(&mut self, timestamp_ms: i64) {
        let span = timestamp_ms >> SPAN_BITS;
        if span < self.current.0 || span > self.current.1 {
            self.note(span);
        }
    }

    #[inline(never)]
    fn note(&mut self, span: i64) {
        self.current = match self.current {
            (first, last) if span - 1 == last => (first, span),
            (first, last) if span + 1 == first => (span, last),
            _ => (span, span),
        };
        self.spans.insert(span, self.entry);
        if self.spans.len() > SPANS_MAX {
            self.forget();
        }
    }

    /// Any sample may have changed.
    pub(crate) fn mark_all(&mut self) {
        self.spans.clear();
        self.others = self.entry;
    }

    /// Forgets the quarter of the spans that changed longest ago. Most callers ask about a later state.
    fn forget(&mut self) {
        let mut entries: Vec<u64> = self.spans.values().copied().collect();
        let (_, newest_forgotten, _) = entries.select_nth_unstable(SPANS_MAX / 4);
        self.others = self.others.max(*newest_forgotten);
        self.spans.retain(|_, entry| *entry > self.others);
    }

    /// The stretches of an inclusive window that may have changed after an entry: ascending, inclusive, apart.
    fn since(&self, entry: u64, (start_ms, end_ms): (i64, i64)) -> Vec<(i64, i64)> {
        if start_ms > end_ms {
            return Vec::new();
        }
        if self.others > entry {
            return vec![(start_ms, end_ms)];
        }
        let mut changed: Vec<(i64, i64)> = Vec::new();
        for (span, last) in self.spans.range(start_ms >> SPAN_BITS..=end_ms >> SPAN_BITS) {
            if *last <= entry {
                continue;
            }
            let first_ms = span << SPAN_BITS;
            let last_ms = first_ms + (CHANGE_SPAN_MS - 1);
            match changed.last_mut() {
                Some((_, before_ms)) if before_ms.saturating_add(1) == first_ms => *before_ms = last_ms,
                _ => changed.push((first_ms, last_ms)),
            }
        }
        changed
    }
}

/// What has become of a tenant's samples since an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The index of the last entry applied.
    pub applied: u64,
    /// Samples before it are gone, Unix milliseconds.
    pub cut_ms: i64,
    /// Where samples may have come or been deleted: inclusive stretches in Unix milliseconds, ascending and apart.
    pub stretches: Vec<(i64, i64)>,
}

impl Shard {
    /// What has changed in an inclusive window of Unix milliseconds after the entry with this index. Means nothing if
    /// that isn't applied yet.
    pub fn changed_since(
        &self,
        tenant: &str,
        entry: u64,
        window_ms: (i64, i64),
    ) -> Result<Changed, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        Ok(Changed {
            applied: state.applied.map_or(0, |position| position.index),
            cut_ms: state.cut_ms(tenant),
            stretches: state.changes.since(entry, window_ms),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPAN: i64 = CHANGE_SPAN_MS;
    const ALL: (i64, i64) = (i64::MIN, i64::MAX);

    fn mark(changes: &mut Changes, entry: u64, times: impl IntoIterator<Item = i64>) {
        changes.begin(entry);
        times.into_iter().for_each(|time| changes.mark(time));
    }

    #[test]
    fn only_what_changed_later_is_told() {
        let mut changes = Changes::after(5);
        assert_eq!(changes.since(4, (3, 7)), [(3, 7)], "nothing is known from before");
        assert!(changes.since(5, ALL).is_empty());
        mark(&mut changes, 6, [0, 1, SPAN, -1]);
        mark(&mut changes, 7, [4 * SPAN, 5 * SPAN - 1]);
        assert_eq!(
            changes.since(5, ALL),
            [(-SPAN, 2 * SPAN - 1), (4 * SPAN, 5 * SPAN - 1)]
        );
        assert_eq!(changes.since(6, ALL), [(4 * SPAN, 5 * SPAN - 1)]);
        assert!(changes.since(7, ALL).is_empty());
        assert!(changes.since(5, (2 * SPAN, 4 * SPAN - 1)).is_empty());
        assert!(changes.since(0, (1, 0)).is_empty());
        mark(&mut changes, 8, [i64::MIN + 1, i64::MAX]);
        assert_eq!(changes.since(7, ALL).len(), 2);
        changes.begin(9);
        changes.mark_all();
        assert_eq!(changes.since(8, (3, 7)), [(3, 7)]);
        assert!(changes.since(9, ALL).is_empty());
    }

    #[test]
    fn what_is_forgotten_counts_as_changed() {
        let mut changes = Changes::after(0);
        let spans = 3 * SPANS_MAX as i64;
        for span in 0..spans {
            mark(&mut changes, span as u64 + 1, [span * SPAN]);
            assert!(changes.spans.len() <= SPANS_MAX);
        }
        let last = spans as u64;
        assert_eq!(changes.since(last / 2, (0, 0)), [(0, 0)]);
        let newest = (spans - 100) * SPAN;
        assert_eq!(changes.since(last - 100, ALL), [(newest, spans * SPAN - 1)]);
    }
}
