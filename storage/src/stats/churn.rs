//! Which series of a shard began and ended, when, and which labels are new. This shows why the number of series grows.
//! In this file, a series has *ended* if it has had no sample for a time that the caller chooses, whether or not it is
//! an ended series for the shard.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_series::Labels;
use roaring::RoaringBitmap;

use crate::disk::index::{EndedSeries, Selection};
use crate::error::StorageError;
use crate::index::activity::{ACTIVITY_SPAN_MS, span_of};
use crate::shard::{Shard, State};
use crate::stats::cardinality::{METRIC, count_values, top};

/// The series that began and ended in one span of [`ACTIVITY_SPAN_MS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpanChurn {
    /// Series that were active in the span.
    pub active: u64,
    /// The number of active series that were in no earlier span.
    pub began: u64,
    /// The number of series whose newest sample lies in the span, and is old enough for the series to count as ended.
    pub ended: u64,
}

/// A tenant's series in one shard and window, split into those that began or ended and those that lasted.
#[derive(Default)]
struct Split {
    /// The series that began or ended within the window.
    churned: RoaringBitmap,
    lasting: RoaringBitmap,
}

/// The counts for one label pair. `churned` is the number of its series that began or ended.
#[derive(Clone, Copy, Debug, Default)]
struct Pair {
    churned: u64,
    /// Whether a series that neither began nor ended has the pair too.
    lasting: bool,
}

/// The series of one tenant that began or ended within a window of time, summed over shards.
#[derive(Clone, Debug, Default)]
pub struct Churn {
    /// The number of series that began or ended.
    pub series: u64,
    spans: BTreeMap<i64, SpanChurn>,
    /// The counts of each label pair, keyed by name and then by value.
    labels: BTreeMap<String, HashMap<String, Pair>>,
}

impl Churn {
    /// Computes the churn in the spans that overlap the last `window_ms` of each shard's log time. A series counts as
    /// ended if it got no sample in the last `ended_ms`. Series in memory that are in a shard's oldest span don't count
    /// as having begun there, because they may have begun earlier.
    pub fn of(
        shards: &[Arc<Shard>],
        tenant: &str,
        window_ms: i64,
        ended_ms: i64,
    ) -> Result<Self, StorageError> {
        let mut churn = Self::default();
        let mut splits = Vec::new();
        for shard in shards {
            let state = shard.state.read();
            splits.push(churn.split(&state, tenant, window_ms, ended_ms));
            let start_ms =
                span_of(state.clock.now_ms.saturating_sub(window_ms)).saturating_mul(ACTIVITY_SPAN_MS);
            let window_ms = (start_ms.max(state.watermark_ms(tenant)), i64::MAX);
            let flushed = state.flushed.clone();
            let deleted = state.deleted.clone();
            drop(state);
            for index_block in shard.disk_index(&flushed).index_blocks(tenant, window_ms) {
                index_block.each(Selection::within(window_ms, &deleted), |mut found| {
                    churn.add_ended(&found.labels()?, found.series, span_of(start_ms));
                    Ok(())
                })?;
            }
        }
        for (shard, split) in shards.iter().zip(&splits) {
            churn.series += split.churned.len();
            churn.add_pairs(shard, tenant, &split.churned);
        }
        for (shard, split) in shards.iter().zip(&splits) {
            for (name, values) in &mut churn.labels {
                count_values(shard, tenant, name, &split.lasting, |value, _| {
                    if let Some(pair) = values.get_mut(value) {
                        pair.lasting = true;
                    }
                });
            }
        }
        Ok(churn)
    }

    /// Counts a series of an index block as active from its oldest to its newest sample.
    fn add_ended(&mut self, labels: &Labels, series: EndedSeries, first_span: i64) {
        let began = span_of(series.oldest_ms);
        let ended = span_of(series.newest_ms);
        for number in began.max(first_span)..=ended {
            let span = self.spans.entry(number).or_default();
            span.active += 1;
            span.began += u64::from(number == began);
            span.ended += u64::from(number == ended);
        }
        self.series += 1;
        for (name, value) in labels {
            let values = self.labels.entry(name.to_owned()).or_default();
            values.entry(value.to_owned()).or_default().churned += 1;
        }
    }

    fn split(&mut self, state: &State, tenant: &str, window_ms: i64, ended_ms: i64) -> Split {
        let mut split = Split::default();
        let Some(index) = state.table.index_of(tenant) else {
            return split;
        };
        let now_ms = state.clock.now_ms;
        let first = span_of(now_ms.saturating_sub(window_ms));
        let mut before: Option<RoaringBitmap> = None;
        for (number, ids) in state.activity.spans() {
            let ids = ids & index.all();
            let began = before.as_ref().map(|before| &ids - before).unwrap_or_default();
            *before.get_or_insert_default() |= &ids;
            if number >= first {
                let span = self.spans.entry(number).or_default();
                span.active += ids.len();
                span.began += began.len();
                split.churned |= began;
                split.lasting |= ids;
            }
        }
        for id in &split.lasting {
            let newest_ms = state
                .table
                .head(u64::from(id))
                .map_or(i64::MIN, |head| head.newest_ms);
            if newest_ms < now_ms.saturating_sub(ended_ms)
                && let Some(span) = self.spans.get_mut(&span_of(newest_ms))
            {
                span.ended += 1;
                split.churned.insert(id);
            }
        }
        split.lasting -= &split.churned;
        split
    }

    fn add_pairs(&mut self, shard: &Shard, tenant: &str, churned: &RoaringBitmap) {
        let names: Vec<String> = match shard.state.read().table.index_of(tenant) {
            Some(index) => index.names(Some(churned)).map(str::to_owned).collect(),
            None => return,
        };
        for name in names {
            let values = self.labels.entry(name.clone()).or_default();
            count_values(shard, tenant, &name, churned, |value, count| {
                match values.get_mut(value) {
                    Some(pair) => pair.churned += count,
                    None => {
                        let pair = Pair {
                            churned: count,
                            lasting: false,
                        };
                        values.insert(value.to_owned(), pair);
                    }
                }
            });
        }
    }

    /// The spans in order of time, each with its beginning in Unix milliseconds.
    pub fn spans(&self) -> impl Iterator<Item = (i64, SpanChurn)> {
        let start_ms = |number: &i64| number.saturating_mul(ACTIVITY_SPAN_MS);
        self.spans
            .iter()
            .map(move |(number, span)| (start_ms(number), *span))
    }

    /// The metrics with the most series that began or ended, most first.
    pub fn series_by_metric(&self, limit: usize) -> Vec<(String, u64)> {
        let values = self.labels.get(METRIC).into_iter().flatten();
        top(
            limit,
            values.map(|(metric, pair)| (pair.churned, metric.as_str())),
            str::to_owned,
        )
    }

    /// Returns the pairs (`name=value`) with the most series that began or ended, most first.
    pub fn series_by_pair(&self, limit: usize) -> Vec<(String, u64)> {
        let pairs = self.labels.iter().flat_map(|(name, values)| {
            let name = name.as_str();
            values
                .iter()
                .map(move |(value, pair)| (pair.churned, (name, value.as_str())))
        });
        top(limit, pairs, |(name, value)| format!("{name}={value}"))
    }

    /// Returns the labels that cause the churn, worst first. A label's count is the number of its values that occur
    /// only on series that began or ended.
    pub fn values_by_label(&self, limit: usize) -> Vec<(String, u64)> {
        let labels = self.labels.iter().map(|(name, values)| {
            let own = values.values().filter(|pair| !pair.lasting).count();
            (own as u64, name.as_str())
        });
        top(limit, labels.filter(|(own, _)| *own > 0), str::to_owned)
    }
}
