//! Tracks when each time range last changed, for the query cache and the fit cache.
//!
//! This information is kept in memory only. If a range isn't remembered, it counts as changed by the latest entry that
//! could have changed it. After a restart, that is the entry at which the state was loaded.
//!
//! A result that was correct at one entry is still correct at a later entry if none of its inputs has changed in
//! between. It doesn't matter which replicas were asked, as all of them apply the same log.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::StorageError;
use crate::shard::Shard;

const SPAN_BITS: u32 = 16;
/// The length of the time spans that are tracked here, which are not the spans of activity. It is about a minute, so
/// that the periodic writes of agents mark only the newest samples as changed. It is a power of two, so that a shift
/// finds the span.
pub const CHANGE_SPAN_MS: i64 = 1 << SPAN_BITS;
/// The maximum number of spans that are remembered. If samples arrive on time, that covers three days, and takes about
/// 100 KB.
const SPANS_MAX: usize = 4_096;
/// The maximum number of tenants whose deletions and backfills are tracked separately.
const TENANTS_MAX: usize = 1_024;
/// An empty range of spans.
const NONE: (i64, i64) = (i64::MAX, i64::MIN);

/// Records which entries last changed the samples. Deletions and backfills can affect long time ranges, so they are
/// tracked by tenant, and don't count as changes for other tenants.
#[derive(Debug)]
pub(crate) struct Changes {
    /// Ordinary writes, of all tenants together.
    written: Spans,
    /// The backfills of all tenants together. They count as changes only for tenants that have made a backfill.
    backfilled: Spans,
    tenants: BTreeMap<String, OfTenant>,
    /// The index of the entry that is being applied.
    entry: u64,
    /// Whether the part that is being applied is a backfill.
    is_backfill: bool,
    /// The first and the last of a range of consecutive spans that the entry has already changed.
    current: (i64, i64),
}

/// The indexes of the last entries that changed older samples of one tenant.
#[derive(Debug, Default)]
struct OfTenant {
    /// The last entry that may have changed any sample of the tenant.
    all: u64,
    backfill: u64,
}

/// The last change of each span of time.
#[derive(Debug, Default)]
struct Spans {
    /// For each span number, the index of the last entry that changed the span.
    spans: BTreeMap<i64, u64>,
    /// An upper bound on the index of the last entry that changed any span in a way that `spans` doesn't record, for
    /// example because the span was forgotten.
    others: u64,
}

impl Spans {
    fn note(&mut self, span: i64, entry: u64) {
        self.spans.insert(span, entry);
        if self.spans.len() > SPANS_MAX {
            self.forget();
        }
    }

    /// Forgets the quarter of the spans that changed longest ago. Most callers only ask about more recent changes.
    fn forget(&mut self) {
        let mut entries: Vec<u64> = self.spans.values().copied().collect();
        let (_, newest_forgotten, _) = entries.select_nth_unstable(SPANS_MAX / 4);
        self.others = self.others.max(*newest_forgotten);
        self.spans.retain(|_, entry| *entry > self.others);
    }
}

impl Changes {
    /// Starts from a state that was loaded at this entry, with no history of changes.
    pub(crate) fn after(entry: u64) -> Self {
        Self {
            written: Spans {
                spans: BTreeMap::new(),
                others: entry,
            },
            backfilled: Spans::default(),
            tenants: BTreeMap::new(),
            entry,
            is_backfill: false,
            current: NONE,
        }
    }

    /// Attributes the following changes to this entry.
    pub(crate) fn begin(&mut self, entry: u64) {
        self.entry = entry;
        self.is_backfill = false;
        self.current = NONE;
    }

    /// Attributes the following samples to a part of the entry.
    pub(crate) fn begin_part(&mut self, tenant: &str, is_backfill: bool) {
        if is_backfill != self.is_backfill {
            self.is_backfill = is_backfill;
            self.current = NONE;
        }
        if is_backfill {
            self.of(tenant).backfill = self.entry;
        }
    }

    /// Records that a sample with this time was stored. This is cheap, because the sample's span is nearly always in
    /// `current` already.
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
        if self.is_backfill {
            self.backfilled.note(span, self.entry)
        } else {
            self.written.note(span, self.entry)
        }
    }

    /// Records that any sample of a tenant may have changed.
    pub(crate) fn mark_all(&mut self, tenant: &str) {
        self.of(tenant).all = self.entry;
    }

    /// Records that any sample of any tenant may have changed.
    pub(crate) fn mark_everything(&mut self) {
        self.written.others = self.entry;
    }

    /// Returns the state of a tenant. If there is no room for a new tenant, the tenant that changed longest ago is
    /// forgotten, and its last change then counts as a change of all samples of all tenants.
    fn of(&mut self, tenant: &str) -> &mut OfTenant {
        if self.tenants.len() >= TENANTS_MAX && !self.tenants.contains_key(tenant) {
            let last = |own: &OfTenant| own.all.max(own.backfill);
            let oldest = self.tenants.values().map(last).min().unwrap_or(0);
            self.tenants.retain(|_, own| last(own) > oldest);
            self.written.others = self.written.others.max(oldest);
        }
        self.tenants.entry(tenant.to_owned()).or_default()
    }

    /// Returns the ranges within an inclusive window that may have changed after `entry`. They are ascending, inclusive
    /// and not adjacent.
    fn since(&self, tenant: &str, entry: u64, (start_ms, end_ms): (i64, i64)) -> Vec<(i64, i64)> {
        if start_ms > end_ms {
            return Vec::new();
        }
        let own = self.tenants.get(tenant);
        let backfilled = own.filter(|own| own.backfill > entry).map(|_| &self.backfilled);
        let relevant = || backfilled.into_iter().chain([&self.written]);
        if own.is_some_and(|own| own.all > entry) || relevant().any(|spans| spans.others > entry) {
            return vec![(start_ms, end_ms)];
        }
        let within = relevant().flat_map(|of| of.spans.range(start_ms >> SPAN_BITS..=end_ms >> SPAN_BITS));
        let spans: BTreeSet<i64> = within
            .filter(|(_, last)| **last > entry)
            .map(|(span, _)| *span)
            .collect();
        let mut changed: Vec<(i64, i64)> = Vec::new();
        for span in spans {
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

/// How a tenant's samples have changed since an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The index of the last entry applied.
    pub applied: u64,
    /// The time before which samples are gone, in Unix milliseconds.
    pub cut_ms: i64,
    /// The ranges in which samples may have been written or deleted, in Unix milliseconds. They are ascending,
    /// inclusive and not adjacent.
    pub stretches: Vec<(i64, i64)>,
}

impl Shard {
    /// Returns what has changed in an inclusive window of Unix milliseconds after the entry with this index. The result
    /// is meaningless if that entry isn't applied yet.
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
            cut_ms: state.watermark_ms(tenant),
            stretches: state.changes.since(tenant, entry, window_ms),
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
    fn only_what_changed_later_is_reported() {
        let mut changes = Changes::after(5);
        assert_eq!(
            changes.since("t", 4, (3, 7)),
            [(3, 7)],
            "nothing is known from before"
        );
        assert!(changes.since("t", 5, ALL).is_empty());
        mark(&mut changes, 6, [0, 1, SPAN, -1]);
        mark(&mut changes, 7, [4 * SPAN, 5 * SPAN - 1]);
        assert_eq!(
            changes.since("t", 5, ALL),
            [(-SPAN, 2 * SPAN - 1), (4 * SPAN, 5 * SPAN - 1)]
        );
        assert_eq!(changes.since("t", 6, ALL), [(4 * SPAN, 5 * SPAN - 1)]);
        assert!(changes.since("t", 7, ALL).is_empty());
        assert!(changes.since("t", 5, (2 * SPAN, 4 * SPAN - 1)).is_empty());
        assert!(changes.since("t", 0, (1, 0)).is_empty());
        mark(&mut changes, 8, [i64::MIN + 1, i64::MAX]);
        assert_eq!(changes.since("t", 7, ALL).len(), 2);
        changes.begin(9);
        changes.mark_all("t");
        assert_eq!(changes.since("t", 8, (3, 7)), [(3, 7)]);
        assert!(changes.since("t", 9, ALL).is_empty());
    }

    #[test]
    fn what_is_forgotten_counts_as_changed() {
        let mut changes = Changes::after(0);
        let spans = 3 * SPANS_MAX as i64;
        for span in 0..spans {
            mark(&mut changes, span as u64 + 1, [span * SPAN]);
            assert!(changes.written.spans.len() <= SPANS_MAX);
        }
        let last = spans as u64;
        assert_eq!(changes.since("t", last / 2, (0, 0)), [(0, 0)]);
        let newest = (spans - 100) * SPAN;
        assert_eq!(changes.since("t", last - 100, ALL), [(newest, spans * SPAN - 1)]);
    }

    #[test]
    fn deletions_and_backfills_count_only_for_their_tenant() {
        let mut changes = Changes::after(0);
        changes.begin(1);
        changes.mark_all("deletes");
        changes.begin_part("imports", true);
        changes.mark(0);
        changes.mark(SPAN);
        changes.begin_part("t", false);
        changes.mark(SPAN);
        assert_eq!(changes.since("t", 0, ALL), [(SPAN, 2 * SPAN - 1)]);
        assert_eq!(changes.since("imports", 0, ALL), [(0, 2 * SPAN - 1)]);
        assert_eq!(changes.since("deletes", 0, ALL), [ALL]);
        changes.begin(2);
        changes.begin_part("imports", true);
        (0..2 * SPANS_MAX as i64).for_each(|span| changes.mark(span * SPAN));
        assert_eq!(changes.since("imports", 1, ALL), [ALL]);
        assert!(changes.since("t", 1, ALL).is_empty());
    }

    #[test]
    fn a_forgotten_tenant_counts_for_all() {
        let mut changes = Changes::after(0);
        for entry in 1..=TENANTS_MAX as u64 + 1 {
            assert!(changes.since("t", 0, ALL).is_empty());
            changes.begin(entry);
            changes.mark_all(&entry.to_string());
        }
        assert_eq!(changes.tenants.len(), TENANTS_MAX);
        assert_eq!(changes.since("1", 0, ALL), [ALL]);
        assert!(changes.since("t", 1, ALL).is_empty());
    }
}
