//! Selections that reach back to ended series. A label set that ended and was registered again has several ids, whose
//! samples are read as one series.

use std::sync::Arc;

use hashbrown::HashMap;
use quorate_series::labels::canonical_pairs;
use quorate_series::{Labels, Matcher, Needs};
use roaring::RoaringBitmap;

use crate::disk::index::Selection;
use crate::error::StorageError;
use crate::read::held::{Held, View, hold};
use crate::read::select::{SelectLimits, SelectedSeries};
use crate::read::starts::{self, hidden_start_labels};
use crate::shard::{Shard, State};

/// The selected series, in the order in which they were found. Ids that have the same labels are joined into one
/// series.
struct Joined<'l> {
    indexes: HashMap<Labels, usize>,
    series: Vec<SelectedSeries>,
    bytes: u64,
    limits: &'l SelectLimits,
}

impl<'l> Joined<'l> {
    /// Begins with the series that are in memory.
    fn in_memory(
        state: &State,
        view: &Arc<View>,
        ids: &RoaringBitmap,
        newest_only: bool,
        limits: &'l SelectLimits,
    ) -> Result<Self, StorageError> {
        let mut joined = Self {
            indexes: HashMap::new(),
            series: Vec::new(),
            bytes: 0,
            limits,
        };
        for id in ids {
            if let Some(labels) = state.table.labels(id.into()) {
                joined.add(labels, hold(state, view, id, newest_only))?;
            }
        }
        Ok(joined)
    }

    fn add(&mut self, labels: Labels, held: Held) -> Result<(), StorageError> {
        self.bytes += held.copied_bytes();
        let next = self.series.len();
        let index = *self.indexes.entry(labels.clone()).or_insert(next);
        match self.series.get_mut(index) {
            Some(known) => {
                self.bytes += Held::PART_BYTES;
                known.held.join(held);
            }
            None => self.series.push(SelectedSeries { labels, held }),
        }
        self.limits.check_series(self.series.len() as u64)?;
        self.limits.check_bytes(self.bytes)
    }

    /// Pairs each series with its hidden series of start timestamps, if `starts` has one for it.
    fn add_starts(&mut self, starts: &Self) {
        for series in self.series.iter_mut().filter(|_| !starts.series.is_empty()) {
            if let Some(index) = starts.indexes.get(&hidden_start_labels(&series.labels)) {
                let both = [series.held.clone(), starts.series[*index].held.clone()];
                series.held = Held::WithStarts(Box::new(both));
            }
        }
    }

    /// Returns the series, sorted by labels. If `names` is given, the series have only those labels and are in no
    /// particular order.
    fn finish(self, names: Option<&[String]>) -> Vec<SelectedSeries> {
        let mut series = self.series;
        let Some(names) = names else {
            series.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
            return series;
        };
        // Reduce each label set to `names`. Series whose reduced labels are equal share one `Labels`.
        let mut shared: HashMap<Vec<u8>, Labels> = HashMap::new();
        let mut left = Vec::new();
        for one in &mut series {
            left.clear();
            let pairs = canonical_pairs(one.labels.as_bytes());
            let kept = pairs.filter(|pair| names.iter().any(|name| name.as_bytes() == pair.name));
            kept.for_each(|pair| left.extend_from_slice(pair.bytes));
            let known = shared.entry_ref(&left[..]);
            one.labels = known
                .or_insert_with(|| Labels::from_pieces([&left[..]].into_iter()))
                .clone();
        }
        series
    }
}

/// A selection in progress: the series that it has copied from memory, and what it needs to find the series on disk.
pub(super) struct Begun<'a> {
    series: Joined<'a>,
    matchers: Vec<Matcher>,
    /// Like `series` and `matchers`, but for the hidden series that hold start timestamps.
    starts: Option<(Joined<'a>, Vec<Matcher>)>,
    deleted: Arc<RoaringBitmap>,
    view: Arc<View>,
}

impl Shard {
    /// Does the part of a selection that needs the lock. `ids` are the series that the selection has found in memory.
    pub(super) fn begin_joined<'a>(
        state: &State,
        (tenant, matchers): (&str, &[Matcher]),
        (ids, view): (&RoaringBitmap, Arc<View>),
        needs: Needs<'_>,
        limits: &'a SelectLimits,
    ) -> Result<Begun<'a>, StorageError> {
        let mut starts = None;
        if !needs.without_starts && needs.labels.is_none() {
            let matchers = starts::of_hidden_series(matchers);
            let ids = Self::resolve(state, tenant, &matchers, view.window_ms());
            let found = Joined::in_memory(state, &view, &ids, needs.newest_only, limits)?;
            starts = Some((found, starts::without_hidden_series(&matchers)));
        }
        Ok(Begun {
            series: Joined::in_memory(state, &view, ids, needs.newest_only, limits)?,
            matchers: starts::without_hidden_series(matchers),
            starts,
            deleted: state.deleted.clone(),
            view,
        })
    }

    /// Completes a selection without the lock: adds the series in index blocks, and returns all series.
    pub(super) fn finish_joined(
        &self,
        begun: Begun<'_>,
        tenant: &str,
        needs: Needs<'_>,
    ) -> Result<Vec<SelectedSeries>, StorageError> {
        let Begun {
            mut series,
            view,
            deleted,
            ..
        } = begun;
        let add = |joined: &mut Joined<'_>, matchers: &[Matcher]| {
            let selection = Selection {
                matchers,
                window_ms: view.window_ms(),
                deleted: &deleted,
            };
            let mut index_blocks = self
                .disk_index(&view.flushed)
                .index_blocks(tenant, selection.window_ms);
            index_blocks.try_for_each(|index_block| {
                index_block.each(selection, |mut found| {
                    joined.add(found.labels()?, Held::on_disk(found.series, &view))
                })
            })
        };
        add(&mut series, &begun.matchers)?;
        if let Some((mut starts, matchers)) = begun.starts {
            add(&mut starts, &matchers)?;
            series.add_starts(&starts);
        }
        Ok(series.finish(needs.labels))
    }
}
