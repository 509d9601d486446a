//! The archived days of a selection. The object store is asked only when samples are first read, and then for all
//! series together.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_archive::Archive;
use quorate_fault::mutant;
use quorate_series::SampleColumns;

use crate::disk::archived::Archived;
use crate::disk::row_group::{ArchivedRows, Window, unreadable};
use crate::disk::rows::{ReplicaKey, RowGroupKey, RowGroupKind, SeriesKey};
use crate::entry::ArchivedDay;
use crate::error::StorageError;

/// What is needed to find the rows of a series in the archive.
#[derive(Clone, Copy, Debug)]
pub(super) struct ArchiveLookup {
    pub(super) key: SeriesKey,
    pub(super) life_ms: (i64, i64),
    pub(super) with_histograms: bool,
}

impl ArchiveLookup {
    /// Returns the indexes of the days that overlap the series' time range. `days` must be ascending, and `times`
    /// returns the first and the last time of a day.
    fn days_among<T>(&self, days: &[T], times: impl Fn(&T) -> (i64, i64)) -> Range<usize> {
        let first = days.partition_point(|day| times(day).1 < self.life_ms.0);
        first..first + days[first..].partition_point(|day| times(day).0 <= self.life_ms.1)
    }

    fn listed_days(&self, days: &[ArchivedDay]) -> Range<usize> {
        self.days_among(days, |day| (day.min_ms, day.max_ms))
    }

    fn opened_days(&self, days: &[ArchivedRows]) -> Range<usize> {
        self.days_among(days, |day| (day.block.min_ms, day.block.max_ms))
    }
}

#[derive(Debug)]
struct Opened {
    days: Vec<ArchivedRows>,
    /// Whether the frames of all series fit into the cache.
    is_prefetched: bool,
}

#[derive(Debug)]
pub(super) struct ArchivedView {
    archive: Arc<dyn Archive>,
    key: ReplicaKey,
    state: Arc<Archived>,
    window_ms: (i64, i64),
    /// The archived days in the window, ascending. There is at least one.
    days: Vec<ArchivedDay>,
    selected: Mutex<Vec<ArchiveLookup>>,
    opened: OnceLock<Result<Opened, StorageError>>,
}

impl ArchivedView {
    /// Creates a view, or returns `None` if no archived day lies in the window.
    pub(super) fn new(
        archive: &Arc<dyn Archive>,
        key: ReplicaKey,
        state: &Arc<Archived>,
        window_ms: (i64, i64),
    ) -> Option<Self> {
        let days = Vec::from_iter(state.within(window_ms).copied());
        (!days.is_empty()).then(|| Self {
            archive: archive.clone(),
            key,
            state: state.clone(),
            window_ms,
            days,
            selected: Mutex::default(),
            opened: OnceLock::new(),
        })
    }

    fn may_have(&self, series: &ArchiveLookup) -> bool {
        !series.listed_days(&self.days).is_empty()
    }

    /// Records that a series belongs to the selection, so that its frames are prefetched with the first read. Ignores a
    /// series whose time range overlaps none of the days.
    pub(super) fn select(&self, series: ArchiveLookup) {
        if self.may_have(&series) {
            self.selected.lock().push(series);
        }
    }

    /// Calls `read` for each day that may have samples of a series, in order.
    pub(super) fn each_day(
        &self,
        series: ArchiveLookup,
        mut read: impl FnMut(&ArchivedRows, Window<'_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        if !self.may_have(&series) {
            return Ok(());
        }
        let opened = match self.opened.get_or_init(|| self.open()) {
            Err(_) if mutant!("archived_day_skipped_on_error") => return Ok(()),
            opened => opened.as_ref().map_err(Clone::clone)?,
        };
        let days = &opened.days[series.opened_days(&opened.days)];
        if !opened.is_prefetched {
            self.prefetch(days, &[series])?;
        }
        let (start_ms, end_ms) = self.window_ms;
        let mask = self.state.tombstones.within(series.key.series, i64::MIN, end_ms);
        let window = Window {
            start_ms,
            end_ms,
            mask: &mask,
        };
        days.iter()
            .try_for_each(|day| read(day, window).map_err(|error| day.blame(error)))
    }

    fn open(&self) -> Result<Opened, StorageError> {
        let mut selected = std::mem::take(&mut *self.selected.lock());
        selected.sort_unstable_by_key(|series| (series.key.metric, series.key.series));
        let mut is_needed = vec![false; self.days.len()];
        selected
            .iter()
            .for_each(|one| is_needed[one.listed_days(&self.days)].fill(true));
        let needed = self
            .days
            .iter()
            .zip(is_needed)
            .filter(|(_, is_needed)| *is_needed);
        let needed = Vec::from_iter(needed.map(|(day, _)| *day));
        let days = ArchivedRows::open(&self.archive, self.key.shard, &needed)?;
        let is_prefetched = self.prefetch(&days, &selected)?;
        Ok(Opened { days, is_prefetched })
    }

    /// Prefetches the frames that `series` have in `days`, and returns whether all of them fit into the cache. `series`
    /// must be in the order of their keys.
    fn prefetch(&self, days: &[ArchivedRows], series: &[ArchiveLookup]) -> Result<bool, StorageError> {
        let (Some(first), Some(last)) = (days.first(), days.last()) else {
            return Ok(true);
        };
        // Each day's frames are collected in ascending order, so that adjacent frames share a request.
        let mut by_day = vec![Vec::new(); days.len()];
        let mut add = |at: usize, range: Range<usize>| {
            let frames: &mut Vec<usize> = &mut by_day[at];
            let next = frames.last().map_or(0, |last| last + 1);
            frames.extend(range.start.max(next)..range.end);
        };
        for kind in RowGroupKind::ALL {
            let is_of_floats = kind == RowGroupKind::Values;
            for one in series.iter().filter(|one| is_of_floats || one.with_histograms) {
                let has_kind = |at: &usize| is_of_floats || days[*at].block.histogram_row_groups > 0;
                for at in one.opened_days(days).filter(has_kind) {
                    add(at, self.frames_of(&days[at], kind, one.key));
                }
            }
        }
        days.iter()
            .enumerate()
            .for_each(|(at, day)| add(at, day.times_frames()));
        let of_day = |(day, frames): (&ArchivedRows, Vec<usize>)| {
            let item = day.item;
            frames.into_iter().map(move |frame| (item, frame))
        };
        let frames = Vec::from_iter(days.iter().zip(by_day).flat_map(of_day));
        let failed = |error| unreadable(self.key.shard, (first.block.min_ms, last.block.max_ms), error);
        self.archive.prefetch(&frames).map_err(failed)
    }

    fn frames_of(&self, day: &ArchivedRows, kind: RowGroupKind, series: SeriesKey) -> Range<usize> {
        let key = |first_ms| {
            let at = RowGroupKey {
                metric: series.metric,
                series: series.series,
                first_ms,
            };
            self.key.row_group(0, kind, at)
        };
        day.frames_between(&key(self.window_ms.0), &key(self.window_ms.1))
    }
}

/// Keeps only the first sample with each timestamp in the sorted `samples`. Writes don't check the archive, so backfill
/// may repeat an archived sample.
pub(super) fn drop_repeats(samples: &mut SampleColumns) {
    if samples.timestamps.windows(2).all(|two| two[0] < two[1]) {
        return;
    }
    let mut kept = SampleColumns::with_capacity(samples.len());
    for (index, (t, value)) in samples.iter().enumerate() {
        match samples.histogram(index) {
            _ if kept.timestamps.last() == Some(&t) => {}
            Some(histogram) => kept.push_histogram(t, histogram.clone()),
            None => kept.push(t, value),
        }
    }
    kept.lead = samples.lead.take();
    *samples = kept;
}
