//! Models STO-15, STO-17 and STO-22: when a series gets an id, counts towards the limits, ends and is retired.
//!
//! A shard also ends series when it has very many of them. That is not modelled, because no run registers enough
//! series.

use std::collections::BTreeSet;

use quorate_storage::entry::UNREGISTERED;

use super::{Live, Model, Share, span_of};
use crate::content::{Named, Part};
use crate::series::{Series, tenant_of};

/// What has happened since the last time that inactive series were ended.
#[derive(Debug, Default)]
pub(super) struct SinceEnding {
    /// The activity span that the log's time was in when series were last ended.
    span: Option<i64>,
    /// The number of ids that had been assigned when series were last ended.
    ids: usize,
    /// The activity spans that were written to since then, although they were too old to count for the limits.
    written: BTreeSet<i64>,
}

impl Model {
    /// Whether a series that was active in this span counts for the limits.
    pub(super) fn counts(&self, span: i64) -> bool {
        !self.limits.active_series || span >= span_of(self.now_ms) - 1
    }

    fn lives(&self) -> impl Iterator<Item = (Series, &Live)> {
        let all = self.series.iter();
        all.filter_map(|(series, history)| Some((*series, history.live.as_ref()?)))
    }

    /// How many series of each tenant count for the limits.
    pub fn registered(&self) -> Vec<u64> {
        let mut counted = vec![0; self.tenants.len()];
        for (series, live) in self.lives() {
            counted[tenant_of(series)] += u64::from(self.counts(live.last_span));
        }
        counted
    }

    pub(super) fn is_full(&self) -> bool {
        self.registered().iter().sum::<u64>() >= self.limits.max_series_per_shard
    }

    /// Registers a series that comes with its labels, unless it is known, and returns its id. Returns `UNREGISTERED` if
    /// a limit refuses the series. The limits also apply to a known series that is inactive and would become active
    /// again.
    pub(super) fn register(&mut self, part: &Part, ordinal: usize) -> u64 {
        let series = part.series[ordinal];
        let tenant = part.tenant;
        let cut_ms = self.tenants[tenant].cut_ms;
        let span = span_of(newest_time(part, ordinal).max(cut_ms));
        let known = self.series.get(&series).and_then(|history| history.live.as_ref());
        if let Some(live) = known.filter(|live| self.counts(live.last_span) || !self.counts(span)) {
            return live.id;
        }
        let quota = match self.limits.quota_epoch {
            0 => u64::MAX,
            _ => self.tenants[tenant].quota.map_or(0, Share::max),
        };
        if self.counts(span) && (self.is_full() || self.registered()[tenant] >= quota) {
            self.refused += 1;
            return UNREGISTERED;
        }
        let last_span = if self.counts(span) {
            span_of(self.now_ms)
        } else {
            span
        };
        self.note_written(last_span);
        let live = self
            .series
            .entry(series)
            .or_default()
            .live
            .get_or_insert_with(|| {
                self.ids.push(series);
                Live {
                    id: self.ids.len() as u64,
                    ends_ms: None,
                    last_span,
                }
            });
        live.last_span = last_span;
        live.id
    }

    pub(super) fn note_written(&mut self, span: i64) {
        if !self.counts(span) {
            self.since.written.insert(span);
        }
    }

    /// Retires the series whose last activity span is past the retention.
    pub(super) fn retire_expired(&mut self, index: u64) {
        let first: Vec<i64> = (0..self.tenants.len())
            .map(|tenant| span_of(self.gone_ms(tenant)))
            .collect();
        for (series, history) in &mut self.series {
            if let Some(live) = history
                .live
                .take_if(|live| live.last_span < first[tenant_of(*series)])
            {
                self.retired.insert(live.id, index);
            }
        }
    }

    /// Ends the inactive series when a new activity span begins, or when the shard is full of inactive series. An
    /// inactive series without samples is retired instead.
    ///
    /// A series doesn't end while it has an exemplar. Unless the shard is full, it also doesn't end if the span of its
    /// newest sample, or the next span, is in `SinceEnding::written`.
    pub(super) fn end_inactive(&mut self, index: u64) {
        let inactive = self.lives().filter(|(_, live)| !self.counts(live.last_span));
        let inactive: Vec<Series> = inactive.map(|(series, _)| series).collect();
        let is_full =
            self.ids.len() > self.since.ids && inactive.len() as u64 >= self.limits.max_series_per_shard;
        let span = Some(span_of(self.now_ms));
        if !self.limits.active_series || (span == self.since.span && !is_full) {
            return;
        }
        let ids = self.ids.len();
        let written = BTreeSet::new();
        let written = std::mem::replace(&mut self.since, SinceEnding { span, ids, written }).written;
        let goes_on = |(_, newest_ms): (i64, i64)| {
            let span = span_of(newest_ms);
            !is_full && written.range(span..=span + 1).next().is_some()
        };
        let has_exemplar = |id| {
            self.extras
                .last()
                .is_some_and(|(_, kept)| kept.has_exemplar_of(id))
        };
        for series in inactive {
            let history = self.series.entry(series).or_default();
            let ends = |live: &mut Live| !has_exemplar(live.id) && !live.ends_ms.is_some_and(goes_on);
            let Some(live) = history.live.take_if(ends) else {
                continue;
            };
            self.ended += u64::from(live.ends_ms.is_some());
            history.ended_ms.extend(live.ends_ms);
            self.retired.insert(live.id, index);
        }
    }
}

/// Returns the newest timestamp in a part for the series at position `ordinal` among those with labels. Returns
/// `i64::MAX` if there is none, so that the series counts as current.
fn newest_time(part: &Part, ordinal: usize) -> i64 {
    let own = Named::Labels(ordinal);
    let samples = part.samples.iter().filter(|(named, ..)| *named == own);
    let deltas = part.deltas.iter().filter(|(both, ..)| both.contains(&own));
    let times = samples.map(|(_, t, _)| *t).chain(deltas.map(|(_, t, _)| *t));
    times.max().unwrap_or(i64::MAX)
}
