//! Listing series, label names and label values, of the series in memory and of those in index blocks.

use std::collections::BTreeSet;

use quorate_series::{Labels, MatchOp, Matcher};
use roaring::RoaringBitmap;

use crate::disk::index::{IndexBlockReader, Selection};
use crate::error::StorageError;
use crate::head::series::SeriesTable;
use crate::index::postings::{METRIC_NAME, TenantIndex};
use crate::read::select::SelectLimits;
use crate::read::starts;
use crate::shard::Shard;

impl Shard {
    /// Returns the sorted label sets that pass any of the matcher sets and may have samples in the inclusive window. If
    /// `matcher_sets` is empty, every series of the tenant passes.
    pub fn series(
        &self,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<Labels>, StorageError> {
        let mut labels = self.list(
            (tenant, matcher_sets, (start_ms, end_ms)),
            |table, _, ids, window_ms| labels_of(table, &table.living_in(ids, window_ms)),
            |index_block, selection, labels| {
                index_block.each(selection, |mut found| {
                    found.labels().map(|found| labels.push(found))
                })
            },
        )?;
        labels.sort();
        labels.dedup();
        Ok(labels)
    }

    /// Returns the first `limit` of the label sets that `series` would return for one set of matchers. The cost depends
    /// on the limit and on the size of the first metrics, not on the number of all series that match.
    pub fn first_series(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        window_ms: (i64, i64),
        limit: usize,
        limits: &SelectLimits,
    ) -> Result<Vec<Labels>, StorageError> {
        // Read at most `limits.max_series` + 1 series, which is enough to know that the request must be refused.
        let too_many = usize::try_from(limits.max_series.saturating_add(1)).unwrap_or(usize::MAX);
        let limit = limit.min(too_many);
        let first: BTreeSet<Labels> = self.list(
            (tenant, &[matchers.to_vec()], window_ms),
            |table, index, ids, window_ms| {
                let lives = |id| table.lives_in(id, window_ms);
                index.first_in_order(ids, limit, lives, |id| table.pairs_of(id.into()))
            },
            |index_block, selection, first| add_first(index_block, selection, limit, first),
        )?;
        limits.check_series(first.len() as u64)?;
        Ok(first.into_iter().collect())
    }

    /// Returns the sorted label names of the series that `series` would return.
    pub fn label_names(
        &self,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<String>, StorageError> {
        let names: BTreeSet<String> = self.list(
            (tenant, matcher_sets, (start_ms, end_ms)),
            |table, index, ids, window_ms| {
                let ids = &table.living_in(ids, window_ms);
                if index.are_few(ids) {
                    return distinct(labels_of(table, ids).iter().flatten().map(|(name, _)| name));
                }
                index.names(index.unless_all(ids)).map(str::to_owned).collect()
            },
            |index_block, selection, names| index_block.add_names(selection, names),
        )?;
        Ok(names.into_iter().collect())
    }

    /// Returns the sorted values of a label on the series that `series` would return.
    pub fn label_values(
        &self,
        tenant: &str,
        name: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<String>, StorageError> {
        let mut values: Vec<String> = self.list(
            (tenant, matcher_sets, (start_ms, end_ms)),
            |table, index, ids, window_ms| {
                let lives = |id| table.lives_in(id, window_ms);
                let values = index.values(name, &ids, lives, |id| table.pairs_of(id.into()));
                values.into_iter().map(str::to_owned).collect()
            },
            |index_block, selection, values| index_block.add_values(selection, name, values),
        )?;
        values.sort();
        values.dedup();
        Ok(values)
    }

    /// Builds a list in two steps. First `in_memory` creates the list, under the lock. It gets the matching series of
    /// the activity spans that the window touches. Then `on_disk` adds to the list, once for each index block.
    fn list<T: Default>(
        &self,
        (tenant, matcher_sets, (start_ms, end_ms)): (&str, &[Vec<Matcher>], (i64, i64)),
        in_memory: impl FnOnce(&SeriesTable, &TenantIndex, RoaringBitmap, (i64, i64)) -> T,
        on_disk: impl Fn(&IndexBlockReader<'_>, Selection<'_>, &mut T) -> Result<(), StorageError>,
    ) -> Result<T, StorageError> {
        self.check_poison()?;
        let all = [Vec::new()];
        let matcher_sets = if matcher_sets.is_empty() {
            &all
        } else {
            matcher_sets
        };
        let state = self.state.read();
        let window_ms = (start_ms.max(state.watermark_ms(tenant)), end_ms);
        let mut ids = RoaringBitmap::new();
        for matchers in matcher_sets {
            ids |= Self::resolve_by_spans(&state, tenant, matchers, window_ms);
        }
        let index = state.table.index_of(tenant);
        let mut found = index.map_or_else(T::default, |index| in_memory(&state.table, index, ids, window_ms));
        let flushed = state.flushed.clone();
        let deleted = state.deleted.clone();
        drop(state);
        for index_block in self.disk_index(&flushed).index_blocks(tenant, window_ms) {
            for matchers in matcher_sets {
                let selection = Selection {
                    matchers: &starts::without_hidden_series(matchers),
                    window_ms,
                    deleted: &deleted,
                };
                on_disk(&index_block, selection, &mut found)?;
            }
        }
        Ok(found)
    }
}

/// Adds series of an index block to `first`, and keeps only the first `limit` label sets.
fn add_first(
    index_block: &IndexBlockReader<'_>,
    selection: Selection<'_>,
    limit: usize,
    first: &mut BTreeSet<Labels>,
) -> Result<(), StorageError> {
    let add = |matchers: &[Matcher], first: &mut BTreeSet<Labels>| {
        index_block.each(
            Selection {
                matchers,
                ..selection
            },
            |mut found| {
                first.insert(found.labels()?);
                if first.len() > limit {
                    first.pop_last();
                }
                Ok(())
            },
        )
    };
    if index_block.block.series as usize <= limit {
        return add(selection.matchers, first);
    }
    // Read the metrics one by one in the order of their names, so that the search can stop early. That works only if no
    // label name sorts before `__name__`, so otherwise read all selected series at once.
    let mut names = BTreeSet::new();
    index_block.add_names(selection, &mut names)?;
    if names.first().is_none_or(|name| name != METRIC_NAME) {
        return add(selection.matchers, first);
    }
    let mut metrics = Vec::new();
    index_block.add_values(selection, METRIC_NAME, &mut metrics)?;
    let metrics = BTreeSet::from_iter(metrics);
    // The empty name stands for the series without a name, which come last.
    for metric in metrics.iter().map(String::as_str).chain([""]) {
        let last_metric = first.last().and_then(|last| last.iter().next());
        let is_complete = last_metric.is_some_and(|pair| !metric.is_empty() && pair < (METRIC_NAME, metric));
        if first.len() >= limit && is_complete {
            break;
        }
        let of_metric = Matcher::new(MatchOp::Eq, METRIC_NAME, metric).expect("only a regex can be invalid");
        add(&[selection.matchers, &[of_metric]].concat(), first)?;
    }
    Ok(())
}

fn labels_of(table: &SeriesTable, ids: &RoaringBitmap) -> Vec<Labels> {
    ids.iter().filter_map(|id| table.labels(u64::from(id))).collect()
}

/// Collects the texts without duplicates.
fn distinct<'t>(texts: impl Iterator<Item = &'t str>) -> BTreeSet<String> {
    BTreeSet::from_iter(texts)
        .into_iter()
        .map(str::to_owned)
        .collect()
}
